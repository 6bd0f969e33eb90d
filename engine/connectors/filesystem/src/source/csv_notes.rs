//! Reports the beginning of a CSV file if it may not mean what the table takes it for.

use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::wording::shortened;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Beginning, names, names_in_words, unique_names};

use super::text_file::TextFile;

impl TextFile<'_> {
    /// Warns of a name in a header that is not among the `columns`, if those were inferred.
    ///
    /// # Errors
    /// `Invalid` if it names none of them, and so is probably a row.
    pub(super) fn header_notes(&self, header: &[String], columns: &[String]) -> Result<InputNotes> {
        let mut notes = InputNotes::default();
        if !self.options.values.is_inferred {
            return Ok(notes);
        }
        // Inference has named the fields that are empty or repeated.
        let (names, foreseen) = (unique_names(header), self.foreseen_names());
        if !names.is_empty() && names.iter().all(|name| !columns.contains(name)) {
            return Err(Error::Invalid(format!(
                "'{}': its first line ({}) names none of the table's columns; add a header to the \
                 file, or read it separately",
                self.name(),
                shortened(&header.join(", "))
            )));
        }
        let is_unknown = |name: &&String| !columns.contains(name) && !foreseen.contains(name);
        if let Some(name) = names.iter().find(is_unknown) {
            notes.add_unsampled(&self.name(), name);
        }
        Ok(notes)
    }

    /// Warns if a header may have been read as a row, or a row skipped as a title. `head` is the
    /// beginning of the content, and `in_file` are the columns that the file should have.
    pub(super) fn note_first_lines(
        &self,
        Beginning { first, header, skipped_lines, .. }: &Beginning,
        head: &[u8],
        in_file: &[String],
        notes: &mut InputNotes,
    ) {
        let is_detected_as_row = header.is_none() && self.options.csv_header.is_none();
        let mut pairs =
            names_in_words(names(&first.fields, in_file), in_file).into_iter().zip(in_file);
        if is_detected_as_row && let Some((name, _)) = pairs.find(|(name, column)| name == *column)
        {
            let text = format!(
                "line {} was read as a row, although it has the name of column '{name}'; if it is \
                 a header, name all columns as it does, and otherwise set 'csv.header' = 'false'",
                first.line
            );
            notes.add_of_file("a header was read as a row", &self.name(), &text);
        }
        // A title is certain if it has no delimiter, or if a blank row follows it.
        let delimiter = self.options.csv.delimiter;
        let before = head.get(..first.begin as usize).unwrap_or_default().trim_ascii_end();
        let last = before.rsplit(|byte| matches!(byte, b'\n' | b'\r')).next().unwrap_or_default();
        let has_text = last.iter().any(|byte| *byte != delimiter && !byte.is_ascii_whitespace());
        let is_adjacent = before.split(|byte| *byte == b'\n').count() as u64 + 1 == first.line;
        let is_row_like = has_text && is_adjacent && last.contains(&delimiter);
        if self.options.values.is_inferred && *skipped_lines > 0 && is_row_like {
            let text = format!(
                "the lines before line {} were skipped as a title; if they are rows, set \
                 'csv.skip-rows' = '0'",
                first.line
            );
            notes.add_of_file("lines were skipped as a title", &self.name(), &text);
        }
    }
}
