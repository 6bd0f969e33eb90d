//! Infers the dialect and the columns of CSV files.

use std::collections::BTreeMap;

use rainstorm_core::{Error, Result, option};
use rainstorm_formats::{
    CsvStyle, CsvSyntax, Kind, csv_options, names, names_in_words, unique_names,
};

use super::csv_layout::{Row, first_rows, has_header, rows, score, title_lines};
use super::sample::{Text, Values, refused};

const DELIMITER: &str = "csv.field-delimiter";
const HEADER: &str = "csv.header";
const SKIP_ROWS: &str = "csv.skip-rows";
const DECIMAL_SEPARATOR: &str = "csv.decimal-separator";

/// The delimiters that are detected, as the option spells them. The last wins if none splits rows.
const DELIMITERS: [&str; 4] = ["|", "\\t", ";", ","];

/// Returns the names and types of the columns, and adds the detected options to `options`.
pub(super) fn columns(texts: &[Text], options: &mut Values) -> Result<Vec<(String, String)>> {
    // The reader rejects an invalid value.
    let given_skip = options.get(SKIP_ROWS).map(|lines| lines.trim().parse().unwrap_or(0));
    if !options.contains_key(DELIMITER) {
        let delimiter = delimiter(texts, given_skip.unwrap_or(0), options)?;
        options.extend((delimiter != ",").then(|| (DELIMITER.to_owned(), delimiter.to_owned())));
    }
    let (style, syntax) = dialect(options)?;
    let skipped = given_skip.map_or_else(|| titles(texts, (&style, syntax)), Ok)?;
    if skipped > 0 {
        options.entry(SKIP_ROWS.to_owned()).or_insert_with(|| skipped.to_string());
    }
    let files = texts.iter().map(|text| (text, first_rows(text, skipped, (&style, syntax))));
    let files = files.filter(|(_, rows)| !rows.is_empty());
    let files: Vec<_> = files.map(|(text, rows)| (text, has_header(&rows))).collect();
    let is_headed = match options.get(HEADER) {
        Some(given) if !given.eq_ignore_ascii_case("auto") => given.eq_ignore_ascii_case("true"),
        _ => files.iter().all(|(_, is_headed)| *is_headed),
    };
    if !is_headed && !options.contains_key(HEADER) {
        check_no_header(&files)?;
    }
    let mut table = Table::default();
    for (text, _) in &files {
        table.add(&text.name, rows(text, skipped, (&style, syntax)), is_headed)?;
    }
    // Only with 'auto' does the reader give NULL for a column that a file lacks.
    if !(is_headed && table.has_gaps) {
        options.entry(HEADER.to_owned()).or_insert_with(|| is_headed.to_string());
    }
    if style.delimiter != b',' && table.shows(COMMA) && !table.shows(POINT) {
        options.entry(DECIMAL_SEPARATOR.to_owned()).or_insert_with(|| ",".to_owned());
    }
    let has_comma = options.get(DECIMAL_SEPARATOR).is_some_and(|it| it == ",");
    let typed = |it: Column| (it.name, it.kinds[usize::from(has_comma)].sql().to_owned());
    Ok(table.columns.into_iter().map(typed).collect())
}

/// Returns the first rows of a file, as the options that [`columns`] has detected split them.
pub(super) fn detected_rows(text: &Text, options: &Values) -> Result<Vec<Row>> {
    let (style, syntax) = dialect(options)?;
    let skipped = options.get(SKIP_ROWS).and_then(|lines| lines.parse().ok()).unwrap_or(0);
    Ok(first_rows(text, skipped, (&style, syntax)))
}

fn dialect(options: &Values) -> Result<(CsvStyle, CsvSyntax)> {
    let parsed = csv_options(&option::Options::new(options).under("csv."));
    let (style, rules) = parsed.map_err(|error| Error::Invalid(error.message))?;
    Ok((style, rules.syntax))
}

/// Returns the delimiter that splits the first file with content best.
fn delimiter(texts: &[Text], skipped: usize, options: &Values) -> Result<&'static str> {
    let Some(text) = texts.iter().find(|text| !text.content.trim().is_empty()) else {
        return Ok(",");
    };
    let rate = |delimiter: &&str| {
        let mut options = options.clone();
        options.insert(DELIMITER.to_owned(), (*delimiter).to_owned());
        options.remove(DECIMAL_SEPARATOR);
        let (style, syntax) = dialect(&options).ok()?;
        Some(score(&first_rows(text, skipped, (&style, syntax))))
    };
    let has_comma = options.get(DECIMAL_SEPARATOR).is_some_and(|it| it == ",");
    let rated = DELIMITERS.map(|it| (it, rate(&it).unwrap_or_default()));
    // A decimal comma in a file of one column is no delimiter.
    let is_usable = |(delimiter, _): &(&str, _)| !has_comma || *delimiter != ",";
    let has_other = rated.iter().filter(|it| is_usable(it)).any(|(_, score)| score.even_rows > 0);
    let is_quoted = text.content.contains('"');
    let mut usable = rated.to_vec();
    usable.retain(|it| is_usable(it) || (is_quoted && !has_other));
    usable.sort_by_key(|(_, score)| *score);
    match usable[..] {
        [.., (one, score), (other, best)] if score == best && best.even_rows > 0 => {
            let reason =
                format!("both '{other}' and '{one}' split its rows evenly; set '{DELIMITER}'");
            Err(refused(&text.name, &reason))
        }
        _ => Ok(usable.last().map_or(",", |(delimiter, _)| *delimiter)),
    }
}

