//! Logical nodes that DataFusion lacks: watermarks, windowing table functions and temporal tables.
//!
//! None of them exposes functional dependencies, because a row may appear once per window. Each
//! declares which predicates may be pushed below it and which input columns it needs; otherwise
//! DataFusion would prune nothing.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::common::{DFSchema, DFSchemaRef, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Expr, Extension, LogicalPlan, UserDefinedLogicalNode, UserDefinedLogicalNodeCore,
};
use rainstorm_engine::graph::Window;
use rainstorm_engine::wording::describe_ms;

use super::pinned::{Pinned, Sealed};
use super::property::{
    OutputWatermark, Properties, Results, RowWindow, TimeColumn, TimeDomain, WindowKind,
    WindowPart, WindowShape,
};
use super::rules::{column_of, only};
use super::session::SessionTable;
use super::state_ttl::StateTtl;
use super::top_n::TopN;

/// The columns that a windowing table function adds.
pub(crate) const WINDOW_COLUMNS: [&str; 3] = ["window_start", "window_end", "window_time"];

/// WATERMARK FOR `time` AS `expr` over a table's rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub(crate) struct Watermark {
    pub(crate) input: LogicalPlan,
    /// The event-time column.
    pub(crate) time: Expr,
    /// The expression that computes the watermark from a row.
    pub(crate) expr: Expr,
}

/// TUMBLE, HOP or CUMULATE over a table. It emits each row once per window, with the window
/// columns.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct WindowTable {
    pub(crate) input: LogicalPlan,
    pub(crate) window: Window,
    /// The event-time column, or `None` for processing-time windows.
    pub(crate) time: Option<Expr>,
    schema: DFSchemaRef,
}

/// A table FOR SYSTEM_TIME AS OF a processing time: the right side of a lookup join.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub(crate) struct TemporalTable {
    pub(crate) input: LogicalPlan,
    /// The time as written: a column of the left side, or PROCTIME().
    pub(crate) time: String,
}

/// A logical node of Rainstorm's, which can derive its stream properties.
pub(crate) trait Node: UserDefinedLogicalNodeCore + sealed::Known {
    /// Derives the node's properties from those of its inputs.
    ///
    /// # Errors
    /// If the node refers to a missing column.
    fn properties(&self, inputs: &[&Properties], results: Results) -> Result<Properties>;
}

mod sealed {
    /// A node that [`super::properties`] can dispatch to. Only `known_nodes!` implements this, and
    /// plans accept only such nodes, so a node that is missing from the list does not compile.
    pub(crate) trait Known {}
}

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

known_nodes!(Watermark, WindowTable, SessionTable, TemporalTable, TopN, StateTtl, Pinned, Sealed);

/// Wraps a node as a plan.
pub(crate) fn plan_of(node: impl Node) -> LogicalPlan {
    LogicalPlan::Extension(Extension { node: Arc::new(node) })
}

/// Downcasts the root of a plan to a node of type `T`.
pub(crate) fn node_of<T: UserDefinedLogicalNode + 'static>(plan: &LogicalPlan) -> Option<&T> {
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
        let time = column_of(&self.time, self.input.schema());
        let mut times = input.times.clone();
        for (column, known) in times.iter_mut().enumerate() {
            if Some(column) == time {
                *known = Some(TimeColumn::Event);
            } else if *known != Some(TimeColumn::Processing) {
                *known = None;
            }
        }
        Ok(Properties {
            times,
            watermark: OutputWatermark::Passes(TimeDomain::Event),
            ..input.passed()
        })
    }
}

impl UserDefinedLogicalNodeCore for Watermark {
    fn name(&self) -> &'static str {
        "Watermark"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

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
    pub(crate) fn try_new(input: LogicalPlan, window: Window, time: Option<Expr>) -> Result<Self> {
        let schema = with_window_columns(input.schema())?;
        Ok(Self { input, window, time, schema })
    }
}

/// Adds the columns of a window to a schema.
pub(super) fn with_window_columns(schema: &DFSchema) -> Result<DFSchemaRef> {
    let data_type = DataType::Timestamp(TimeUnit::Millisecond, None);
    let columns =
        WINDOW_COLUMNS.map(|name| (None, Arc::new(Field::new(name, data_type.clone(), false))));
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
        if self.time.is_some() && input.keeps_windows_open() {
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
        let kind = WindowKind { window: WindowShape::Aligned(self.window), domain };
        let window = RowWindow { kind, number: input.next_window(), over };
        known.times.extend(WindowPart::ALL.map(|part| Some(TimeColumn::Window(part, window))));
        Ok(known)
    }
}

impl PartialOrd for WindowTable {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (self == other).then_some(Ordering::Equal)
    }
}

impl UserDefinedLogicalNodeCore for WindowTable {
    fn name(&self) -> &'static str {
        "WindowTable"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        self.time.iter().cloned().collect()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        WINDOW_COLUMNS.map(str::to_owned).into()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.window)?;
        match &self.time {
            Some(time) => write!(f, " of {time}"),
            None => write!(f, " of processing time"),
        }
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Self::try_new(one(inputs)?, self.window, exprs.into_iter().next())
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let columns = self.input.schema().fields().len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < columns).collect()])
    }
}

impl Node for TemporalTable {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        Ok(only(inputs)?.passed())
    }
}

impl UserDefinedLogicalNodeCore for TemporalTable {
    fn name(&self) -> &'static str {
        "TemporalTable"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TemporalTable: FOR SYSTEM_TIME AS OF {}", self.time)
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { input: one(inputs)?, time: self.time.clone() })
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}

/// Formats a window shape for messages.
pub(crate) fn describe_shape(cut: &WindowShape) -> String {
    match cut {
        WindowShape::Aligned(window) => window.to_string(),
        WindowShape::Session { gap_ms } => format!("Session({})", describe_ms(*gap_ms)),
    }
}
