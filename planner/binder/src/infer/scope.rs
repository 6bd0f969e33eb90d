//! The state of inference while one script is planned.
//!
//! It is thread-local, because a script is planned on one thread, mostly in callbacks of DataFusion
//! that carry no context of ours.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rainstorm_catalog::{
    DroppedTable, ExternalCatalog, ExternalTables, SharedSource, TableDefinition,
};
use rainstorm_core::connector::files::InferredTable;
use rainstorm_core::connector::upstream::{Listed, RemoteName, Selection};
use rainstorm_core::connector::{DEAD_LETTER_TABLE, data_identity};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::results::Contents;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::visit::check_cancelled;
use sqlparser::tokenizer::Span;

/// The subject of a [choice](Inference::choose) that is only made for views, and its two values.
/// Filters then stay above aggregations, or above joins too.
#[doc(hidden)]
pub const FILTERS_ABOVE_STATE: [&str; 3] =
    ["filters above state", "aggregations", "aggregations and joins"];

/// The subject of the [choice](Inference::choose) that gives a view its delta joins, and its only value.
#[doc(hidden)]
pub const DELTA_JOINS: [&str; 2] = ["joins of managed relations", "delta"];

/// The same for the choice that drops rows before their join with the extreme of their window.
#[doc(hidden)]
pub const EXTREME_FILTERS: [&str; 2] = ["joins with the extremes of windows", "filtered"];

/// The same for the choice that ranks the rows of a view in buckets first.
#[doc(hidden)]
pub const RANKED_BUCKETS: [&str; 2] = ["rankings without a key", "in buckets"];

/// Some of the rows of a table.
#[doc(hidden)]
#[derive(Debug)]
pub struct TableSample {
    /// Runs of consecutive rows.
    pub blocks: Vec<RecordBatch>,
    /// The number of all its rows.
    pub rows: u64,
}

/// Infers tables from their files for the planner.
pub trait Inference {
    /// Returns the table that the files of these options hold. The `path` is an absolute URL.
    /// Options that name a `connector` ask for the table that its schema registry describes.
    ///
    /// It is called several times with the same options, and must give the same answer each time.
    /// It may block, but should fail soon after planning is cancelled.
    ///
    /// # Errors
    /// If the files are missing, unreadable or ambiguous.
    fn infer(&self, options: &BTreeMap<String, String>) -> rainstorm_core::Result<InferredTable>;

    /// Returns whether jobs write the table of files with these options, so that a materialized view
    /// can follow its commits. It may block.
    ///
    /// # Errors
    /// If the files cannot be listed.
    fn is_written_by_jobs(
        &self,
        _options: &BTreeMap<String, String>,
    ) -> rainstorm_core::Result<bool> {
        Ok(true)
    }

    /// Describes the tables of a source's database: those with these names, or else all. A name without a
    /// schema has an empty one. It may block.
    ///
    /// # Errors
    /// If the database cannot be mirrored, or lacks one of the tables.
    #[doc(hidden)]
    fn remote_tables(
        &self,
        _source: &SharedSource,
        _names: Option<&[(RemoteName, Selection)]>,
    ) -> rainstorm_core::Result<Vec<Listed>> {
        Err(rainstorm_core::Error::Invalid("a source needs a cluster".to_owned()))
    }

    /// Lists the tables of a database of an external catalog, or else its databases. It may block.
    ///
    /// # Errors
    /// If the catalog cannot be read.
    #[doc(hidden)]
    fn list_catalog(
        &self,
        _catalog: &ExternalCatalog,
        _database: Option<&str>,
    ) -> rainstorm_core::Result<Vec<String>> {
        Err(cannot_list())
    }

    /// Returns the wanted table that was dropped last, if its files are still kept. It may block.
    ///
    /// # Errors
    /// If the records of such tables cannot be read.
    #[doc(hidden)]
    fn dropped_table(
        &self,
        _is_wanted: &dyn Fn(&DroppedTable) -> bool,
    ) -> rainstorm_core::Result<Option<DroppedTable>> {
        Ok(None)
    }

    /// Returns what the commit log of the table of files with these options records, if somebody reads the
    /// warnings that this may cause. It may block.
    #[doc(hidden)]
    fn contents(&self, _options: &BTreeMap<String, String>) -> Option<Contents> {
        None
    }

    /// Estimates the rows of a table, if that is possible. It may block.
    fn rows(&self, _table: &TableDefinition) -> Option<u64> {
        None
    }

    /// Returns whether the rows of a table can move to another directory, because it has no history and no job reads it.
    #[doc(hidden)]
    fn may_move(&self, _table: &TableDefinition) -> bool {
        false
    }

    /// Samples some columns of a managed relation. It may block.
    #[doc(hidden)]
    fn sample(&self, _table: &TableDefinition, _columns: &SchemaRef) -> Option<Arc<TableSample>> {
        None
    }

