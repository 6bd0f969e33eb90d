//! The late rows that a view lacks. Its job counts them, and its status keeps the counts while no job runs.

use futures::FutureExt as _;
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Materialization, Namespace};
use rainstorm_master::registry::late_rows::REMEDY;
use rainstorm_pipelines::status::{LATE_ROWS, PARTLY_LATE_ROWS, Warning};
use rainstorm_runtime::state::EventTimeStatus;

use super::builds::Build;
use crate::script::pipelines::Pipelines;

impl Pipelines {
    /// Returns the counts of the build that a view serves.
    pub(in crate::script) async fn late_rows(
        &self,
        name: &str,
        record: &Materialization,
    ) -> EventTimeStatus {
        match self.views.served(record).and_then(|build| build.job()?.event_time()) {
            Some(status) => status,
            None => self.stored_late_rows(name).boxed().await.unwrap_or_default(),
        }
    }

    async fn stored_late_rows(&self, name: &str) -> Option<EventTimeStatus> {
        let object =
            self.planner.catalog.snapshot().await.ok()?.catalog.id(Namespace::Relation, name)?;
        let status = self.statuses.get(object).await;
        Some(EventTimeStatus {
            late_rows: status.count(LATE_ROWS),
            partly_late_rows: status.count(PARTLY_LATE_ROWS),
            next_window_end: None,
        })
    }

    /// Copies the counts of a build's job to the status of its view.
    pub(super) fn note_late_rows(&self, build: &Build) {
        let Some(late) = build.job().and_then(|job| job.event_time()) else { return };
        let now_ms = self.node.clock.now_ms();
        self.change_status(build, |status| {
            status.set_count(LATE_ROWS, late.late_rows, now_ms);
            status.set_count(PARTLY_LATE_ROWS, late.partly_late_rows, now_ms);
        });
    }

    /// Notes in the status of a view that the watermark of this build has been reset.
    pub(in crate::script) async fn note_reset(&self, build: &str) {
        let warning =
            Warning { message: reset_warning(build), count: None, at_ms: self.node.clock.now_ms() };
        if let Some(build) = self.views.build(build) {
            self.change_status(&build, |status| status.warn(warning));
            // A later leader must know of it too, to warn of a rebuild.
            self.statuses.flush().await;
        }
    }

    /// Returns whether a reset of its newest build is among the recent warnings of a view.
    pub(in crate::script) async fn was_reset(&self, object: u64, record: &Materialization) -> bool {
        let message = reset_warning(&record.build_name(record.build));
        self.statuses.get(object).await.warnings().iter().any(|warning| warning.message == message)
    }

    /// Returns the end of a warning if the previous build had its watermark reset, which the newest has not.
    pub(super) async fn warning_of_undone_reset(
        &self,
        name: &str,
        record: &Materialization,
    ) -> Option<String> {
        let previous = Materialization { build: record.build.checked_sub(1)?, ..record.clone() };
        let object =
            self.planner.catalog.snapshot().await.ok()?.catalog.id(Namespace::Relation, name)?;
        self.was_reset(object, &previous).await.then(|| {
            "has taken its watermark from the stored rows again; if the row with the wrong time is among them, \
             repeat RESET WATERMARK"
                .to_owned()
        })
    }

    /// Stores the statuses with the newest counts, before the leader stops.
    pub(crate) async fn store_statuses(&self) {
        let builds: Vec<_> = lock(&self.views.builds).values().cloned().collect();
        for build in builds {
            self.note_late_rows(&build);
        }
        self.statuses.flush().await;
    }
}

/// Returns what the owner of a view can do about its late rows.
pub(in crate::script) fn remedy(view: &str) -> String {
    format!(
        "REFRESH MATERIALIZED VIEW {view} counts those that are stored in tables or files; {REMEDY}; if a wrong time has advanced the watermark, use RESET WATERMARK instead"
    )
}

fn reset_warning(build: &str) -> String {
    format!("the watermark of its job {build} was reset")
}
