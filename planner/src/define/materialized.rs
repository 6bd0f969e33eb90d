//! Derives the table and the record of a materialized view from its query.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{DataType, Field, Schema};
use arrow::row::{RowConverter, SortField};
use rainstorm_base::ids::unique_id;
use rainstorm_binder::bind::{RowOrder, bind_query};
use rainstorm_binder::context::Session;
use rainstorm_binder::inspect::describe;
use rainstorm_binder::resolve::{resolve_query, resolve_result};
use rainstorm_binder::{infer, mirrored, privileges};
use rainstorm_catalog::{Catalog, Materialization, MaterializedView, ROW_ID, Relation};
use rainstorm_core::connector::SINK_PARALLELISM;
use rainstorm_core::connector::files::ALLOW_EMPTY;
use rainstorm_core::connector::upstream::ColumnDetails;
use rainstorm_core::graph::{ChangelogMode, ScanRequest};
use rainstorm_functions::holds_floats;
use rainstorm_optimizer::query;
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, counted, unsupported};
use rainstorm_parser::parse::parse_script_in;
use rainstorm_parser::settings::{Settings, TimelineUse};
use rainstorm_parser::syntax::{CreateMode, CreateTable, CreateView, Statement};
use sqlparser::ast::{Ident, Query};
use sqlparser::tokenizer::Span;

use super::Definer;
use super::from_query::{PARQUET_FILES, Storage, UPSERTS, add_missing, column_for, plain_name};

const DEFAULT_FRESHNESS: Duration = Duration::from_secs(1);
/// How many hexadecimal digits tell a view from others of its name.
const ID_DIGITS: usize = 12;
/// The columns that the files of a view may have beside its own.
const RESERVED: [&str; 3] = [ROW_ID, UPSERTS[0].1, "_sequence"];

/// How the rows of a view are identified.
enum Key {
    /// They never change.
    None,
    Columns(Vec<usize>),
    /// By a hidden column with the value of this expression.
    Hidden(&'static str),
}

impl Definer<'_> {
    /// Returns the definition of a new view, which is suspended and has no rows.
    pub(crate) fn define_materialized(
        &self,
        session: &Session,
        create: &CreateView,
        freshness: Option<Duration>,
    ) -> Result<MaterializedView, SqlErrors> {
        let create = &infer::with_absolute_paths(session, create, Some(self.base_directory));
        let mut record = new_record(create, freshness, &session.settings);
        let settings = Settings::of_view(&record.settings, session.settings.timeline());
        let session = Session { settings: settings.map_err(SqlError::from)?, ..session.clone() };
        let mut query = (*create.query).clone();
        if query.order_by.is_some() && query.limit_clause.is_none() && query.fetch.is_none() {
            // The rows of a table have no order.
            (query.order_by, record.select) =
                (None, format!("SELECT * FROM ({}) AS q", record.select));
        }
        infer::take_external();
        let recording = session.recording();
        let context = self.context(&recording);
        let hidden_reads = privileges::hidden_reads();
        let (resolved, labels) = resolve_result(context, &query)?;
        let schema = query::labelled(&*query::query_schema(context, &resolved)?, &labels);
        if privileges::hidden_reads() > hidden_reads {
            // Its jobs are planned without its owner.
            Settings::add_view_barriers(&mut record.settings);
        }
        let used = recording.catalog.inherited_in_use();
        record.followed = followed(&used, &session.settings)?;
        let has_details = used.tables().any(|table| !table.attributes.details.is_empty());
        let bound = has_details.then(|| bind_query(context, &resolved).ok()).flatten();
        let details = bound.as_ref().map_or_default(mirrored::examine);

        let mut definitions = session.recording().catalog.inherited().catalog().cloned();
        let following = definitions.get_or_insert_default();
        record.follow(following, &BTreeMap::new());
        let mut recording = Session { settings: session.settings.clone(), ..Session::default() };
        recording.catalog.inherit(following);
        let key = self.key_of(&recording, &query, &schema)?;
        // The job binds the ORDER BY too, which may use further objects.
        resolve_query(self.context(&recording), &create.query)?;
        note_dependencies(&mut record, &recording.catalog.inherited_in_use(), create)?;
        if let Key::Hidden(value) = key {
            record.select = format!("SELECT *, {value} AS {ROW_ID} FROM ({}) AS q", record.select);
            record.has_row_id = true;
        }
        let storage = Storage::View.under(context.semantics());
        let unchecked = Definer { checked: false, ..*self };
        let mut table = unchecked
            .define_table(self.context(&session), &table_of(create, &schema, storage, &key)?)?;
        let details = table.columns.iter().map(|column| column.name.clone()).zip(details);
        table.attributes.details =
            details.filter(|(_, own)| *own != ColumnDetails::default()).collect();
        let names: Vec<_> = table.columns.iter().map(|column| column.name.clone()).collect();
        for (name, of) in names.iter().zip(rainstorm_binder::resolve::query_types(context, &query))
        {
            table.set_enum_type(name, &of);
        }
        let has_key = !matches!(key, Key::None);
        ScanRequest::update(&mut table.options, |scan| scan.has_nullable_key = has_key);
        let mut view = MaterializedView::new(table, create.query_sql.clone(), record);
        Arc::make_mut(&mut view.table).set_external_tables(&infer::take_external());
        Ok(view)
    }