    /// Describes what the job of a new view would store, if its inputs can be sampled. It may block.
    ///
    /// # Errors
    /// If they cannot be read.
    #[doc(hidden)]
    fn estimate(&self, _view: &JobGraph) -> rainstorm_core::Result<Option<String>> {
        Ok(None)
    }

    /// Decides something that changes the state of a job but not its result, such as the order of
    /// joins. `None` keeps the plan as it is written, and `best` is what the planner would choose now.
    ///
    /// A subject must always get the same answer, also when its job is restored. So the default, which
    /// stores nothing, makes no choice.
    fn choose(&self, _subject: &str, _best: &dyn Fn() -> Option<String>) -> Option<String> {
        None
    }
}

struct State {
    inference: Rc<dyn Inference>,
    /// The tables of the paths in FROM, by name.
    files: BTreeMap<String, Arc<TableDefinition>>,
    /// The tables that earlier statements write, by path or by their place in an external catalog.
    written: BTreeMap<String, TableDefinition>,
    /// The tables of external catalogs that have been used since [`take_external`].
    external: ExternalTables,
    /// The choices that samples have caused since the last [`estimate`], with their reasons.
    reasons: BTreeMap<String, String>,
}

thread_local! {
    static STATE: RefCell<Option<State>> = const { RefCell::new(None) };
}

/// Lets the planner use an [`Inference`] on this thread, until it is dropped. Each script needs a
/// scope of its own.
#[must_use]
pub struct InferenceScope {
    outer: Option<State>,
    on_thread: PhantomData<Rc<()>>,
}

impl InferenceScope {
    /// Sets the inference of this thread.
    pub fn enter(inference: impl Inference + 'static) -> Self {
        let (files, written, external, reasons) = Default::default();
        let state = State { inference: Rc::new(inference), files, written, external, reasons };
        Self { outer: STATE.replace(Some(state)), on_thread: PhantomData }
    }
}

impl Drop for InferenceScope {
    fn drop(&mut self) {
        STATE.set(self.outer.take());
    }
}

impl std::fmt::Debug for InferenceScope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InferenceScope").finish_non_exhaustive()
    }
}

fn with_state<T>(function: impl FnOnce(&mut State) -> Option<T>) -> Option<T> {
    STATE.with_borrow_mut(|state| function(state.as_mut()?))
}

/// Infers a table. The error has no position.
pub(super) fn infer(options: &BTreeMap<String, String>) -> Result<InferredTable, SqlError> {
    let Some(inference) = with_state(|state| Some(Rc::clone(&state.inference))) else {
        let message = "columns cannot be inferred here, because no files are read";
        let error = SqlError::at(SqlErrorCode::Unsupported, Span::empty(), message);
        return Err(error.with_help("declare the columns in CREATE TABLE"));
    };
    answer(inference.infer(options))
}

/// See [`Inference::is_written_by_jobs`]. The error has no position.
#[doc(hidden)]
pub fn is_written_by_jobs(options: &BTreeMap<String, String>) -> Result<bool, SqlError> {
    let inference = with_state(|state| Some(Rc::clone(&state.inference)));
    inference.map_or(Ok(true), |inference| answer(inference.is_written_by_jobs(options)))
}

/// See [`Inference::remote_tables`]. The error has no position.
#[doc(hidden)]
pub fn remote_tables(
    source: &SharedSource,
    names: Option<&[(RemoteName, Selection)]>,
) -> Result<Vec<Listed>, SqlError> {
    let inference = with_state(|state| Some(Rc::clone(&state.inference)));
    let listed = inference.map_or_else(
        || Err(rainstorm_core::Error::Invalid("a source needs a cluster".to_owned())),
        |inference| inference.remote_tables(source, names),
    );
    answer(listed).map_err(|error| SqlError { code: SqlErrorCode::InvalidStatement, ..error })
}

/// See [`Inference::list_catalog`]. The error has no position.
#[doc(hidden)]
pub fn list_catalog(
    catalog: &ExternalCatalog,
    database: Option<&str>,
) -> Result<Vec<String>, SqlError> {
    let inference = with_state(|state| Some(Rc::clone(&state.inference)));
    answer(inference.ok_or_else(cannot_list).and_then(|it| it.list_catalog(catalog, database)))
}

/// See [`Inference::dropped_table`]. The error has no position.
#[doc(hidden)]
pub fn dropped_table(
    is_wanted: &dyn Fn(&DroppedTable) -> bool,
) -> Result<Option<DroppedTable>, SqlError> {
    let inference = with_state(|state| Some(Rc::clone(&state.inference)));
    inference.map_or(Ok(None), |inference| answer(inference.dropped_table(is_wanted)))
}

fn cannot_list() -> rainstorm_core::Error {
    rainstorm_core::Error::Invalid("a catalog cannot be listed here".to_owned())
}

pub(super) fn note_external(key: String, table: &InferredTable) {
    with_state(|state| state.external.insert(key, table.clone()));
}

