//! The definitions that open transactions have changed. Only their own statements see them.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, Weak};

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Conflict, Namespace, TableDefinition};
use rainstorm_core::connector::timeline::Definition;
use rainstorm_planner::steps::{CreatedTable, PipelineStep, Purge, ViewAction, ViewStep};

use super::catalog::Snapshot;

/// What a statement does only after its transaction has committed.
#[derive(Debug, Clone)]
pub(crate) enum Deferred {
    View(ViewStep),
    Pipeline(PipelineStep),
    Purge(Purge),
    /// Confirms a view or a sink whose build precedes it.
    Created(CreatedTable),
}

/// The catalog of one transaction. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Uncommitted {
    /// The committed version that it descends from.
    pub(crate) base: Arc<Snapshot>,
    pub(crate) own: Arc<Snapshot>,
    pub(crate) deferred: Vec<Deferred>,
    /// The tables without a connector whose storage it has defined or changed, by their URLs.
    pub(crate) tables: BTreeMap<String, Arc<Definition>>,
    /// The directories that it has chosen for new tables, and that jobs may have written.
    pub(crate) created: Vec<String>,
}

/// Holds the catalog of a transaction, once that has changed a definition.
pub(crate) type Definitions = Mutex<Option<Uncommitted>>;

/// The [`Definitions`] of the open transactions, by their ids.
#[derive(Debug, Default)]
pub(crate) struct OpenDefinitions(Mutex<HashMap<String, Weak<Definitions>>>);

impl OpenDefinitions {
    pub(crate) fn register(&self, id: &str, definitions: &Arc<Definitions>) {
        let mut open = lock(&self.0);
        open.retain(|_, definitions| definitions.strong_count() > 0);
        open.insert(id.to_owned(), Arc::downgrade(definitions));
    }

    /// Returns the catalog of a transaction on top of a committed version, if it has one. After a conflict
    /// with that version, it returns the catalog as it was.
    pub(crate) fn get(
        &self,
        id: &str,
        shared: &Arc<Snapshot>,
    ) -> Option<(Uncommitted, Option<Conflict>)> {
        let definitions = lock(&self.0).get(id)?.upgrade()?;
        let mut definitions = lock(&definitions);
        let own = definitions.as_mut()?;
        let conflict = own.rebase(shared).err();
        Some((own.clone(), conflict))
    }
}

impl Uncommitted {
    pub(crate) fn new(base: &Arc<Snapshot>) -> Self {
        let (base, own) = (Arc::clone(base), Arc::clone(base));
        Self { base, own, deferred: Vec::new(), tables: BTreeMap::new(), created: Vec::new() }
    }

    /// Adds what others have committed since its base.
    pub(crate) fn rebase(&mut self, shared: &Arc<Snapshot>) -> Result<(), Conflict> {
        if !Arc::ptr_eq(&self.base, shared) {
            let merged = self.own.catalog.rebased(&self.base.catalog, &shared.catalog)?;
            (self.base, self.own) = (Arc::clone(shared), Snapshot::uncommitted(merged));
        }
        Ok(())
    }

    /// Moves to the catalog after a statement.
    pub(crate) fn advance(&mut self, catalog: &Catalog) {
        for table in changed_tables(catalog, &self.own.catalog) {
            let storage = storage_of(table).filter(|new| {
                self.own.catalog.exact_table(&table.name).and_then(|old| storage_of(old)).as_ref()
                    != Some(new)
            });
            self.tables.extend(storage.map(|storage| (storage.url().to_owned(), storage)));
        }
        self.own = Snapshot::uncommitted(catalog.clone());
    }

    /// Returns the views that it creates or replaces at its commit, by their names.
    pub(crate) fn views(&self) -> BTreeMap<String, Arc<TableDefinition>> {
        let catalog = &self.own.catalog;
        let replacing = |draft: &Arc<TableDefinition>| {
            Some((catalog.original_of(draft)?.name.clone(), Arc::clone(draft)))
        };
        let unbuilt = |id: &str| {
            let view = catalog.view_with_id(id).filter(|view| !view.is_sink())?;
            view.view()?.record.served.is_none().then(|| (view.name.clone(), Arc::clone(view)))
        };
        let views = self.deferred.iter().filter_map(|step| match step {
            Deferred::View(step) if matches!(step.action, ViewAction::Build(_)) => {
                unbuilt(&step.id)
            }
            Deferred::Pipeline(PipelineStep::Apply(id)) => replacing(catalog.view_with_id(id)?),
            Deferred::Pipeline(PipelineStep::Draft { draft, .. }) => {
                draft.view_id().and_then(unbuilt).or_else(|| {
                    replacing(draft).filter(|_| draft.draft().is_some_and(|it| it.is_transient))
                })
            }
            _ => None,
        });
        views.collect()
    }
}

/// Returns the tables of a catalog that another version lacks or defines differently.
pub(crate) fn changed_tables<'a>(
    catalog: &'a Catalog,
    other: &Catalog,
) -> Vec<&'a Arc<TableDefinition>> {
    let changes = catalog.changes_since(other).into_iter();
    let relations = changes.filter(|(namespace, ..)| *namespace == Namespace::Relation);
    let tables = relations.filter_map(|(_, name, _)| catalog.exact_table(&name));
    tables.filter(|table| other.exact_table(&table.name) != Some(table)).collect()
}

/// Returns the storage of a table that statements write.
pub(crate) fn storage_of(table: &TableDefinition) -> Option<Arc<Definition>> {
    let is_table = !table.is_materialized_view() && table.generation().is_none();
    is_table.then(|| table.managed())?.filter(|storage| !storage.is_log)
}
