//! Tells the catalog which generations of a source are served, and what holds their readers back.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Obstacles, TableDefinition, Waiting};
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::Shape;
use rainstorm_planner::{Followed, Planner};

use super::generation::Generation;
use super::status::Key;
use crate::script::pipelines::Pipelines;

/// The descriptions of the misfits of each table that has any, by its number.
type Misfits = BTreeMap<u64, OfTable>;

/// The texts of [`Obstacles::misfits`] and of [`Obstacles::rounded`], by column.
#[derive(Clone, Default, PartialEq)]
struct OfTable {
    nulls: BTreeMap<String, String>,
    rounded: BTreeMap<String, String>,
}

/// A consistent generation whose definition the catalog lacks.
struct Due {
    key: Key,
    old: Arc<TableDefinition>,
    new: TableDefinition,
    shape: Shape,
}

/// What one pass over the due generations has found.
#[derive(Default)]
struct Pass {
    /// The generations that wait for a person, each with the cause.
    blocked: BTreeMap<Key, String>,
    /// Whether one waits for views to stop.
    must_stop_views: bool,
}

/// The part of the catalog that the mirror of one source maintains.
pub(super) struct Serving {
    pipelines: Arc<Pipelines>,
    source: String,
    /// The newest generations that wait for a person, each with the cause.
    pub(super) blocked: BTreeMap<Key, String>,
    /// The misfits that the catalog has.
    misfits: Misfits,
}

fn with_obstacles(
    catalog: &mut Catalog,
    table: &TableDefinition,
    change: impl FnOnce(&mut Obstacles),
) {
    let mut changed = table.clone();
    change(&mut changed.attributes.obstacles);
    if changed.attributes != table.attributes {
        catalog.put_table(changed);
    }
}

impl Serving {
    pub(super) fn new(pipelines: &Arc<Pipelines>, source: &str, catalog: &Catalog) -> Self {
        let of_table = |table: &Arc<TableDefinition>| {
            let Obstacles { misfits, rounded, .. } = table.attributes.obstacles.clone();
            let own = OfTable { nulls: misfits, rounded };
            Some((table.generation()?.table, own)).filter(|(_, own)| *own != OfTable::default())
        };
        let misfits = catalog.tables_of_source(source).filter_map(of_table).collect();
        Self {
            pipelines: Arc::clone(pipelines),
            source: source.to_owned(),
            blocked: BTreeMap::new(),
            misfits,
        }
    }

    /// Records the misfits of the generations. Until they `are_committed`, those of the catalog stay. When it
    /// returns, the views that read their columns have stopped. Returns whether the catalog has changed.
    pub(super) async fn record_misfits(
        &mut self,
        generations: &BTreeMap<Key, Generation>,
        are_committed: bool,
    ) -> Result<bool> {
        let mut misfits = if are_committed { Misfits::new() } else { self.misfits.clone() };
        for ((table, _), generation) in generations {
            if !generation.is_copying() && !generation.misfits().is_empty() {
                let own = misfits.entry(*table).or_default();
                own.nulls.extend(generation.misfits().described());
                own.rounded.extend(generation.misfits().rounded());
            }
        }
        if misfits == self.misfits {
            return Ok(false);
        }
        let record = |mut catalog: Catalog| {
            for table in catalog.tables_of_source(&self.source).cloned().collect::<Vec<_>>() {
                let own = table.generation().and_then(|id| misfits.get(&id.table)).cloned();
                with_obstacles(&mut catalog, &table, |obstacles| {
                    OfTable { nulls: obstacles.misfits, rounded: obstacles.rounded } =
                        own.unwrap_or_default();
                });
            }
            ready(Ok(catalog))
        };
        self.pipelines.planner.change_catalog(record).await?;
        self.misfits = misfits;
        Box::pin(self.pipelines.await_forbidden_builds()).await;
        Ok(true)
    }

    /// Returns whether the served generation of a table would break a view if it got a new definition.
    pub(super) async fn would_break(&self, key: Key, new: TableDefinition) -> Result<bool> {
        let planner = &self.pipelines.planner;
        let catalog = planner.catalog.snapshot().await?.catalog.clone();
        let is_served = |table: &&Arc<TableDefinition>| {
            table.generation().is_some_and(|id| (id.table, id.number) == key)
        };
        let Some(old) = catalog.tables_of_source(&self.source).find(is_served).cloned() else {
            return Ok(false);
        };
        planner.call(move |planner| !planner.follow(&catalog, &old, new).broken.is_empty()).await
    }

