//! Job graphs on the wire.
//!
//! [`encode_graph`] and [`decode_graph`] are inverse to each other. Decoding checks everything
//! that running relies on, so that what it returns is a graph that the engine may index into
//! without a second look.

mod expression;
mod functions;
mod graph;
mod operator;
mod pieces;
mod query;
mod rows;
mod schema;
mod settings;

pub use functions::functions;
pub use graph::{decode_graph, encode_graph};
pub use pieces::pieces;
pub use rows::check_size;
pub use rows::encode_streams;

use rainstorm_engine::Error;

/// Says that a message does not hold what it must.
fn missing(what: &str) -> Error {
    Error::Invalid(format!("job graph without {what}"))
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
