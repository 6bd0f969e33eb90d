//! Date and time functions, and the patterns that they format and parse with.

pub(crate) mod calendar;
pub(crate) mod conversion;
pub(crate) mod current_time;
pub(crate) mod difference;
pub(crate) mod fields;
pub(crate) mod formatting;
pub(crate) mod java_pattern;
pub(crate) mod parsing;
pub(crate) mod pattern;
mod postgres_pattern;
pub(crate) mod variants;
mod zones;