    /// Returns the definition that a view would get if it were created now.
    pub(crate) fn defined_again(
        &self,
        session: &Session,
        view: &MaterializedView,
    ) -> Result<MaterializedView, SqlErrors> {
        let MaterializedView { table, query: text, record } = view;
        let (session, query) = reopened(session, view)?;
        let create = CreateView {
            name: Ident::new(&table.name),
            mode: CreateMode::default(),
            columns: table.columns.iter().map(|column| Ident::new(&column.name)).collect(),
            query,
            query_sql: text.clone(),
            comment: None,
        };
        self.define_materialized(&session, &create, Some(record.freshness()))
    }

    /// Returns for each column of a view whether it keeps the time at which its row arrived, if the session can
    /// bind its query.
    pub(crate) fn frozen_columns(
        &self,
        session: &Session,
        view: &MaterializedView,
    ) -> Option<Vec<bool>> {
        let (session, query) = reopened(session, view).ok()?;
        let context = self.context(&session);
        query::frozen_columns(context, &resolve_query(context, &query).ok()?)
    }

    fn key_of(&self, session: &Session, query: &Query, schema: &Schema) -> Result<Key, SqlErrors> {
        let context = self.context(session);
        let Step::Job(job) =
            query::plan_select(context, &resolve_query(context, query)?, RowOrder::Ignored)?
        else {
            return Ok(Key::None);
        };
        let output = job.query.filter(|it| !job.bounded && it.changelog == ChangelogMode::Retract);
        let Some(output) = output else { return Ok(Key::None) };
        // Only such keys allow compaction by key.
        let is_sortable = |column: &usize| {
            schema.fields().get(*column).map(|field| field.data_type()).is_some_and(|it| {
                let is_interval = matches!(it, DataType::Interval(_) | DataType::Duration(_));
                !holds_floats(it)
                    && !is_interval
                    && RowConverter::supports_fields(&[SortField::new(it.clone())])
            })
        };
        Ok(match output.upsert_key {
            Some(key) if key.is_empty() => Key::Hidden("''"),
            Some(key) if key.iter().all(is_sortable) => Key::Columns(key),
            // A row is retracted with the value that it was inserted with.
            _ => Key::Hidden("UUID()"),
        })
    }
}

/// Returns the query of a view, and a session in which it has its meaning.
pub(super) fn reopened(
    session: &Session,
    view: &MaterializedView,
) -> Result<(Session, Box<Query>), SqlErrors> {
    let MaterializedView { table, query: text, record } = view;
    let settings = Settings::of_view(&record.settings, session.settings.timeline());
    let mut session = Session { settings: settings.map_err(SqlError::from)?, ..session.clone() };
    session.catalog.show_to(record);
    session.catalog.show_external_tables(table, record);
    let Some(Statement::Query(query)) =
        parse_script_in(text, session.settings.is_postgres())?.pop().map(|it| it.statement)
    else {
        let message = "the text of a view is not a query";
        return Err(SqlError::at(SqlErrorCode::Internal, Span::empty(), message).into());
    };
    Ok((session, query))
}

