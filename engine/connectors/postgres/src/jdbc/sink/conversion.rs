//! Asks the server which values a table would store, since its types may pad, round or normalize them.

use arrow::array::RecordBatch;
use rainstorm_core::Result;
use rainstorm_core::batch::record_batch;
use tokio_postgres::types::{ToSql, Type};

use crate::catalog::RemoteTable;
use crate::connection::Connection;
use crate::error::{of_client, permanent};
use crate::jdbc::options::JdbcTable;
use crate::types::{RowDecoder, TextEncoder};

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

    /// Returns rows as a scan would read them after they were written.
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
        let mut decoder = RowDecoder::new(rows.schema_ref(), &self.table.name);
        for row in &stored {
            decoder.push(false, |column| row.get::<_, Option<&str>>(column).map(str::as_bytes))?;
        }
        record_batch(rows.schema(), decoder.finish()?, stored.len()).map_err(permanent)
    }
}
