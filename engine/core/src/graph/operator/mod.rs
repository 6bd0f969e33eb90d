//! The specs of all operators, in the same families as their implementations in
//! `rainstorm_runtime::operator`.
//!
//! To add an operator, implement [`Spec`] in a file of its family and add a line to the
//! extensions of `operators!` below.

mod aggregate;
mod changelog;
mod join;
mod over;
mod pattern;
mod rank;
mod recursion;
mod stateless;
mod window;

use std::ops::Deref;

use arrow::datatypes::SchemaRef;

pub use self::aggregate::group_aggregate::GroupAggregateSpec;
#[doc(hidden)]
pub use self::aggregate::local_group_aggregate::LocalGroupAggregateSpec;
pub use self::changelog::clock_row::ClockRowSpec;
#[doc(hidden)]
pub use self::changelog::collect_errors::CollectErrorsSpec;
pub use self::changelog::complete::ChangelogCompleteSpec;
pub use self::changelog::drop_update_before::DropUpdateBeforeSpec;
#[doc(hidden)]
pub use self::changelog::net_changes::NetChangesSpec;
pub use self::changelog::normalize::ChangelogNormalizeSpec;
pub use self::changelog::time_filter::TimeFilterSpec;
#[doc(hidden)]
pub use self::changelog::time_mark::TimeMarkSpec;
pub use self::join::changelog_join::{ChangelogJoinSpec, OneSidedBound};
pub use self::join::external_lookup::{ExternalLookupSpec, LookupTable};
#[doc(hidden)]
pub use self::join::extreme_filter::ExtremeFilterSpec;
pub use self::join::interval_join::IntervalJoinSpec;
#[doc(hidden)]
pub use self::join::lookup_join::LOOKUP_TABLE;
pub use self::join::lookup_join::LookupJoinSpec;
pub use self::join::temporal_join::{Nearest, TemporalJoinSpec};
pub use self::join::window_join::WindowJoinSpec;
pub use self::over::over_aggregate::{OverAggregateSpec, OverCall};
pub use self::over::running_aggregate::{
    Distance, RunningAggregateSpec, RunningCall, RunningFrame,
};
pub use self::pattern::match_recognize::{
    AfterMatch, MatchRecognizeSpec, PatternTime, Reference, RowOfMatch,
};
pub use self::pattern::row_pattern::RowPattern;
pub use self::rank::limit::LimitSpec;
pub use self::rank::materialize::MaterializeSpec;
pub use self::rank::sort::SortSpec;
pub use self::rank::temporal_sort::TemporalSortSpec;
pub use self::rank::top_n::{Ranking, TopNSpec};
#[doc(hidden)]
pub use self::recursion::{RecursionSpec, RecursionStep};
pub use self::stateless::changelog_encode::ChangelogEncodeSpec;
pub use self::stateless::convert_watermark::ConvertWatermarkSpec;
pub use self::stateless::filter::FilterSpec;
pub use self::stateless::project::ProjectSpec;
#[doc(hidden)]
pub use self::stateless::python_call::PythonCallSpec;
pub use self::stateless::replace_watermark::ReplaceWatermarkSpec;
pub use self::stateless::unnest::UnnestSpec;
pub use self::window::changelog_session::ChangelogSessionSpec;
pub use self::window::final_window_aggregate::FinalWindowAggregateSpec;
pub use self::window::local_window_aggregate::LocalWindowAggregateSpec;
pub use self::window::session_assign::SessionAssignSpec;
#[doc(hidden)]
pub use self::window::updating::{
    UpdatingSessionAssignSpec, UpdatingWindowAggregateSpec, WindowUpdates,
};
pub use self::window::window_aggregate::WindowAggregateSpec;
use super::fields::{Fields, Reader, Value, unknown};
use super::{ChangelogMode, Emit, Facts, OperatorNode, RequiredDistribution, WindowSpec};
use crate::Result;

