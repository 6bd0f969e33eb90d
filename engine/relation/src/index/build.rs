//! Finds the runs of a snapshot, and builds those that are missing.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _, Shared, WeakShared};
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::ObjectStoreExt as _;
use rainstorm_base::sync::lock;
use rainstorm_base::threads::spawn_heavy;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};

use super::Indexes;
use super::block::{Block, Sorted};
use super::cache::CacheKey;
use super::layout::{ColumnSet, Layout, name_of};
use super::run::{Run, RunWriter, StoredRun};
use super::stored_name::StoredName;
use crate::rows::input::Batches;
use crate::stored::StoredFile;
use crate::stored::file_table::FileTable;
use crate::{Change, Files, MaintenanceTask, Part, Snapshot, WorkerLink, net};

/// A change with up to this many rows is sorted on the reader's thread.
const TINY_ROWS: u64 = 256;
/// A change of this size gets a run, however small sections are.
const CHANGE_BYTES: usize = 1 << 20;
/// The memory with which an entry is sorted, beyond its values.
const ENTRY_BYTES: usize = 48;
/// Sorting holds this many copies of the entries.
const COPIES: usize = 3;
/// A leader gives a file of this size to a worker.
const WORKER_BYTES: u64 = 1 << 20;
/// How long a build is not repeated after its failure.
const RETRY_DELAY: Duration = Duration::from_mins(1);

type Building = BoxFuture<'static, Result<Run>>;

/// A build that is running or has failed.
pub(super) enum Build {
    Running(WeakShared<Building>),
    Failed(Error, Instant),
}

/// A file or a change of a relation, in one index.
#[derive(Clone)]
struct Origin {
    indexes: Arc<Indexes>,
    relation: Arc<Definition>,
    layout: Arc<Layout>,
    key: CacheKey,
}

impl Indexes {
    /// Returns the runs of a snapshot, oldest first, with their keys in the cache. It fails if it would have
    /// to wait for the runs of more than `awaited_bytes` of files, which it then builds in the background.
    pub(super) async fn runs(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        layout: &Arc<Layout>,
        awaited_bytes: u64,
    ) -> Result<Vec<(CacheKey, Run)>> {
        let (mut runs, mut missing) = (Vec::new(), Vec::new());
        for file in snapshot.files.needed() {
            let key = CacheKey::File(layout.name, name_of(&[&file.identity()]));
            match self.cache.get(&key) {
                Some(run) => runs.push((key, run)),
                None => match self.origin(snapshot, layout, key).open(file).boxed().await? {
                    Some(run) => runs.push((key, run)),
                    None => missing.push((runs.len() + missing.len(), key, file.clone())),
                },
            }
        }
        if !missing.is_empty() {
            let bytes: u64 = missing.iter().map(|(.., file)| file.bytes).sum();
            let origins = missing.into_iter();
            let origins =
                origins.map(|(at, key, file)| (at, self.origin(snapshot, layout, key), file));
            // The runs are finished even if the statement is not.
            let building = rainstorm_base::spawn(build_all(origins.collect()));
            if bytes > awaited_bytes {
                return Err(not_ready(&snapshot.relation));
            }
            for (at, key, run) in building.await.map_err(|_| Error::Cancelled)?? {
                runs.insert(at, (key, run));
            }
        }
        for change in &snapshot.changes {
            let key = CacheKey::Change(layout.name, Arc::as_ptr(change).addr());
            let run = match self.cache.get(&key) {
                Some(run) => run,
                None => self.origin(snapshot, layout, key).of_change(change).boxed().await?,
            };
            runs.push((key, run));
        }
        Ok(runs)
    }

    fn origin(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        layout: &Arc<Layout>,
        key: CacheKey,
    ) -> Origin {
        let (relation, layout) = (Arc::clone(&snapshot.relation), Arc::clone(layout));
        Origin { indexes: Arc::clone(self), relation, layout, key }
    }

    /// Returns whether a file is so small that its run is not worth a search in the store.
    pub(super) fn is_small(&self, file: &StoredFile) -> bool {
        let bytes_max = self.sizes.stored_bytes as u64;
        file.bytes * 16 <= bytes_max && file.rows_or_bytes() * 256 <= bytes_max
    }
}

async fn build_all(files: Vec<(usize, Origin, StoredFile)>) -> Result<Vec<(usize, CacheKey, Run)>> {
    let mut runs = Vec::new();
    for (at, origin, file) in files {
        runs.push((at, origin.key, origin.once(origin.clone().of_file(file).boxed())?.await?));
    }
    Ok(runs)
}

