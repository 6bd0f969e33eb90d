//! Opens a file that is read as a stream of bytes, and reads the rows of CSV and JSON.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use rainstorm_core::format::message::{CodecSpec, MessageFormat};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::wording::shortened;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{
    Beginning, CsvDecoder, CsvStyle, Decoded, Detection, ExceededLimit, Expected, Extent,
    IGNORED_KEYS_MAX, JSON_LINE_BYTES_MAX, JsonDecoder, JsonFile, JsonHead, JsonLayout,
    MESSAGE_BYTES_MAX, Malformed, MissedHeader, RECORD_BYTES_MAX, RecordEnds, RowDecoder,
    SeparatorRows, ValueRules, bom_length, hint,
};
use rainstorm_table::options::TextOptions;

use super::context::FileContext;
use super::messages::MessageLayout;
use super::position::Position;
use super::text_blocks::TextBlocks;
use super::text_content::TextContent;
use super::text_file::{Provenance, TextFile, TextOrigin};

/// The fields of a CSV file. They depend only on its first lines, so every reader gets the same
/// layout.
pub(crate) struct CsvLayout {
    /// The names of the fields.
    pub(crate) names: Vec<String>,
    /// Whether the header was auto-detected, in which case columns that it lacks are NULL.
    pub(crate) lets_columns_lack: bool,
    beginning: Beginning,
    rules: ValueRules,
    notes: InputNotes,
    missed_header: Option<MissedHeader>,
    blocks: TextBlocks,
}

/// How the records of a text file are decoded, from any position.
pub(crate) struct TextLayout {
    format: TextFormat,
    schema: SchemaRef,
    rules: ValueRules,
    /// A line number, and the hint to add if that line or an earlier one is malformed.
    hint: Option<(u64, String)>,
    /// The warnings about the beginning of the file.
    notes: InputNotes,
}

enum TextFormat {
    Csv {
        /// The file's name for messages.
        file: String,
        style: CsvStyle,
        names: Vec<String>,
        /// The columns that the file may lack.
        added: Vec<String>,
        /// The fewest fields that a record may have.
        width_min: usize,
        /// Whether an empty line is a row.
        has_one_column: bool,
    },
    /// With the part of the file that was opened.
    Json(JsonFile, Extent),
    Messages(MessageLayout),
}

impl TextLayout {
    fn new(format: TextFormat, schema: SchemaRef, rules: ValueRules) -> Self {
        Self { format, schema, rules, hint: None, notes: InputNotes::default() }
    }

    fn decoder(&self, line: u64) -> Result<Box<dyn RowDecoder>> {
        Ok(match &self.format {
            TextFormat::Csv { style, names, added, width_min, has_one_column, .. } => {
                let decoder =
                    CsvDecoder::with_added_columns(style, names, &self.schema, line, added)?
                        .with_rules(self.rules)
                        .with_width_min(*width_min);
                Box::new(if *has_one_column { decoder.with_empty_records() } else { decoder })
            }
            TextFormat::Json(file, extent) => {
                // Only JSON Lines are cut into pieces, and they need nothing but the line.
                let extent = Extent { line, ..*extent };
                Box::new(JsonDecoder::of_file(file, &self.schema, self.rules, extent))
            }
            TextFormat::Messages(_) => {
                return Err(Error::Internal("messages are not read as text".to_owned()));
            }
        })
    }

    /// Returns the layout of the messages, unless the file is CSV or JSON.
    pub(super) fn messages(&self) -> Option<&MessageLayout> {
        if let TextFormat::Messages(layout) = &self.format { Some(layout) } else { None }
    }

    /// Returns the record that begins on `line` as malformed if `bytes` exceeds the limit.
    pub(crate) fn oversized(&self, line: u64, bytes: u64) -> Option<Malformed> {
        let (limit, excess) = match self.format {
            TextFormat::Csv { .. } => (RECORD_BYTES_MAX, ExceededLimit::CsvBytes),
            TextFormat::Json(..) => (JSON_LINE_BYTES_MAX, ExceededLimit::JsonBytes),
            TextFormat::Messages(_) => (MESSAGE_BYTES_MAX, ExceededLimit::MessageBytes),
        };
        (bytes > limit as u64).then(|| Malformed::new(line, excess.to_string()))
    }

    /// Returns whether the file is JSON whose records may span or share lines.
    fn has_documents(&self) -> bool {
        matches!(&self.format, TextFormat::Json(file, _) if file.head.layout == JsonLayout::Documents)
    }

    /// Returns the scanner for record boundaries, or `None` if the file has no lines.
    pub(crate) fn record_ends(&self) -> Option<RecordEnds> {
        match &self.format {
            TextFormat::Csv { style, .. } => {
                Some(RecordEnds::csv(style).with_syntax(self.rules.syntax))
            }
            TextFormat::Json(..) => (!self.has_documents()).then(RecordEnds::lines),
            TextFormat::Messages(layout) => layout.has_lines().then(RecordEnds::lines),
        }
    }
}

