//! The JSON Lines format: one object per line.

mod flat;
pub(crate) mod reader;
pub(crate) mod values;