fn not_ready(relation: &Definition) -> Error {
    let message = format!("an index of '{}' is being built", relation.name);
    Error::External { message, is_transient: true }
}

impl Origin {
    /// Opens the stored run of a file, if there is one.
    async fn open(self, file: &StoredFile) -> Result<Option<Run>> {
        if self.indexes.is_small(file) { Ok(None) } else { self.open_stored().await }
    }

    /// Returns the name that the run of a file has with all columns.
    fn whole_name(&self) -> Result<StoredName> {
        let CacheKey::File(_, file) = self.key else {
            return Err(Error::Internal("only the run of a file is stored".to_owned()));
        };
        Ok(StoredName::new(file, self.layout.whole()))
    }

    /// Returns the columns of each stored run of a file, if they can differ.
    async fn stored_columns(&self) -> Result<Vec<ColumnSet>> {
        if !self.layout.is_stored_narrow() {
            return Ok(vec![ColumnSet::ALL]);
        }
        let whole = self.whole_name()?;
        let runs = self.indexes.list(self.relation.url()).await?;
        let names = runs.iter().filter_map(|run| StoredName::parse(&run.location));
        let own = names.filter(|name| name.file == whole.file && name.layout == whole.layout);
        Ok(own.map(|name| name.columns).collect())
    }

    async fn open_stored(&self) -> Result<Option<Run>> {
        let mut stored = self.stored_columns().await?.into_iter();
        let Some(columns) = stored.find(|stored| stored.includes(self.layout.columns())) else {
            return Ok(None);
        };
        let name = StoredName { columns, ..self.whole_name()? };
        let (store, path) = self.indexes.path_of(&self.relation, name)?;
        let run = StoredRun::open(&store, &path, &self.layout).await?;
        let run = run.map(|run| Run::Stored(Arc::new(run)));
        Ok(run.inspect(|run| self.indexes.cache.put(self.key, run.clone(), None)))
    }

    /// Runs a build on a thread of its own, unless another is running or has just failed.
    fn once(&self, build: Building) -> Result<Shared<Building>> {
        let (mut builds, now) = (lock(&self.indexes.builds), self.indexes.context.clock.instant());
        builds.retain(|_, build| match build {
            Build::Running(running) => running.upgrade().is_some(),
            Build::Failed(_, at) => now < *at + RETRY_DELAY,
        });
        match builds.get(&self.key) {
            Some(Build::Failed(error, _)) => return Err(error.clone()),
            Some(Build::Running(running)) if let Some(running) = running.upgrade() => {
                return Ok(running);
            }
            _ => {}
        }
        let Self { indexes, relation, key, .. } = self.clone();
        let noted = async move {
            let built = spawn_heavy(build).await.unwrap_or(Err(Error::Cancelled));
            if let (Err(error), CacheKey::File(..)) = (&built, key) {
                tracing::warn!(table = relation.name, %error, "cannot build an index; queries scan");
                let failed = Build::Failed(error.clone(), indexes.context.clock.instant());
                lock(&indexes.builds).insert(key, failed);
            }
            built
        };
        let running = noted.boxed().shared();
        builds.extend(running.downgrade().map(|running| (self.key, Build::Running(running))));
        Ok(running)
    }

    /// Has a worker store the run of a large file. Returns `None` if this process must build it.
    async fn of_worker(&self, file: &StoredFile) -> Result<Option<Run>> {
        let workers = WorkerLink::workers(&self.indexes.context);
        let workers = workers.filter(|_| file.bytes >= WORKER_BYTES);
        let columns = self.indexes.columns_of(&self.relation, &self.layout);
        let Some((workers, columns)) = workers.zip(columns) else { return Ok(None) };
        let rows = Snapshot::of_files(&self.relation, Files::default().with(vec![file.clone()]));
        let is_built = workers.run(MaintenanceTask::Index(rows, columns)).await.is_some();
        if is_built { self.open_stored().await } else { Ok(None) }
    }

