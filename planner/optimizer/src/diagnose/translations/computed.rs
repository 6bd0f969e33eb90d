//! Translations that need code, because they depend on the values in DataFusion's message.
#![expect(clippy::unnecessary_wraps, reason = "entries of a table are of one type")]

use rainstorm_core::wording::with_sql_types;
use rainstorm_functions::operator_of;
use rainstorm_parser::error::SqlErrorCode::Type;
use rainstorm_parser::error::counted;

use super::CAST;
use super::Place::Clause;
use crate::diagnose::words::Diagnosis;

fn of_types(message: impl Into<String>) -> Diagnosis {
    Diagnosis::new(Type, message.into())
}

/// Translates an argument mismatch. DataFusion's message ends with the candidate signatures.
pub(super) fn wrong_arguments(call: &[&str]) -> Option<Diagnosis> {
    let [name, types, rest] = call else { return None };
    let mut described = does_not_take(name, types);
    described.help = rest.split_once("Candidate functions:").and_then(|(_, all)| takes(all));
    Some(described)
}

fn does_not_take(name: &str, types: &str) -> Diagnosis {
    let types = with_sql_types(types);
    let types = match types.as_str() {
        "" => return of_types(format!("{} requires arguments", sql_name(name))),
        _ if has_several(&types) => format!("({types})"),
        _ => types,
    };
    of_types(format!("{} does not take {types}", sql_name(name)))
}

/// Returns whether there is a comma outside of all parentheses.
fn has_several(types: &str) -> bool {
    let mut depth = 0;
    types.chars().any(|character| {
        match character {
            '(' | '<' => depth += 1,
            ')' | '>' => depth -= 1,
            _ => {}
        }
        depth == 0 && character == ','
    })
}

/// Returns the SQL spelling of a function that has special syntax.
fn sql_name(function: &str) -> String {
    match rainstorm_functions::sql_name(function) {
        "similar_to" => "SIMILAR TO".to_owned(),
        "array_slice" if function != "array_slice" => "ARRAY_SLICE".to_owned(),
        "array_element" => "[…]".to_owned(),
        "array_slice" => "[…:…]".to_owned(),
        "btrim" => "TRIM".to_owned(),
        "date_part" => "EXTRACT".to_owned(),
        "flink_ceil_time" => "CEIL".to_owned(),
        "flink_floor_time" => "FLOOR".to_owned(),
        "strpos" => "POSITION".to_owned(),
        "struct" => "ROW".to_owned(),
        "substr" => "SUBSTRING".to_owned(),
        name => match operator_of(name) {
            Some(op) => format!("{op} ANY"),
            None => name.to_uppercase(),
        },
    }
}

/// Lists the types that a one-argument function accepts, if all of them have simple SQL names.
fn takes(candidates: &str) -> Option<String> {
    let mut types: Vec<&str> = Vec::new();
    for candidate in candidates.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let family = match candidate.split_once('(')?.1.strip_suffix(')')? {
            "Decimal" => "DECIMAL",
            "Int64" | "Integer" => "BIGINT",
            "Float64" | "Float" => "DOUBLE",
            "String" => "STRING",
            "Binary" => "BYTES",
            "Boolean" => "BOOLEAN",
            "Date" => "DATE",
            "Timestamp" => "TIMESTAMP",
            "Interval" => "INTERVAL",
            "Numeric(1)" => "a number",
            // These types have no SQL syntax.
            "UInt64" | "Duration" => continue,
            _ => return None,
        };
        if !types.contains(&family) {
            types.push(family);
        }
    }
    let (last, others) = types.split_last()?;
    Some(match others {
        [] => format!("it takes {last}"),
        others => format!("it takes {} or {last}", others.join(", ")),
    })
}

pub(super) fn window_function(name: &[&str]) -> Option<Diagnosis> {
    let name = name[0].to_uppercase();
    if !["TUMBLE", "HOP", "CUMULATE", "SESSION"].contains(&name.as_str()) {
        return None;
    }
    let help = Some(format!("group by {name}(…), or select from TABLE({name}(…))"));
    Some(Diagnosis { help, ..of_types(format!("{name} is not a scalar function")) })
}

pub(super) fn not_grouped(column: &[&str]) -> Option<Diagnosis> {
    let column = column[0].rsplit_once('.').map_or(column[0], |(_, name)| name);
    let message = format!("column '{column}' must be in GROUP BY or inside an aggregate");
    let help = format!("add {column} to GROUP BY, or use an aggregate such as MAX({column})");
    Some(Diagnosis { help: Some(help), ..of_types(message) })
}

fn columns(count: &str) -> Option<String> {
    Some(counted(count.trim_end_matches('.').parse().ok()?, "column"))
}

pub(super) fn group_position(of: &[&str]) -> Option<Diagnosis> {
    let message = format!("GROUP BY {}, but the query has {}", of[0], columns(of[1])?);
    Some(Diagnosis { place: Clause, ..of_types(message) })
}

pub(super) fn order_position(of: &[&str]) -> Option<Diagnosis> {
    let message = format!("ORDER BY {}, but the query has {}", of[0], columns(of[1])?);
    Some(Diagnosis { place: Clause, ..of_types(message) })
}

pub(super) fn set_columns(kind: &[&str]) -> Option<Diagnosis> {
    let kind = kind[0].split_whitespace().last()?;
    let message = format!("the queries of {kind} have different numbers of columns");
    Some(Diagnosis { place: Clause, ..of_types(message) })
}

pub(super) fn one_column(found: &[&str]) -> Option<Diagnosis> {
    let count = found[0].split(", ").count();
    let message = format!("the subquery must return 1 column, not {count}");
    Some(of_types(message))
}

pub(super) fn values_types(of: &[&str]) -> Option<Diagnosis> {
    let [row, column, before, found] = of else { return None };
    let (row, column) = (row.parse::<usize>().ok()? + 1, column.parse::<usize>().ok()? + 1);
    let types = with_sql_types(&format!("{before}, but {found} in row {row}"));
    let described = of_types(format!("column {column} of VALUES is {types}"));
    Some(Diagnosis { help: Some(CAST.to_owned()), ..described })
}

pub(super) fn case_types(of: &[&str]) -> Option<Diagnosis> {
    let types = match of {
        [branches, "None"] => (*branches).to_owned(),
        [branches, otherwise] => format!("{branches} and {otherwise}"),
        _ => return None,
    };
    Some(of_types(format!("the branches of CASE have no common type: {}", with_sql_types(&types))))
}

pub(super) fn arithmetic(operation: &[&str]) -> Option<Diagnosis> {
    let mut described = of_types(format!("cannot compute {}", with_sql_types(operation[0])));
    if operation[0].contains("Utf8") {
        described.help = Some("convert the string with CAST(… AS …)".to_owned());
    }
    Some(described)
}

pub(super) fn logical(operation: &[&str]) -> Option<Diagnosis> {
    let operator = if operation[0].contains(" OR ") { "OR" } else { "AND" };
    let types = with_sql_types(operation[0]);
    Some(of_types(format!("{operator} takes BOOLEANs, not {types}")))
}

pub(super) fn no_fields(of: &[&str]) -> Option<Diagnosis> {
    Some(of_types(format!("{} has no fields", with_sql_types(of[1]))))
}

pub(super) fn elements(of: &[&str]) -> Option<Diagnosis> {
    Some(of_types(format!("{} has no elements", with_sql_types(of[0].split('\n').next()?))))
}
