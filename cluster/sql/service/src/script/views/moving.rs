//! Decides when a build of release 0.2 [moves](crate::upgrade::view_move) to the timeline.

use std::sync::atomic::Ordering;

use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::Result;
use rainstorm_jobs::record::JobRecord;
use rainstorm_master::registry::job::Job;
use rainstorm_pipelines::build::{MOVE_PAUSE, State};
use rainstorm_timeline::Timeline;

use super::stored::StoredBuild;
use super::warnings::Lineage;
use crate::planning::{TICKED_VARIABLE, VIEW_VARIABLE};
use crate::script::pipelines::Pipelines;
use crate::upgrade::view_move::{Move, mark_as_moved};

impl StoredBuild<'_> {
    /// Tries to move a running build. Its job may be stopped even if that fails.
    pub(super) async fn try_move(self, view: &str, job: &Job) -> Result<()> {
        let (Pipelines { node, planner, views, .. }, name) = (&**self.pipelines, &self.build.name);
        let record = node.job_records().read(name).await?;
        let definitions = planner.catalog.parse(record.definitions().catalog.clone()).await?;
        planner.catalog.upgrade().await?;
        // A move holds the files of its inputs, to which another one may have to commit.
        let _alone = views.moving.lock().await;
        let store = self.pipelines.checkpoints_of(name);
        if (Move { node, timeline: self.timeline, view, job, store, definitions }).run().await? {
            tracing::info!(view, "a materialized view has moved to the timeline");
        } else {
            tracing::warn!(
                view,
                "a materialized view is too far behind to move to the timeline yet"
            );
        }
        Ok(())
    }

    /// Reads its job record, after marking it if the build has just moved.
    pub(super) async fn record(self) -> Result<JobRecord> {
        let (records, name) = (self.pipelines.node.job_records(), &self.build.name);
        let record = records.read(name).await?;
        let is_unmarked = record.submission.as_ref().is_some_and(|submission| {
            let has = |variable| submission.request.variables.contains_key(variable);
            has(VIEW_VARIABLE) && !has(TICKED_VARIABLE)
        });
        if !is_unmarked || self.own_timeline().is_none() {
            return Ok(record);
        }
        // The last script writes the record until it releases the name.
        let waited = self.pipelines.node.clock.sleep(MOVE_PAUSE);
        let _claim = self.pipelines.jobs.claim(name, &[], waited).await?;
        records.update(name, |record| mark_as_moved(record, TICKED_VARIABLE)).await?;
        records.read(name).await
    }
}

impl Pipelines {
    /// Returns whether a view or one of its inputs is about to move. Until then, it has no timestamp
    /// in common with its inputs.
    pub(in crate::script) fn is_moving(
        &self,
        view: &str,
        catalog: &Catalog,
        timeline: &Timeline,
    ) -> bool {
        if self.views.have_moved() {
            return false;
        }
        let outside = |table: &TableDefinition| {
            let url = table.options.get("path").filter(|_| table.is_materialized_view())?;
            // A build that will be replaced does not move, and its readers wait for the next one.
            let build = self.views.newest(&table.materialization()?);
            let state = build.map_or_default(|build| build.state());
            (!timeline.is_view(url) && state != State::Complete).then_some(state)
        };
        if !catalog.tables().any(|table| outside(table).is_some()) {
            self.views.have_moved.store(true, Ordering::Release);
        }
        let lineage = Lineage::of(catalog, view);
        let mut views = lineage.names().filter_map(|name| catalog.exact_table(name));
        // A statement that reads a view which does not run is warned of that.
        views.any(|view| outside(view) == Some(State::Active))
    }
}
