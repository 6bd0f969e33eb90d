//! The settings that choose the workers of a statement.

use super::{Key, Kind};

pub(in crate::settings) const POOL: Key = Key {
    name: "pool",
    default: "default",
    kind: Kind::Pool,
    description: "pool of the workers that run new jobs, new views and large queries",
};

pub(in crate::settings) const WORKER_ROWS: Key = Key {
    name: "table.exec.batch.worker-rows",
    default: "500000",
    kind: Kind::Number { min: 0, max: i64::MAX as u64 },
    description: "estimated input rows from which a batch query runs on the workers",
};
