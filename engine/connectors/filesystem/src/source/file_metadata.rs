//! The metadata columns that describe the file of a row.

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use object_store::ObjectMeta;
use rainstorm_core::option::MetadataColumn;
use rainstorm_core::time::{INSTANT_ZONE, instant_type};

/// Returns the columns, with Flink's keys and types.
pub(crate) fn columns() -> [MetadataColumn; 4] {
    [
        MetadataColumn::new("file.path", DataType::Utf8View, "The file's path, without a scheme."),
        MetadataColumn::new("file.name", DataType::Utf8View, "The last part of the path."),
        MetadataColumn::new("file.size", DataType::Int64, "The file's size in bytes."),
        MetadataColumn::new(
            "file.modification-time",
            instant_type(TimeUnit::Millisecond),
            "When the file was last changed.",
        ),
    ]
}

/// Returns the field name and the value of each column. A pipe has no file, and so has NULLs.
pub(super) fn values(file: Option<&ObjectMeta>) -> Vec<(String, ScalarValue)> {
    let modified_ms = file.map(|file| file.last_modified.timestamp_millis());
    let values = [
        ScalarValue::Utf8View(file.map(|file| format!("/{}", file.location))),
        ScalarValue::Utf8View(file.and_then(|file| file.location.filename()).map(str::to_owned)),
        ScalarValue::Int64(file.and_then(|file| file.size.try_into().ok())),
        ScalarValue::TimestampMillisecond(modified_ms, Some(INSTANT_ZONE.into())),
    ];
    columns().iter().map(|column| column.field().name().clone()).zip(values).collect()
}
