//! Adds, serves and removes the generations of a source's tables, as the catalog and the log ask for.
//!
//! The machine [`source::Tables`] decides. This driver gathers the facts, and performs the effects.

mod revisions;

use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{Schema, SchemaRef};
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, GenerationId, Mirror, SharedSource, TableDefinition};
use rainstorm_core::connector::upstream::{RemoteName, Subscription, Upstream};
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_pipelines::source::{self, Answer, Effect, Facts, Key, Progress, StoredGeneration};
use rainstorm_planner::Planner;
use rainstorm_timeline::Timeline;
use tokio::task::{Id, JoinSet};

use super::cascades::stop_orphans;
use super::generation::Generation;
use super::ranges::Copied;
use super::removal::delete;
use super::serving::Serving;
use super::status::{Check, Copies, Source};
use crate::script::pipelines::Pipelines;
use crate::script::views::hand_over;

/// The pause before a subscription is ended again after a transient error.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A table of the catalog that belongs to the source.
struct Wanted {
    table: Arc<TableDefinition>,
    served: u64,
    mirror: Mirror,
    /// The twin of the served generation, while VERIFY wants one.
    checked: Option<u64>,
}

/// A subscription, with a mark that the log must pass before its copy begins.
type Granted = (Subscription, Option<String>);

impl Wanted {
    fn described(&self) -> source::Wanted<RemoteName> {
        source::Wanted {
            served: self.served,
            newest: self.mirror.newest,
            remote: self.mirror.remote.clone(),
            checked: self.checked,
        }
    }
}

/// The generations of one source.
pub(super) struct Tables {
    pipelines: Arc<Pipelines>,
    timeline: Arc<Timeline>,
    upstream: Arc<dyn Upstream>,
    source: Arc<Source>,
    pub(super) serving: Serving,
    /// The definition of the source at the last reconciliation.
    definition: Option<SharedSource>,
    /// The served and the newest generation of each table.
    pub(super) generations: BTreeMap<Key, Generation>,
    machine: source::Tables<RemoteName>,
    /// At most one task, which subscribes to tables, and what it has returned.
    subscribing: JoinSet<Vec<(Key, Result<Granted>)>>,
    subscribed: Vec<(Key, Result<Granted>)>,
    /// At most one task, which returns the tables that it has unsubscribed.
    unsubscribing: JoinSet<Vec<RemoteName>>,
}

pub(super) fn is_transient(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable)
}

fn wanted_in(catalog: &Catalog, source: &Source) -> BTreeMap<u64, Wanted> {
    let checks = lock(&source.checks);
    let wanted = |table: &Arc<TableDefinition>| {
        let (id, mirror) = (table.generation()?, table.mirror()?);
        Some((
            id.table,
            Wanted {
                table: Arc::clone(table),
                served: id.number,
                mirror,
                checked: checks.get(&id.table).map(|check| check.twin),
            },
        ))
    };
    catalog.tables_of_source(&source.id).filter_map(wanted).collect()
}

/// Returns the generations that the timeline has of the tables of a source.
fn stored_generations(timeline: &Timeline, source: &str) -> Vec<GenerationId> {
    let stored = timeline.relations().into_iter().filter_map(|it| GenerationId::of_url(it.url()));
    stored.filter(|id| id.source == source && id.table > 0).collect()
}

impl Tables {
    /// Reads the generations that the timeline has of the tables in a catalog.
    pub(super) fn load(
        pipelines: &Arc<Pipelines>,
        timeline: &Arc<Timeline>,
        upstream: &Arc<dyn Upstream>,
        (source, catalog): (&Arc<Source>, &Catalog),
    ) -> Result<Self> {
        let (mut generations, mut published) = (BTreeMap::new(), BTreeSet::new());
        let wanted = wanted_in(catalog, source);
        for id in stored_generations(timeline, &source.id) {
            let (key, table) = ((id.table, id.number), wanted.get(&id.table));
            let name = table.map_or("", |it| &it.table.name);
            let Some(generation) = Generation::stored(name, id, timeline)? else { continue };
            published.insert(generation.subscription().name.clone());
            if table.is_some_and(|table| table.described().needs(key.1)) {
                generations.insert(key, generation);
            }
        }
        Ok(Self {
            pipelines: Arc::clone(pipelines),
            timeline: Arc::clone(timeline),
            upstream: Arc::clone(upstream),
            source: Arc::clone(source),
            serving: Serving::new(pipelines, &source.id, catalog),
            definition: None,
            generations,
            machine: source::Tables::new(published),
            subscribing: JoinSet::new(),
            subscribed: Vec::new(),
            unsubscribing: JoinSet::new(),
        })
    }

