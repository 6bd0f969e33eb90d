//! The leading master: drives jobs on the workers and administers nodes.

pub mod context;
mod convert;
pub mod coordinator;
pub mod driver;
pub mod nodes;
pub mod registry;
pub mod service;
pub mod summary;
#[cfg(test)]
mod testing;
