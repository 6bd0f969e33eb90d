//! Reads the rows of a snapshot in the order of its key or of an index. `docs/internals/indexes.md` has the
//! design.
//!
//! Each file and each change of a relation has one *run* in each index. A run follows from its file, so it
//! can be deleted at any time, and any node can build it again.
//!
//! - `key`, `layout`: the order and the columns of entries
//! - `block`, `run`, `stored_name`: sorted entries, in memory and stored
//! - `cache`: keeps those in memory
//! - `build`: finds or builds the runs of a snapshot
//! - `merge`, `reader`: read them
//! - `gaps`: the ranges that readers skip

mod block;
mod build;
mod cache;
mod gaps;
mod key;
mod layout;
mod merge;
mod reader;
mod run;
mod stored_name;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use arrow::datatypes::SchemaRef;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore};
use rainstorm_base::sync::lock;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::memory::ProcessBudget;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use self::block::Sorted;
use self::build::Build;
use self::cache::{Cache, CacheKey};
use self::gaps::{Gaps, Subject};
pub use self::key::{KeyRange, encode};
use self::layout::{ColumnSet, Kind, Layout, name_of};
use self::merge::Runs;
pub use self::reader::IndexReader;
use self::stored_name::StoredName;
use crate::Snapshot;

/// Has a directory for each relation, with a file for each stored run.
const DIRECTORY: &str = "sdfs:///catalog/_timeline/indexes";
/// The cache gets the memory limit divided by this, and a section a quarter of that.
const MEMORY_DIVISOR: usize = 8;
const CACHE_BYTES_MAX: usize = 1 << 30;
const SECTION_BYTES_MAX: usize = 64 << 20;
/// A reader waits for the runs of up to this many bytes of files.
const AWAITED_BYTES: u64 = 32 << 20;

/// The sizes of runs. Tests lower them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sizes {
    /// The values in a block.
    pub(crate) block_bytes: usize,
    /// The memory for the entries that are sorted at once.
    pub(crate) section_bytes: usize,
    /// A run with fewer bytes of values stays in memory.
    pub(crate) stored_bytes: usize,
    pub(crate) cache_bytes: usize,
    /// A range without rows is remembered as a gap if it has this many entries.
    pub(crate) gap_entries: u64,
}

/// The indexes that one node reads.
pub struct Indexes {
    context: ConnectorContext,
    sizes: Sizes,
    cache: Cache,
    gaps: Gaps,
    builds: Mutex<HashMap<CacheKey, Build>>,
    /// The columns of the indexes that have been read or created, by the URLs of their relations.
    used: Mutex<BTreeMap<String, Used>>,
    /// The names of the columns that the views of this node read, by the URLs of their relations.
    wanted: Mutex<BTreeMap<String, BTreeSet<String>>>,
}

/// The layouts of the indexes of one definition, by their columns.
struct Used {
    relation: Arc<Definition>,
    layouts: BTreeMap<Vec<usize>, Arc<Layout>>,
}

impl std::fmt::Debug for Indexes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Indexes")
    }
}

impl Indexes {
    /// Creates the indexes of a node, with a share of its memory limit.
    pub fn new(context: &ConnectorContext) -> Arc<Self> {
        let share = ProcessBudget::global().limit_bytes() / MEMORY_DIVISOR;
        let sizes = Sizes {
            block_bytes: 32 << 10,
            section_bytes: (share / 4).min(SECTION_BYTES_MAX),
            stored_bytes: 1 << 20,
            cache_bytes: share.min(CACHE_BYTES_MAX),
            gap_entries: 16,
        };
        Self::with_sizes(context, sizes)
    }

    pub(crate) fn with_sizes(context: &ConnectorContext, sizes: Sizes) -> Arc<Self> {
        let (builds, used, wanted) = Default::default();
        let (context, cache) = (context.clone(), Cache::new(sizes.cache_bytes, &context.clock));
        Arc::new(Self { context, sizes, cache, gaps: Gaps::new(), builds, used, wanted })
    }

    #[cfg(test)]
    pub(crate) fn cached_entries(&self) -> usize {
        self.cache.len()
    }

    /// Starts to read the rows in ascending, disjoint ranges of an index. `columns` are those of the
    /// snapshot's relation. Rows with equal values are in the order of the relation's key.
    ///
    /// # Errors
    /// If a run is missing and cannot be built soon. The snapshot can still be scanned.
    #[boxed]
    pub async fn read(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        columns: &[usize],
        ranges: Vec<KeyRange>,
        is_descending: bool,
    ) -> Result<IndexReader> {
        let schema = &snapshot.relation.schema;
        let reader = self.reader(snapshot, columns, ranges, schema, None).await?;
        Ok(IndexReader { is_descending, ..reader })
    }

    /// Notes that a view reads some columns of a relation. The views of a node share the blocks that have all
    /// their columns.
    pub(crate) fn want(&self, relation: &Definition, columns: &SchemaRef) {
        let names = columns.fields().iter().map(|field| field.name().clone());
        lock(&self.wanted).entry(relation.url().to_owned()).or_default().extend(names);
    }

