//! The operators that there are: each is a file here, which says all that others know of it, and a line below.

mod aggregate;
mod join;
mod over;
mod rank;
mod stateless;
mod window;

use std::ops::Deref;

use arrow::datatypes::SchemaRef;

pub use self::aggregate::group_aggregate::GroupAggregateSpec;
pub use self::join::changelog_join::{ChangelogJoinSpec, Horizon};
pub use self::join::interval_join::IntervalJoinSpec;
pub(crate) use self::join::lookup_join::LOOKUP_TABLE;
pub use self::join::lookup_join::LookupJoinSpec;
pub use self::join::window_join::WindowJoinSpec;
pub use self::over::over_aggregate::{OverAggregateSpec, OverCall};
pub use self::over::running_aggregate::{
    Distance, RunningAggregateSpec, RunningCall, RunningFrame,
};
pub use self::rank::limit::LimitSpec;
pub use self::rank::sort::SortSpec;
pub use self::rank::top_n::{Ranking, TopNSpec};
pub use self::stateless::changelog_encode::ChangelogEncodeSpec;
pub use self::stateless::filter::FilterSpec;
pub use self::stateless::materialize::MaterializeSpec;
pub use self::stateless::project::ProjectSpec;
pub use self::stateless::unnest::UnnestSpec;
pub use self::window::changelog_session::ChangelogSessionSpec;
pub use self::window::final_window_aggregate::FinalWindowAggregateSpec;
pub use self::window::local_window_aggregate::LocalWindowAggregateSpec;
pub use self::window::session_assign::SessionAssignSpec;
pub use self::window::window_aggregate::WindowAggregateSpec;
use super::fields::{Fields, Reader, Value, unknown};
use super::{Facts, OperatorNode, WindowSpec};
use crate::Result;

/// What is known of an operator before it runs. No method has a default, so that forgetting one does not compile.
pub trait Spec {
    /// Returns what holds of it.
    fn facts(&self) -> Facts;

    /// Checks it against the columns of its node, which has as many inputs as it needs. The methods below rely on it.
    ///
    /// # Errors
    /// `Invalid` with what does not fit.
    fn check(&self, node: &OperatorNode) -> Result<()>;

    /// Says what it does, as EXPLAIN does behind its name.
    fn explain(&self, inputs: &[SchemaRef]) -> String;

    /// Returns the strings that its id is hashed from: everything that its state depends on, and nothing else.
    ///
    /// They must stay the same in every release, so they use the canonical form of expressions and types, never the
    /// wording of EXPLAIN. Columns are referred to by their names in `inputs`, which are digests of their lineage.
    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String>;
}

macro_rules! operators {
    ($($(#[$doc:meta])* $name:ident($spec:ty),)*) => {
        /// What an operator does. Expressions and column indices refer to its input's columns.
        #[derive(Debug, Clone, PartialEq)]
        pub enum OperatorSpec {
            $($(#[$doc])* $name($spec),)*
        }

        impl Deref for OperatorSpec {
            type Target = dyn Spec;

            fn deref(&self) -> &Self::Target {
                match self {
                    $(Self::$name(spec) => spec,)*
                }
            }
        }

        impl Fields for OperatorSpec {
            fn write(&self, values: &mut Vec<Value>) {
                match self {
                    $(Self::$name(spec) => spec.write_as(stringify!($name), values),)*
                }
            }

            fn read(reader: &mut Reader<'_>) -> Result<Self> {
                match String::read(reader)?.as_str() {
                    $(stringify!($name) => Fields::read(reader).map(Self::$name),)*
                    other => Err(unknown(other)),
                }
            }
        }
    };
}

operators! {
    /// Computes one output column per expression.
    Project(ProjectSpec),
    /// Keeps the rows for which the expression is true.
    Filter(FilterSpec),
    /// Repeats each row for the elements of its arrays.
    Unnest(UnnestSpec),
    /// Makes insertions of changes, with their kind as a first column.
    ChangelogEncode(ChangelogEncodeSpec),
    /// Appends values to each row, with which it is also taken back.
    Materialize(MaterializeSpec),
    /// Appends `window_start`, `window_end` and `window_time`, once per window of the row.
    WindowAssign(WindowSpec),
    /// Appends the window's columns to the rows of sessions once these are over.
    SessionAssign(SessionAssignSpec),
    /// Does so with the rows that stand after the lines of a changelog.
    ChangelogSession(ChangelogSessionSpec),
    /// Aggregates per window and key, and emits a window when the watermark passes its end.
    WindowAggregate(WindowAggregateSpec),
    /// Aggregates slices of windows before the exchange, and keeps nothing over a barrier.
    LocalWindowAggregate(LocalWindowAggregateSpec),
    /// Puts these together after the exchange.
    FinalWindowAggregate(FinalWindowAggregateSpec),
    /// Aggregates per key without end, and emits changes.
    GroupAggregate(GroupAggregateSpec),
    /// Joins rows of the same window.
    WindowJoin(WindowJoinSpec),
    /// Joins append-only streams whose event times lie within an interval.
    IntervalJoin(IntervalJoinSpec),
    /// Joins streams whose rows are kept for ever, and emits changes.
    ChangelogJoin(ChangelogJoinSpec),
    /// Joins a stream (port 0) with a bounded table (port 1), which is read to its end first.
    LookupJoin(LookupJoinSpec),
    /// Computes functions OVER the rows of each key, and emits changes.
    OverAggregate(OverAggregateSpec),
    /// Computes functions OVER the rows before each row of an append-only stream, and emits each once.
    RunningAggregate(RunningAggregateSpec),
    /// Passes on the first rows of each key, and emits changes.
    TopN(TopNSpec),
    /// Passes on the first rows of an append-only stream, in one subtask.
    Limit(LimitSpec),
    /// Emits the rows of an append-only stream in order once it has ended, in one subtask.
    Sort(SortSpec),
}
