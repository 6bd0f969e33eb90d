//! The value of `now()`. In the dialect `postgres` it is the time at which the transaction began.

use rainstorm_core::Error;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::time::TimestampMs;
use rainstorm_planner::steps::Step;
use rainstorm_runtime::batch_query::at_transaction_time;

use super::state::Transaction;
use crate::events::Stop;
use crate::script::{ScriptRun, Scripts};

impl Scripts {
    /// Returns the value of `now()` for a statement that begins now.
    pub(in crate::script) fn statement_time(
        &self,
        transaction: Option<&Transaction>,
        dialect: Dialect,
    ) -> TimestampMs {
        let open = transaction.filter(|_| dialect == Dialect::Postgres);
        open.map_or_else(|| self.node.clock.now_ms(), |open| open.began_ms)
    }
}

impl ScriptRun {
    /// Gives all queries of a step that time. The other dialects read the clock when a query starts.
    pub(in crate::script) fn fix_time(
        &self,
        step: &mut Step,
        dialect: Dialect,
    ) -> Result<(), Stop> {
        let queries = match step {
            _ if dialect != Dialect::Postgres => return Ok(()),
            Step::Batch { query, .. } => vec![query],
            Step::Write(write) => write.queries_mut(),
            _ => return Ok(()),
        };
        let now = self.scripts.statement_time(self.session.transaction().as_deref(), dialect);
        for query in queries {
            at_transaction_time(query, now).map_err(Error::of_query)?;
        }
        Ok(())
    }
}