    fn id(&self, (table, number): Key) -> GenerationId {
        GenerationId { source: self.source.id.clone(), table, number }
    }

    pub(super) fn definition(&self) -> Option<&SharedSource> {
        self.definition.as_ref()
    }

    pub(super) fn followed_keys(&self) -> impl Iterator<Item = Key> {
        self.generations.iter().filter(|(_, it)| !it.is_stopped()).map(|(key, _)| *key)
    }

    /// Returns the generations whose changes are read from the log, with their subscriptions.
    pub(super) fn followed(&self) -> (Vec<Key>, Vec<Subscription>) {
        self.followed_keys().map(|key| (key, self.generations[&key].subscription().clone())).unzip()
    }

    pub(super) fn progress(&self) -> BTreeMap<Key, Progress> {
        let own = self.generations.iter().map(|(key, generation)| (*key, generation.progress()));
        let blocked = self
            .serving
            .blocked
            .iter()
            .map(|(key, cause)| (*key, Progress::Stopped(cause.clone())));
        self.machine.progress(own.chain(blocked).collect())
    }

    /// Returns whether something becomes due as time passes.
    pub(super) fn is_waiting(&self) -> bool {
        self.machine.is_waiting()
    }

    pub(super) fn stop_all(&mut self, cause: &str) {
        self.generations.values_mut().for_each(|generation| generation.stop(cause.to_owned()));
    }

    /// Waits until the database has answered requests to change subscriptions. It is cancel safe.
    pub(super) async fn subscribed(&mut self) {
        tokio::select! {
            Some(answers) = self.subscribing.join_next() => {
                self.subscribed.extend(answers.unwrap_or_default());
                self.machine.subscriptions_answered();
            }
            Some(ended) = self.unsubscribing.join_next() => {
                self.machine.unsubscribed(&ended.unwrap_or_default());
            }
            else => pending().await,
        }
    }

    /// Starts a task for each range that may be read now.
    pub(super) fn request_copies(
        &mut self,
        position: &str,
        source: &SharedSource,
        copies: &mut JoinSet<(Key, Result<Copied>)>,
    ) {
        let mut under_way = self.generations.values().filter(|copy| copy.is_reading()).count();
        let workers = self.timeline.workers().map(|workers| (workers, source));
        for (&key, generation) in &mut self.generations {
            let is_under_way = generation.is_reading();
            if self.machine.may_copy(key, is_under_way, under_way)
                && let Some(request) = generation.request(
                    (&self.upstream, position),
                    workers,
                    &self.pipelines.node.connectors,
                )
            {
                under_way += usize::from(!is_under_way);
                generation.note_task(copies.spawn(async move { (key, request.await) }));
            }
        }
    }

    /// Takes the result of a task that has read a range.
    pub(super) fn receive(&mut self, key: Key, task: Id, copied: Result<Copied>) {
        let Some(generation) = self.generations.get_mut(&key).filter(|it| it.awaits(task)) else {
            return;
        };
        let mut answer = Answer::Settled;
        match copied {
            Ok(copied) => generation.receive(copied),
            Err(error) if is_transient(&error) => {
                generation.interrupt();
                answer = Answer::Delayed(error.to_string());
            }
            Err(error) => generation.stop(error.to_string()),
        }
        self.machine.answered(key, answer, self.pipelines.node.clock.instant());
    }

    /// Asks the catalog for the generation after this one, unless it has a later one.
    async fn copy_again(&self, key: Key) -> Result<()> {
        let ask = |mut catalog: Catalog| {
            if let Some(Wanted { table, mirror, .. }) =
                wanted_in(&catalog, &self.source).remove(&key.0)
                && mirror.newest == key.1
            {
                let mut table = Arc::unwrap_or_clone(table);
                table.set_mirror(&Mirror { newest: key.1 + 1, ..mirror });
                catalog.put_table(table);
            }
            ready(Ok(catalog))
        };
        self.pipelines.planner.change_catalog(ask).await
    }

