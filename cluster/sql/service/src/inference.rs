//! Tells the planner what only stored data knows: the columns and the sizes of tables, and the choices
//! of a restored job. It records the answers.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use rainstorm_base::sync::lock;
use rainstorm_base::threads::block_on;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_catalog::{DroppedTable, ExternalCatalog, SharedSource, TableDefinition};
use rainstorm_core::connector::files::{DEFAULT_CONNECTOR, MONITOR_INTERVAL};
use rainstorm_core::connector::inference::{TableCatalog, column_lookup};
use rainstorm_core::connector::upstream::{Listed, RemoteName, Selection, Upstream};
use rainstorm_core::connector::{Connector, ConnectorContext};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::results::Contents;
use rainstorm_core::storage::Storage;
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::feed::is_written_by_jobs;
use rainstorm_filesystem::infer::{InferredTable, InferredTables, contents, infer};
use rainstorm_filesystem::size::estimated_rows;
use rainstorm_jobs::PlanChoices;
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_planner::infer::{Inference, InferenceScope, TableSample};
use rainstorm_timeline::Opener;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::directory_records::last_dropped;
use crate::table_paths::{self, uses_directory};
use crate::view_estimate::{Measured, newest};

/// Begins the paths in SDFS.
const SDFS: &str = "sdfs://";
/// How long a statement waits for a read that can only cause a warning.
pub(crate) const ADVICE_TIMEOUT: Duration = Duration::from_secs(3);

type KnownContents = BTreeMap<String, Option<Contents>>;

/// The jobs of the leader, once it runs scripts. It is an extension of the planner's storage.
#[derive(Debug, Clone, Default)]
pub(crate) struct LeaderJobs(pub(crate) Arc<OnceLock<Weak<Jobs>>>);

/// The inference of one script. It examines the files of each table once. Clones share the results.
#[derive(Debug, Clone)]
pub struct FileInference {
    storage: Storage,
    tables: Arc<Mutex<InferredTables>>,
    /// The answer for each subject that has been asked about.
    choices: Arc<Mutex<BTreeMap<String, Option<String>>>>,
    /// Whether a new subject keeps its written plan.
    is_fixed: bool,
    /// The contents that the commit log of each path records; `None` if nobody reads the script's warnings.
    contents: Option<Arc<Mutex<KnownContents>>>,
}

impl FileInference {
    /// Creates an inference that answers from `known`, and reads `storage` for other tables.
    #[must_use]
    pub fn new(storage: Storage, known: InferredTables) -> Self {
        let tables = Arc::new(Mutex::new(known));
        Self { storage, tables, choices: Arc::default(), is_fixed: false, contents: None }
    }

    /// Makes the planner compare the tables that are read with their commit logs.
    pub(crate) fn with_contents(self) -> Self {
        Self { contents: Some(Arc::default()), ..self }
    }

    /// Makes it repeat these choices and make no others. With `None`, the planner chooses.
    pub(crate) fn with_choices(self, stored: Option<&PlanChoices>) -> Self {
        let Some(stored) = stored else { return self };
        let choices = stored.iter().map(|(subject, it)| (subject.clone(), Some(it.clone())));
        Self { choices: Arc::new(Mutex::new(choices.collect())), is_fixed: true, ..self }
    }

    /// Returns the stored choices and those that have been made since.
    pub(crate) fn choices(&self) -> PlanChoices {
        let choices = lock(&self.choices).clone().into_iter();
        choices.filter_map(|(subject, choice)| Some((subject, choice?))).collect()
    }

    /// Returns the known tables and those that have been inferred since.
    #[must_use]
    pub fn tables(&self) -> InferredTables {
        lock(&self.tables).clone()
    }

    /// Sets it for the planner on this thread, which must not be a thread of `runtime`.
    pub fn enter(self, runtime: Handle, cancelled: CancellationToken) -> InferenceScope {
        InferenceScope::enter(Blocking {
            inference: self,
            runtime,
            cancelled,
            samples: RefCell::default(),
        })
    }
}

/// Blocks the planning thread while the files are read.
struct Blocking {
    inference: FileInference,
    runtime: Handle,
    cancelled: CancellationToken,
    /// The samples that have been taken, by their tables and columns.
    samples: RefCell<HashMap<(String, SchemaRef), Arc<TableSample>>>,
}

impl Blocking {
    /// Returns whether a table may be read for an estimate. The timeline keeps the first definition that it gets
    /// of a relation, and that in the job of a view from release 0.2 may lack the key.
    fn may_read(&self, table: &TableDefinition) -> bool {
        let is_for_view = self.inference.contents.is_none();
        let opener = self.inference.storage.extension::<Arc<Opener>>();
        let managed = opener.and_then(|opener| opener.if_open()).zip(table.managed());
        !is_for_view || managed.is_none_or(|(timeline, it)| timeline.current(it.url()).is_some())
    }
}

