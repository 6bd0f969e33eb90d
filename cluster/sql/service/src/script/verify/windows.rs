//! VERIFY of a view with windows, of which only the fired ones are compared.

use std::sync::Arc;

use rainstorm_catalog::Namespace;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::Manifest;
use rainstorm_master::registry::late_rows::lacks;
use rainstorm_planner::verify::RowCheck;

use super::{Pause, view_of};
use crate::events::Stop;
use crate::script::ScriptRun;
use crate::script::differences::Outcome;

impl ScriptRun {
    /// Returns the query of the rows that a paused view should have, and lets the view continue.
    pub(super) async fn fired_rows(
        &self,
        check: &RowCheck,
        pause: Pause,
    ) -> Result<Arc<BatchQuery>, Stop> {
        let Pause(timeline, url) = &pause;
        let checkpoint = timeline
            .checkpoint(url)
            .ok_or_else(|| Error::Internal("a served view has no checkpoint".to_owned()))?;
        drop(pause);
        let sources = Manifest::from_json(&checkpoint.manifest)?.sources;
        let timed = sources.iter().filter(|(key, _)| check.timed_sources.contains(&key.0));
        let watermarks =
            timed.filter_map(|(_, source)| source.splits.iter().map(|split| split.watermark).max());
        let watermark = watermarks.min().unwrap_or(TimestampMs::MIN);
        let planner = &self.scripts.planner;
        let snapshot = planner.catalog.snapshot().await?;
        let view = check.view.clone();
        Ok(planner
            .call(move |planner| planner.fired_rows(&snapshot.catalog, &view, watermark))
            .await??)
    }

    /// Adds the late rows of a view to the outcome of its comparison.
    pub(super) async fn describe_windows(
        &self,
        check: &RowCheck,
        outcome: &mut Outcome,
    ) -> Result<()> {
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let view = view_of(check, catalog)?;
        outcome.remarks.push("only the windows that have fired are compared".to_owned());
        if let Some(record) = view.materialization() {
            if outcome.has_only_extra_rows()
                && let Some(object) = catalog.id(Namespace::Relation, &view.name)
                && self.scripts.pipelines.was_reset(object, &record).await
            {
                outcome.doubt = Some(
                    "its watermark has been reset, and may be behind windows that have fired"
                        .to_owned(),
                );
            }
            let lacks = lacks(self.scripts.pipelines.late_rows(&view.name, &record).await);
            outcome.late_rows = lacks.map(|lacks| {
                format!("the view {lacks}, so the windows of such rows differ; REPAIR counts them")
            });
        }
        Ok(())
    }
}
