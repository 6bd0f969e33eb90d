//! Tables whose columns come from their files or from a schema registry: `FROM 'path'`, and CREATE
//! TABLE without columns.
//!
//! The planner reads no files. It asks the [`Inference`] that an [`InferenceScope`] has set for its
//! thread. Without one, such a statement is an error.

mod external;
mod recorded;
mod scope;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::files::{DEFAULT_CONNECTOR, InferredTable};
use rainstorm_core::connector::inference::{CONNECTOR, PRIMARY_KEY, column_lookup};
use rainstorm_core::connector::timeline::DIRECTORY;
use rainstorm_core::connector::{CHANGELOG_COLUMN, DIALECT, OptionSubject, capabilities};
use rainstorm_core::semantics::Dialect;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse::type_from_text;
use rainstorm_parser::syntax::TableOption;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

pub(crate) use self::external::external_input;
#[doc(hidden)]
pub use self::external::external_table;
pub(crate) use self::recorded::examine_declared;
pub(crate) use self::scope::registered;
#[doc(hidden)]
pub use self::scope::{DELTA_JOINS, FILTERS_ABOVE_STATE, TableSample};
#[doc(hidden)]
pub use self::scope::{
    EXTREME_FILTERS, RANKED_BUCKETS, choose, choose_by_samples, dropped_table, estimate,
    is_written_by_jobs, list_catalog, may_move, note_written, remote_tables, rows, sample,
    take_external,
};
pub use self::scope::{Inference, InferenceScope};
#[doc(hidden)]
pub use self::view::with_absolute_paths;
use rainstorm_catalog::{Column, ColumnKind, Metadata, TableDefinition, undeclared};

use crate::context::{QueryContext, Session};
use crate::table_options::{absolute_url, check_options, is_relative};

/// The option that names the files.
const PATH: &str = "path";
/// The column by which other tools order the rows in the files of an upsert table.
const SEQUENCE: &str = "_sequence";

/// Returns whether a name in FROM is a path: it is in single quotes, and no relation has it.
#[doc(hidden)]
pub fn is_path(session: &Session, name: &Ident) -> bool {
    name.quote_style == Some('\'') && session.relation(&name.value).is_none()
}

/// Returns the name by which a query refers to a path without an alias: the file's name up to its
/// first dot. A pattern keeps its whole text.
pub(crate) fn default_alias(path: &str) -> &str {
    let file = path.trim_end_matches('/').rsplit('/').next().unwrap_or(path);
    let stem = file.split('.').next().unwrap_or(file);
    if stem.is_empty() || stem.contains(['*', '?', '[']) { path } else { stem }
}

/// Returns the table that a name stands for if it [is a path](is_path). The binder finds the table
/// with [`registered`].
///
/// # Errors
/// If its columns cannot be inferred, or the options of its hint are invalid.
#[doc(hidden)]
pub fn file_table(
    context: QueryContext<'_>,
    name: &Ident,
    hint: &[TableOption],
    file_columns: FileColumns,
) -> Result<Option<Arc<TableDefinition>>, SqlErrors> {
    if !is_path(context.session, name) {
        return Ok(None);
    }
    if name.value.is_empty() || (is_relative(&name.value) && context.base_directory.is_none()) {
        let message = format!("there is no table or view '{}'", name.value);
        return Err(SqlError::at(SqlErrorCode::UnknownTable, name.span, message).into());
    }
    if let Some(option) = hint.iter().find(|option| option.key == PATH) {
        let message = "a hint cannot change a path in FROM";
        return Err(SqlError::at(SqlErrorCode::InvalidOption, option.key_span, message).into());
    }
    let url = absolute_url(&name.value, context.base_directory.unwrap_or_default());
    let mut table = TableDefinition {
        name: url.strip_prefix("file://").unwrap_or(&url).to_owned(),
        columns: Vec::new(),
        watermark: None,
        primary_key: Vec::new(),
        partitioned_by: Vec::new(),
        connector: DEFAULT_CONNECTOR.to_owned(),
        options: BTreeMap::from([(PATH.to_owned(), url)]),
        temporary: true,
        ..TableDefinition::default()
    };
    if context.semantics().dialect == Dialect::Flink {
        table.options.insert(DIALECT.to_owned(), Dialect::Flink.name().to_owned());
    }
    table = table.with_options(hint);
    add_columns(&mut table, hint, name.span)?;
    name_as_owner(context.session, &mut table);
    check_options(&table, hint, &[], name.span)?;
    if file_columns == FileColumns::Offered {
        add_file_columns(&mut table);
    }
    Ok(Some(scope::register(table)))
}

