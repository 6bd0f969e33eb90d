//! `json` and `jsonb`. Both are stored as text, and `jsonb` in a canonical form.
//!
//! Reading takes slices of the text, so it serves both types. Changing builds a tree, and comparing
//! builds a key.

mod order;
mod path;
mod tree;

use std::sync::Arc;

use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::json::scan::{Kind, elements, members};

pub use self::order::{JSONB_FIELD, JSONB_KEY, JSONB_TRIMMED, ROW_FIELD};
use self::tree::{Tree, key, plain, position, valid};
use super::row::Takes::{Bool, Int, Text, Texts};
use super::row::{Row, strict};
use crate::values::format::json_string;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    [reading(), changing(), building(), order::functions()].concat()
}

/// Returns the text that a column stores for a JSON document, or `None` if that is malformed.
pub(crate) fn canonical_json(text: &str, is_jsonb: bool) -> Option<std::borrow::Cow<'_, str>> {
    if is_jsonb {
        Some(Tree::parse(text).ok()?.text().into())
    } else {
        valid(text).ok().map(|_| text.into())
    }
}

fn reading() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_json", &[Text], |row| {
            valid(row.text(0)).map(|_| Some(row.text(0).to_owned()))
        }),
        strict("postgres_json_field", &[Text, Text], |row| {
            Ok(member(valid(row.text(0))?, row.text(1)).map(str::to_owned))
        }),
        strict("postgres_json_element", &[Text, Int], |row| {
            Ok(element(valid(row.text(0))?, row.int(1)).map(str::to_owned))
        }),
        strict("postgres_json_path", &[Text, Texts], |row| {
            let found = row.texts(1).into_iter().try_fold(valid(row.text(0))?, |value, step| {
                member(value, step?).or_else(|| element(value, step?.parse().ok()?))
            });
            Ok(found.map(str::to_owned))
        }),
        strict("postgres_jsonb_query", &[Text, Text], |row| {
            let values = path::select(valid(row.text(0))?, row.text(1))?.into_iter();
            Ok(Some(values.map(|value| Some(value.to_owned())).collect::<Vec<_>>()))
        }),
        strict("postgres_jsonb_query_first", &[Text, Text], |row| {
            Ok(path::select(valid(row.text(0))?, row.text(1))?
                .into_iter()
                .next()
                .map(str::to_owned))
        }),
        strict("postgres_jsonb_query_exists", &[Text, Text], |row| {
            Ok(Some(!path::select(valid(row.text(0))?, row.text(1))?.is_empty()))
        }),
        strict("postgres_json_text", &[Text], |row| Ok(as_text(valid(row.text(0))?))),
        strict("postgres_json_scalar", &[Text, Text], |row| match type_name(valid(row.text(0))?) {
            found if found == row.text(1) => Ok(Some(row.text(0).to_owned())),
            found => exec_err!("cannot cast a jsonb {found} to a {}", row.text(1)),
        }),
        strict("postgres_json_type", &[Text], |row| {
            Ok(Some(type_name(valid(row.text(0))?).to_owned()))
        }),
        strict("postgres_json_elements", &[Text, Bool], |row| {
            let values = elements(expect(row.text(0), "array")?);
            Ok(Some(values.map(|value| shown(value, row.bool(1))).collect::<Vec<_>>()))
        }),
        strict("postgres_json_keys", &[Text], |row| {
            let members = members(expect(row.text(0), "object")?);
            Ok(Some(members.map(|(name, _)| Some(plain(name))).collect::<Vec<_>>()))
        }),
        strict("postgres_json_values", &[Text, Bool], |row| {
            let members = members(expect(row.text(0), "object")?);
            Ok(Some(members.map(|(_, value)| shown(value, row.bool(1))).collect::<Vec<_>>()))
        }),
        strict("postgres_jsonb_contains", &[Text, Text], |row| {
            Ok(Some(match (Tree::parse(row.text(0))?, Tree::parse(row.text(1))?) {
                (Tree::Array(values), scalar @ Tree::Scalar(_)) => {
                    values.iter().any(|value| value.contains(&scalar))
                }
                (whole, part) => whole.contains(&part),
            }))
        }),
        strict("postgres_jsonb_has", &[Text, Texts, Bool], |row| {
            let (tree, mut keys) = (Tree::parse(row.text(0))?, row.texts(1).into_iter().flatten());
            let has = |key| tree.has(key);
            Ok(Some(if row.bool(2) { keys.all(has) } else { keys.any(has) }))
        }),
    ]
}

fn changing() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_jsonb", &[Text], |row| change(row, |_| Ok(()))),
        strict("postgres_jsonb_pretty", &[Text], |row| {
            let mut text = String::new();
            Tree::parse(row.text(0))?.write(Some(0), &mut text);
            Ok(Some(text))
        }),
        strict("postgres_jsonb_concat", &[Text, Text], |row| {
            Ok(Some(Tree::parse(row.text(0))?.concatenated(Tree::parse(row.text(1))?).text()))
        }),
        strict("postgres_jsonb_strip_nulls", &[Text], |row| {
            let mut tree = Tree::parse(row.text(0))?;
            tree.strip_nulls();
            Ok(Some(tree.text()))
        }),
        strict("postgres_jsonb_remove", &[Text, Texts], |row| {
            let names: Vec<_> = row.texts(1).into_iter().flatten().collect();
            change(row, |tree| {
                match tree {
                    Tree::Object(members) => members.retain(|key, _| !names.contains(&&*key.1)),
                    Tree::Array(values) => {
                        values.retain(|value| !names.iter().any(|name| value.is_string(name)));
                    }
                    Tree::Scalar(_) => return exec_err!("cannot delete from a scalar"),
                }
                Ok(())
            })
        }),
        strict("postgres_jsonb_remove_path", &[Text, Texts], |row| edit(row, Edit::Remove)),
        strict("postgres_jsonb_set", &[Text, Texts, Text, Bool], |row| {
            edit(row, Edit::Set { value: Tree::parse(row.text(2))?, creates: row.bool(3) })
        }),
        strict("postgres_jsonb_insert", &[Text, Texts, Text, Bool], |row| {
            edit(row, Edit::Insert { value: Tree::parse(row.text(2))?, is_after: row.bool(3) })
        }),
    ]
}