    /// Like [`read`](Self::read), in ascending order, for columns that have been [wanted](Self::want).
    #[boxed]
    pub(crate) async fn read_wanted(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        columns: &[usize],
        ranges: Vec<KeyRange>,
        wanted: &SchemaRef,
    ) -> Result<IndexReader> {
        let names = lock(&self.wanted).get(snapshot.relation.url()).cloned();
        self.reader(snapshot, columns, ranges, wanted, names.as_ref()).await
    }

    /// With `names`, the entries have only these columns beside those that sort them.
    async fn reader(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        columns: &[usize],
        mut ranges: Vec<KeyRange>,
        schema: &SchemaRef,
        names: Option<&BTreeSet<String>>,
    ) -> Result<IndexReader> {
        let layout = |columns: &[usize]| -> Result<_> {
            let whole = self.layout(&snapshot.relation, columns)?;
            Ok(whole.narrow(names.map_or(ColumnSet::ALL, |names| whole.columns_for(names))))
        };
        let index = self.open(snapshot, layout(columns)?, AWAITED_BYTES).await?;
        let mut primary = None;
        if index.layout.kind == Kind::Secondary {
            primary =
                Some(self.open(snapshot, layout(&snapshot.relation.key)?, AWAITED_BYTES).await?);
        }
        ranges.retain(|range| !range.is_empty());
        Ok(IndexReader {
            gaps: self.gaps.of(index.layout.name, &index.list),
            subject: Subject::of(snapshot),
            stretch: None,
            index,
            primary,
            ranges,
            is_descending: false,
            schema: Arc::clone(schema),
        })
    }

    async fn open(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        layout: Arc<Layout>,
        awaited_bytes: u64,
    ) -> Result<Runs> {
        let list = self.runs(snapshot, &layout, awaited_bytes).await?;
        Ok(Runs {
            indexes: Arc::clone(self),
            layout,
            list,
            fetched_blocks: 0.into(),
            passed_entries: 0.into(),
        })
    }

    /// Returns the layout of an index, and notes its use.
    fn layout(&self, relation: &Arc<Definition>, columns: &[usize]) -> Result<Arc<Layout>> {
        let mut all = lock(&self.used);
        let known = all.get(relation.url()).filter(|used| used.relation == *relation);
        if let Some(layout) = known.and_then(|used| used.layouts.get(columns)) {
            return Ok(Arc::clone(layout));
        }
        let mut layouts = known.map_or_default(|used| used.layouts.clone());
        let layout = Layout::new(relation, columns)?;
        layouts.insert(columns.to_vec(), Arc::clone(&layout));
        all.insert(relation.url().to_owned(), Used { relation: Arc::clone(relation), layouts });
        Ok(layout)
    }

    /// Returns the columns of the index that has this layout, unless the layout is narrow.
    fn columns_of(&self, relation: &Definition, layout: &Layout) -> Option<Vec<usize>> {
        let all = lock(&self.used);
        let mut layouts = all.get(relation.url())?.layouts.iter();
        layouts.find(|(_, known)| known.name == layout.name).map(|(columns, _)| columns.clone())
    }

    /// Returns the columns of a relation's indexes that have been read or built.
    pub fn in_use(&self, relation: &Arc<Definition>) -> Vec<Vec<usize>> {
        let all = lock(&self.used);
        let used = all.get(relation.url()).filter(|used| used.relation == *relation);
        used.map_or_default(|used| used.layouts.keys().cloned().collect())
    }

    /// Stores the runs that the large files of a snapshot lack in an index.
    ///
    /// # Errors
    /// `Storage`, `ProcessMemory`.
    #[boxed]
    pub async fn build(self: &Arc<Self>, snapshot: &Snapshot, columns: &[usize]) -> Result<()> {
        let large = snapshot.files.list.iter().filter(|file| !self.is_small(file));
        let files = snapshot.files.with(large.cloned().collect());
        let layout = self.layout(&snapshot.relation, columns)?;
        self.open(&Snapshot::of_files(&snapshot.relation, files), layout, u64::MAX).await.map(drop)
    }

    /// Waits until a relation may need a compaction, because its readers pass many outdated entries.
    #[doc(hidden)]
    pub async fn wasteful_reads(&self) {
        self.gaps.has_wasteful.notified().await;
    }

    /// Returns the URLs of the relations for which that has happened since the last call.
    #[doc(hidden)]
    pub fn take_wasteful(&self) -> BTreeSet<String> {
        self.gaps.take_wasteful()
    }

    /// Frees the runs of the changes that no snapshot has any more.
    pub fn drop_flushed(&self) {
        self.cache.drop_flushed();
    }

