//! Asks the server which values a table would store, since its types may pad, round or normalize them.
//!
//! VERIFY compares the server's text of each value, because a column may hold more digits than its declared type.

use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_core::Result;
use rainstorm_core::batch::record_batch;
use tokio_postgres::types::{ToSql, Type};

use crate::catalog::RemoteTable;
use crate::connection::Connection;
use crate::error::{of_client, permanent};
use crate::jdbc::options::JdbcTable;
use crate::types::{RowDecoder, TextEncoder};

/// Returns the type in which VERIFY reads a column. Floats stay numbers, because they have a tolerance.
pub(in crate::jdbc) fn compared_type(declared: &DataType) -> DataType {
    if declared.is_floating() { declared.clone() } else { DataType::Utf8View }
}

/// A connection that converts rows to the types of one table.
pub(super) struct Converter {
    connection: Connection,
    table: RemoteTable,
}

impl std::fmt::Debug for Converter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.table.fmt(f)
    }
}

impl Converter {
    pub(super) async fn open(jdbc: &JdbcTable) -> Result<Self> {
        let connection = jdbc.database.connect().await?;
        jdbc.database.begin_reading(&connection).await?;
        let table = RemoteTable::find(&connection, &jdbc.name).await?;
        connection.run("COMMIT").await?;
        Ok(Self { connection, table })
    }

    /// Returns rows as a scan in the [compared types](compared_type) would read them after they were written.
    pub(super) async fn convert(
        &self,
        jdbc: &JdbcTable,
        rows: &RecordBatch,
    ) -> Result<RecordBatch> {
        let (mut texts, mut arrays, mut values) = (Vec::new(), Vec::new(), Vec::new());
        for (number, (field, column)) in
            (1..).zip(rows.schema_ref().fields().iter().zip(rows.columns()))
        {
            let mut encoder = TextEncoder::new(column)?;
            let text = (0..rows.num_rows()).map(|row| Ok(encoder.get(row)?.map(str::to_owned)));
            texts.push(text.collect::<Result<Vec<_>>>()?);
            arrays.push(format!("unnest(${number}) AS c{number}"));
            // Unlike a cast to text, `format` calls the type's output function, as COPY does.
            let type_name = &self.table.column(field.name())?.type_name;
            values.push(format!(
                "CASE WHEN c{number} IS NOT NULL THEN format('%s', c{number}::{type_name}) END"
            ));
        }
        let query = format!("SELECT {} FROM (SELECT {}) t", values.join(", "), arrays.join(", "));
        let parameters: Vec<_> =
            texts.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT_ARRAY)).collect();
        jdbc.database.begin_reading(&self.connection).await?;
        let stored = self.connection.query_typed(&query, &parameters).await.map_err(of_client)?;
        self.connection.run("COMMIT").await?;
        let fields = rows.schema_ref().fields().iter();
        let fields =
            fields.map(|field| Field::new(field.name(), compared_type(field.data_type()), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let mut decoder = RowDecoder::new(&schema, &self.table.name);
        for row in &stored {
            decoder.push(false, |column| row.get::<_, Option<&str>>(column).map(str::as_bytes))?;
        }
        record_batch(schema, decoder.finish()?, stored.len()).map_err(permanent)
    }

    /// Spells the numbers in scanned rows as a sink with the `declared` columns writes them. A `numeric` without
    /// a scale keeps the zeros that it was given, but 1.5 and 1.500 are equal.
    pub(super) fn normalize(&self, declared: &Schema, rows: &RecordBatch) -> Result<RecordBatch> {
        let mut columns = rows.columns().to_vec();
        for (field, column) in declared.fields().iter().zip(&mut columns) {
            let (oid, modifier) = self.table.column(field.name())?.scalar_type;
            let keeps_zeros = oid == Type::NUMERIC.oid() && modifier < 0;
            if let Some(scale) = scale_of(field.data_type()).filter(|_| keeps_zeros) {
                let texts = column.as_string_view().iter();
                let texts = texts.map(|text| text.map(|text| with_scale(text, scale)));
                *column = Arc::new(texts.collect::<StringViewArray>());
            }
        }
        record_batch(rows.schema(), columns, rows.num_rows()).map_err(permanent)
    }
}

/// Returns the places of an exact number, or of the elements of an array of such numbers.
fn scale_of(data_type: &DataType) -> Option<usize> {
    match data_type {
        DataType::List(item) => scale_of(item.data_type()),
        DataType::Decimal128(_, scale) => usize::try_from(*scale).ok(),
        other => other.is_integer().then_some(0),
    }
}

/// Gives a number, or each number in an array, `scale` places. It keeps further places that are not zero.
fn with_scale(text: &str, scale: usize) -> String {
    const DELIMITERS: [char; 3] = ['{', ',', '}'];
    let respell = |part: &str| {
        let (number, delimiter) = part.split_at(part.trim_end_matches(DELIMITERS).len());
        if !number.ends_with(|last: char| last.is_ascii_digit()) {
            return part.to_owned();
        }
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let fraction = format!("{:0<scale$}", fraction.trim_end_matches('0'));
        let point = if fraction.is_empty() { "" } else { "." };
        [whole, point, &fraction, delimiter].concat()
    };
    text.split_inclusive(DELIMITERS).map(respell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_gains_and_loses_only_zeros() {
        for (text, scale, expected) in [
            ("1.2500", 2, "1.25"),
            ("1.2540", 2, "1.254"),
            ("-10", 2, "-10.00"),
            ("100.0", 0, "100"),
            ("NaN", 2, "NaN"),
            ("[0:2]={1.50,NULL,2}", 1, "[0:2]={1.5,NULL,2.0}"),
        ] {
            assert_eq!(with_scale(text, scale), expected);
        }
    }
}