/// Creates the database of a shared source.
pub(crate) fn upstream_of(
    source: &SharedSource,
    context: &ConnectorContext,
) -> Result<Arc<dyn Upstream>> {
    let unknown = || Error::Invalid(format!("there is no connector '{}'", source.connector));
    let connector = rainstorm_core::connector::named(&source.connector).ok_or_else(unknown)?;
    Ok(connector.upstream(&source.options, &source.id, context)?)
}

/// Returns the kind of catalog that a connector has.
pub(crate) fn catalog_of(connector: &str) -> Result<&'static dyn TableCatalog> {
    let found = rainstorm_core::connector::named(connector).and_then(<dyn Connector>::catalog);
    found.ok_or_else(|| Error::Invalid(format!("there is no catalog of type '{connector}'")))
}

impl Inference for Blocking {
    fn infer(&self, options: &BTreeMap<String, String>) -> Result<InferredTable> {
        if let Some(known) = lock(&self.inference.tables).get(options) {
            return Ok(known.clone());
        }
        if let Some(path) = options.get("path").filter(|path| path.starts_with(SDFS))
            && self.inference.storage.resolve(SDFS).is_err()
        {
            return Err(Error::Invalid(format!(
                "cannot infer the columns of '{path}' without its cluster: specify --master \
                 HOST:PORT or --data DIR, or declare the columns in CREATE TABLE"
            )));
        }
        let inferred = self.cancelled.run_until_cancelled(async {
            let storage = self.inference.storage.clone();
            let Some(lookup) = column_lookup(options) else {
                // A table or a view may have no files yet, although it has rows.
                if let Some(timeline) = storage.extension::<Arc<Opener>>() {
                    table_paths::flush(timeline, vec![options]).await?;
                }
                return infer(&storage, options).await;
            };
            // The pauses between retries need a clock that runs.
            let context = ConnectorContext { storage, clock: Arc::new(SystemClock) };
            (lookup.infer)(options.clone(), context.for_table(options)).await
        });
        let table = block_on(&self.runtime, inferred).ok_or_else(cancelled)??;
        lock(&self.inference.tables).insert(options, &table);
        Ok(table)
    }

    fn remote_tables(
        &self,
        source: &SharedSource,
        names: Option<&[(RemoteName, Selection)]>,
    ) -> Result<Vec<Listed>> {
        let context = ConnectorContext {
            storage: self.inference.storage.clone(),
            clock: Arc::new(SystemClock),
        };
        let upstream = upstream_of(source, &context)?;
        let qualified = |(name, selection): &(RemoteName, Selection)| {
            let schema = Some(name.schema.clone()).filter(|schema| !schema.is_empty());
            let schema = schema.unwrap_or_else(|| upstream.default_schema());
            (RemoteName { schema, ..name.clone() }, selection.clone())
        };
        let names: Option<Vec<_>> = names.map(|names| names.iter().map(qualified).collect());
        let listed = self.cancelled.run_until_cancelled(upstream.list(names.as_deref()));
        block_on(&self.runtime, listed).ok_or_else(cancelled)?
    }

    fn list_catalog(
        &self,
        catalog: &ExternalCatalog,
        database: Option<&str>,
    ) -> Result<Vec<String>> {
        let ExternalCatalog { connector, options, .. } = catalog;
        let storage = self.inference.storage.for_table(options);
        let context = ConnectorContext { storage, clock: Arc::new(SystemClock) };
        let names = catalog_of(connector)?.list(options, database, &context);
        block_on(&self.runtime, self.cancelled.run_until_cancelled(names)).ok_or_else(cancelled)?
    }

    fn dropped_table(
        &self,
        is_wanted: &dyn Fn(&DroppedTable) -> bool,
    ) -> Result<Option<DroppedTable>> {
        let (store, _) = self.inference.storage.resolve(SDFS)?;
        let found = self.cancelled.run_until_cancelled(last_dropped(&*store, is_wanted));
        block_on(&self.runtime, found).ok_or_else(cancelled)?
    }

    fn is_written_by_jobs(&self, options: &BTreeMap<String, String>) -> Result<bool> {
        let storage = self.inference.storage.clone();
        if options.get("path").is_some_and(|it| it.starts_with(SDFS))
            && storage.resolve(SDFS).is_err()
        {
            // The script is checked without its cluster.
            return Ok(true);
        }
        let context = ConnectorContext { storage, ..ConnectorContext::for_planning() };
        let found = self.cancelled.run_until_cancelled(is_written_by_jobs(options, &context));
        block_on(&self.runtime, found).ok_or_else(cancelled)?
    }

