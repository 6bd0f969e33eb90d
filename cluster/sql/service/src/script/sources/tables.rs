//! Adds, serves and removes the generations of a source's tables, as the catalog and the log ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::datatypes::{Schema, SchemaRef};
use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_catalog::{Catalog, GenerationId, Mirror, Relation, SharedSource, TableDefinition};
use rainstorm_core::connector::upstream::{RemoteName, Revision, Subscription, Upstream};
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_planner::Planner;
use rainstorm_timeline::Timeline;
use tokio::task::{Id, JoinSet};

use super::generation::{Copied, Generation};
use super::mirror::delete;
use super::status::{Key, Progress};
use crate::script::pipelines::Pipelines;
use crate::script::views::hand_over;

/// How long the files of a replaced generation stay for running queries.
const GRACE_PERIOD: Duration = Duration::from_mins(10);
/// The pause before a subscription or a range is requested again after a transient error.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A table of the catalog that belongs to the source.
struct Wanted {
    table: Arc<TableDefinition>,
    served: u64,
    mirror: Mirror,
}

/// The generations of one source.
pub(super) struct Tables {
    pipelines: Arc<Pipelines>,
    timeline: Arc<Timeline>,
    upstream: Arc<dyn Upstream>,
    source: String,
    /// The definition of the source at the last reconciliation.
    definition: Option<SharedSource>,
    /// The served and the newest generation of each table.
    pub(super) generations: BTreeMap<Key, Generation>,
    /// The generations to which the database has refused a subscription, with the cause.
    refused: BTreeMap<Key, String>,
    /// The generations that wait after a transient error, until this time.
    pub(super) paused: BTreeMap<Key, Instant>,
    /// The last transient error of each generation that has not succeeded since.
    delayed: BTreeMap<Key, String>,
    /// At most one task, which subscribes to the `requested` tables, and what it has returned.
    subscribing: JoinSet<Vec<(Key, Result<Subscription>)>>,
    requested: BTreeSet<RemoteName>,
    subscribed: Vec<(Key, Result<Subscription>)>,
    /// At most one task, which returns those of the `leaving` tables that it has unsubscribed. It does
    /// not wait for `subscribing`, because a published table may block the database's writers.
    unsubscribing: JoinSet<Vec<RemoteName>>,
    leaving: Vec<RemoteName>,
    /// The tables of the database that may have a subscription there.
    published: BTreeSet<RemoteName>,
    /// Since when each replaced generation has been kept for its readers.
    replaced: BTreeMap<Key, Instant>,
}

fn is_transient(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable)
}

