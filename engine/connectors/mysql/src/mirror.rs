//! The database that a shared source mirrors.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use async_trait::async_trait;
use futures::StreamExt;
use rainstorm_core::connector::upstream::{
    CopiedRows, Copy, HasHistory, Includes, KeyRange, Listed, Log, LogEvent, RemoteName,
    RowChanges, Selection, Shape, Subscription, TYPES, Upstream,
};
use rainstorm_core::connector::{ConnectorContext, Lease};
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::time::is_instant;
use rainstorm_core::{Error, Result};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::Values;
use crate::catalog::{self, RemoteTable};
use crate::connection::Server;
use crate::copy::Snapshot;
use crate::error::{Context, is_transient, permanent};
use crate::gtid::GtidSet;
use crate::log::{End, Event, Follower, LogPosition, Obstacle};
use crate::options::{STARTUP, TABLE, TINYINT_IS_BOOLEAN};
use crate::settings::Settings;
use crate::sql::literal;
use crate::stored::Stored;
use crate::subscription::{State, table_of};
use crate::table::{Definition, Table};
use crate::types::{Column, Kind, details, known_collation};
use rainstorm_core::wording::type_sql;

#[derive(Debug)]
pub(crate) struct Mirror {
    server: Server,
    tinyint_is_boolean: bool,
    has_native_types: bool,
}

impl Mirror {
    pub(crate) fn parse(values: &Values, context: &ConnectorContext) -> OptionResult<Self> {
        let options = Options::new(values);
        if options.is_set(&TABLE) {
            return Err(options.error(&TABLE, "is only for a table; use FOR TABLES (…)"));
        }
        if options.choice(&STARTUP)? != Some("initial") {
            return Err(options.error(&STARTUP, "must be 'initial', because a source has all rows"));
        }
        let tinyint_is_boolean = options.boolean(&TINYINT_IS_BOOLEAN)?;
        let has_native_types = options.choice(&TYPES)? == Some("native");
        Ok(Self { server: Server::parse(values, context)?, tinyint_is_boolean, has_native_types })
    }

    /// Returns how a table is mirrored, or else why it cannot be.
    fn shape(
        &self,
        table: &RemoteTable,
        selection: &Selection,
        kept: &Schema,
    ) -> Result<(Shape, Definition), String> {
        table.refusal.clone().map_or(Ok(()), Err)?;
        let mut table = table.clone();
        table.columns.retain(|column| !selection.excluded.contains(&column.name));
        let columns = table.columns.iter().map(|it| it.column.clone());
        let columns: Vec<_> = columns.collect::<Result<_, _>>()?;
        let key = table.range_key().unwrap_or_default();
        let mut fields = Vec::new();
        for (index, (column, remote)) in columns.iter().zip(&table.columns).enumerate() {
            let data_type = match selection.types.get(&column.name) {
                Some(chosen) if column.sql_type.kind.can_be_read_as(chosen) => chosen.clone(),
                Some(chosen) => {
                    let (name, own, chosen) = (&column.name, &remote.type_text, type_sql(chosen));
                    return Err(format!(
                        "column '{name}' has type {own}, which cannot be read as {chosen}"
                    ));
                }
                None => self.data_type(column, kept),
            };
            fields.push(Field::new(&column.name, data_type, !key.contains(&index)));
        }
        let mut shape = Shape::new(Arc::new(Schema::new(fields.clone())), key);
        for ((column, remote), field) in columns.iter().zip(&table.columns).zip(&fields) {
            let (kind, collation) = (column.sql_type.kind, remote.collation.as_deref());
            let mut details = details(kind, collation, field.data_type(), self.has_native_types);
            details.is_virtual = remote.is_virtual;
            let mut references = table.references.iter();
            let is_referencing =
                references.any(|reference| reference.key.columns.contains(&column.name));
            if is_referencing
                && *field.data_type() == DataType::Utf8View
                && matches!(kind, Kind::Char | Kind::Varchar)
            {
                details.collation = collation.and_then(known_collation);
            }
            shape.describe(&column.name, details);
        }
        for reference in &table.references {
            let mut key = reference.key.clone();
            key.is_exact &=
                key.columns.iter().all(|name| shape.columns.fields().find(name).is_some());
            shape.foreign_keys.push(key);
        }
        Ok((
            shape,
            Definition { columns, primary_key: table.primary_key, references: table.references },
        ))
    }

