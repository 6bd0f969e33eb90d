//! Converts the rows of a query to the columns and types of a table.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, FixedSizeBinaryArray, RecordBatch};
use arrow::datatypes::DataType;
use rainstorm_core::batch::record_batch;
use rainstorm_core::wording::{shortened, tidy};
use rainstorm_core::{Error, Result};
use rainstorm_formats::adapt;
use uuid::Uuid;

use crate::columns::{child_arrays, repeat, with_children};
use crate::spec::Checked;
use crate::spec::datum::default_value;
use crate::spec::schema::{Field, Type, arrow_schema};

/// Returns rows with exactly these fields. `bound` has the field id of each column of `rows`. A
/// column is left out if no field has its id.
pub(crate) fn conform(
    rows: &RecordBatch,
    bound: &[Field],
    fields: &[Field],
) -> Result<RecordBatch> {
    let unfit = |reason| Error::Invalid(format!("cannot write a row: {reason}"));
    let columns = members(rows.columns(), bound, fields, rows.num_rows()).map_err(unfit)?;
    let mut pairs = fields.iter().zip(&columns);
    if let Some((field, _)) =
        pairs.find(|(field, column)| field.required && column.null_count() > 0)
    {
        return Err(unfit(format!("the required column '{}' is NULL", field.name)));
    }
    record_batch(arrow_schema(fields), columns, rows.num_rows()).map_err(|it| unfit(it.to_string()))
}

fn members(
    columns: &[ArrayRef],
    bound: &[Field],
    fields: &[Field],
    rows: usize,
) -> Checked<Vec<ArrayRef>> {
    let mut given = vec![None; fields.len()];
    for (source, column) in bound.iter().zip(columns) {
        if let Some(index) = fields.iter().position(|field| field.id == source.id) {
            given[index] = Some((source, column));
        }
    }
    let member = |(field, given): (&Field, Option<(&Field, &ArrayRef)>)| {
        let values = match given {
            Some((source, column)) => convert(column, source, &field.kind),
            None => default_value(field.write_default.as_ref(), &field.kind)
                .and_then(|value| repeat(&value, rows))
                .map_err(|error| error.to_string()),
        };
        values.map_err(|reason| format!("column '{}': {}", field.name, tidy(&reason)))
    };
    fields.iter().zip(given).map(member).collect()
}

fn convert(values: &ArrayRef, source: &Field, kind: &Type) -> Checked<ArrayRef> {
    let children = child_arrays(values);
    let bound = source.kind.children();
    let converted = match kind {
        Type::Struct(fields) => {
            with_children(values, &kind.to_arrow(), members(children, bound, fields, values.len())?)
        }
        Type::List(_) | Type::Map(_) => {
            let children = children.iter().zip(bound).zip(kind.children());
            let children =
                children.map(|((child, source), field)| convert(child, source, &field.kind));
            with_children(values, &kind.to_arrow(), children.collect::<Checked<_>>()?)
        }
        Type::Uuid => return uuids(values),
        _ => adapt(values, &kind.to_arrow()),
    };
    converted.map_err(|error| error.to_string())
}

fn uuids(texts: &ArrayRef) -> Checked<ArrayRef> {
    let texts = adapt(texts, &DataType::Utf8View).map_err(|error| error.to_string())?;
    let parse =
        |text| Uuid::try_parse(text).map_err(|_| format!("'{}' is not a UUID", shortened(text)));
    let parsed = texts.as_string_view().iter().map(|text| text.map(parse).transpose());
    let parsed = parsed.collect::<Checked<Vec<_>>>()?;
    let array = FixedSizeBinaryArray::try_from_sparse_iter_with_size(parsed.into_iter(), 16);
    Ok(Arc::new(array.map_err(|error| error.to_string())?))
}
