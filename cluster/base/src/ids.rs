//! Unique ids.

use uuid::Uuid;

/// Makes an id that no other call returns, on any machine.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the one home of unique ids")]
pub fn unique_id() -> Uuid {
    Uuid::new_v4()
}
