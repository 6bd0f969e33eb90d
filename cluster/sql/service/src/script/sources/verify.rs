//! VERIFY SOURCE.
//!
//! Each table gets a *twin*: a second generation that is copied and follows the log as any other. Once it is
//! consistent, both have the rows of one position in the log, and must be equal. REPAIR serves the twin,
//! which gives the readers of the table the difference. The twin's `losses` are differences too.

use std::future::ready;
use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Mirror, TableDefinition};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_relation::net_of_replacement;
use tokio::sync::oneshot;

use super::SourceFault;
use super::status::{Check, Copies, Source};
use super::steps::NOTICE_INTERVAL;
use crate::events::{Events, Stop, send};
use crate::own_thread::on_own_thread;
use crate::script::ScriptRun;
use crate::script::differences::{Outcome, Side};
use crate::script::notices::Notices;

/// How many tables have a twin at a time.
const TWINS_MAX: usize = 4;
/// How often a table gets a new twin, because it has changed while the last one was copied.
const ATTEMPTS_MAX: usize = 5;

/// Keeps the twin of a table.
struct Twin<'a> {
    source: &'a Source,
    table: u64,
    served: u64,
    number: u64,
}

impl Drop for Twin<'_> {
    fn drop(&mut self) {
        lock(&self.source.checks).remove(&self.table);
        self.source.wake.notify_one();
    }
}

impl ScriptRun {
    /// Compares each table of a source with its database.
    pub(in crate::script) async fn verify_source(
        &self,
        id: &str,
        repairs: bool,
        events: &Events,
    ) -> Result<Vec<Outcome>, Stop> {
        let source = self.scripts.pipelines.mirror(id);
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let tables: Vec<_> = catalog
            .tables_of_source(id)
            .filter_map(|table| Some((table.generation()?.table, table.name.clone())))
            .collect();
        let checks: Vec<_> = tables
            .into_iter()
            .map(|table| Box::pin(self.verify_table(&source, table, repairs, events)))
            .collect();
        futures::stream::iter(checks).buffered(TWINS_MAX).try_collect().await
    }

    async fn verify_table(
        &self,
        source: &Source,
        table: (u64, String),
        repairs: bool,
        events: &Events,
    ) -> Result<Outcome, Stop> {
        let found = self.compare_with_twin(source, table.clone(), repairs, events).boxed().await?;
        if !repairs || !found.needs_repair() {
            return Ok(found);
        }
        Ok(found.after_repair(self.compare_with_twin(source, table, false, events).boxed().await?))
    }

    /// Compares a table with a new twin. If it `repairs`, it serves a twin that has other rows.
    async fn compare_with_twin(
        &self,
        source: &Source,
        (table, name): (u64, String),
        repairs: bool,
        events: &Events,
    ) -> Result<Outcome, Stop> {
        let mut last_cause = String::new();
        for _ in 0..ATTEMPTS_MAX {
            self.catch_up(&source.id, events).await?;
            let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
            let is_own = |found: &&Arc<TableDefinition>| {
                found.generation().is_some_and(|id| id.table == table)
            };
            let Some(definition) = catalog.tables_of_source(&source.id).find(is_own) else {
                return Ok(Outcome::unverifiable(&name, "it has been removed from the source"));
            };
            if let Some(fault @ SourceFault::Stopped(_)) =
                source.status.borrow().fault_of_newest(definition)
            {
                return Ok(Outcome::unverifiable(&name, &format!("it {fault}")));
            }
            let served = definition.generation().map_or(0, |id| id.number);
            // The time keeps it apart from the generations of earlier leaders, and from the next ones.
            let number =
                source.next_twin(self.scripts.node.clock.now_ms().cast_unsigned().max(served + 2));
            let (reply, rows) = oneshot::channel();
            {
                let mut checks = lock(&source.checks);
                if checks.contains_key(&table) {
                    return Err(
                        Error::Invalid(format!("another statement is verifying '{name}'")).into()
                    );
                }
                checks.insert(table, Check { served, twin: number, reply: Some(reply) });
            }
            let twin = Twin { source, table, served, number };
            source.wake.notify_one();
            let rows = match self.await_twin(&twin, &name, rows, events).await? {
                Ok(rows) => rows,
                Err(cause) => {
                    last_cause = cause;
                    continue;
                }
            };
            let comparison =
                compare(Outcome::new(&name), rows, self.scripts.node.connectors.clone());
            let outcome = on_own_thread(comparison).await?;
            if repairs && outcome.needs_repair() {
                self.serve_twin(&twin, events).await?;
            }
            return Ok(outcome);
        }
        Ok(Outcome::unverifiable(
            &name,
            &format!("a second copy has failed {ATTEMPTS_MAX} times: {last_cause}"),
        ))
    }