/// Whether the table of a path has the metadata of its files as columns, such as `file.name`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum FileColumns {
    Offered,
    Omitted,
}

/// Begins the names of those columns.
pub(crate) const FILE_PREFIX: &str = "file.";

/// Adds the metadata of a table's files, unless its own columns have such names.
fn add_file_columns(table: &mut TableDefinition) {
    let is_taken = |column: &Column| {
        format!("{}.", column.name.to_lowercase()).starts_with(FILE_PREFIX)
            && (column.name.contains('.') || column.data_type.is_nested())
    };
    let Some(connector) = table.implementation().filter(|_| !table.columns.iter().any(is_taken))
    else {
        return;
    };
    for offered in connector.metadata(&table.options) {
        if offered.key.starts_with(FILE_PREFIX) {
            let kind = ColumnKind::Metadata(Metadata::new(None, true));
            table.columns.push(Column { kind, ..undeclared(&offered.key, offered.data_type) });
        }
    }
}

/// Returns whether a table without physical columns can get them from its files.
#[doc(hidden)]
pub fn can_infer(table: &TableDefinition) -> bool {
    table.implementation().is_some_and(|connector| connector.files().can_infer_columns())
        && table.options.contains_key(PATH)
}

/// Returns the connector of a table that has these options and names none.
#[doc(hidden)]
pub fn implied_connector(options: &[TableOption]) -> Option<&'static str> {
    options.iter().any(|option| option.key == PATH).then_some(DEFAULT_CONNECTOR)
}

/// Puts the columns of a table's files before its own, and adds the options that were detected.
/// `written` supplies the positions of options for errors.
///
/// # Errors
/// If an option is unknown, or the columns cannot be inferred.
#[doc(hidden)]
pub fn add_columns(
    table: &mut TableDefinition,
    written: &[TableOption],
    span: Span,
) -> Result<(), SqlErrors> {
    check_keys(table, written, span)?;
    let path = table.options.get(PATH).map_or("", String::as_str);
    let in_script = scope::written(path);
    let is_stored = in_script.is_none();
    let (mut columns, partitioned_by, options) = if let Some(own) = in_script {
        table.primary_key.clone_from(&own.primary_key);
        (own.physical_columns().cloned().collect(), own.partitioned_by, own.options)
    } else {
        let mut found = scope::infer(&table.options).map_err(|error| error.or_at(span))?;
        take_key(table, &mut found);
        let columns = found.columns.into_iter().map(|(name, sql)| column(&name, &sql, span));
        (columns.collect::<Result<Vec<_>, _>>()?, found.partitioned_by, found.options)
    };
    for (key, value) in options.into_iter().filter(|(key, _)| key != DIALECT) {
        table.options.entry(key).or_insert(value);
    }
    if let Some(kind) = table.options.get(CHANGELOG_COLUMN) {
        columns.retain(|column| column.name != *kind);
        if table.has_upserts() {
            columns.retain(|column| column.name != SEQUENCE);
        }
    }
    table.columns.splice(..0, columns);
    if table.partitioned_by.is_empty() {
        table.partitioned_by = partitioned_by;
    }
    if is_stored {
        recorded::examine_inferred(table);
    }
    Ok(())
}

/// Moves the primary key from the options that were found to the table.
fn take_key(table: &mut TableDefinition, found: &mut InferredTable) {
    if let Some(names) = found.options.remove(PRIMARY_KEY) {
        table.primary_key = names.split(';').map(str::to_owned).collect();
    }
}

