//! What a statement is planned against: the shared catalog, and the state of its session.

pub(crate) mod catalog;
pub(crate) mod clients;
mod dropped;
pub(crate) mod floors;
pub(crate) mod state;
pub(crate) mod uncommitted;
