//! Date and time functions, and the patterns that they format and parse with.

pub(crate) mod calendar;
pub(crate) mod conversion;
pub(crate) mod current_time;
pub(crate) mod formatting;
mod java_pattern;
mod postgres_field;
mod postgres_pattern;
