//! The shared catalog: one object in SDFS, cached by the leader.
//!
//! It is read when a statement first needs it, so an unreadable catalog fails only those
//! statements. Scripts are planned against a snapshot without a lock, and their changes are
//! committed only if that snapshot is still current. A catalog in an older format is upgraded in
//! memory. It is stored in the current format by the first commit after every node supports that.

use std::sync::{Arc, Mutex};

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, PutOptions, UpdateVersion};
use rainstorm_base::sync::lock;
use rainstorm_engine::{Error, ErrorKind, Result};
use rainstorm_jobs::Failure;
use rainstorm_membership::MembershipRef;
use rainstorm_planner::Planner;
use rainstorm_planner::catalog::{Catalog, Change};
use rainstorm_sdfs::{Sdfs, using_reserve};
use tokio::sync::watch;

use super::dropped::{Dropped, names_in};
use crate::planning_threads;

const PATH: &str = "catalog/default";

/// One version of the catalog.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    pub(crate) catalog: Catalog,
    /// `None` if the object does not exist.
    version: Option<UpdateVersion>,
    dropped: Dropped,
}

impl Snapshot {
    /// Returns whether a statement has dropped the view with this id or the log with this URL. If the
    /// catalog lacks it for any other reason, its files must stay.
    pub(crate) fn has_dropped(&self, name: &str) -> bool {
        self.dropped.contains(name) && self.lacks(name)
    }

    /// Returns whether no definition, readable or not, has the view with this id or the log with this
    /// URL.
    pub(crate) fn lacks(&self, name: &str) -> bool {
        !names_in(&self.catalog).contains(name)
    }
}

/// Reads and writes the catalog.
#[derive(Debug)]
pub(crate) struct SharedCatalog {
    store: Arc<dyn ObjectStore>,
    planner: Planner,
    /// The nodes that may read the catalog. `None` if they are unknown.
    members: Option<MembershipRef>,
    /// Knows the masters that vote, also those that are not members now.
    masters: Option<Sdfs>,
    cached: Mutex<Option<Arc<Snapshot>>>,
    /// Held while the object is read or written, never while a script is planned.
    io: tokio::sync::Mutex<()>,
    changes: watch::Sender<()>,
}

impl SharedCatalog {
    pub(crate) fn new(store: Arc<dyn ObjectStore>, planner: Planner) -> Self {
        Self {
            store,
            planner,
            members: None,
            masters: None,
            cached: Mutex::default(),
            io: tokio::sync::Mutex::default(),
            changes: watch::Sender::default(),
        }
    }

    /// Allows the newest format to be written, once all of these nodes support it.
    pub(crate) fn in_cluster(self, members: MembershipRef, masters: Option<Sdfs>) -> Self {
        Self { members: Some(members), masters, ..self }
    }

    /// Returns whether every node is known to read the newest format. A voter that has been down
    /// since the other nodes started has an unknown release, and may become the leader.
    fn is_upgraded(&self) -> bool {
        let Some(members) = &self.members else { return false };
        let known: Vec<_> = members.list().into_iter().map(|node| node.uuid).collect();
        let voters = self.masters.as_ref().map(|masters| masters.lead().borrow().voters.clone());
        !members.has_release("0.2")
            && voters.iter().flatten().all(|voter| known.contains(&voter.to_string()))
    }

    /// Returns the current version.
    ///
    /// # Errors
    /// `Invalid` if it cannot be read. The next call tries again.
    pub(crate) async fn snapshot(&self) -> Result<Arc<Snapshot>> {
        if let Some(snapshot) = lock(&self.cached).clone() {
            return Ok(snapshot);
        }
        let _io = self.io.lock().await;
        if let Some(snapshot) = lock(&self.cached).clone() {
            return Ok(snapshot);
        }
        let snapshot = Arc::new(self.read().await.map_err(unreadable)?);
        *lock(&self.cached) = Some(Arc::clone(&snapshot));
        Ok(snapshot)
    }

    /// Returns a receiver that is notified after each later commit, also if its outcome is unknown.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Replaces `base` with `catalog`. Returns `false`, and changes nothing, if `base` is outdated.
    ///
    /// # Errors
    /// `Storage` if the catalog cannot be written.
    pub(crate) async fn commit(&self, base: &Arc<Snapshot>, catalog: &Catalog) -> Result<bool> {
        let stored = catalog.clone();
        let encode =
            if self.is_upgraded() { Catalog::to_document } else { Catalog::to_document_for_0_2 };
        let body = planning_threads::on_thread(move || encode(&stored)).await?.into();
        let _io = self.io.lock().await;
        if !lock(&self.cached).as_ref().is_some_and(|current| Arc::ptr_eq(current, base)) {
            return Ok(false);
        }
        let dropped = base.dropped.record((&base.catalog, catalog), &*self.store).await?;
        let mode = base.version.clone().map_or(PutMode::Create, PutMode::Update);
        let path = Path::from(PATH);
        let put = self.store.put_opts(&path, body, PutOptions::from(mode));
        let changes = catalog.changes_since(&base.catalog);
        let only_drops = changes.iter().all(|(.., change)| *change == Change::Dropped);
        let written = if only_drops { using_reserve(put).await } else { put.await };
        // After a failure the stored version is unknown, so it is read again.
        *lock(&self.cached) = written.as_ref().ok().map(|written| {
            Arc::new(Snapshot {
                catalog: catalog.clone(),
                version: Some(written.clone().into()),
                dropped,
            })
        });
        self.changes.send_replace(());
        written.map(|_| true).map_err(|error| Error::storage("write the catalog", error))
    }