fn wanted_in(catalog: &Catalog, source: &str) -> BTreeMap<u64, Wanted> {
    let wanted = |table: &Arc<TableDefinition>| {
        let (id, mirror) = (table.generation()?, table.mirror()?);
        Some((id.table, Wanted { table: Arc::clone(table), served: id.number, mirror }))
    };
    catalog.tables_of_source(source).filter_map(wanted).collect()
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
        (source, catalog): (&str, &Catalog),
    ) -> Result<Self> {
        let (mut generations, mut published) = (BTreeMap::new(), BTreeSet::new());
        let wanted = wanted_in(catalog, source);
        for id in stored_generations(timeline, source) {
            let (key, table) = ((id.table, id.number), wanted.get(&id.table));
            let name = table.map_or("", |it| &it.table.name);
            let Some(generation) = Generation::stored(name, id, timeline)? else { continue };
            // An earlier leader may have ended before it unsubscribed a removed table.
            published.insert(generation.subscription().name.clone());
            if table.is_some_and(|it| [it.served, it.mirror.newest].contains(&key.1)) {
                generations.insert(key, generation);
            }
        }
        Ok(Self {
            pipelines: Arc::clone(pipelines),
            timeline: Arc::clone(timeline),
            upstream: Arc::clone(upstream),
            source: source.to_owned(),
            definition: None,
            published,
            generations,
            refused: BTreeMap::new(),
            paused: BTreeMap::new(),
            delayed: BTreeMap::new(),
            subscribing: JoinSet::new(),
            requested: BTreeSet::new(),
            unsubscribing: JoinSet::new(),
            leaving: Vec::new(),
            subscribed: Vec::new(),
            replaced: BTreeMap::new(),
        })
    }

    fn id(&self, (table, number): Key) -> GenerationId {
        GenerationId { source: self.source.clone(), table, number }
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
        let refused =
            self.refused.iter().map(|(key, cause)| (*key, Progress::Stopped(cause.clone())));
        let delayed = (self.delayed.iter())
            .filter(|(key, _)| !self.generations.get(key).is_some_and(Generation::is_stopped))
            .map(|(key, cause)| (*key, Progress::Waiting(cause.clone())));
        let own = self.generations.iter().map(|(key, it)| (*key, it.progress()));
        own.chain(delayed).chain(refused).collect()
    }

    /// Returns whether something becomes due as time passes.
    pub(super) fn is_waiting(&self) -> bool {
        !self.paused.is_empty() || !self.replaced.is_empty()
    }

    pub(super) fn stop_all(&mut self, cause: &str) {
        self.generations.values_mut().for_each(|generation| generation.stop(cause.to_owned()));
    }

    /// Waits until the database has answered requests to change subscriptions. It is cancel safe.
    pub(super) async fn subscribed(&mut self) {
        tokio::select! {
            Some(answers) = self.subscribing.join_next() => {
                self.subscribed.extend(answers.unwrap_or_default());
                self.requested.clear();
            }
            Some(ended) = self.unsubscribing.join_next() => {
                let ended = ended.unwrap_or_default();
                self.published.retain(|table| !ended.contains(table));
                self.leaving.clear();
            }
            else => pending().await,
        }
    }

    fn delay(&mut self, key: Key, error: &Error) {
        self.paused.insert(key, self.pipelines.node.clock.instant() + RETRY_PAUSE);
        self.delayed.insert(key, error.to_string());
    }

    /// Takes the result of a task that has read a range.
    pub(super) fn receive(&mut self, key: Key, task: Id, copied: Result<Copied>) {
        let Some(generation) = self.generations.get_mut(&key).filter(|it| it.awaits(task)) else {
            return;
        };
        self.delayed.remove(&key);
        match copied {
            Ok(copied) => generation.receive(copied),
            Err(error) if is_transient(&error) => {
                generation.interrupt();
                self.delay(key, &error);
            }
            Err(error) => generation.stop(error.to_string()),
        }
    }

    /// Acts on a change of a table's definition in the database.
    pub(super) async fn revise(&mut self, key: Key, revision: Revision) -> Result<()> {
        let Some(generation) = self.generations.get_mut(&key) else { return Ok(()) };
        match revision {
            Revision::Incompatible(cause) => generation.stop(cause),
            Revision::Extended { subscription, values } => {
                match generation
                    .extend((subscription, values), &self.timeline, &self.pipelines.node.connectors)
                    .await
                {
                    Err(Error::Invalid(cause)) => generation.stop(cause),
                    extended => extended?,
                }
            }
            Revision::NeedsCopy => {
                let ask = |mut catalog: Catalog| {
                    if let Some(Wanted { table, mirror, .. }) =
                        wanted_in(&catalog, &self.source).remove(&key.0)
                    {
                        let mut table = Arc::unwrap_or_clone(table);
                        table
                            .set_mirror(&Mirror { newest: mirror.newest.max(key.1 + 1), ..mirror });
                        catalog.put_relation(Relation::Table(Arc::new(table)));
                    }
                    ready(Ok(catalog))
                };
                self.pipelines.planner.change_catalog(ask).await?;
            }
        }
        Ok(())
    }

    /// Brings the generations and the catalog into line. Returns whether a subscription has changed.
    pub(super) async fn reconcile(&mut self) -> Result<bool> {
        self.serve().await?;
        let catalog = &self.pipelines.planner.catalog.snapshot().await?.catalog;
        let (wanted, now) = (wanted_in(catalog, &self.source), self.pipelines.node.clock.instant());
        self.definition = catalog.source_with_id(&self.source).and_then(|own| own.shared_source());
        let is_wanted = |(table, number): &Key| {
            wanted.get(table).is_some_and(|it| [it.served, it.mirror.newest].contains(number))
        };
        for (key, subscription) in std::mem::take(&mut self.subscribed) {
            let Some(Wanted { table, .. }) = wanted.get(&key.0) else { continue };
            self.delayed.remove(&key);
            match subscription.and_then(|it| Generation::new(&table.name, self.id(key), it)) {
                Ok(generation) => drop(self.generations.insert(key, generation)),
                Err(error) if is_transient(&error) => self.delay(key, &error),
                Err(error) => drop(self.refused.insert(key, error.to_string())),
            }
        }
        self.generations.retain(|key, _| is_wanted(key));
        self.refused.retain(|key, _| is_wanted(key));
        self.delayed.retain(|key, _| is_wanted(key));
        self.paused.retain(|_, until| *until > now);
        let mut has_changed = false;
        for (key, generation) in &mut self.generations {
            has_changed |= generation.set_superseded(key.1 < wanted[&key.0].mirror.newest);
        }
        for Wanted { table, .. } in wanted.values() {
            hand_over(&self.timeline, table).await?;
        }
        // The stored generations tell the next leader what is left to unsubscribe.
        if self.unsubscribe(&wanted) && self.definition.is_some() {
            self.delete_unwanted(&is_wanted, now).await?;
        }
        self.subscribe(&wanted, catalog).await.map(|()| has_changed)
    }

    /// Deletes the generations that the catalog no longer names, once nobody reads them.
    async fn delete_unwanted(
        &mut self,
        is_wanted: &(impl Fn(&Key) -> bool + Sync),
        now: Instant,
    ) -> Result<()> {
        for id in stored_generations(&self.timeline, &self.source) {
            let (key, url) = ((id.table, id.number), id.url());
            let is_read = self.timeline.is_replaced(&url)
                && (now < *self.replaced.entry(key).or_insert(now) + GRACE_PERIOD
                    || self.timeline.is_still_read(&url));
            if !is_wanted(&key) && !is_read {
                delete(&self.pipelines, &self.timeline, &id).await?;
                self.replaced.remove(&key);
            }
        }
        Ok(())
    }

    /// Returns whether a generation of the catalog has yet to get its subscription.
    fn is_missing(&self, key: Key) -> bool {
        !self.generations.contains_key(&key) && !self.refused.contains_key(&key)
    }

    /// Ends the subscriptions that nothing needs, unless that is under way. Returns whether there are none.
    fn unsubscribe(&mut self, wanted: &BTreeMap<u64, Wanted>) -> bool {
        let followed = self.followed_keys().map(|key| &self.generations[&key].subscription().name);
        let missing =
            wanted.iter().filter(|(table, it)| self.is_missing((**table, it.mirror.newest)));
        let needed: BTreeSet<_> =
            followed.chain(missing.map(|(_, it)| &it.mirror.remote)).collect();
        let mut needless: Vec<_> =
            self.published.iter().filter(|table| !needed.contains(table)).cloned().collect();
        let is_done = needless.is_empty();
        needless.retain(|table| !self.requested.contains(table));
        if needless.is_empty() || !self.unsubscribing.is_empty() {
            return is_done;
        }
        self.leaving.clone_from(&needless);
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
        false
    }

    /// Requests the missing subscriptions, unless that is under way.
    async fn subscribe(&mut self, wanted: &BTreeMap<u64, Wanted>, catalog: &Catalog) -> Result<()> {
        if !self.subscribing.is_empty() {
            return Ok(());
        }
        let mut requests = Vec::new();
        for (number, Wanted { table, mirror, .. }) in wanted {
            let key = (*number, mirror.newest);
            if !self.is_missing(key)
                || self.paused.contains_key(&key)
                || self.leaving.contains(&mirror.remote)
            {
                continue;
            }
            let (catalog, table) = (catalog.clone(), Arc::clone(table));
            let kept = self
                .pipelines
                .planner
                .call(move |planner| columns_in_use(planner, &catalog, &table))
                .await?;
            requests.push((key, mirror.remote.clone(), kept));
        }
        if requests.is_empty() {
            return Ok(());
        }
        self.requested = requests.iter().map(|(_, table, _)| table.clone()).collect();
        self.published.extend(self.requested.iter().cloned());
        let upstream = Arc::clone(&self.upstream);
        self.subscribing.spawn(async move {
            let mut answers = Vec::new();
            for (key, table, kept) in requests {
                answers.push((key, upstream.subscribe(&table, &kept).await));
            }
            answers
        });
        Ok(())
    }

    /// Gives the catalog each newest generation that is consistent, and the columns that a served one has
    /// gained. A generation with which a view could not continue is stopped.
    async fn serve(&mut self) -> Result<()> {
        let consistent = self.generations.iter().filter(|(_, it)| it.is_consistent());
        let consistent: Arc<BTreeMap<_, _>> =
            Arc::new(consistent.map(|(key, it)| (*key, it.table.clone())).collect());
        let (planner, refusals) = (&self.pipelines.planner, Arc::new(Mutex::new(BTreeMap::new())));
        let serve = |catalog: Catalog| {
            let wanted = wanted_in(&catalog, &self.source);
            let due: Vec<_> = wanted
                .into_iter()
                .filter_map(|(table, it)| due_version(table, &it, &consistent))
                .collect();
            let refusals = Arc::clone(&refusals);
            async move {
                if due.is_empty() {
                    return Ok(catalog);
                }
                planner
                    .call(move |planner| {
                        due.into_iter().fold(catalog, |catalog, (key, table)| {
                            table
                                .and_then(|it| {
                                    planner.redefine(&catalog, it).map_err(|error| error.message)
                                })
                                .unwrap_or_else(|cause| {
                                    lock(&refusals).insert(key, cause);
                                    catalog
                                })
                        })
                    })
                    .await
            }
        };
        planner.change_catalog(serve).await?;
        for (key, cause) in std::mem::take(&mut *lock(&refusals)) {
            self.generations
                .entry(key)
                .and_modify(|it| it.stop(format!("{cause}; drop or replace that first")));
        }
        Ok(())
    }
}

/// Returns the generation whose definition a table of the catalog lacks, with that definition.
fn due_version(
    table: u64,
    wanted: &Wanted,
    consistent: &BTreeMap<Key, TableDefinition>,
) -> Option<(Key, Result<TableDefinition, String>)> {
    let keys = [wanted.mirror.newest, wanted.served].map(|number| (table, number));
    let (key, version) = keys.into_iter().find_map(|key| Some((key, consistent.get(&key)?)))?;
    if key.1 == wanted.served && version.columns.len() == wanted.table.columns.len() {
        return None;
    }
    let mut version = TableDefinition { name: wanted.table.name.clone(), ..version.clone() };
    version.set_mirror(&wanted.mirror);
    version.succeed(&wanted.table);
    Some((key, version.inherit_from(&wanted.table).map(|()| version)))
}

/// Returns the columns of a table that its views read, whose types a new generation should keep.
fn columns_in_use(planner: &Planner, catalog: &Catalog, table: &TableDefinition) -> SchemaRef {
    let (used, schema) = (planner.columns_in_use(catalog, table), table.physical_schema());
    let fields = schema.fields().iter().filter(|field| used.contains(field.name()));
    Arc::new(Schema::new(fields.cloned().collect::<Vec<_>>()))
}
