//! Unique ids.

use uuid::Uuid;

use crate::environment::{self, Environment};

/// Returns a random, globally unique id.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the one home of unique ids")]
pub fn unique_id() -> Uuid {
    environment::current().map_or_else(Uuid::new_v4, Environment::unique_id)
}
