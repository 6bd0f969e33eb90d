//! Stops the sinks whose owners may not read their input, and starts them again once they may.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_catalog::{Catalog, Namespace, TableDefinition};
use rainstorm_core::Result;
use rainstorm_pipelines::build::State;

use super::builds::Build;
use crate::script::pipelines::Pipelines;

/// How long a statement that removes privileges waits for sinks to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

impl Pipelines {
    /// Returns why a sink must not write now, if it must not.
    pub(super) async fn why_forbidden(
        &self,
        sink: &TableDefinition,
        catalog: &Catalog,
    ) -> Result<Option<String>> {
        // The sinks of the admins also run while the users cannot be read.
        if !sink.is_sink() || catalog.owner(Namespace::Relation, &sink.name).is_none() {
            return Ok(None);
        }
        Ok(self.planner.users.for_planner().await?.why_forbidden(sink, catalog))
    }

    /// Wakes the reconcilers of the sinks that must stop or may continue, and returns those that must stop.
    pub(super) async fn wake_sinks(self: &Arc<Self>) -> Result<Vec<Arc<Build>>> {
        let (snapshot, sinks) = {
            let index = self.view_index().await?;
            (Arc::clone(&index.snapshot), index.sinks())
        };
        let mut stopping = Vec::new();
        for sink in sinks {
            let why = self.why_forbidden(&sink, &snapshot.catalog).await?;
            let build = sink.materialization().and_then(|record| self.views.newest(&record));
            let Some(build) = build else { continue };
            let known = if let State::Forbidden(why) = build.state() { Some(why) } else { None };
            if why != known {
                build.wake.notify_one();
                stopping.extend(why.map(|_| build));
            }
        }
        Ok(stopping)
    }

    /// Waits until the sinks that have lost their privileges have stopped, so that they send no later write.
    pub(in crate::script) async fn await_forbidden_sinks(self: &Arc<Self>) {
        let stopped = async {
            // A reconciler reports an error itself.
            for build in self.wake_sinks().await.unwrap_or_default() {
                let mut states = build.state.subscribe();
                let has_stopped = |state: &State| matches!(state, State::Forbidden(_));
                let stopped = async { drop(states.wait_for(has_stopped).await) };
                build.removed.run_until_cancelled(stopped).await;
            }
        };
        tokio::select! {
            () = Box::pin(stopped) => {}
            () = self.node.clock.sleep(STOP_TIMEOUT) => {}
        }
    }
}
