//! Stops the builds that must not run, and starts them again once they may.
//!
//! Those are the sinks whose owners may not read their input, and the views and sinks that a mirrored
//! table would give wrong rows.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rainstorm_catalog::{Catalog, MaterializedView, Namespace, TableDefinition};
use rainstorm_core::Result;
use rainstorm_pipelines::build::State;
use rainstorm_planner::Planner;

use super::builds::Build;
use crate::script::pipelines::Pipelines;

/// How long a statement or a mirror waits for builds to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

impl Pipelines {
    /// Returns why a view or a sink must not run now, if it must not.
    pub(super) async fn why_forbidden(
        &self,
        view: &Arc<TableDefinition>,
        catalog: &Catalog,
    ) -> Result<Option<String>> {
        if let Some(obstacle) = self.obstacle_of(view, catalog).await? {
            return Ok(Some(obstacle));
        }
        // The sinks of the admins also run while the users cannot be read.
        if !view.is_sink() || catalog.owner(Namespace::Relation, &view.name).is_none() {
            return Ok(None);
        }
        Ok(self.planner.users.for_planner().await?.why_forbidden(view, catalog))
    }

    /// Returns why a view cannot follow one of its mirrored tables.
    async fn obstacle_of(
        &self,
        view: &Arc<TableDefinition>,
        catalog: &Catalog,
    ) -> Result<Option<String>> {
        let Some(record) = view.view().map(|details| &details.record) else { return Ok(None) };
        if let Some(reason) = catalog.why_broken(record) {
            return Ok(Some(reason.to_owned()));
        }
        let tables = record.followed.iter().filter_map(|name| catalog.exact_table(name));
        let tables: Vec<_> = tables
            .filter(|table| !table.attributes.obstacles.misfits.is_empty())
            .cloned()
            .collect();
        let Some(view) = (!tables.is_empty()).then(|| MaterializedView::of(view)).flatten() else {
            return Ok(None);
        };
        let catalog = catalog.clone();
        let find = move |planner: &Planner| {
            tables.iter().find_map(|table| {
                let mut read = planner.columns_read_by(&catalog, &view, table).into_iter();
                let column = read.find(|column| table.attributes.obstacles.misfits.contains_key(table.id_of(column)))?;
                Some(format!(
                    "it reads column '{column}' of '{}', which has a value that does not fit its type; SHOW SOURCES has the remedy",
                    table.name
                ))
            })
        };
        self.planner.call(find).await
    }

    /// Wakes the reconcilers of the builds that must stop or may continue, and returns those that must stop.
    pub(super) async fn wake_forbidden(self: &Arc<Self>) -> Result<Vec<Arc<Build>>> {
        let (snapshot, views) = {
            let index = self.view_index().await?;
            let has_obstacles =
                index.snapshot.catalog.tables().any(|table| !table.attributes.obstacles.is_empty());
            let had_obstacles = self.views.has_obstacles.fetch_or(has_obstacles, Ordering::AcqRel);
            (
                Arc::clone(&index.snapshot),
                index.views_where(|view| has_obstacles || had_obstacles || view.is_sink()),
            )
        };
        let mut stopping = Vec::new();
        for view in views {
            let why = self.why_forbidden(&view, &snapshot.catalog).await?;
            let build = view.materialization().and_then(|record| self.views.newest(&record));
            let Some(build) = build else { continue };
            let known = if let State::Forbidden(why) = build.state() { Some(why) } else { None };
            if why != known {
                build.wake.notify_one();
                stopping.extend(why.map(|_| build));
            }
        }
        Ok(stopping)
    }

    /// Waits until the builds that must not run have stopped, so that they see no later write.
    pub(in crate::script) async fn await_forbidden_builds(self: &Arc<Self>) {
        let stopped = async {
            // A reconciler reports an error itself.
            for build in self.wake_forbidden().await.unwrap_or_default() {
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
