//! The rows of `rainstorm.pipelines`.

use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{Namespace, Relation};
use rainstorm_core::Result;
use rainstorm_pipelines::status::{Verification, Warning};

use super::Pipelines;

/// The state, the errors and the warnings of a materialized view, a sink or a source.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PipelineReport {
    /// Its name.
    pub name: String,
    /// `materialized view`, `sink` or `source`.
    pub kind: &'static str,
    /// One of the states of its kind.
    pub state: &'static str,
    /// Why it does not follow its input now.
    pub error: Option<String>,
    /// The time and the text of its last error, even if that has been resolved.
    pub last_error: Option<(TimestampMs, String)>,
    /// The times and the texts of its recent warnings, oldest first.
    pub warnings: Vec<(TimestampMs, String)>,
    /// The result of its last VERIFY.
    pub verification: Option<Verification>,
}

impl Pipelines {
    /// Returns the last VERIFY of each pipeline that has had one, with its name and its kind.
    pub(crate) async fn verifications(&self) -> Result<Vec<(String, &'static str, Verification)>> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let mut verifications = Vec::new();
        for relation in catalog.relations().collect::<Vec<_>>() {
            let (name, kind) = match (relation, relation.table()) {
                (Relation::Source(source), _) => (source.name(), "source"),
                (_, Some(view)) if view.is_materialized_view() => {
                    (&*view.name, view.kind_of_view())
                }
                _ => continue,
            };
            let Some(object) = catalog.id(Namespace::Relation, relation.name()) else { continue };
            let Some(last) = self.statuses.get(object).await.verification() else { continue };
            verifications.push((name.to_owned(), kind, last));
        }
        Ok(verifications)
    }

    /// Describes all pipelines, sorted by name.
    pub(crate) async fn reports(&self) -> Result<Vec<PipelineReport>> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let unreadable = catalog.unreadable().filter(|object| object.is_materialized_view);
        let mut reports: Vec<_> = unreadable
            .map(|view| PipelineReport {
                name: view.name.clone(),
                kind: "materialized view",
                state: "failed",
                error: Some(view.reason.clone()),
                last_error: None,
                warnings: Vec::new(),
                verification: None,
            })
            .collect();
        for relation in catalog.relations().collect::<Vec<_>>() {
            let (name, kind, state, error) = if let Some(table) = relation.table()
                && let Some(record) = table.materialization()
            {
                let view = self.status_with_inputs(&table.name, &record, catalog).await;
                (view.name, table.kind_of_view(), view.state, view.error)
            } else if let Relation::Source(source) = relation
                && let Some(health) = self.health_of(source, catalog).await
            {
                (health.name, "source", health.state, health.error)
            } else {
                continue;
            };
            let Some(object) = catalog.id(Namespace::Relation, relation.name()) else { continue };
            let status = self.statuses.get(object).await;
            let last_error = status.last_error().map(|last| (last.at_ms, last.message.clone()));
            let warnings = status.warnings().iter().map(described).collect();
            reports.push(PipelineReport {
                name,
                kind,
                state,
                error,
                last_error,
                warnings,
                verification: status.verification(),
            });
        }
        reports.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(reports)
    }
}

fn described(Warning { message, count, at_ms }: &Warning) -> (TimestampMs, String) {
    let count = count.map_or_default(|count| format!(" ({count} so far)"));
    (*at_ms, format!("{message}{count}"))
}