    fn data_type(&self, column: &Column, kept: &Schema) -> DataType {
        let own = match column.sql_type.kind {
            Kind::Decimal(39.., scale) if self.has_native_types => {
                DataType::Decimal128(38, scale.min(18) as i8)
            }
            _ => column.sql_type.data_type(self.tinyint_is_boolean),
        };
        let can_stay = |kept: &&DataType| {
            **kept != DataType::Boolean
                && is_instant(kept) == is_instant(&own)
                && column.sql_type.kind.can_be_read_as(kept)
        };
        let kept = kept.field_with_name(&column.name).ok().map(Field::data_type);
        kept.filter(can_stay).cloned().unwrap_or(own)
    }
}

#[async_trait]
impl Upstream for Mirror {
    fn default_schema(&self) -> String {
        self.server.database.clone()
    }

    async fn list(&self, requested: Option<&[(RemoteName, Selection)]>) -> Result<Vec<Listed>> {
        let (mut connection, settings) = Settings::connect(&self.server).await?;
        let (names, selections): (Vec<_>, Vec<_>) =
            requested.into_iter().flatten().cloned().unzip();
        let names = match requested {
            Some(_) => catalog::find(&mut connection, &names).await?,
            None => catalog::names(&mut connection, &self.server.database, false).await?,
        };
        let tables = catalog::describe(&mut connection, &settings, &names).await?;
        let selections = selections.into_iter().chain(std::iter::repeat_with(Selection::default));
        let mut listed = Vec::new();
        for (name, selection) in names.into_iter().zip(selections) {
            let shape = match catalog::open(&mut connection, &name).await {
                Err(error) if is_transient(&error) => return Err(error),
                Err(error) => Err(error.to_string()),
                Ok(()) => {
                    let table = tables.get(&name).ok_or_else(|| catalog::missing(&name))?;
                    self.shape(table, &selection, &Schema::empty()).map(|(shape, _)| shape)
                }
            };
            let columns = tables.get(&name).into_iter().flat_map(|table| &table.columns);
            listed.push(Listed {
                columns: columns.map(|column| column.name.clone()).collect(),
                name,
                shape,
            });
        }
        Ok(listed)
    }

    /// MySQL keeps its log for a time, and not for a reader.
    async fn lease(&self) -> Result<Option<Lease>> {
        Ok(None)
    }

    async fn begin(&self) -> Result<String> {
        let (mut connection, _) = Settings::connect(&self.server).await?;
        Ok(LogPosition::after(connection.executed().await?).encode())
    }

    async fn subscribe(
        &self,
        name: &RemoteName,
        selection: &Selection,
        kept: &SchemaRef,
    ) -> Result<Subscription> {
        let (mut connection, settings) = Settings::connect(&self.server).await?;
        connection.run("START TRANSACTION READ ONLY").await?;
        let tables = catalog::hold(&mut connection, &settings, std::slice::from_ref(name)).await?;
        let since = connection.executed().await?;
        let (shape, definition) = self.shape(&tables[0], selection, kept).map_err(permanent)?;
        let estimate = format!(
            "SELECT TABLE_ROWS FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {}",
            literal(&name.schema),
            literal(&name.table)
        );
        Ok(Subscription {
            name: name.clone(),
            shape,
            selection: selection.clone(),
            estimated_rows: connection.row(&estimate).await?,
            ignores_new_columns: false,
            state: State { since, definition }.encode(),
        })
    }

    async fn unsubscribe(&self, _name: &RemoteName) -> Result<()> {
        Ok(())
    }

    async fn await_visibility(&self, _subscription: &Subscription) -> Result<()> {
        self.server.connect().await?.settled().await.map(drop)
    }

    async fn copy(&self, subscription: &Subscription, range: KeyRange) -> Result<Copy> {
        let copy = self.copy_described(subscription, range).await?.map(|(copy, _)| copy);
        copy.ok_or_else(|| Error::Internal("the copy of a MySQL table has not begun".to_owned()))
    }

    fn included_in(&self, snapshot: &str) -> Option<Includes> {
        let included = GtidSet::parse(snapshot).ok()?;
        Some(Box::new(move |transaction| included.contains(transaction)))
    }