    async fn of_file(self, file: StoredFile) -> Result<Run> {
        let Indexes { context, sizes, cache, .. } = &*self.indexes;
        // Another reader may have built it meanwhile.
        if let Some(run) = cache.get(&self.key) {
            return Ok(run);
        }
        if let Some(run) = self.of_worker(&file).boxed().await? {
            return Ok(run);
        }
        // The new run also has the columns that other nodes need, and replaces their runs.
        let needs_no_list = self.layout.is_stored_narrow() && self.indexes.is_small(&file);
        let others = if needs_no_list { Vec::new() } else { self.stored_columns().await? };
        let columns = others.iter().fold(self.layout.columns().0, |all, other| all | other.0);
        let layout = self.layout.whole().narrow(ColumnSet(columns));
        let lines = FileTable::of(&self.relation, context).input(&file, None);
        let mut lines = lines.read(&layout.schema).fuse().boxed();
        let mut section = Section::read(&mut lines, sizes.section_bytes).await?;
        if section.bytes <= sizes.stored_bytes && section.is_last {
            return self.in_memory(section, None);
        }
        let name = StoredName { columns: layout.columns(), ..self.whole_name()? };
        let (store, path) = self.indexes.path_of(&self.relation, name)?;
        let mut writer = RunWriter::new(&store, &path, &layout)?;
        loop {
            let Section { lines: own, bytes, is_last, memory } = section;
            let entries = Sorted::new(own, &layout)?;
            let block_rows = entries.order.len() * sizes.block_bytes / bytes.max(1);
            writer.add(&entries, block_rows.max(1)).await?;
            drop((entries, memory));
            if is_last {
                break;
            }
            section = Section::read(&mut lines, sizes.section_bytes).await?;
        }
        writer.finish(&layout).await?;
        for columns in others.into_iter().filter(|other| *other != name.columns) {
            let (_, path) = self.indexes.path_of(&self.relation, StoredName { columns, ..name })?;
            // Otherwise it is deleted with its file.
            store.delete(&path).await.ok();
        }
        self.open_stored().await?.ok_or_else(|| not_ready(&self.relation))
    }

    async fn of_change(self, change: &Arc<Change>) -> Result<Run> {
        let rows: u64 = change.parts.iter().map(Part::rows).sum();
        let bytes: u64 = change.parts.iter().map(Part::bytes).sum();
        // A flush will soon give such a change a file.
        let bytes_max = self.indexes.sizes.section_bytes.max(CHANGE_BYTES);
        if bytes as usize + rows as usize * ENTRY_BYTES > bytes_max {
            return Err(not_ready(&self.relation));
        }
        let is_inline = change.parts.iter().all(|part| matches!(part, Part::Rows(_)));
        let (origin, change) = (self.clone(), Arc::clone(change));
        let build = async move {
            // Files may be much smaller than their rows, and the sum of large ones takes long.
            if !is_inline && !origin.fits(&change.parts, bytes_max).await? {
                return Err(not_ready(&origin.relation));
            }
            let mut lines =
                net(change.parts.clone(), &origin.layout.schema, &origin.indexes.context);
            let section = Section::read(&mut lines, bytes_max).await?;
            if !section.is_last {
                return Err(not_ready(&origin.relation));
            }
            origin.in_memory(section, Some(&change))
        };
        if is_inline && rows <= TINY_ROWS { build.await } else { self.once(build.boxed())?.await }
    }

    /// Returns whether the entries of parts have at most this size. It reads no more than that.
    async fn fits(&self, parts: &[Part], bytes_max: usize) -> Result<bool> {
        let mut bytes = 0;
        for part in parts {
            let mut batches = part.read(&self.layout.schema, &self.indexes.context);
            while let Some(batch) = batches.try_next().await? {
                bytes += row_bytes(batch.rows());
                if bytes > bytes_max {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    fn in_memory(&self, section: Section, change: Option<&Arc<Change>>) -> Result<Run> {
        let entries = Sorted::new(section.lines, &self.layout)?;
        let run = Run::InMemory(Arc::new(Block::of_entries(
            entries.take(&entries.order)?,
            &self.layout,
        )?));
        self.indexes.cache.put(self.key, run.clone(), change);
        Ok(run)
    }
}

/// Lines that are sorted together.
struct Section {
    lines: Vec<Batch>,
    /// The size of their values.
    bytes: usize,
    is_last: bool,
    memory: Reservation,
}

impl Section {
    async fn read(lines: &mut Batches, bytes_max: usize) -> Result<Self> {
        let budget = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT));
        let memory = budget.hold("the build of an index", 0)?;
        let (mut section, mut held) =
            (Self { lines: Vec::new(), bytes: 0, is_last: false, memory }, 0);
        while held <= bytes_max {
            let Some(batch) = lines.try_next().await? else {
                return Ok(Self { is_last: true, ..section });
            };
            let bytes = row_bytes(batch.rows());
            section.memory.grow(COPIES * bytes + batch.num_rows() * ENTRY_BYTES)?;
            held += bytes + batch.num_rows() * ENTRY_BYTES;
            section.bytes += bytes;
            section.lines.push(batch);
        }
        Ok(section)
    }
}
