//! Deletes the directories of tables: for PURGE, and for [`expiry`](super::expiry) and
//! [`temporary`](super::temporary).
//!
//! The catalog changes first. A file in `catalog/_purges`, the *mark*, has the name of a directory until
//! that is gone, so that a later leader finishes the deletion. The mark precedes the change of the
//! catalog, unless an earlier statement of the script, which may be copying the rows, could fail.

use std::sync::Arc;
use std::time::Duration;

use crate::table_paths::uses_directory;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use rainstorm_base::format::Format;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{DroppedTable, Materialization};
use rainstorm_core::{Error, Result};
use rainstorm_jobs::JobState;
use rainstorm_planner::steps::{PipelineStep, Purge, Step, ViewAction};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_sdfs::using_reserve;
use tokio::sync::{Mutex, MutexGuard};

use super::pipelines::Pipelines;
use crate::directory_records::{self, MARKS, Record as _, RestorableJobs, TemporaryOwner};
use crate::events::{Events, Stop, send};

const FORMAT: Format = Format::new("purge", 1);
/// The whole content of a mark.
const HEADER: &str = "rainstorm purge 1\n";
/// How often the leader looks for marks.
const INTERVAL: Duration = Duration::from_secs(5);

/// Returns the directories that these steps delete.
pub(super) fn purged_by(steps: &[Step]) -> Vec<Purge> {
    let purge = |step: &Step| if let Step::Purge(it) = step { Some(it.clone()) } else { None };
    steps.iter().filter_map(purge).collect()
}

/// Returns the steps that need nothing but the change of the catalog.
fn certain(steps: &[Step]) -> &[Step] {
    let is_certain = |step: &&Step| match step {
        Step::Done { .. } | Step::Warning { .. } | Step::Created(_) | Step::Purge(_) => true,
        Step::View(step) => step.action == ViewAction::Remove,
        _ => false,
    };
    &steps[..steps.iter().take_while(is_certain).count()]
}

/// Returns the name of a directory, which is also that of its mark.
fn name_of(purge: &Purge) -> &str {
    directory_records::name_of(&purge.directory)
}

fn directory_of(name: &str) -> Path {
    Path::from(Materialization::DIRECTORY).join(name)
}

/// The purges of one leader.
pub(crate) struct Purges {
    pipelines: Arc<Pipelines>,
    /// Held while directories are marked, or deleted.
    turn: Mutex<()>,
}

impl Purges {
    pub(crate) fn new(pipelines: &Arc<Pipelines>) -> Arc<Self> {
        Arc::new(Self { pipelines: Arc::clone(pipelines), turn: Mutex::default() })
    }

