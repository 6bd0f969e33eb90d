//! Warns of a table that does not read a result as its commit log says it was written.

use arrow::datatypes::DataType;
use rainstorm_catalog::{Namespace, TableDefinition};
use rainstorm_core::results::{
    CSV_EMPTY_AS_NULL, CSV_HEADER, CURRENT_ROWS, Contents, Description, OtherFiles,
};
use rainstorm_parser::parse::type_from_text;
use rainstorm_parser::syntax::TableOption;
use rainstorm_parser::types::text_sql;

use super::{PATH, scope};
use crate::privileges::is_visible;
use crate::warnings;

/// The options of CSV whose difference changes no row, or that are compared separately.
const HARMLESS: [&str; 3] =
    [CSV_EMPTY_AS_NULL, CSV_HEADER, "csv.write-bigdecimal-in-scientific-notation"];

/// Phrases for the declaration, and for what was written instead.
type Difference = Option<(String, String)>;

/// Warns if a table whose columns were inferred from a result has other rows than its reader expects.
pub(super) fn examine_inferred(table: &TableDefinition) {
    let Some(own) = table.description().filter(|_| is_visible(Namespace::Relation, &table.name))
    else {
        return;
    };
    let (Some(contents), Some(path)) = (scope::contents(&table.options), table.options.get(PATH))
    else {
        return;
    };
    let path = text_sql(path.strip_prefix("file://").unwrap_or(path));
    let written = &contents.description;
    let has_changes = written.kind_column.is_some() || written.has_change_format();
    let applies_changes = own.kind_column.is_some() || table.options.contains_key(CURRENT_ROWS);
    if let Some(OtherFiles::Conflicting(before, now)) = &contents.other_files {
        warnings::add(format!(
            "some files of {path} have {before}, and others {now}, so its types are guessed from a \
             sample"
        ));
    } else if has_changes && !applies_changes {
        warnings::add(format!(
            "{path} holds {}, so these are its changes; TABLE(CURRENT_ROWS({path})) has its \
             current rows",
            written.change_mode()
        ));
    }
}

/// Warns if the definition of a table that is read contradicts the one that has written its files.
pub(crate) fn examine_declared(table: &TableDefinition, hinted: &[TableOption]) {
    if !table.options.contains_key(PATH) {
        return;
    }
    let table = &table.with_options(hinted);
    let Some(own) = table.description().filter(|own| own.format() != "raw") else { return };
    let Some(path) =
        table.options.get(PATH).filter(|_| is_visible(Namespace::Relation, &table.name))
    else {
        return;
    };
    let in_script = scope::written(path).and_then(|writer| writer.description());
    let contents = in_script.map(|description| Contents::new("", description));
    let Some(contents) = contents.or_else(|| scope::contents(&table.options)) else { return };
    let name = &table.name;
    if let Some((declared, written)) = difference(table, own, &contents.description) {
        warnings::add(format!(
            "table '{name}' is declared with {declared}, but its files were written with {written}, \
             so its rows may be wrong; declare it as its job does, or read its path with CURRENT_ROWS"
        ));
    } else if let Some(OtherFiles::Conflicting(before, now)) = &contents.other_files {
        warnings::add(format!(
            "some files of table '{name}' have {before}, and others {now}, so its rows may be wrong"
        ));
    }
}

fn difference(table: &TableDefinition, mut own: Description, written: &Description) -> Difference {
    let is_kind = |name: &str| {
        written.kind_column.as_ref().is_some_and(|kind| kind.eq_ignore_ascii_case(name))
    };
    if own.kind_column.is_none() && own.names().any(is_kind) {
        // The table is meant to have the changes as rows.
        own.columns.retain(|(name, _)| !is_kind(name) && name != super::SEQUENCE);
        own.kind_column.clone_from(&written.kind_column);
        own.key.clone_from(&written.key);
    }
    for name in own.key.iter_mut().chain(own.columns.iter_mut().map(|(name, _)| name)) {
        let exact = written.names().find(|other| other == name);
        if let Some(spelled) =
            exact.or_else(|| written.names().find(|other| other.eq_ignore_ascii_case(name)))
        {
            spelled.clone_into(name);
        }
    }
    let options = || own.option_difference(written, &HARMLESS).filter(|_| own.format() == "csv");
    (own.layout_difference(written))
        .or_else(options)
        .or_else(|| header_difference(table, written))
        .or_else(|| column_difference(table, &own, written))
        .or_else(|| type_difference(&own, written))
}

/// A reader that is not told whether there is a header finds that out by itself.
fn header_difference(table: &TableDefinition, written: &Description) -> Difference {
    let declared = table.options.get(CSV_HEADER)?.to_ascii_lowercase();
    let has_header = written.options.get(CSV_HEADER)? == "true";
    let found = if has_header { "a header" } else { "no header" };
    (declared.parse() == Ok(!has_header))
        .then(|| (format!("'{CSV_HEADER}' = '{declared}'"), found.to_owned()))
}

fn column_difference(
    table: &TableDefinition,
    own: &Description,
    written: &Description,
) -> Difference {
    let added = table.options.get("added-columns").map_or("", String::as_str);
    let is_missing = |name: &&str| {
        written.type_of(name).is_none() && added.split(';').all(|other| other != *name)
    };
    if written.has_names() {
        let names = written.names().collect::<Vec<_>>().join(", ");
        let missing = own.names().find(is_missing)?;
        return Some((format!("a column '{missing}'"), format!("the columns ({names})")));
    }
    // Fields are read by position, so only a name in another place is a contradiction.
    let stored = |one: &Description| {
        let names =
            one.names().filter(|name| !written.partitioned_by.iter().any(|other| other == name));
        names.map(str::to_owned).collect::<Vec<_>>()
    };
    let fields = stored(written);
    let is_moved = |(name, field): (&String, &String)| name != field && fields.contains(name);
    own.column_difference(written).filter(|_| stored(own).iter().zip(&fields).any(is_moved))
}

fn type_difference(own: &Description, written: &Description) -> Difference {
    own.columns.iter().find_map(|(name, declared)| {
        let stored = written.type_of(name).filter(|stored| stored != declared)?;
        (!holds(&type_from_text(declared)?, &type_from_text(stored)?))
            .then(|| (format!("column '{name}' as {declared}"), stored.to_owned()))
    })
}

/// Returns whether a column of the type `declared` has each value of the type `stored` unchanged. A value
/// that is out of range is an error, and a nested type may have fewer fields.
fn holds(declared: &DataType, stored: &DataType) -> bool {
    use DataType as T;
    match (declared, stored) {
        _ if declared.is_string() || (declared.is_nested() && stored.is_nested()) => true,
        (T::Decimal128(_, scale), T::Decimal128(_, other)) => scale >= other,
        (T::Timestamp(unit, zone), T::Timestamp(other, other_zone)) => {
            unit >= other && zone.is_some() == other_zone.is_some()
        }
        (T::Float64, T::Float32 | T::Int8 | T::Int16 | T::Int32)
        | (T::Timestamp(_, None), T::Date32) => true,
        _ => stored.is_integer() && (declared.is_integer() || declared.is_decimal()),
    }
}
