//! Plans `TABLE(SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL …))`.

use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::planner::RelationPlannerContext;
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::ast::{Expr as SqlExpr, Spanned};

use super::rows::Rows;
use super::{Call, milliseconds, resolve};
use crate::stream::{SessionTable, TimeDomain, plan_of};

impl Call {
    /// Plans SESSION, whose window bounds depend on the rows of each key.
    pub(super) fn sessions(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        let input = self.input(context)?;
        let (time, domain) = self.time(&input, context)?;
        self.check_kind(domain != Some(TimeDomain::Clock))?;
        let Some(gap) = self.argument("GAP")? else {
            return Err(self.wrong("SESSION requires the argument GAP".to_owned()));
        };
        let gap_ms = milliseconds(gap, context)?;
        if gap_ms <= 0 {
            return Err(self.wrong("SESSION requires a positive gap".to_owned()));
        }
        self.check_names(&input)?;
        let (zone, schema) = (self.zone_of(&time), input.schema().clone());
        let (mut rows, time) = Rows::of(input, time, domain)?;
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
            rows.column(&resolve(&schema, names)?)
        };
        let keys = self.keys().iter().map(key).collect::<Result<_>>()?;
        let time = time.map_or_else(|| rows.append_arrival(zone, 1), Ok)?;
        let sessions = SessionTable::try_new(rows.plan.clone(), keys, time, gap_ms, zone)?;
        rows.restore(plan_of(sessions), self.column_names())
    }
}
