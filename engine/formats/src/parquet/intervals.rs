//! Stores an interval as a group of `months`, `days` and `nanoseconds`. Parquet's own type for
//! intervals has neither a sign nor microseconds.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, IntervalMonthDayNanoArray, RecordBatch, StructArray};
use arrow::datatypes::{
    DataType, Field, FieldRef, Fields, Int32Type, Int64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit, Schema, SchemaRef,
};
use arrow::error::ArrowError;

pub(crate) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

pub(super) fn parts() -> Fields {
    [("months", DataType::Int32), ("days", DataType::Int32), ("nanoseconds", DataType::Int64)]
        .into_iter()
        .map(|(name, data_type)| Field::new(name, data_type, false))
        .collect()
}

/// Returns a schema with groups in place of its interval columns.
pub(crate) fn stored_schema(schema: &Schema) -> SchemaRef {
    let stored = |field: &FieldRef| match *field.data_type() {
        INTERVAL => Arc::new(Field::clone(field).with_data_type(DataType::Struct(parts()))),
        _ => Arc::clone(field),
    };
    let fields: Fields = schema.fields().iter().map(stored).collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

/// Returns the rows in their [stored schema](stored_schema).
pub(crate) fn stored_rows(rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    if rows.columns().iter().all(|column| *column.data_type() != INTERVAL) {
        return Ok(rows.clone());
    }
    let stored = |column: &ArrayRef| -> ArrayRef {
        let Some(values) = column.as_primitive_opt::<IntervalMonthDayNanoType>() else {
            return Arc::clone(column);
        };
        let columns: Vec<ArrayRef> = vec![
            Arc::new(values.unary::<_, Int32Type>(|it| it.months)),
            Arc::new(values.unary::<_, Int32Type>(|it| it.days)),
            Arc::new(values.unary::<_, Int64Type>(|it| it.nanoseconds)),
        ];
        Arc::new(StructArray::new(parts(), columns, values.nulls().cloned()))
    };
    let columns = rows.columns().iter().map(stored).collect();
    RecordBatch::try_new(stored_schema(rows.schema_ref()), columns)
}

/// Returns the intervals of groups that have exactly the [`parts`].
pub(super) fn from_parts(groups: &StructArray) -> ArrayRef {
    let [months, days] = [0, 1].map(|it| groups.column(it).as_primitive::<Int32Type>().values());
    let nanoseconds = groups.column(2).as_primitive::<Int64Type>().values();
    let values = (0..groups.len())
        .map(|row| IntervalMonthDayNano::new(months[row], days[row], nanoseconds[row]));
    Arc::new(IntervalMonthDayNanoArray::new(values.collect(), groups.nulls().cloned()))
}
