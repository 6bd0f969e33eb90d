//! The WITH options of tables: how connectors and formats declare them, and how they read them.

mod dialect;
mod error;
mod metadata;
mod spec;
mod values;

pub use self::dialect::{DIALECT, dialect_of};
pub use self::error::{OptionError, OptionResult, OptionSubject, suggest};
pub use self::metadata::{MetadataColumn, metadata_field_name, metadata_key};
pub use self::spec::{OptionSpec, OptionType};
pub use self::values::Options;
