//! Opens a file that is read as a stream of bytes, and reads the rows of CSV and JSON.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::{Fields, Schema, SchemaRef};
use bytes::Bytes;
use object_store::ObjectMeta;

use super::blocks::Blocks;
use super::context::FileContext;
use super::messages::MessageLayout;
use super::position::Position;
use super::text_content::TextContent;
use crate::connector::filesystem::options::Options;
use crate::connector::filesystem::table_root::TableRoot;
use crate::format::message::{CodecSpec, MessageFormat};
use crate::format::{
    CsvDecoder, CsvStyle, Decoded, ExceededLimit, FirstRecord, Format, JSON_LINE_BYTES_MAX,
    JsonDecoder, MESSAGE_BYTES_MAX, Malformed, RECORD_BYTES_MAX, RecordEnds, RowDecoder,
    ValueRules, bom_length, first_record, hint, is_header, names,
};
use crate::storage::{Input, Storage};
use crate::{Error, Result};

/// A file in any format but Parquet, or a pipe.
pub(crate) struct TextFile<'a> {
    pub(crate) origin: TextOrigin<'a>,
    pub(crate) options: &'a Options,
}

/// The source of a [`TextFile`].
pub(crate) enum TextOrigin<'a> {
    File(&'a TableRoot, ObjectMeta),
    Input(&'a Storage, &'a Input),
}

/// The fields of a CSV file. They depend only on its first line, so every reader gets the same
/// layout.
pub(crate) struct CsvLayout {
    /// The names of the fields.
    pub(crate) names: Vec<String>,
    /// Whether the header was auto-detected, in which case columns that it lacks are NULL.
    pub(crate) lets_columns_lack: bool,
    first: FirstRecord,
    is_header: bool,
    begin: Begin,
}

/// The beginning of a file that has already been read, and the rest.
type Begin = (Bytes, Blocks);

/// How the records of a text file are decoded, from any position.
pub(crate) struct TextLayout {
    format: TextFormat,
    schema: SchemaRef,
    rules: ValueRules,
    /// A line number, and the hint to add if that line is malformed.
    hint: Option<(u64, String)>,
}

enum TextFormat {
    Csv {
        style: CsvStyle,
        names: Vec<String>,
    },
    /// With the fields that each object must have.
    Json(Option<Fields>),
    Messages(MessageLayout),
}

