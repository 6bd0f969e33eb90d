//! The privileges that a planned script relies on. They are checked again while it runs, and before
//! its plan is used for another statement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Materialization, Namespace, Privilege};
use rainstorm_core::connector::view_errors;
use rainstorm_parser::error::SqlError;
use rainstorm_parser::users::{Role, User, name_of};
use sqlparser::tokenizer::Span;

use super::{Accounts, Holder, denied};

/// The identity that SET ROLE has chosen, with the role that it had then. `None` is the user who has logged in.
type Actor = Option<(String, Role)>;

#[derive(Debug, Default)]
struct Privileges {
    /// The actor of the statement that is being planned.
    actor: Actor,
    /// The privileges of each actor, with the id and the name of their object.
    by_actor: BTreeMap<Actor, BTreeSet<(u64, String, Privilege)>>,
}

/// Privileges on tables and views of the shared catalog. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Needs {
    privileges: Arc<Mutex<Privileges>>,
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
        let Some(id) = id else { return };
        let Privileges { actor, by_actor } = &mut *lock(&self.privileges);
        by_actor.entry(actor.clone()).or_default().insert((id, name.to_owned(), privilege));
    }

    /// Makes the next privileges those of a role after SET ROLE, or else those of the user.
    pub fn act_as(&self, role: Option<&User>) {
        let Privileges { actor, by_actor } = &mut *lock(&self.privileges);
        *actor = role.map(|role| (role.identity.clone(), role.role));
        if actor.is_some() {
            by_actor.entry(actor.clone()).or_default();
        }
    }

    pub fn note_hidden_read(&self) {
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
        lock(&self.privileges).by_actor.is_empty()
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
        self.check_for(Some(identity), catalog, accounts)
    }

    /// Like [`check`](Self::check). Without a login, only the privileges after SET ROLE can be missing.
    ///
    /// # Errors
    /// `PermissionDenied`.
    #[doc(hidden)]
    pub fn check_for(
        &self,
        login: Option<&str>,
        catalog: &Catalog,
        accounts: &Accounts,
    ) -> Result<(), SqlError> {
        let login = login.and_then(|identity| Holder::of(identity, catalog, accounts));
        for (actor, privileges) in &lock(&self.privileges).by_actor {
            let role = actor.as_ref().map(|role| assume(login.as_ref(), role, catalog, accounts));
            let role = role.transpose()?;
            let Some(holder) = role.as_ref().or(login.as_ref()) else { continue };
            for (id, name, privilege) in privileges {
                present_name(catalog, *id, name)
                    .map_or(Ok(()), |name| holder.check(name, *privilege))?;
            }
        }
        Ok(())
    }
}

/// Returns the holder that SET ROLE has chosen, if the user may still act as it.
fn assume(
    login: Option<&Holder>,
    (identity, former): &(String, Role),
    catalog: &Catalog,
    accounts: &Accounts,
) -> Result<Holder, SqlError> {
    let name = name_of(identity);
    if let Some(login) = login.filter(|login| !login.is(identity)) {
        return Err(login.lacking(&format!("is not a member of '{name}'")));
    }
    // The privileges of an admin are not listed.
    let holder = Holder::of(identity, catalog, accounts)
        .filter(|holder| *former != Role::Admin || holder.role == Role::Admin);
    holder.ok_or_else(|| denied(Span::empty(), &format!("'{name}' no longer has its privileges")))
}

/// Returns the name that an object has now, unless it has been dropped.
fn present_name<'a>(catalog: &'a Catalog, id: u64, name: &str) -> Option<&'a str> {
    if catalog.id(Namespace::Relation, name) == Some(id) {
        return catalog.declared(Namespace::Relation, name);
    }
    catalog.ordered_relations().find(|(own, _)| *own == id).map(|(_, relation)| relation.name())
}
