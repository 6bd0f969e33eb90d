//! What a source has created in another system, and what must be released with its job.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use rainstorm_base::format::Format;
use rainstorm_macros::boxed;
use serde_json::{Value, json};

use super::{Connector, ConnectorContext, named};
use crate::{Error, JobId, Result};

const DIRECTORY: &str = "sdfs:///catalog/_leases";
const FORMAT: Format = Format::new("lease", 1);

/// An object in another system that a job needs in order to resume, such as a replication slot.
///
/// The master records which job holds it. When that job is removed, or starts afresh without it,
/// the master calls [`Connector::release`](super::Connector::release).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// Names the object for people, and tells it from all others of its connector.
    pub name: String,
    /// The options with which the connector releases it.
    pub options: BTreeMap<String, String>,
    /// Whether the job creates it. If not, it is released only if another job has created it.
    pub is_new: bool,
}

/// A lease with the job that holds it.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct HeldLease {
    /// The name of its connector.
    pub connector: String,
    /// The source table that needs it. Release 0.2.0 does not record that.
    pub table: Option<String>,
    /// The id of the job.
    pub job: String,
    /// The lease.
    pub lease: Lease,
}

impl HeldLease {
    /// Returns `None` if the lease has been given up.
    fn of_file(file: &Value) -> Option<Self> {
        let text = |key: &str| file[key].as_str().map(str::to_owned);
        text("script")?;
        let options = serde_json::from_value(file["options"].clone()).ok()?;
        let lease = Lease { name: text("name")?, options, is_new: false };
        Some(Self { connector: text("connector")?, table: text("table"), job: text("job")?, lease })
    }

    /// Asks the other system how many bytes of log it keeps for the lease.
    ///
    /// # Errors
    /// Errors of the connector.
    #[boxed]
    pub async fn retained_bytes(&self, context: &ConnectorContext) -> Result<Option<u64>> {
        let Some(mirroring) = named(&self.connector).and_then(<dyn Connector>::mirroring) else {
            return Ok(None);
        };
        mirroring.retained_bytes(self.lease.options.clone(), context.clone()).await
    }
}

/// The leases of a cluster: one JSON file for each, in SDFS.
///
/// The last job that has started with a lease holds it, so a savepoint takes it to another job. A
/// lease without a holder stays until its release has succeeded.
#[derive(Debug)]
pub struct LeaseStore {
    store: Arc<dyn ObjectStore>,
    directory: Path,
    context: ConnectorContext,
}

impl LeaseStore {
    /// Opens the leases of a cluster.
    ///
    /// # Errors
    /// `Invalid` if the storage has no SDFS.
    pub fn open(context: &ConnectorContext) -> Result<Self> {
        let (store, directory) = context.storage.resolve(DIRECTORY)?;
        Ok(Self { store, directory, context: context.clone() })
    }

