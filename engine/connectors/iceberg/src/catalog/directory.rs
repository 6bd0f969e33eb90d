//! A catalog without a server, in the layout of Iceberg's Hadoop catalog.
//!
//! The current version of a table is its highest `metadata/vN.metadata.json`. A commit creates the
//! next one with a conditional write. `version-hint.text` is only for other engines.

use async_trait::async_trait;
use object_store::PutMode;
use rainstorm_base::ids::unique_id;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use serde_json::json;

use super::table::{Catalog, Patience, Table, TableName};
use crate::files::{Files, damaged};
use crate::spec::metadata::Metadata;
use crate::spec::partition::FIRST_PARTITION_FIELD;
use crate::spec::update::{NewTable, Update};

const SUFFIX: &str = ".metadata.json";

pub(super) struct Directory {
    root: String,
    files: Files,
    context: ConnectorContext,
}

/// Returns the number in the name or the URL of a metadata file.
fn version_of(url: &str) -> Option<u64> {
    url.rsplit('/').next()?.strip_prefix('v')?.strip_suffix(SUFFIX)?.parse().ok()
}

impl Directory {
    pub(super) fn new(root: &str, context: ConnectorContext) -> Self {
        let root = root.strip_suffix('/').unwrap_or(root).to_owned();
        Self { files: Files::new(&context.storage, &root, &root), root, context }
    }

    fn namespace(&self, name: &str) -> String {
        format!("{}/{}", self.root, name.replace('.', "/"))
    }

    fn location(&self, name: &TableName) -> String {
        format!("{}/{}", self.namespace(&name.namespace), name.table)
    }

    fn folder(&self, name: &TableName) -> String {
        format!("{}/metadata", self.location(name))
    }

    fn url(&self, name: &TableName, version: u64) -> String {
        format!("{}/v{version}{SUFFIX}", self.folder(name))
    }

    /// Lists the versions in ascending order.
    async fn versions(&self, name: &TableName) -> Result<Vec<u64>> {
        let names = self.files.list(&self.folder(name), "v").await?;
        if let Some(file) = names.iter().find(|file| file.contains(".gz")) {
            return Err(damaged(file, "compressed metadata is only supported with a REST catalog"));
        }
        let mut versions: Vec<_> = names.iter().filter_map(|name| version_of(name)).collect();
        versions.sort_unstable();
        Ok(versions)
    }

    /// Creates a version. Returns whether it is known to have become the current one.
    async fn publish(&self, name: &TableName, version: u64, table: &Metadata) -> Result<bool> {
        let url = self.url(name, version);
        let (store, path) = self.files.resolve(&url)?;
        let content =
            serde_json::to_vec(table).map_err(|error| Error::Internal(error.to_string()))?;
        match store.put_opts(&path, content.into(), PutMode::Create.into()).await {
            Err(object_store::Error::AlreadyExists { .. }) => return Ok(false),
            put => put.map_err(|error| Error::storage(format!("write '{url}'"), error))?,
        };
        // A writer that was paused may have taken the number of a version that is deleted by now.
        let versions = self.versions(name).await?;
        if versions.last() != Some(&version) {
            return Ok(false);
        }
        let hint = format!("{}/version-hint.text", self.folder(name));
        self.files.write(&hint, version.to_string().into()).await?;
        if table.property("write.metadata.delete-after-commit.enabled") == Some(true) {
            let old = versions.iter().rev().skip(table.previous_files.len() + 1);
            self.files.delete(old.map(|old| self.url(name, *old)).collect()).await?;
        }
        Ok(true)
    }
}

#[async_trait]
impl Catalog for Directory {
    async fn namespaces(&self) -> Result<Vec<String>> {
        self.files.list_directories(&self.root).await
    }

    async fn tables(&self, namespace: &str) -> Result<Vec<String>> {
        let mut tables = Vec::new();
        for table in self.files.list_directories(&self.namespace(namespace)).await? {
            let name = TableName { namespace: namespace.to_owned(), table };
            if !self.files.list(&self.folder(&name), "v").await?.is_empty() {
                tables.push(name.table);
            }
        }
        Ok(tables)
    }

    async fn load(&self, name: &TableName, _: Patience) -> Result<Option<Table>> {
        let Some(version) = self.versions(name).await?.pop() else {
            let folder = self.folder(name);
            if self.files.list(&folder, "0").await?.iter().any(|file| file.ends_with(SUFFIX)) {
                return Err(damaged(
                    &folder,
                    "it belongs to a catalog with a server; set its 'uri'",
                ));
            }
            return Ok(None);
        };
        let url = self.url(name, version);
        let content = self.files.find(&url).await?.ok_or_else(|| Error::External {
            message: format!("'{url}' was deleted before it could be read"),
            is_transient: true,
        })?;
        let json = serde_json::from_slice(&content).map_err(|error| damaged(&url, error))?;
        let metadata = Metadata::parse(json).map_err(|reason| damaged(&url, reason))?;
        let files = Files::new(&self.context.storage, &self.location(name), &metadata.location);
        Ok(Some(Table { metadata: metadata.into(), url, files }))
    }

    async fn create(&self, name: &TableName, table: &NewTable) -> Result<bool> {
        let metadata = Metadata::parse(json!({
            "format-version": table.format_version, "table-uuid": unique_id().to_string(),
            "location": self.location(name), "last-updated-ms": self.context.clock.now_ms(),
            "last-column-id": table.last_column_id, "schemas": [table.schema], "current-schema-id": 0,
            "partition-specs": [table.spec], "default-spec-id": 0,
            "last-partition-id": FIRST_PARTITION_FIELD - 1 + table.spec.fields.len() as i32,
            "sort-orders": [{ "order-id": 0, "fields": [] }], "default-sort-order-id": 0,
            "properties": table.properties, "next-row-id": (table.format_version >= 3).then_some(0),
        }));
        self.publish(name, 1, &metadata.map_err(Error::Internal)?).await
    }

    async fn commit(
        &self,
        name: &TableName,
        base: &Table,
        updates: Vec<Update>,
    ) -> Result<Option<Table>> {
        let mut next = Metadata::clone(&base.metadata);
        for update in updates {
            update.apply(&mut next);
        }
        let kept = next.property("write.metadata.previous-versions-max").unwrap_or(100).max(1);
        let log = &mut next.previous_files;
        log.push(json!({ "timestamp-ms": next.last_updated_ms, "metadata-file": base.url }));
        log.drain(..log.len().saturating_sub(kept));
        next.last_updated_ms = next.last_updated_ms.max(self.context.clock.now_ms());
        let version = version_of(&base.url).unwrap_or_default() + 1;
        let is_current = self.publish(name, version, &next).await?;
        let (url, files) = (self.url(name, version), base.files.clone());
        Ok(is_current.then(|| Table { metadata: next.into(), url, files }))
    }
}