/// Returns the number of lines before the header, which all files must share.
fn titles(texts: &[Text], dialect: (&CsvStyle, CsvSyntax)) -> Result<usize> {
    let mut found: Option<(&str, usize)> = None;
    for text in texts {
        let rows = first_rows(text, 0, dialect);
        if rows.is_empty() {
            continue;
        }
        let lines = title_lines(&text.name, &rows)?;
        let (first, expected) = *found.get_or_insert((&text.name, lines));
        if lines != expected {
            let reason = format!(
                "its header is on line {}, but that of '{first}' is on line {}; read the files \
                 separately, or set '{SKIP_ROWS}'",
                lines + 1,
                expected + 1
            );
            return Err(refused(&text.name, &reason));
        }
    }
    Ok(found.map_or(0, |(_, lines)| lines))
}

/// Fails if some file has a header, which would be read as a row.
fn check_no_header(files: &[(&Text, bool)]) -> Result<()> {
    let headed = files.iter().find(|(_, is_headed)| *is_headed);
    let Some((text, _)) = headed else { return Ok(()) };
    let reason = format!("it seems to have a header, unlike other files; set '{HEADER}'");
    Err(refused(&text.name, &reason))
}

/// The decimal separators, in the order of a column's arrays.
const SEPARATORS: [char; 2] = ['.', ','];
const POINT: usize = 0;
const COMMA: usize = 1;

/// The values of a column, as read with each decimal separator.
struct Column {
    name: String,
    kinds: [Kind; 2],
    /// Whether some value has the separator where it cannot separate thousands.
    has_fraction: [bool; 2],
}

impl Column {
    fn add(&mut self, field: &str) {
        let field = field.trim();
        for (index, separator) in SEPARATORS.into_iter().enumerate() {
            if field.is_empty() || self.kinds[index] == Kind::Text {
                continue;
            }
            self.kinds[index] = self.kinds[index].merge(Kind::of_field(field, separator));
            if let Some((whole, fraction)) = field.trim_start_matches('-').split_once(separator) {
                let may_be_thousands =
                    fraction.len() == 3 && (1..=3).contains(&whole.len()) && whole != "0";
                self.has_fraction[index] |= !may_be_thousands;
            }
        }
    }
}

/// The columns of all files, matched by name.
#[derive(Default)]
struct Table {
    columns: Vec<Column>,
    places: BTreeMap<String, usize>,
    /// Whether some file lacks a column.
    has_gaps: bool,
}

impl Table {
    /// Adds the rows of a file. Malformed rows are ignored.
    fn add(
        &mut self,
        file: &str,
        mut rows: impl Iterator<Item = Row>,
        is_headed: bool,
    ) -> Result<()> {
        let Some(first) = rows.next() else { return Ok(()) };
        let name = |field: &String| if is_headed { field.trim().to_owned() } else { String::new() };
        let mut fields: Vec<_> = first.fields.iter().map(name).collect();
        // Another spelling stands for a known column, as it does for the reader.
        let columns: Vec<_> = self.columns.iter().map(|column| column.name.clone()).collect();
        if fields != columns {
            fields = names_in_words(names(&fields, &columns), &columns);
        }
        let names = unique_names(&fields);
        let known = names.iter().filter(|name| self.places.contains_key(*name)).count();
        if !self.columns.is_empty() && (known < names.len() || known < self.columns.len()) {
            if known == 0 || !is_headed {
                let reason = format!(
                    "its first line does not match those of the other files; read the files \
                     separately, or set '{HEADER}' and '{DELIMITER}'"
                );
                return Err(refused(file, &reason));
            }
            self.has_gaps = true;
        }
        let places: Vec<_> = names.into_iter().map(|name| self.place(name)).collect();
        let rows = (!is_headed).then_some(first).into_iter().chain(rows);
        for row in rows.filter(|row| row.fields.len() == places.len()) {
            for (place, field) in places.iter().zip(&row.fields) {
                self.columns[*place].add(field);
            }
        }
        Ok(())
    }

    fn place(&mut self, name: String) -> usize {
        *self.places.entry(name).or_insert_with_key(|name| {
            let (kinds, has_fraction) = ([Kind::Null; 2], [false; 2]);
            self.columns.push(Column { name: name.clone(), kinds, has_fraction });
            self.columns.len() - 1
        })
    }

    /// Returns whether some column proves that a separator is the decimal separator.
    fn shows(&self, separator: usize) -> bool {
        let shows = |it: &Column| it.kinds[separator] == Kind::Double && it.has_fraction[separator];
        self.columns.iter().any(shows)
    }
}
