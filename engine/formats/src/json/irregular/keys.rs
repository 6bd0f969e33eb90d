//! Matches keys that differ from a declared name in letter case.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Fields};
use memchr::memchr_iter;

use crate::json::edit::{Edited, Editor, has_same_letters, valid_object};
use rainstorm_core::json::scan::{Kind, elements, members};
use rainstorm_core::json::string::{quote, unquoted};

/// The end of a message about keys that may or may not be the same field.
const ADVICE: &str = "set 'json.case-sensitive-keys' = 'true' to read only exact keys";

/// Returns the keys of a valid object that differ from another of its keys only in letter case.
pub(super) fn twin_keys(object: &str) -> Vec<String> {
    let (mut buffer, mut spellings) = (String::new(), BTreeMap::<String, Vec<String>>::new());
    for (key, _) in members(object) {
        let key = unquoted(key, &mut buffer);
        spellings.entry(key.to_lowercase()).or_default().push(key.to_owned());
    }
    spellings
        .into_values()
        .filter(|keys| keys.iter().any(|key| *key != keys[0]))
        .flatten()
        .collect()
}

/// Returns whether a name has only one spelling in JSON, apart from needless escapes.
pub(super) fn is_plain(name: &str) -> bool {
    name.bytes().all(|byte| (b' '..=b'~').contains(&byte) && !b"\"\\/".contains(&byte))
}

/// Returns whether a NULL in `rows` may be due to the letter case of a key in `objects`. It costs
/// nothing if there are no NULLs, and otherwise much less than parsing.
pub(super) fn may_have_other_case(rows: &RecordBatch, objects: &[&[u8]]) -> bool {
    let mut names = Vec::new();
    for (field, column) in rows.schema_ref().fields().iter().zip(rows.columns()) {
        names.extend((column.null_count() > 0).then_some(field.name().as_str()));
        add_fields_with_nulls(column, &mut names);
    }
    if names.is_empty() || !names.iter().all(|name| is_plain(name)) {
        return !names.is_empty();
    }
    let mut is_last_letter = [false; 256];
    for letter in names.iter().filter_map(|name| name.bytes().last()) {
        is_last_letter[usize::from(letter.to_ascii_lowercase())] = true;
    }
    let ends_with_such_key = |before_colon: &[u8]| {
        let [text @ .., b'"'] = before_colon.trim_ascii_end() else { return false };
        let is_variant = |name: &&str| {
            let Some(begin) = text.len().checked_sub(name.len() + 1) else { return false };
            let (key, name) = (&text[begin + 1..], name.as_bytes());
            text[begin] == b'"' && key != name && key.eq_ignore_ascii_case(name)
        };
        text.last().is_some_and(|last| is_last_letter[usize::from(last.to_ascii_lowercase())])
            && names.iter().any(is_variant)
    };
    objects.iter().any(|it| memchr_iter(b':', it).any(|colon| ends_with_such_key(&it[..colon])))
}

/// Adds the names of the fields that are NULL in a row that is not, at any depth of a column.
fn add_fields_with_nulls<'a>(column: &'a dyn Array, names: &mut Vec<&'a str>) {
    match column.data_type() {
        DataType::Struct(fields) => {
            for (field, part) in fields.iter().zip(column.as_struct().columns()) {
                let has_nulls = part.null_count() > column.null_count();
                names.extend(has_nulls.then_some(field.name().as_str()));
                add_fields_with_nulls(part, names);
            }
        }
        DataType::List(_) => add_fields_with_nulls(column.as_list::<i32>().values(), names),
        DataType::Map(..) => add_fields_with_nulls(column.as_map().values(), names),
        _ => {}
    }
}

/// Gives keys the spelling of the fields that they match.
pub(super) struct Respeller {
    /// All columns of the file. A key that is the name of one does not match another.
    declared: Fields,
    /// The names of the columns that are read and may match in any letter case.
    wanted: Vec<String>,
}

/// The result of [`Respeller::respell`].
#[derive(Default)]
pub(super) struct Findings {
    /// The objects in which a key or a field has several matches, with the reason.
    pub(super) ambiguous: BTreeMap<usize, String>,
    /// By the address of the field, because fields at different depths may share a name.
    spellings: BTreeMap<usize, Spellings>,
}

/// The keys that have matched one field.
struct Spellings {
    field: FieldRef,
    has_exact: bool,
    /// The first object with a key in another letter case, and that key.
    other: Option<(usize, String)>,
}

impl Findings {
    /// Returns each field that was read from keys of two spellings, an object, and the warning.
    pub(super) fn mixed(&self) -> impl Iterator<Item = (&str, usize, String)> {
        self.spellings.values().filter_map(|spellings| {
            let (object, key) = spellings.other.as_ref().filter(|_| spellings.has_exact)?;
            let name = spellings.field.name();
            let text = format!(
                "field '{name}' is read from the key '{key}' too; if that is another field, {ADVICE}"
            );
            Some((name.as_str(), *object, text))
        })
    }

