//! The metadata state machine: a record per path, changed by the commands in the Raft log.

mod apply;
pub(crate) mod command;
pub(crate) mod deduplication;
pub(crate) mod history;
pub(crate) mod map;
pub(crate) mod record;
pub(crate) mod table;
#[cfg(test)]
mod tests;
