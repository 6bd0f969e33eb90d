//! Gives the statements of a transaction its own changes, and under REPEATABLE READ one timestamp.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_timeline::Definition;

use super::state::{Pinned, Transaction};
use crate::events::{Stop, with_state};
use crate::script::ScriptRun;
use crate::script::reading::Read;
use crate::sql_state;

/// How long REPEATABLE READ waits for views that its transaction may never read.
const VIEWS_TIMEOUT: Duration = Duration::from_secs(1);

impl ScriptRun {
    /// Under REPEATABLE READ, takes all tables and running views at one timestamp, unless that has
    /// been done. If a view is too slow, it takes only the tables.
    pub(in crate::script) async fn pin_transaction(&self) -> Result<(), Stop> {
        let needs_pins =
            |it: &Arc<Transaction>| it.is_repeatable() && lock(&it.state).pinned.is_none();
        let Some(transaction) = self.session.transaction().filter(needs_pins) else {
            return Ok(());
        };
        let (scripts, timeline, mut reader) =
            (&self.scripts, &transaction.timeline, self.session.reader());
        let mark = transaction.watch.mark();
        reader.floor.raise(timeline.now());
        reader.settings.timeout = reader.settings.timeout.min(VIEWS_TIMEOUT);
        reader.settings.fails_if_behind = false;
        let shared = scripts.planner.catalog.snapshot().await?;
        let own = scripts.planner.sessions.get(&self.session.name).unwrap_or_default();
        let (mut tables, mut views) = (Vec::new(), Vec::new());
        for table in shared.catalog.tables().chain(own.temporary.tables()) {
            let is_running = || {
                !scripts.pipelines.is_out_of_service(&table.name, &shared.catalog, timeline.now())
            };
            match table.materialization() {
                None => tables.extend(table.managed()),
                Some(record) if record.served.is_some() && is_running() => {
                    views.extend(table.managed());
                }
                Some(_) => {}
            }
        }
        let mut read = scripts
            .relations
            .read(timeline, &[&tables[..], &views[..]].concat(), &reader, false)
            .await?;
        if read.warning.is_some() {
            read = scripts.relations.read(timeline, &tables, &reader, false).await?;
        }
        let pins = read.snapshots.into_iter().map(|(url, rows)| (url, Pinned { rows, mark }));
        lock(&transaction.state).pinned = Some(pins.collect());
        Ok(())
    }

    /// Reads relations for a statement of a transaction. Also returns the warnings about them.
    pub(in crate::script) async fn read_in(
        &self,
        transaction: &Transaction,
        relations: &[Arc<Definition>],
        in_files: bool,
    ) -> Result<(Read, Vec<String>), Stop> {
        let changed: BTreeSet<String> = lock(&transaction.state).changes.keys().cloned().collect();
        let is_private =
            |it: &&Arc<Definition>| transaction.is_repeatable() || changed.contains(it.url());
        if let Some(relation) = relations.iter().find(is_private).filter(|_| in_files) {
            let message = format!(
                "reading '{}' in a job is not supported here, because a job sees neither the changes \
                 nor the snapshot of a transaction; run the statement outside the transaction",
                relation.name
            );
            return Err(with_state(sql_state::FEATURE_NOT_SUPPORTED, message));
        }
        let mut unpinned = relations.to_vec();
        unpinned.retain(|relation| transaction.pinned(relation.url()).is_none());
        let mark = transaction.watch.mark();
        let mut read = Read::default();
        if !unpinned.is_empty() {
            read = self
                .scripts
                .relations
                .read(&transaction.timeline, &unpinned, &self.session.reader(), in_files)
                .await?;
        }
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let mut warnings = BTreeSet::new();
        if let state = &mut *lock(&transaction.state)
            && let Some(pinned) = state.pinned.as_mut().filter(|_| state.is_repeatable)
        {
            let snapshots = read.snapshots.clone().into_iter();
            pinned.extend(snapshots.map(|(url, rows)| (url, Pinned { rows, mark })));
            // The transaction may have created such a table itself.
            let is_new = |it: &&Arc<Definition>| {
                transaction.definition_of(it.url()).is_some()
                    || !state.temporaries.is_empty() && !transaction.timeline.is_view(it.url())
            };
            warnings.extend(unpinned.iter().filter(|it| !is_new(it)).map(|relation| {
                format!(
                    "'{}' was new, behind or not running when this transaction took its snapshot, so \
                     it shows later rows",
                    relation.name
                )
            }));
        }
        let newest = std::mem::take(&mut read.snapshots);
        for relation in relations {
            let (url, name) = (relation.url(), &relation.name);
            let newest = || newest.get(url).map(|it| transaction.with_own_changes(it.clone()));
            read.snapshots
                .extend(transaction.pinned(url).or_else(newest).map(|it| (url.to_owned(), it)));
            if catalog.exact_table(name).is_some_and(|view| follows(view, &changed, catalog)) {
                warnings.insert(format!(
                    "materialized view '{name}' lacks the changes of this transaction until it commits"
                ));
            }
        }
        Ok((read, warnings.into_iter().collect()))
    }
}

/// Returns whether a materialized view depends on one of the tables with these URLs.
fn follows(view: &TableDefinition, tables: &BTreeSet<String>, catalog: &Catalog) -> bool {
    let inputs = view.materialization().map_or_default(|record| record.followed);
    inputs.iter().filter_map(|name| catalog.exact_table(name)).any(|input| {
        input.options.get("path").is_some_and(|url| tables.contains(url))
            || follows(input, tables, catalog)
    })
}
