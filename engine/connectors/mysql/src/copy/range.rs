//! Writes the query for a range of the primary key. Only the server compares keys, so every collation
//! works.

use rainstorm_core::Result;
use rainstorm_core::connector::upstream::KeyRange;

use crate::catalog::KeyPart;
use crate::error::permanent;
use crate::sql::{identifier, literal, table_name};
use crate::table::Table;
use crate::types::{Cell, Column, Kind};

/// Encodes the key of a row as a JSON array with the text of each value. The leader stores it.
pub(super) fn encode_key(key: &[usize], columns: &[Column], row: &[Cell<'_>]) -> Option<String> {
    let texts = key.iter().map(|index| row[*index].text(columns[*index].sql_type.kind));
    (!key.is_empty()).then(|| texts.collect::<serde_json::Value>().to_string())
}

/// Returns the query for a range of a table, whose columns are now `columns`.
pub(super) fn query(table: &Table, columns: &[Column], range: &KeyRange) -> Result<String> {
    let names: Vec<_> = columns.iter().map(|column| identifier(&column.name)).collect();
    let list = if names.is_empty() { "1".to_owned() } else { names.join(", ") };
    let select = format!("SELECT {list} FROM {}", table_name(&table.name));
    let parts = table.key().iter().map(|index| &columns[*index]);
    let parts: Vec<_> = parts.zip(&table.definition.primary_key).collect();
    let (condition, limit) = match range {
        KeyRange::All => return Ok(select),
        _ if parts.is_empty() => return Err(permanent("the table has no key for ranges")),
        KeyRange::After(None, limit) => ("TRUE".to_owned(), *limit),
        KeyRange::After(Some(key), limit) => (after(&comparisons(&parts, key)?), *limit),
        KeyRange::Key(key) => {
            let equal = comparisons(&parts, key)?.into_iter().map(|it| it.equal);
            (equal.collect::<Vec<_>>().join(" AND "), 1)
        }
    };
    let order = parts.iter().map(|(column, part)| {
        identifier(&column.name) + if part.is_descending { " DESC" } else { "" }
    });
    let order = order.collect::<Vec<_>>().join(", ");
    Ok(format!("{select} FORCE INDEX (PRIMARY) WHERE {condition} ORDER BY {order} LIMIT {limit}"))
}

/// The conditions that compare a column with its value in a key.
struct Comparison {
    equal: String,
    later: String,
}

/// Spells out `(a, b) > (1, 2)`, for which MySQL would read the index from its beginning.
fn after(comparisons: &[Comparison]) -> String {
    let alternatives = comparisons.iter().enumerate().map(|(index, last)| {
        let equal = comparisons[..index].iter().map(|it| it.equal.as_str());
        format!("({})", equal.chain([last.later.as_str()]).collect::<Vec<_>>().join(" AND "))
    });
    alternatives.collect::<Vec<_>>().join(" OR ")
}

fn comparisons(parts: &[(&Column, &KeyPart)], key: &str) -> Result<Vec<Comparison>> {
    let texts = serde_json::from_str::<Vec<String>>(key).ok().filter(|it| it.len() == parts.len());
    let compared = texts.and_then(|texts| {
        parts.iter().zip(&texts).map(|((column, part), text)| compare(column, part, text)).collect()
    });
    compared.ok_or_else(|| permanent(format!("the copy cannot continue after the key {key}")))
}

fn compare(column: &Column, part: &KeyPart, text: &str) -> Option<Comparison> {
    let (name, labels) = (identifier(&column.name), &column.sql_type.labels);
    let only = |others: &str| {
        text.chars().all(|c| c.is_ascii_digit() || others.contains(c)).then_some(text)
    };
    let value = match column.sql_type.kind {
        // An ENUM is ordered by the numbers of its labels, and its index serves only equalities.
        Kind::Enum => {
            let found = labels.iter().position(|label| label == text);
            let number = if text.is_empty() { 0 } else { found? + 1 };
            let later: Vec<_> = (number + 1..=labels.len()).map(|it| it.to_string()).collect();
            let later = match later.join(", ") {
                list if list.is_empty() => "FALSE".to_owned(),
                list => format!("{name} IN ({list})"),
            };
            return Some(Comparison { equal: format!("{name} = {number}"), later });
        }
        Kind::Char | Kind::Varchar => {
            let collation = part.collation.as_deref()?;
            let charset = identifier(collation.split('_').next()?);
            format!("CONVERT({} USING {charset}) COLLATE {}", literal(text), identifier(collation))
        }
        Kind::Binary(_) | Kind::Varbinary => format!("_binary X'{}'", only("abcdef")?),
        Kind::Date | Kind::Time(_) | Kind::DateTime(_) | Kind::Timestamp(_) => {
            format!("'{}'", only("-:. ")?)
        }
        _ => only("-.")?.to_owned(),
    };
    let operator = if part.is_descending { '<' } else { '>' };
    Some(Comparison {
        equal: format!("{name} = {value}"),
        later: format!("{name} {operator} {value}"),
    })
}
