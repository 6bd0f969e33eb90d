//! Checks the rows of a table or view that gets a unique index, and has the runs of changed indexes built.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::Error;
use rainstorm_core::connector::timeline::is_managed_directory;
use rainstorm_core::graph::{JobGraph, SinkSpec, SinkTarget};
use rainstorm_master::registry::job::Job;
use rainstorm_planner::transaction::LockMode;
use rainstorm_planner::write::UniqueIndex;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::{Access, Definition};

use super::Scripts;
use super::transaction::Current;
use super::transaction::alterations::Alterations;
use super::write::{check_stored, offload};
use crate::events::{Events, Stop};
use crate::planning::Planned;
use crate::session::locks::{Lock, Owner, TableId};
use crate::session::uncommitted::changed_tables;
use crate::statements::Listing;

/// How long the check of a view's rows waits for the changes of its inputs.
const VIEW_WAIT: Duration = Duration::from_secs(30);

/// Keeps writers away from the tables that get unique indexes. Once it is dropped, those that have been
/// planned without these indexes are planned again.
pub(super) struct NewConstraints {
    alterations: Arc<Alterations>,
    urls: Vec<String>,
    _locks: Arc<Owner>,
}

impl Drop for NewConstraints {
    fn drop(&mut self) {
        self.alterations.note(std::mem::take(&mut self.urls));
    }
}

/// Returns the existing tables that get unique indexes, each with such an index.
fn new_unique_indexes(planned: &Planned) -> Vec<(Arc<Definition>, UniqueIndex)> {
    let mut new = Vec::new();
    let Some((shared, own)) = planned.shared_catalog().zip(planned.session_state()) else {
        return new;
    };
    let layers = [(&shared.catalog, planned.catalog()), (&own.temporary, planned.temporary())];
    for (before, table) in layers.into_iter().flat_map(|(before, after)| {
        changed_tables(after, before).into_iter().map(move |table| (before, table))
    }) {
        let indexes = UniqueIndex::of(table);
        let Some(storage) = table.managed().filter(|_| !indexes.is_empty()) else { continue };
        let Some(old) = before.tables().find(|old| is_stored_at(old, storage.url())) else {
            continue;
        };
        let names = |table: &TableDefinition, index: &UniqueIndex| {
            let columns: Vec<_> = table.physical_columns().collect();
            (
                index.is_primary,
                index
                    .columns
                    .iter()
                    .map(|column| columns[*column].name.clone())
                    .collect::<Vec<_>>(),
            )
        };
        let known: Vec<_> = UniqueIndex::of(old).iter().map(|index| names(old, index)).collect();
        let added = indexes.into_iter().filter(|index| !known.contains(&names(table, index)));
        new.extend(added.map(|index| (Arc::clone(&storage), index)));
    }
    new
}

fn is_stored_at(table: &TableDefinition, url: &str) -> bool {
    table.options.get("path").is_some_and(|path| path == url)
}

/// Returns the directory of the managed relation that a sink writes.
fn managed_url(sink: &SinkSpec) -> Option<&str> {
    let SinkTarget::Connector { options, .. } = &sink.target else { return None };
    options.get("path").map(String::as_str).filter(|url| is_managed_directory(url))
}

impl Scripts {
    /// Locks the tables that get unique indexes from a script, if any, and checks their rows.
    pub(super) async fn check_new_constraints(
        &self,
        request: &ExecuteRequest,
        planned: &Planned,
        current: &Current,
        listing: Listing<'_>,
        events: &Events,
    ) -> Result<Option<NewConstraints>, Stop> {
        let indexes = new_unique_indexes(planned);
        if indexes.is_empty() {
            return Ok(None);
        }
        let check = Box::pin(self.lock_and_check(request, planned, current, indexes));
        let check =
            self.statements.with_timeout(planned.timeouts.first().copied().flatten(), check);
        self.statements.supervise(listing, events, check).await.map(Some)
    }

