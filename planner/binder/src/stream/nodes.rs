//! Logical nodes that DataFusion lacks: watermarks, windowing table functions and temporal tables.
//!
//! None of them exposes functional dependencies, because a row may appear once per window. Each
//! declares which predicates may be pushed below it and which input columns it needs; otherwise
//! DataFusion would prune nothing.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::common::{DFSchema, DFSchemaRef, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Expr, ExprSchemable, Extension, LogicalPlan, UserDefinedLogicalNode, UserDefinedLogicalNodeCore,
};
use rainstorm_core::graph::Window;
use rainstorm_core::time::{Zone, instant_type};
use rainstorm_core::wording::describe_ms;

use super::changes::{ChangelogLines, ChangelogNormalize};
use super::clock_row::ClockRow;
use super::pinned::{Pinned, Sealed};
use super::property::{
    OutputWatermark, Properties, Results, RowWindow, TimeColumn, TimeDomain, WindowKind,
    WindowPart, WindowShape,
};
use super::recursion::{Recursion, WorkTable};
use super::rules::{column_of, nested_time, only};
use super::session::SessionTable;
use super::state_ttl::StateTtl;
use super::time_filter::TimeFilter;
use super::time_mark::TimeMark;
use super::top_n::TopN;
use super::{EmitPolicy, Firing, Recognize, TemporalJoin, TemporalTable, WithoutWatermark};

/// The columns that a windowing table function adds.
pub const WINDOW_COLUMNS: [&str; 3] = ["window_start", "window_end", "window_time"];

/// WATERMARK FOR `time` AS `expr` over a table's rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub struct Watermark {
    pub input: LogicalPlan,
    /// The event time: a column or a nested field.
    pub time: Expr,
    /// The expression that computes the watermark from a row.
    pub expr: Expr,
}

/// TUMBLE, HOP or CUMULATE over a table. It emits each row once per window, with the window
/// columns.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct WindowTable {
    pub input: LogicalPlan,
    pub window: Window,
    /// The event-time column, or `None` for processing-time windows.
    pub time: Option<Expr>,
    /// The zone that aligns the windows if the time is an instant. Without one, no time is.
    pub(crate) session_zone: Option<Zone>,
    pub emit: EmitPolicy,
    schema: DFSchemaRef,
}

/// A logical node of Rainstorm's, which can derive its stream properties.
pub trait Node: UserDefinedLogicalNodeCore + sealed::Known {
    /// Derives the node's properties from those of its inputs.
    ///
    /// # Errors
    /// If the node refers to a missing column.
    fn properties(&self, inputs: &[&Properties], results: Results) -> Result<Properties>;
}

mod sealed {
    /// A node that [`super::properties`] can dispatch to. Only `known_nodes!` implements this, and
    /// plans accept only such nodes, so a node that is missing from the list does not compile.
    pub trait Known {}
}

/// Implements `name`, `inputs` and `schema` for a node whose only input is its field `input`. The
/// second argument gives the schema of a node.
#[macro_export]
macro_rules! unary_node {
    ($name:literal, $node:ident => $schema:expr) => {
        fn name(&self) -> &'static str {
            $name
        }

        fn inputs(&self) -> Vec<&LogicalPlan> {
            vec![&self.input]
        }

        fn schema(&self) -> &datafusion::common::DFSchemaRef {
            let $node = self;
            $schema
        }
    };
}
pub use unary_node;

/// Implements `PartialOrd`, which DataFusion requires, so that only equal nodes are comparable.
macro_rules! unordered {
    ($($node:ty),*) => {
        $(impl PartialOrd for $node {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                (self == other).then_some(Ordering::Equal)
            }
        })*
    };
}

unordered!(
    WindowTable,
    SessionTable,
    TopN,
    ChangelogLines,
    TimeMark,
    ClockRow,
    TemporalJoin,
    Recognize,
    Recursion,
    WorkTable
);