    /// Brings the generations and the catalog into line. Returns whether a subscription has changed.
    pub(super) async fn reconcile(&mut self) -> Result<bool> {
        self.serving.serve(&self.generations).await?;
        let catalog = &self.pipelines.planner.catalog.snapshot().await?.catalog;
        let wanted = wanted_in(catalog, &self.source);
        self.definition = catalog.source_with_id(&self.source.id).map(|own| own.record.clone());
        self.take_subscriptions(&wanted).await?;
        self.generations.retain(|(table, number), _| {
            wanted.get(table).is_some_and(|table| table.described().needs(*number))
        });
        for Wanted { table, .. } in wanted.values() {
            hand_over(&self.timeline, table).await?;
        }
        let is_upgraded = self.is_upgraded();
        for ((table, number), generation) in &mut self.generations {
            generation.may_omit = is_upgraded;
            if [Some(wanted[table].served), wanted[table].checked].contains(&Some(*number)) {
                generation.stop_if_incomplete();
            }
        }
        stop_orphans(&mut self.generations);
        self.answer_checks(&wanted).await?;
        let mut has_changed = false;
        for (key, generation) in &mut self.generations {
            has_changed |= generation.set_superseded(key.1 < wanted[&key.0].mirror.newest);
        }
        let facts = self.facts(&wanted);
        for effect in self.machine.reconcile(&facts, self.pipelines.node.clock.instant()) {
            match effect {
                Effect::Unsubscribe(tables) => self.unsubscribe(tables),
                Effect::CopyAgain(key) => self.copy_again(key).await?,
                Effect::Delete(key) => {
                    delete(&self.pipelines, &self.timeline, &self.id(key)).await?;
                }
                Effect::Subscribe(tables) => self.subscribe(tables, &wanted, catalog).await?,
            }
        }
        Ok(has_changed)
    }

    /// Begins the twins that VERIFY has asked for, and gives it those that are consistent.
    async fn answer_checks(&mut self, wanted: &BTreeMap<u64, Wanted>) -> Result<()> {
        let open = |(table, check): (&u64, &Check)| {
            check.reply.as_ref().map(|_| (*table, check.served, check.twin))
        };
        let checks: Vec<_> = lock(&self.source.checks).iter().filter_map(open).collect();
        for (table, served, twin) in checks {
            let is_current = wanted
                .get(&table)
                .is_some_and(|own| (own.served, own.mirror.newest) == (served, served));
            let original = self
                .generations
                .get(&(table, served))
                .filter(|own| is_current && !own.is_stopped());
            let answer = match (original, self.generations.get(&(table, twin))) {
                (None, _) => Err("it has changed".to_owned()),
                (Some(original), None) => {
                    // `wanted` may be older than the request.
                    if wanted[&table].checked == Some(twin) {
                        self.generations.insert((table, twin), original.twin(twin)?);
                    }
                    continue;
                }
                (_, Some(copy)) if let Progress::Stopped(cause) = copy.progress() => Err(cause),
                (Some(original), Some(copy)) => {
                    if !original.is_consistent()
                        || !copy.is_consistent()
                        || original.relation.schema != copy.relation.schema
                    {
                        continue;
                    }
                    let rows =
                        [original.rows(&self.timeline).await?, copy.rows(&self.timeline).await?];
                    Ok(Copies { rows, losses: copy.losses.clone() })
                }
            };
            let mut checks = lock(&self.source.checks);
            if let Some(reply) = checks
                .get_mut(&table)
                .filter(|check| check.twin == twin)
                .and_then(|check| check.reply.take())
            {
                drop(reply.send(answer));
            }
        }
        Ok(())
    }