/// Returns the tables of external catalogs that have been used since the last call.
#[doc(hidden)]
pub fn take_external() -> ExternalTables {
    with_state(|state| Some(std::mem::take(&mut state.external))).unwrap_or_default()
}

/// See [`Inference::rows`]. A connector may know them from the options alone.
#[doc(hidden)]
pub fn rows(table: &TableDefinition) -> Option<u64> {
    let declared = table.implementation()?.reading().declared_rows(&table.options);
    declared.or_else(|| with_state(|state| Some(Rc::clone(&state.inference)))?.rows(table))
}

/// See [`Inference::may_move`].
pub fn may_move(table: &TableDefinition) -> bool {
    with_state(|state| Some(Rc::clone(&state.inference)))
        .is_some_and(|inference| inference.may_move(table))
}

/// See [`Inference::contents`].
pub(super) fn contents(options: &BTreeMap<String, String>) -> Option<Contents> {
    with_state(|state| Some(Rc::clone(&state.inference)))?.contents(options)
}

/// See [`Inference::sample`].
#[doc(hidden)]
pub fn sample(table: &TableDefinition, columns: &SchemaRef) -> Option<Arc<TableSample>> {
    with_state(|state| Some(Rc::clone(&state.inference)))?.sample(table, columns)
}

/// See [`Inference::estimate`]. The choices that samples have caused follow. The error has no position.
#[doc(hidden)]
pub fn estimate(view: &JobGraph) -> Result<Option<String>, SqlError> {
    let inference = with_state(|state| Some(Rc::clone(&state.inference)));
    let estimate = inference.map_or(Ok(None), |inference| answer(inference.estimate(view)))?;
    let reasons = with_state(|state| Some(std::mem::take(&mut state.reasons))).unwrap_or_default();
    let lines = reasons.iter().map(|(subject, reason)| format!("{subject}: {reason}"));
    Ok(estimate.map(|text| [text].into_iter().chain(lines).collect::<Vec<_>>().join("\n")))
}

/// Makes a [choice](Inference::choose) between yes and no. Its stored value is the reason for a yes.
#[doc(hidden)]
pub fn choose_by_samples(subject: &str, reason: &dyn Fn() -> Option<String>) -> bool {
    let Some(reason) = choose(subject, reason) else { return false };
    with_state(|state| state.reasons.insert(subject.to_owned(), reason));
    true
}

/// See [`Inference::choose`].
#[doc(hidden)]
pub fn choose(subject: &str, best: &dyn Fn() -> Option<String>) -> Option<String> {
    with_state(|state| Some(Rc::clone(&state.inference)))?.choose(subject, best)
}

fn answer<T>(result: rainstorm_core::Result<T>) -> Result<T, SqlError> {
    check_cancelled()?;
    result.map_err(|error| {
        let message = [vec![error.to_string()], error.causes()].concat().join(": ");
        SqlError::at(SqlErrorCode::UnknownTable, Span::empty(), message)
    })
}

/// Makes a table known to the binder. If other options were used with its path, it is renamed.
pub(super) fn register(mut table: TableDefinition) -> Arc<TableDefinition> {
    let path = table.name.clone();
    let mut uses = 1;
    while registered(&table.name).is_some_and(|known| *known != table) {
        uses += 1;
        table.name = format!("{path} ({uses})");
    }
    let table = Arc::new(table);
    with_state(|state| state.files.insert(table.name.clone(), Arc::clone(&table)));
    table
}

/// Finds the table of a path in FROM by the name that resolution gave it.
pub(crate) fn registered(name: &str) -> Option<Arc<TableDefinition>> {
    with_state(|state| state.files.get(name).cloned())
}

/// Records that a statement writes a table. A script is planned before it runs, so later statements
/// take the columns of that path from the definition, and not from the files.
#[doc(hidden)]
pub fn note_written(table: &TableDefinition) {
    let in_catalog =
        table.table_catalog().and_then(|_| data_identity(&table.connector, &table.options));
    if let Some(path) = table.options.get("path").or(in_catalog.as_ref()) {
        let path = path.trim_end_matches('/').to_owned();
        let mut table = table.clone();
        // These say how to read the table, and not how its files are written.
        table.options.retain(|key, _| !key.starts_with("source.") && key != "on-error");
        table.options.remove(DEAD_LETTER_TABLE.key);
        with_state(|state| state.written.insert(path, table));
    }
}

/// Returns the table that an earlier statement writes to this path.
pub(super) fn written(path: &str) -> Option<TableDefinition> {
    with_state(|state| state.written.get(path.trim_end_matches('/')).cloned())
}

/// Returns the definition with which an earlier statement writes a table of an external catalog.
pub(super) fn written_in_catalog(table: &TableDefinition) -> Option<TableDefinition> {
    let connector = table.table_catalog().and(table.implementation())?;
    let is_same = |other: &&TableDefinition| {
        other.connector == table.connector
            && connector.writing().overlap(&other.options, &table.options)
    };
    with_state(|state| state.written.values().find(is_same).cloned())
}
