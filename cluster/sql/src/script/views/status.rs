//! The state of each materialized view, for `rainstorm.materialized_views`.

use rainstorm_base::time::TimestampMs;
use rainstorm_engine::Result;
use rainstorm_jobs::JobState;
use rainstorm_planner::catalog::Materialization;

use super::keeper::Report;
use crate::script::Scripts;

/// The state of a materialized view.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ViewStatus {
    /// The view's name.
    pub name: String,
    /// `building`, `running`, `restarting`, `rebuilding`, `complete`, `suspended` or `failed`.
    pub state: &'static str,
    /// How far it may lag behind its input.
    pub freshness_ms: u64,
    /// The time as of which it is current, if this leader knows it.
    pub refreshed_ms: Option<TimestampMs>,
    /// The last checkpoint that has been published, if this leader knows it.
    pub checkpoint: Option<u64>,
    /// The job of its newest build.
    pub job_id: String,
    /// Why that job is not running.
    pub error: Option<String>,
}

impl Scripts {
    /// Describes the materialized views, sorted by name.
    pub(crate) async fn view_statuses(&self) -> Result<Vec<ViewStatus>> {
        let snapshot = self.planner.catalog.snapshot().await?;
        let views = snapshot.catalog.materialized_views();
        Ok(views.map(|(view, record)| self.status_of(&view.name, &record)).collect())
    }

    fn status_of(&self, name: &str, record: &Materialization) -> ViewStatus {
        let job_id = record.build_name(record.build);
        let report = self.views.keepers().get(&job_id).map(|it| it.borrow().clone());
        let job = self.jobs.find(&job_id);
        let state = match (&report, record.served) {
            _ if record.is_suspended => "suspended",
            (Some(Report::Failed(_)), _) => "failed",
            (_, None) => "building",
            (_, Some(served)) if served != record.build => "rebuilding",
            (Some(Report::Complete), _) => "complete",
            _ if job.as_ref().is_some_and(|job| job.state() == JobState::Running) => "running",
            _ => "restarting",
        };
        let reported = if let Some(Report::Failed(error)) = report { Some(error) } else { None };
        let error = job.map(|job| job.describe().error).filter(|error| !error.is_empty());
        let served = record.served.and_then(|build| self.jobs.find(&record.build_name(build)));
        let freshness = served.map(|job| job.freshness()).unwrap_or_default();
        ViewStatus {
            name: name.to_owned(),
            state,
            freshness_ms: record.freshness_ms,
            refreshed_ms: freshness.as_of_ms,
            checkpoint: Some(freshness.checkpoint).filter(|number| *number > 0),
            job_id,
            error: error.or(reported),
        }
    }
}
