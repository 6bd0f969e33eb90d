//! Notices that the table of a sink has been created again, swapped or restored, and writes its rows again.
//!
//! The catalog records which table has all rows of a sink. The record changes only after the repair, so
//! another leader repeats a repair that was interrupted.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_base::ids::unique_id;
use rainstorm_base::time::Instant;
use rainstorm_catalog::{Catalog, Namespace, TableDefinition, TargetInstance, relation_sql};
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::status::{Verdict, Warning};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::execute_event::Event;
use tokio::sync::mpsc;

use super::sharing::Target;
use crate::script::Scripts;

/// The variable of a request whose repair deletes nothing, and adds rows without a key only if the table has no others.
pub(in crate::script) const HEALING_VARIABLE: &str = "repair of a replaced table";
/// How often the table of a sink is inspected if the sink has written to it, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_secs(3);
const IDLE_INTERVAL: Duration = Duration::from_mins(1);
const REPLACED: &str = "its table has been created again, swapped or restored, and may lack rows";
const REFILLED: &str =
    "the missing rows have been written to its table again; none has been deleted";
const STILL_DIFFERS: &str =
    "its table still differs from its relation; VERIFY SINK shows how, and REPAIR corrects that";

/// The last inspection of a sink's table.
struct Inspection {
    at: Instant,
    /// The number of the sink's last checkpoint then.
    checkpoint: Option<u64>,
}

/// Returns whether a sink runs, and has a table that can be replaced unnoticed. One in a catalog has its own checks.
fn is_watched(sink: &TableDefinition) -> bool {
    let is_running =
        sink.view().is_some_and(|view| view.record.served.is_some() && !view.record.is_suspended);
    is_running
        && sink.is_sink()
        && sink.sink_verification().is_some()
        && !sink.is_sink_into_catalog()
}

impl Scripts {
    /// Inspects the tables of all sinks from time to time.
    pub(crate) async fn heal_sinks(self: Arc<Self>) {
        let clock = &self.node.clock;
        let mut last = BTreeMap::<String, Inspection>::new();
        let mut changes = self.planner.catalog.changes();
        loop {
            changes.mark_unchanged();
            let Ok(snapshot) = self.planner.catalog.snapshot().await else {
                clock.sleep(IDLE_INTERVAL).await;
                continue;
            };
            let sinks: Vec<_> =
                snapshot.catalog.tables().filter(|table| is_watched(table)).cloned().collect();
            drop(snapshot);
            last.retain(|name, _| sinks.iter().any(|sink| sink.name == *name));
            if sinks.is_empty() && changes.changed().await.is_err() {
                return;
            }
            for sink in sinks {
                let timeline = self.runner.timeline().if_open();
                let checkpoint = timeline
                    .zip(sink.managed())
                    .and_then(|(timeline, own)| timeline.checkpoint(own.url()));
                let now = Inspection {
                    at: clock.instant(),
                    checkpoint: checkpoint.map(|last| last.number),
                };
                let is_due = |last: &Inspection| {
                    last.checkpoint != now.checkpoint || now.at.since(last.at) >= IDLE_INTERVAL
                };
                if last.get(&sink.name).is_none_or(is_due) {
                    last.insert(sink.name.clone(), now);
                    if let Err(error) = self.inspect_target(&sink).boxed().await {
                        tracing::warn!(sink = sink.name, %error, "cannot repair the table of a sink yet");
                    }
                }
            }
            clock.sleep(BUSY_INTERVAL).await;
        }
    }

    /// Records the table of a sink that has just been built, before anyone can replace it.
    pub(in crate::script) async fn record_target(&self, id: &str) {
        let Ok(snapshot) = self.planner.catalog.snapshot().await else { return };
        let is_new = |sink: &&Arc<TableDefinition>| {
            sink.sink_target().is_some_and(|target| target.instance.is_none())
        };
        let sink = snapshot.catalog.view_with_id(id).filter(|sink| is_watched(sink)).filter(is_new);
        if let Some(sink) = sink
            && let Some(found) = self
                .instance_of(sink)
                .await
                .filter(|found| !found.ids.is_empty() || found.history.is_some())
            && let Err(error) = self.record_instance(sink, &found).await
        {
            tracing::warn!(sink = sink.name, %error, "cannot record the table of a sink yet");
        }
    }

