//! The sink of `jdbc`.
//!
//! A writer turns each batch into a `record`. With at-least-once, it passes the records to a task
//! that writes them `direct`ly, through a `pipeline`. With exactly-once, it stages them in the
//! engine's outbox, and the `target` writes them once their checkpoint is committed. Both use a
//! `transaction`, which runs the `statements` for its table.

mod conversion;
mod direct;
mod foreign_keys;
mod pipeline;
mod record;
mod statements;
mod target;
mod transaction;

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::outbox::{Outbox, Stager, Staging};
use rainstorm_core::connector::timeline::ManagedSink;
use rainstorm_core::connector::{
    CommitId, Committable, ConnectorContext, SINK_DEAD_LETTER_TABLE, Sink, SinkRef, SinkWriter,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::option::{OptionError, OptionResult, OptionSubject, Options};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, OperatorId, Result};
use tokio::sync::OnceCell;

use self::conversion::Converter;
pub(super) use self::conversion::compared_type;
use self::direct::{Buffering, Direct};
use self::record::Layout;
use self::target::PostgresTarget;
use self::transaction::Transactions;
use super::options::{GUARANTEE, JdbcTable, URL};
use crate::error::Context;

/// A table, and the columns that a job writes to it.
#[derive(Debug)]
struct SinkTable {
    jdbc: JdbcTable,
    layout: Layout,
    /// Whether CREATE SINK has started the job, which then waits for other sinks instead of failing.
    is_sink: bool,
}

impl SinkTable {
    fn action(&self) -> String {
        format!("write to table '{}'", self.jdbc.declared)
    }

    /// Checks that the table has the columns, and a unique index if it has a key.
    async fn check(&self) -> Result<()> {
        let transactions =
            Transactions::open(self.jdbc.database.connect().await?, &self.jdbc).await?;
        transactions.check(&self.layout).await
    }
}

pub(super) fn create(spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
    let SinkTarget::Connector { options, primary_key, overwrite: false, .. } = &spec.target else {
        let message = format!("table '{}' does not support INSERT OVERWRITE", spec.table);
        return Err(OptionError::new(OptionSubject::Connector, message));
    };
    let columns = spec.schema.fields().iter().map(|field| field.name().clone()).collect();
    let layout = Layout { columns, key: primary_key.clone() };
    let is_sink = matches!(ManagedSink::of(options), Ok(Some(mark)) if mark.is_external);
    let table = Arc::new(SinkTable {
        jdbc: JdbcTable::parse(&spec.table, options, context)?,
        layout,
        is_sink,
    });
    let options = Options::new(options);
    if table.jdbc.database.is_read_only {
        return Err(
            options.error(&URL, "asks for read-only access, so the table cannot be written")
        );
    }
    if options.is_set(&SINK_DEAD_LETTER_TABLE) {
        return Err(options.error(
            &SINK_DEAD_LETTER_TABLE,
            "is not supported: PostgreSQL rejects whole transactions",
        ));
    }
    let outbox = (options.choice(&GUARANTEE)? == Some("exactly-once")).then(|| {
        Outbox::new(spec, &options, Arc::new(PostgresTarget::new(&table, &options)?), context)
    });
    Ok(Arc::new(PostgresSink {
        id: spec.id,
        schema: Arc::clone(&spec.schema),
        outbox: outbox.transpose()?,
        buffering: Buffering::parse(&options)?,
        converter: OnceCell::new(),
        table,
    }))
}

#[derive(Debug)]
struct PostgresSink {
    id: OperatorId,
    schema: SchemaRef,
    table: Arc<SinkTable>,
    outbox: Option<Outbox>,
    buffering: Buffering,
    converter: OnceCell<Converter>,
}

#[async_trait]
impl Sink for PostgresSink {
    fn outbox(&self) -> Option<&Outbox> {
        self.outbox.as_ref()
    }

    async fn check_target(&self) -> Result<()> {
        self.table.check().await.during(self.table.action())
    }

    async fn as_stored(&self, rows: RecordBatch) -> Result<RecordBatch> {
        let jdbc = &self.table.jdbc;
        let converter = self.converter.get_or_try_init(|| Converter::open(jdbc));
        let stored = async { converter.await?.convert(jdbc, &rows).await };
        stored.await.during(format_args!("convert rows for table '{}'", jdbc.declared))
    }

    async fn normalized(&self, rows: RecordBatch) -> Result<RecordBatch> {
        let jdbc = &self.table.jdbc;
        let converter = self.converter.get_or_try_init(|| Converter::open(jdbc));
        let normalized = async { converter.await?.normalize(&self.schema, &rows) };
        normalized.await.during(format_args!("read table '{}'", jdbc.declared))
    }

    async fn writer(&self, subtask: usize, attempt: &str) -> Result<Box<dyn SinkWriter>> {
        let delivery = match &self.outbox {
            Some(outbox) => Delivery::Staged(Box::new(Stager::new(outbox, subtask, attempt)?)),
            None => Delivery::Direct(Direct::start(Arc::clone(&self.table), self.buffering)),
        };
        Ok(Box::new(Writer { table: Arc::clone(&self.table), delivery }))
    }

    /// The rows have been written, or the outbox publishes them.
    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()> {
        if self.outbox.is_some() {
            return Ok(());
        }
        let JdbcTable { database, declared, .. } = &self.table.jdbc;
        Staging::require_published(
            &database.server.context.storage,
            (self.id, declared),
            id.epoch,
            committables,
        )
        .await
    }

    /// Committed rows stay. The outbox refuses a rollback, and at-least-once allows duplicates.
    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

enum Delivery {
    Direct(Direct),
    Staged(Box<Stager>),
}

struct Writer {
    table: Arc<SinkTable>,
    delivery: Delivery,
}

#[async_trait]
impl SinkWriter for Writer {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        let record = record::encode(&self.table.layout, &batch).during(self.table.action())?;
        match &mut self.delivery {
            Delivery::Direct(direct) => direct.write(record, batch.num_rows()).await,
            Delivery::Staged(stager) => stager.write(&record).await,
        }
    }

    async fn prepare(
        &mut self,
        epoch: Epoch,
        _watermark: Option<Watermark>,
    ) -> Result<Vec<Committable>> {
        match &mut self.delivery {
            Delivery::Direct(direct) => direct.flush().await.map(|()| Vec::new()),
            Delivery::Staged(stager) => stager.prepare(epoch).await,
        }
    }

    fn memory_bytes(&self) -> usize {
        match &self.delivery {
            Delivery::Direct(direct) => direct.memory_bytes(),
            Delivery::Staged(stager) => stager.memory_bytes(),
        }
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