/// Adds columns and options as [`add_columns`] does, if another system describes the table.
/// `primary_key` is the one that the statement declares.
///
/// # Errors
/// If the columns cannot be looked up.
#[doc(hidden)]
pub fn add_described_columns(
    table: &mut TableDefinition,
    primary_key: &[Ident],
    span: Span,
) -> Result<(), SqlErrors> {
    let mut request = table.options.clone();
    request.insert(CONNECTOR.to_owned(), table.connector.clone());
    if column_lookup(&request).is_none() {
        return Ok(());
    }
    if !primary_key.is_empty() {
        let names: Vec<_> = primary_key.iter().map(|name| name.value.as_str()).collect();
        request.insert(PRIMARY_KEY.to_owned(), names.join(";"));
    }
    let found = scope::infer(&request).or_else(|error| external::as_written(table).ok_or(error));
    add_found(table, found.map_err(|error| error.or_at(span))?, span)?;
    table.attributes.has_identifier_key =
        table.table_catalog().is_some() && !table.primary_key.is_empty();
    Ok(())
}

/// Adds the columns, the key and the options that another system has described.
fn add_found(
    table: &mut TableDefinition,
    mut found: InferredTable,
    span: Span,
) -> Result<(), SqlErrors> {
    take_key(table, &mut found);
    table.options.extend(found.options);
    let columns = found.columns.into_iter().map(|(name, sql)| column(&name, &sql, span));
    table.columns.splice(..0, columns.collect::<Result<Vec<_>, _>>()?);
    Ok(())
}

/// Reports a misspelled option before the files are read without it.
fn check_keys(
    table: &TableDefinition,
    written: &[TableOption],
    span: Span,
) -> Result<(), SqlErrors> {
    let mut probe = table.clone();
    let has = |prefix: &str| table.options.keys().any(|key| key.starts_with(prefix));
    let format = match () {
        () if has("json.") => "json",
        () if has("raw.") || has("pattern") => "raw",
        () => "csv",
    };
    probe.options.entry("format".to_owned()).or_insert_with(|| format.to_owned());
    match capabilities(&probe.connector, &probe.connector_options()) {
        Err(error) if matches!(error.subject, OptionSubject::UnknownKey(_)) => {
            check_options(&probe, written, &[], span)
        }
        _ => Ok(()),
    }
}

fn column(name: &str, declared: &str, span: Span) -> Result<Column, SqlError> {
    let Some(data_type) = type_from_text(declared) else {
        let message = format!("column '{name}' has the type {declared}, which is not supported");
        let error = SqlError::at(SqlErrorCode::Unsupported, span, message);
        return Err(error.with_help("declare the other columns in CREATE TABLE"));
    };
    Ok(Column::declared_as(name, declared, data_type))
}

/// Replaces the ids that were inferred from the files of a managed table with that table's columns.
pub fn name_as_owner(session: &Session, table: &mut TableDefinition) {
    let Some(owner) = owner_of_files(session, table) else { return };
    let mut inferred = std::mem::take(&mut table.columns);
    inferred.retain(|column| !owner.attributes.dropped_columns.contains(&column.name));
    let missing = owner
        .physical_columns()
        .filter(|own| inferred.iter().all(|column| column.name != owner.id_of(&own.name)));
    let found = inferred.iter().map(|column| owner.column_with_id(&column.name).unwrap_or(column));
    table.columns =
        found.chain(missing).map(|column| Column { nullable: true, ..column.clone() }).collect();
    for name in &mut table.primary_key {
        *name = owner.name_of(name).to_owned();
    }
    if let Some(option) =
        table.implementation().and_then(rainstorm_core::connector::Connector::added_columns_option)
    {
        table
            .options
            .extend(owner.options.get(option).map(|added| (option.to_owned(), added.clone())));
    }
    table.adopt_ids(owner);
}

/// Returns the table of the catalog whose files another definition names, if its columns have ids or fills.
pub fn owner_of_files<'a>(
    session: &'a Session,
    table: &TableDefinition,
) -> Option<&'a Arc<TableDefinition>> {
    let path = table.options.get("path").filter(|path| path.starts_with(DIRECTORY))?;
    let owns = |own: &&Arc<TableDefinition>| {
        let rest = own.options.get("path").and_then(|directory| path.strip_prefix(directory));
        !own.attributes.stored.is_empty()
            && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    session.layers().flat_map(rainstorm_catalog::Catalog::tables).find(owns)
}
