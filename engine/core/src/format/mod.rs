//! What connectors and tasks know of formats. `rainstorm-formats` implements them.

pub mod message;
pub mod notes;
mod registry;

#[doc(hidden)]
pub use self::registry::BuiltInFormats;
pub use self::registry::{message_format, message_formats};
