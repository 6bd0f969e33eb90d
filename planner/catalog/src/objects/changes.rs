//! The differences between two versions of a catalog. Finding them takes time in proportion to
//! their number.

use std::sync::Arc;

use super::Catalog;
use super::in_namespace;

/// A set of names that must differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Namespace {
    /// Tables and views.
    Relation,
    /// Functions.
    Function,
    /// Schemas.
    Schema,
    /// Roles.
    Role,
}

impl Namespace {
    pub const ALL: [Self; 4] = [Self::Relation, Self::Function, Self::Schema, Self::Role];

    /// Returns the word for one of its objects.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Relation => "relation",
            Self::Function => "function",
            Self::Schema => "schema",
            Self::Role => "role",
        }
    }
}

/// What has happened to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// It is new.
    Created,
    /// It has another definition.
    Altered,
    /// It no longer exists.
    Dropped,
}

/// An object whose definition, owner or grants differ between two versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The namespace of its name.
    pub namespace: Namespace,
    /// Its exact name. An object that was renamed is dropped under one name and created under another.
    pub name: String,
    /// `None` if only its owner or its grants differ.
    pub change: Option<Change>,
    /// The id that had the name before.
    pub former_id: Option<u64>,
}

impl Catalog {
    /// Returns the objects whose definitions differ from those of an earlier clone of this catalog.
    #[must_use]
    pub fn changes_since(&self, before: &Self) -> Vec<(Namespace, String, Change)> {
        let differences = self.differences_since(before).into_iter();
        let mut changes: Vec<_> =
            differences.filter_map(|it| Some((it.namespace, it.name, it.change?))).collect();
        changes.sort_by_key(|(.., change)| *change == Change::Dropped);
        changes
    }

    /// Like [`changes_since`](Self::changes_since), and includes changes of owners and grants.
    #[must_use]
    pub fn differences_since(&self, before: &Self) -> Vec<Difference> {
        let mut all = Vec::new();
        for namespace in Namespace::ALL {
            in_namespace!(namespace, before => earlier, self => later; {
                all.extend(earlier.differences(later).map(|(name, before, after)| {
                    let change = match (before, after) {
                        (None, _) => Some(Change::Created),
                        (_, None) => Some(Change::Dropped),
                        (Some(before), Some(after)) => {
                            (!Arc::ptr_eq(&before.value, &after.value)).then_some(Change::Altered)
                        }
                    };
                    let former_id = before.map(|entry| entry.id);
                    Difference { namespace, name: name.to_owned(), change, former_id }
                }));
            });
        }
        all
    }
}