macro_rules! known_nodes {
    ($($node:ty),*) => {
        $(impl sealed::Known for $node {})*

        /// Derives the properties of any extension node.
        ///
        /// # Errors
        /// As [`Node::properties`].
        pub(super) fn properties(
            extension: &Extension,
            inputs: &[&Properties],
            results: Results,
        ) -> Result<Properties> {
            let node = extension.node.as_any();
            $(if let Some(node) = node.downcast_ref::<$node>() {
                return node.properties(inputs, results);
            })*
            plan_err!("unknown extension node: {}", extension.node.name())
        }
    };
}

known_nodes!(
    Watermark,
    WithoutWatermark,
    WindowTable,
    SessionTable,
    TemporalTable,
    TopN,
    StateTtl,
    Pinned,
    Sealed,
    ChangelogNormalize,
    ChangelogLines,
    TimeFilter,
    TimeMark,
    ClockRow,
    TemporalJoin,
    Recognize,
    Recursion,
    WorkTable
);

/// Wraps a node as a plan.
pub fn plan_of(node: impl Node) -> LogicalPlan {
    LogicalPlan::Extension(Extension { node: Arc::new(node) })
}

/// Downcasts the root of a plan to a node of type `T`.
pub fn node_of<T: UserDefinedLogicalNode + 'static>(plan: &LogicalPlan) -> Option<&T> {
    match plan {
        LogicalPlan::Extension(extension) => extension.node.as_any().downcast_ref(),
        _ => None,
    }
}

pub(super) fn one<T>(mut items: Vec<T>) -> Result<T> {
    match items.pop() {
        Some(item) if items.is_empty() => Ok(item),
        _ => plan_err!("expected one input or expression"),
    }
}

impl Node for Watermark {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        let is_clock = |time: &TimeColumn| *time == TimeColumn::Processing;
        let mut times: Vec<_> = input.times.iter().map(|time| time.filter(is_clock)).collect();
        if let Some(column) = column_of(&self.time, self.input.schema()) {
            times[column] = Some(TimeColumn::Event);
        } else if let Some((column, nested)) = nested_time(&self.time, self.input.schema()) {
            times[column] = Some(nested);
        }
        Ok(Properties {
            times,
            watermark: OutputWatermark::Passes(TimeDomain::Event),
            ..input.passed()
        })
    }
}

impl UserDefinedLogicalNodeCore for Watermark {
    unary_node!("Watermark", node => node.input.schema());

    fn expressions(&self) -> Vec<Expr> {
        vec![self.time.clone(), self.expr.clone()]
    }

    /// No predicate may be pushed down, because the rows that it drops also advance the watermark.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.input.schema().fields().iter().map(|field| field.name().clone()).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bare = |expr: &Expr| expr.clone().unalias_nested().data;
        write!(f, "Watermark: {} AS {}", bare(&self.time), bare(&self.expr))
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let [time, expr]: [Expr; 2] = match exprs.try_into() {
            Ok(exprs) => exprs,
            Err(_) => return plan_err!("a watermark has two expressions"),
        };
        Ok(Self { input: one(inputs)?, time, expr })
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}

impl WindowTable {
    pub(crate) fn try_new(
        input: LogicalPlan,
        window: Window,
        time: Option<Expr>,
        session_zone: Option<Zone>,
    ) -> Result<Self> {
        let zone = zone_of_windows(time.as_ref(), input.schema(), session_zone);
        let schema = with_window_columns(input.schema(), zone.is_some())?;
        Ok(Self { input, window, time, session_zone, emit: EmitPolicy::Unspecified, schema })
    }

    /// Returns the same windows with another EMIT policy.
    pub(crate) fn emitting(self, emit: EmitPolicy) -> Self {
        Self { emit, ..self }
    }

    /// Returns the zone of the windows, or `None` if the time is a plain TIMESTAMP.
    pub fn zone(&self) -> Option<Zone> {
        zone_of_windows(self.time.as_ref(), self.input.schema(), self.session_zone)
    }
}

/// Returns the session's zone if windows are over instants. Coercion may change the type of the
/// time column, so this is not decided once.
pub(super) fn zone_of_windows(
    time: Option<&Expr>,
    schema: &DFSchema,
    session_zone: Option<Zone>,
) -> Option<Zone> {
    session_zone.filter(|_| {
        time.is_none_or(|time| {
            time.get_type(schema).is_ok_and(|it| matches!(it, DataType::Timestamp(_, Some(_))))
        })
    })
}

