//! Reads the rows of a table that pass the filters of a source.

use std::pin::Pin;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_expr::{PhysicalExprRef, conjunction_opt};
use futures::TryStreamExt;
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::{ConnectorContext, ErrorPolicy, RejectedRow};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::OptionResult;
use rainstorm_core::{Error, Result};
use tokio_postgres::CopyOutStream;
use tokio_postgres::types::Type;

use super::options::JdbcTable;
use super::predicate::{Parameters, Translator};
use crate::catalog::{RemoteColumn, RemoteTable};
use crate::connection::Connection;
use crate::copy::Splitter;
use crate::error::{of_client, permanent};
use crate::types::RowDecoder;

/// What a source reads.
#[derive(Debug)]
pub(super) struct Selection {
    pub(super) table: JdbcTable,
    /// The columns of the source.
    pub(super) schema: SchemaRef,
    /// Those, and then the columns that only the filter needs.
    fetched: SchemaRef,
    /// Over the fetched columns.
    filter: Option<PhysicalExprRef>,
    /// What happens to values that do not fit.
    policy: ErrorPolicy,
}

/// A selection on an open connection.
pub(super) struct OpenSelection {
    pub(super) connection: Connection,
    pub(super) remote: RemoteTable,
    /// The fetched columns.
    pub(super) columns: Vec<RemoteColumn>,
    pub(super) selection: Arc<Selection>,
}

/// The result of one statement.
pub(super) struct Rows<'a> {
    selection: &'a Selection,
    /// Its transaction is committed after the last row.
    connection: &'a Connection,
    lines: Option<Pin<Box<CopyOutStream>>>,
    splitter: Splitter,
    decoder: RowDecoder,
}

impl Selection {
    pub(super) fn new(
        spec: &SourceSpec,
        policy: ErrorPolicy,
        context: &ConnectorContext,
    ) -> OptionResult<Arc<Self>> {
        let filter = conjunction_opt(spec.filters.iter().cloned());
        let needed = filter.as_ref().map_or_default(collect_columns);
        let others = spec.table_schema.fields().iter().filter(|field| {
            // If rows can be rejected, any column can reject one.
            (!policy.fails() || needed.iter().any(|it| it.name() == field.name()))
                && spec.schema.fields().find(field.name()).is_none()
        });
        let fetched = Arc::new(Schema::new(
            spec.schema.fields().iter().chain(others).cloned().collect::<Vec<_>>(),
        ));
        let filter = filter
            .map(|filter| reassign_expr_columns(filter, &fetched))
            .transpose()
            .map_err(permanent)?;
        let table = JdbcTable::parse(&spec.table, &spec.options, context)?;
        Ok(Arc::new(Self { table, schema: Arc::clone(&spec.schema), fetched, filter, policy }))
    }

    pub(super) async fn open(self: &Arc<Self>, connection: Connection) -> Result<OpenSelection> {
        self.table.database.begin_reading(&connection).await?;
        let remote = RemoteTable::find(&connection, &self.table.name).await?;
        connection.run("COMMIT").await?;
        let columns = remote.read_as(&self.fetched)?;
        Ok(OpenSelection { connection, remote, columns, selection: Arc::clone(self) })
    }

    /// Connects as a task does, which waits for the server.
    pub(super) async fn connect(self: &Arc<Self>) -> Result<OpenSelection> {
        self.open(self.table.database.connect_within(self.table.patience).await?).await
    }
}

impl OpenSelection {
    /// Starts to read the rows that also satisfy `conditions`.
    pub(super) async fn query(
        &self,
        mut conditions: Vec<String>,
        mut parameters: Parameters,
    ) -> Result<Rows<'_>> {
        let selection = &*self.selection;
        let mut translator = Translator { table: &self.remote, parameters: &mut parameters };
        // The server does not know which values become NULL.
        let filter = selection.filter.as_ref().filter(|_| !selection.policy.nulls_invalid_fields());
        conditions.extend(filter.and_then(|filter| translator.predicate(filter)));
        let begin = selection.table.database.begin_reading(&self.connection);
        if conditions.is_empty() {
            conditions.push("true".to_owned());
            begin.await?;
        } else {
            let set = async {
                let values = [(&parameters.0 as _, Type::TEXT_ARRAY)];
                self.connection.query_typed(Parameters::SET, &values).await.map_err(of_client)
            };
            // The requests are sent in this order, and share one round trip.
            futures::future::try_join(begin, set).await?;
        }
        let columns: Vec<_> = self.columns.iter().map(RemoteColumn::quoted).collect();
        let (columns, table) = (columns.join(", "), &self.remote.name);
        let statement = format!(
            "COPY (SELECT {columns} FROM {table} WHERE {}) TO STDOUT",
            conditions.join(" AND ")
        );
        let lines = Some(Box::pin(self.connection.copy_out(&statement).await.map_err(of_client)?));
        Ok(Rows {
            selection,
            connection: &self.connection,
            lines,
            splitter: Splitter::default(),
            decoder: RowDecoder::new(&selection.fetched, table).with_policy(&selection.policy),
        })
    }
}

impl Rows<'_> {
    /// Returns the next rows, of which there may be none.
    pub(super) async fn next(&mut self) -> Result<RecordBatch> {
        while let Some(lines) = self.lines.as_mut().filter(|_| !self.decoder.is_full()) {
            if let Some(line) = lines.try_next().await.map_err(of_client)? {
                let line = self.splitter.split(&line);
                self.decoder.push(true, |column| line.get(column))?;
            } else {
                self.lines = None;
                self.connection.run("COMMIT").await?;
            }
        }
        let Selection { schema, fetched, filter, .. } = self.selection;
        let count = self.decoder.rows();
        let rows =
            record_batch(Arc::clone(fetched), self.decoder.finish()?, count).map_err(permanent)?;
        let own =
            rows.project(&(0..schema.fields().len()).collect::<Vec<_>>()).map_err(permanent)?;
        let Some(filter) = filter else { return Ok(own) };
        let passes = filter
            .evaluate(&rows)
            .and_then(|it| it.into_array(rows.num_rows()))
            .map_err(Error::of_query)?;
        filter_record_batch(&own, passes.as_boolean()).map_err(permanent)
    }

    pub(super) fn take_rejected(&mut self) -> Vec<RejectedRow> {
        self.decoder.take_rejected()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.lines.is_none()
    }
}