impl TextFile<'_> {
    /// Determines the layout of a CSV file. `columns` are the table's columns, and `in_file` are
    /// those that are not partition values.
    pub(crate) async fn csv_layout(
        &self,
        columns: &[String],
        in_file: Vec<String>,
        position: &Position,
    ) -> Result<CsvLayout> {
        let (options, provenance) = (self.options, self.provenance().await?);
        let repairs = provenance == Provenance::Foreign;
        let text =
            if provenance == Provenance::Sink { TextOptions::default() } else { options.text };
        let mut required = in_file.clone();
        required.retain(|column| !options.added_columns.contains(column));
        let expected = Expected {
            style: &options.csv,
            syntax: options.values.syntax,
            has_header: options.csv_header,
            skipped_lines: text.skipped_lines,
            skips_blanks: text.skips_blanks.or((!repairs).then_some(false)),
            repairs,
            columns,
            required: &required,
        };
        let mut blocks = self.begin(provenance, position).await?;
        let beginning = blocks.look(|head, ended| expected.beginning(head, ended)).await?;
        let Beginning { first, header, syntax, .. } = &beginning;
        let malformed = |line, reason| Error::MalformedRow {
            location: format!("{}:{line}", self.name()),
            reason,
        };
        if let Some(excess) = first.excess.filter(|_| options.csv_header == Some(true)) {
            return Err(malformed(first.line, excess.to_string()));
        }
        if text.skipped_lines > 0 && blocks.head().len() > RECORD_BYTES_MAX {
            let reason = "the lines of 'csv.skip-rows' and the next one exceed 16 MiB";
            return Err(malformed(first.line, reason.to_owned()));
        }
        let missed = repairs.then(|| expected.missed_header(blocks.head(), &beginning)).flatten();
        // The decoder reports a first row of the wrong width, with the advice.
        let is_reported = header.is_none() && first.fields.len() != in_file.len();
        if let Some(missed) = missed.as_ref().filter(|it| it.is_certain && position.byte == 0) {
            let is_left_to_decoder = if options.policy.fails() {
                is_reported && options.added_columns.is_empty()
            } else {
                // A table that tolerates malformed rows may rely on that to skip its titles.
                // `check_title` finds out whether that works.
                missed.is_after_title
            };
            if !is_left_to_decoder {
                return Err(malformed(first.line, missed.advice.clone()));
            }
        }
        let mut notes = self.header_notes(header.as_deref().unwrap_or_default(), columns)?;
        if repairs && position.byte == 0 && missed.is_none() {
            self.note_first_lines(&beginning, blocks.head(), &in_file, &mut notes);
        }
        let decimal_separator = text.decimal_separator;
        Ok(CsvLayout {
            names: header.clone().unwrap_or(in_file),
            lets_columns_lack: header.is_some() && options.csv_header.is_none(),
            rules: ValueRules { syntax: *syntax, repairs, decimal_separator, ..options.values },
            missed_header: missed,
            notes,
            beginning,
            blocks,
        })
    }

    /// Opens a CSV file for the columns in `schema`.
    pub(crate) fn open_csv(
        &self,
        layout: CsvLayout,
        schema: &SchemaRef,
        position: &Position,
    ) -> Result<(TextLayout, TextContent)> {
        let CsvLayout { names, beginning, rules, missed_header, notes, blocks, .. } = layout;
        let Beginning { first, header, skipped_lines, .. } = beginning;
        let (style, is_header) = (self.options.csv.clone(), header.is_some());
        let added = self.options.added_columns.clone();
        // An empty file has no header and no rows, so no column can be missing.
        let schema = if names.is_empty() { &Arc::new(Schema::empty()) } else { schema };
        let wanted: Vec<_> = schema.fields().iter().map(|field| field.name().clone()).collect();
        let columns = if is_header { &wanted } else { &names };
        let (line, hint) = missed_header.as_ref().map_or_else(
            || (first.line, hint(&first.fields, columns, &style, !is_header)),
            |missed| (missed.line, missed.advice.clone()),
        );
        CsvDecoder::with_added_columns(&style, &names, schema, 1, &added).map_err(|error| {
            match error {
                Error::Invalid(reason) => {
                    Error::Invalid(format!("'{}': {reason}; {hint}", self.name()))
                }
                other => other,
            }
        })?;
        let lacking = names.iter().rev().take_while(|name| !is_header && added.contains(name));
        let width_min = names.len() - lacking.count();
        let has_one_column = names.len() == 1 || (width_min == 1 && first.fields.len() <= 1);
        let drops = rules.repairs && !has_one_column && !self.options.text.keeps_separator_rows;
        let dropped = drops.then(|| SeparatorRows::new(&style));
        let start =
            if is_header { (first.end, first.next_line - 1) } else { (first.begin, skipped_lines) };
        let mut layout = TextLayout {
            format: TextFormat::Csv {
                file: self.name(),
                style,
                names,
                added,
                width_min,
                has_one_column,
            },
            schema: Arc::clone(schema),
            rules,
            hint: (!is_header && first.excess.is_none()).then_some((line, hint)),
            notes,
        };
        if let Some(missed) = missed_header.filter(|it| it.is_after_title && position.byte == 0) {
            self.check_title(&mut layout, &missed, blocks.head(), start)?;
        }
        Ok((layout, self.content(blocks, start, position, dropped)?))
    }

    /// Fails or warns if a title or the header after it would become a row. The rows of `head`
    /// begin after `byte` bytes and `lines` lines.
    fn check_title(
        &self,
        layout: &mut TextLayout,
        missed: &MissedHeader,
        head: &[u8],
        (byte, lines): (u64, u64),
    ) -> Result<()> {
        let mut decoder = layout.decoder(lines + 1)?;
        decoder.push(&head[byte as usize..]);
        decoder.finish();
        let Decoded { rows, origins, .. } = decoder.take()?;
        let mut read = (0..rows.num_rows()).filter_map(|row| Some(origins.of_row(row)?.0));
        // A table that reads invalid fields as NULL has asked for such rows.
        if missed.is_certain && !self.options.policy.fails() && !layout.rules.nulls_misfits {
            if let Some(line) = read.find(|line| *line <= missed.line) {
                let location = format!("{}:{line}", self.name());
                return Err(Error::MalformedRow { location, reason: missed.advice.clone() });
            }
        } else if read.any(|line| line == missed.line) {
            layout.notes.add_of_file("a header was read as a row", &self.name(), &missed.advice);
        }
        Ok(())
    }

    /// Opens a file of a message format.
    pub(crate) async fn open_messages(
        &self,
        format: &'static dyn MessageFormat,
        spec: CodecSpec,
        position: &Position,
    ) -> Result<(TextLayout, TextContent)> {
        let schema = Arc::clone(&spec.output);
        // Lines of bytes, or in a charset of their own, are read as they are.
        let is_binary = format.name() == "raw"
            && (spec.options.of_table().contains_key("raw.charset")
                || (!["pattern", "raw.pattern"]
                    .iter()
                    .any(|key| spec.options.of_table().contains_key(*key))
                    && !spec.columns.fields().iter().all(|field| field.data_type().is_string())));
        let mut layout = MessageLayout::new(format, spec);
        let is_text = layout.has_lines() && !is_binary;
        let provenance = if is_text { self.provenance().await? } else { Provenance::Sink };
        let mut blocks = self.begin(provenance, position).await?;
        let mut start = 0;
        if layout.has_header() {
            let header = blocks.look(MessageLayout::header).await?;
            (layout.container, start) =
                header.map_err(|reason| Error::MalformedRow { location: self.name(), reason })?;
        }
        let content = self.content(blocks, (start as u64, 0), position, None)?;
        let (format, rules) = (TextFormat::Messages(layout), self.options.values);
        Ok((TextLayout::new(format, schema, rules), content))
    }

    /// Opens a JSON file, which holds the columns `stored`, for those in `schema`.
    pub(crate) async fn open_json(
        &self,
        stored: &Schema,
        schema: &SchemaRef,
        position: &Position,
    ) -> Result<(TextLayout, TextContent)> {
        let (options, provenance) = (self.options, self.provenance().await?);
        let (json, repairs) = (options.json_files, provenance == Provenance::Foreign);
        let mut blocks = self.begin(provenance, position).await?;
        let is_first = position.byte == 0;
        let is_examined = match provenance {
            Provenance::Sink => false,
            Provenance::Adopted => json.layout == Some(JsonLayout::Documents),
            // The beginning of a growing file is not final.
            Provenance::Foreign => !options.follow,
        };
        let mark = if is_first || is_examined { blocks.look(bom_length).await? } else { 0 };
        let (skips_lines, is_live) = (!options.policy.fails(), blocks.is_live());
        let detection = Detection { layout: json.layout, skips_lines, is_live };
        let find = |head: &[u8], ended| JsonHead::of(&head[mark..], ended, detection);
        let file = JsonFile {
            head: if is_examined { blocks.look(find).await? } else { JsonHead::default() },
            name: self.name(),
            declared: stored.fields().clone(),
            optional: options.added_columns.clone(),
            foreseen: self.foreseen_names(),
            requires_fields: options.requires_fields,
            has_case_sensitive_keys: json.has_case_sensitive_keys,
            epoch_unit: json.epoch_unit,
            is_posted: matches!(self.origin, TextOrigin::Posted(_)),
        };
        let content = self.content(blocks, (mark as u64, 0), position, None)?;
        let (line, byte) = (content.lines() + 1, content.byte());
        let extent = Extent { line, byte, is_first, is_last: position.until.is_none() };
        let (schema, rules) = (Arc::clone(schema), ValueRules { repairs, ..options.values });
        Ok((TextLayout::new(TextFormat::Json(file, extent), schema, rules), content))
    }
}

