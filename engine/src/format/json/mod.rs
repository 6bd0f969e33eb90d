//! The JSON Lines format: one object per line.

mod flat;
mod nested_text;
mod null_fields;
pub(crate) mod reader;
pub(crate) mod values;
