//! State structures that write themselves to checkpoints and restore themselves.

pub(crate) mod columns;
pub(crate) mod due_keys;
mod fired;
pub(crate) mod keyed_table;
pub(crate) mod lists;
pub(crate) mod ordered_groups;
pub(crate) mod slots;
pub(crate) mod task_lists;
pub(crate) mod timed_rows;
pub(crate) mod ttl;
pub(crate) mod watermarks;
