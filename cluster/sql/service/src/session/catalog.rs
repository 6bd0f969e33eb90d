//! The shared catalog, cached by the leader.
//!
//! It is read when a statement first needs it, so an unreadable catalog fails only those
//! statements. Scripts are planned against a snapshot without a lock, and their changes are
//! committed only if that snapshot is still current. A catalog in an older format is upgraded in
//! memory. It is stored in the current format by the first commit.
//!
//! A change commits in a record of the timeline. The head in SDFS is then replaced, so that other programs
//! can read and repair the catalog. The record counts only while the head that it replaces is in place.

use std::sync::{Arc, Mutex};

use futures::future::{OptionFuture, try_join_all};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Change, Namespace};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_jobs::Failure;
use rainstorm_macros::boxed;
use rainstorm_membership::MembershipRef;
use rainstorm_planner::error::SqlErrors;
use rainstorm_planner::steps::DROPPED_TABLE_RETENTION;
use rainstorm_planner::{self as released, CatalogFiles, Planner, StoredCatalog};
use rainstorm_sdfs::using_reserve;
use rainstorm_timeline::{CatalogHead, Opener, Timeline, WithCatalog, stored_catalog};
use tokio::sync::watch;

use super::dropped::{Dropped, names_in};
use crate::directory_records::{self, ClusterSettings, name_of};
use crate::planning_threads;

const PATH: &str = "catalog/default";
const PAGES: &str = "catalog/_pages";

/// One version of the catalog.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    pub(crate) catalog: Catalog,
    /// `None` if the object does not exist.
    version: Option<UpdateVersion>,
    /// Whether it is stored in the format that release 0.2 refuses because of the timeline.
    is_for_timeline: bool,
    stored: StoredCatalog,
    dropped: Dropped,
}

impl Snapshot {
    /// Creates the version that only a transaction sees. It cannot be the base of a commit.
    pub(crate) fn uncommitted(catalog: Catalog) -> Arc<Self> {
        Arc::new(Self { catalog, ..Self::default() })
    }

    fn e_tag(&self) -> Option<String> {
        self.version.as_ref()?.e_tag.clone()
    }

    /// Records what a change drops. The first change of a new cluster also gives those tables a retention.
    async fn record_removals(
        &self,
        after: &Catalog,
        changes: &[(Namespace, String, Change)],
        store: &dyn ObjectStore,
    ) -> Result<Dropped> {
        if self.version.is_none() {
            ClusterSettings::set_retention(store, Some(DROPPED_TABLE_RETENTION), false).await?;
        }
        for table in released::dropped_tables(changes, &self.catalog, after) {
            directory_records::write(store, name_of(&table.directory), &table).await?;
        }
        self.dropped.record((&self.catalog, after), changes, store).await
    }

    /// Returns whether a statement has dropped the view with this id or the log with this URL. If the
    /// catalog lacks it for any other reason, its files must stay.
    pub(crate) fn has_dropped(&self, name: &str) -> bool {
        self.dropped.contains(name) && self.lacks(name)
    }

    /// Returns whether a statement has recently dropped a shared source.
    pub(crate) fn has_dropped_a_source(&self) -> bool {
        self.dropped.has_source()
    }

    /// Returns whether no definition, readable or not, has the view with this id or the log with this
    /// URL.
    pub(crate) fn lacks(&self, name: &str) -> bool {
        !names_in(&self.catalog, self.catalog.relations()).contains(name)
    }
}

