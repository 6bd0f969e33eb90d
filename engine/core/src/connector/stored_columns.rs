//! The columns of a managed relation, whose files outlive changes of its definition.
//!
//! Files, changes and indexes know a column by its *id*: the first name that the column had, with a
//! number if an earlier column had that name. Rows that were stored before a column was added have its
//! *fill*, or else NULL. Rows that were stored with a narrower type are cast when they are read.

use arrow::array::{ArrayRef, AsArray as _, StringArray, new_null_array};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::ScalarValue;
use datafusion::error::Result;

use crate::sql_type::stored_digits;

const NAME: &str = "rainstorm.name";
const FILL: &str = "rainstorm.fill";
const DROPPED: &str = "rainstorm.dropped";

fn marked(mut field: Field, key: &str, value: Option<&str>) -> Field {
    field.metadata_mut().extend(value.map(|value| (key.to_owned(), value.to_owned())));
    field
}

/// Records the present name of a column whose field is named by its id.
pub fn with_shown_name(field: Field, name: &str) -> Field {
    let is_renamed = field.name() != name;
    marked(field, NAME, is_renamed.then_some(name))
}

/// Returns the name that users know a column by.
pub fn shown_name(field: &Field) -> &str {
    field.metadata().get(NAME).unwrap_or(field.name())
}

/// Returns the field with the name that users know it by.
pub fn under_shown_name(mut field: Field) -> Field {
    match field.metadata_mut().remove(NAME) {
        Some(name) => field.with_name(name),
        None => field,
    }
}

/// Records the [text](fill_text) of a column's fill.
pub fn with_fill(field: Field, text: Option<&str>) -> Field {
    marked(field, FILL, text)
}

/// Returns the text of a column's fill, if it has one.
pub fn recorded_fill(field: &Field) -> Option<&str> {
    field.metadata().get(FILL).map(String::as_str)
}

/// Records the ids of the columns that a table has lost, so that compaction may leave them out.
/// One field of its key has them.
pub fn with_dropped_ids(field: Field, ids: &[String]) -> Field {
    let text = (!ids.is_empty()).then(|| serde_json::json!(ids).to_string());
    marked(field, DROPPED, text.as_deref())
}

/// Returns the ids that [`with_dropped_ids`] has recorded.
pub fn dropped_ids(schema: &Schema) -> Vec<String> {
    let ids = schema.fields().iter().find_map(|field| field.metadata().get(DROPPED));
    ids.and_then(|ids| serde_json::from_str(ids).ok()).unwrap_or_default()
}

/// Asks COMPACT to give every file these columns, and none of the `dropped` ones.
pub fn required_in_files(schema: &Schema, dropped: &[String]) -> Schema {
    let metadata = [(DROPPED.to_owned(), serde_json::json!(dropped).to_string())];
    Schema::new_with_metadata(schema.fields().clone(), metadata.into())
}

/// Returns the ids of the dropped columns, if a schema is [required in files](required_in_files).
pub fn unwanted_in_files(schema: &Schema) -> Option<Vec<String>> {
    serde_json::from_str(schema.metadata().get(DROPPED)?).ok()
}

/// Casts values to a type.
///
/// # Errors
/// If one does not fit.
pub fn exact_cast(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    Ok(cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

fn parsed(text: &str, data_type: &DataType) -> Result<ScalarValue> {
    let texts: ArrayRef = std::sync::Arc::new(StringArray::from(vec![text]));
    ScalarValue::try_from_array(&exact_cast(&texts, data_type)?, 0)
}

/// Returns the text under which a value is recorded as a fill, unless no text gives exactly that value.
pub fn fill_text(value: &ScalarValue) -> Option<String> {
    let texts = exact_cast(&value.to_array().ok()?, &DataType::Utf8).ok()?;
    let text = texts.as_string::<i32>().iter().next()??;
    (parsed(text, &value.data_type()).ok()? == *value).then(|| text.to_owned())
}

/// Returns the [text](fill_text) of an array's first value.
pub fn first_as_fill(values: &ArrayRef) -> Option<String> {
    fill_text(&ScalarValue::try_from_array(values, 0).ok()?)
}

/// Returns the value of a column in the rows that lack it.
///
/// # Errors
/// If the fill is not a value of the column's type.
pub fn fill_of(field: &Field) -> Result<ScalarValue> {
    match recorded_fill(field) {
        Some(text) => parsed(text, field.data_type()),
        None => ScalarValue::try_from(field.data_type()),
    }
}

/// Returns a column for some rows that lack it.
///
/// # Errors
/// If the fill is not a value of the column's type.
pub fn filled(field: &Field, rows: usize) -> Result<ArrayRef> {
    match recorded_fill(field) {
        Some(_) => fill_of(field)?.to_array_of_size(rows),
        None => Ok(new_null_array(field.data_type(), rows)),
    }
}

/// Returns whether a cast between two different types keeps every value, and the order of values.
pub fn is_widening(from: &DataType, to: &DataType) -> bool {
    // The digits before and after the point.
    let digits = |data_type: &DataType| match *data_type {
        DataType::Int8 => Some([3, 0]),
        DataType::Int16 => Some([5, 0]),
        DataType::Int32 => Some([10, 0]),
        DataType::Int64 => Some([19, 0]),
        DataType::Decimal128(precision, scale) => {
            Some([i16::from(precision) - i16::from(scale), scale.into()])
        }
        _ => None,
    };
    match (from, to) {
        _ if from == to => false,
        (DataType::Float32, DataType::Float64) => true,
        (DataType::Timestamp(_, own), DataType::Timestamp(_, zone)) => {
            // Nanoseconds have a smaller range.
            own == zone && stored_digits(from) < stored_digits(to) && stored_digits(to) <= Some(6)
        }
        (DataType::Decimal128(..), _) if to.is_integer() => false,
        _ => digits(from)
            .zip(digits(to))
            .is_some_and(|(from, to)| from[0] <= to[0] && from[1] <= to[1]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fill_keeps_its_value_in_a_wider_type() {
        let text = fill_text(&ScalarValue::Decimal128(Some(150), 5, 2));
        let field = with_fill(Field::new("a", DataType::Decimal128(12, 4), true), text.as_deref());
        assert_eq!(fill_of(&field).unwrap(), ScalarValue::Decimal128(Some(15_000), 12, 4));
        assert_eq!(fill_text(&ScalarValue::Int32(None)), None);
    }

    #[test]
    fn a_wider_type_has_all_digits_on_both_sides_of_the_point() {
        use DataType::{Decimal128, Float64, Int32, Int64};
        for (from, to, expected) in [
            (Int32, Int64, true),
            (Int64, Int32, false),
            (Int64, Float64, false),
            (Int32, Decimal128(12, 2), true),
            (Int32, Decimal128(11, 2), false),
            (Decimal128(5, 2), Decimal128(6, 3), true),
            (Decimal128(5, 2), Decimal128(5, 3), false),
            (Decimal128(5, 0), Int64, false),
        ] {
            assert_eq!(is_widening(&from, &to), expected, "{from} to {to}");
        }
    }
}