    async fn lock_and_check(
        &self,
        request: &ExecuteRequest,
        planned: &Planned,
        current: &Current,
        indexes: Vec<(Arc<Definition>, UniqueIndex)>,
    ) -> Result<NewConstraints, Stop> {
        let (transaction, transactions) = (current.get(), &self.sessions.transactions);
        let locks = transactions.owner(transaction.as_ref(), self.sessions.clients.of(request));
        let (timeline, timeout) =
            (self.timeline().await?, planned.transaction_limits().lock_timeout);
        let mut urls = Vec::new();
        for (table, index) in indexes {
            let context = self.node.connectors.clone();
            if timeline.is_view(table.url()) {
                // Its own ticks check what it lacks after this wait.
                let moment =
                    timeline.read(&[Arc::clone(&table)], timeline.now(), VIEW_WAIT).await?;
                for stored in moment.snapshots.into_values() {
                    let (table, index, context) =
                        (Arc::clone(&table), index.clone(), context.clone());
                    offload(async move { check_stored(&table, &stored, &index, &context).await })
                        .await?;
                }
                continue;
            }
            let wanted = Lock::Table(TableId::of(table.url()), LockMode::Share);
            locks.acquire(wanted, &table.name, &self.node.clock, timeout).await?;
            if let Some(job) = self.running_writer(table.url()) {
                let message = format!(
                    "cannot create the unique index '{}': job {job} writes table '{}'; stop that job first",
                    index.name, table.name
                );
                return Err(Error::Invalid(message).into());
            }
            drop(timeline.lock(&[(Arc::clone(&table), Access::Read)]).await?);
            let mut stored = timeline.latest(table.url())?;
            match &transaction {
                Some(transaction) => stored = transaction.with_own_changes(stored),
                // The commit of a transaction notes the alteration itself.
                None => urls.push(table.url().to_owned()),
            }
            offload(async move { check_stored(&table, &stored, &index, &context).await }).await?;
        }
        Ok(NewConstraints {
            alterations: Arc::clone(&transactions.alterations),
            urls,
            _locks: locks,
        })
    }

    /// Returns a running job that writes the table with this URL.
    pub(super) fn running_writer(&self, url: &str) -> Option<String> {
        self.running_writers(url).first().map(|job| job.id.as_str().to_owned())
    }

    /// Returns all such jobs.
    pub(super) fn running_writers(&self, url: &str) -> Vec<Arc<Job>> {
        let writes = |graph: &JobGraph| {
            graph.stages.iter().any(|stage| stage.sink.as_ref().and_then(managed_url) == Some(url))
        };
        let mut running = self.jobs.unfinished().0;
        running.retain(|job| job.graph().is_some_and(|graph| writes(&graph)));
        running
    }

    /// Refuses a job that was planned before the table that it writes got a unique index or a constraint.
    pub(super) async fn check_no_unique_sink(&self, graph: &JobGraph) -> Result<(), Stop> {
        let sinks = graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
        for (sink, url) in sinks.filter_map(|sink| Some((sink, managed_url(sink)?))) {
            // A script that needs no catalog still runs if that cannot be read.
            let Ok(snapshot) = self.planner.catalog.snapshot().await else { break };
            // The job of a view is checked at each of its commits.
            let tables = snapshot.catalog.tables().filter(|table| !table.is_materialized_view());
            let tables: Vec<_> = tables.filter(|table| is_stored_at(table, url)).collect();
            if let Some(index) = tables.iter().find_map(|table| table.unique_indexes().next()) {
                let (table, index) = (&sink.table, &index.name);
                let message = format!(
                    "a job cannot write table '{table}', which has the unique index '{index}'"
                );
                return Err(Error::Invalid(message).into());
            }
            if let Some(feature) = tables
                .iter()
                .filter(|table| table.name == sink.table)
                .find_map(|table| table.enforced_feature())
            {
                let message =
                    format!("a job cannot write table '{}', which has {feature}", sink.table);
                return Err(Error::Invalid(message).into());
            }
        }
        Ok(())
    }

    /// Builds the runs of new indexes in the background, and deletes those that have lost their last user.
    pub(super) fn follow_indexes(&self, before: &Catalog, after: &Catalog) {
        let (opener, mut changed) = (self.runner.timeline(), BTreeMap::new());
        let timeline = opener.if_open();
        for (_, name, _) in after.changes_since(before) {
            let (Some(old), new) = (before.exact_table(&name), after.exact_table(&name)) else {
                continue;
            };
            let mut tables =
                Vec::from_iter(new.filter(|new| old.attributes.indexes != new.attributes.indexes));
            let id =
                |table: &TableDefinition| table.materialization().map(|record| record.id.clone());
            let removed = old.materialization().filter(|_| new.and_then(|new| id(new)) != id(old));
            if let Some((record, timeline)) = removed.zip(timeline.as_ref()) {
                for (url, _) in self.pipelines.indexes_of(&record, timeline) {
                    tables.extend(after.tables().find(|table| is_stored_at(table, &url)));
                }
            }
            changed.extend(tables.into_iter().map(|table| (table.name.clone(), table)));
        }
        let timeline = timeline.filter(|_| !changed.is_empty());
        let of_views = timeline.map(|timeline| self.pipelines.users_of_indexes(after, &timeline));
        for (name, table) in changed {
            let Some(relation) = table.managed() else { continue };
            let of_views = of_views.iter().flat_map(BTreeMap::keys);
            let kept = of_views.filter(|(url, _)| url == relation.url());
            let kept: Vec<_> = kept.map(|(_, columns)| columns.clone()).collect();
            let (opener, indexes) = (Arc::clone(opener), table.index_columns());
            self.pipelines.spawn(async move {
                let built = async { opener.open().await?.set_indexes(&relation, &indexes, &kept).await };
                if let Err(error) = Box::pin(built).await {
                    tracing::warn!(name, %error, "the first query that needs an index will build it");
                }
            });
        }
    }
}
