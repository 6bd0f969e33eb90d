//! The logical node for the SESSION table function.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use datafusion::common::{DFSchemaRef, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_core::graph::{ChangelogMode, Window};
use rainstorm_core::time::Zone;
use rainstorm_core::wording::describe_ms;

use super::nodes::{Node, unary_node, with_window_columns, write_zone, zone_of_windows};
use super::over::recomputed;
use super::property::{
    OutputWatermark, Properties, Results, RowWindow, State, TimeColumn, TimeDomain, WindowKind,
    WindowPart, WindowShape,
};
use super::rules::{column_of, only};
use super::{EmitPolicy, Firing};
use crate::inspect::internal_name;

/// The name of the last column of sessions over a changelog: the time at which the session fired.
pub(crate) const FIRED_AT: &str = "time of the firing";

/// SESSION over a table. It emits each row with the start, end and time of its session.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SessionTable {
    pub input: LogicalPlan,
    /// The partition keys. Each key has its own sessions.
    pub keys: Vec<Expr>,
    /// The event-time column.
    pub time: Expr,
    pub gap_ms: i64,
    /// Whether the input is the lines of a changelog, with the row kind as the last column.
    pub is_of_lines: bool,
    pub emit: EmitPolicy,
    /// The zone in whose local time gaps are measured if the time is an instant.
    session_zone: Option<Zone>,
    schema: DFSchemaRef,
}

impl SessionTable {
    pub(crate) fn try_new(
        input: LogicalPlan,
        keys: Vec<Expr>,
        time: Expr,
        gap_ms: i64,
        session_zone: Option<Zone>,
    ) -> Result<Self> {
        let zone = zone_of_windows(Some(&time), input.schema(), session_zone);
        let schema = with_window_columns(input.schema(), zone.is_some())?;
        Ok(Self {
            input,
            keys,
            time,
            gap_ms,
            is_of_lines: false,
            emit: EmitPolicy::Unspecified,
            session_zone,
            schema,
        })
    }

    /// Returns the same windows with another EMIT policy.
    pub(crate) fn emitting(self, emit: EmitPolicy) -> Self {
        Self { emit, ..self }
    }

    /// Returns the zone of the sessions, or `None` if the time is a plain TIMESTAMP.
    pub fn zone(&self) -> Option<Zone> {
        zone_of_windows(Some(&self.time), self.input.schema(), self.session_zone)
    }

    /// Returns the same sessions, computed from the lines of a changelog instead of its rows.
    pub(crate) fn of_lines(&self, lines: LogicalPlan) -> Result<Self> {
        let name = internal_name(FIRED_AT, &[lines.schema()]);
        let fired_at = Field::new(name, DataType::Timestamp(TimeUnit::Millisecond, None), false);
        let schema = with_window_columns(lines.schema(), self.zone().is_some())?
            .join(&Schema::new([Arc::new(fired_at)]).try_into()?)?;
        Ok(Self { input: lines, is_of_lines: true, schema: Arc::new(schema), ..self.clone() })
    }
}

impl Node for SessionTable {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        if input.keeps_windows_open() {
            return Ok(recomputed(self.schema.fields().len(), input));
        }
        let time = column_of(&self.time, self.input.schema()).and_then(|time| input.times[time]);
        let domain = time.and_then(TimeColumn::above_watermark).unwrap_or(TimeDomain::Event);
        let zone = self.zone().unwrap_or(Zone::UTC);
        let (firing, changes) = match self.emit.updates() {
            Some(_) => (Firing::Updating, ChangelogMode::Retract),
            None => (Firing::Once, input.changes),
        };
        let kind = WindowKind {
            window: WindowShape::Session { gap_ms: self.gap_ms },
            domain,
            zone,
            firing,
        };
        let window = RowWindow { kind, number: input.next_window(), over: None };
        // Rows are held until their session closes, so other times fall behind the watermark.
        let mut times = vec![None; input.times.len()];
        if self.is_of_lines {
            // Grouping by it acts like a window that closes after that millisecond.
            let instant = WindowShape::Aligned(Window::Tumble { size_ms: 1, offset_ms: 0 });
            let instant = RowWindow { kind: WindowKind { window: instant, ..kind }, ..window };
            // In a time zone it is a local time, as only a window's bounds are.
            let part = if zone == Zone::UTC { WindowPart::Time } else { WindowPart::Start };
            times.extend([None, None, None, Some(TimeColumn::Window(part, instant))]);
        } else {
            times.extend(WindowPart::ALL.map(|part| Some(TimeColumn::Window(part, window))));
        }
        let watermark =
            input.watermark.domain().map_or(OutputWatermark::None, OutputWatermark::Delayed);
        Ok(Properties {
            changes,
            times,
            watermark,
            waits: true,
            state: State::OpenWindows,
            ..input.clone()
        })
    }
}

impl UserDefinedLogicalNodeCore for SessionTable {
    unary_node!("SessionTable", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        std::iter::once(self.time.clone()).chain(self.keys.iter().cloned()).collect()
    }

    /// Only predicates on the keys may be pushed down. Any other could drop a row that extends a
    /// session.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        let is_key = |name: &String| {
            self.keys.iter().any(|key| matches!(key, Expr::Column(column) if column.name == *name))
        };
        let columns = self.schema.fields().iter().map(|field| field.name().clone());
        columns.filter(|name| !is_key(name)).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session({}) of {}", describe_ms(self.gap_ms), self.time)?;
        write_zone(self.zone(), f)?;
        self.emit.explain(f)?;
        let keys: Vec<String> = self.keys.iter().map(ToString::to_string).collect();
        if keys.is_empty() { Ok(()) } else { write!(f, " for each [{}]", keys.join(", ")) }
    }

    fn with_exprs_and_inputs(
        &self,
        mut exprs: Vec<Expr>,
        mut inputs: Vec<LogicalPlan>,
    ) -> Result<Self> {
        let input = inputs.pop().filter(|_| inputs.is_empty() && !exprs.is_empty());
        let Some(input) = input else {
            return plan_err!("a session node needs one input and a time column");
        };
        let time = exprs.remove(0);
        let table = Self::try_new(input.clone(), exprs, time, self.gap_ms, self.session_zone)?
            .emitting(self.emit);
        if self.is_of_lines { table.of_lines(input) } else { Ok(table) }
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let columns = self.input.schema().fields().len();
        if self.is_of_lines {
            // All columns are needed to identify the row that a line retracts.
            return Some(vec![(0..columns).collect()]);
        }
        Some(vec![output_columns.iter().copied().filter(|column| *column < columns).collect()])
    }
}
