//! What statements learn of the rows that views have skipped or dropped.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_base::sync::lock;
use rainstorm_catalog::Materialization;
use rainstorm_core::Result;
use rainstorm_master::registry::late_rows::lacks;
use rainstorm_pipelines::build::State;

use super::builds::url_of;
use super::warnings::Lineage;
use crate::script::pipelines::Pipelines;

/// How often ALTER looks whether a reconciler has seen the new limit.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Pipelines {
    /// Returns the number of rows in `ERRORS(view)`.
    pub(super) fn error_count(&self, record: &Materialization) -> u64 {
        let count = || {
            let url = url_of(&record.build_name(record.error_limit().and(record.served)?));
            Some(self.runner.timeline().if_open()?.error_counts(&url).rows() as u64)
        };
        count().unwrap_or(0)
    }

    /// Returns the one warning for a statement that reads these views, if they or their inputs lack rows.
    /// `user` is the reader's identity.
    pub(in crate::script) async fn warning_of_errors(
        &self,
        lineages: &[Lineage],
        user: Option<&str>,
    ) -> Option<String> {
        // Each text comes with its form for a reader who may not see the view.
        let mut losses = BTreeSet::new();
        for (name, record) in lineages.iter().flat_map(Lineage::views) {
            if let count @ 1.. = self.error_count(record) {
                losses.insert((
                    name,
                    format!("{} (see SELECT * FROM ERRORS({name}))", skips(count)),
                    "skips rows that fail",
                ));
            }
            if let Some(lacks) = lacks(self.late_rows(name, record).await) {
                losses.insert((
                    name,
                    format!("{lacks} ({})", super::late_rows::remedy(name)),
                    "lacks late rows",
                ));
            }
        }
        if losses.is_empty() {
            return None;
        }
        let audience = self.planner.audience(user).boxed().await;
        let parts = losses.into_iter().map(|(name, text, hidden)| {
            if audience.sees(name) {
                format!("materialized view '{name}' {text}")
            } else {
                format!("a materialized view {hidden}")
            }
        });
        Some(format!("the result may be incomplete: {}", parts.collect::<Vec<_>>().join(", and ")))
    }

    /// Waits until no job of a view runs with an outdated `ON ERROR`, and its errors are on the timeline.
    pub(super) async fn await_error_limit(&self, id: &str) -> Result<()> {
        loop {
            let catalog = &self.planner.catalog.snapshot().await?.catalog;
            let record = catalog.view_with_id(id).and_then(|view| view.materialization());
            let Some(record) = record.filter(|record| record.error_limit().is_some()) else {
                return Ok(());
            };
            let Some(build) = self.views.newest(&record) else { return Ok(()) };
            let has_no_job = record.is_suspended
                || matches!(build.state(), State::Stale(_) | State::Forbidden(_));
            if has_no_job
                || self.stopped.is_cancelled()
                || lock(&build.notes).error_limit == record.error_limit()
            {
                return self.runner.timeline().open().await?.define_errors(&build.url).await;
            }
            self.node.clock.sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns the rest of a sentence whose subject is a view with errors.
pub(super) fn skips(count: u64) -> String {
    format!("skips {count} {}", if count == 1 { "row that fails" } else { "rows that fail" })
}
