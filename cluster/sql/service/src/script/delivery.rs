//! Lets a sink deliver the committed changes of its input before a statement drops it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::Result;
use rainstorm_planner::steps::{Step, ViewAction};
use rainstorm_proto::client::execute_event::Event;

use super::Scripts;
use crate::events::{Events, Stop, send};

/// How long a statement waits for its sinks.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long it waits for a tick before it looks whether the sink has failed.
const TICK_TIMEOUT: Duration = Duration::from_secs(1);
/// How often it looks at the job of a sink that publishes.
const INTERVAL: Duration = Duration::from_millis(20);

/// Returns the ids of the views and sinks that these steps remove.
pub(super) fn removed_views(steps: &[Step]) -> BTreeSet<String> {
    let id = |step: &Step| match step {
        Step::View(step) if step.action == ViewAction::Remove => Some(step.id.clone()),
        _ => None,
    };
    steps.iter().filter_map(id).collect()
}

impl Scripts {
    /// Waits for the sinks among these views, and warns of each that may have left changes undelivered.
    pub(super) async fn deliver_before_removal(
        &self,
        ids: &BTreeSet<String>,
        events: &Events,
    ) -> Result<(), Stop> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let sinks =
            ids.iter().filter_map(|id| catalog.view_with_id(id)).filter(|view| view.is_sink());
        let deliveries = sinks.map(|sink| async move {
            // A sink can always be dropped, also if the timeline is unavailable or the disks are full.
            let cause = self.deliver(sink).await;
            let Some(cause) = cause.unwrap_or_else(|error| Some(error.to_string())) else {
                return Ok(());
            };
            let warning =
                format!("sink '{}' may not have delivered its last changes: {cause}", sink.name);
            send(events, Event::Warning(warning)).await
        });
        try_join_all(deliveries).await.map(drop)
    }

    /// Waits until a sink has published the changes that are committed now. Otherwise returns the cause.
    async fn deliver(&self, sink: &TableDefinition) -> Result<Option<String>> {
        let record = sink.materialization().filter(|record| record.served.is_some());
        let Some((record, relation)) = record.zip(sink.managed()) else { return Ok(None) };
        // An embedded cluster resumes no jobs by itself.
        self.pipelines.reconcile_views();
        let (timeline, clock) = (self.timeline().await?, &self.node.clock);
        let (now, deadline) = (timeline.now(), clock.instant() + TIMEOUT);
        let job_name = record.build_name(record.build);
        // The number of the checkpoint that has those changes, once the sink has taken it.
        let mut wanted = None;
        while clock.instant() < deadline {
            if wanted.is_none() {
                let moment = timeline.read(&[Arc::clone(&relation)], now, TICK_TIMEOUT).await?;
                let checkpoint = timeline.checkpoint(relation.url()).map_or(0, |last| last.number);
                wanted = moment.behind.is_empty().then_some(checkpoint);
            }
            let job = self.jobs.running_inserts(&job_name).pop();
            match job.as_ref().map(|job| (job, job.freshness().checkpoint)).zip(wanted) {
                Some(((_, published), wanted)) if published >= wanted => return Ok(None),
                // A restored job shows only with its next checkpoint that it has published the last one.
                Some(((job, 0), _)) => job.request_checkpoint(),
                _ => {}
            }
            if job.is_none() && self.has_finished(&job_name).await? {
                return Ok(None);
            }
            let is_publishing = job.is_some() && wanted.is_some();
            let catalog = &self.planner.catalog.snapshot().await?.catalog;
            if !is_publishing && self.pipelines.is_out_of_service(&sink.name, catalog, now) {
                return Ok(Some("it or one of its inputs is not running".to_owned()));
            }
            clock.sleep(INTERVAL).await;
        }
        Ok(Some(format!("it was still behind after {TIMEOUT:?}")))
    }

    async fn has_finished(&self, job_name: &str) -> Result<bool> {
        let last_run = self.node.job_records().read(job_name).await?.last_run;
        Ok(last_run.is_some_and(|run| !run.finished.is_empty()))
    }
}
