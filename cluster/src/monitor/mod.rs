//! What a cluster tells of itself.

pub(crate) mod summary;