/// These take JSON values, and the punctuation that PostgreSQL's function writes between them.
fn building() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_json_array", &[Texts, Text], |row| {
            let mut text = String::from("[");
            for (index, value) in row.texts(0).into_iter().enumerate() {
                text.extend([if index > 0 { row.text(1) } else { "" }, value.unwrap_or("null")]);
            }
            Ok(Some(text + "]"))
        }),
        strict("postgres_json_object", &[Texts, Text, Text], |row| {
            let member = |pair: &[Option<&str>]| match *pair {
                [Some(name), value] if Kind::of(name).is_scalar() => {
                    let name =
                        if Kind::of(name) == Kind::String { name } else { &json_string(name) };
                    Ok(format!("{name}{}{}", row.text(1), value.unwrap_or("null")))
                }
                _ => exec_err!("a JSON object needs pairs of a key that is not NULL and a value"),
            };
            let members = row.texts(0).chunks(2).map(member).collect::<Result<Vec<_>>>()?;
            Ok(Some(format!("{{{}}}", members.join(row.text(2)))))
        }),
    ]
}

fn type_name(value: &str) -> &'static str {
    match Kind::of(value) {
        Kind::Null => "null",
        Kind::Boolean => "boolean",
        Kind::Number => "number",
        Kind::String => "string",
        Kind::Array => "array",
        Kind::Object => "object",
    }
}

fn expect<'a>(document: &'a str, wanted: &str) -> Result<&'a str> {
    let value = valid(document)?;
    match type_name(value) {
        found if found == wanted => Ok(value),
        found => exec_err!("expected a JSON {wanted}, but found a {found}: {value:.100}"),
    }
}

/// Returns the last member with a name.
fn member<'a>(value: &'a str, name: &str) -> Option<&'a str> {
    let mut buffer = String::new();
    let members = (Kind::of(value) == Kind::Object).then(|| members(value))?;
    let mut is_named = |key| rainstorm_core::json::string::unquoted(key, &mut buffer) == name;
    members.filter(|(key, _)| is_named(key)).last().map(|(_, value)| value)
}

fn element(value: &str, index: i64) -> Option<&str> {
    let values: Vec<_> = (Kind::of(value) == Kind::Array).then(|| elements(value))?.collect();
    values.get(position(index, values.len())?).copied()
}

fn as_text(value: &str) -> Option<String> {
    match Kind::of(value) {
        Kind::Null => None,
        Kind::String => Some(plain(value)),
        _ => Some(value.to_owned()),
    }
}

fn shown(value: &str, is_text: bool) -> Option<String> {
    if is_text { as_text(value) } else { Some(value.to_owned()) }
}

fn change(row: Row<'_>, change: impl FnOnce(&mut Tree) -> Result<()>) -> Result<Option<String>> {
    let mut tree = Tree::parse(row.text(0))?;
    change(&mut tree).map(|()| Some(tree.text()))
}

enum Edit {
    Remove,
    Set { value: Tree, creates: bool },
    Insert { value: Tree, is_after: bool },
}

/// Changes the value at the path in the second argument, if its parent exists.
fn edit(row: Row<'_>, edit: Edit) -> Result<Option<String>> {
    let path: Option<Vec<_>> = row.texts(1).into_iter().collect();
    let path = path.ok_or_else(|| exec_datafusion_err!("a JSON path cannot contain NULL"))?;
    change(row, |tree| {
        if matches!(tree, Tree::Scalar(_)) {
            return exec_err!("cannot change a path in a scalar");
        }
        let Some((last, parents)) = path.split_last() else { return Ok(()) };
        match (tree.at(parents), edit) {
            (Some(Tree::Object(members)), edit) => match (members.contains_key(&key(last)), edit) {
                (_, Edit::Remove) => drop(members.remove(&key(last))),
                (false, Edit::Set { creates: false, .. }) => {}
                (true, Edit::Insert { .. }) => return exec_err!("the key '{last}' exists already"),
                (_, Edit::Set { value, .. } | Edit::Insert { value, .. }) => {
                    members.insert(key(last), value);
                }
            },
            (Some(Tree::Array(values)), edit) => {
                let Ok(index) = last.parse() else { return exec_err!("'{last}' is not an index") };
                let (index, length) = (position(index, values.len()), values.len());
                match (index.filter(|index| *index < length), edit) {
                    (Some(index), Edit::Remove) => drop(values.remove(index)),
                    (Some(index), Edit::Set { value, .. }) => values[index] = value,
                    (Some(index), Edit::Insert { value, is_after }) => {
                        values.insert(index + usize::from(is_after), value);
                    }
                    (None, Edit::Remove | Edit::Set { creates: false, .. }) => {}
                    (None, Edit::Set { value, .. } | Edit::Insert { value, .. }) => {
                        values.insert(index.map_or(0, |_| length), value);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    })
}