    /// Serves each newest generation that is consistent, and the new columns of a served one.
    pub(super) async fn serve(&mut self, generations: &BTreeMap<Key, Generation>) -> Result<()> {
        let mut pass = self.pass(generations, false).await?;
        if pass.must_stop_views {
            Box::pin(self.pipelines.await_forbidden_builds()).await;
            pass = self.pass(generations, true).await?;
        }
        self.blocked = pass.blocked;
        Ok(())
    }

    async fn pass(
        &self,
        generations: &BTreeMap<Key, Generation>,
        have_views_stopped: bool,
    ) -> Result<Pass> {
        let (planner, pass) = (&self.pipelines.planner, Arc::new(Mutex::new(Pass::default())));
        let serve = |mut catalog: Catalog| {
            let mut due = Vec::new();
            for table in catalog.tables_of_source(&self.source).cloned().collect::<Vec<_>>() {
                match due_generation(&table, generations) {
                    Some(generation) => due.push(generation),
                    None if table.attributes.obstacles.waiting.is_none() => {}
                    None => {
                        with_obstacles(&mut catalog, &table, |obstacles| obstacles.waiting = None);
                    }
                }
            }
            let pass = Arc::clone(&pass);
            async move {
                *lock(&pass) = Pass::default();
                if due.is_empty() {
                    return Ok(catalog);
                }
                let serve_all = move |planner: &Planner| {
                    due.into_iter().fold(catalog, |catalog, due| {
                        due.serve(planner, catalog, have_views_stopped, &mut lock(&pass))
                    })
                };
                planner.call(serve_all).await
            }
        };
        planner.change_catalog(serve).await?;
        Ok(std::mem::take(&mut *lock(&pass)))
    }
}

/// Returns the newest generation of a table once it is consistent, or the served one if it has other
/// columns or labels.
fn due_generation(
    table: &Arc<TableDefinition>,
    generations: &BTreeMap<Key, Generation>,
) -> Option<Due> {
    let (served, newest) = (table.generation()?, table.mirror()?.newest);
    let consistent = |number| {
        generations
            .get_key_value(&(served.table, number))
            .filter(|(_, found)| found.is_consistent())
    };
    let (&key, generation) = consistent(newest).or_else(|| consistent(served.number))?;
    let labels_of = |table: &TableDefinition| -> Vec<_> {
        table.attributes.details.values().filter_map(|details| details.labels.clone()).collect()
    };
    let columns_of = |table: &TableDefinition| -> Vec<_> {
        table.columns.iter().map(|column| (column.name.clone(), column.data_type.clone())).collect()
    };
    let is_altered = columns_of(&generation.table) != columns_of(table)
        || labels_of(&generation.table) != labels_of(table);
    (key.1 != served.number || is_altered).then(|| Due {
        key,
        old: Arc::clone(table),
        new: generation.table.clone(),
        shape: generation.subscription().shape.clone(),
    })
}

impl Due {
    /// Serves the generation, or else records what it waits for.
    fn serve(
        self,
        planner: &Planner,
        mut catalog: Catalog,
        have_views_stopped: bool,
        pass: &mut Pass,
    ) -> Catalog {
        let Self { key, old, new, shape } = self;
        let Followed { catalog: served, builds, broken } = planner.follow(&catalog, &old, new);
        let recorded = old
            .attributes
            .obstacles
            .waiting
            .as_ref()
            .filter(|known| known.generation == key.1 && known.builds == builds);
        let is_ready = builds.is_empty()
            || recorded.is_some_and(|known| have_views_stopped || known.shape.is_some());
        if is_ready && broken.is_empty() {
            return served;
        }
        if is_ready {
            let causes: Vec<_> = broken.values().map(String::as_str).collect();
            let remedy = "replace that view, whose new query can use the new columns, or drop it";
            pass.blocked.insert(
                key,
                format!(
                    "its columns or its key have changed, and {}; {remedy}",
                    causes.join(", and ")
                ),
            );
        }
        pass.must_stop_views |= !is_ready;
        let waiting = Waiting {
            generation: key.1,
            builds,
            views: broken.into_keys().collect(),
            shape: is_ready.then_some(shape),
        };
        with_obstacles(&mut catalog, &old, |obstacles| obstacles.waiting = Some(waiting));
        catalog
    }
}
