//! The pool of each node. It travels with the node's description, and is fixed for one start of the node.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rainstorm_base::pool::Pool;
use rainstorm_base::sync::lock;
use uuid::Uuid;

/// A refused copy of a data directory can have a later start than the node that is running.
const STARTS_KEPT: usize = 4;

/// The named pools that have been announced, by node and boot counter.
#[derive(Debug, Default)]
pub(crate) struct Pools(Mutex<BTreeMap<Uuid, BTreeMap<u64, Pool>>>);

impl Pools {
    /// Records a pool. The default pool replaces nothing, because release 0.4 relays descriptions without pools.
    pub(crate) fn learn(&self, node: Uuid, boot: u64, pool: Pool) {
        if !pool.is_default() {
            let mut nodes = lock(&self.0);
            let starts = nodes.entry(node).or_default();
            starts.insert(boot, pool);
            if starts.len() > STARTS_KEPT {
                starts.pop_first();
            }
        }
    }

    pub(crate) fn of(&self, node: Uuid, boot: u64) -> Pool {
        lock(&self.0).get(&node).and_then(|starts| starts.get(&boot)).cloned().unwrap_or_default()
    }
}
