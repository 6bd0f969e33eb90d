//! The list of message formats.

use super::message::MessageFormat;
use crate::option::{OptionError, OptionResult, suggest};

/// Formats that a crate submits to [`inventory`], in the order of their names.
#[derive(Debug)]
pub struct BuiltInFormats(pub &'static [&'static dyn MessageFormat]);

inventory::collect!(BuiltInFormats);

/// Returns all message formats.
pub fn message_formats() -> impl Iterator<Item = &'static dyn MessageFormat> {
    inventory::iter::<BuiltInFormats>().flat_map(|formats| formats.0).copied()
}

/// Returns the format that the option `key` names.
///
/// # Errors
/// If there is no such format.
pub fn message_format(key: &str, name: &str) -> OptionResult<&'static dyn MessageFormat> {
    message_formats().find(|format| format.name() == name).ok_or_else(|| {
        let names: Vec<_> = message_formats().map(MessageFormat::name).collect();
        OptionError::invalid_value(key, name, &format!("one of {}", names.join(", ")))
            .with_suggestion(suggest(name, names.iter().copied()))
    })
}