/// Reads and writes the catalog.
#[derive(Debug)]
pub(crate) struct SharedCatalog {
    store: Arc<dyn ObjectStore>,
    planner: Planner,
    /// `None` outside a running cluster.
    timeline: Option<Arc<Opener>>,
    /// `None` outside a running cluster.
    members: Option<MembershipRef>,
    /// Set if it reads the timeline of a cluster that is not running.
    offline_clock: Option<ClockRef>,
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
            timeline: None,
            members: None,
            offline_clock: None,
            cached: Mutex::default(),
            io: tokio::sync::Mutex::default(),
            changes: watch::Sender::default(),
        }
    }

    /// Makes it find a last change that only the timeline has, in a cluster that is not running.
    pub(crate) fn offline(self, clock: &ClockRef) -> Self {
        Self { offline_clock: Some(Arc::clone(clock)), ..self }
    }

    /// Makes it commit through the timeline of a leader.
    pub(crate) fn in_cluster(self, timeline: &Arc<Opener>, members: &MembershipRef) -> Self {
        Self { timeline: Some(Arc::clone(timeline)), members: Some(Arc::clone(members)), ..self }
    }

    /// Stores a catalog of release 0.2 or earlier in the newest format. That release, which would
    /// miss the rows that are only on the timeline, then refuses it.
    ///
    /// # Errors
    /// As [`snapshot`](Self::snapshot) and [`commit`](Self::commit).
    pub(crate) async fn upgrade(&self) -> Result<()> {
        let base = self.snapshot().await?;
        if base.version.is_some() && !base.is_for_timeline {
            // Any commit that overtakes this one has the newest format too.
            self.commit(&base, &base.catalog).await?;
        }
        Ok(())
    }

    /// Returns the current version.
    ///
    /// # Errors
    /// If it cannot be read. The next call tries again.
    pub(crate) async fn snapshot(&self) -> Result<Arc<Snapshot>> {
        if let Some(snapshot) = lock(&self.cached).clone() {
            return Ok(snapshot);
        }
        let _io = self.io.lock().await;
        if let Some(snapshot) = lock(&self.cached).clone() {
            return Ok(snapshot);
        }
        let snapshot = Arc::new(self.read(None).await.map_err(unreadable)?);
        *lock(&self.cached) = Some(Arc::clone(&snapshot));
        Ok(snapshot)
    }

    /// Reads the catalog again on a replica. `last` is its last change on the leader's timeline.
    pub(crate) async fn reload(&self, last: Option<&CatalogHead>) -> Result<()> {
        let snapshot = Arc::new(self.read(last).await?);
        *lock(&self.cached) = Some(snapshot);
        self.changes.send_replace(());
        Ok(())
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
        Box::pin(self.commit_with(base, catalog, WithCatalog::default())).await
    }

    /// Like [`commit`](Self::commit), and commits rows and replacements at the same timestamp.
    pub(crate) async fn commit_with(
        &self,
        base: &Arc<Snapshot>,
        catalog: &Catalog,
        others: WithCatalog,
    ) -> Result<bool> {
        let (changes, mut catalog) = (catalog.changes_since(&base.catalog), catalog.clone());
        // A sink gains a column together with its input, whichever statement or source adds it.
        let outdated_builds = catalog.widen_sinks(&changes);
        let timeline = self.timeline_of(base).await?;
        if timeline.is_none() && !others.is_empty() {
            if base.stored.is_typed() {
                return Err(Error::Internal("rows cannot commit without a timeline".to_owned()));
            }
            // A leader looks for a record only if the head is typed.
            return Box::pin(self.commit(base, &base.catalog)).await.map(|_| false);
        }
        let (before, after) = (Arc::clone(base), catalog.clone());
        let is_mixed = self.members.as_ref().is_some_and(|members| members.has_release("0.4"));
        let encode = move || before.stored.next_with(&before.catalog, &after, !is_mixed);
        let (stored, files) = planning_threads::on_thread(encode).await?;
        let _io = self.io.lock().await;
        if !lock(&self.cached).as_ref().is_some_and(|current| Arc::ptr_eq(current, base)) {
            return Ok(false);
        }
        if timeline.is_some() && self.was_replaced(base).await? {
            *lock(&self.cached) = None;
            self.changes.send_replace(());
            return Ok(false);
        }
        let dropped = Box::pin(base.record_removals(&catalog, &changes, &*self.store)).await?;
        if !others.is_empty() {
            // A reader of the new rows must not get the old definitions, so it waits for `io`.
            *lock(&self.cached) = None;
        }
        // Access can be revoked on a full disk, and space can be freed.
        let adds_nothing = changes.iter().all(|(.., change)| *change == Change::Dropped);
        let write = Box::pin(self.write(files, base, timeline.as_deref(), adds_nothing, others));
        let written = if adds_nothing { using_reserve(write).await } else { write.await };
        if written.is_ok()
            && let Some(timeline) = self.timeline.as_ref().and_then(|it| it.if_open())
        {
            // No row has the new columns yet. The reconcilers restart these jobs.
            for url in &outdated_builds {
                timeline.withhold_ticks(url);
            }
        }
        // If the stored version is unknown, it is read again.
        *lock(&self.cached) = written.as_ref().ok().cloned().flatten().map(|version| {
            Arc::new(Snapshot {
                catalog,
                version: Some(version),
                is_for_timeline: true,
                stored,
                dropped,
            })
        });
        self.changes.send_replace(());
        written.map(|_| true)
    }

    /// Returns the timeline, if the changes of this version commit there.
    async fn timeline_of(&self, base: &Snapshot) -> Result<Option<Arc<Timeline>>> {
        let opener = self.timeline.as_ref().filter(|_| base.stored.is_typed());
        OptionFuture::from(opener.map(Opener::open)).await.transpose()
    }

    /// Returns whether another program has replaced or removed the head of a version.
    async fn was_replaced(&self, base: &Snapshot) -> Result<bool> {
        match self.store.head(&Path::from(PATH)).await {
            Ok(head) => Ok(head.e_tag != base.e_tag()),
            Err(object_store::Error::NotFound { .. }) => Ok(true),
            Err(error) => Err(write_failed(error)),
        }
    }

    /// Stores a change. Returns the version of the new head, or `None` if only the timeline has it for sure.
    async fn write(
        &self,
        files: CatalogFiles,
        base: &Snapshot,
        timeline: Option<&Timeline>,
        frees_space: bool,
        others: WithCatalog,
    ) -> Result<Option<UpdateVersion>> {
        for (name, text) in files.pages {
            self.store
                .put(&Path::from(PAGES).join(name), text.into())
                .await
                .map_err(write_failed)?;
        }
        let version = if let Some(timeline) = timeline {
            let head = CatalogHead { text: files.head.as_str().into(), replaces: base.e_tag() };
            timeline.commit_catalog(head, frees_space, others).await?;
            let Some(version) = self.copy_head(&files.head, base.version.clone()).await else {
                return Ok(None);
            };
            version
        } else {
            self.put_head(&files.head, base.version.clone()).await.map_err(write_failed)?
        };
        for name in files.obsolete {
            if let Err(error) = self.store.delete(&Path::from(PAGES).join(name)).await {
                tracing::debug!(%error, "a former page of the catalog stays");
            }
        }
        Ok(Some(version))
    }

    async fn put_head(
        &self,
        text: &str,
        replaced: Option<UpdateVersion>,
    ) -> object_store::Result<UpdateVersion> {
        let mode = replaced.map_or(PutMode::Create, PutMode::Update);
        self.store
            .put_opts(&Path::from(PATH), text.to_owned().into(), mode.into())
            .await
            .map(Into::into)
    }

    /// Stores a head that the timeline has committed. The next read repeats that if it fails.
    async fn copy_head(
        &self,
        text: &str,
        replaced: Option<UpdateVersion>,
    ) -> Option<UpdateVersion> {
        let copied = using_reserve(self.put_head(text, replaced)).await;
        copied
            .inspect_err(
                |error| tracing::warn!(%error, "the file of the catalog lacks its last change"),
            )
            .ok()
    }

    /// Returns the last change of the catalog, if the timeline has one.
    async fn last_change(&self) -> Result<Option<CatalogHead>> {
        let found = match (&self.timeline, &self.offline_clock) {
            (Some(opener), _) => opener.open().await.map(|timeline| timeline.catalog()),
            (None, Some(clock)) => Box::pin(stored_catalog(&self.store, clock)).await,
            (None, None) => Ok(None),
        };
        match found {
            // The statements that need the timeline report this, and so does each change of the catalog.
            Err(error) if !is_transient(&error) => {
                tracing::warn!(%error, "the catalog is read without the timeline, and may lack its last change");
                Ok(None)
            }
            found => found,
        }
    }

    async fn read(&self, last: Option<&CatalogHead>) -> Result<Snapshot> {
        // The leader may replace a page while another process reads the catalog.
        match self.read_once(last).await {
            Err(error) if error.kind() == ErrorKind::Invalid => self.read_once(last).await,
            read => read,
        }
    }

    async fn read_page(&self, name: String) -> Result<String> {
        let path = Path::from(PAGES).join(name);
        match async { self.store.get(&path).await?.bytes().await }.await {
            Err(object_store::Error::NotFound { .. }) => {
                Err(Error::Invalid(format!("its page /{path} is missing")))
            }
            Err(error) => Err(Error::storage("read from SDFS", error)),
            Ok(bytes) => String::from_utf8(bytes.into())
                .map_err(|it| Error::Invalid(format!("/{path}: {it}"))),
        }
    }

    async fn read_once(&self, last: Option<&CatalogHead>) -> Result<Snapshot> {
        let failed = |error| Error::storage("read from SDFS", error);
        let dropped = Dropped::read(&*self.store).await?;
        let found = match self.store.get(&Path::from(PATH)).await {
            Err(object_store::Error::NotFound { .. }) => {
                return Ok(Snapshot { dropped, ..Snapshot::default() });
            }
            found => found.map_err(failed)?,
        };
        let mut version =
            UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
        let text = String::from_utf8(found.bytes().await.map_err(failed)?.into());
        let mut text = text.map_err(|error| Error::Invalid(error.to_string()))?;
        if let Some(head) = last.filter(|head| head.replaces == version.e_tag) {
            text = head.text.to_string();
        } else if StoredCatalog::is_typed_head(&text)
            && let Some(head) =
                self.last_change().await?.filter(|head| head.replaces == version.e_tag)
        {
            text = head.text.to_string();
            version = self.copy_head(&text, Some(version.clone())).await.unwrap_or(version);
        }
        let is_for_timeline = StoredCatalog::is_for_timeline(&text);
        let invalid = |errors: SqlErrors| Error::Invalid(errors.to_string());
        let pages = StoredCatalog::pages_of(&text).map_err(invalid)?;
        let pages = try_join_all(pages.into_iter().map(|name| self.read_page(name))).await?;
        let planner = self.planner.clone();
        let loaded =
            planning_threads::on_thread(move || planner.stored_catalog(&text, &pages)).await?;
        let (catalog, stored) = loaded.map_err(invalid)?;
        for unreadable in catalog.unreadable() {
            let (name, reason) = (&unreadable.name, &unreadable.reason);
            tracing::warn!(name, reason, "a definition could not be read back from the catalog");
        }
        Ok(Snapshot { catalog, version: Some(version), is_for_timeline, stored, dropped })
    }

    /// Parses the result of [`rainstorm_planner::to_definitions`].
    pub(crate) async fn parse(&self, text: String) -> Result<Catalog> {
        let planner = self.planner.clone();
        let parsed = planning_threads::on_thread(move || planner.definitions(&text)).await?;
        parsed.map_err(|errors| Error::Invalid(errors.to_string()))
    }
}

