//! Rewrites the windowing table functions of an analyzed plan for the batch engine.
//!
//! ```text
//! Projection: the columns of the table and of the window
//!   Unnest: the ends of a row's windows, for HOP and CUMULATE; or Window: the bounds of its session
//!     Filter: the time is not NULL
//! ```

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    Expr, ExprFunctionExt, ExprSchemable, LogicalPlan, LogicalPlanBuilder, cast, ident, lit,
};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::{EmitPolicy, SessionTable, WINDOW_COLUMNS, WindowTable, node_of};
use rainstorm_binder::walk::{any_node, walk};
use rainstorm_core::graph::Window;
use rainstorm_core::time::{Zone, instant_type};
use rainstorm_functions::{Registry, TO_COARSER, at_time_zone, session_parts};

const LOCAL_TIME: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);

/// Replaces the windows of event time with ordinary nodes.
pub(super) fn expand_windows(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    let functions = context.functions;
    let watermark = context.session.settings.fired_at;
    if !any_node(&plan, |node| Ok(EmitPolicy::of(node).is_some()))? {
        return Ok(plan);
    }
    let expand = |node: LogicalPlan| {
        if let Some(table @ WindowTable { time: Some(time), .. }) = node_of(&node) {
            let rows = TimedRows::new(&table.input, time, table.zone(), functions)?;
            only_fired(rows.with_windows(table.window, functions)?, table.emit, watermark)
                .map(Transformed::yes)
        } else if let Some(table @ SessionTable { is_of_lines: false, .. }) = node_of(&node) {
            let rows = TimedRows::new(&table.input, &table.time, table.zone(), functions)?;
            // A row at the very end of a session would still extend it.
            let watermark = watermark.map(|watermark| watermark.saturating_sub(1));
            only_fired(rows.with_sessions(table)?, table.emit, watermark).map(Transformed::yes)
        } else {
            Ok(Transformed::no(node))
        }
    };
    walk(plan, &[&expand], &[])
}

/// Keeps the rows whose windows have fired at a watermark, if there is one.
fn only_fired(rows: LogicalPlan, emit: EmitPolicy, watermark: Option<i64>) -> Result<LogicalPlan> {
    let Some(watermark) = watermark.filter(|_| !emit.is_early()) else { return Ok(rows) };
    let [.., time] = WINDOW_COLUMNS;
    LogicalPlanBuilder::from(rows)
        .filter(cast(ident(time), DataType::Int64).lt_eq(lit(watermark)))?
        .build()
}

/// The rows of a table that have a time.
struct TimedRows {
    plan: LogicalPlanBuilder,
    /// The columns of the table.
    columns: Vec<Expr>,
    /// The time of a row in milliseconds, as a local time of `zone`.
    time: Expr,
    /// `None` if the time is not an instant.
    zone: Option<Zone>,
}

impl TimedRows {
    fn new(
        table: &LogicalPlan,
        time: &Expr,
        zone: Option<Zone>,
        functions: &Registry,
    ) -> Result<Self> {
        let plan = LogicalPlanBuilder::from(table.clone()).filter(time.clone().is_not_null())?;
        let mut time = match zone {
            Some(zone) if zone != Zone::UTC => at_time_zone(time.clone(), zone),
            _ => time.clone(),
        };
        if let DataType::Timestamp(TimeUnit::Microsecond | TimeUnit::Nanosecond, offset) =
            time.get_type(table.schema())?
        {
            // A cast would round the times before 1970 up.
            time = functions
                .udf(TO_COARSER)?
                .call(vec![time, lit(ScalarValue::TimestampMillisecond(None, offset))]);
        }
        let time = time.cast_to(&LOCAL_TIME, table.schema())?;
        Ok(Self { plan, columns: table.schema().iter().map(Expr::from).collect(), time, zone })
    }

    fn with_windows(mut self, window: Window, functions: &Registry) -> Result<LogicalPlan> {
        let (size_ms, step_ms, offset_ms) = match window {
            Window::Tumble { size_ms, offset_ms } => (size_ms, size_ms, offset_ms),
            Window::Hop { size_ms, slide_ms: step_ms, offset_ms }
            | Window::Cumulate { size_ms, step_ms, offset_ms } => (size_ms, step_ms, offset_ms),
        };
        let time = cast(self.time.clone(), DataType::Int64);
        let floor = |length_ms: i64| {
            let remainder = (time.clone() - lit(offset_ms)) % lit(length_ms);
            time.clone() - (remainder + lit(length_ms)) % lit(length_ms)
        };
        let first_end = floor(step_ms) + lit(step_ms);
        if size_ms == step_ms {
            return self.with_bounds(floor(size_ms), first_end);
        }
        let is_hop = matches!(window, Window::Hop { .. });
        let after_last = floor(if is_hop { step_ms } else { size_ms }) + lit(size_ms + 1);
        let name = internal_name("end of a window", &[self.plan.schema()]);
        let ends =
            functions.udf("range")?.call(vec![first_end, after_last, lit(step_ms)]).alias(&name);
        let column = datafusion::common::Column::new_unqualified(&name);
        self.plan =
            self.plan.project(self.columns.iter().cloned().chain([ends]))?.unnest_column(column)?;
        let start = if is_hop { ident(&name) - lit(size_ms) } else { floor(size_ms) };
        self.with_bounds(start, ident(name))
    }

    fn with_sessions(mut self, table: &SessionTable) -> Result<LogicalPlan> {
        let names = ["start of a session", "end of a session"]
            .map(|name| internal_name(name, &[self.plan.schema()]));
        let bounds = session_parts().into_iter().zip(&names).map(|(function, name)| {
            let call = function.call(vec![self.time.clone(), lit(table.gap_ms)]);
            let call = call
                .partition_by(table.keys.clone())
                .order_by(vec![self.time.clone().sort(true, true)]);
            Ok(call.build()?.alias(name))
        });
        let bounds = bounds.collect::<Result<Vec<_>>>()?;
        self.plan = self.plan.window(bounds)?;
        let [start, end] = names.map(|name| cast(ident(name), DataType::Int64));
        self.with_bounds(start, end)
    }

    /// Appends the columns of a window, given its bounds as numbers of milliseconds.
    fn with_bounds(self, start: Expr, end: Expr) -> Result<LogicalPlan> {
        let last = end.clone() - lit(1_i64);
        let time = match self.zone {
            None => cast(last, LOCAL_TIME),
            Some(zone) if zone == Zone::UTC => cast(last, instant_type(TimeUnit::Millisecond)),
            Some(zone) => at_time_zone(cast(last, LOCAL_TIME), zone),
        };
        let window = [cast(start, LOCAL_TIME), cast(end, LOCAL_TIME), time];
        let named = window.into_iter().zip(WINDOW_COLUMNS).map(|(value, name)| value.alias(name));
        self.plan.project(self.columns.into_iter().chain(named))?.build()
    }
}
