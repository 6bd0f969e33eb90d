//! Moves the changes of a transaction onto a later version of the catalog.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use super::entries::Entry;
use super::in_namespace;
use super::{Catalog, Change, Difference, Namespace};

/// An object that two concurrent changes both depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict(String);

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Conflict {
    fn about(object: &Difference) -> Self {
        Self(format!("{} '{}'", object.namespace.name(), object.name))
    }
}

/// One of two versions that descend from the same catalog.
struct Side<'a> {
    catalog: &'a Catalog,
    differences: Vec<Difference>,
}

impl<'a> Side<'a> {
    fn new(catalog: &'a Catalog, base: &Catalog) -> Self {
        let mut differences = catalog.differences_since(base);
        differences.retain(|object| !catalog.has_same(base, object));
        Self { catalog, differences }
    }

    /// Returns an object of this side's change that the other side has changed too, or relies on.
    fn conflict_with(&self, other: &Self) -> Option<&Difference> {
        let names: BTreeSet<_> =
            other.differences.iter().map(|object| (object.namespace, &*object.name)).collect();
        let defined = other.differences.iter().filter(|object| {
            object.namespace == Namespace::Relation
                && matches!(object.change, Some(Change::Created | Change::Altered))
        });
        let used =
            defined.clone().flat_map(|user| other.catalog.mentions(user.namespace, &user.name));
        let used: BTreeSet<_> = used
            .filter_map(|mention| Some((mention.namespace, mention.find(other.catalog)?)))
            .chain(defined.map(|user| (Namespace::Schema, other.catalog.split(&user.name).0)))
            .collect();
        self.differences.iter().find(|object| {
            let name = (object.namespace, object.name.as_str());
            let loses_role = object.namespace == Namespace::Role
                && object.change == Some(Change::Dropped)
                && other.differences.iter().any(|granted| other.names_role(granted, &object.name));
            names.contains(&name) && !self.catalog.has_same(other.catalog, object)
                || object.change.is_some() && used.contains(&name)
                || loses_role
        })
    }

    fn names_role(&self, object: &Difference, role: &str) -> bool {
        self.catalog.access(object.namespace, &object.name).is_some_and(|access| {
            let mut grants = access.defaults.values().chain([&access.grants]);
            access.owner.as_deref() == Some(role)
                || grants.any(|grants| grants.iter().any(|(grantee, _)| grantee == role))
        })
    }
}

impl Catalog {
    /// Returns `onto` with the changes that this catalog has made to `base`. Its new objects get new ids.
    ///
    /// # Errors
    /// If `onto` has changed one of the same objects, or if one side has changed an object that a
    /// changed definition of the other side uses.
    pub fn rebased(&self, base: &Self, onto: &Self) -> Result<Self, Conflict> {
        let (own, other) = (Side::new(self, base), Side::new(onto, base));
        if let Some(object) = own.conflict_with(&other).or_else(|| other.conflict_with(&own)) {
            return Err(Conflict::about(object));
        }
        let mut merged = onto.clone();
        if self.default_grants != base.default_grants {
            if onto.default_grants != base.default_grants {
                return Err(Conflict("the default privileges".to_owned()));
            }
            merged.default_grants = Arc::clone(&self.default_grants);
        }
        let shift = onto.next.saturating_sub(base.next);
        merged.next = self.next.max(base.next) + shift;
        merged.unreadable.retain(|kept| self.unreadable.contains(kept));
        for Difference { namespace, name, .. } in &own.differences {
            in_namespace!(namespace, self => changed, &mut merged => entries; {
                entries.remove(name);
                if let Some(entry) = changed.exact(name) {
                    let id = if entry.id < base.next { entry.id } else { entry.id + shift };
                    entries.insert(name, Entry { id, ..entry.clone() });
                }
            });
        }
        Ok(merged)
    }

    /// Returns whether an object is equal in another catalog, or absent from both.
    fn has_same(&self, other: &Self, object: &Difference) -> bool {
        in_namespace!(object.namespace, self => one, other => another; {
            let (one, another) = (one.exact(&object.name), another.exact(&object.name));
            one.map(|entry| (entry.id, &entry.value, &entry.access))
                == another.map(|entry| (entry.id, &entry.value, &entry.access))
        })
    }
}