/// The plan-time description of an operator: its properties, validation, EXPLAIN text and identity.
///
/// No method has a default, so that omitting one does not compile.
pub trait Spec {
    /// Returns the operator's static properties.
    fn facts(&self) -> Facts;

    /// Validates the spec against the schemas of `node`, whose number of inputs is already checked.
    /// The methods below may assume a valid spec.
    ///
    /// # Errors
    /// `Invalid` with the mismatch.
    fn check(&self, node: &OperatorNode) -> Result<()>;

    /// Returns the text that EXPLAIN shows after the operator's name.
    fn explain(&self, inputs: &[SchemaRef]) -> String;

    /// Returns the strings that its id is hashed from: everything that its state depends on, and
    /// nothing else.
    ///
    /// They must stay the same in every release, so they use the canonical form of expressions and
    /// types, never the wording of EXPLAIN. Columns are referred to by their names in `inputs`,
    /// which are digests of their lineage.
    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String>;
}

impl OperatorSpec {
    /// Returns the spec of an operator that has no variant of its own.
    #[doc(hidden)]
    #[must_use]
    pub fn extension(&self) -> Option<&ExtensionSpec> {
        if let Self::ExtremeFilter(spec) = self { Some(spec) } else { None }
    }

    /// Returns whether the operator only saves work, and is therefore no node of the dataflow.
    #[doc(hidden)]
    #[must_use]
    pub fn only_saves_work(&self) -> bool {
        matches!(
            self.extension(),
            Some(ExtensionSpec::ExtremeFilter(_) | ExtensionSpec::LocalGroupAggregate(_))
        )
    }

    /// Returns whether the operator can spill its state to disk. State is spilled by key.
    #[must_use]
    pub fn can_spill(&self) -> bool {
        let has_keys = match self.facts().needs {
            RequiredDistribution::Keys(keys) => !keys.is_empty(),
            RequiredDistribution::Partners(keys) => !keys.is_empty(),
            RequiredDistribution::Nothing | RequiredDistribution::WholeTable => false,
        };
        match self {
            Self::ChangelogNormalize(spec) => !spec.keys.is_empty(),
            Self::Materialize(spec) => has_keys && spec.input == ChangelogMode::Retract,
            Self::MatchRecognize(spec) => {
                has_keys && (spec.time != PatternTime::Processing || spec.within_ms.is_none())
            }
            Self::ChangelogJoin(_)
            | Self::FinalWindowAggregate(_)
            | Self::GroupAggregate(_)
            | Self::IntervalJoin(_)
            | Self::OverAggregate(_)
            | Self::SessionAssign(_)
            | Self::TemporalJoin(_)
            | Self::TopN(_)
            | Self::WindowAggregate(_)
            | Self::WindowJoin(_) => has_keys,
            Self::RunningAggregate(spec) => has_keys && !spec.order_by.is_empty(),
            other => has_keys && other.updates_windows(),
        }
    }

    /// Returns whether the operator emits changes of its windows until they close.
    #[doc(hidden)]
    #[must_use]
    pub fn updates_windows(&self) -> bool {
        match self {
            Self::TopN(spec) => spec.window.is_some() && spec.emit == Emit::Changes,
            other => matches!(
                other.extension(),
                Some(
                    ExtensionSpec::UpdatingWindowAggregate(_)
                        | ExtensionSpec::UpdatingSessionAssign(_)
                )
            ),
        }
    }

    /// Returns whether the operator changes its rows when the current time passes them.
    #[doc(hidden)]
    #[must_use]
    pub fn compares_with_clock(&self) -> bool {
        matches!(self, Self::TimeFilter(_))
            || matches!(
                self.extension(),
                Some(ExtensionSpec::TimeMark(_) | ExtensionSpec::ClockRow(_))
            )
    }

