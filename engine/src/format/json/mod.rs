//! The JSON Lines format: one object per line.

mod flat;
mod nested_text;
pub(crate) mod reader;
pub(crate) mod values;
