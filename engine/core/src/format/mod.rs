//! What connectors and tasks know of formats. `rainstorm-formats` implements them.

mod compression;
pub mod message;
pub mod notes;
mod registry;

pub use self::compression::Compression;
#[doc(hidden)]
pub use self::registry::BuiltInFormats;
pub use self::registry::{message_format, message_formats};
