//! Opens the cursors of the jobs that follow tables and views, and releases their needless positions.
//!
//! The cursors of a job with checkpoints are named by its script and its number. Any other job has a name of
//! its own for each scan.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::ids::unique_id;
use rainstorm_catalog::Catalog;
use rainstorm_core::connector::timeline::{Cursor, ManagedScan, Reads};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::{CheckpointRef, CheckpointStore};
use rainstorm_master::context::Context;
use rainstorm_planner::steps::JobPlan;
use rainstorm_relation::cursor_of;
use rainstorm_timeline::{Needed, Opener};

use super::{ScriptRun, Scripts};
use crate::planning::{Planned, is_durable};

/// Begins the name of a cursor whose job takes no checkpoints. No name of a script begins with a slash.
const WITHOUT_CHECKPOINTS: &str = "/query ";
/// How often the positions of a running job are released.
const INTERVAL: Duration = Duration::from_secs(5);
/// The checkpoints of a stopped job are read in one of this many rounds.
const STOPPED_ROUNDS: u64 = 12;

impl Scripts {
    /// Returns a warning for each running job that has a cursor in a table which a script has dropped, or
    /// whose column it has dropped. The job keeps the definition that it started with.
    pub(super) fn warnings_about_cursors(&self, planned: &Planned) -> Vec<String> {
        let Some(before) = planned.shared_catalog() else { return Vec::new() };
        let mut warnings = Vec::new();
        for (_, name, _) in planned.catalog_changes() {
            let old = before.catalog.exact_table(&name).filter(|it| !it.is_materialized_view());
            let Some(path) = old.and_then(|old| old.options.get("path")) else { continue };
            for job in self.jobs.unfinished().0 {
                let Some(graph) = job.graph() else { continue };
                let scans = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
                let mut scans = scans.filter(|scan| {
                    scan.options.get("path") == Some(path)
                        && Cursor::of(&scan.options).is_ok_and(|cursor| cursor.is_some())
                });
                let loss = scans.find_map(|scan| loss_of(scan, planned.catalog()));
                warnings
                    .extend(loss.map(|it| format!("job {} follows table '{name}', {it}", job.id)));
            }
        }
        warnings
    }
}

/// Says what a scan no longer gets under a catalog, if anything.
fn loss_of(scan: &SourceSpec, catalog: &Catalog) -> Option<String> {
    let path = scan.options.get("path");
    let Some(table) = catalog.tables().find(|table| table.options.get("path") == path) else {
        return Some("and gets no further changes".to_owned());
    };
    let is_dropped = |name: &&String| table.columns.iter().all(|column| column.name != **name);
    let dropped = scan.schema.fields().iter().map(|field| field.name()).find(is_dropped)?;
    Some(format!("and reads NULL in column '{dropped}' of later rows"))
}

impl ScriptRun {
    /// Gives a cursor to each scan of a job that needs one. Returns what the job must hold while it runs.
    pub(super) async fn open_cursors(
        &self,
        number: usize,
        plan: &mut JobPlan,
    ) -> Result<Vec<Arc<()>>> {
        let (scripts, has_checkpoints, mut tokens) = (&self.scripts, is_durable(plan), Vec::new());
        for source in plan.graph.stages.iter_mut().filter_map(|stage| stage.source.as_mut()) {
            let mark = ManagedScan::of(&source.options)?;
            let Some(mark) = mark.filter(|mark| mark.reads == Reads::Cursor) else { continue };
            let name = if has_checkpoints {
                format!("{}/{number}", self.name)
            } else {
                format!("{WITHOUT_CHECKPOINTS}{}", unique_id())
            };
            tokens.push(scripts.runner.timeline().use_cursor(&name));
            let cursor = if self.restored.contains_key(&number) {
                // Its checkpoint names the relation, which may have replaced the planned one.
                Cursor { name, url: mark.relation.url().to_owned(), changed: None }
            } else {
                let (timeline, planned) = (scripts.timeline().await?, [mark.relation]);
                let (served, _) =
                    scripts.relations.served_now(&timeline, &planned, self.session.quoting).await?;
                timeline.open_cursor(&name, &served[0]).await?
            };
            cursor.add_to(&mut source.options);
        }
        Ok(tokens)
    }
}

/// Releases the positions from which no job can continue, for as long as it is polled.
pub(crate) async fn release_all(node: Context, opener: Arc<Opener>) {
    for round in 0..=u64::MAX {
        node.clock.sleep(INTERVAL).await;
        let Some(timeline) = opener.if_open() else { continue };
        for (name, held) in timeline.cursors() {
            let release = async {
                let needed = if name.starts_with(WITHOUT_CHECKPOINTS) {
                    Needed::Recent
                } else if held.is_running || round % STOPPED_ROUNDS == 0 {
                    needed_by(&name, &node).await?
                } else {
                    return Ok(());
                };
                timeline.release(&name, &held, &needed).await
            };
            if let Err(error) = release.await {
                tracing::debug!(cursor = name, %error, "cannot release the positions of a job");
            }
        }
    }
}

/// Reads the positions in the checkpoints and savepoints of the job whose cursors have this name.
async fn needed_by(name: &str, node: &Context) -> Result<Needed> {
    let malformed = || Error::Internal(format!("'{name}' is not the name of a cursor"));
    let (script, number) = name.rsplit_once('/').ok_or_else(malformed)?;
    let store = node.job_records().checkpoints(script, number, &node.writer).await?;
    let (mut latest, mut earlier) = (Vec::new(), Vec::new());
    if let Some(held) = store.head().await? {
        let (checkpoints, savepoints) = (&held.head.checkpoints, &held.head.savepoints);
        for checkpoint in checkpoints.iter().chain(savepoints) {
            let is_latest = checkpoints.last() == Some(checkpoint);
            let cursors = if is_latest { &mut latest } else { &mut earlier };
            cursors.extend(cursors_in(&store, checkpoint).await?);
        }
    }
    Ok(Needed::Checkpoints { latest, earlier })
}

async fn cursors_in(store: &CheckpointStore, checkpoint: &CheckpointRef) -> Result<Vec<Cursor>> {
    let manifest = store.manifest(checkpoint).await?;
    let splits = manifest.sources.values().flat_map(|source| &source.splits);
    let open = splits.filter(|state| !state.finished);
    open.filter_map(|state| cursor_of(&state.split).transpose()).collect()
}
