//! SESSION over a table: its rows, with the session that they belong to.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;

use datafusion::common::{DFSchemaRef, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_engine::wording::describe_ms;

use super::nodes::{Node, WINDOW_COLUMNS, with_window_columns};
use super::over::recomputed;
use super::property::{
    Cut, Domain, OutputWatermark, Properties, Results, RowWindow, State, TimeColumn, WindowKind,
    WindowPart,
};
use super::rules::{column_of, only};

/// Rows with the start, the end and the time of their session.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct SessionTable {
    pub(crate) input: LogicalPlan,
    /// Each of these has sessions of its own.
    pub(crate) keys: Vec<Expr>,
    /// The event time's column.
    pub(crate) time: Expr,
    pub(crate) gap_ms: i64,
    schema: DFSchemaRef,
}

impl SessionTable {
    pub(crate) fn try_new(
        input: LogicalPlan,
        keys: Vec<Expr>,
        time: Expr,
        gap_ms: i64,
    ) -> Result<Self> {
        let schema = with_window_columns(input.schema())?;
        Ok(Self { input, keys, time, gap_ms, schema })
    }
}

impl Node for SessionTable {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        if input.keeps_windows_open() {
            return Ok(recomputed(self.schema.fields().len(), input));
        }
        let time = column_of(&self.time, self.input.schema()).and_then(|time| input.times[time]);
        let domain = time.and_then(TimeColumn::above_watermark).unwrap_or(Domain::Event);
        let kind = WindowKind { window: Cut::Session { gap_ms: self.gap_ms }, domain };
        let window = RowWindow { kind, number: input.next_window(), over: None };
        // Rows wait until their session is over, so that other times are behind the watermark.
        let mut times = vec![None; input.times.len()];
        times.extend(WindowPart::ALL.map(|part| Some(TimeColumn::Window(part, window))));
        let watermark =
            input.watermark.domain().map_or(OutputWatermark::None, OutputWatermark::Delayed);
        Ok(Properties { times, watermark, waits: true, state: State::OpenWindows, ..input.clone() })
    }
}

impl PartialOrd for SessionTable {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (self == other).then_some(Ordering::Equal)
    }
}

impl UserDefinedLogicalNodeCore for SessionTable {
    fn name(&self) -> &'static str {
        "SessionTable"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        std::iter::once(self.time.clone()).chain(self.keys.iter().cloned()).collect()
    }

    /// A row that is left out may be the one that keeps a session going, unless it is of another key.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        let is_key = |name: &String| {
            self.keys.iter().any(|key| matches!(key, Expr::Column(column) if column.name == *name))
        };
        let columns = self.schema.fields().iter().map(|field| field.name().clone());
        columns.filter(|name| !is_key(name)).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session({}) of {}", describe_ms(self.gap_ms), self.time)?;
        let keys: Vec<String> = self.keys.iter().map(ToString::to_string).collect();
        if keys.is_empty() { Ok(()) } else { write!(f, " for each [{}]", keys.join(", ")) }
    }

    fn with_exprs_and_inputs(
        &self,
        mut exprs: Vec<Expr>,
        mut inputs: Vec<LogicalPlan>,
    ) -> Result<Self> {
        let input = inputs.pop().filter(|_| inputs.is_empty() && !exprs.is_empty());
        let Some(input) = input else { return plan_err!("sessions of one input, by a time") };
        let time = exprs.remove(0);
        Self::try_new(input, exprs, time, self.gap_ms)
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let columns = self.schema.fields().len() - WINDOW_COLUMNS.len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < columns).collect()])
    }
}
