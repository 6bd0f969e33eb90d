//! Encodes job graphs and rows for the wire.
//!
//! [`decode_graph`] is the inverse of [`encode_graph`]. It validates everything that execution
//! relies on, so the engine can index into a decoded graph without further checks.

mod expression;
mod functions;
mod graph;
mod operator;
mod pieces;
mod query;
#[doc(hidden)]
pub mod reports;
mod rows;
mod schema;
mod settings;

#[doc(hidden)]
pub use expression::{decode as decode_expression, encode as encode_expression};
pub use functions::functions;
pub use graph::{decode_graph, decode_sink, encode_graph, encode_sink};
#[doc(hidden)]
pub use graph::{decode_source, encode_source};
pub use pieces::pieces;
#[doc(hidden)]
pub use query::{decode as decode_query, encode as encode_query};
pub use rows::check_size;
pub use rows::encode_streams;

use rainstorm_core::Error;

/// Returns the error for a required field that is missing.
fn missing(what: &str) -> Error {
    Error::Invalid(format!("the job graph lacks {what}"))
}

fn index(value: u32) -> usize {
    value as usize
}

fn indices(values: &[u32]) -> Vec<usize> {
    values.iter().map(|value| index(*value)).collect()
}

fn to_wire(values: &[usize]) -> Vec<u32> {
    values.iter().map(|value| *value as u32).collect()
}

#[cfg(test)]
mod tests;