    fn contents(&self, options: &BTreeMap<String, String>) -> Option<Contents> {
        let known = self.inference.contents.as_ref()?;
        let path = options.get("path")?;
        if let Some(found) = lock(known).get(path) {
            return found.clone();
        }
        // The scan reports any error.
        let read = self.cancelled.run_until_cancelled(async {
            tokio::select! {
                found = contents(&self.inference.storage, options) => found.ok().flatten(),
                () = SystemClock.sleep(ADVICE_TIMEOUT), if !path.starts_with(SDFS) => None,
            }
        });
        let found = block_on(&self.runtime, read).flatten();
        lock(known).insert(path.clone(), found.clone());
        found
    }

    fn rows(&self, table: &TableDefinition) -> Option<u64> {
        self.may_read(table).then_some(())?;
        let rows = self.cancelled.run_until_cancelled(rows_of(&self.inference.storage, table));
        // The scan reports any error, and an earlier statement may still create the files.
        block_on(&self.runtime, rows)?.ok()?
    }

    fn may_move(&self, table: &TableDefinition) -> bool {
        let storage = &self.inference.storage;
        let timeline = storage.extension::<Arc<Opener>>().and_then(|opener| opener.if_open());
        let jobs = storage.extension::<LeaderJobs>().and_then(|jobs| jobs.0.get()?.upgrade());
        let (Some(timeline), Some(jobs), Some(relation)) = (timeline, jobs, table.managed()) else {
            return false;
        };
        let (running, _) = jobs.unfinished();
        let mut graphs = running.iter().filter_map(|job| job.graph());
        !timeline.is_followed(relation.url())
            && !graphs.any(|graph| uses_directory(&graph, relation.url()))
    }

    fn sample(&self, table: &TableDefinition, columns: &SchemaRef) -> Option<Arc<TableSample>> {
        let relation = table.managed().filter(|_| self.may_read(table))?;
        let key = (relation.url().to_owned(), Arc::clone(columns));
        if let Some(known) = self.samples.borrow().get(&key) {
            return Some(Arc::clone(known));
        }
        let storage = self.inference.storage.clone();
        let timeline = storage.extension::<Arc<Opener>>()?.if_open()?;
        let context = ConnectorContext { storage, clock: Arc::new(SystemClock) };
        // The scan reports any error.
        let sample = self.cancelled.run_until_cancelled(Box::pin(async {
            newest(&timeline, relation).await.ok()??.quick_sample(columns, &context).await.ok()
        }));
        let (blocks, rows) = block_on(&self.runtime, sample)??;
        let sample = Arc::new(TableSample { blocks, rows });
        self.samples.borrow_mut().insert(key, Arc::clone(&sample));
        Some(sample)
    }

    fn estimate(&self, view: &JobGraph) -> Result<Option<String>> {
        let storage = self.inference.storage.clone();
        let Some(opener) = storage.extension::<Arc<Opener>>() else { return Ok(None) };
        let context = ConnectorContext { storage: storage.clone(), clock: Arc::new(SystemClock) };
        let measured = async { Measured::of(view, &opener.open().await?, &context).await };
        let measured = self.cancelled.run_until_cancelled(Box::pin(measured));
        Ok(Some(block_on(&self.runtime, measured).ok_or_else(cancelled)??.describe(view)))
    }

    fn choose(&self, subject: &str, best: &dyn Fn() -> Option<String>) -> Option<String> {
        if let Some(known) = lock(&self.inference.choices).get(subject) {
            return known.clone();
        }
        let choice = if self.inference.is_fixed { None } else { best() };
        lock(&self.inference.choices).insert(subject.to_owned(), choice.clone());
        choice
    }
}

/// Estimates the rows of a managed relation, or of a bounded table of files.
async fn rows_of(storage: &Storage, table: &TableDefinition) -> Result<Option<u64>> {
    let timeline = storage.extension::<Arc<Opener>>().and_then(|opener| opener.if_open());
    if let Some((timeline, relation)) = timeline.zip(table.managed()) {
        return Ok(newest(&timeline, relation).await?.map(|rows| rows.estimated_rows()));
    }
    if table.connector != DEFAULT_CONNECTOR || table.options.contains_key(MONITOR_INTERVAL) {
        return Ok(None);
    }
    estimated_rows(storage, &table.options, table.columns.len()).await
}

fn cancelled() -> Error {
    Error::Invalid("planning was cancelled".to_owned())
}
