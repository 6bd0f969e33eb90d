//! Frees space on a full disk, and tells the statements that cannot do so what can.

use std::sync::Arc;

use rainstorm_core::connector::maintenance::{Maintenance, Outcome};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::{Error, ErrorKind};
use rainstorm_planner::steps::Step;
use rainstorm_planner::write::{WriteKind, WritePlan};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_sdfs::using_reserve;
use rainstorm_timeline::{Definition, stored_bytes};

use super::Scripts;
use crate::events::{Events, Stop, send};
use crate::own_thread::on_own_thread;
use crate::sql_state;

/// The removed rows of a table are expected to need this many times its stored size.
const STAGING_RATIO: u64 = 4;

impl Scripts {
    /// Runs a statement on the stored data of a table.
    pub(super) async fn maintain_table(
        &self,
        table: &SinkSpec,
        operation: Maintenance,
    ) -> Result<Outcome, Error> {
        let sink = self.runner.timeline().sink(table, &self.node.connectors)?;
        on_own_thread(async move { sink.maintain(&operation).await }).await
    }

    /// Runs TRUNCATE or DROP PARTITION. If the disks have no room for the removed rows, it keeps them
    /// neither for running queries nor for views, subscribers or a history.
    pub(super) async fn remove_rows(
        &self,
        table: &SinkSpec,
        mut operation: Maintenance,
        events: &Events,
    ) -> Result<Outcome, Stop> {
        let url = path_of(table);
        if !self.lacks_room(url, 0).await {
            let bytes = self.staged_bytes(url);
            match self.maintain_table(table, operation.clone()).await {
                Err(error) if is_of_storage(&error) && self.lacks_room(url, bytes).await => {}
                outcome => return Ok(outcome?),
            }
            // The failed attempt may have removed the files.
            if let Maintenance::DropPartitions { if_exists, .. } = &mut operation {
                *if_exists = true;
            }
        }
        let timeline = self.runner.timeline();
        let sink = timeline.sink(&without_grace_period(table), &self.node.connectors)?;
        let outcome = on_own_thread(using_reserve(async move { sink.maintain(&operation).await }));
        let outcome = outcome.await?;
        if timeline.if_open().is_some_and(|timeline| timeline.has_history(url)) {
            let name = &table.table;
            let warning = format!("the history of '{name}' starts again, because the disk is full");
            send(events, Event::Warning(warning)).await?;
        }
        Ok(outcome)
    }

    /// Returns the result of deleting rows of some tables. If a full disk may have caused its error, that
    /// error names TRUNCATE.
    pub(super) async fn with_remedy<T>(
        &self,
        tables: &[Arc<Definition>],
        result: Result<T, Stop>,
    ) -> Result<T, Stop> {
        let mut failed = match result {
            Err(Stop::Failed(failed)) if failed.sql_state == sql_state::SYSTEM_ERROR => failed,
            other => return other,
        };
        if let Some(table) = tables.first()
            && self.lacks_room(table.url(), self.staged_bytes(table.url())).await
        {
            failed.message = format!(
                "{}; DELETE needs disk space for the rows that it removes: to free space, run \
                 TRUNCATE {} outside a transaction, which removes all rows",
                failed.message, table.name
            );
        }
        Err(Stop::Failed(failed))
    }

    /// Returns whether a table is in SDFS, and a node's disk has no room for this many bytes.
    async fn lacks_room(&self, url: &str, bytes: u64) -> bool {
        match &self.node.records {
            Some(sdfs) if url.starts_with("sdfs:") => Box::pin(sdfs.lacks_room_for(bytes)).await,
            _ => false,
        }
    }

    /// Estimates the space that the removal of all rows of a table needs.
    fn staged_bytes(&self, url: &str) -> u64 {
        let rows = self.runner.timeline().if_open().and_then(|timeline| timeline.latest(url).ok());
        rows.map_or(0, |rows| STAGING_RATIO * stored_bytes(&rows))
    }
}

/// Returns the tables from which a statement deletes rows.
pub(super) fn deleted_from(plan: &WritePlan) -> Vec<Arc<Definition>> {
    let deletions = plan.writes().filter(|write| write.kind == WriteKind::Delete);
    deletions.map(|write| Arc::clone(&write.table)).collect()
}

/// Returns the tables from which a script deletes rows.
pub(super) fn deleted_by(steps: &[Step]) -> Vec<Arc<Definition>> {
    let of_step = |step: &Step| match step {
        Step::Write(plan) => deleted_from(plan),
        _ => Vec::new(),
    };
    steps.iter().flat_map(of_step).collect()
}

fn is_of_storage(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable)
}

fn path_of(table: &SinkSpec) -> &str {
    let SinkTarget::Connector { options, .. } = &table.target else { return "" };
    options.get("path").map_or("", String::as_str)
}

/// Returns a table whose removed files are deleted at once, although running queries may need them.
fn without_grace_period(table: &SinkSpec) -> SinkSpec {
    let mut table = table.clone();
    if let SinkTarget::Connector { options, .. } = &mut table.target {
        options.insert("compaction.grace-period".to_owned(), "0 s".to_owned());
    }
    table
}
