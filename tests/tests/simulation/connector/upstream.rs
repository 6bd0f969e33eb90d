//! The log and the snapshots of the table `orders`. A position is a number of transactions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use async_trait::async_trait;
use futures::{StreamExt as _, stream};
use rainstorm_base::time::{Clock as _, Instant};
use rainstorm_core::connector::Lease;
use rainstorm_core::connector::upstream::{
    CopiedRows, Copy, HasHistory, KeyRange, Listed, Log, LogEvent, RemoteName, RowChanges,
    Selection, Shape, Subscription, Upstream,
};
use rainstorm_core::{Error, Result};
use tokio::sync::watch;

use super::Database;
use crate::model::Row;
use crate::settings::Mistake;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(700);
/// The transaction that [`Mistake::LogSkipsTransaction`] leaves out.
const SKIPPED_TRANSACTION: usize = 1;

#[derive(Debug, Clone)]
pub(super) struct Transaction {
    /// Each row, and whether it is deleted.
    pub(super) changes: Vec<(Row, bool)>,
    /// The rows of the table afterwards, in the order of their ids.
    pub(super) rows: Vec<Row>,
}

fn shape(has_nullable_key: bool) -> Shape {
    let field = |name| Field::new(name, DataType::Int64, has_nullable_key || name != "id");
    Shape::new(Arc::new(Schema::new(["id", "k", "v"].map(field).to_vec())), vec![0])
}

fn batch(shape: &Shape, rows: &[Row]) -> RecordBatch {
    let column = |value: fn(&Row) -> i64| -> ArrayRef {
        Arc::new(Int64Array::from_iter_values(rows.iter().map(value)))
    };
    let columns = vec![column(|row| row.id), column(|row| row.k), column(|row| row.v)];
    RecordBatch::try_new(Arc::clone(&shape.columns), columns).expect("three columns")
}

fn number(text: &str) -> usize {
    text.parse().expect("a number that this database has made")
}

impl Database {
    /// Takes the time of a call, and fails now and then during an outage.
    pub(super) async fn call(&self) -> Result<()> {
        self.world.pause(0..20).await;
        if self.world.call_fails() {
            let message = "the database does not answer".to_owned();
            return Err(Error::External { message, is_transient: true });
        }
        Ok(())
    }
}

#[async_trait]
impl Upstream for Database {
    fn default_schema(&self) -> String {
        "public".to_owned()
    }

    async fn list(&self, _names: Option<&[(RemoteName, Selection)]>) -> Result<Vec<Listed>> {
        self.call().await?;
        let name = RemoteName { schema: self.default_schema(), table: "orders".to_owned() };
        Ok(vec![Listed { name, shape: Ok(shape(false)), columns: Vec::new() }])
    }

    async fn lease(&self) -> Result<Option<Lease>> {
        Ok(None)
    }

    async fn begin(&self) -> Result<String> {
        self.call().await?;
        Ok(self.log.borrow().len().to_string())
    }

    async fn subscribe(
        &self,
        name: &RemoteName,
        selection: &Selection,
        _kept: &SchemaRef,
    ) -> Result<Subscription> {
        self.call().await?;
        Ok(Subscription {
            name: name.clone(),
            shape: shape(false),
            selection: selection.clone(),
            estimated_rows: None,
            ignores_new_columns: false,
            state: String::new(),
        })
    }

    async fn unsubscribe(&self, _name: &RemoteName) -> Result<()> {
        self.call().await
    }

    async fn await_visibility(&self, _subscription: &Subscription) -> Result<()> {
        self.call().await
    }

    async fn copy(&self, subscription: &Subscription, range: KeyRange) -> Result<Copy> {
        let end = self.log.borrow().len();
        let mut rows = self.log.borrow().last().map_or_default(|last| last.rows.clone());
        match range {
            KeyRange::All => {}
            KeyRange::After(last, limit) => {
                rows.retain(|row| last.as_ref().is_none_or(|last| row.id > number(last) as i64));
                rows.truncate(limit);
            }
            KeyRange::Key(key) => rows.retain(|row| row.id == number(&key) as i64),
        }
        // The log moves on while the snapshot is read.
        self.world.pause(0..500).await;
        self.call().await?;
        let copied = rows.last().map(|last| {
            let last_key = Some(last.id.to_string());
            Ok(CopiedRows {
                rows: batch(&subscription.shape, &rows),
                last_key,
                misfits: Vec::new(),
                altered: Vec::new(),
            })
        });
        Ok(Copy {
            rows: stream::iter(copied).boxed(),
            includes: Box::new(move |transaction| number(transaction) < end),
            end: end.to_string(),
        })
    }

    async fn end_of_log(&self) -> Result<String> {
        self.begin().await
    }

    fn has_passed(&self, position: &str, end: &str) -> bool {
        number(position) >= number(end)
    }

    async fn follow(
        &self,
        position: &str,
        tables: Vec<Subscription>,
        _has_history: HasHistory,
    ) -> Result<Box<dyn Log>> {
        self.call().await?;
        Ok(Box::new(Reader {
            database: self.clone(),
            log: self.log.subscribe(),
            position: number(position),
            tables: tables.len(),
            events: VecDeque::new(),
            heartbeat_at: Instant::MIN,
        }))
    }
}

struct Reader {
    database: Database,
    log: watch::Receiver<Vec<Transaction>>,
    position: usize,
    /// The number of subscriptions, all of which are to `orders`.
    tables: usize,
    events: VecDeque<LogEvent>,
    heartbeat_at: Instant,
}

impl Reader {
    /// Queues the events of the next transaction, or a heartbeat if there is none.
    fn read_transaction(&mut self) {
        if let Some(transaction) = self.log.borrow().get(self.position) {
            let (rows, is_deletion): (Vec<_>, _) = transaction.changes.iter().copied().unzip();
            let transactions = vec![self.position.to_string().into(); rows.len()];
            let rows = batch(&shape(true), &rows);
            let changes = RowChanges {
                rows,
                is_deletion,
                transactions,
                incomplete: Vec::new(),
                misfits: Vec::new(),
            };
            let is_skipped = self.position == SKIPPED_TRANSACTION
                && self.database.world.has_mistake(Mistake::LogSkipsTransaction);
            let tables = (0..self.tables).filter(|_| !is_skipped);
            self.events.extend(tables.map(|table| LogEvent::Changes(table, changes.clone())));
            self.position += 1;
        }
        let position = self.position.to_string();
        self.events.push_back(LogEvent::End { position, states: Vec::new() });
    }
}

#[async_trait]
impl Log for Reader {
    async fn next(&mut self) -> Result<LogEvent> {
        if self.events.is_empty() {
            let position = self.position;
            let time = Arc::clone(&self.database.world.time);
            tokio::select! {
                biased;
                _ = self.log.wait_for(|log| log.len() > position) => {}
                () = time.sleep_until(self.heartbeat_at) => {}
            }
            self.database.call().await?;
            self.read_transaction();
            self.heartbeat_at = time.instant() + HEARTBEAT_INTERVAL;
        }
        Ok(self.events.pop_front().expect("an end has been queued"))
    }

    fn confirm(&mut self, _position: &str) {}
}
