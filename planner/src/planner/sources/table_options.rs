//! The options of one table of a source.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, IntervalUnit, Schema};
use rainstorm_catalog::{Mirror, OnError};
use rainstorm_core::connector::upstream::{ColumnTypes, Listed, Selection};
use rainstorm_core::sql_type::SqlType;
use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest};
use rainstorm_parser::parse::type_from_text;
use rainstorm_parser::syntax::TableOption;
use rainstorm_parser::types::{text_sql, type_sql};

const EXCLUDED: &str = "exclude-columns";
const TYPES: &str = "column-types";
const ON_ERROR: &str = "on-error";

/// Parses the type of a mirrored column.
pub(super) fn column_type(text: &str) -> Option<DataType> {
    let interval = DataType::Interval(IntervalUnit::MonthDayNano);
    text.eq_ignore_ascii_case("INTERVAL").then_some(interval).or_else(|| type_from_text(text))
}

/// Splits a list at the commas outside brackets and quotes.
fn items(list: &str) -> impl Iterator<Item = &str> {
    let (mut depth, mut is_quoted) = (0, false);
    let is_separator = move |character: char| {
        is_quoted ^= character == '"';
        if !is_quoted {
            depth += i32::from("(<".contains(character)) - i32::from(")>".contains(character));
        }
        character == ',' && depth == 0 && !is_quoted
    };
    list.split(is_separator).map(str::trim).filter(|item| !item.is_empty())
}

/// Returns the name with which an item begins, and the rest.
fn name_of(item: &str) -> (&str, &str) {
    let quoted = item.strip_prefix('"').and_then(|rest| rest.split_once('"'));
    quoted.or_else(|| item.split_once(char::is_whitespace)).unwrap_or((item, ""))
}

/// Changes a mirror by the options of a statement. An empty value resets an option.
///
/// # Errors
/// If an option is unknown or invalid.
pub fn configure_mirror(mirror: &mut Mirror, options: &[TableOption]) -> Result<(), SqlError> {
    for TableOption { key, value, key_span, value_span } in options {
        let invalid = |expected: &str, found: &str| {
            let message = format!("option '{key}' takes {expected}, not '{found}'");
            SqlError::at(SqlErrorCode::InvalidOption, *value_span, message)
        };
        match key.as_str() {
            EXCLUDED => {
                mirror.selection.excluded =
                    items(value).map(|name| name.trim_matches('"').to_owned()).collect();
            }
            TYPES => {
                let field = |item| {
                    let (name, declared) = name_of(item);
                    let is_plain = SqlType::named(&declared.trim().to_lowercase())
                        .is_none_or(|named| !named.is_logical());
                    let data_type = column_type(declared.trim()).filter(|_| is_plain);
                    let expected = "columns with their types, other than UUID and JSON, as in 'a STRING, b DOUBLE'";
                    Ok(Field::new(name, data_type.ok_or_else(|| invalid(expected, item))?, true))
                };
                let fields = items(value).map(field).collect::<Result<Vec<_>, SqlError>>()?;
                mirror.selection.types = ColumnTypes(Arc::new(Schema::new(fields)));
            }
            ON_ERROR => {
                let found = OnError::NAMES
                    .iter()
                    .find(|(name, _)| value.is_empty() || value.eq_ignore_ascii_case(name));
                mirror.on_error =
                    found.ok_or_else(|| invalid("isolate, null, skip or fail", value))?.1;
                mirror.selection.is_exact = !value.is_empty();
            }
            _ => {
                let message = format!("a table of a source has no option '{key}'");
                let error = SqlError::at(SqlErrorCode::InvalidOption, *key_span, message);
                return Err(error.with_help(format!(
                    "its options are '{EXCLUDED}', '{TYPES}' and '{ON_ERROR}'"
                )));
            }
        }
    }
    Ok(())
}

/// Refuses the options of a statement if they name a column that the table lacks.
pub(super) fn check_columns(
    selection: &Selection,
    options: &[TableOption],
    table: &Listed,
) -> Result<(), SqlError> {
    let excluded = selection.excluded.iter().map(|name| (EXCLUDED, name));
    for (key, name) in
        excluded.chain(selection.types.0.fields().iter().map(|field| (TYPES, field.name())))
    {
        if let Some(option) = options.iter().find(|option| option.key == key)
            && !table.columns.is_empty()
            && !table.columns.contains(name)
        {
            let message = format!("table {} has no column '{name}'", table.name);
            let error = SqlError::at(SqlErrorCode::InvalidOption, option.value_span, message);
            return Err(
                error.with_suggestion(suggest(name, table.columns.iter().map(String::as_str)))
            );
        }
    }
    Ok(())
}

/// Returns the clause WITH of a table after a space, or nothing if it has no options.
pub(super) fn clause(Mirror { selection, on_error, .. }: &Mirror) -> String {
    let quoted = |name: &String| {
        let is_plain =
            name.chars().all(|character| character.is_alphanumeric() || character == '_');
        if is_plain { name.clone() } else { format!("\"{name}\"") }
    };
    let types = selection
        .types
        .0
        .fields()
        .iter()
        .map(|field| format!("{} {}", quoted(field.name()), type_sql(field.data_type())));
    let policy = OnError::NAMES
        .iter()
        .filter(|(_, known)| known == on_error && (selection.is_exact || !known.is_default()));
    let lists: [(_, Vec<_>); 3] = [
        (EXCLUDED, selection.excluded.iter().map(quoted).collect()),
        (TYPES, types.collect()),
        (ON_ERROR, policy.map(|(name, _)| (*name).to_owned()).collect()),
    ];
    let options = lists.iter().filter(|(_, list)| !list.is_empty());
    let options: Vec<_> =
        options.map(|(key, list)| format!("'{key}' = {}", text_sql(&list.join(", ")))).collect();
    if options.is_empty() { String::new() } else { format!(" WITH ({})", options.join(", ")) }
}