    async fn await_twin(
        &self,
        twin: &Twin<'_>,
        name: &str,
        mut rows: oneshot::Receiver<Result<Copies, String>>,
        events: &Events,
    ) -> Result<Result<Copies, String>, Stop> {
        let (clock, mut notices) = (&self.scripts.node.clock, Notices::default());
        loop {
            tokio::select! {
                rows = &mut rows => return Ok(rows.unwrap_or_else(|error| Err(error.to_string()))),
                () = twin.source.removed.cancelled() => return Ok(Err("the source has been dropped".to_owned())),
                () = clock.sleep(NOTICE_INTERVAL) => {}
            }
            let progress = match twin.source.status.borrow().fault_of((twin.table, twin.number)) {
                Some(SourceFault::Failed(cause)) => return Ok(Err(cause)),
                Some(SourceFault::Copying(rows, Some(all))) => {
                    Some(format!("verifying '{name}': {rows} of about {all} rows"))
                }
                Some(SourceFault::Copying(rows, None)) => {
                    Some(format!("verifying '{name}': {rows} rows"))
                }
                fault => fault.map(|fault| format!("table '{name}' {fault}")),
            };
            if let Some(progress) = notices.due_wait(progress, clock.instant()) {
                send(events, Event::Warning(progress)).await?;
            }
        }
    }

    /// Makes a twin the newest generation, unless the table is getting another one anyway.
    async fn serve_twin(&self, twin: &Twin<'_>, events: &Events) -> Result<(), Stop> {
        let adopt = |mut catalog: Catalog| {
            let tables = catalog.tables_of_source(&twin.source.id);
            let mut own =
                tables.filter(|table| table.generation().is_some_and(|id| id.table == twin.table));
            let found = own.next().and_then(|table| Some((Arc::clone(table), table.mirror()?)));
            drop(own);
            if let Some((mut table, mirror)) =
                found.filter(|(_, mirror)| mirror.newest == twin.served)
            {
                Arc::make_mut(&mut table).set_mirror(&Mirror { newest: twin.number, ..mirror });
                catalog.put_table(table);
            }
            ready(Ok(catalog))
        };
        self.scripts.planner.change_catalog(adopt).await?;
        self.await_source(&twin.source.id, &[(twin.table, twin.served + 1)], false, events).await
    }
}

/// Compares the served rows of a table with those of its twin, in bounded memory.
async fn compare(
    mut outcome: Outcome,
    Copies { rows, losses }: Copies,
    context: ConnectorContext,
) -> Result<Outcome> {
    let schema = Arc::clone(&rows[1].relation.schema);
    let first =
        Arc::new(schema.project(&[0]).map_err(|error| Error::compute("count rows", error))?);
    let mut batches = rows[1].read(&first, &context);
    while let Some(batch) = batches.try_next().await? {
        outcome.compared_rows += batch.num_rows() as u64;
    }
    let mut changes = net_of_replacement(Vec::new(), rows, &schema, &context);
    while let Some(batch) = changes.try_next().await? {
        for row in 0..batch.num_rows() {
            let is_extra = batch.weights().is_some_and(|weights| weights.value(row) < 0);
            outcome.add(if is_extra { Side::Extra } else { Side::Missing }, batch.rows(), row);
        }
    }
    losses.report(&schema, &mut outcome);
    Ok(outcome)
}
