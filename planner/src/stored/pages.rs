//! Stores a large catalog in pages, so that a change does not write all of it again.
//!
//! The *head* is the catalog's document. It has the objects that have changed lately, and names the
//! *pages*: immutable documents with the other objects, each for a range of ids. When the head is
//! full, the pages of its objects are replaced. Replacing the head commits a change.

use std::collections::{BTreeMap, BTreeSet};

use imbl::OrdMap;
use rainstorm_base::ids::unique_id;
use rainstorm_catalog::{Catalog, Difference, Namespace};
use rainstorm_functions::Registry;
use rainstorm_parser::error::SqlErrors;
use serde::{Deserialize, Serialize};

use super::document::{Document, VERSION, VERSION_WITH_TIMELINE};
use super::object::Encoded;
use super::references::bind_earlier_views;
use super::{document_of, invalid, version_of};

/// The most changed objects in the head.
const HEAD_OBJECTS_MAX: usize = 64;
const PAGE_OBJECTS_MAX: usize = 256;

/// The file with the objects from an id up to the first of the next page.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Page {
    first_id: u64,
    file: String,
}

/// How one version of a catalog is stored. Clones share the texts of the objects.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct StoredCatalog {
    objects: OrdMap<u64, Encoded>,
    pages: Vec<Page>,
    /// The ids of the objects that differ from their pages, including dropped ones.
    changed: BTreeSet<u64>,
    is_typed: bool,
    has_references: bool,
}

/// The files that store a change, in the order in which they are written or deleted.
#[doc(hidden)]
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct CatalogFiles {
    /// The names and the texts of the new pages.
    pub pages: Vec<(String, String)>,
    /// The text of the head.
    pub head: String,
    /// The names of the pages that the head no longer has.
    pub obsolete: Vec<String>,
}

impl StoredCatalog {
    /// Returns the names of the pages of a head.
    ///
    /// # Errors
    /// If the text has a newer format, or is damaged.
    pub fn pages_of(head: &str) -> Result<Vec<String>, SqlErrors> {
        let pages = document_of(head)?.into_iter().flat_map(|document| document.pages);
        Ok(pages.map(|page| page.file).collect())
    }

    /// Returns whether release 0.2 refuses a head, as it must once a cluster uses the timeline.
    #[must_use]
    pub fn is_for_timeline(head: &str) -> bool {
        version_of(head).0 >= VERSION_WITH_TIMELINE
    }

    /// Returns whether a head is *typed*: it has the kinds and the attributes of tables as fields.
    #[must_use]
    pub fn is_typed_head(head: &str) -> bool {
        version_of(head).0 >= VERSION
    }

    /// Returns whether it has a stored head that is [typed](Self::is_typed_head).
    #[must_use]
    pub fn is_typed(&self) -> bool {
        self.is_typed
    }

    /// Loads a catalog from its head and the texts of its pages.
    pub(crate) fn load(
        functions: &Registry,
        head: &str,
        pages: &[String],
    ) -> Result<(Catalog, Self), SqlErrors> {
        let is_typed = Self::is_typed_head(head);
        let document = document_of(head)?;
        let has_references = document.as_ref().is_some_and(|head| head.has_references);
        let (mut catalog, mut stored) = match document {
            Some(head) if !head.pages.is_empty() => Self::load_pages(functions, head, pages)?,
            Some(head) => (head.load(functions)?.0, Self::default()),
            None => (super::catalog(functions, head)?, Self::default()),
        };
        if !has_references {
            bind_earlier_views(&mut catalog);
        }
        stored.objects = encoded(&catalog, has_references);
        if stored.pages.is_empty() {
            stored.changed = stored.objects.keys().copied().collect();
        }
        Ok((catalog, Self { is_typed, has_references, ..stored }))
    }

    /// Returns the catalog of a head with pages, and how it is divided among them.
    fn load_pages(
        functions: &Registry,
        mut head: Document,
        pages: &[String],
    ) -> Result<(Catalog, Self), SqlErrors> {
        let mut objects = BTreeMap::new();
        for (page, text) in head.pages.iter().zip(pages) {
            let named = |reason: String| invalid(format!("page {}: {reason}", page.file));
            let document = document_of(text).map_err(|it| named(super::load::reason(&it)))?;
            let document = document.filter(|document| document.next_id <= head.next_id);
            let document =
                document.ok_or_else(|| named("it is not a page of this catalog".into()))?;
            objects.extend(document.objects.into_iter().map(|object| (object.id, object)));
        }
        let mut changed = BTreeSet::from_iter(std::mem::take(&mut head.dropped));
        objects.retain(|id, _| !changed.contains(id));
        changed.extend(head.objects.iter().map(|object| object.id));
        objects.extend(head.objects.drain(..).map(|object| (object.id, object)));
        let pages = std::mem::take(&mut head.pages);
        let whole = Document { objects: objects.into_values().collect(), ..head };
        let (catalog, outdated) = whole.load(functions)?;
        changed.extend(outdated);
        Ok((catalog, Self { pages, changed, ..Self::default() }))
    }

