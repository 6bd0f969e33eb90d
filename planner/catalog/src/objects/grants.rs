//! The owners of a catalog's objects, and the privileges that have been granted on them.
//!
//! An owner or a grantee is the identity of a user, or the name of
//! a role, which has no colon. The grantee [`EVERYONE`] stands for all users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::in_namespace;
use super::{Catalog, Namespace, Privilege};
use crate::names::PUBLIC;

/// The grantee that SQL calls PUBLIC.
pub const EVERYONE: &str = "public";

impl Privilege {
    /// Returns the privileges that apply to the objects of a namespace.
    pub fn all_of(namespace: Namespace) -> &'static [Self] {
        match namespace {
            Namespace::Relation => Self::ON_RELATIONS,
            Namespace::Schema => Self::ON_SCHEMAS,
            Namespace::Role => &[Self::Member],
            Namespace::Function => &[Self::Execute],
        }
    }
}

/// The privileges of each grantee.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grants(BTreeMap<String, BTreeSet<Privilege>>);

impl Grants {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn allows(&self, grantee: &str, privilege: Privilege) -> bool {
        self.0.get(grantee).is_some_and(|granted| granted.contains(&privilege))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, Privilege)> {
        self.0.iter().flat_map(|(grantee, all)| all.iter().map(|it| (grantee.as_str(), *it)))
    }

    /// Grants or revokes a privilege.
    pub fn set(&mut self, grantee: &str, privilege: Privilege, is_granted: bool) {
        let granted = self.0.entry(grantee.to_owned()).or_default();
        if is_granted {
            granted.insert(privilege);
        } else {
            granted.remove(&privilege);
        }
        if granted.is_empty() {
            self.remove(grantee);
        }
    }

    /// Revokes all privileges of a grantee.
    pub fn remove(&mut self, grantee: &str) {
        self.0.remove(grantee);
    }
}

/// The grants that new tables and views get, by their owner. The admins have the empty name.
pub type DefaultGrants = BTreeMap<String, Grants>;

/// Who may use an object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// `None` if it belongs to the admins.
    pub owner: Option<String>,
    pub grants: Grants,
    /// The default privileges in a schema.
    pub defaults: DefaultGrants,
}

/// As in PostgreSQL, everyone may use the schema `public` until that is revoked.
static OF_PUBLIC: LazyLock<Access> = LazyLock::new(|| {
    let mut access = Access::default();
    access.grants.set(EVERYONE, Privilege::Usage, true);
    access
});

impl Catalog {
    /// Returns the identity of the owner of the object that has
    /// exactly this name, or `None` if it belongs to the admins.
    #[must_use]
    pub fn owner(&self, namespace: Namespace, name: &str) -> Option<&str> {
        self.access(namespace, name)?.owner.as_deref()
    }

    /// Returns the owner and the grants of the object that has exactly this name.
    pub fn access(&self, namespace: Namespace, name: &str) -> Option<&Access> {
        let own =
            in_namespace!(namespace, self => all; all.exact(name).map(|entry| &*entry.access));
        own.or_else(|| ((namespace, name) == (Namespace::Schema, PUBLIC)).then(|| &*OF_PUBLIC))
    }

    /// Changes the owner or the grants of the object that has exactly this name.
    pub fn change_access(
        &mut self,
        namespace: Namespace,
        name: &str,
        change: impl FnOnce(&mut Access),
    ) {
        let Some(before) = self.access(namespace, name) else { return };
        let mut access = before.clone();
        change(&mut access);
        if access == *before {
            return;
        }
        if self.id(namespace, name).is_none() {
            self.put_schema(PUBLIC);
        }
        in_namespace!(namespace, self => entries; entries.set_access(name, access));
    }
}
