//! Rewrites of syntax that DataFusion cannot bind.

pub(super) mod expansion;
pub(super) mod frame;
pub(super) mod functions;
pub(super) mod like;
pub(super) mod literal;
pub(super) mod tuples;
pub(super) mod using;
pub(super) mod window;
