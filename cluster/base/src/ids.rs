//! Unique ids.

use uuid::Uuid;

/// Returns a random, globally unique id.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the one home of unique ids")]
pub fn unique_id() -> Uuid {
    Uuid::new_v4()
}