    /// Returns whether the operator holds rows or results by event-time window.
    #[doc(hidden)]
    #[must_use]
    pub fn fires_windows(&self) -> bool {
        let has_windows = match self {
            Self::WindowAggregate(_)
            | Self::FinalWindowAggregate(_)
            | Self::SessionAssign(_)
            | Self::WindowJoin(_) => true,
            Self::TopN(spec) => spec.window.is_some(),
            other => other.updates_windows(),
        };
        has_windows && !self.facts().follows_clock
    }

    /// Returns whether the operator can drop rows because they are late.
    #[doc(hidden)]
    #[must_use]
    pub fn drops_late_rows(&self) -> bool {
        match self {
            Self::ChangelogJoin(spec) => spec.horizon.is_some(),
            Self::RunningAggregate(spec) => !spec.order_by.is_empty(),
            Self::TemporalJoin(spec) => spec.left_time.is_some(),
            Self::MatchRecognize(spec) => spec.time == PatternTime::Event,
            Self::TemporalSort(_) | Self::ChangelogSession(_) | Self::IntervalJoin(_) => true,
            other => other.fires_windows(),
        }
    }
}

macro_rules! operators {
    (
        released { $($(#[$doc:meta])* $name:ident($spec:ty),)* }
        extensions { $($(#[$extension_doc:meta])* $extension:ident($extension_spec:ty),)* }
    ) => {
        /// The kind and parameters of an operator. Expressions and column indices refer to its
        /// input.
        #[derive(Debug, Clone, PartialEq)]
        pub enum OperatorSpec {
            $($(#[$doc])* $name($spec),)*
            /// An operator whose spec is not public, such as the filter that the variant is named after.
            ExtremeFilter(ExtensionSpec),
        }

        /// The operators that have no variant of their own in [`OperatorSpec`], which is released and so
        /// cannot gain any. Convert with `From` and [`OperatorSpec::extension`].
        #[doc(hidden)]
        #[derive(Debug, Clone, PartialEq)]
        pub enum ExtensionSpec {
            $($(#[$extension_doc])* $extension($extension_spec),)*
        }

        $(impl From<$extension_spec> for OperatorSpec {
            fn from(spec: $extension_spec) -> Self {
                Self::ExtremeFilter(ExtensionSpec::$extension(spec))
            }
        })*

        impl Deref for OperatorSpec {
            type Target = dyn Spec;

            fn deref(&self) -> &Self::Target {
                match self {
                    $(Self::$name(spec) => spec,)*
                    $(Self::ExtremeFilter(ExtensionSpec::$extension(spec)) => spec,)*
                }
            }
        }

        impl Fields for OperatorSpec {
            fn write(&self, values: &mut Vec<Value>) {
                match self {
                    $(Self::$name(spec) => spec.write_as(stringify!($name), values),)*
                    $(Self::ExtremeFilter(ExtensionSpec::$extension(spec)) => {
                        spec.write_as(stringify!($extension), values);
                    })*
                }
            }

            fn read(reader: &mut Reader<'_>) -> Result<Self> {
                match String::read(reader)?.as_str() {
                    $(stringify!($name) => Fields::read(reader).map(Self::$name),)*
                    $(stringify!($extension) => <$extension_spec>::read(reader).map(Self::from),)*
                    other => Err(unknown(other)),
                }
            }
        }
    };
}

operators! {
    released {
        /// Computes one output column per expression.
        Project(ProjectSpec),
        /// Keeps the rows that satisfy a predicate.
        Filter(FilterSpec),
        /// Emits one row for each element of a row's arrays.
        Unnest(UnnestSpec),
        /// Converts changes to insertions, with the row kind as the first column.
        ChangelogEncode(ChangelogEncodeSpec),
        /// Appends non-deterministic values to each row, and repeats them when the row is retracted.
        Materialize(MaterializeSpec),
        /// Appends `window_start`, `window_end` and `window_time`, once per window of the row.
        WindowAssign(WindowSpec),
        /// Appends the window columns to the rows of a session once it closes.
        SessionAssign(SessionAssignSpec),
        /// Like `SessionAssign`, for the rows that remain after applying changelog records.
        ChangelogSession(ChangelogSessionSpec),
        /// Aggregates per window and key, and emits a window when the watermark passes its end.
        WindowAggregate(WindowAggregateSpec),
        /// Pre-aggregates window slices before the exchange. It has no checkpointed state.
        LocalWindowAggregate(LocalWindowAggregateSpec),
        /// Merges the partial aggregates after the exchange.
        FinalWindowAggregate(FinalWindowAggregateSpec),
        /// Aggregates per key without a window, and emits changes.
        GroupAggregate(GroupAggregateSpec),
        /// Joins rows of the same window.
        WindowJoin(WindowJoinSpec),
        /// Joins append-only streams whose event times lie within an interval.
        IntervalJoin(IntervalJoinSpec),
        /// Joins streams without a time bound, and emits changes. Flink calls this a regular join.
        ChangelogJoin(ChangelogJoinSpec),
        /// Joins a stream (port 0) with a bounded table (port 1), which is read completely first.
        LookupJoin(LookupJoinSpec),
        /// Computes `OVER` functions with any frame, and emits changes.
        OverAggregate(OverAggregateSpec),
        /// Computes `OVER` functions over the preceding rows of an append-only stream, and emits each
        /// row once.
        RunningAggregate(RunningAggregateSpec),
        /// Emits the first N rows of each key, as changes.
        TopN(TopNSpec),
        /// Emits the first rows of an append-only stream, in one subtask.
        Limit(LimitSpec),
        /// Sorts a bounded append-only stream, in one subtask.
        Sort(SortSpec),
        /// Converts the watermark between instants and the local time of a zone.
        ConvertWatermark(ConvertWatermarkSpec),
        /// Stores the rows of a source by key, and turns its upserts into a changelog.
        ChangelogNormalize(ChangelogNormalizeSpec),
        /// Turns a changelog into upserts, by dropping the old row of each update.
        DropUpdateBefore(DropUpdateBeforeSpec),
        /// Retracts or inserts rows when the current time passes them.
        TimeFilter(TimeFilterSpec),
        /// Joins each row with the version of its key at the row's time, or with the last version.
        TemporalJoin(TemporalJoinSpec),
        /// Joins a stream with the rows that a connector looks up for each batch.
        ExternalLookupJoin(ExternalLookupSpec),
        /// Emits one row for each match of a pattern.
        MatchRecognize(MatchRecognizeSpec),
        /// Emits rows in the order of their event time, in one subtask.
        TemporalSort(TemporalSortSpec),
        /// Supplies the old and the unchanged values that a database leaves out of its log.
        ChangelogComplete(ChangelogCompleteSpec),
        /// Gives rows another watermark than that of their source.
        ReplaceWatermark(ReplaceWatermarkSpec),
        /// Appends the result of a Python function to each row.
        PythonCall(PythonCallSpec),
        /// Emits the sum of the changes between two barriers.
        NetChanges(NetChangesSpec),
        /// Keeps the rows that a view has skipped, and emits the changes of its errors.
        CollectErrors(CollectErrorsSpec),
        /// Maintains the result of a recursive query, in one subtask.
        Recursion(RecursionSpec),
    }
    extensions {
        /// Drops rows that cannot have the maximum or the minimum of their window.
        ExtremeFilter(ExtremeFilterSpec),
        /// Aggregates per window and key, and emits changes until the window closes.
        UpdatingWindowAggregate(UpdatingWindowAggregateSpec),
        /// Like `SessionAssign`, but emits changes until the session closes.
        UpdatingSessionAssign(UpdatingSessionAssignSpec),
        /// Appends the value of a comparison with the current time, and keeps it up to date.
        TimeMark(TimeMarkSpec),
        /// Keeps one row with a value of the current time up to date.
        ClockRow(ClockRowSpec),
        /// The first phase of `GroupAggregate`.
        LocalGroupAggregate(LocalGroupAggregateSpec),
    }
}
