//! Transforms the leaf values of rows, arrays and maps.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, StructArray};
use arrow::datatypes::{DataType, Fields};
use arrow::error::ArrowError;

/// Converts an array to the type `to`. Rows (by field position), arrays and maps are rebuilt around
/// their converted children, and `simple` converts all other values.
///
/// # Errors
/// `simple` fails, or the result is not valid for `to`.
pub(super) fn map_leaves(
    array: &ArrayRef,
    to: &DataType,
    simple: &impl Fn(&ArrayRef, &DataType) -> Result<ArrayRef, ArrowError>,
) -> Result<ArrayRef, ArrowError> {
    Ok(match (array.data_type(), to) {
        (DataType::Struct(_), DataType::Struct(fields)) => {
            Arc::new(map_struct_leaves(array.as_struct(), fields, simple)?)
        }
        (DataType::List(_), DataType::List(item)) => {
            let list = array.as_list::<i32>();
            let values = map_leaves(list.values(), item.data_type(), simple)?;
            let nulls = list.nulls().cloned();
            Arc::new(ListArray::try_new(Arc::clone(item), list.offsets().clone(), values, nulls)?)
        }
        (DataType::Map(..), DataType::Map(entries, sorted)) => {
            let map = array.as_map();
            let DataType::Struct(fields) = entries.data_type() else {
                return Err(ArrowError::SchemaError("map entries must be structs".to_owned()));
            };
            let values = map_struct_leaves(map.entries(), fields, simple)?;
            let (offsets, nulls) = (map.offsets().clone(), map.nulls().cloned());
            Arc::new(MapArray::try_new(Arc::clone(entries), offsets, values, nulls, *sorted)?)
        }
        _ => simple(array, to)?,
    })
}

fn map_struct_leaves(
    rows: &StructArray,
    fields: &Fields,
    simple: &impl Fn(&ArrayRef, &DataType) -> Result<ArrayRef, ArrowError>,
) -> Result<StructArray, ArrowError> {
    let columns = rows.columns().iter().zip(fields);
    let columns = columns.map(|(column, field)| map_leaves(column, field.data_type(), simple));
    let columns = columns.collect::<Result<_, ArrowError>>()?;
    // The length is explicit because a row type may have no fields.
    StructArray::try_new_with_length(fields.clone(), columns, rows.nulls().cloned(), rows.len())
}
