//! Validation of table options, from CREATE TABLE or from a hint.

mod metadata;
mod path;

use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::connector::{
    CHANGELOG_COLUMN, CHANGELOG_MODE, DIALECT, OptionSubject, accepted_options, capabilities,
};
use rainstorm_core::option::OptionType;
use rainstorm_core::secret::MASK;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::passwords::{is_secret_key, is_url_key};
use rainstorm_parser::syntax::{ColumnClause, TableOption};
use sqlparser::tokenizer::Span;

use self::metadata::check_metadata;
pub use self::path::absolute_url;
pub(crate) use self::path::is_relative;
use self::path::wrong_scheme;
use rainstorm_catalog::TableDefinition;

use crate::context::QueryContext;
use crate::hidden_options::is_hidden;
use crate::metadata_columns::MetadataColumns as _;

/// Returns whether an option of a table is declared as a path.
pub fn is_path(table: &TableDefinition, key: &str) -> bool {
    let accepted = accepted_options(&table.connector, &table.options);
    accepted.iter().find(|it| it.matches(key)).is_some_and(|it| it.spec.kind == OptionType::Path)
        || table.implementation().and_then(|it| it.option_roles().directory_option(&table.options))
            == Some(key)
}

/// Validates the options of a hint on a table, and makes the paths among them absolute.
///
/// # Errors
/// `InvalidOption`, as for the same options in CREATE TABLE.
pub fn check_hint(
    context: QueryContext<'_>,
    table: &TableDefinition,
    options: &mut [TableOption],
) -> Result<(), SqlErrors> {
    let refused = |span, message: &str, help: &str| {
        let error = SqlError::at(SqlErrorCode::InvalidOption, span, message);
        Err(error.with_help(help).into())
    };
    let table = &table.stored();
    let hinted = table.with_options(options);
    for option in options.iter_mut() {
        if ["connector", DIALECT].contains(&&*option.key) {
            let message = format!("a hint cannot change a table's {}", option.key);
            return refused(
                option.key_span,
                &message,
                "use CREATE TABLE … LIKE to define a table with other options",
            );
        }
        if [CHANGELOG_COLUMN, CHANGELOG_MODE].contains(&&*option.key) {
            let message = "a hint cannot make a table a changelog";
            return refused(
                option.key_span,
                message,
                "use CREATE TABLE … LIKE to define a table with other options",
            );
        }
        if is_path(&hinted, &option.key) {
            if is_relative(&option.value) && context.base_directory.is_none() {
                let message =
                    "a view cannot have a relative path, because it may be used from any directory";
                return refused(option.value_span, message, "use an absolute path");
            }
            option.value = absolute_url(&option.value, context.base_directory.unwrap_or_default());
        }
    }
    let span = options.first().map_or_else(Span::empty, |option| option.key_span);
    let hinted = table.with_options(options);
    check_options(&hinted, options, &[], span)?;
    // A table's scan is planned before the hint is applied to it, unless the table has snapshots.
    let form = |table: &TableDefinition| {
        let changes = capabilities(&table.connector, &table.connector_options()).ok()?.source;
        Some((changes, table.for_source().ok().map(|read| read.physical_schema())))
    };
    if table.table_catalog().is_none()
        && form(table).is_some_and(|before| Some(before) != form(&hinted))
    {
        return refused(
            span,
            "a hint cannot change the kinds of changes or the metadata that a table has",
            "use CREATE TABLE … LIKE to define a table with other options",
        );
    }
    Ok(())
}

/// Validates a table's options with its connector. `options` and `columns` supply positions for
/// errors.
///
/// # Errors
/// `InvalidOption`, at the option or column concerned, or else at `whole`.
pub fn check_options(
    table: &TableDefinition,
    options: &[TableOption],
    columns: &[ColumnClause],
    whole: Span,
) -> Result<(), SqlErrors> {
    check_unmasked(options)?;
    check_not_internal(options)?;
    let error = match capabilities(&table.connector, &table.connector_options()) {
        Ok(found) => {
            check_changelog(table, options, whole)?;
            check_metadata(table, found.source.is_some(), columns, whole)?;
            return check_paths(table, options, whole);
        }
        Err(error) => error,
    };
    let option = |key: &str| options.iter().find(|option| option.key == key);
    let span = match &error.subject {
        OptionSubject::UnknownKey(key) => option(key).map(|option| option.key_span),
        OptionSubject::Value(key) => option(key).map(|option| option.value_span),
        OptionSubject::Column(name) => {
            columns.iter().find(|column| column.name.value == *name).map(|column| column.name.span)
        }
        OptionSubject::MissingKey(_) => Some(whole),
        OptionSubject::Connector => None,
    };
    let span = span.or_else(|| option("connector").map(|option| option.value_span));
    let refused = SqlError::at(SqlErrorCode::InvalidOption, span.unwrap_or(whole), error.message);
    Err(refused.with_suggestion(error.suggestion.as_deref()).into())
}

