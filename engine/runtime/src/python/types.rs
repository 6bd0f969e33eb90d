//! Encodes batches for Python, and decodes its results. Most kernels of pyarrow lack the view types.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray, new_empty_array};
use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use rainstorm_core::batch::record_batch;
use rainstorm_core::{Error, Result};
use rainstorm_formats::adapt;

fn without_views(data_type: &DataType) -> DataType {
    let field =
        |it: &FieldRef| Arc::new(Field::clone(it).with_data_type(without_views(it.data_type())));
    match data_type {
        DataType::Utf8View => DataType::Utf8,
        DataType::BinaryView => DataType::Binary,
        DataType::List(element) => DataType::List(field(element)),
        DataType::Map(entries, is_sorted) => DataType::Map(field(entries), *is_sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}

/// Returns a batch without rows whose column has the type of a result.
pub(super) fn empty_result(result: &DataType) -> RecordBatch {
    RecordBatch::new_empty(Arc::new(Schema::new(vec![Field::new("result", result.clone(), true)])))
}

pub(super) fn encode(rows: &RecordBatch) -> Result<Vec<u8>> {
    let encode = || {
        let plain = |column: &ArrayRef| adapt(column, &without_views(column.data_type()));
        let columns = rows.columns().iter().map(plain).collect::<Result<Vec<_>, _>>()?;
        let fields = rows.schema_ref().fields().iter().zip(&columns);
        let fields =
            fields.map(|(field, it)| Field::new(field.name(), it.data_type().clone(), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let mut writer = StreamWriter::try_new(Vec::new(), &schema)?;
        writer.write(&record_batch(schema, columns, rows.num_rows())?)?;
        writer.into_inner()
    };
    encode().map_err(|error| Error::compute("send rows to a Python function", error))
}

/// Decodes an answer: the results, which get this type, and the errors, which are redacted.
pub(super) fn decode(
    stream: &[u8],
    result: &DataType,
    redact: impl Fn(&str) -> String,
) -> Result<RecordBatch> {
    let decode = || {
        let malformed = || ArrowError::IpcError("the answer is malformed".to_owned());
        let rows = StreamReader::try_new(stream, None)?.next().ok_or_else(malformed)??;
        let [results, errors] = rows.columns() else { return Err(malformed()) };
        let results =
            if results.is_empty() { new_empty_array(result) } else { adapt(results, result)? };
        let mut errors = adapt(errors, &DataType::Utf8)?;
        if errors.null_count() < errors.len() {
            let texts = errors.as_string::<i32>().iter().map(|error| error.map(&redact));
            errors = Arc::new(texts.collect::<StringArray>());
        }
        RecordBatch::try_from_iter([("result", results), ("error", errors)])
    };
    decode().map_err(|error| Error::compute("read the results of a Python function", error))
}
