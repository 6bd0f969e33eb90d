//! Replaces parts of JSON objects before they are decoded.

use std::borrow::Cow;

use arrow::datatypes::{DataType, Field, Fields};

use rainstorm_core::json::scan::{Kind, elements, members, validated};
use rainstorm_core::json::string::unquoted;
use rainstorm_core::json::write::range_in;

/// Edited objects, in one buffer.
#[derive(Default)]
pub(super) struct Edited {
    text: Vec<u8>,
    ends: Vec<usize>,
    /// Whether any object differs from its original.
    pub(super) has_changed: bool,
}

impl Edited {
    /// Copies objects. `edit` gets the index and the text of each one that is UTF-8.
    pub(super) fn of(
        objects: &[&[u8]],
        mut edit: impl FnMut(usize, &str, &mut Editor<'_>),
    ) -> Self {
        let mut edited = Self::default();
        for (index, object) in objects.iter().enumerate() {
            let mut copied = 0;
            if let Ok(text) = std::str::from_utf8(object) {
                let mut editor = Editor { text, copied, out: &mut edited.text };
                edit(index, text, &mut editor);
                copied = editor.copied;
            }
            edited.has_changed |= copied > 0;
            edited.text.extend_from_slice(&object[copied..]);
            edited.ends.push(edited.text.len());
        }
        edited
    }

    pub(super) fn objects(&self) -> Vec<&[u8]> {
        let mut begin = 0;
        self.ends.iter().map(|end| &self.text[std::mem::replace(&mut begin, *end)..*end]).collect()
    }
}

/// Edits one object from left to right.
pub(super) struct Editor<'a> {
    text: &'a str,
    copied: usize,
    out: &'a mut Vec<u8>,
}

impl Editor<'_> {
    /// Replaces a slice of the object that follows all slices replaced so far.
    pub(super) fn replace(&mut self, slice: &str, parts: &[&str]) {
        let range = range_in(self.text, slice);
        self.out.extend_from_slice(&self.text.as_bytes()[self.copied..range.start]);
        for part in parts {
            self.out.extend_from_slice(part.as_bytes());
        }
        self.copied = range.end;
    }
}

/// Returns a text without the whitespace around it, if it is a valid object.
pub(super) fn valid_object(text: &str) -> Option<&str> {
    validated(text).filter(|value| Kind::of(value) == Kind::Object)
}

/// Overwrites the tokens that Arrow accepts although JSON does not: control characters in strings,
/// and numbers such as `007`. Every value keeps its position.
pub(super) fn with_strict_tokens(text: &str) -> String {
    let (mut is_in_string, mut is_escaped, mut is_in_number) = (false, false, false);
    let strict = |character: char| {
        if is_in_string {
            is_in_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
            return if character < ' ' { '\x7f' } else { character };
        }
        is_in_string = character == '"';
        is_in_number = matches!(character, '-' | '0'..='9')
            || (is_in_number && matches!(character, '+' | '.' | 'e' | 'E'));
        if is_in_number { '1' } else { character }
    };
    text.chars().map(strict).collect()
}

/// Calls `visit` with the column, the type and the text of each declared value that has no parts.
/// An invalid object has no values.
pub(super) fn each_value(
    text: &str,
    columns: &Fields,
    mut visit: impl FnMut(&Field, &DataType, &str),
) {
    let mut buffer = String::new();
    let valid = valid_object(text);
    let strict = if valid.is_some() { Cow::from(text) } else { with_strict_tokens(text).into() };
    for (key, value) in valid.or_else(|| valid_object(&strict)).into_iter().flat_map(members) {
        if let Some((_, column)) = columns.find(unquoted(key, &mut buffer)) {
            let mut visit = |data_type: &DataType, value: &str| {
                visit(column, data_type, &text[range_in(&strict, value)]);
            };
            descend(value, column.data_type(), &mut buffer, &mut visit);
        }
    }
}

fn descend(
    value: &str,
    data_type: &DataType,
    buffer: &mut String,
    visit: &mut impl FnMut(&DataType, &str),
) {
    match (data_type, Kind::of(value)) {
        (DataType::Struct(fields), Kind::Object) => {
            for (key, value) in members(value) {
                if let Some((_, field)) = fields.find(unquoted(key, buffer)) {
                    descend(value, field.data_type(), buffer, visit);
                }
            }
        }
        (DataType::List(item), Kind::Array) => {
            elements(value).for_each(|it| descend(it, item.data_type(), buffer, visit));
        }
        (DataType::Map(entries, _), Kind::Object) => {
            let DataType::Struct(entry) = entries.data_type() else { return };
            members(value).for_each(|(_, it)| descend(it, entry[1].data_type(), buffer, visit));
        }
        _ => visit(data_type, value),
    }
}

/// Returns whether two names differ at most in their letter case.
#[inline]
pub(super) fn has_same_letters(name: &str, other: &str) -> bool {
    let lower = char::to_lowercase;
    name.eq_ignore_ascii_case(other)
        || !name.is_ascii() && name.chars().flat_map(lower).eq(other.chars().flat_map(lower))
}
