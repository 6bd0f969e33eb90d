//! The privileges that a planned script relies on. They are checked again while it runs, and before
//! its plan is used for another statement.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Materialization, Namespace, Privilege};
use rainstorm_core::connector::view_errors;

use super::{Accounts, Holder};
use crate::error::SqlError;

/// Privileges on tables and views of the shared catalog, each with the id and the name of its object.
/// Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Needs {
    privileges: Arc<Mutex<BTreeSet<(u64, String, Privilege)>>>,
    /// How often the script reads a table that its user may not read, as it can through a view.
    hidden_reads: Arc<AtomicUsize>,
}

impl Needs {
    /// Adds a privilege on the table or view with exactly this name, if others share that object.
    pub fn add(&self, catalog: &Catalog, name: &str, privilege: Privilege) {
        if let Some(view) = view_errors::view_name(name) {
            let record = catalog.shared().exact_table(view).and_then(|view| view.materialization());
            for input in record.iter().flat_map(Materialization::inputs) {
                self.add(catalog, input, privilege);
            }
            return self.add(catalog, view, privilege);
        }
        let is_own =
            catalog.inherited().catalog().is_some() && catalog.exact_relation(name).is_some();
        let id = catalog.shared().id(Namespace::Relation, name).filter(|_| !is_own);
        lock(&self.privileges).extend(id.map(|id| (id, name.to_owned(), privilege)));
    }

    pub(crate) fn note_hidden_read(&self) {
        self.hidden_reads.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how often the script reads a table that its user may not read. Errors may quote such rows.
    #[doc(hidden)]
    #[must_use]
    pub fn hidden_reads(&self) -> usize {
        self.hidden_reads.load(Ordering::Relaxed)
    }

    /// Returns whether it has none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        lock(&self.privileges).is_empty()
    }

    /// Checks that a user has them now. An object that no longer exists needs none.
    ///
    /// # Errors
    /// `PermissionDenied`.
    pub fn check(
        &self,
        identity: &str,
        catalog: &Catalog,
        accounts: &Accounts,
    ) -> Result<(), SqlError> {
        let Some(holder) = Holder::of(identity, catalog, accounts) else { return Ok(()) };
        lock(&self.privileges).iter().try_for_each(|(id, name, privilege)| {
            let renamed =
                || catalog.ordered_relations().find(|it| it.0 == *id).map(|it| it.1.name());
            let is_same = catalog.id(Namespace::Relation, name) == Some(*id);
            let name =
                if is_same { catalog.declared(Namespace::Relation, name) } else { renamed() };
            name.map_or(Ok(()), |name| holder.check(name, *privilege))
        })
    }
}
