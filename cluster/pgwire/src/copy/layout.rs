//! Examines the beginning of the data of COPY … FROM STDIN as the reader of files does.
//!
//! Drivers rely on PostgreSQL's rules, by which every line is a row and fields match by position. So
//! data is treated as a file that someone has saved only if it has a header.

use rainstorm_formats::CsvStyle;
use rainstorm_formats::saved::FirstLines;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::sql_state;

use super::Format;
use super::target::Target;

/// How the records of the data become rows.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The line on which the header begins, or 0. No record up to it is a row.
    pub(super) header_line: usize,
    /// The index of the field of each column, or `None` if the header lacks the column.
    pub(super) places: Vec<Option<usize>>,
    /// The most fields of a row.
    pub(super) width: usize,
    /// Whether the spaces after a delimiter are ignored.
    pub(super) skips_blanks: bool,
    /// Whether lines end with a carriage return alone.
    pub(super) ends_with_returns: bool,
    /// The last line whose error gets a hint, and that hint.
    pub(super) hint: Option<(usize, String)>,
    pub(super) warnings: Vec<String>,
}

impl Layout {
    /// Examines the beginning of the data, which is in UTF-8.
    ///
    /// # Errors
    /// If the header follows a title or has another delimiter, so that it would be misread.
    pub(super) fn of(head: &[u8], format: &Format, target: &Target) -> Result<Self> {
        let columns: Vec<_> = target.columns.iter().map(|column| column.name.clone()).collect();
        let first = FirstLines::of(head, &style_of(format), format.is_csv, &columns);
        let mut layout = Self {
            header_line: usize::from(format.has_header == Some(true)),
            places: (0..columns.len()).map(Some).collect(),
            width: columns.len(),
            ends_with_returns: first.ends_with_returns,
            hint: hint(&first, format),
            ..Self::default()
        };
        // A single value that equals the name of its column is no proof of a header.
        let may_have_header = format.has_header.unwrap_or(format.is_csv && columns.len() > 1);
        let is_named_once = |name: &String| first.names.iter().filter(|it| *it == name).count() < 2;
        match (first.missed_header, &layout.hint) {
            _ if format.has_header == Some(false) => {}
            (Some((line, true)), Some((_, hint))) if may_have_header => {
                let place = target.place(line as usize);
                let message = format!("{place}: the header cannot be read as one");
                return Err(
                    StatementError::new(sql_state::BAD_COPY_FORMAT, message).with_hint(hint)
                );
            }
            _ if may_have_header && first.is_header && columns.iter().all(is_named_once) => {
                layout.use_header(&first, &columns, format, target);
            }
            _ => layout.warnings.extend(doubt(&first, &columns, format)),
        }
        Ok(layout)
    }

    /// Returns the byte that ends a line.
    pub(super) fn line_end(&self) -> u8 {
        if self.ends_with_returns { b'\r' } else { b'\n' }
    }

    /// Matches the fields by the names in the header.
    fn use_header(
        &mut self,
        first: &FirstLines,
        columns: &[String],
        format: &Format,
        target: &Target,
    ) {
        let FirstLines { names, line, .. } = first;
        (self.header_line, self.skips_blanks) = (*line as usize, first.has_blanks && format.is_csv);
        if format.has_header.is_none() {
            self.warnings.push(format!(
                "line {line} was read as a header, because it names the columns; if it is a row, \
                 add HEADER false"
            ));
        }
        if names == columns {
            return;
        }
        // As in PostgreSQL, a list says what the fields are, whatever the header calls them.
        if target.is_listed && format.has_header.is_some() && names.len() == columns.len() {
            self.warnings.extend(doubt(first, columns, format));
            return;
        }
        self.places = columns.iter().map(|it| names.iter().position(|name| name == it)).collect();
        self.width = names.len();
        let list = |what: &str, names: &[String], known: &[String]| {
            let others = names.iter().filter(|name| !name.is_empty() && !known.contains(name));
            let others = others.map(String::as_str).collect::<Vec<_>>().join(", ");
            if others.is_empty() { others } else { format!("; {what}: {others}") }
        };
        let named = |has_default: bool| -> Vec<_> {
            let columns = target.columns.iter().filter(|it| it.has_default == has_default);
            columns.map(|column| column.name.clone()).collect()
        };
        self.warnings.push(format!(
            "the fields were matched by the names in the header, and not by position{}{}{}",
            list("ignored fields", names, columns),
            list("columns without a field, which are NULL", &named(false), names),
            list("columns without a field, which get their defaults", &named(true), names),
        ));
    }

    /// Removes the columns that have a default and no field, so that the INSERT omits them.
    pub(super) fn omit_defaults(&mut self, target: &mut Target) {
        let columns = self.places.drain(..).zip(target.columns.drain(..));
        let sent = columns.filter(|(place, column)| place.is_some() || !column.has_default);
        (self.places, target.columns) = sent.unzip();
    }
}

/// Returns the dialect as the reader of files describes it.
pub(super) fn style_of(format: &Format) -> CsvStyle {
    CsvStyle {
        delimiter: format.delimiter(),
        quote: format.quote(),
        escape: format.escape.filter(|escape| *escape != format.quote()),
        ..CsvStyle::default()
    }
}

/// Returns the options or the change that the first lines seem to need, with the last such line.
fn hint(first: &FirstLines, format: &Format) -> Option<(usize, String)> {
    let header_line = first.missed_header.map_or(first.line, |(line, _)| line);
    let title = (header_line > first.line).then(|| {
        format!(
            "line {header_line} looks like the header: if the lines before it are a title, remove \
             them, and if there is no header, add HEADER false"
        )
    });
    let delimiter = first.other_delimiter.map(|delimiter| {
        let csv = if format.is_csv { "" } else { "FORMAT csv and " };
        match char::from(delimiter) {
            '\t' => format!("if fields are separated by tabs, add {csv}DELIMITER E'\\t'"),
            other => format!("if fields are separated by '{other}', add {csv}DELIMITER '{other}'"),
        }
    });
    let hint = title.into_iter().chain(delimiter).reduce(|one, other| format!("{one}; {other}"))?;
    Some((header_line as usize + 1, hint))
}

/// Returns a warning if fields are matched by position although the first lines name columns.
fn doubt(first: &FirstLines, columns: &[String], format: &Format) -> Option<String> {
    if let Some((line, _)) = first.missed_header.filter(|(line, _)| *line > first.line) {
        return Some(format!("line {line} was read as a row, although it names the columns"));
    }
    let mut named = first.names.iter().zip(columns).filter(|(name, _)| columns.contains(name));
    if format.has_header == Some(true) {
        let (name, column) = named.find(|(name, column)| name != column)?;
        return Some(format!(
            "the field that the header calls '{name}' was written to column '{column}', because \
             the fields were matched by position"
        ));
    }
    let (name, _) = named.find(|(name, column)| name == column || first.is_header)?;
    Some(format!(
        "line {} was read as a row, although it has the name of column '{name}'; if it is a header, \
         add HEADER, and otherwise HEADER false",
        first.line
    ))
}
