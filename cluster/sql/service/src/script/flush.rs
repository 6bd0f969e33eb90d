//! FLUSH, which waits until the views have all earlier writes.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use rainstorm_catalog::Catalog;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::{Timeline, Timestamp};

use super::ScriptRun;
use super::reading::{Reader, Relations, view_behind};
use super::views::warnings::Lineage;
use crate::events::{Events, Stop, send};
use crate::session::floors::Floor;

/// How long FLUSH waits for a view before it looks whether that has been rebuilt or dropped.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);

impl ScriptRun {
    /// Runs FLUSH, perhaps only for the views of the source with an id. A view that is not running is then no
    /// error, because applications that do not read it wait in this way too.
    pub(super) async fn flush(&self, source: Option<&str>, events: &Events) -> Result<(), Stop> {
        let (scripts, mut reader) = (&self.scripts, self.session.reader());
        let timeline = scripts.timeline().await?;
        reader.floor.raise(timeline.confirmed_now().await?);
        let fails_if_behind = std::mem::replace(&mut reader.settings.fails_if_behind, false);
        (reader.settings.is_strict, reader.settings.timeout) = (false, FLUSH_INTERVAL);
        let (floor, catalog) = (reader.floor.get(), scripts.planner.catalog.snapshot().await?);
        let served = catalog.catalog.materialized_views().filter(|(view, it)| {
            it.served.is_some()
                && view.draft().is_none_or(|it| !it.is_transient)
                && !view.notifies()
                && source.is_none_or(|source| reads_source(&view.name, source, &catalog.catalog))
        });
        let names: Vec<_> = served.map(|(view, _)| view.name.as_str()).collect();
        let waits =
            names.iter().map(|name| scripts.relations.await_view(&timeline, name, floor, &reader));
        for warning in try_join_all(waits).await?.into_iter().flatten() {
            if fails_if_behind && source.is_none() {
                return Err(view_behind(&warning));
            }
            send(events, Event::Warning(warning)).await?;
        }
        Box::pin(scripts.await_replicas()).await;
        send(events, Event::Message("FLUSH".to_owned())).await
    }
}

fn reads_source(view: &str, source: &str, catalog: &Catalog) -> bool {
    let lineage = Lineage::of(catalog, view);
    let mut tables = lineage.followed().filter_map(|name| catalog.exact_table(name));
    tables.any(|table| table.generation().is_some_and(|generation| generation.source == source))
}

impl Relations {
    /// Waits until a view has reached a timestamp. Returns a warning if it cannot.
    async fn await_view(
        &self,
        timeline: &Arc<Timeline>,
        name: &str,
        at: Timestamp,
        reader: &Reader,
    ) -> Result<Option<String>, Stop> {
        // The views that finish first must not raise the floor of the others.
        let reader = Reader { floor: Floor::default(), ..reader.clone() };
        reader.floor.raise(at);
        loop {
            let catalog = &self.planner.catalog.snapshot().await?.catalog;
            let view = catalog.exact_table(name).filter(|view| view.is_materialized_view());
            let found = view.and_then(|view| Some((view, view.managed()?)));
            let Some((view, relation)) = found else { return Ok(None) };
            let kind = view.kind_of_view();
            let read = self.read(timeline, &[relation], &reader, false).await;
            // A new build may have other columns.
            if read.is_err()
                && self.planner.catalog.snapshot().await?.catalog.exact_table(name) != Some(view)
            {
                continue;
            }
            if read?.warning.is_none()
                && (!(view.is_sink_into_catalog() || view.is_sink_of_documents())
                    || self.pipelines.await_publication(timeline, view, at).await?)
            {
                return Ok(None);
            }
            if self.pipelines.is_out_of_service(name, catalog, at) {
                let cause = self.pipelines.refused_commit(name, catalog);
                let cause = cause.map(|cause| format!(": {}", reader.quoting.cause(cause)));
                return Ok(Some(format!(
                    "{kind} '{name}' lacks some writes, because it or one of its inputs \
                     is not running{}",
                    cause.unwrap_or_default()
                )));
            }
        }
    }
}
