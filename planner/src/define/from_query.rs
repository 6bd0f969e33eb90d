//! Defines tables whose directory the planner may choose, with declared columns or those of a query.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_base::ids::unique_id;
use rainstorm_binder::context::Session;
use rainstorm_catalog::{Relation, TableDefinition};
use rainstorm_core::connector::files::{ALLOW_EMPTY, DEFAULT_CONNECTOR};
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, Connector, named};
use rainstorm_core::postgres::label::Label;
use rainstorm_core::semantics::{Semantics, SemanticsVersion};
use rainstorm_core::sql_type::{PLAIN_NUMERIC, SqlType, map_arrow_leaf};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, counted, suggest};
use rainstorm_parser::parse::{INTERVAL, type_from_text};
use rainstorm_parser::syntax::{
    ColumnClause, ColumnClauseKind, CreateTable, LikeFeature, LikeStrategy, TableOption,
};
use rainstorm_parser::types::type_sql;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::log::log_of;
use super::{Definer, layer};

/// The directory of the tables that were created without a path.
const DEFAULT_DIRECTORY: &str = "sdfs:///tables";
/// How many characters of a table's name are part of its directory's.
const NAME_CHARACTERS_MAX: usize = 64;

/// The options of such a table.
pub(super) const PARQUET_FILES: [(&str, &str); 2] =
    [("connector", DEFAULT_CONNECTOR), ("format", "parquet")];
/// The further options of one that keeps a row for each key.
pub(super) const UPSERTS: [(&str, &str); 2] =
    [(CHANGELOG_COLUMN, "_change"), (CHANGELOG_MODE, "upsert")];

/// The result of defining a table for CREATE TABLE AS.
pub(crate) struct TableFromQuery {
    pub(crate) table: Arc<TableDefinition>,
    /// The definition that had its name.
    pub(crate) replaced: Option<Relation>,
    /// The columns that the query's columns go to.
    pub(crate) columns: Vec<Ident>,
    /// The table's directory, if the statement names none.
    pub(crate) chosen_path: Option<String>,
}

impl Definer<'_> {
    /// Defines a table for the rows of a query with this schema. As in Flink, declared columns come
    /// first, unless they give a type to a column of the query.
    pub(crate) fn create_table_as(
        &self,
        session: &mut Session,
        create: &CreateTable,
        order: &[Ident],
        schema: &Schema,
        run_id: Option<&str>,
    ) -> Result<TableFromQuery, SqlErrors> {
        let (mut create, span) = (create.clone(), create.name.span);
        let mut selected = Vec::with_capacity(schema.fields().len());
        for field in schema.fields() {
            let declared =
                position(create.columns.iter().map(|it| &it.name), field.name()).filter(|index| {
                    !matches!(create.columns[*index].kind, ColumnClauseKind::Computed(_))
                });
            let is_key = position(create.primary_key.iter(), field.name()).is_some();
            selected.push(match declared {
                Some(index) => create.columns.remove(index),
                None => column_for(field, Storage::of_table(&create, session), !is_key, span)?,
            });
        }
        let columns = selected.iter().map(|column| column.name.clone()).collect();
        create.columns.extend(ordered(selected, order)?);
        let names_place = create.options.iter().any(|it| it.key == "connector" || it.key == "path");
        if create.enforced_key().is_some() && !names_place {
            add_missing(&mut create, &UPSERTS);
            add_missing(&mut create, &[(ALLOW_EMPTY, "true")]);
        }
        let created = self.create_placed(session, create, run_id)?;
        Ok(TableFromQuery { columns, ..created })
    }

    /// Defines a table with a log, or one that names no connector. With a primary key, the latter
    /// is an upsert table. Its directory is new, unless it replaces a table with a log.
    pub(crate) fn create_managed(
        &self,
        session: &mut Session,
        create: &CreateTable,
        run_id: Option<&str>,
    ) -> Result<TableFromQuery, SqlErrors> {
        let mut create = create.clone();
        if log_directory(&create).is_none() {
            let copies_key =
                create.like_strategy(LikeFeature::Constraints) != LikeStrategy::Excluding;
            let like = create.like.as_ref().and_then(|like| session.table(&like.value));
            let has_key = !create.primary_key.is_empty()
                || copies_key && like.is_some_and(|table| !table.primary_key.is_empty());
            let upserts = UPSERTS.into_iter().filter(|_| has_key);
            let defaults: Vec<_> = upserts.chain([(ALLOW_EMPTY, "true")]).collect();
            add_missing(&mut create, &defaults);
        }
        self.create_placed(session, create, run_id)
    }

    fn create_placed(
        &self,
        session: &mut Session,
        mut create: CreateTable,
        run_id: Option<&str>,
    ) -> Result<TableFromQuery, SqlErrors> {
        let (Ident { value: name, span, .. }, mode) = (create.name.clone(), create.mode);
        let exact = |session: &mut Session| {
            layer(session, mode.temporary).relation(&name).filter(|it| it.name() == name).cloned()
        };
        let replaced = exact(session);
        if let Some(Relation::Table(earlier)) = &replaced
            && let Some(log) = log_of(earlier).filter(|_| log_directory(&create).is_some())
        {
            add_missing(&mut create, &[("path", log)]);
        }
        let chosen_path = choose_place(&mut create, run_id)?;
        self.create_table(session, &create)?;
        let Some(Relation::Table(table)) = exact(session) else {
            let message = format!("table '{name}' was not created");
            return Err(SqlError::at(SqlErrorCode::Internal, span, message).into());
        };
        Ok(TableFromQuery { table, replaced, columns: Vec::new(), chosen_path })
    }
}