/// Rejects the options in which the planner encodes attributes and marks.
fn check_not_internal(options: &[TableOption]) -> Result<(), SqlErrors> {
    let is_internal = |it: &&TableOption| is_hidden(&it.key) || ManagedScan::is_mark(&it.key);
    let Some(option) = options.iter().find(is_internal) else { return Ok(()) };
    let message = format!("there is no option '{}'", option.key);
    Err(SqlError::at(SqlErrorCode::InvalidOption, option.key_span, message).into())
}

/// Rejects a definition that was copied from output in which its password was masked.
pub fn check_unmasked(options: &[TableOption]) -> Result<(), SqlErrors> {
    let is_masked = |option: &&TableOption| {
        option.value == MASK && is_secret_key(&option.key)
            || option.value.contains(MASK) && is_url_key(&option.key)
    };
    let Some(option) = options.iter().find(is_masked) else { return Ok(()) };
    let message = format!("the value of option '{}' is masked", option.key);
    let error = SqlError::at(SqlErrorCode::InvalidOption, option.key_span, message);
    Err(error.with_help("write the value, or refer to a secret with '{{secret:NAME}}'").into())
}

fn check_changelog(
    table: &TableDefinition,
    options: &[TableOption],
    whole: Span,
) -> Result<(), SqlErrors> {
    if let Some(message) = wrong_mode(table) {
        let option = options.iter().find(|option| option.key == CHANGELOG_MODE);
        return Err(SqlError::at(
            SqlErrorCode::InvalidOption,
            option.map_or(whole, |it| it.value_span),
            message,
        )
        .into());
    }
    let Some(name) = table.options.get(CHANGELOG_COLUMN) else { return Ok(()) };
    let option = options.iter().find(|option| option.key == CHANGELOG_COLUMN);
    let span = option.map_or(whole, |option| option.value_span);
    if table.emits_changes() {
        let message = "'changelog.column' cannot be used with a format whose messages are changes";
        return Err(SqlError::at(SqlErrorCode::InvalidOption, span, message).into());
    }
    if !table.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)) {
        return Ok(());
    }
    let message = format!(
        "column '{name}' is the 'changelog.column' and cannot be declared as a table column"
    );
    let help = "remove it from the column list; in the files it precedes the declared columns";
    Err(SqlError::at(SqlErrorCode::InvalidOption, span, message).with_help(help).into())
}

fn wrong_mode(table: &TableDefinition) -> Option<&'static str> {
    table.options.get(CHANGELOG_MODE).filter(|mode| !mode.eq_ignore_ascii_case("all"))?;
    let columns = table.connector_options();
    let faults = [
        (!table.has_upserts(), "'changelog.mode' must be 'all' or 'upsert'"),
        (table.lines().is_none(), "an upsert table requires a 'changelog.column'"),
        (table.primary_key.is_empty(), "an upsert table requires a PRIMARY KEY … NOT ENFORCED"),
        (
            !columns.partition_by.iter().all(|it| columns.primary_key.contains(it)),
            "an upsert table can be partitioned only by columns of its PRIMARY KEY",
        ),
    ];
    faults.into_iter().find_map(|(is_wrong, message)| is_wrong.then_some(message))
}

fn check_paths(
    table: &TableDefinition,
    options: &[TableOption],
    whole: Span,
) -> Result<(), SqlErrors> {
    let mut paths = table.options.iter().filter(|(key, _)| is_path(table, key));
    let wrong = paths.find_map(|(key, url)| Some((key, wrong_scheme(url)?)));
    let Some((key, message)) = wrong else { return Ok(()) };
    let option = options.iter().find(|option| option.key == *key);
    let span = option.map_or(whole, |option| option.value_span);
    Err(SqlError::at(SqlErrorCode::InvalidOption, span, message).into())
}
