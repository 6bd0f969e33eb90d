//! The list of the views, logs and sources that statements have dropped.
//!
//! The leader deletes their files in the background. It must not conclude from the catalog alone that
//! they were dropped, because a catalog may also be damaged, incomplete or restored from an old copy.

use std::collections::BTreeSet;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::format::Format;
use rainstorm_builtin::http;
use rainstorm_catalog::{Catalog, Change, Materialization, Namespace, Relation};
use rainstorm_core::{Error, Result};
use rainstorm_sdfs::using_reserve;

const PATH: &str = "catalog/_dropped";
const FORMAT: Format = Format::new("dropped", 1);
const HEADER: &str = "rainstorm dropped 1";
/// How many earlier names are kept when new ones are added.
const EARLIER_MAX: usize = 250;

/// The ids of dropped views and the URLs of dropped logs, newest first.
#[derive(Debug, Clone, Default)]
pub(super) struct Dropped {
    names: Vec<String>,
    /// Why the stored list must not be replaced.
    newer_format: Option<String>,
}

impl Dropped {
    pub(super) async fn read(store: &dyn ObjectStore) -> Result<Self> {
        let failed = |error| Error::storage(format!("read /{PATH}"), error);
        let bytes = match store.get(&Path::from(PATH)).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(Self::default()),
            found => found.map_err(failed)?.bytes().await.map_err(failed)?,
        };
        if let Err(newer) = FORMAT.check_header(&bytes) {
            return Ok(Self { names: Vec::new(), newer_format: Some(newer.to_string()) });
        }
        let names = String::from_utf8_lossy(&bytes).lines().skip(1).map(str::to_owned).collect();
        Ok(Self { names, newer_format: None })
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }

    /// Returns whether it has the id of a source, which alone consists of hexadecimal digits.
    pub(super) fn has_source(&self) -> bool {
        self.names.iter().any(|name| name.bytes().all(|byte| byte.is_ascii_hexdigit()))
    }

    /// Adds what a change of the catalog drops, and stores the list. This precedes the change. If that
    /// then fails, the names do no harm, because the catalog still has them.
    pub(super) async fn record(
        &self,
        (before, after): (&Catalog, &Catalog),
        changes: &[(Namespace, String, Change)],
        store: &dyn ObjectStore,
    ) -> Result<Self> {
        let in_changed = |catalog: &Catalog| {
            let names = changes.iter().filter(|(space, ..)| *space == Namespace::Relation);
            names_in(catalog, names.filter_map(|(_, name, _)| catalog.relation(name)))
        };
        let mut names: Vec<_> =
            in_changed(before).difference(&in_changed(after)).cloned().collect();
        // Only a log can belong to several tables.
        if names.iter().any(|name| name.starts_with(http::DIRECTORY)) {
            let kept = names_in(after, after.relations());
            names.retain(|name| !kept.contains(name));
        }
        if names.is_empty() {
            return Ok(self.clone());
        }
        if let Some(newer) = &self.newer_format {
            return Err(Error::Invalid(format!("cannot read /{PATH}: {newer}")));
        }
        names.extend(self.names.iter().take(EARLIER_MAX).cloned());
        let (path, text) = (Path::from(PATH), format!("{HEADER}\n{}\n", names.join("\n")));
        let written = using_reserve(store.put(&path, text.into())).await;
        written.map_err(|error| Error::storage("record a DROP", error))?;
        Ok(Self { names, newer_format: None })
    }
}

/// Returns the ids of the views and the URLs of the logs among some relations of a catalog, and those
/// that the texts of its unreadable definitions name.
pub(super) fn names_in<'a>(
    catalog: &'a Catalog,
    relations: impl Iterator<Item = &'a Relation>,
) -> BTreeSet<String> {
    let relations: Vec<_> = relations.collect();
    let tables: Vec<_> = relations.iter().filter_map(|relation| relation.table()).collect();
    let paths = tables.iter().filter_map(|table| table.options.get("path").map(String::as_str));
    let strings = catalog.unreadable().flat_map(|definition| definition.sql.split('\''));
    let logs = paths.chain(strings).filter(|path| path.starts_with(http::DIRECTORY));
    let builds = format!("sdfs:///{}/", Materialization::DIRECTORY);
    let unreadable_views = catalog
        .unreadable()
        .filter(|definition| definition.is_materialized_view)
        .flat_map(|definition| definition.sql.split('\''))
        .filter_map(|path| Some(path.strip_prefix(&builds)?.rsplit_once('-')?.0));
    let views = tables.iter().filter_map(|table| table.view_id());
    let sources = relations.iter().filter_map(|found| Some(found.as_source()?.record.id.clone()));
    logs.chain(unreadable_views).chain(views).map(str::to_owned).chain(sources).collect()
}
