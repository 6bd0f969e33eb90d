//! What a statement is planned against: the shared catalog, and the state of its session. Also the
//! locks that sessions hold.

pub(crate) mod advisory;
pub(crate) mod catalog;
pub(crate) mod clients;
mod dropped;
pub(crate) mod floors;
pub(crate) mod locks;
pub(crate) mod state;
pub(crate) mod uncommitted;
