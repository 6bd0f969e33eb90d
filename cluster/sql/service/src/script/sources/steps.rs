//! Makes a statement wait until the mirror of a source has done what the catalog asks for.

use std::future::ready;
use std::time::Duration;

use rainstorm_catalog::Catalog;
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::source::Key;
use rainstorm_proto::client::execute_event::Event;

use super::SourceFault;
use super::status::Status;
use crate::events::{Events, Stop, send};
use crate::script::ScriptRun;
use crate::script::notices::Notices;

/// How often the client is told of the progress, at most.
pub(super) const NOTICE_INTERVAL: Duration = Duration::from_millis(250);

/// What a statement still waits for.
enum Pending {
    Nothing,
    /// With the text that completes "the source …", if there is something to say.
    Something(Option<String>),
}

impl ScriptRun {
    /// Waits until each of these tables has at least this generation, or until a dropped source is gone.
    /// The mirror continues if the statement is cancelled.
    pub(in crate::script) async fn await_source(
        &self,
        id: &str,
        awaited: &[Key],
        is_new: bool,
        events: &Events,
    ) -> Result<(), Stop> {
        let (scripts, mut notices) = (&self.scripts, Notices::default());
        let (source, clock) = (scripts.pipelines.mirror(id), &scripts.node.clock);
        let (mut reports, mut changes) =
            (source.status.subscribe(), scripts.planner.catalog.changes());
        loop {
            // A stopped generation is reported only after the catalog has got its successor.
            let status = reports.borrow_and_update().clone();
            let catalog = &scripts.planner.catalog.snapshot().await?.catalog;
            if catalog.source_with_id(id).is_none() && awaited.is_empty() {
                source.removed.cancelled().await;
                return Ok(());
            }
            let reason = match pending(catalog, id, awaited, &status) {
                Ok(Pending::Nothing) => {
                    self.session.note_write();
                    return Ok(());
                }
                Ok(Pending::Something(reason)) => reason,
                Err(error) if is_new && !status.has_begun => {
                    let remove = |mut catalog: Catalog| {
                        catalog.remove_source(id);
                        ready(Ok(catalog))
                    };
                    scripts.planner.change_catalog(remove).await?;
                    return Err(error.into());
                }
                Err(error) => return Err(error.into()),
            };
            if let Some(reason) = notices.due_wait(reason, clock.instant()) {
                send(events, Event::Warning(reason)).await?;
            }
            tokio::select! {
                _ = reports.changed() => {}
                _ = changes.changed() => {}
                () = clock.sleep(NOTICE_INTERVAL) => {}
            }
        }
    }
}

fn pending(catalog: &Catalog, id: &str, awaited: &[Key], status: &Status) -> Result<Pending> {
    let gone = || Error::Invalid("the source has been dropped".to_owned());
    let own = catalog.source_with_id(id).ok_or_else(gone)?;
    let (name, definition) = (own.name(), Some(own.record.clone()));
    match status.connection.fault() {
        _ if status.definition != definition => return Ok(Pending::Something(None)),
        Some(SourceFault::Failed(cause)) => {
            return Err(Error::Invalid(format!(
                "source '{name}' cannot read its database: {cause}"
            )));
        }
        Some(fault) => return Ok(Pending::Something(Some(format!("source '{name}' {fault}")))),
        None => {}
    }
    let mut waiting = None;
    for table in catalog.tables_of_source(id) {
        let Some((served, mirror)) = table.generation().zip(table.mirror()) else { continue };
        if awaited.iter().all(|(table, least)| *table != served.table || served.number >= *least) {
            continue;
        }
        match status.fault_of((served.table, mirror.newest)) {
            Some(SourceFault::Stopped(cause)) => {
                return Err(Error::Invalid(format!(
                    "cannot copy table '{}': {cause}; source '{name}' keeps it as stopped and tries again, \
                     and its other tables continue",
                    table.name
                )));
            }
            fault => {
                let reason = fault.map(|fault| format!("table '{}' {fault}", table.name));
                waiting = Some(waiting.flatten().or(reason));
            }
        }
    }
    Ok(waiting.map_or(Pending::Nothing, Pending::Something))
}
