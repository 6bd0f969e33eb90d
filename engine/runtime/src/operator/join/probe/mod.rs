//! The probe phase of a join: hashing keys, matching rows and building the output.

pub(super) mod comparison;
pub(super) mod cursor;
pub(super) mod keys;
pub(crate) mod match_counts;
pub(super) mod pairs;
pub(super) mod repeats;
pub(super) mod shape;
pub(super) mod weights;
