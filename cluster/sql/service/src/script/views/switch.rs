//! Builds the materialized views of a [`Switch`] beside the present ones, and commits it.
//!
//! Each new version is a transient draft. Its job and its reconciler use the *staged* catalog, in which the
//! final names already mean the new definitions. A failure before the commit therefore changes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rainstorm_catalog::{Catalog, Draft, Namespace, TableDefinition, possible_dependents};
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::build::State;
use rainstorm_planner::{Audience, Switch};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::{Timeline, WithCatalog};

use super::drafts::Drafting;
use super::seed::Basis;
use super::{dropped, hand_over};
use crate::events::{Events, Stop, send};
use crate::script::Scripts;
use crate::view_estimate::newest;

/// How often the ticks of views are checked while they are awaited.
const TICK_INTERVAL: Duration = Duration::from_millis(1);

/// How long a switch waits for the views that continue.
const READERS_TIMEOUT: Duration = Duration::from_secs(10);

/// A materialized view that a switch builds.
#[derive(Debug, Clone)]
pub struct NewVersion {
    /// The definition, with its final name and without a served build.
    pub view: Arc<TableDefinition>,
    /// The view whose state it takes over where it can.
    pub original: Option<Arc<TableDefinition>>,
    /// KEEP STATE.
    pub keeps_state: bool,
}

/// The expected effect of building a [`NewVersion`].
#[derive(Debug)]
pub struct Preview {
    /// Whether it reads no input from the beginning.
    pub is_state_kept: bool,
    /// Lines that say what is kept and what is read again.
    pub lines: Vec<String>,
    /// Why it cannot take over from its original, if it cannot.
    pub refusal: Option<String>,
    /// The tables that it reads from the beginning, each with its present number of rows if that is known.
    pub reads: Vec<(String, Option<u64>)>,
}

impl NewVersion {
    fn draft(&self) -> Arc<TableDefinition> {
        let name = format!("{} (replacement)", self.view.name);
        let mut draft = TableDefinition { name, ..(*self.view).clone() };
        draft.set_draft(Some(&Draft::of_switch()));
        Arc::new(draft)
    }

    fn basis<'a>(&'a self, staged: &'a Catalog) -> Basis<'a> {
        Basis { catalog: staged, original: self.original.as_ref() }
    }

    fn id(&self) -> &str {
        self.view.view_id().unwrap_or_default()
    }
}

impl Scripts {
    pub(in crate::script) async fn preview(
        &self,
        staged: &Catalog,
        version: &NewVersion,
    ) -> Result<Preview, Stop> {
        let timeline = self.timeline().await?;
        let draft = version.draft();
        let start =
            self.pipelines.start_of(&timeline, &draft, version.basis(staged), version.keeps_state);
        let start = Box::pin(start).await?;
        let all = || {
            let inputs = draft.materialization().into_iter().flat_map(|record| record.relations);
            inputs.filter(|name| staged.exact_table(name).is_some()).collect()
        };
        let unread = start.unread.clone().filter(|_| start.refusal.is_none());
        let is_state_kept = unread.as_ref().is_some_and(Vec::is_empty);
        let shared = &self.planner.catalog.snapshot().await?.catalog;
        let mut reads = Vec::new();
        for name in unread.unwrap_or_else(all).into_iter().collect::<BTreeSet<_>>() {
            let mut rows = None;
            if let Some(relation) = shared.exact_table(&name).and_then(|table| table.managed())
                && let Ok(Some(stored)) = newest(&timeline, relation).await
                && let Ok((_, count)) =
                    stored.sample(&stored.relation.schema, &self.node.connectors).await
            {
                rows = Some(count);
            }
            reads.push((name, rows));
        }
        let needs_joins = start.needs_stored_joins.map(|_| {
            "KEEP STATE needs the rows of its joins, which it does not store; replace it with \
             CREATE OR REPLACE … KEEP STATE instead"
                .to_owned()
        });
        let lines = start.lines.into_iter().chain(start.warning).collect();
        Ok(Preview { is_state_kept, lines, refusal: start.refusal.or(needs_joins), reads })
    }

    /// Builds the new versions in their order, and then commits the switch, which was planned on `base`.
    pub(in crate::script) async fn switch(
        &self,
        [base, staged]: [&Catalog; 2],
        switch: &Switch,
        versions: &[NewVersion],
        events: &Events,
    ) -> Result<(), Stop> {
        let pipelines = &self.pipelines;
        let staged = Arc::new(staged.clone());
        let records = versions.iter().filter_map(|version| version.view.materialization());
        let _drafting: Vec<_> = records
            .map(|record| Drafting::new(pipelines, &record, Some(Arc::clone(&staged))))
            .collect();
        let prepare = async {
            for version in versions {
                let draft = version.draft();
                send(events, Event::Message(format!("building {}", version.view.name))).await?;
                pipelines.add_transient(&draft).await?;
                let basis = Some(version.basis(&staged));
                let audience = Audience::default();
                Box::pin(pipelines.seed_and_build(
                    &draft,
                    basis,
                    version.keeps_state,
                    &audience,
                    events,
                ))
                .await?;
            }
            let removed = switch.removed.iter().filter_map(|(_, name)| base.exact_table(name));
            let removed = removed.filter_map(|view| view.view_id().map(str::to_owned)).collect();
            self.deliver_before_removal(&removed, events).await
        };
        let prepared = tokio::select! {
            prepared = Box::pin(prepare) => prepared,
            () = events.closed() => Err(Stop::Disconnected),
        };
        let done = match prepared {
            Ok(()) => {
                Box::pin(self.commit_switch(base, switch, versions)).await.map_err(Stop::from)
            }
            failed => failed,
        };
        for version in versions.iter().rev().filter(|_| done.is_err()) {
            // Its reconciler repeats this if it fails.
            let _ = pipelines.discard_draft(version.id()).await;
        }
        done
    }