    /// Records that a job of a script starts with these leases, each with the name of its connector.
    /// Those that it had before are given up.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn hold(&self, script: &str, job: &JobId, leases: &[(String, Lease)]) -> Result<()> {
        let held = |(connector, lease): &(String, Lease)| HeldLease {
            connector: connector.clone(),
            table: None,
            job: job.to_string(),
            lease: lease.clone(),
        };
        let leases: Vec<_> = leases.iter().map(held).collect();
        self.take_over(script, job, &leases).await.map(drop)
    }

    /// Like [`hold`](Self::hold). Returns those of the leases that other jobs held until now.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn take_over(
        &self,
        script: &str,
        job: &JobId,
        leases: &[HeldLease],
    ) -> Result<Vec<HeldLease>> {
        let (mut earlier, mut taken) = (self.read().await?, Vec::new());
        for HeldLease { connector, table, lease: Lease { name, options, is_new }, .. } in leases {
            let path = self.path(name);
            let before = earlier.remove(&path);
            if before.is_some() || *is_new {
                let file = json!({
                    "version": FORMAT.version(),
                    "connector": connector,
                    "name": name,
                    "options": options,
                    "script": script,
                    "job": job.as_str(),
                    "table": table,
                });
                self.write(&path, &file).await?;
            }
            let holder = before.as_ref().and_then(HeldLease::of_file);
            taken.extend(holder.filter(|held| held.job != job.as_str()));
        }
        earlier.retain(|_, file| file["script"] == script && file["job"] == job.as_str());
        self.give_up(earlier).await?;
        Ok(taken)
    }

    /// Gives up the leases of all jobs of a script.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn remove(&self, script: &str) -> Result<()> {
        self.remove_if(|holder| holder == script).await
    }

    /// Gives up the leases of the scripts whose names match.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    pub async fn remove_if(&self, matches: impl Fn(&str) -> bool) -> Result<()> {
        let mut held = self.read().await?;
        held.retain(|_, file| file["script"].as_str().is_some_and(&matches));
        self.give_up(held).await
    }

    /// Returns the leases that have a holder.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn held(&self) -> Result<Vec<HeldLease>> {
        Ok(self.read().await?.values().filter_map(HeldLease::of_file).collect())
    }

    /// Tries again to release the leases that were given up.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn sweep(&self) -> Result<()> {
        for (path, file) in self.read().await?.iter().filter(|(_, it)| it["script"].is_null()) {
            self.release(path, file).await?;
        }
        Ok(())
    }

    /// Returns the names of all leases.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn names(&self) -> Result<Vec<String>> {
        let files = self.read().await?;
        Ok(files.values().filter_map(|file| file["name"].as_str().map(str::to_owned)).collect())
    }

    /// Forgets all leases without releasing them, because another cluster may hold them too.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn forget_all(&self) -> Result<()> {
        for path in self.read().await?.keys() {
            self.store
                .delete(path)
                .await
                .map_err(|error| Error::storage("remove a lease", error))?;
        }
        Ok(())
    }

    /// All leases are marked first, so that the sweep finishes an interrupted call.
    async fn give_up(&self, mut leases: BTreeMap<Path, Value>) -> Result<()> {
        for (path, file) in &mut leases {
            file["script"] = Value::Null;
            self.write(path, file).await?;
        }
        for (path, file) in &leases {
            self.release(path, file).await?;
        }
        Ok(())
    }

    async fn release(&self, path: &Path, file: &Value) -> Result<()> {
        let Some(connector) = file["connector"].as_str().and_then(named) else { return Ok(()) };
        let options = serde_json::from_value(file["options"].clone()).unwrap_or_default();
        if let Err(error) = connector.log().release(options, self.context.clone()).await {
            tracing::warn!(lease = file["name"].as_str(), %error, "cannot release a lease; retrying");
            return Ok(());
        }
        match self.store.delete(path).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(Error::storage("remove a lease", error)),
        }
    }

    fn path(&self, name: &str) -> Path {
        self.directory.clone().join(name.replace(|it: char| !it.is_ascii_alphanumeric(), "_"))
    }

    async fn write(&self, path: &Path, file: &Value) -> Result<()> {
        let written = self.store.put(path, file.to_string().into()).await;
        written.map(drop).map_err(|error| Error::storage("record a lease", error))
    }

    /// Reads the files. Those that are damaged or newer are left alone.
    async fn read(&self) -> Result<BTreeMap<Path, Value>> {
        let failed = |error| Error::storage("read the leases", error);
        let listed: Vec<_> =
            self.store.list(Some(&self.directory)).try_collect().await.map_err(failed)?;
        let mut files = BTreeMap::new();
        for path in listed.into_iter().map(|file| file.location) {
            let bytes = match async { self.store.get(&path).await?.bytes().await }.await {
                Err(object_store::Error::NotFound { .. }) => continue,
                read => read.map_err(failed)?,
            };
            let file = FORMAT.parse(bytes).ok().filter(Value::is_object);
            files.extend(file.map(|file| (path, file)));
        }
        Ok(files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_read_with_or_without_its_table_unless_it_was_given_up() {
        let mut file = json!({
            "version": 1, "connector": "c", "name": "slot", "options": { "port": "1" },
            "script": "copy", "job": "copy-2",
        });
        let held = HeldLease::of_file(&file).unwrap();
        assert_eq!((&*held.job, held.table, &*held.lease.options["port"]), ("copy-2", None, "1"));
        file["table"] = "items".into();
        assert_eq!(HeldLease::of_file(&file).unwrap().table.as_deref(), Some("items"));
        file["script"] = Value::Null;
        assert!(HeldLease::of_file(&file).is_none());
    }
}
