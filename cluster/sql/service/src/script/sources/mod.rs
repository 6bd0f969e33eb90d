//! Keeps the tables of shared sources equal to those of their databases.
//!
//! Statements only change the catalog. Each source has a *mirror* on the leader, which reads the log once,
//! and commits whole transactions to the timeline together with its position.
//!
//! - `steps`, `flush`, `verify`: the statements, which wait for the mirrors
//! - `mirror`: the task of one source
//! - `remote_log`, `log_worker`: a worker reads a busy log for it
//! - `tables`: adds and removes the generations of its tables
//! - `removal`: deletes the rows of generations and sources
//! - `serving`: gives them to the catalog, and stops the views that cannot follow
//! - `generation`: one copy of a table, and how it is reconciled with the log
//! - `changes`: turns what the log says about a table into changes of whole rows
//! - `misfits`: the values that do not fit their columns
//! - `losses`: counts the values that a copy has lost, for VERIFY
//! - `cascades`, `foreign_keys`: the changes by foreign keys that the log omits
//! - `transactions`: keeps the transactions of one commit apart, for histories
//! - `health`: the state and the lag of each source, for the metrics
//! - `messages`: collects the errors and warnings that are stored
//! - `status`: what the leader knows of each source

mod cascades;
mod changes;
mod flush;
mod foreign_keys;
mod generation;
pub(crate) mod health;
pub(crate) mod log_worker;
mod losses;
mod messages;
mod mirror;
mod misfits;
mod open;
pub(crate) mod ranges;
pub(crate) mod remote_log;
mod removal;
mod serving;
mod spellings;
pub(super) mod status;
mod steps;
mod tables;
mod transactions;
mod verify;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_catalog::{GenerationId, Namespace};
use rainstorm_core::Result;
pub(crate) use rainstorm_pipelines::source::Fault as SourceFault;

use self::status::Source;
pub(crate) use self::status::Sources;
use super::pipelines::Pipelines;
use crate::own_thread::on_new_thread;
use crate::session::catalog::Snapshot;

/// The pause after the catalog could not be read.
const ERROR_PAUSE: Duration = Duration::from_secs(1);

impl Pipelines {
    /// Starts the mirror of a source unless it is running.
    fn mirror(self: &Arc<Self>, id: &str) -> Arc<Source> {
        let start = || {
            let (pipelines, source) = (Arc::clone(self), Arc::new(Source::new(id)));
            self.watch_source(&source);
            let shared = Arc::clone(&source);
            // It encodes rows, which must not delay the threads that serve Raft and RPC.
            let run = async move {
                let run = || {
                    let mirror = Box::pin(mirror::run(Arc::clone(&pipelines), Arc::clone(&shared)));
                    on_new_thread(async {
                        mirror.await;
                        Ok(())
                    })
                };
                while let Err(error) = run().await {
                    tracing::error!(source = shared.id, %error, "the mirror of a source has ended; restarting");
                    pipelines.node.clock.sleep(ERROR_PAUSE).await;
                }
            };
            self.spawn(run);
            source
        };
        Arc::clone(lock(&self.sources.0).entry(id.to_owned()).or_insert_with(start))
    }

    /// Gives the sources of the catalog their mirrors, from now on.
    pub(super) fn mirror_sources(self: &Arc<Self>) {
        let pipelines = Arc::clone(self);
        let follow = async move {
            let (mut changes, mut seen) = (pipelines.planner.catalog.changes(), None);
            loop {
                match pipelines.start_mirrors(seen.as_deref()).await {
                    // The sender lives in `pipelines`.
                    Ok(snapshot) => (seen, _) = (Some(snapshot), changes.changed().await),
                    Err(_) => pipelines.node.clock.sleep(ERROR_PAUSE).await,
                }
            }
        };
        self.spawn(Box::pin(follow));
    }

    /// Starts the mirrors of the sources that are new since a version of the catalog. Without one, it also
    /// starts those that have to finish a DROP.
    async fn start_mirrors(self: &Arc<Self>, seen: Option<&Snapshot>) -> Result<Arc<Snapshot>> {
        let snapshot = self.planner.catalog.snapshot().await?;
        let catalog = &snapshot.catalog;
        let mut ids: BTreeSet<_> = if let Some(seen) = seen {
            let changes = catalog.changes_since(&seen.catalog);
            let names = changes.iter().filter(|it| it.0 == Namespace::Relation).map(|it| &it.1);
            names.filter_map(|name| source_of(catalog.exact_relation(name)?)).collect()
        } else {
            catalog.relations().filter_map(source_of).collect()
        };
        if seen.is_none() && snapshot.has_dropped_a_source() {
            let timeline = self.runner.timeline().open().await?;
            let stored =
                timeline.relations().into_iter().filter_map(|it| GenerationId::of_url(it.url()));
            ids.extend(stored.map(|id| id.source).filter(|id| snapshot.has_dropped(id)));
        }
        for id in &ids {
            self.mirror(id);
        }
        Ok(snapshot)
    }
}

/// Returns the id of a source, or of the source that a table belongs to.
fn source_of(relation: &rainstorm_catalog::Relation) -> Option<String> {
    match relation.as_source() {
        Some(source) => Some(source.record.id.clone()),
        None => Some(relation.table()?.generation()?.source),
    }
}
