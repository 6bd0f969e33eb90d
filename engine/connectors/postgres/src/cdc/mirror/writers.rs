//! Waits for transactions by watching their locks, so that no writer ever waits for us.

use std::time::Duration;

use rainstorm_core::Result;

use crate::cdc::published::TREE;
use crate::connection::{Connection, Server};
use crate::error::of_client;

/// The first pause between two looks at the server. Later ones are longer.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);
const LONGEST_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The transactions that have an id, and so may have written. Each holds a lock on its id until other
/// sessions see its changes, also while it is prepared.
const RUNNING: &str = "SELECT transactionid::text FROM pg_locks \
    WHERE locktype = 'transactionid' AND mode = 'ExclusiveLock' AND granted";
/// Follows [`TREE`], and selects those that may have written the table. With `$2`, it leaves out those
/// that are waiting for their clients.
const OF_TABLE: &str = ", locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted) \
    SELECT t.transactionid::text FROM locks t \
    WHERE t.locktype = 'transactionid' AND t.mode = 'ExclusiveLock' AND t.virtualtransaction IN ( \
        SELECT r.virtualtransaction FROM locks r WHERE r.relation IN (SELECT oid FROM parts) \
        AND r.database = (SELECT oid FROM pg_database WHERE datname = current_database()) \
        AND r.mode NOT IN ('AccessShareLock', 'RowShareLock', 'ShareUpdateExclusiveLock')) \
    AND NOT ($2 AND EXISTS (SELECT FROM pg_stat_activity a \
        WHERE a.pid = t.pid AND a.state = 'idle in transaction'))";

/// A set of running transactions.
#[derive(Clone, Copy)]
pub(super) enum Writers {
    OfServer,
    /// Those that may have written the table with this oid.
    OfTable(u32),
    /// Those among them whose commit may be in the log already.
    Committing(u32),
}

impl Writers {
    /// Waits until the transactions that are now in the set have ended.
    pub(super) async fn wait(self, server: &Server, connection: &Connection) -> Result<()> {
        let mut rows = match self {
            Self::OfServer => connection.query(RUNNING, &[]).await,
            Self::OfTable(oid) | Self::Committing(oid) => {
                let skips_idle = matches!(self, Self::Committing(_));
                connection.query(&format!("{TREE}{OF_TABLE}"), &[&oid, &skips_idle]).await
            }
        };
        let remaining = format!("{RUNNING} AND transactionid::text = ANY ($1)");
        let mut pause = POLL_INTERVAL;
        loop {
            let ids: Vec<String> = rows.map_err(of_client)?.iter().map(|it| it.get(0)).collect();
            if ids.is_empty() {
                return Ok(());
            }
            server.context.clock.sleep(pause).await;
            pause = LONGEST_POLL_INTERVAL.min(pause * 2);
            rows = connection.query(&remaining, &[&ids]).await;
        }
    }
}
