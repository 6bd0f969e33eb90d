//! Tells a client where the results of its script go, and what their directories already hold.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::results::{Announcement, Announcements, Contents, Description};
use rainstorm_filesystem::earlier_rows::EarlierRows;
use rainstorm_planner::steps::Step;
use rainstorm_planner::users::Role;
use rainstorm_proto::client::execute_event::Event;

use super::ScriptRun;
use crate::events::{Events, Stop, send};
use crate::inference::ADVICE_TIMEOUT;

/// Begins a message that the command line shows even where it hides those such as `CREATE TABLE`.
pub const NOTE: &str = "note: ";

/// The connectors whose rows are stored nowhere.
const WITHOUT_RESULTS: [&str; 2] = ["print", "blackhole"];

/// A directory that a job writes.
struct Directory<'a> {
    table: &'a str,
    url: &'a str,
    options: &'a BTreeMap<String, String>,
    description: Description,
    overwrites: bool,
}

impl<'a> Directory<'a> {
    fn of(sink: &'a SinkSpec) -> Option<Self> {
        let SinkTarget::Connector { options, overwrite, .. } = &sink.target else { return None };
        Some(Self {
            table: &sink.table,
            url: options.get("path")?.trim_end_matches('/'),
            options,
            description: Description::of_sink(options)?,
            overwrites: *overwrite,
        })
    }
}

impl ScriptRun {
    /// Sends the notes and warnings about the script's results. Their readers are told to wait for as
    /// long as the returned announcements live.
    pub(super) async fn announce_results(
        &self,
        steps: &[Step],
        events: &Events,
    ) -> Result<Vec<Arc<Announcement>>, Stop> {
        let registry = self.scripts.node.connectors.storage.extension::<Announcements>();
        let has_client = !self.is_resumed && !self.is_view;
        let mut announcements = Vec::new();
        let mut notes = BTreeSet::new();
        // The directories that an earlier step writes or empties.
        let mut changed = BTreeSet::new();
        let mut job_ids = self.job_ids.iter();
        for step in steps {
            if let Step::Maintain(
                sink,
                Maintenance::Truncate | Maintenance::DropPartitions { .. },
            ) = step
            {
                changed.extend(Directory::of(sink).map(|directory| directory.url));
            }
            let Step::Job(plan) = step else { continue };
            let Some(job) = job_ids.next() else { break };
            for sink in plan.graph.stages.iter().filter_map(|stage| stage.sink.as_ref()) {
                let directory = Directory::of(sink);
                let note = self.destination(sink, directory.as_ref()).filter(|_| has_client);
                if let Some(note) = note.filter(|note| notes.insert(note.clone())) {
                    send(events, Event::Message(note)).await?;
                }
                let Some(directory) = directory else { continue };
                let contents = Contents::new(job.as_str(), directory.description.clone());
                announcements.extend(registry.map(|all| all.announce(directory.url, contents)));
                if changed.insert(directory.url) && has_client && !directory.overwrites {
                    self.warn_of_earlier_rows(&directory, events).await?;
                }
            }
        }
        Ok(announcements)
    }

    /// Returns whether it is a file that `run` or `submit` has sent.
    fn is_file(&self) -> bool {
        self.session.name.is_empty() && (self.named || self.detached)
    }

    /// Names a directory. Only admins may know paths.
    fn place(&self, directory: &Directory<'_>) -> String {
        if self.session.user.as_ref().is_some_and(|user| user.role != Role::Admin) {
            return format!("table {}", directory.table);
        }
        directory.url.strip_prefix("file://").unwrap_or(directory.url).to_owned()
    }

    fn destination(&self, sink: &SinkSpec, directory: Option<&Directory<'_>>) -> Option<String> {
        let SinkTarget::Connector { connector, .. } = &sink.target else { return None };
        if !self.is_file() || WITHOUT_RESULTS.contains(&connector.as_str()) {
            return None;
        }
        let place =
            directory.map_or_else(|| format!("table {}", sink.table), |known| self.place(known));
        Some(format!("{NOTE}results go to {place}"))
    }

    async fn warn_of_earlier_rows(
        &self,
        directory: &Directory<'_>,
        events: &Events,
    ) -> Result<(), Stop> {
        let Directory { table, options, description, .. } = directory;
        let node = &self.scripts.node;
        // The job reports any error.
        let earlier = tokio::select! {
            found = EarlierRows::find(&node.connectors.storage, options, description) => found.ok().flatten(),
            () = node.clock.sleep(ADVICE_TIMEOUT) => None,
        };
        let Some(EarlierRows { rows, job, difference }) = earlier else { return Ok(()) };
        let is_created = self.created.iter().any(|created| created.table.name == *table);
        let is_new_run =
            (self.is_file() || is_created) && self.restore.is_none() && self.from.is_none();
        let consequence = match difference {
            Some((before, now)) => format!(" with {before}, and this run adds files with {now}"),
            None if is_new_run => ", and this run adds to them".to_owned(),
            None => return Ok(()),
        };
        let amount = match rows {
            Some(1) => "1 row".to_owned(),
            Some(rows) => format!("{rows} rows"),
            None => "rows".to_owned(),
        };
        let origin = job.filter(|_| self.is_file()).map_or_default(|job| format!(" of job {job}"));
        let remedy = if is_created {
            "use CREATE OR REPLACE TABLE".to_owned()
        } else {
            format!("use INSERT OVERWRITE, or run TRUNCATE TABLE {table} first")
        };
        let place = self.place(directory);
        let text =
            format!("{place} already has {amount}{origin}{consequence}; to replace them, {remedy}");
        send(events, Event::Warning(text)).await
    }
}
