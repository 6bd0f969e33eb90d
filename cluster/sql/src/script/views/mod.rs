//! Keeps the jobs of materialized views as the catalog describes them.
//!
//! Statements only change the catalog. Each build of a view has a task on the leader, its *keeper*,
//! which starts, stops and removes its job. So an interrupted statement leaves nothing half done.
//!
//! - `steps`: the statements, which wait for the keepers
//! - `status`: the rows of `rainstorm.materialized_views`
//! - `keeper`: the task of one build
//! - `inputs`: whether a build has caught up with its tables, and whether it can continue

mod inputs;
mod keeper;
pub(crate) mod status;
mod steps;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use rainstorm_engine::{Error, Result};
use rainstorm_planner::catalog::{Materialization, Relation};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::keeper::{Keeper, Report};
use super::Scripts;
use crate::session::catalog::Snapshot;

/// The variable that marks a submitted script as the job of a view. Its value is the view's name.
pub(super) const VIEW_VARIABLE: &str = "materialized view";

/// The keepers of one leader.
#[derive(Default)]
pub(crate) struct Views {
    /// The report of each keeper, by the name of its build.
    keepers: Mutex<BTreeMap<String, watch::Receiver<Report>>>,
    /// The version of the catalog whose views all have keepers.
    seen: Mutex<Weak<Snapshot>>,
    /// Cancelled when the master stops leading.
    pub(crate) stopped: CancellationToken,
}

impl Views {
    fn keepers(&self) -> MutexGuard<'_, BTreeMap<String, watch::Receiver<Report>>> {
        self.keepers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether a job belongs to a view.
    pub(super) fn has_job(&self, name: &str) -> bool {
        self.keepers().contains_key(name)
    }
}

impl Scripts {
    /// Starts the keeper of a build unless it runs, and returns its reports. They end when the build
    /// has been removed.
    fn keep(self: &Arc<Self>, build: &str) -> watch::Receiver<Report> {
        let start = || {
            let (sender, receiver) = watch::channel(Report::default());
            let keeper = Box::pin(Keeper::new(Arc::clone(self), build.to_owned(), sender).run());
            tokio::spawn(self.views.stopped.clone().run_until_cancelled_owned(keeper));
            receiver
        };
        self.views.keepers().entry(build.to_owned()).or_insert_with(start).clone()
    }

    /// Starts the keepers of the views in a catalog.
    pub(super) fn keep_views(self: &Arc<Self>, snapshot: &Arc<Snapshot>) {
        let mut seen = self.views.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(&mut *seen, Arc::downgrade(snapshot)).ptr_eq(&seen) {
            return;
        }
        for (_, record) in snapshot.catalog.materialized_views() {
            self.keep(&record.build_name(record.build));
        }
    }

    /// Hands a script of an earlier leader to a keeper if it is the job of a view. Returns whether
    /// it is.
    pub(super) async fn adopt_view_job(self: &Arc<Self>, name: &str) -> Result<bool> {
        let submission = self.node.job_records().read(name).await?.submission;
        let is_view = submission.is_some_and(|it| it.request.variables.contains_key(VIEW_VARIABLE));
        if is_view {
            self.keep(name);
        }
        Ok(is_view)
    }

    /// Changes the record of a view in the catalog, and returns the new record.
    async fn change_view(
        self: &Arc<Self>,
        (name, id): (&str, &str),
        change: impl Fn(&mut Materialization),
    ) -> Result<Materialization> {
        loop {
            let base = self.planner.catalog.snapshot().await?;
            let table = base.catalog.exact_table(name).ok_or_else(|| dropped(name))?;
            let before = table.materialization().filter(|it| it.id == id);
            let before = before.ok_or_else(|| dropped(name))?;
            let (mut record, mut catalog) = (before.clone(), base.catalog.clone());
            change(&mut record);
            catalog.put_relation(Relation::Table(Arc::new(table.with_materialization(&record))));
            // The commit is never interrupted: the cached catalog must match the stored one.
            let planner = Arc::clone(&self.planner);
            let commit = async move { planner.catalog.commit(&base, &catalog).await };
            let internal = |error: tokio::task::JoinError| Error::Internal(error.to_string());
            if record == before || tokio::spawn(commit).await.map_err(internal)?? {
                self.keep(&record.build_name(record.build));
                return Ok(record);
            }
        }
    }
}

fn dropped(name: &str) -> Error {
    Error::Invalid(format!("materialized view '{name}' has been dropped"))
}