    async fn copy_described(
        &self,
        subscription: &Subscription,
        range: KeyRange,
    ) -> Result<Option<(Copy, String)>> {
        let (table, names) = (table_of(subscription)?, [subscription.name.clone()]);
        let snapshot = Snapshot::take(&self.server, &names, range == KeyRange::All).await?;
        if !snapshot.included.covers(&table.since) {
            return Err(permanent(format!(
                "the server lacks the transactions {}, so it is not the one that was subscribed to",
                table.since.without(&snapshot.included)
            )));
        }
        let (included, end) = (snapshot.included.clone(), snapshot.end.to_string());
        let (sender, mut batches) = mpsc::channel(2);
        // The task also reports its end, so that a panic is not taken for the end of the rows.
        let task = AbortOnDropHandle::new(rainstorm_base::spawn(async move {
            let copied = send_rows(snapshot, &table, &range, &sender).await;
            drop(sender.send(copied.map(|()| None)).await);
        }));
        let rows = futures::stream::poll_fn(move |context| {
            let _task = &task;
            let ended = || Err(Error::Internal("the copy of a MySQL table has ended".to_owned()));
            batches.poll_recv(context).map(|batch| batch.unwrap_or_else(ended).transpose())
        });
        let described = included.to_string();
        let includes = Box::new(move |transaction: &str| included.contains(transaction));
        Ok(Some((Copy { rows: rows.fuse().boxed(), includes, end }, described)))
    }

    async fn end_of_log(&self) -> Result<String> {
        Ok(self.server.connect().await?.settled().await?.to_string())
    }

    fn has_passed(&self, position: &str, end: &str) -> bool {
        let sets = LogPosition::decode(position).ok().zip(GtidSet::parse(end).ok());
        sets.is_some_and(|(position, end)| position.gtids.covers(&end))
    }

    async fn follow(
        &self,
        position: &str,
        tables: Vec<Subscription>,
        has_history: HasHistory,
    ) -> Result<Box<dyn Log>> {
        let tables: Vec<_> = tables.iter().map(table_of).collect::<Result<_>>()?;
        let (position, obstacle) = (LogPosition::decode(position)?, Obstacle::default());
        let described = tables.iter().map(|it| (nullable(&it.schema), it.since.clone())).collect();
        let follower =
            Follower::start(&self.server, position, tables, has_history, Arc::clone(&obstacle))
                .await?;
        let action = format!("read the log of MySQL at {}", self.server);
        Ok(Box::new(MirrorLog {
            committed_ms: None,
            has_new_commits: false,
            follower,
            tables: described,
            obstacle,
            action,
        }))
    }
}

async fn send_rows(
    mut snapshot: Snapshot,
    table: &Table,
    range: &KeyRange,
    sender: &mpsc::Sender<Result<Option<CopiedRows>>>,
) -> Result<()> {
    let mut scan = snapshot.scan(0, table, range).await?;
    while let Some(batch) = scan.next().await? {
        let rows =
            RecordBatch::try_new(Arc::clone(&table.schema), batch.columns).map_err(permanent)?;
        let rows = CopiedRows {
            rows,
            last_key: batch.last_key,
            misfits: batch.misfits,
            altered: batch.altered,
        };
        sender.send(Ok(Some(rows))).await.map_err(|_| Error::Cancelled)?;
    }
    Ok(())
}

fn nullable(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

struct MirrorLog {
    follower: Follower,
    /// The schema of each table's changes, and its [`Table::since`].
    tables: Vec<(SchemaRef, GtidSet)>,
    obstacle: Obstacle,
    /// What the log does, for errors.
    action: String,
    /// The latest commit time, and whether the last end has brought that commit.
    committed_ms: Option<TimestampMs>,
    has_new_commits: bool,
}

#[async_trait]
impl Log for MirrorLog {
    async fn next(&mut self) -> Result<LogEvent> {
        Ok(match self.follower.next().await.during(&self.action)? {
            Event::Rows(table, changed) => {
                let rows = RecordBatch::try_new(Arc::clone(&self.tables[table].0), changed.columns);
                let changes = RowChanges {
                    rows: rows.map_err(permanent)?,
                    is_deletion: changed.is_deletion,
                    transactions: changed.transactions,
                    incomplete: Vec::new(),
                    misfits: changed.misfits,
                };
                LogEvent::Changes(table, changes)
            }
            Event::Cascade(table, changes) => LogEvent::Cascade(table, changes),
            Event::Truncation(table, transaction) => LogEvent::Truncation(table, transaction),
            Event::End(End { position, definitions, time }) => {
                // The server sends a heartbeat only if it has no commit to send.
                self.has_new_commits = std::mem::replace(&mut self.committed_ms, time) != time;
                let states = definitions.into_iter().map(|(table, definition)| {
                    (table, State { since: self.tables[table].1.clone(), definition }.encode())
                });
                LogEvent::End { position: position.encode(), states: states.collect() }
            }
            Event::Revised(table, revision) => LogEvent::Revised(table, revision),
        })
    }

    fn confirm(&mut self, _position: &str) {}

    fn obstacle(&self) -> Option<String> {
        self.obstacle.borrow().clone()
    }

    fn complete_until(&self) -> Option<TimestampMs> {
        self.committed_ms.filter(|_| self.has_new_commits)
    }
}
