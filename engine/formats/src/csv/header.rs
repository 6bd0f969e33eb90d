//! Detects whether the first line of a CSV file is a header, and suggests fixes if it does not
//! match the table.

use std::collections::{BTreeMap, BTreeSet};

use super::records::Records;
use crate::{CsvStyle, CsvSyntax, ExceededLimit, RECORD_BYTES_MAX, bom_length};

/// The first record of a file, and its extent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FirstRecord {
    /// The fields, trimmed.
    pub fields: Vec<String>,
    /// The byte offset after the byte order mark, if any.
    pub begin: u64,
    /// The byte offset after the record.
    pub end: u64,
    /// The line on which it begins.
    pub line: u64,
    /// The line on which the next record begins.
    pub next_line: u64,
    /// The limit that the record exceeds. If there is one, `fields` is empty.
    pub excess: Option<ExceededLimit>,
}

/// Reads the first record from the beginning of a file, or returns `None` if `content` holds
/// only a part of it. `ended` says that there is no more.
pub fn first_record(
    content: &[u8],
    ended: bool,
    style: &CsvStyle,
    syntax: CsvSyntax,
) -> Option<FirstRecord> {
    let begin = bom_length(content, ended)?;
    let mut records = Records::new(style);
    records.syntax = syntax;
    let mut end = begin + records.push(&content[begin..], 1);
    let is_unfinished = !records.is_outside() && content.len() > RECORD_BYTES_MAX;
    let excess = records.excess.or(is_unfinished.then_some(ExceededLimit::CsvBytes));
    // A line feed may still belong to a carriage return.
    if !ended && excess.is_none() && (records.count() == 0 || records.after_return) {
        return None;
    }
    if records.count() == 0 {
        records.finish();
        end = content.len();
    }
    let fields = 0..if excess.is_some() { 0 } else { records.fields.len() };
    Some(FirstRecord {
        fields: fields.map(|field| records.lossy(field).trim().to_owned()).collect(),
        begin: begin as u64,
        end: end as u64,
        line: records.lines.first().copied().unwrap_or(1),
        next_line: records.line,
        excess,
    })
}

/// Returns whether a record has delimiters, and a space after each of them.
pub fn has_blank_after_delimiters(record: &[u8], style: &CsvStyle, syntax: CsvSyntax) -> bool {
    let (mut is_quoted, mut has_delimiter) = (false, false);
    let mut bytes = record.iter().copied();
    while let Some(byte) = bytes.next() {
        if Some(byte) == style.escape {
            bytes.next();
        } else if byte == style.quote && !syntax.is_unquoted {
            is_quoted = !is_quoted;
        } else if byte == style.delimiter && !is_quoted {
            if bytes.next() != Some(b' ') {
                return false;
            }
            has_delimiter = true;
        }
    }
    has_delimiter && style.delimiter != b' '
}

/// Maps the fields of a header to column names. A field that differs from a column only in case
/// stands for it, unless another field matches that column exactly.
pub fn names(fields: &[String], columns: &[String]) -> Vec<String> {
    let exact: BTreeSet<_> = fields.iter().collect();
    let name = |field: &String| {
        let is_meant =
            |column: &&String| column.eq_ignore_ascii_case(field) && !exact.contains(column);
        let meant = columns.iter().find(is_meant).filter(|_| !columns.contains(field));
        meant.unwrap_or(field).clone()
    };
    fields.iter().map(name).collect()
}

/// Maps each remaining name in words, such as `Order ID`, to the only unnamed column with the same
/// letters and digits.
pub fn names_in_words(mut names: Vec<String>, columns: &[String]) -> Vec<String> {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(|it| it.is_alphanumeric()).flat_map(char::to_lowercase)
    }
    let unnamed: Vec<_> = columns.iter().filter(|column| !names.contains(column)).collect();
    for name in names.iter_mut().filter(|name| name.starts_with(char::is_alphabetic)) {
        let mut meant = unnamed.iter().filter(|column| letters(column).eq(letters(name)));
        if let (Some(column), None) = (meant.next(), meant.next())
            && !columns.contains(name)
        {
            name.clone_from(column);
        }
    }
    names
}

/// Names the fields of a header uniquely. An empty field becomes `column` and its index, and a
/// repeated name gets the suffix `_1`, `_2` and so on.
pub fn unique_names(fields: &[String]) -> Vec<String> {
    let written: BTreeSet<_> = fields.iter().collect();
    // The last suffix that each name was tried with.
    let mut suffixes: BTreeMap<String, usize> = BTreeMap::new();
    let name = |(index, field): (usize, &String)| {
        let base = if field.is_empty() { format!("column{index}") } else { field.clone() };
        let mut name = base.clone();
        while suffixes.contains_key(&name) || (name != *field && written.contains(&name)) {
            let suffix = suffixes.entry(base.clone()).or_default();
            *suffix += 1;
            name = format!("{base}_{suffix}");
        }
        suffixes.insert(name.clone(), 0);
        name
    };
    fields.iter().enumerate().map(name).collect()
}

/// Returns whether a first line is a header: every field names a column, or every column of
/// `in_file` is among the fields.
pub fn is_header(fields: &[String], columns: &[String], in_file: &[String]) -> bool {
    let all_named = fields.iter().all(|field| columns.contains(field));
    let names_all = !in_file.is_empty() && in_file.iter().all(|column| fields.contains(column));
    !fields.is_empty() && (all_named || names_all)
}

