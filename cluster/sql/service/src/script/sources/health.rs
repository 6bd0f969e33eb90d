//! The state and the lag of each shared source, for the metrics.

use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{Catalog, SourceDefinition};
use rainstorm_core::Result;

use super::messages::faults_of_tables;
use super::status::described;
use crate::script::pipelines::Pipelines;

/// The state of a shared source.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SourceHealth {
    /// The source's name.
    pub name: String,
    /// The worst state of the source and its tables.
    pub state: &'static str,
    /// Why the source, or else one of its tables, does not follow the log.
    pub(in crate::script) error: Option<String>,
    /// The time up to which it has read all commits of its database, if that is known.
    pub complete_until_ms: Option<TimestampMs>,
}

impl SourceHealth {
    /// The values of [`state`](Self::state), from the best to the worst.
    pub const STATES: [&str; 5] = ["running", "copying", "waiting", "stopped", "failed"];
}

impl Pipelines {
    /// Describes all shared sources.
    pub(crate) async fn source_health(&self) -> Result<Vec<SourceHealth>> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let mut sources = Vec::new();
        for source in catalog.sources().collect::<Vec<_>>() {
            sources.extend(self.health_of(source, catalog).await);
        }
        Ok(sources)
    }

    pub(in crate::script) async fn health_of(
        &self,
        own: &SourceDefinition,
        catalog: &Catalog,
    ) -> Option<SourceHealth> {
        let id = own.record.id.clone();
        let source = lock(&self.sources.0).get(&id).cloned();
        let status = self.source_status(own, catalog).await;
        let (state, error, _) = described(status.connection.fault());
        let error = error.or_else(|| faults_of_tables(&id, &status, catalog).next());
        let mut states = vec![state];
        states.extend(
            catalog.tables_of_source(&id).map(|table| described(status.fault_of_newest(table)).0),
        );
        let state = SourceHealth::STATES.into_iter().rfind(|state| states.contains(state))?;
        // Until this leader has read the log, the source is as old as its stored position.
        let stored_ms = || {
            let checkpoint = self.runner.timeline().if_open()?.checkpoint(own.position()?.url())?;
            Some(checkpoint.at.ms())
        };
        let read_ms = source.and_then(|source| *lock(&source.complete_until));
        let name = own.name().to_owned();
        Some(SourceHealth { name, state, error, complete_until_ms: read_ms.or_else(stored_ms) })
    }
}