/// The destination of a query's rows. It decides which of their types are kept.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Storage {
    /// Files or another system, which know no modifiers.
    External,
    /// A materialized view.
    View,
    /// A table, which can also get other rows.
    Table,
}

impl Storage {
    fn of_table(create: &CreateTable, session: &Session) -> Self {
        let names_place =
            create.options.iter().any(|option| option.key == "connector" || option.key == "path");
        if names_place { Self::External } else { Self::Table.under(session.settings.semantics()) }
    }

    /// Earlier versions of SQL semantics keep no modifiers.
    pub(super) fn under(self, semantics: Semantics) -> Self {
        if semantics.version >= SemanticsVersion::V5 { self } else { Self::External }
    }
}

/// Returns the declaration of a column that can store a query's column.
pub(super) fn column_for(
    field: &Field,
    storage: Storage,
    nullable: bool,
    span: Span,
) -> Result<ColumnClause, SqlError> {
    let sql_type = Label::type_of(field);
    let declared = match (field.data_type(), sql_type.leaf()) {
        (DataType::UInt64, _) => "BIGINT".to_owned(),
        (DataType::Decimal128(..), SqlType::Numeric) => type_sql(&PLAIN_NUMERIC),
        (other, SqlType::Unconstrained) if storage == Storage::Table => {
            type_sql(&map_arrow_leaf(other, &|_| PLAIN_NUMERIC))
        }
        (other, _) if sql_type.is_logical() => sql_type.sql(other),
        (other, _) if storage != Storage::External => sql_type.exact_sql(other),
        (other, _) => type_sql(other),
    };
    let data_type = match field.data_type() {
        DataType::Interval(_) | DataType::Duration(_) => Some(INTERVAL),
        _ => type_from_text(&declared).filter(|it| *it != DataType::Null),
    };
    let Some(data_type) = data_type else {
        let message =
            format!("column '{}' has type {declared}, which cannot be stored", field.name());
        let error = SqlError::at(SqlErrorCode::Type, span, message);
        return Err(error.with_help("CAST it to another type"));
    };
    let kind = ColumnClauseKind::Physical { data_type, declared, nullable };
    Ok(ColumnClause { name: Ident::with_span(span, field.name()), kind, comment: None })
}

/// Finds a name. An exact match takes precedence over a case-insensitive one.
fn position<'a>(mut names: impl Iterator<Item = &'a Ident> + Clone, name: &str) -> Option<usize> {
    let exact = names.clone().position(|it| it.value == name);
    exact.or_else(|| names.position(|it| it.value.eq_ignore_ascii_case(name)))
}

/// Puts the query's columns in the order of a column list, if there is one.
fn ordered(mut columns: Vec<ColumnClause>, order: &[Ident]) -> Result<Vec<ColumnClause>, SqlError> {
    let Some(first) = order.first() else { return Ok(columns) };
    if order.len() != columns.len() {
        let (listed, selected) = (counted(order.len(), "column"), columns.len());
        let message = format!("the list names {listed}, but the query has {selected}");
        return Err(SqlError::at(SqlErrorCode::InvalidStatement, first.span, message));
    }
    let take = |name: &Ident| {
        let Some(index) = position(columns.iter().map(|it| &it.name), &name.value) else {
            let message = format!("the query has no other column '{}'", name.value);
            let known = columns.iter().map(|it| it.name.value.as_str());
            return Err(SqlError::at(SqlErrorCode::UnknownColumn, name.span, message)
                .with_help("the list only orders the columns: name them with AS in the query")
                .with_suggestion(suggest(&name.value, known)));
        };
        Ok(columns.remove(index))
    };
    order.iter().map(take).collect()
}