/// Suggests why a first line does not match the table: a different delimiter, a header that was
/// read as data, or the reverse.
pub fn hint(
    fields: &[String],
    columns: &[String],
    style: &CsvStyle,
    taken_for_data: bool,
) -> String {
    let is_alone = fields.iter().filter(|field| !field.is_empty()).count() <= 1;
    let names_some = fields.iter().any(|field| columns.contains(field));
    match other_delimiter(fields, columns.len(), style) {
        Some(other) => delimiter_hint(other),
        _ if is_alone && columns.len() > 1 && !names_some => {
            "if this line is a title, set 'csv.skip-rows'".to_owned()
        }
        _ if taken_for_data && !names_some => {
            let columns = columns.join(", ");
            format!(
                "if this line is a header ('csv.header'), its names differ from the columns \
                 {columns}"
            )
        }
        _ if taken_for_data => {
            let unnamed = columns.iter().filter(|column| !fields.contains(column));
            let unnamed = unnamed.map(String::as_str).collect::<Vec<_>>().join(", ");
            format!("if this line is a header ('csv.header'), it does not name {unnamed}")
        }
        _ if names_some => "name the table's columns as the first line does".to_owned(),
        _ => "if the first line is not a header, set 'csv.header' = 'false'".to_owned(),
    }
}

/// Returns the delimiter that a line probably has, if it is one field instead of `width`.
pub(crate) fn other_delimiter(fields: &[String], width: usize, style: &CsvStyle) -> Option<u8> {
    let [field] = fields else { return None };
    let parts = |delimiter: &u8| field.split(char::from(*delimiter)).count();
    let others = b",;\t|".iter().copied();
    let others = others.filter(|other| width > 1 && *other != style.delimiter && parts(other) > 1);
    others.min_by_key(|other| (parts(other).abs_diff(width), *other))
}

/// Suggests a delimiter.
pub(super) fn delimiter_hint(delimiter: u8) -> String {
    let text = if delimiter == b'\t' { "\\t".to_owned() } else { char::from(delimiter).into() };
    format!("if fields are separated by '{text}', set 'csv.field-delimiter' = '{text}'")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::STYLE;

    fn names(names: &str) -> Vec<String> {
        names.split(' ').filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }

    #[test]
    fn first_records_may_come_in_parts() {
        let content = "\u{feff}\n name ,\"b\nc\"\n1,2\n".as_bytes();
        for length in 0..16 {
            assert_eq!(
                first_record(&content[..length], false, STYLE, CsvSyntax::default()),
                None,
                "{length}"
            );
        }
        let first = first_record(content, false, STYLE, CsvSyntax::default()).unwrap();
        assert_eq!(first.fields, ["name", "b\nc"]);
        assert_eq!((first.begin, first.end, first.line, first.next_line), (3, 17, 2, 4));
        assert_eq!(
            first_record(b"a,b", true, STYLE, CsvSyntax::default()).unwrap().fields,
            ["a", "b"]
        );
        assert!(first_record(b"", true, STYLE, CsvSyntax::default()).unwrap().fields.is_empty());
        assert_eq!(first_record(b"aa\r", false, STYLE, CsvSyntax::default()), None);
        assert_eq!(first_record(b"aa\r\n", false, STYLE, CsvSyntax::default()).unwrap().end, 4);
    }

    #[test]
    fn headers_are_told_from_rows() {
        let check = |fields: &str, columns: &str, in_file: &str| {
            is_header(&names(fields), &names(columns), &names(in_file))
        };
        assert!(check("a b", "a b", "a b"));
        assert!(check("b a more", "a b", "a b"));
        assert!(check("b", "a b", "a b"));
        assert!(check("day a", "day a b", "a b"));
        assert!(check("a x", "day a", "a"));
        assert!(!check("b x", "a b", "a b"));
        assert!(!check("1 2", "a b", "a b"));
        assert!(!check("", "a b", "a b"));
        assert!(!check("x", "day", ""));
    }

    #[test]
    fn a_field_in_other_capitals_names_a_column_unless_another_one_does() {
        let columns = names("name city ID id");
        assert_eq!(super::names(&names("Name CITY id x"), &columns), names("name city id x"));
        assert_eq!(super::names(&names("Name name"), &columns), names("Name name"));
    }

    #[test]
    fn hints_say_what_a_line_may_be() {
        let columns = |count: usize| (0..count).map(|n| format!("c{n}")).collect::<Vec<_>>();
        let delimiter = |text: &str, count| hint(&[text.to_owned()], &columns(count), STYLE, true);
        assert!(delimiter("a;b;c", 3).ends_with("'csv.field-delimiter' = ';'"));
        assert!(delimiter("a;b|c", 3).ends_with("'csv.field-delimiter' = ';'"));
        assert!(delimiter("a;b|c|d", 3).ends_with("'csv.field-delimiter' = '|'"));
        assert!(delimiter("a\tb", 3).ends_with("'csv.field-delimiter' = '\\t'"));
        assert!(delimiter("a;b", 1).ends_with("its names differ from the columns c0"));
        assert!(hint(&names("c0 x"), &columns(2), STYLE, true).ends_with("it does not name c1"));
        assert!(hint(&names("c0 x"), &columns(2), STYLE, false).ends_with("the first line does"));
        assert!(hint(&names("a b"), &columns(3), STYLE, false).ends_with("'csv.header' = 'false'"));
    }
}