/// The rows of a text file, or of a piece of it.
pub(crate) struct TextRows {
    layout: Arc<TextLayout>,
    content: TextContent,
    decoder: Box<dyn RowDecoder>,
    /// The number of JSON documents that were read and are not counted in a position yet.
    documents: u64,
    /// The warnings of the layout, until they are taken.
    notes: InputNotes,
    ended: bool,
}

impl TextRows {
    pub(crate) fn new(
        layout: Arc<TextLayout>,
        content: TextContent,
        file: &FileContext,
    ) -> Result<Self> {
        let mut decoder = layout.decoder(content.lines() + 1)?;
        if file.keeps_bytes() {
            decoder.keep_bytes();
        }
        let notes = layout.notes.clone();
        Ok(Self { layout, content, decoder, documents: 0, notes, ended: false })
    }

    /// Updates `position` to follow the rows returned so far.
    pub(crate) fn locate(&mut self, position: &mut Position) {
        // Rows are ordered by `lines + row`, and documents may share a line.
        position.row += std::mem::take(&mut self.documents);
        position.byte = self.content.byte();
        position.lines = self.decoder.line() - 1;
        position.ended = self.ended;
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.content.memory_bytes() + self.decoder.memory_bytes()
    }

    /// Returns the number of separator-only rows at the end of the file, after the last rows.
    fn dropped_rows(&self) -> u64 {
        if self.ended { self.content.dropped_rows() } else { 0 }
    }

