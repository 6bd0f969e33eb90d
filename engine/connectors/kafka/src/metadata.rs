//! The metadata columns of a message.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields, TimeUnit};
use rainstorm_core::format::message::MessageFormat;
use rainstorm_core::option::MetadataColumn;
use rainstorm_core::time::instant_type;

pub(crate) const TOPIC: &str = "topic";
pub(crate) const PARTITION: &str = "partition";
pub(crate) const OFFSET: &str = "offset";
pub(crate) const TIMESTAMP: &str = "timestamp";
pub(crate) const TIMESTAMP_TYPE: &str = "timestamp-type";
pub(crate) const HEADERS: &str = "headers";
pub(crate) const LEADER_EPOCH: &str = "leader-epoch";

/// Precedes the keys of the value format's metadata.
pub(crate) const VALUE_PREFIX: &str = "value.";

/// Returns the name and the value of a header.
pub(crate) fn header_fields() -> Fields {
    let name = Field::new("key", DataType::Utf8View, false);
    Fields::from(vec![name, Field::new("value", DataType::Binary, true)])
}

/// Returns the entries of the map of headers.
pub(crate) fn header_entries() -> FieldRef {
    Arc::new(Field::new("entries", DataType::Struct(header_fields()), false))
}

/// Returns the metadata columns of a table whose values have this format.
pub(crate) fn columns(value_format: Option<&dyn MessageFormat>) -> Vec<MetadataColumn> {
    let column = MetadataColumn::new;
    let own = [
        column(TOPIC, DataType::Utf8View, "The topic.").writable().constant(),
        column(PARTITION, DataType::Int32, "The partition."),
        column(OFFSET, DataType::Int64, "The offset in the partition."),
        column(TIMESTAMP, instant_type(TimeUnit::Millisecond), "The timestamp.").writable(),
        column(
            TIMESTAMP_TYPE,
            DataType::Utf8View,
            "`CreateTime`, `LogAppendTime` or `NoTimestampType`.",
        ),
        column(HEADERS, DataType::Map(header_entries(), false), "The headers.").writable(),
        column(LEADER_EPOCH, DataType::Int32, "The epoch of the partition's leader, if known."),
    ];
    let of_format = value_format.into_iter().flat_map(MessageFormat::metadata);
    let of_format =
        of_format.map(|it| MetadataColumn { key: format!("{VALUE_PREFIX}{}", it.key), ..it });
    own.into_iter().chain(of_format).collect()
}
