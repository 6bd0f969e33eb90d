//! Window functions (`OVER`) for the batch engine.

pub(crate) mod frame_fallback;
pub(crate) mod session;
