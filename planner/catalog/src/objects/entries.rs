//! The objects of one namespace of a catalog.
//!
//! The maps are persistent: a change copies only one path of their trees, and two versions are
//! compared without visiting what they share.

use std::sync::{Arc, OnceLock};

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};

use super::Access;
use super::dependencies::Mention;

/// An object with its id, its owner and its grants.
#[derive(Debug)]
pub(super) struct Entry<T> {
    pub(super) id: u64,
    pub(super) value: Arc<T>,
    pub(super) access: Arc<Access>,
    pub(super) mentions: Arc<[Mention]>,
    /// An object that is computed from the value when it is first needed.
    pub(super) derived: Arc<OnceLock<Option<T>>>,
}

impl<T> Clone for Entry<T> {
    fn clone(&self) -> Self {
        let (value, access) = (Arc::clone(&self.value), Arc::clone(&self.access));
        Self {
            id: self.id,
            value,
            access,
            mentions: Arc::clone(&self.mentions),
            derived: Arc::clone(&self.derived),
        }
    }
}

/// Compares addresses, so an object that is replaced by an equal one has changed.
impl<T> PartialEq for Entry<T> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.value, &other.value) && Arc::ptr_eq(&self.access, &other.access)
    }
}

/// The name of an object, and its entries before and after a change.
pub(super) type Difference<'a, T> = (&'a str, Option<&'a Entry<T>>, Option<&'a Entry<T>>);

/// Objects by their exact names.
#[derive(Debug)]
pub(super) struct Entries<T> {
    by_name: OrdMap<String, Entry<T>>,
    /// Each name in lower case, and as declared.
    spellings: OrdSet<(String, String)>,
    /// Each mentioned name in lower case, and the object that mentions it.
    mentions: OrdSet<(String, String)>,
}

impl<T> Default for Entries<T> {
    fn default() -> Self {
        Self { by_name: OrdMap::new(), spellings: OrdSet::new(), mentions: OrdSet::new() }
    }
}

impl<T> Clone for Entries<T> {
    fn clone(&self) -> Self {
        let (spellings, mentions) = (self.spellings.clone(), self.mentions.clone());
        Self { by_name: self.by_name.clone(), spellings, mentions }
    }
}

impl<T: PartialEq> PartialEq for Entries<T> {
    fn eq(&self, other: &Self) -> bool {
        self.differences(other).all(|(_, before, after)| {
            before.zip(after).is_some_and(|(before, after)| {
                (before.id, &before.value, &before.access)
                    == (after.id, &after.value, &after.access)
            })
        })
    }
}

impl<T> Entries<T> {
    pub(super) fn exact(&self, name: &str) -> Option<&Entry<T>> {
        self.by_name.get(name)
    }

    /// Finds an exact match, or else the only match that ignores case.
    pub(super) fn find(&self, name: &str) -> Option<(&str, &Entry<T>)> {
        let similar = || {
            let mut spellings = self.spellings_of(name);
            spellings.next().filter(|_| spellings.next().is_none())
        };
        let found = self.by_name.get_key_value(name);
        let (name, entry) = found.or_else(|| self.by_name.get_key_value(similar()?))?;
        Some((name, entry))
    }

    /// Returns the names that equal this one if case is ignored.
    pub(super) fn spellings_of(&self, name: &str) -> impl Iterator<Item = &str> + use<'_, T> {
        paired_with(&self.spellings, name)
    }

    /// Returns a name that begins with a prefix, which is in lower case.
    pub(super) fn beginning(&self, prefix: &str) -> Option<&str> {
        let (folded, name) = self.spellings.range(pair(prefix, "")..).next()?;
        folded.starts_with(prefix).then_some(name)
    }

    /// Returns the objects that mention a name, in any case.
    pub(super) fn mentioning(&self, name: &str) -> impl Iterator<Item = &str> + use<'_, T> {
        paired_with(&self.mentions, name)
    }

    /// Returns the objects, sorted by name.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Entry<T>)> {
        self.by_name.iter().map(|(name, entry)| (name.as_str(), entry))
    }

    pub(super) fn insert(&mut self, name: &str, entry: Entry<T>) {
        self.remove(name);
        self.spellings.insert(pair(name, name));
        self.mentions.extend(entry.mentions.iter().map(|mention| pair(&mention.name, name)));
        self.by_name.insert(name.to_owned(), entry);
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Entry<T>> {
        self.exact(name)?;
        let entry = self.by_name.remove(name)?;
        self.spellings.remove(&pair(name, name));
        for mention in entry.mentions.iter() {
            self.mentions.remove(&pair(&mention.name, name));
        }
        Some(entry)
    }

    /// Adds an object under a new id. If it replaces one, it keeps that id and those grants.
    pub(super) fn put(&mut self, next_id: &mut u64, name: &str, value: T, mentions: Vec<Mention>) {
        let kept = self.exact(name).map(|known| (known.id, Arc::clone(&known.access)));
        let (id, access) = kept.unwrap_or((*next_id, Arc::default()));
        *next_id += 1;
        self.insert(
            name,
            Entry {
                id,
                value: Arc::new(value),
                access,
                mentions: mentions.into(),
                derived: Arc::default(),
            },
        );
    }

    pub(super) fn rename(&mut self, name: &str, to: &str) {
        if let Some(entry) = self.remove(name) {
            self.insert(to, entry);
        }
    }

    pub(super) fn set_access(&mut self, name: &str, access: Access) {
        if let Some(entry) = self.by_name.get_mut(name) {
            entry.access = Arc::new(access);
        }
    }

    /// Returns the objects with exactly these names, without their owners and grants.
    pub(super) fn only<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> Self {
        let mut chosen = Self::default();
        for (name, entry) in names.into_iter().filter_map(|it| Some((it, self.exact(it)?))) {
            chosen.insert(name, Entry { access: Arc::default(), ..entry.clone() });
        }
        chosen
    }

    /// Returns the objects that differ in a later version, sorted by name.
    pub(super) fn differences<'a>(
        &'a self,
        later: &'a Self,
    ) -> impl Iterator<Item = Difference<'a, T>> {
        self.by_name.diff(&later.by_name).map(|item| match item {
            DiffItem::Add(name, after) => (name.as_str(), None, Some(after)),
            DiffItem::Update { old, new } => (old.0.as_str(), Some(old.1), Some(new.1)),
            DiffItem::Remove(name, before) => (name.as_str(), Some(before), None),
        })
    }
}

fn pair(key: &str, name: &str) -> (String, String) {
    (key.to_ascii_lowercase(), name.to_owned())
}

fn paired_with<'a>(
    pairs: &'a OrdSet<(String, String)>,
    key: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let first = pair(key, "");
    let pairs = pairs.range(first.clone()..);
    pairs.take_while(move |(key, _)| *key == first.0).map(|(_, name)| name.as_str())
}
