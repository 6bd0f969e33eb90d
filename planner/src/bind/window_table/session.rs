//! Plans `TABLE(SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL …))`.

use datafusion::error::Result;
use datafusion::logical_expr::builder::project;
use datafusion::logical_expr::planner::RelationPlannerContext;
use datafusion::logical_expr::{Expr, LogicalPlan, ident};
use rainstorm_engine::graph::Window;
use sqlparser::ast::{Expr as SqlExpr, Spanned};

use super::{Call, milliseconds, resolve};
use crate::error::{fail, unsupported};
use crate::inspect::internal_name;
use crate::stream::{SessionTable, TimeDomain, WINDOW_COLUMNS, WindowTable, plan_of};

impl Call {
    /// Plans SESSION, whose window bounds depend on the rows of each key.
    pub(super) fn sessions(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        let input = self.input(context)?;
        let (time, domain) = self.time(&input)?;
        self.check_kind(domain == TimeDomain::Event)?;
        let Some(gap) = self.argument("GAP")? else {
            return Err(self.wrong("SESSION requires the argument GAP".to_owned()));
        };
        let gap_ms = milliseconds(gap, context)?;
        if gap_ms <= 0 {
            return Err(self.wrong("SESSION requires a positive gap".to_owned()));
        }
        self.check_names(&input)?;
        let key = |key: &SqlExpr| {
            let names = match key {
                SqlExpr::Identifier(name) => std::slice::from_ref(name),
                SqlExpr::CompoundIdentifier(names) => names.as_slice(),
                other => {
                    let message =
                        format!("GROUP BY {other} together with SESSION is not supported");
                    let help = "compute it in a subquery and group by its column";
                    return Err(fail(unsupported(other.span(), message).with_help(help)));
                }
            };
            Ok(Expr::Column(resolve(input.schema(), names)?))
        };
        let keys = self.keys().iter().map(key).collect::<Result<_>>()?;
        match time {
            Some(time) => SessionTable::try_new(input, keys, time.into(), gap_ms).map(plan_of),
            None => sessions_of_arrival(input, keys, gap_ms),
        }
    }
}

/// Builds processing-time sessions. A window of one millisecond gives each row its arrival time.
fn sessions_of_arrival(input: LogicalPlan, keys: Vec<Expr>, gap_ms: i64) -> Result<LogicalPlan> {
    let arrival = internal_name("time of arrival", &[input.schema()]);
    let columns: Vec<Expr> = input.schema().iter().map(Expr::from).collect();
    let instants = WindowTable::try_new(input, Window::Tumble { size_ms: 1, offset_ms: 0 }, None)?;
    let [.., time] = WINDOW_COLUMNS.map(ident);
    let timed = project(plan_of(instants), columns.iter().cloned().chain([time.alias(&arrival)]))?;
    let sessions = SessionTable::try_new(timed, keys, ident(arrival), gap_ms)?;
    project(plan_of(sessions), columns.into_iter().chain(WINDOW_COLUMNS.map(ident)))
}