/// Reads the catalog from a cluster's files.
///
/// # Errors
/// If it cannot be read.
#[boxed]
pub async fn read_catalog(
    files: Arc<dyn ObjectStore>,
    planner: Planner,
) -> Result<released::catalog::Catalog> {
    Ok(SharedCatalog::new(files, planner).snapshot().await?.catalog.clone().into())
}

fn write_failed(error: object_store::Error) -> Error {
    Error::storage("write the catalog", error)
}

fn is_transient(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable)
}

/// Describes a failed read. Replacing the catalog is advised only if a retry cannot help.
fn unreadable(cause: Error) -> Error {
    let is_transient = is_transient(&cause);
    let advice = if is_transient {
        "try again later"
    } else {
        "if it is damaged, replace it with `rainstorm fs put --force`, or start with an empty one \
         after `rainstorm fs rm --force`"
    };
    let cause = Failure::from(cause).text();
    let message = format!("cannot read the catalog (sdfs:///{PATH}): {cause}; {advice}");
    if is_transient { Error::External { message, is_transient } } else { Error::Invalid(message) }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;
    use rainstorm_base::time::SystemClock;
    use rainstorm_core::connector::ConnectorContext;

    use super::*;

    fn shared(store: &Arc<InMemory>) -> SharedCatalog {
        let clock: ClockRef = Arc::new(SystemClock);
        SharedCatalog::new(Arc::clone(store) as _, Planner::new(&clock))
    }

    async fn first_line(store: &InMemory) -> String {
        let bytes = store.get(&Path::from(PATH)).await.unwrap().bytes().await.unwrap();
        String::from_utf8_lossy(&bytes).lines().next().unwrap().to_owned()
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
        assert_eq!(released::to_script(&stored.catalog), released::to_script(&first));
    }

    #[tokio::test]
    async fn an_upgrade_changes_only_the_format() {
        let store = Arc::new(InMemory::new());
        store.put(&Path::from(PATH), "CREATE VIEW a AS SELECT 1 AS x;".into()).await.unwrap();
        shared(&store).upgrade().await.unwrap();
        assert_eq!(first_line(&store).await, "-- rainstorm catalog 9");
        assert!(shared(&store).snapshot().await.unwrap().catalog.relation("a").is_some());
    }

    #[tokio::test]
    async fn a_change_that_only_the_timeline_has_counts_until_the_head_is_replaced() {
        let (store, clock): (_, ClockRef) = (Arc::new(InMemory::new()), Arc::new(SystemClock));
        let context =
            ConnectorContext { clock: Arc::clone(&clock), ..ConnectorContext::for_planning() };
        let leader = |term| SharedCatalog {
            timeline: Some(Opener::new(&(Arc::clone(&store) as _), &context, term)),
            ..shared(&store)
        };
        let names = async |catalog: &SharedCatalog| {
            let snapshot = catalog.snapshot().await.unwrap();
            snapshot.catalog.relations().map(|view| view.name().to_owned()).collect::<Vec<_>>()
        };
        let first = leader(1);
        let old = first.parse("CREATE VIEW a AS SELECT 1 AS x;".into()).await.unwrap();
        assert!(first.commit(&first.snapshot().await.unwrap(), &old).await.unwrap());
        // The leader is lost between the record and the file.
        let new = first.parse("CREATE VIEW b AS SELECT 1 AS x;".into()).await.unwrap();
        let base = first.snapshot().await.unwrap();
        let head = CatalogHead { text: released::to_document(&new).into(), replaces: base.e_tag() };
        let timeline = first.timeline_of(&base).await.unwrap().unwrap();
        timeline.commit_catalog(head, false, WithCatalog::default()).await.unwrap();
        assert_eq!(names(&shared(&store)).await, ["a"]);
        assert_eq!(names(&leader(2)).await, ["b"]);
        assert_eq!(names(&shared(&store)).await, ["b"]);

        store.put(&Path::from(PATH), released::to_document(&old).into()).await.unwrap();
        assert_eq!(names(&leader(3)).await, ["a"]);
    }

    #[test]
    fn only_a_permanent_error_advises_a_repair() {
        let timeout = object_store::Error::Generic { store: "SDFS", source: "timed out".into() };
        let transient = unreadable(Error::storage("read from SDFS", timeout));
        assert_eq!(transient.kind(), ErrorKind::Retry);
        let transient = transient.to_string();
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