    async fn commit_switch(
        &self,
        base: &Catalog,
        switch: &Switch,
        versions: &[NewVersion],
    ) -> Result<()> {
        let timeline = self.timeline().await?;
        loop {
            let snapshot = self.planner.catalog.snapshot().await?;
            check_unchanged(base, &snapshot.catalog, switch, versions)?;
            let mut catalog = snapshot.catalog.clone();
            let mut built = Vec::new();
            for version in versions {
                let name = &version.view.name;
                let draft = catalog.view_with_id(version.id()).ok_or_else(|| dropped(name))?;
                let rebuilt = draft.predecessor().map(|_| "has been rebuilt".to_owned());
                if let Some(why) =
                    self.pipelines.why_not_current(draft, &Audience::default()).or(rebuilt)
                {
                    return Err(Error::Invalid(format!("the new version of '{name}' {why}")));
                }
                let mut view = TableDefinition { name: name.clone(), ..(**draft).clone() };
                view.set_draft(None);
                built.push(Arc::new(view));
                catalog.remove_exact_relation(&draft.name.clone());
                if let Some(original) = catalog.exact_table(name) {
                    hand_over(&timeline, original).await?;
                }
            }
            let complete = Switch { built, ..switch.clone() };
            let switched =
                self.planner.call(move |planner| planner.switch(&catalog, &complete)?.checked());
            let catalog = switched.await?.map_err(|error| Error::Invalid(error.message))?;
            let successions = versions.iter().filter_map(|version| {
                let view = catalog.exact_table(&version.view.name)?;
                view.predecessor().zip(view.options.get("path").cloned())
            });
            let others =
                WithCatalog { successions: successions.collect(), ..WithCatalog::default() };
            if self.planner.catalog.commit_with(&snapshot, &catalog, others).await? {
                self.follow_indexes(&snapshot.catalog, &catalog);
                Box::pin(self.await_replicas()).await;
                Box::pin(await_readers(&timeline, &catalog, versions)).await;
                return Ok(());
            }
        }
    }

    /// Gives each running view a tick, and waits until it is complete. The view has then acted on the present
    /// time and on the options of its tables.
    pub(in crate::script) async fn tick_views(&self) -> Result<()> {
        let timeline = self.timeline().await?;
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        for (view, record) in catalog.materialized_views() {
            let Some(build) = self.pipelines.views.newest(&record) else { continue };
            let is_running = || {
                build.state() == State::Active
                    && !self.pipelines.is_out_of_service(&view.name, catalog, timeline.now())
            };
            while is_running() && !timeline.request_tick(&build.url) {
                self.node.clock.sleep(TICK_INTERVAL).await;
            }
            while is_running() && timeline.is_ticking(&build.url) {
                self.node.clock.sleep(TICK_INTERVAL).await;
            }
        }
        Ok(())
    }
}

/// Lets the views that continue over the new versions take the difference at once, whatever their freshness.
async fn await_readers(timeline: &Arc<Timeline>, catalog: &Catalog, versions: &[NewVersion]) {
    let names =
        versions.iter().flat_map(|version| possible_dependents(&[catalog], &version.view.name));
    let names: BTreeSet<_> = names.collect();
    let views = names.into_iter().filter_map(|name| catalog.exact_table(name));
    let now = timeline.now();
    let reads = views
        .filter(|view| view.is_materialized_view() && !view.is_sink())
        .filter_map(|view| view.managed());
    // A view that is down or slow tells its own readers.
    join_all(
        reads.map(|view| async move { timeline.read(&[view], now, READERS_TIMEOUT).await.is_ok() }),
    )
    .await;
}

/// Fails if another statement has changed an object that a switch replaces, or that its new versions use.
fn check_unchanged(
    base: &Catalog,
    now: &Catalog,
    switch: &Switch,
    versions: &[NewVersion],
) -> Result<()> {
    let records: Vec<_> = versions.iter().filter_map(|version| version.view.view()).collect();
    let used = records.iter().flat_map(|view| {
        let relations = view.record.relations.iter().map(|name| (Namespace::Relation, &**name));
        relations.chain(view.record.functions.iter().map(|name| (Namespace::Function, &**name)))
    });
    let has_changed = |(namespace, name): &(Namespace, &str)| match namespace {
        Namespace::Function => base.function(name) != now.function(name),
        _ => base.exact_relation(name) != now.exact_relation(name),
    };
    match switch.names().chain(used).find(has_changed) {
        None => Ok(()),
        Some((_, name)) => Err(Error::Invalid(format!(
            "'{name}' has changed while the new views were built, so they are discarded; try again"
        ))),
    }
}
