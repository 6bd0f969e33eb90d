//! Finds the jobs and views that have yet to read the rows of a log.

use std::sync::Arc;

use rainstorm_builtin::http::offset_in_log;
use rainstorm_core::Result;
use rainstorm_core::connector::{ConnectorContext, JobPositions, PositionStore};
use rainstorm_jobs::Manifest;
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_timeline::{Checkpoint, Timeline};

/// The readers of all logs. Cheap to clone.
#[derive(Clone)]
pub(super) struct Readers {
    pub(super) context: ConnectorContext,
    pub(super) jobs: Arc<Jobs>,
}

impl Readers {
    /// Returns the positions of the jobs that run or can be restored, and removes those of the others.
    pub(super) async fn positions(&self) -> Result<Vec<JobPositions>> {
        let store = PositionStore::open(&self.context)?;
        let is_running = |id: &str| self.jobs.find(id).is_some_and(|job| !job.state().is_end());
        let mut all = store.read().await?;
        let ended: Vec<_> =
            all.extract_if(.., |job| !job.is_named && !is_running(&job.job)).collect();
        for mut job in ended {
            job.offsets.clear();
            store.write(&job).await?;
        }
        Ok(all)
    }

    /// Returns the lowest offset that a job or a view has yet to read, with the name of its job.
    pub(super) async fn slowest(
        &self,
        timeline: &Timeline,
        url: &str,
    ) -> Result<Option<(u64, String)>> {
        let jobs = self.positions().await?.into_iter();
        let mut all: Vec<_> =
            jobs.filter_map(|job| Some((*job.offsets.get(url)?, job.script))).collect();
        for (view, checkpoint) in timeline.views_of(url) {
            // The job of a view has the name of its directory.
            let job = view.rsplit('/').next().unwrap_or_default().to_owned();
            all.push((checkpoint.map_or(Ok(0), |checkpoint| offset_of(&checkpoint, url))?, job));
        }
        Ok(all.into_iter().min())
    }
}

/// Returns the offset from which a view would read a log after a restart.
fn offset_of(checkpoint: &Checkpoint, url: &str) -> Result<u64> {
    let manifest = Manifest::from_json(&checkpoint.manifest)?;
    let states = manifest.sources.values().flat_map(|source| &source.splits);
    Ok(offset_in_log(url, &states.map(|state| &state.split).collect::<Vec<_>>()))
}
