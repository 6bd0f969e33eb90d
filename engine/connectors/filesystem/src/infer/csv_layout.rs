//! Splits a CSV sample into rows, and finds its title rows and its header.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_core::Result;
use rainstorm_formats::{CsvStyle, CsvSyntax, Kind, Records, has_blank_after_delimiters};

use super::sample::{Text, refused};

/// The number of rows from which the layout is detected.
const LAYOUT_ROWS: usize = 1000;

/// A record of the sample.
pub(super) struct Row {
    /// The line on which it begins, from 1.
    pub(super) line: u64,
    pub(super) fields: Vec<String>,
}

impl Row {
    fn filled(&self) -> usize {
        self.fields.iter().filter(|field| !field.trim().is_empty()).count()
    }

    /// Returns the number of fields that are not strings.
    fn typed(&self) -> usize {
        self.fields.iter().filter(|field| kind_of(field).is_typed()).count()
    }
}

/// Returns the kind of a field before the decimal separator is known.
pub(super) fn kind_of(field: &str) -> Kind {
    match field.trim() {
        "" => Kind::Null,
        field => Kind::of_field(field, if field.contains(',') { ',' } else { '.' }),
    }
}

/// Returns the first [`rows`], from which the layout is detected.
pub(super) fn first_rows(text: &Text, skipped: usize, dialect: (&CsvStyle, CsvSyntax)) -> Vec<Row> {
    rows(text, skipped, dialect).take(LAYOUT_ROWS).collect()
}

/// Splits the rows after `skipped` lines. Blank and incomplete rows are left out.
pub(super) fn rows(
    text: &Text,
    skipped: usize,
    (style, syntax): (&CsvStyle, CsvSyntax),
) -> impl Iterator<Item = Row> {
    let content = text.content.splitn(skipped.saturating_add(1), '\n').nth(skipped);
    let content = content.unwrap_or_default();
    let first = content.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
    let skips_blanks =
        syntax.skips_blanks || has_blank_after_delimiters(first.as_bytes(), style, syntax);
    let mut records = Records::new(style);
    records.syntax = CsvSyntax { skips_blanks, ..syntax };
    let mut rest = content.as_bytes();
    let next_rows = move || {
        if rest.is_empty() {
            return None;
        }
        records.clear();
        rest = &rest[records.push(rest, LAYOUT_ROWS)..];
        if rest.is_empty() && text.is_whole {
            records.finish();
        }
        Some(complete_rows(&records, style))
    };
    std::iter::from_fn(next_rows).flatten()
}

fn complete_rows(records: &Records, style: &CsvStyle) -> Vec<Row> {
    let mut end = 0;
    let rows = records.widths.iter().zip(&records.lines).map(|(width, line)| {
        end += width;
        let field = |index| Some(records.lossy(index)).filter(|it| *it != style.null_literal);
        let fields = (end - width..end).map(|index| field(index).unwrap_or_default());
        Row { line: *line, fields: fields.collect() }
    });
    rows.filter(|row| row.fields.len() > 1 || row.filled() > 0).collect()
}

/// Returns the usual number of fields. Title rows may outnumber the others, but are never last.
pub(super) fn width(rows: &[Row]) -> usize {
    let ends_wide = rows.last().is_some_and(|row| row.fields.len() > 1);
    let mut counts = BTreeMap::<usize, usize>::new();
    for row in rows.iter().filter(|row| row.fields.len() > 1 || !ends_wide) {
        *counts.entry(row.fields.len()).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count).map_or(0, |(width, _)| width)
}

/// How well a delimiter splits a sample. The fields count in this order.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score {
    /// The rows that it splits into the usual number of fields.
    pub(super) even_rows: usize,
    typed_fields: usize,
    /// The numbers with a decimal comma, which a comma as the delimiter would cut in two.
    decimal_commas: usize,
    width: usize,
}

pub(super) fn score(rows: &[Row]) -> Score {
    let width = width(rows);
    let even = || rows.iter().filter(|row| width > 1 && row.fields.len() == width);
    let has_decimal_comma = |field: &&String| field.contains(',') && kind_of(field).is_typed();
    Score {
        even_rows: even().count(),
        typed_fields: even().map(Row::typed).sum(),
        decimal_commas: even().flat_map(|row| &row.fields).filter(has_decimal_comma).count(),
        width,
    }
}

/// Returns whether the first row does not fit the type of some column of the other rows.
fn stands_out(rows: &[Row]) -> bool {
    let Some((first, others)) = rows.split_first() else { return false };
    let others = || others.iter().filter(|row| row.fields.len() == first.fields.len());
    first.fields.iter().enumerate().any(|(index, field)| {
        let column = others().map(|row| kind_of(&row.fields[index])).fold(Kind::Null, Kind::merge);
        // A number such as 007 makes its column a STRING, but is no name.
        let is_number = Kind::of_number(field.trim(), '.').is_some();
        column.is_typed() && !is_number && !column.merge(kind_of(field)).is_typed()
    })
}

/// Returns whether the first row is a header: it has only strings, or it stands out.
pub(super) fn has_header(rows: &[Row]) -> bool {
    let is_value =
        |it: &String| kind_of(it).is_typed() || Kind::of_number(it.trim(), '.').is_some();
    rows.first().is_some_and(|first| !first.fields.iter().any(is_value)) || stands_out(rows)
}

/// Returns the number of lines before the header, if there are title rows among them.
///
/// # Errors
/// `Invalid` if the first row may be either a title or a row of the table.
pub(super) fn title_lines(name: &str, rows: &[Row]) -> Result<usize> {
    let width = width(rows);
    // Spreadsheets pad a title with delimiters.
    let is_title = |row: &&Row| row.fields.len() != width || 2 * row.filled() <= width;
    let (titles, table) = rows.split_at(rows.iter().take_while(is_title).count());
    let (Some(first), Some(last)) = (titles.first(), titles.last()) else { return Ok(0) };
    if let Some(header) = table.first().filter(|header| header.typed() == 0) {
        let is_set_off = last.filled() == 0 || header.line > last.line + 1;
        // A row with several placeholders such as NA is no header.
        let names: BTreeSet<_> = header.fields.iter().filter(|it| !it.trim().is_empty()).collect();
        if is_set_off || (stands_out(table) && names.len() == header.filled()) {
            return Ok(header.line as usize - 1);
        }
        let is_padded = first.fields.len() > 1 && first.filled() == 1 && first.typed() == 0;
        if is_padded && !first.fields[0].trim().is_empty() && header.filled() == width {
            let reason = format!(
                "line {} has only its first field; if the lines before line {} are a title, set \
                 'csv.skip-rows' = '{}', and otherwise '0'",
                first.line,
                header.line,
                header.line - 1
            );
            return Err(refused(name, &reason));
        }
    }
    if first.fields.len() > 1 {
        return Ok(0);
    }
    let wide = rows.iter().find(|row| row.fields.len() > 1).unwrap_or(first);
    let reason = format!(
        "line {} has 1 field, but line {} has {}; if the lines before it are a title, set \
         'csv.skip-rows' = '{}', and otherwise set 'csv.field-delimiter'",
        first.line,
        wide.line,
        wide.fields.len(),
        wide.line - 1
    );
    Err(refused(name, &reason))
}