    async fn read(&self) -> Result<Snapshot> {
        let failed = |error| Error::storage("read from SDFS", error);
        let dropped = Dropped::read(&*self.store).await?;
        let found = match self.store.get(&Path::from(PATH)).await {
            Err(object_store::Error::NotFound { .. }) => {
                return Ok(Snapshot { dropped, ..Snapshot::default() });
            }
            found => found.map_err(failed)?,
        };
        let version =
            UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
        let text = String::from_utf8(found.bytes().await.map_err(failed)?.into());
        let text = text.map_err(|error| Error::Invalid(error.to_string()))?;
        let catalog = self.parse(text).await?;
        for unreadable in catalog.unreadable() {
            let (name, reason) = (&unreadable.name, &unreadable.reason);
            tracing::warn!(name, reason, "a definition could not be read back from the catalog");
        }
        Ok(Snapshot { catalog, version: Some(version), dropped })
    }

    /// Parses the result of [`Catalog::to_document`] or [`Catalog::to_script`].
    pub(crate) async fn parse(&self, text: String) -> Result<Catalog> {
        let planner = self.planner.clone();
        let parsed = planning_threads::on_thread(move || planner.catalog(&text)).await?;
        parsed.map_err(|errors| Error::Invalid(errors.to_string()))
    }
}

/// Reads the catalog from a cluster's files.
///
/// # Errors
/// `Invalid` if it cannot be read.
pub async fn read_catalog(files: Arc<dyn ObjectStore>, planner: Planner) -> Result<Catalog> {
    Ok(SharedCatalog::new(files, planner).snapshot().await?.catalog.clone())
}

/// Describes a failed read. Replacing the catalog is advised only if a retry cannot help.
fn unreadable(cause: Error) -> Error {
    let advice = match cause.kind() {
        ErrorKind::Retry | ErrorKind::Unavailable => "try again later",
        ErrorKind::Invalid | ErrorKind::Data | ErrorKind::Bug => {
            "if it is damaged, replace it with `rainstorm fs put --force`, or start with an empty \
             one after `rainstorm fs rm --force`"
        }
    };
    let cause = Failure::from(cause).text();
    Error::Invalid(format!("cannot read the catalog (sdfs:///{PATH}): {cause}; {advice}"))
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;
    use rainstorm_base::time::{ClockRef, SystemClock};
    use rainstorm_planner::script::Script;
    use rainstorm_planner::session::Session;

    use super::*;
    use crate::testing::InactiveNodes;

    fn shared(store: &Arc<InMemory>) -> SharedCatalog {
        let clock: ClockRef = Arc::new(SystemClock);
        SharedCatalog::new(Arc::clone(store) as _, Planner::new(&clock))
    }

    #[tokio::test]
    async fn a_commit_on_an_outdated_snapshot_changes_nothing() {
        let store = Arc::new(InMemory::new());
        let catalog = shared(&store);
        let base = catalog.snapshot().await.unwrap();
        let first = catalog.parse("CREATE VIEW a AS SELECT 1 AS x;".into()).await.unwrap();
        let second = catalog.parse("CREATE VIEW b AS SELECT 2 AS x;".into()).await.unwrap();
        assert!(catalog.commit(&base, &first).await.unwrap());
        assert!(!catalog.commit(&base, &second).await.unwrap());
        let stored = shared(&store).snapshot().await.unwrap();
        assert_eq!(stored.catalog.to_script(), first.to_script());
    }

    #[tokio::test]
    async fn views_get_the_new_format_once_no_node_of_0_2_is_known() {
        let store = Arc::new(InMemory::new());
        let mut session = Session::default();
        let text = "CREATE MATERIALIZED VIEW v AS SELECT 'it''s' AS s".to_owned();
        let script = Script { text, ..Script::default() };
        shared(&store).planner.plan(&mut session, &script).unwrap();
        for (release, version) in [("0.2.1", 3), ("0.3.0", 4)] {
            let catalog =
                shared(&store).in_cluster(Arc::new(InactiveNodes(vec!["0.3.0", release])), None);
            let base = catalog.snapshot().await.unwrap();
            assert!(catalog.commit(&base, &session.catalog).await.unwrap());
            let text = store.get(&Path::from(PATH)).await.unwrap().bytes().await.unwrap();
            assert!(text.starts_with(format!("-- rainstorm catalog {version}\n").as_bytes()));
            let stored = shared(&store).snapshot().await.unwrap();
            assert_eq!(stored.catalog.materialized_views().count(), 1);
            assert_eq!(stored.catalog.to_script(), session.catalog.to_script());
        }
    }

    #[test]
    fn only_a_permanent_error_advises_a_repair() {
        let timeout = object_store::Error::Generic { store: "SDFS", source: "timed out".into() };
        let transient = unreadable(Error::storage("read from SDFS", timeout)).to_string();
        assert!(transient.ends_with("timed out; try again later"), "{transient}");
        let damaged = unreadable(Error::Invalid("garbage".into())).to_string();
        assert!(damaged.contains("rainstorm fs put --force"), "{damaged}");
    }

    #[tokio::test]
    async fn an_unreadable_catalog_is_read_again_after_its_repair() {
        let store = Arc::new(InMemory::new());
        store.put(&Path::from(PATH), vec![0xff_u8, 0xfe].into()).await.unwrap();
        let catalog = shared(&store);
        let error = catalog.snapshot().await.unwrap_err().to_string();
        assert!(error.starts_with("cannot read the catalog") && error.contains("utf-8"), "{error}");
        store.put(&Path::from(PATH), "CREATE VIEW a AS SELECT 1 AS x;".into()).await.unwrap();
        assert!(catalog.snapshot().await.unwrap().catalog.relation("a").is_some());
    }
}