    /// Deletes the stored runs of the files that a snapshot lacks. With `indexes`, it also deletes those of
    /// all other indexes but the key.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn sweep(&self, snapshot: &Snapshot, indexes: Option<&[Vec<usize>]>) -> Result<()> {
        self.cache.drop_flushed();
        let relation = &snapshot.relation;
        let files: BTreeSet<_> =
            snapshot.files.list.iter().map(|file| name_of(&[&file.identity()])).collect();
        let layouts: Option<BTreeSet<_>> = indexes.map(|indexes| {
            let all = indexes.iter().chain([&relation.key]);
            let all = all.filter_map(|columns| Layout::new(relation, columns).ok());
            all.map(|layout| layout.name).collect()
        });
        if let (Some(indexes), Some(used)) = (indexes, lock(&self.used).get_mut(relation.url())) {
            used.layouts.retain(|columns, _| indexes.contains(columns) || *columns == relation.key);
        }
        let is_kept = |name: StoredName| {
            files.contains(&name.file)
                && layouts.as_ref().is_none_or(|kept| kept.contains(&name.layout))
        };
        self.delete(relation.url(), is_kept).await
    }

    /// Returns the size of the stored runs of an index.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn stored_bytes(&self, relation: &Definition, columns: &[usize]) -> Result<u64> {
        let layout = Layout::new(relation, columns)?.name;
        let runs = self.list(relation.url()).await?;
        let is_own = |run: &&ObjectMeta| {
            StoredName::parse(&run.location).is_some_and(|name| name.layout == layout)
        };
        Ok(runs.iter().filter(is_own).map(|run| run.size).sum())
    }

    /// Lists the stored runs of a relation.
    async fn list(&self, url: &str) -> Result<Vec<ObjectMeta>> {
        let (store, directory) = self.directory_of(url)?;
        store.list(Some(&directory)).try_collect().await.map_err(list_failed)
    }

    /// Estimates that size, from a sample of the entries.
    ///
    /// # Errors
    /// `Storage`; `Invalid` if the columns have no order.
    #[boxed]
    pub async fn estimated_bytes(&self, snapshot: &Snapshot, columns: &[usize]) -> Result<u64> {
        self.estimated_bytes_for(snapshot, columns, None).await
    }

    /// Like [`estimated_bytes`](Self::estimated_bytes), for views that read the columns with these names.
    ///
    /// # Errors
    /// `Storage`; `Invalid` if the columns have no order.
    #[doc(hidden)]
    #[boxed]
    pub async fn estimated_bytes_for(
        &self,
        snapshot: &Snapshot,
        columns: &[usize],
        names: Option<&BTreeSet<String>>,
    ) -> Result<u64> {
        let whole = Layout::new(&snapshot.relation, columns)?;
        let narrow = names.map(|names| whole.narrow(whole.columns_for(names)));
        let layout = narrow.filter(|narrow| narrow.is_stored_narrow()).unwrap_or(whole);
        let (sample, rows) = snapshot.sample(&layout.schema, &self.context).await?;
        let bytes: usize = sample.iter().map(row_bytes).sum();
        let entries = Sorted::new(sample.into_iter().map(Batch::insert).collect(), &layout)?;
        let block_rows = entries.order.len() * self.sizes.block_bytes / bytes.max(1);
        let packed = run::packed_bytes(&entries, block_rows.max(1))?;
        Ok((packed as f64 * rows as f64 / entries.order.len().max(1) as f64) as u64)
    }

    /// Deletes all runs of a relation.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn remove(&self, url: &str) -> Result<()> {
        lock(&self.used).remove(url);
        self.delete(url, |_| false).await
    }

    /// Returns the last parts of the URLs of the relations that have stored runs.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn stored_relations(&self) -> Result<Vec<String>> {
        let (store, directory) = self.context.storage.resolve(DIRECTORY)?;
        let listed = store.list_with_delimiter(Some(&directory)).await.map_err(sweep_failed)?;
        Ok(listed.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned).collect())
    }

    async fn delete(&self, url: &str, is_kept: impl Fn(StoredName) -> bool) -> Result<()> {
        let (store, _) = self.directory_of(url)?;
        let mut paths: Vec<_> = self.list(url).await?.into_iter().map(|run| run.location).collect();
        paths.retain(|path| !StoredName::parse(path).is_some_and(&is_kept));
        // Otherwise an index that is created again would seem to have its runs.
        for name in paths.iter().filter_map(StoredName::parse) {
            self.cache.remove(&name.cache_key());
        }
        let mut deleted = store.delete_stream(stream::iter(paths).map(Ok).boxed());
        while let Some(deleted) = deleted.next().await {
            match deleted {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(sweep_failed(error)),
            }
        }
        Ok(())
    }

    fn directory_of(&self, url: &str) -> Result<(Arc<dyn ObjectStore>, Path)> {
        let (store, directory) = self.context.storage.resolve(DIRECTORY)?;
        Ok((store, directory.join(url.rsplit('/').next().unwrap_or(url))))
    }

    fn path_of(
        &self,
        relation: &Definition,
        name: StoredName,
    ) -> Result<(Arc<dyn ObjectStore>, Path)> {
        let (store, directory) = self.directory_of(relation.url())?;
        Ok((store, directory.join(name.to_string())))
    }
}

fn list_failed(error: object_store::Error) -> Error {
    Error::storage("list the files of an index", error)
}

fn sweep_failed(error: object_store::Error) -> Error {
    Error::storage("delete the files of an index", error)
}