impl TextLayout {
    fn decoder(&self, line: u64) -> Result<Box<dyn RowDecoder>> {
        Ok(match &self.format {
            TextFormat::Csv { style, names } => {
                Box::new(CsvDecoder::new(style, names, &self.schema, line)?.with_rules(self.rules))
            }
            TextFormat::Json(required) => {
                let decoder = JsonDecoder::new(&self.schema, line).with_rules(self.rules);
                Box::new(decoder.with_required(required.clone()))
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
            TextFormat::Json(_) => (JSON_LINE_BYTES_MAX, ExceededLimit::JsonBytes),
            TextFormat::Messages(_) => (MESSAGE_BYTES_MAX, ExceededLimit::MessageBytes),
        };
        (bytes > limit as u64).then(|| Malformed::new(line, excess.to_string()))
    }

    /// Returns the scanner for record boundaries, or `None` if the file has no lines.
    pub(crate) fn record_ends(&self) -> Option<RecordEnds> {
        match &self.format {
            TextFormat::Csv { style, .. } => {
                Some(RecordEnds::csv(style).with_syntax(self.rules.syntax))
            }
            TextFormat::Json(_) => Some(RecordEnds::lines()),
            TextFormat::Messages(layout) => layout.has_lines().then(RecordEnds::lines),
        }
    }
}

impl TextFile<'_> {
    /// Returns the file's name for messages.
    pub(crate) fn name(&self) -> String {
        match &self.origin {
            TextOrigin::File(root, meta) => root.display(&meta.location),
            TextOrigin::Input(_, input) => input.to_string(),
        }
    }

    fn blocks(&self, content: Range<u64>) -> Result<Blocks> {
        match &self.origin {
            TextOrigin::File(root, meta) => {
                Blocks::of_file(root, meta.clone(), self.options, content)
            }
            TextOrigin::Input(storage, input) => {
                let compression = self.options.compression_of(&input.to_string());
                let Options { format, csv, values, .. } = self.options;
                let ends = if *format == Format::Csv {
                    Some(RecordEnds::csv(csv).with_syntax(values.syntax))
                } else {
                    format.has_lines().then(RecordEnds::lines)
                };
                Blocks::of_input(storage.take_input(input)?, compression, ends)
            }
        }
    }

    /// Reads until `find` returns a value. Its second argument is true at the end of the input, or
    /// once the content exceeds the record size limit.
    async fn look<T>(
        &self,
        range: Range<u64>,
        find: impl Fn(&[u8], bool) -> Option<T>,
    ) -> Result<(T, Begin)> {
        let mut blocks = self.blocks(range)?;
        let mut content = Vec::new();
        loop {
            let block = blocks.next().await?;
            let (is_first, text) = (content.is_empty(), block.as_deref().unwrap_or_default());
            content.extend_from_slice(text);
            let ended = block.is_none() || content.len() > RECORD_BYTES_MAX;
            // A long first line is not parsed again for each of its blocks.
            if (is_first || ended || memchr::memchr2(b'\n', b'\r', text).is_some())
                && let Some(found) = find(&content, ended)
            {
                return Ok((found, (content.into(), blocks)));
            }
        }
    }

    /// Determines the layout of a CSV file. `columns` are the table's columns, and `in_file` are
    /// those that are not partition values.
    pub(crate) async fn csv_layout(
        &self,
        columns: &[String],
        in_file: Vec<String>,
        position: &Position,
    ) -> Result<CsvLayout> {
        let style = &self.options.csv;
        // The first line may lie before the piece that is read.
        let until = if position.byte == 0 { position.end() } else { u64::MAX };
        let find =
            |content: &[u8], ended| first_record(content, ended, style, self.options.values.syntax);
        let (first, begin) = self.look(position.start()..until, find).await?;
        if let Some(excess) = first.excess.filter(|_| self.options.csv_header == Some(true)) {
            let location = format!("{}:{}", self.name(), first.line);
            return Err(Error::MalformedRow { location, reason: excess.to_string() });
        }
        let names = names(&first.fields, columns);
        let found = || is_header(&names, columns, &in_file);
        let is_header = self.options.csv_header.unwrap_or_else(found);
        Ok(CsvLayout {
            names: if is_header { names } else { in_file },
            lets_columns_lack: is_header && self.options.csv_header.is_none(),
            first,
            is_header,
            begin,
        })
    }

    /// Opens a CSV file for the columns in `schema`.
    pub(crate) fn open_csv(
        &self,
        layout: CsvLayout,
        schema: &SchemaRef,
        position: &Position,
    ) -> Result<(TextLayout, TextContent)> {
        let CsvLayout { names, first, is_header, begin, .. } = layout;
        let style = &self.options.csv;
        // An empty file has no header and no rows, so no column can be missing.
        let schema = if names.is_empty() { &Arc::new(Schema::empty()) } else { schema };
        let wanted: Vec<_> = schema.fields().iter().map(|field| field.name().clone()).collect();
        let columns = if is_header { &wanted } else { &names };
        let hint = hint(&first.fields, columns, style, !is_header);
        CsvDecoder::new(style, &names, schema, 1).map_err(|error| match error {
            Error::Invalid(reason) => {
                Error::Invalid(format!("'{}': {reason}; {hint}", self.name()))
            }
            other => other,
        })?;
        let (byte, lines) =
            if is_header { (first.end, first.next_line - 1) } else { (first.begin, 0) };
        let layout = TextLayout {
            format: TextFormat::Csv { style: style.clone(), names },
            schema: Arc::clone(schema),
            rules: self.options.values,
            hint: (!is_header && first.excess.is_none()).then_some((first.line, hint)),
        };
        Ok((layout, self.content(begin, byte, lines, position)?))
    }

    /// Opens a file of a message format.
    pub(crate) async fn open_messages(
        &self,
        format: &'static dyn MessageFormat,
        spec: CodecSpec,
        position: &Position,
    ) -> Result<(TextLayout, TextContent)> {
        let schema = Arc::clone(&spec.output);
        let mut layout = MessageLayout::new(format, spec);
        let content = if layout.has_header() {
            let (header, begin) = self.look(0..u64::MAX, MessageLayout::header).await?;
            let (container, length) =
                header.map_err(|reason| Error::MalformedRow { location: self.name(), reason })?;
            layout.container = container;
            self.content(begin, length as u64, 0, position)?
        } else {
            self.content_at(&Position {
                byte: position.byte.max(position.start()),
                ..position.clone()
            })?
        };
        let (format, rules) = (TextFormat::Messages(layout), self.options.values);
        Ok((TextLayout { format, schema, rules, hint: None }, content))
    }

    /// Opens a JSON file, which holds the columns `stored`, for those in `schema`.
    pub(crate) async fn open_json(
        &self,
        stored: &Schema,
        schema: &SchemaRef,
        position: &Position,
    ) -> Result<(TextLayout, TextContent)> {
        let layout = TextLayout {
            format: TextFormat::Json(self.options.requires_fields.then(|| stored.fields().clone())),
            schema: Arc::clone(schema),
            rules: self.options.values,
            hint: None,
        };
        if position.byte > 0 {
            return Ok((layout, self.content_at(position)?));
        }
        let (mark, begin) = self.look(position.start()..position.end(), bom_length).await?;
        Ok((layout, self.content(begin, mark as u64, 0, position)?))
    }

    /// Returns the content from `position` on. An unread file starts after the first `byte` bytes
    /// and `lines` lines of the beginning that was already read.
    fn content(
        &self,
        (looked_at, rest): Begin,
        byte: u64,
        lines: u64,
        position: &Position,
    ) -> Result<TextContent> {
        if position.byte > 0 {
            return self.content_at(position);
        }
        let rest = Some(Box::new(rest));
        let mut content = TextContent::new([looked_at].into(), rest, position.start(), lines);
        content.advance(byte as usize);
        Ok(content)
    }

    fn content_at(&self, position: &Position) -> Result<TextContent> {
        let blocks = self.blocks(position.byte..position.end())?;
        Ok(TextContent::new(VecDeque::new(), Some(Box::new(blocks)), position.byte, position.lines))
    }
}

/// The rows of a text file, or of a piece of it.
pub(crate) struct TextRows {
    layout: Arc<TextLayout>,
    content: TextContent,
    decoder: Box<dyn RowDecoder>,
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
        Ok(Self { layout, content, decoder, ended: false })
    }

    /// Updates `position` to follow the rows returned so far.
    pub(crate) fn locate(&self, position: &mut Position) {
        position.byte = self.content.byte();
        position.lines = self.decoder.line() - 1;
        position.ended = self.ended;
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.content.memory_bytes() + self.decoder.memory_bytes()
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
            let taken = self.decoder.push(block);
            self.content.advance(taken);
            file.check_unfinished(self.decoder.oversized())?;
        }
        let mut decoded = self.decoder.take()?;
        if let Some((line, hint)) = &self.layout.hint
            && let Some(malformed) = decoded.malformed.first_mut()
            && malformed.line == *line
        {
            malformed.reason = format!("{}; {hint}", malformed.reason);
        }
        Ok(Some(decoded))
    }
}