    /// Refuses a script if a directory that it deletes is in use, and otherwise marks those that it
    /// will certainly delete. It also refuses the UNDROP of a table that has just expired. The caller keeps the guard until it has committed the catalog.
    pub(super) async fn prepare(
        &self,
        session: &str,
        steps: &[Step],
    ) -> Result<Option<MutexGuard<'_, ()>>> {
        let purges = purged_by(steps);
        let restored = steps.iter().filter_map(|step| match step {
            Step::Pipeline(PipelineStep::Undrop(table)) => Some(table),
            _ => None,
        });
        let restored: Vec<_> = restored.collect();
        if purges.is_empty() && restored.is_empty() {
            return Ok(None);
        }
        self.check_unused(session, &purges).await?;
        let guard = self.turn.lock().await;
        for table in restored {
            let name = name_of(table);
            let is_marked = self.written_ms(&Path::from(MARKS).join(name)).await?.is_some();
            if is_marked || self.written_ms(&DroppedTable::path(name)).await?.is_none() {
                let message = format!("the files of table '{}' have been deleted", table.table);
                return Err(Error::Invalid(message));
            }
        }
        for purge in &purged_by(certain(steps)) {
            self.mark(name_of(purge)).await?;
        }
        Ok(Some(guard))
    }

    /// Refuses to delete a directory that a job or another session uses.
    pub(super) async fn check_unused(&self, session: &str, purges: &[Purge]) -> Result<()> {
        for purge in purges {
            if let Some(user) = self.running_user(session, &purge.directory).await? {
                let Purge { table, directory, .. } = purge;
                return Err(Error::Invalid(format!(
                    "cannot purge table '{table}': {user} uses its directory {directory}; stop that \
                     first, or leave out PURGE"
                )));
            }
        }
        Ok(())
    }

    /// Deletes a directory without a client, unless the catalog uses it.
    pub(super) async fn discard(&self, directory: &str) {
        if let Err(error) = self.delete_directory(directory, &self.turn().await).await {
            tracing::warn!(directory, %error, "cannot delete the directory of a table yet");
        }
    }

    /// Keeps all others from deleting directories, and from restoring dropped tables.
    pub(super) async fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Like [`discard`](Self::discard), for a caller that has the turn.
    pub(super) async fn delete_directory(
        &self,
        url: &str,
        _turn: &MutexGuard<'_, ()>,
    ) -> Result<()> {
        let name = directory_records::name_of(url);
        self.mark(name).await?;
        self.finish_purge(name).await.map(drop)
    }

    /// Returns when a file was last written, if it exists.
    pub(super) async fn written_ms(&self, path: &Path) -> Result<Option<TimestampMs>> {
        match self.pipelines.node.files.head(path).await {
            Ok(file) => Ok(Some(file.last_modified.timestamp_millis())),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(Error::storage(format!("read /{path}"), error)),
        }
    }

    /// Runs the step of a PURGE.
    pub(super) async fn purge(&self, purge: &Purge, events: &Events) -> Result<(), Stop> {
        let (Purge { table, directory, .. }, name) = (purge, name_of(purge));
        let guard = self.turn.lock().await;
        self.mark(name).await?;
        if let Some(user) = self.finish_purge(name).await? {
            let kept = format!("table '{table}' was dropped, but {directory} was not deleted");
            return Err(Error::Invalid(format!("{kept}, because '{user}' now uses it")).into());
        }
        drop(guard);
        send(events, Event::Message(format!("directory {directory} deleted"))).await
    }

    /// Tells the client of a failed script which directories it has not deleted.
    pub(super) async fn warn_of_unpurged(&self, purges: &[Purge], events: &Events) {
        for purge @ Purge { table, directory, .. } in purges {
            let mut files = self.pipelines.node.files.list(Some(&directory_of(name_of(purge))));
            if files.next().await.is_some() {
                let text =
                    format!("table '{table}' was dropped, but its files are still in {directory}");
                // The client may have disconnected.
                let _ = send(events, Event::Warning(text)).await;
            }
        }
    }

    /// Finishes the purges that were interrupted, until the future is dropped.
    pub(crate) async fn finish_interrupted(self: Arc<Self>) {
        let mut is_failing = false;
        loop {
            let result = self.finish_marked().await;
            if let Some(error) = result.as_ref().err().filter(|_| !is_failing) {
                tracing::warn!(%error, "cannot delete the directory of a purged table; retrying");
            }
            is_failing = result.is_err();
            self.pipelines.node.clock.sleep(INTERVAL).await;
        }
    }

    async fn finish_marked(&self) -> Result<()> {
        let _guard = self.turn.lock().await;
        let marks = self.files_in(&Path::from(MARKS)).await?;
        // A mark that cannot be read stays, and does not hold up the others.
        let mut result = Ok(());
        for mark in &marks {
            let Some(name) = mark.filename() else { continue };
            match self.check_version(mark).await {
                Ok(()) => drop(self.finish_purge(name).await?),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    async fn check_version(&self, mark: &Path) -> Result<()> {
        let failed = |error: object_store::Error| Error::storage(format!("read /{mark}"), error);
        let file = self.pipelines.node.files.get(mark).await.map_err(failed)?;
        let checked = FORMAT.check_header(&file.bytes().await.map_err(failed)?);
        checked.map_err(|newer| Error::Invalid(format!("cannot read /{mark}: {newer}")))
    }

    /// Deletes a marked directory, and then its mark. If the catalog uses the directory, as it does
    /// when its change has failed, only the mark is deleted, and the user's name is returned.
    async fn finish_purge(&self, name: &str) -> Result<Option<String>> {
        let (directory, snapshot) =
            (directory_of(name), self.pipelines.planner.catalog.snapshot().await?);
        let url = format!("sdfs:///{directory}");
        let user = snapshot.catalog.user_of(&url).map(str::to_owned);
        if user.is_none() {
            // The timeline would write the table's recent changes into the directory again.
            Box::pin(self.pipelines.runner.timeline().open().await?.remove(&url)).await?;
            // While the commit log exists, a running query fails instead of reading some of the files.
            let (commits, files) =
                (directory.clone().join("_commits"), self.files_in(&directory).await?);
            let (mut log, data): (Vec<_>, _) =
                files.into_iter().partition(|file| file.prefix_matches(&commits));
            self.delete(data).await?;
            for record in [DroppedTable::path(name), TemporaryOwner::path(name)] {
                log.extend(self.written_ms(&record).await?.map(|_| record));
            }
            self.delete(log).await?;
        }
        self.delete(vec![Path::from(MARKS).join(name)]).await?;
        Ok(user)
    }

    /// Describes a job or another session that uses a directory. The planner has checked the catalog,
    /// and with it the jobs of views.
    async fn running_user(&self, session: &str, directory: &str) -> Result<Option<String>> {
        let jobs = self.pipelines.jobs.list();
        for job in jobs.iter().filter(|job| !self.pipelines.views.has_job(&job.name)) {
            let running = self.pipelines.jobs.find(&job.id).filter(|it| !it.state().is_end());
            let is_user = match running.and_then(|it| it.scalable()) {
                Some(scalable) => uses_directory(&scalable.graph, directory),
                None if job.is(JobState::Suspended) => {
                    let record = self.pipelines.node.job_records().read(&job.name).await?;
                    record.definitions().catalog.contains(directory_records::name_of(directory))
                }
                None => false,
            };
            if is_user {
                return Ok(Some(format!("job {}", job.id)));
            }
        }
        let user = self.pipelines.planner.sessions.user_of(directory, session);
        Ok(user.map(|name| format!("the temporary table or view '{name}' of another session")))
    }

    /// Reads the records of the jobs that can be restored, apart from those of views.
    pub(super) async fn restorable_jobs(&self) -> Result<RestorableJobs> {
        let Pipelines { node, views, .. } = &*self.pipelines;
        RestorableJobs::read(&node.files, |name| !views.has_job(name)).await
    }

    /// Describes a job or a session that uses a directory, or a stopped job that may need it.
    pub(super) async fn user(&self, url: &str, jobs: &RestorableJobs) -> Result<Option<String>> {
        match jobs.user_of(url) {
            Some(job) => Ok(Some(format!("job {job}"))),
            None => self.running_user("", url).await,
        }
    }

    async fn mark(&self, name: &str) -> Result<()> {
        let path = Path::from(MARKS).join(name);
        let put = using_reserve(self.pipelines.node.files.put(&path, HEADER.into())).await;
        put.map(drop).map_err(|error| Error::storage("record a PURGE", error))
    }

    async fn files_in(&self, directory: &Path) -> Result<Vec<Path>> {
        let files = self.pipelines.node.files.list(Some(directory)).map_ok(|file| file.location);
        files
            .try_collect()
            .await
            .map_err(|error| Error::storage(format!("list {directory}"), error))
    }

    pub(super) async fn delete(&self, files: Vec<Path>) -> Result<()> {
        let deleted = self.pipelines.node.files.delete_stream(stream::iter(files).map(Ok).boxed());
        let deleted = deleted.try_collect::<Vec<_>>().await;
        deleted.map(drop).map_err(|error| Error::storage("delete the files of a table", error))
    }
}