    /// Returns `None` if the server does not tell, or cannot be reached. The job of the sink reports the latter.
    async fn instance_of(&self, sink: &TableDefinition) -> Option<TargetInstance> {
        let facts = Target::of(sink)?.inspect(&self.node.connectors).boxed().await.ok()?;
        if let Some(table) = &facts.cascades_to {
            self.warn_of_cascade(sink, table).await;
        }
        Some(TargetInstance { ids: facts.ids, history: facts.history })
    }

    /// Warns if a sink's deletions cascade to the table of another sink, and do not wait for that.
    async fn warn_of_cascade(&self, sink: &TableDefinition, table: &str) -> Option<()> {
        let catalog = &self.planner.catalog.snapshot().await.ok()?.catalog;
        let (own, verification) = sink.sink_target().zip(sink.sink_verification())?;
        let is_harmed = |other: &&Arc<TableDefinition>| {
            let target = other.sink_target().filter(|target| target.connector == own.connector);
            target.is_some_and(|target| {
                verification.cascades_unordered(&own.options, table, &target.options)
            })
        };
        let other = catalog.tables().find(is_harmed)?;
        let message = format!(
            "its deletions cascade to {table}, and can remove rows that sink '{}' keeps; give both sinks \
             'sink.delivery-guarantee' = 'exactly-once', or drop the action of the foreign key",
            other.name
        );
        self.warn_of_sink(catalog.id(Namespace::Relation, &sink.name)?, &message);
        Some(())
    }

    fn warn_of_sink(&self, object: u64, message: &str) {
        let warning =
            Warning { message: message.to_owned(), count: None, at_ms: self.node.clock.now_ms() };
        self.pipelines.statuses.change(object, |status| status.warn(warning));
    }

    async fn inspect_target(self: &Arc<Self>, sink: &TableDefinition) -> Result<()> {
        let known = sink.sink_target().and_then(|target| target.instance);
        let Some(found) =
            self.instance_of(sink).await.filter(|found| known.as_ref() != Some(found))
        else {
            return Ok(());
        };
        if known.is_some_and(|known| known.is_replaced_by(&found)) {
            self.heal(&sink.name).boxed().await?;
        } else if found.ids.is_empty() && found.history.is_none() {
            return Ok(());
        }
        self.record_instance(sink, &found).await
    }

    async fn record_instance(&self, sink: &TableDefinition, found: &TargetInstance) -> Result<()> {
        // A master of that release could not read the definition.
        if self.planner.members.has_release("0.4") {
            return Ok(());
        }
        let record = |mut catalog: Catalog| {
            if let Some(mut table) = sink.view_id().and_then(|id| catalog.view_with_id(id)).cloned()
                && let Some(mut target) = table.sink_target()
            {
                target.instance = Some(found.clone());
                Arc::make_mut(&mut table).set_sink_target(&target);
                catalog.put_table(table);
            }
            ready(Ok(catalog))
        };
        self.planner.change_catalog(record).await
    }

    async fn heal(self: &Arc<Self>, sink: &str) -> Result<()> {
        let snapshot = self.planner.catalog.snapshot().await?;
        let Some(object) = snapshot.catalog.id(Namespace::Relation, sink) else { return Ok(()) };
        let statuses = &self.pipelines.statuses;
        let warn = |message: &str| {
            tracing::warn!(sink, "{message}");
            self.warn_of_sink(object, message);
        };
        warn(REPLACED);
        let text = format!("VERIFY SINK {} REPAIR", relation_sql(sink));
        let variables = [(HEALING_VARIABLE.to_owned(), String::new())].into();
        let request = ExecuteRequest {
            text,
            variables,
            session: unique_id().to_string(),
            ..ExecuteRequest::default()
        };
        let (events, mut unread) = mpsc::channel(1);
        rainstorm_base::spawn(Arc::clone(self).execute(request, None, events));
        while let Some(event) = unread.recv().await {
            if let Some(Event::Failed(failed)) = event.ok().and_then(|event| event.event) {
                return Err(Error::Invalid(failed.message));
            }
        }
        match statuses.get(object).await.verification().map(|found| found.verdict) {
            Some(Verdict::Equal | Verdict::Repaired) => warn(REFILLED),
            _ => warn(STILL_DIFFERS),
        }
        Ok(())
    }
}