    /// Returns how a later version of its catalog is stored, and the files to get there. A catalog
    /// in an earlier form is rewritten completely.
    #[must_use]
    pub fn next(&self, before: &Catalog, after: &Catalog) -> (Self, CatalogFiles) {
        self.next_with(before, after, true)
    }

    /// Like [`next`](Self::next). Release 0.4 can read the files only if they have no references.
    #[must_use]
    pub fn next_with(
        &self,
        before: &Catalog,
        after: &Catalog,
        has_references: bool,
    ) -> (Self, CatalogFiles) {
        let (mut next, mut files) = (self.clone(), CatalogFiles::default());
        if self.is_typed && self.has_references == has_references {
            next.update(before, after);
        } else {
            files.obsolete =
                std::mem::take(&mut next.pages).into_iter().map(|page| page.file).collect();
            next.objects = encoded(after, has_references);
            next.changed = next.objects.keys().copied().collect();
            (next.is_typed, next.has_references) = (true, has_references);
        }
        if next.changed.len() > HEAD_OBJECTS_MAX {
            next.replace_pages(after.next_id(), &mut files);
        }
        let is_dropped = |id: &u64| !next.pages.is_empty() && !next.objects.contains_key(id);
        let dropped = next.changed.iter().copied().filter(is_dropped).collect();
        let pages = next.pages.clone();
        let head = Document { has_references, pages, dropped, ..Document::head_of(after) };
        let objects = next.changed.iter().filter_map(|id| next.objects.get(id));
        files.head = head.to_text(objects);
        (next, files)
    }

    /// Encodes the objects that differ between two versions.
    fn update(&mut self, before: &Catalog, after: &Catalog) {
        let differences = after.differences_since(before);
        let unreadable = before.ordered_unreadable().iter();
        let removed = unreadable.filter(|it| !after.ordered_unreadable().contains(it));
        for id in differences.iter().filter_map(|it| it.former_id).chain(removed.map(|it| it.0)) {
            self.objects.remove(&id);
            self.changed.insert(id);
        }
        let mut names = BTreeSet::new();
        for Difference { namespace, name, former_id, .. } in &differences {
            names.insert((*namespace, name.as_str()));
            if *former_id != after.id(*namespace, name)
                || before.reference(name) != after.reference(name)
            {
                // Their dependencies or references have changed.
                let users = after.mentioning(Namespace::Relation, name);
                names.extend(users.into_iter().map(|user| (Namespace::Relation, user)));
            }
        }
        let has_references = self.has_references;
        let encode = |name| Encoded::of(after, name, has_references);
        for object in names.into_iter().filter_map(encode) {
            self.changed.insert(object.id);
            self.objects.insert(object.id, object);
        }
        if self.pages.is_empty() {
            self.changed.retain(|id| self.objects.contains_key(id));
        }
    }

    /// Moves the changed objects into new pages.
    fn replace_pages(&mut self, next_id: u64, files: &mut CatalogFiles) {
        let (changed, former) =
            (std::mem::take(&mut self.changed), std::mem::take(&mut self.pages));
        let boundaries = former.iter().skip(1).map(|page| page.first_id);
        let bounds: Vec<_> = [0].into_iter().chain(boundaries).chain([u64::MAX]).collect();
        for (index, ids) in bounds.windows(2).map(|it| it[0]..it[1]).enumerate() {
            if changed.range(ids.clone()).next().is_none() {
                self.pages.extend(former.get(index).cloned());
                continue;
            }
            files.obsolete.extend(former.get(index).map(|page| page.file.clone()));
            let objects: Vec<_> = self.objects.range(ids).map(|(_, object)| object).collect();
            for objects in objects.chunks(PAGE_OBJECTS_MAX) {
                let (first_id, document) =
                    (objects[0].id, Document { next_id, ..Document::default() });
                let file = format!("{first_id}-{}", unique_id().simple());
                files.pages.push((file.clone(), document.to_text(objects.iter().copied())));
                self.pages.push(Page { first_id, file });
            }
        }
    }
}

fn encoded(catalog: &Catalog, with_references: bool) -> OrdMap<u64, Encoded> {
    Encoded::all_of(catalog, with_references)
        .into_iter()
        .map(|object| (object.id, object))
        .collect()
}
