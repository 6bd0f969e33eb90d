//! Gives the errors of sources and of their tables to the [stored statuses](crate::script::pipelines).

use std::collections::BTreeSet;
use std::sync::Arc;

use rainstorm_catalog::{Catalog, Namespace};
use rainstorm_pipelines::source::{Connection, Progress};
use rainstorm_pipelines::status::{self, ErrorState, LastError, Warning};

use super::SourceFault;
use super::status::{Source, Status};
use crate::script::pipelines::Pipelines;

impl Pipelines {
    /// Notes the errors of a source for as long as it has a mirror.
    pub(super) fn watch_source(self: &Arc<Self>, source: &Arc<Source>) {
        let (pipelines, id) = (Arc::clone(self), source.id.clone());
        let mut reports = source.status.subscribe();
        self.spawn(async move {
            let mut warned = BTreeSet::new();
            while reports.changed().await.is_ok() {
                let Ok(snapshot) = pipelines.planner.catalog.snapshot().await else { continue };
                let status = reports.borrow_and_update().clone();
                pipelines.note_source(&id, &status, &snapshot.catalog, &mut warned);
            }
        });
    }

    /// Notes a report of a mirror. `warned` has the faults of its tables at the last report.
    fn note_source(
        &self,
        id: &str,
        status: &Status,
        catalog: &Catalog,
        warned: &mut BTreeSet<String>,
    ) {
        let own = catalog.source_with_id(id);
        let Some(object) = own.and_then(|own| catalog.id(Namespace::Relation, own.entry())) else {
            return;
        };
        let at_ms = self.node.clock.now_ms();
        let fail = |state, cause: &String| {
            let (message, owner) = (cause.clone(), id.to_owned());
            let error = LastError { state, message, at_ms, owner, checkpoint: 0 };
            self.statuses.change(object, |status| status.fail(error));
        };
        match &status.connection {
            Connection::Connecting | Connection::Beginning => {}
            Connection::Following => self.statuses.change(object, status::Status::resolve),
            Connection::Waiting(cause) => fail(ErrorState::Waiting, cause),
            Connection::Failed(cause) => fail(ErrorState::Failed, cause),
        }
        let faults: BTreeSet<_> =
            faults_of_tables(id, status, catalog).chain(rounded_columns(id, catalog)).collect();
        for message in faults.difference(warned).cloned() {
            let warning = Warning { message, count: None, at_ms };
            self.statuses.change(object, |status| status.warn(warning));
        }
        *warned = faults;
    }

    /// Returns the last report of a source's mirror. Until this leader has reached the database or failed
    /// to, it has the error of the earlier leader.
    pub(super) async fn source_status(
        &self,
        own: &rainstorm_catalog::SourceDefinition,
        catalog: &Catalog,
    ) -> Status {
        let id = &own.record.id;
        let mut status = self.sources.status(id, Status::clone).unwrap_or_default();
        if status.connection == Connection::Connecting
            && let Some(object) = catalog.id(Namespace::Relation, own.entry())
            && let Some(error) = self.statuses.get(object).await.inherited_error(id, 0)
        {
            status.connection = match error.state {
                ErrorState::Waiting => Connection::Waiting(error.message.clone()),
                _ => Connection::Failed(error.message.clone()),
            };
        }
        status
    }
}

/// Describes each column of a source that has a rounded value.
fn rounded_columns<'a>(id: &'a str, catalog: &'a Catalog) -> impl Iterator<Item = String> {
    catalog.tables_of_source(id).flat_map(|table| {
        table.attributes.obstacles.rounded.iter().map(|(id, value)| {
            let column = table.name_of(id);
            format!(
                "column '{column}' of '{}' has values such as '{value}', which are rounded to 18 places; \
                 to prevent that, set 'column-types' or 'on-error' with ALTER SOURCE … ALTER TABLE … SET",
                table.name
            )
        })
    })
}

/// Describes each table of a source that has stopped, waits for a cause of its own, or has misfits.
pub(super) fn faults_of_tables<'a>(
    id: &'a str,
    status: &'a Status,
    catalog: &'a Catalog,
) -> impl Iterator<Item = String> {
    catalog.tables_of_source(id).flat_map(|table| {
        let progress = |number| status.tables.get(&(table.generation()?.table, number?));
        let [served, newest] =
            [table.generation().map(|id| id.number), table.mirror().map(|mirror| mirror.newest)];
        let fault = match (progress(newest), progress(served)) {
            (Some(Progress::Stopped(cause)), _) => Some(SourceFault::Stopped(cause.clone())),
            (Some(Progress::Waiting(cause)), _) => Some(SourceFault::Waiting(cause.clone())),
            (_, Some(Progress::Stopped(cause))) => Some(SourceFault::Recopying(cause.clone())),
            _ => None,
        };
        let misfits = table.attributes.obstacles.misfits.iter();
        let misfits = misfits
            .map(|(id, text)| format!("column '{}' of '{}' {text}", table.name_of(id), table.name));
        fault.map(|fault| format!("table '{}' {fault}", table.name)).into_iter().chain(misfits)
    })
}