    /// Makes a generation of each subscription that the database has granted.
    async fn take_subscriptions(&mut self, wanted: &BTreeMap<u64, Wanted>) -> Result<()> {
        for (key, mut subscription) in std::mem::take(&mut self.subscribed) {
            let Some(Wanted { table, mirror, served, .. }) = wanted.get(&key.0) else { continue };
            if let Ok((subscription, _)) = &mut subscription {
                self.inherit_ids(subscription, (key.0, *served), &self.id(key)).await?;
            }
            let create =
                |granted| Generation::new(&table.name, self.id(key), granted, mirror.on_error);
            let answer = match subscription.and_then(create) {
                Ok(generation) => {
                    self.generations.insert(key, generation);
                    Answer::Settled
                }
                Err(error) if is_transient(&error) => Answer::Delayed(error.to_string()),
                Err(error) => Answer::Refused(error.to_string()),
            };
            self.machine.answered(key, answer, self.pipelines.node.clock.instant());
        }
        Ok(())
    }

    fn facts(&self, wanted: &BTreeMap<u64, Wanted>) -> Facts<RemoteName> {
        let subscribed = self.generations.iter().map(|(key, generation)| {
            (*key, (generation.progress().stage(), generation.subscription().name.clone()))
        });
        let stored = stored_generations(&self.timeline, &self.source.id).into_iter().map(|id| {
            let is_replaced = self.timeline.is_replaced(&id.url());
            let is_still_read = is_replaced && self.timeline.is_still_read(&id.url());
            StoredGeneration { key: (id.table, id.number), is_replaced, is_still_read }
        });
        Facts {
            is_defined: self.definition.is_some(),
            wanted: wanted.iter().map(|(number, table)| (*number, table.described())).collect(),
            subscribed: subscribed.collect(),
            stored: stored.collect(),
        }
    }

    fn unsubscribe(&mut self, needless: Vec<RemoteName>) {
        let (upstream, clock) =
            (Arc::clone(&self.upstream), Arc::clone(&self.pipelines.node.clock));
        self.unsubscribing.spawn(async move {
            let mut ended = Vec::new();
            for table in needless {
                match upstream.unsubscribe(&table).await {
                    Err(error) if is_transient(&error) => {
                        clock.sleep(RETRY_PAUSE).await;
                        continue;
                    }
                    Err(error) => {
                        tracing::warn!(%table, %error, "a table stays published in its database");
                    }
                    Ok(()) => {}
                }
                ended.push(table);
            }
            ended
        });
    }

    async fn subscribe(
        &mut self,
        tables: Vec<(Key, RemoteName)>,
        wanted: &BTreeMap<u64, Wanted>,
        catalog: &Catalog,
    ) -> Result<()> {
        let mut requests = Vec::new();
        for (key, remote) in tables {
            let (catalog, table) = (catalog.clone(), Arc::clone(&wanted[&key.0].table));
            let kept = self
                .pipelines
                .planner
                .call(move |planner| columns_to_keep(planner, &catalog, &table))
                .await?;
            let Mirror { mut selection, on_error, .. } = wanted[&key.0].mirror.clone();
            // Earlier releases recorded only the policy.
            selection.is_exact |= !on_error.is_default();
            requests.push((key, remote, selection, kept));
        }
        let upstream = Arc::clone(&self.upstream);
        self.subscribing.spawn(async move {
            let mut answers = Vec::new();
            for (key, table, selection, kept) in requests {
                let subscribe = async {
                    let subscription = upstream.subscribe(&table, &selection, &kept).await?;
                    // The actions that reach it through its parents may be older than the subscription.
                    let is_chained =
                        subscription.shape.foreign_keys.iter().any(|key| key.is_chained);
                    Ok((
                        subscription,
                        if is_chained { Some(upstream.end_of_log().await?) } else { None },
                    ))
                };
                answers.push((key, subscribe.await));
            }
            answers
        });
        Ok(())
    }
}

/// Returns the columns of a table whose types a new generation should keep.
fn columns_to_keep(planner: &Planner, catalog: &Catalog, table: &TableDefinition) -> SchemaRef {
    let (used, schema) = (planner.columns_to_keep(catalog, table), table.physical_schema());
    let fields = schema.fields().iter().filter(|field| used.contains(field.name()));
    Arc::new(Schema::new(fields.cloned().collect::<Vec<_>>()))
}