/// Returns the columns that windows add. Only `window_time` can be an instant.
pub fn window_fields(has_instant: bool) -> [FieldRef; 3] {
    let local = DataType::Timestamp(TimeUnit::Millisecond, None);
    let time = if has_instant { instant_type(TimeUnit::Millisecond) } else { local.clone() };
    let [start_name, end_name, time_name] = WINDOW_COLUMNS;
    [(start_name, local.clone()), (end_name, local), (time_name, time)]
        .map(|(name, data_type)| Arc::new(Field::new(name, data_type, false)))
}

/// Adds the columns of a window to a schema.
pub(super) fn with_window_columns(schema: &DFSchema, has_instant: bool) -> Result<DFSchemaRef> {
    let columns = window_fields(has_instant).map(|field| (None, field));
    let fields = schema.iter().map(|(qualifier, field)| (qualifier.cloned(), Arc::clone(field)));
    let fields = fields.chain(columns).collect();
    Ok(Arc::new(DFSchema::new_with_metadata(fields, schema.metadata().clone())?))
}

impl Node for WindowTable {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        let time = match &self.time {
            Some(time) => column_of(time, self.input.schema()).and_then(|time| input.times[time]),
            None => Some(TimeColumn::Processing),
        };
        // A row is emitted once per window.
        let mut known = Properties { upsert_keys: Vec::new(), ..input.passed() };
        let is_updating = time.is_some_and(|time| time.firing() == Firing::Updating);
        if self.time.is_some() && input.keeps_windows_open() && !is_updating {
            known.times.extend(WindowPart::ALL.map(|_| None));
            return Ok(known);
        }
        let domain = if self.time.is_some() {
            time.and_then(TimeColumn::above_watermark).unwrap_or(TimeDomain::Event)
        } else {
            // From here on the watermark is in processing time, and does not bound other times.
            known.watermark = OutputWatermark::Passes(TimeDomain::Clock);
            for time in &mut known.times {
                *time = time.filter(|time| *time == TimeColumn::Processing);
            }
            TimeDomain::Clock
        };
        let over = time.and_then(TimeColumn::window).map(|(_, window)| window.number);
        let zone = self.zone().unwrap_or(Zone::UTC);
        let requested = self.emit.updates().map_or(Firing::Once, Firing::Requested);
        let firing = if is_updating { Firing::Updating } else { requested };
        let kind = WindowKind { window: WindowShape::Aligned(self.window), domain, zone, firing };
        let window = RowWindow { kind, number: input.next_window(), over };
        known.times.extend(WindowPart::ALL.map(|part| Some(TimeColumn::Window(part, window))));
        Ok(known)
    }
}

impl UserDefinedLogicalNodeCore for WindowTable {
    unary_node!("WindowTable", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        self.time.iter().cloned().collect()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        WINDOW_COLUMNS.map(str::to_owned).into()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.window)?;
        match &self.time {
            Some(time) => write!(f, " of {time}")?,
            None => write!(f, " of processing time")?,
        }
        write_zone(self.zone(), f)?;
        self.emit.explain(f)
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Self::try_new(one(inputs)?, self.window, exprs.into_iter().next(), self.session_zone)
            .map(|table| table.emitting(self.emit))
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let columns = self.input.schema().fields().len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < columns).collect()])
    }
}

/// Names the zone of windows in EXPLAIN, unless it is UTC.
pub(super) fn write_zone(zone: Option<Zone>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    zone.filter(|zone| *zone != Zone::UTC).map_or(Ok(()), |zone| write!(f, " in {zone}"))
}

/// Formats a window shape for messages.
pub(crate) fn describe_shape(cut: &WindowShape) -> String {
    match cut {
        WindowShape::Aligned(window) => window.to_string(),
        WindowShape::Session { gap_ms } => format!("Session({})", describe_ms(*gap_ms)),
    }
}