    /// Returns the warnings about the rows that were read since the last call.
    pub(crate) fn take_notes(&mut self) -> InputNotes {
        let mut notes = std::mem::take(&mut self.notes);
        self.decoder.take_notes().into_iter().for_each(|(topic, note)| notes.add(topic, note));
        let dropped = self.dropped_rows();
        if let (1.., TextFormat::Csv { file, .. }) = (dropped, &self.layout.format) {
            let text = format!(
                "dropped {dropped} {} of only delimiters at the end of the file; to read such rows \
                 as NULLs, set 'csv.keep-separator-rows' = 'true'",
                if dropped == 1 { "row" } else { "rows" }
            );
            notes.add_of_file("rows of only delimiters were dropped", file, &text);
        }
        notes
    }

    /// Returns the names in a CSV header that are not read, or the keys of posted JSON that have
    /// matched no column so far.
    pub(super) fn ignored_keys(&self) -> Vec<String> {
        let TextFormat::Csv { names, .. } = &self.layout.format else {
            return self.decoder.ignored_keys();
        };
        let is_read = |name: &str| self.layout.schema.fields().find(name).is_some();
        let ignored = names.iter().filter(|name| !name.is_empty() && !is_read(name));
        ignored.take(IGNORED_KEYS_MAX).map(|name| shortened(name)).collect()
    }

    /// Returns for each of the `rows` rows of a posted body whether it has a field for a column.
    pub(super) fn has_field(&self, column: &str, rows: usize) -> Vec<bool> {
        match &self.layout.format {
            TextFormat::Csv { names, .. } => vec![names.iter().any(|name| name == column); rows],
            _ => self.decoder.has_key(column),
        }
    }

    /// Returns the next rows, or `None` at the end. Cancel safe.
    pub(crate) async fn read(&mut self, file: &FileContext) -> Result<Option<Decoded>> {
        if self.ended {
            return Ok(None);
        }
        let begin = self.decoder.line();
        while !self.decoder.is_full() {
            // Rows from a pipe are emitted without waiting for more input.
            let has_rows = self.content.is_live() && self.decoder.line() > begin;
            let next = if has_rows && !self.decoder.is_inside_record() {
                let Some(next) = self.content.peek_at_once() else { break };
                next?
            } else {
                self.content.peek().await?
            };
            let Some(block) = next else {
                self.decoder.finish();
                self.ended = true;
                break;
            };
            let taken = self.decoder.push_shared(block);
            self.content.advance(taken);
            file.check_unfinished(self.decoder.oversized())?;
        }
        let mut decoded = self.decoder.take()?;
        if self.layout.has_documents() {
            self.documents += decoded.rows.num_rows() as u64;
        }
        if let Some((line, hint)) = &self.layout.hint
            && let Some(malformed) = decoded.malformed.first_mut()
            && malformed.line <= *line
        {
            malformed.reason = format!("{}; {hint}", malformed.reason);
        }
        Ok(Some(decoded))
    }
}
