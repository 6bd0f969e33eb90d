//! RESET WATERMARK: lets a view or a job accept rows again after its watermark has run ahead.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::graph::{ExtensionSpec, JobGraph, NodeKind, OperatorSpec};
use rainstorm_core::{Error, Result};
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::late_rows::lacks;
use rainstorm_planner::steps::PipelineId;
use rainstorm_proto::client::execute_event::Event;

use super::ScriptRun;
use crate::events::{Events, Stop, send};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl ScriptRun {
    /// Resets the watermarks of a job, and waits until a checkpoint has made that permanent.
    pub(super) async fn reset_watermark(
        &self,
        id: &PipelineId,
        events: &Events,
    ) -> Result<(), Stop> {
        // The earlier leader has run it.
        if self.is_resumed {
            return Ok(());
        }
        let (title, job) = self.titled_job(id).await?;
        let refused =
            |why: &str| Error::Invalid(format!("cannot reset the watermark of {title}: {why}"));
        let job =
            job.filter(|job| !job.state().is_end()).ok_or_else(|| refused("it is not running"))?;
        let graph = job.graph().ok_or_else(|| refused("it has not started yet"))?;
        if let Some(why) = obstacle(&graph) {
            return Err(refused(&why).into());
        } else if self.scripts.planner.members.has_release("0.4") {
            return Err(refused("a node of release 0.4 is still a member of the cluster").into());
        }
        job.reset_watermarks();
        while job.is_resetting_watermarks() {
            if job.state().is_end() {
                return Err(refused("it has stopped in the meantime").into());
            }
            job.request_checkpoint();
            self.scripts.node.clock.sleep(POLL_INTERVAL).await;
        }
        self.scripts.pipelines.note_reset(job.id.as_str()).await;
        let late = job.event_time().unwrap_or_default();
        if let Some(lacks) = lacks(late) {
            let warning = format!(
                "{title} still {lacks}: dropped rows remain lost, and the windows that have fired stay closed"
            );
            send(events, Event::Warning(warning)).await?;
        }
        send(
            events,
            Event::Message(format!(
                "watermark of {title} reset; rows that remain lost: {}",
                late.late_rows
            )),
        )
        .await
    }

    async fn titled_job(&self, id: &PipelineId) -> Result<(String, Option<Arc<Job>>), Stop> {
        let found = match id {
            PipelineId::View(id) => {
                let view = self.started_view(id).await?;
                // Otherwise an earlier write could advance the watermark again.
                Box::pin(self.await_writes(&view.table.name)).await?;
                Ok((format!("materialized view '{}'", view.table.name), view.job))
            }
            PipelineId::Job(name) => match self.scripts.jobs.running_inserts(name).as_slice() {
                [] => Err(Error::Invalid(format!("there is no running INSERT job {name}"))),
                [job] => Ok((format!("job {name}"), Some(Arc::clone(job)))),
                _ => Err(Error::Invalid(format!(
                    "script {name} has several jobs; name one of them by its id"
                ))),
            },
            PipelineId::Source(_) => Err(Error::Invalid("a source has no watermark".to_owned())),
        };
        Ok(found?)
    }
}

/// Returns why the watermarks of a job cannot be reset, if they cannot.
fn obstacle(graph: &JobGraph) -> Option<String> {
    let specs = || graph.stages.iter().flat_map(|stage| &stage.chain).map(|node| &node.spec);
    let unsupported = specs().find(|spec| match spec.extension() {
        // The watermark is its only record of the sessions that have fired.
        Some(ExtensionSpec::UpdatingSessionAssign(spec)) => !spec.updates.is_early,
        _ => spec.drops_late_rows() && !spec.fires_windows(),
    });
    if let Some(spec) = unsupported {
        Some(format!(
            "its operator {} cannot go back in time; REFRESH a view, or start a job with --fresh",
            spec.facts().name
        ))
    } else if has_window_over_window(graph) {
        Some("it has a window over another window, whose lost rows could not be counted; REFRESH a view, or start a job with --fresh".to_owned())
    } else if !specs().any(OperatorSpec::fires_windows) {
        Some("it has no window that waits for a watermark".to_owned())
    } else {
        graph.settings.checkpoint_interval.is_none().then(|| "it takes no checkpoints".to_owned())
    }
}

/// Returns whether the results of fired windows are put into windows again.
fn has_window_over_window(graph: &JobGraph) -> bool {
    // For each node, whether it emits or follows the results of windows.
    let mut has_results: Vec<bool> = Vec::new();
    for node in graph.dataflow() {
        let reads_results = node.inputs().any(|input| has_results[input]);
        let spec = match &node.kind {
            NodeKind::Operator(operator) if operator.spec.fires_windows() => &operator.spec,
            _ => {
                has_results.push(reads_results);
                continue;
            }
        };
        let keeps_windows = matches!(
            spec,
            OperatorSpec::FinalWindowAggregate(_)
                | OperatorSpec::TopN(_)
                | OperatorSpec::WindowJoin(_)
        );
        if reads_results && !keeps_windows {
            return true;
        }
        let only_assigns = matches!(spec, OperatorSpec::SessionAssign(_))
            || matches!(spec.extension(), Some(ExtensionSpec::UpdatingSessionAssign(_)));
        has_results.push(!only_assigns);
    }
    false
}
