//! JSON text: validation, paths and output. The JSON functions and the JSON format use it.
//!
//! A value is always a slice of its document, so no tree is built. The scanner is our own, because
//! `serde_json` gives such slices only with its `raw_value` feature and by parsing each level
//! again, and other parsers build a tree or a tape. Tests compare it with `serde_json`.
//!
//! This module depends only on the standard library.

pub mod finder;
pub mod number;
pub mod path;
pub mod scan;
pub mod select;
pub mod string;
#[cfg(test)]
mod tests;
pub mod write;
