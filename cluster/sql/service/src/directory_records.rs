//! The stored records that say why a table's directory is kept although the catalog lacks it.
//!
//! A record is a JSON file with the name of its directory. `docs/internals/tables.md` lists their lifetimes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::format::Format;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::DroppedTable;
use rainstorm_core::connector::timeline::DIRECTORY;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::record::JobRecords;
use rainstorm_sdfs::using_reserve;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// Has a mark for each directory that is being deleted.
pub(crate) const MARKS: &str = "catalog/_purges";

/// A kind of record.
pub(crate) trait Record: Serialize + DeserializeOwned {
    const FOLDER: &'static str;
    const FORMAT: Format;

    fn path(name: &str) -> Path {
        Path::from(Self::FOLDER).join(name)
    }
}

/// The time at which this record was written is that of the DROP.
impl Record for DroppedTable {
    const FOLDER: &'static str = "catalog/_dropped_tables";
    const FORMAT: Format = Format::new("dropped table", 1);
}

/// Who has created a temporary table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TemporaryOwner {
    /// The name of the client. It is empty for a submitted script.
    pub(crate) client: String,
    /// Whether the client keeps a request open at the leader for as long as it is connected.
    pub(crate) is_attached: bool,
    /// The name of the script, if that can be restored.
    pub(crate) job: Option<String>,
}

impl Record for TemporaryOwner {
    const FOLDER: &'static str = "catalog/_temporary";
    const FORMAT: Format = Format::new("temporary table", 1);
}

/// The settings of ALTER SYSTEM. A cluster that an earlier release has created has the defaults.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct ClusterSettings {
    /// With `None`, dropped tables never expire.
    dropped_table_retention_ms: Option<u64>,
}

impl Record for ClusterSettings {
    const FOLDER: &'static str = "catalog";
    const FORMAT: Format = Format::new("cluster settings", 1);
}

impl ClusterSettings {
    const NAME: &'static str = "_settings";

    /// Returns the retention of dropped tables, or `None` if they never expire.
    pub(crate) async fn retention(store: &dyn ObjectStore) -> Result<Option<Duration>> {
        let settings = read::<Self>(store, Self::NAME).await?.unwrap_or_default();
        Ok(settings.dropped_table_retention_ms.map(Duration::from_millis))
    }

    /// Stores the retention. Unless it `replaces`, it leaves existing settings alone.
    pub(crate) async fn set_retention(
        store: &dyn ObjectStore,
        retention: Option<Duration>,
        replaces: bool,
    ) -> Result<()> {
        if read::<Self>(store, Self::NAME).await?.is_some() && !replaces {
            return Ok(());
        }
        let dropped_table_retention_ms = retention.map(|time| time.as_millis() as u64);
        write(store, Self::NAME, &Self { dropped_table_retention_ms }).await
    }
}

/// Returns the name of a directory, which its records and its mark have too.
pub(crate) fn name_of(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}

pub(crate) fn url_of(name: &str) -> String {
    format!("{DIRECTORY}/{name}")
}

/// Stores a record, also on a full disk.
pub(crate) async fn write<T: Record>(
    store: &dyn ObjectStore,
    name: &str,
    record: &T,
) -> Result<()> {
    let mut fields = json!(record);
    fields["version"] = T::FORMAT.version().into();
    let path = T::path(name);
    let written = using_reserve(store.put(&path, fields.to_string().into())).await;
    written.map(drop).map_err(|error| Error::storage(format!("write /{path}"), error))
}

pub(crate) async fn read<T: Record>(store: &dyn ObjectStore, name: &str) -> Result<Option<T>> {
    let path = T::path(name);
    match async { store.get(&path).await?.bytes().await }.await {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(Error::storage(format!("read /{path}"), error)),
        Ok(bytes) => T::FORMAT
            .decode(&bytes)
            .map(Some)
            .map_err(|error| Error::unreadable(format!("/{path}"), error)),
    }
}

/// Returns the names of the files in a folder, each with the time of its last write, newest first.
pub(crate) async fn list(
    store: &dyn ObjectStore,
    folder: &str,
) -> Result<Vec<(String, TimestampMs)>> {
    let files = store.list(Some(&Path::from(folder))).try_collect::<Vec<_>>().await;
    let mut files = files.map_err(|error| Error::storage(format!("list /{folder}"), error))?;
    files.sort_by_key(|file| std::cmp::Reverse(file.last_modified));
    let named = files.iter().filter_map(|file| {
        Some((file.location.filename()?.to_owned(), file.last_modified.timestamp_millis()))
    });
    Ok(named.collect())
}

/// Returns the wanted table that was dropped last.
pub(crate) async fn last_dropped(
    store: &dyn ObjectStore,
    is_wanted: &dyn Fn(&DroppedTable) -> bool,
) -> Result<Option<DroppedTable>> {
    for (name, _) in list(store, DroppedTable::FOLDER).await? {
        if let Some(table) = read(store, &name).await?.filter(is_wanted) {
            return Ok(Some(table));
        }
    }
    Ok(None)
}

/// The texts in which the records of jobs may name directories, by the names of the jobs.
pub(crate) struct RestorableJobs(BTreeMap<String, String>);

impl RestorableJobs {
    pub(crate) async fn read(
        store: &Arc<dyn ObjectStore>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        let records = JobRecords::new(store);
        let mut texts = BTreeMap::new();
        for name in records.names().await? {
            if is_wanted(&name) {
                let record = records.read(&name).await?;
                let script = record.submission.as_ref().map_or("", |script| &script.request.text);
                texts.insert(name, format!("{}\n{script}", record.definitions().catalog));
            }
        }
        Ok(Self(texts))
    }

    pub(crate) fn has(&self, job: &str) -> bool {
        self.0.contains_key(job)
    }

    /// Returns the name of a job that may read or write a directory.
    pub(crate) fn user_of(&self, url: &str) -> Option<&str> {
        self.0.iter().find(|(_, text)| text.contains(name_of(url))).map(|(job, _)| job.as_str())
    }
}