fn new_record(create: &CreateView, freshness: Option<Duration>, of: &Settings) -> Materialization {
    let freshness_ms = freshness.unwrap_or(DEFAULT_FRESHNESS).as_millis() as u64;
    let settings = of.for_view(freshness_ms);
    let unique = unique_id().simple().to_string();
    Materialization {
        id: format!("view-{}-{}", plain_name(&create.name.value), &unique[..ID_DIGITS]),
        freshness_ms,
        settings,
        followed: Vec::new(),
        relations: Vec::new(),
        functions: Vec::new(),
        select: create.query_sql.clone(),
        has_row_id: false,
        build: 1,
        served: None,
        is_suspended: true,
    }
}

/// Returns the names of the managed relations and other bounded tables whose files can be followed.
fn followed(used: &Catalog, settings: &Settings) -> Result<Vec<String>, SqlError> {
    let mut names = Vec::new();
    for table in used.tables() {
        let is_managed = settings.timeline() != TimelineUse::None
            && table.managed().is_some_and(|relation| !relation.is_log);
        let has_files = || infer::can_infer(table) && describe(table).is_ok_and(|it| it.bounded);
        if is_managed
            || table.is_materialized_view()
            || (has_files() && infer::is_written_by_jobs(&table.options)?)
        {
            names.push(table.name.clone());
        }
    }
    Ok(names)
}

fn note_dependencies(
    record: &mut Materialization,
    used: &Catalog,
    create: &CreateView,
) -> Result<(), SqlError> {
    let function = used.functions().find(|it| it.temporary).map(|it| it.name.as_str());
    if let Some(name) =
        used.relations().find(|it| it.is_temporary()).map(Relation::name).or(function)
    {
        let message = format!("a materialized view of the temporary '{name}' is not supported");
        return Err(unsupported(create.name.span, message).with_help("create it without TEMPORARY"));
    }
    record.relations = used.relations().map(|it| it.name().to_owned()).collect();
    record.functions = used.functions().map(|it| it.name.clone()).collect();
    Ok(())
}

/// Returns the statement that defines the table of a view, except for its path.
fn table_of(
    view: &CreateView,
    schema: &Schema,
    storage: Storage,
    key: &Key,
) -> Result<CreateTable, SqlError> {
    let (span, width) = (view.name.span, schema.fields().len());
    let invalid = |message: String| SqlError::at(SqlErrorCode::InvalidStatement, span, message);
    if !view.columns.is_empty() && view.columns.len() != width {
        let (name, named) = (&view.name.value, counted(view.columns.len(), "column"));
        return Err(invalid(format!("view '{name}' names {named}, but its query has {width}")));
    }
    let mut columns = Vec::with_capacity(width);
    for (index, field) in schema.fields().iter().enumerate() {
        let name = view.columns.get(index).map_or(field.name(), |name| &name.value);
        if RESERVED.iter().any(|reserved| reserved.eq_ignore_ascii_case(name)) {
            return Err(invalid(format!(
                "the column name '{name}' is reserved in a materialized view"
            )));
        }
        columns.push(column_for(&Field::clone(field).with_name(name), storage, true, span)?);
    }
    let key_columns = if let Key::Columns(key) = key { key.as_slice() } else { &[] };
    let mut create = CreateTable {
        name: view.name.clone(),
        mode: view.mode,
        primary_key: key_columns.iter().map(|index| columns[*index].name.clone()).collect(),
        columns,
        watermark: None,
        partitioned_by: Vec::new(),
        options: Vec::new(),
        like: None,
        comment: view.comment.clone(),
    };
    add_missing(&mut create, &PARQUET_FILES);
    // One writer makes one file for each checkpoint.
    add_missing(&mut create, &[(ALLOW_EMPTY, "true"), (SINK_PARALLELISM.key, "1")]);
    if !matches!(key, Key::None) {
        add_missing(&mut create, &UPSERTS);
    }
    Ok(create)
}
