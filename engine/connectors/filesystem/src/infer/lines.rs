//! Infers the columns of text that is read line by line, and tells such text from a table.

use rainstorm_core::option::Options;
use rainstorm_core::results::CSV_HEADER;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{LINE_COLUMN, LinePattern};

use super::csv;
use super::csv_layout::{Row, kind_of};
use super::sample::{Text, Values};

type Columns = Vec<(String, String)>;

/// The length above which a field of the first line is not the name of a column.
const NAME_CHARS_MAX: usize = 64;
/// The number of lines of each file from which the types of a pattern's groups are inferred.
const PATTERN_LINES: usize = 5000;

/// Returns the groups of the pattern, or else one column for the whole line.
pub(super) fn columns(texts: &[Text], options: &Values) -> Result<Columns> {
    let pattern = LinePattern::of(&Options::new(options).under("raw."));
    let Some(pattern) = pattern.map_err(|error| Error::Invalid(error.message))? else {
        return Ok(vec![(LINE_COLUMN.to_owned(), "STRING".to_owned())]);
    };
    Ok(pattern.columns(texts.iter().flat_map(|text| whole_lines(text).take(PATTERN_LINES))))
}

fn whole_lines(text: &Text) -> std::str::Lines<'_> {
    let end = text.content.rfind('\n').filter(|_| !text.is_whole);
    text.content[..end.unwrap_or(text.content.len())].lines()
}

/// Reads text whose name tells no format as CSV if it is a table, and else as lines. Adds the format and
/// its options to `options`.
pub(super) fn table_or_lines(texts: &[Text], options: &mut Values) -> Result<Columns> {
    let mut as_csv = options.clone();
    if let Ok(columns) = csv::columns(texts, &mut as_csv)
        && is_table(texts, &columns, &as_csv)?
    {
        *options = as_csv;
        options.insert("format".to_owned(), "csv".to_owned());
        return Ok(columns);
    }
    options.insert("format".to_owned(), "raw".to_owned());
    columns(texts, options)
}

/// Returns whether the columns that CSV would have are those of a table. The lines of a log often have
/// a comma, and its first line would pass for a header.
fn is_table(texts: &[Text], columns: &Columns, options: &Values) -> Result<bool> {
    let Some(text) = texts.iter().find(|text| !text.content.trim().is_empty()) else {
        return Ok(false);
    };
    if let [(_, sql)] = &columns[..] {
        return Ok(sql != "STRING");
    }
    let rows = csv::detected_rows(text, options)?;
    let Some(first) = rows.first() else { return Ok(false) };
    let even = rows.iter().filter(|row| row.fields.len() == first.fields.len()).count();
    let file = text.name.rsplit('/').next().unwrap_or_default();
    let is_log = file.split('.').skip(1).any(|extension| extension.eq_ignore_ascii_case("log"));
    let is_prose = |field: &String| field.trim().contains(' ') && !kind_of(field).is_typed();
    if is_log && first.fields.iter().any(is_prose) {
        return Ok(false);
    }
    if options.get(CSV_HEADER).is_some_and(|has_header| has_header == "false") {
        return Ok(even == rows.len() && !splits_milliseconds(first));
    }
    // A table stays one if some rows are malformed, so that its reader reports them.
    Ok(first.fields.iter().all(|field| is_name(field)) && 2 * even >= rows.len())
}

fn is_name(field: &str) -> bool {
    field.chars().count() <= NAME_CHARS_MAX && !field.as_bytes().windows(8).any(is_clock)
}

/// Returns whether some bytes have the form `09:00:01`.
fn is_clock(bytes: &[u8]) -> bool {
    matches!(bytes, [_, _, b':', _, _, b':', _, _])
        && bytes.iter().filter(|byte| byte.is_ascii_digit()).count() == 6
}

/// Returns whether a delimiter is the comma of a time such as `09:00:01,250 INFO`.
fn splits_milliseconds(row: &Row) -> bool {
    row.fields.windows(2).any(|pair| {
        let milliseconds = pair[1].split([' ', ']']).next().filter(|start| *start != pair[1]);
        pair[0].as_bytes().last_chunk::<8>().is_some_and(|end| is_clock(end))
            && milliseconds.is_some_and(|digits| digits.len() == 3 && digits.parse::<u16>().is_ok())
    })
}