/// Makes a table without a connector and a path one of files in a new directory, which it returns.
fn choose_place(
    create: &mut CreateTable,
    run_id: Option<&str>,
) -> Result<Option<String>, SqlError> {
    let has = |key: &str| create.options.iter().any(|option| option.key == key);
    let Ident { value: name, span, .. } = &create.name;
    if let Some(directory) = log_directory(create) {
        let path = new_path(directory, &create.name, run_id.filter(|id| !id.is_empty()));
        add_missing(create, &[("path", &path)]);
        return Ok(None);
    }
    if has("connector") {
        return Ok(None);
    }
    if has("path") {
        let (key, value) = ("connector".to_owned(), DEFAULT_CONNECTOR.to_owned());
        create.options.push(TableOption { key, value, key_span: *span, value_span: *span });
        return Ok(None);
    }
    if run_id == Some("") {
        let message = format!("table '{name}' needs a path in a script that is restored");
        return Err(SqlError::at(SqlErrorCode::InvalidOption, *span, message).with_help(
            "add WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = '…') with the \
             directory that the first run chose; `rainstorm fs ls tables` lists it",
        ));
    }
    let path = new_path(DEFAULT_DIRECTORY, &create.name, run_id);
    add_missing(create, &[("path", &path)]);
    add_missing(create, &PARQUET_FILES);
    Ok(Some(path))
}

/// Returns a new directory for a table.
pub(super) fn new_directory(name: &Ident, run_id: Option<&str>) -> String {
    new_path(DEFAULT_DIRECTORY, name, run_id)
}

fn new_path(
    directory: &str,
    Ident { value: name, span, .. }: &Ident,
    run_id: Option<&str>,
) -> String {
    let run = run_id.map_or_else(|| unique_id().simple().to_string(), str::to_owned);
    // The position tells apart the statements of one script.
    format!("{directory}/{}-{run}-{}-{}", plain_name(name), span.start.line, span.start.column)
}

/// Returns the directory of a table of files, if it has the form that [`new_path`] gives it. Tables
/// of earlier releases have no other sign of who chose it.
pub(crate) fn chosen_directory(table: &TableDefinition) -> Option<&str> {
    let path = table
        .options
        .get("path")
        .filter(|_| table.implementation().is_some_and(Connector::can_maintain))?;
    let parts: Vec<_> =
        path.strip_prefix(DEFAULT_DIRECTORY)?.strip_prefix('/')?.split('-').collect();
    let [name, run, line, column] = parts[..] else { return None };
    let is_run = [12, 32].contains(&run.len()) && run.bytes().all(|it| it.is_ascii_hexdigit());
    let is_position = [line, column].iter().all(|it| it.parse::<u64>().is_ok());
    (plain_name(name) == name && is_run && is_position).then_some(path.as_str())
}

/// Returns the directory for the new log of a table, if its connector keeps one.
fn log_directory(create: &CreateTable) -> Option<&'static str> {
    let value = |key: &str| create.options.iter().find(|it| it.key == key).map(|it| &*it.value);
    named(value("connector")?)?.log_directory().filter(|_| value("path").is_none())
}

/// Returns the part of a name that can be part of a directory's or a job's.
pub(super) fn plain_name(name: &str) -> String {
    let is_plain = |it: &char| it.is_ascii_alphanumeric() || *it == '_';
    name.chars().filter(is_plain).take(NAME_CHARACTERS_MAX).collect()
}

/// Adds the options that a statement does not set.
pub(super) fn add_missing(create: &mut CreateTable, defaults: &[(&str, &str)]) {
    let span = create.name.span;
    for (key, value) in defaults {
        if create.options.iter().all(|option| option.key != *key) {
            let (key, value) = ((*key).to_owned(), (*value).to_owned());
            create.options.push(TableOption { key, value, key_span: span, value_span: span });
        }
    }
}

/// Returns whether a statement declares or copies columns, and leaves their storage to Rainstorm.
pub(crate) fn is_managed(create: &CreateTable) -> bool {
    let is_physical = |it: &ColumnClause| matches!(it.kind, ColumnClauseKind::Physical { .. });
    let has_only_columns = match create.like {
        Some(_) => create.like_strategy(LikeFeature::Options) == LikeStrategy::Excluding,
        None => create.columns.iter().any(is_physical),
    };
    let has_files = has_only_columns
        && create.options.iter().all(|option| option.key != "connector" && option.key != "path");
    has_files || log_directory(create).is_some()
}
