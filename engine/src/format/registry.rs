//! The list of message formats.

use super::message::MessageFormat;
use crate::option::{OptionError, OptionResult, suggest};

/// All formats, in the order of their names.
const FORMATS: &[&dyn MessageFormat] = &[
    &super::avro::AvroFormat,
    &super::avro_confluent::AvroConfluentFormat,
    &super::canal::CanalFormat,
    &super::csv::CsvFormat,
    &super::debezium::DebeziumFormat,
    &super::json::JsonFormat,
    &super::maxwell::MaxwellFormat,
    &super::protobuf::ProtobufFormat,
    &super::raw::RawFormat,
];

/// Returns all message formats.
pub fn message_formats() -> impl Iterator<Item = &'static dyn MessageFormat> {
    FORMATS.iter().copied()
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