    fn note(&mut self, field: &FieldRef, key: &str, object: usize) {
        let new = || Spellings { field: Arc::clone(field), has_exact: false, other: None };
        let spellings = self.spellings.entry(Arc::as_ptr(field).addr()).or_insert_with(new);
        if key == field.name() {
            spellings.has_exact = true;
        } else {
            spellings.other.get_or_insert_with(|| (object, key.to_owned()));
        }
    }
}

impl Respeller {
    pub(super) fn new(declared: Fields, wanted: Vec<String>) -> Self {
        Self { declared, wanted }
    }

    /// Renames each key that is the only match of a field. An exact match wins.
    pub(super) fn respell(&self, objects: &[&[u8]]) -> (Edited, Findings) {
        let (mut findings, mut buffers) = (Findings::default(), Default::default());
        let edited = Edited::of(objects, |object, text, editor| {
            let Some(text) = valid_object(text) else { return };
            let mut walk = Walk { object, editor, findings: &mut findings, buffers: &mut buffers };
            walk.row(text, &self.declared, &|field| self.wanted.contains(field.name()));
        });
        (edited, findings)
    }
}

/// Visits each object that is read as a ROW: the value itself, or those in its arrays and maps.
pub(super) fn each_row(value: &str, data_type: &DataType, visit: &mut impl FnMut(&str, &Fields)) {
    match (data_type, Kind::of(value)) {
        (DataType::Struct(fields), Kind::Object) => visit(value, fields),
        (DataType::List(item), Kind::Array) => {
            elements(value).for_each(|element| each_row(element, item.data_type(), visit));
        }
        (DataType::Map(entries, _), Kind::Object) => {
            let DataType::Struct(entry) = entries.data_type() else { return };
            members(value).for_each(|(_, value)| each_row(value, entry[1].data_type(), visit));
        }
        _ => {}
    }
}

/// Respells one object.
struct Walk<'a, 'e> {
    object: usize,
    editor: &'a mut Editor<'e>,
    findings: &'a mut Findings,
    buffers: &'a mut [String; 2],
}

impl Walk<'_, '_> {
    fn row(&mut self, row: &str, fields: &Fields, is_wanted: &dyn Fn(&Field) -> bool) {
        for (quoted, value) in members(row) {
            let [buffer, spare] = &mut *self.buffers;
            let key = unquoted(quoted, buffer);
            let found = match fields.find(key) {
                Some((_, field)) => Ok(Some(field)),
                None => inexact_match(key, row, fields, is_wanted, spare),
            };
            match found {
                Ok(Some(field)) => {
                    self.findings.note(field, key, self.object);
                    if key != field.name() {
                        spare.clear();
                        quote(field.name(), spare);
                        self.editor.replace(quoted, &[spare.as_str()]);
                    }
                    if is_wanted(field) {
                        each_row(value, field.data_type(), &mut |row, fields| {
                            self.row(row, fields, &|_| true);
                        });
                    }
                }
                Ok(None) => {}
                Err(reason) => {
                    self.findings.ambiguous.entry(self.object).or_insert(reason);
                }
            }
        }
    }
}

/// Returns the field that a key of `row` matches in another letter case, or why that is ambiguous.
fn inexact_match<'f>(
    key: &str,
    row: &str,
    fields: &'f Fields,
    is_wanted: &dyn Fn(&Field) -> bool,
    buffer: &mut String,
) -> Result<Option<&'f FieldRef>, String> {
    let mut has_key = |name: &str| members(row).any(|(key, _)| unquoted(key, buffer) == name);
    let similar = fields.iter().filter(|field| has_same_letters(field.name(), key));
    let mut lacking = similar.filter(|field| !has_key(field.name()));
    let field = match (lacking.next(), lacking.next()) {
        (Some(one), Some(other)) if is_wanted(one) || is_wanted(other) => {
            let (one, other) = (one.name(), other.name());
            return Err(format!("the key '{key}' matches both '{one}' and '{other}'; {ADVICE}"));
        }
        (Some(field), None) if is_wanted(field) => field,
        _ => return Ok(None),
    };
    for (other, _) in members(row) {
        let other = unquoted(other, buffer);
        if other != key && has_same_letters(field.name(), other) && fields.find(other).is_none() {
            return Err(format!(
                "field '{}': the keys '{key}' and '{other}' both match it; declare it as one of \
                 them, or {ADVICE}",
                field.name()
            ));
        }
    }
    Ok(Some(field))
}
