//! Decodes the lines or the documents of a JSON file into columns.

use arrow::array::BinaryArray;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use rainstorm_core::Result;
use rainstorm_core::batch::{TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};
use rainstorm_core::format::notes::InputNotes;

use super::irregular::framer::{Framer, Start};
use super::irregular::{FileRows, JsonFile, lines_before_error};
use super::options::JsonLayout;
use super::records::Records;
use super::rows::{DecodedObjects, JsonRows};
use crate::encoding::ENCODING_HINT;
use crate::limits::{ExceededLimit, JSON_LINE_BYTES_MAX};
use crate::{Decoded, Malformed, RowDecoder, RowOrigins, ValueRules, without_line_break};

/// The part of a file that a decoder reads.
#[derive(Debug, Clone, Copy)]
pub struct Extent {
    /// The 1-based line and the offset at which it begins.
    pub line: u64,
    pub byte: u64,
    /// Whether it begins with the file's text.
    pub is_first: bool,
    /// Whether it ends with the file.
    pub is_last: bool,
}

/// Decodes JSON objects. A record is a line, or else a document that a [`Framer`] finds.
pub struct JsonDecoder {
    rows: JsonRows,
    /// The repairs and warnings, if the input is a table's file.
    file: Option<FileRows>,
    documents: Option<Documents>,
    keeps_bytes: bool,
    records: Records,
    line: u64,
    /// Whether the current record exceeds the limit, so that the rest of it is dropped.
    is_oversized: bool,
    /// What is malformed and not among the records, such as one that was dropped for its length.
    dropped: Vec<Malformed>,
}

struct Documents {
    framer: Framer,
    /// The start of each complete record.
    starts: Vec<Start>,
    /// Whether the input ends with the file.
    is_last: bool,
}

impl JsonDecoder {
    /// Creates a decoder of regular JSON Lines for the columns of `schema`. The next row begins on
    /// `line`.
    pub fn new(schema: &SchemaRef, line: u64) -> Self {
        Self {
            rows: JsonRows::new(schema),
            file: None,
            documents: None,
            keeps_bytes: false,
            records: Records::default(),
            line,
            is_oversized: false,
            dropped: Vec::new(),
        }
    }

    /// Creates a decoder for a part of a table's file.
    pub fn of_file(file: &JsonFile, schema: &SchemaRef, rules: ValueRules, extent: Extent) -> Self {
        let Extent { line, byte, is_first, is_last } = extent;
        let documents = (file.head.layout == JsonLayout::Documents).then(|| {
            let resumed = || Framer::resumed(line, byte, file.head.has_array);
            let framer = if is_first { Framer::new(byte) } else { resumed() };
            Documents { framer, starts: Vec::new(), is_last }
        });
        let rows = JsonRows::with_booleans(schema, file.is_posted)
            .with_nulled_misfits(rules.nulls_misfits)
            .with_inferred(rules.is_inferred);
        Self {
            rows: rows.with_required(file.required()).with_epoch_unit(file.epoch_unit),
            file: Some(FileRows::new(file, schema.fields(), rules)),
            documents,
            ..Self::new(schema, line)
        }
    }

    /// Appends to the current record, unless that exceeds the limit.
    fn extend_record(&mut self, text: &[u8]) {
        let added = text.strip_suffix(b"\n").unwrap_or(text).len();
        self.is_oversized |= self.records.current().len() + added > JSON_LINE_BYTES_MAX;
        if self.is_oversized {
            self.records.drop_current();
        } else {
            self.records.extend_current(text);
        }
    }

    /// Ends the current record, which began on `line`.
    fn end_record(&mut self, line: u64) {
        self.dropped.extend(self.oversized().map(|it| Malformed { line, ..it }));
        self.is_oversized = false;
        self.records.end_current(line);
    }

    fn end_document(&mut self, start: Start) {
        // Arrow takes a number at the end of its input to be cut off.
        if self.records.current().last().is_some_and(u8::is_ascii_digit) {
            self.extend_record(b"\n");
        }
        self.end_record(start.line);
        if let Some(documents) = &mut self.documents {
            documents.starts.resize(self.records.lines().len(), start);
        }
    }

    /// Consumes input up to the end of a record, and returns its length.
    fn push_record(&mut self, input: &[u8]) -> usize {
        if let Some(Documents { framer, .. }) = &mut self.documents {
            let (range, ended) = framer.scan(input);
            self.line = framer.line();
            self.extend_record(&input[range.clone()]);
            if let Some(start) = ended {
                self.end_document(start);
            }
            return range.end;
        }
        let end = memchr::memchr(b'\n', input);
        let taken = end.map_or(input.len(), |end| end + 1);
        self.extend_record(&input[..taken]);
        if end.is_some() {
            self.end_record(self.line);
            self.line += 1;
        }
        taken
    }

    /// Adds to the reason of a malformed record where the fault is, or which option may help.
    fn explain(&self, index: usize, record: &[u8], reason: &mut String) {
        let Some(file) = &self.file else { return };
        if let Some(documents) = &self.documents {
            let start = documents.starts[index];
            *reason = reason.replace("the line ends", "the document ends");
            if let Some(lines) = lines_before_error(record).filter(|lines| *lines > 0) {
                *reason = format!("{reason} (on line {})", start.line + lines);
            } else if start.indent.is_none() {
                *reason = format!("{reason} (in the value at byte {})", start.byte);
            }
        } else if file.repairs() && is_part_of_document(record, reason) {
            reason
                .push_str("; one object per line is expected, unless 'json.layout' is 'documents'");
        }
        if file.repairs() && std::str::from_utf8(record).is_err() {
            *reason = format!("{reason}; {ENCODING_HINT}");
        }
    }
}

/// Returns whether a malformed line looks like a part of an array or of indented JSON.
fn is_part_of_document(line: &[u8], reason: &str) -> bool {
    matches!(line.trim_ascii(), [b'[', ..] | [.., b'{' | b'[' | b','])
        || reason.starts_with("there is more than one object")
}

impl RowDecoder for JsonDecoder {
    fn push(&mut self, input: &[u8]) -> usize {
        let mut at = 0;
        while at < input.len() && !self.is_full() {
            at += self.push_record(&input[at..]);
        }
        at
    }

    fn push_shared(&mut self, input: &Bytes) -> usize {
        if self.documents.is_some() || input.len() > JSON_LINE_BYTES_MAX || self.is_full() {
            return self.push(input);
        }
        let mut at = if self.is_inside_record() { self.push_record(input) } else { 0 };
        if !self.is_full() {
            let rows = TARGET_BATCH_ROWS - self.dropped.len();
            at += self.records.share_lines(&input.slice(at..), &mut self.line, rows);
        }
        at + self.push(&input[at..])
    }

    fn keep_bytes(&mut self) {
        self.keeps_bytes = true;
    }

    fn finish(&mut self) {
        let Some(Documents { framer, is_last, .. }) = &self.documents else {
            return self.end_record(self.line);
        };
        if let Some(start) = framer.open_record() {
            self.end_document(start);
        } else if framer.is_in_array() && *is_last {
            let reason = "the file ends inside an array: it is cut off, or lacks a final ']'";
            self.dropped.push(Malformed::new(self.line, reason.to_owned()));
        }
    }

    fn is_full(&self) -> bool {
        self.records.lines().len() + self.dropped.len() >= TARGET_BATCH_ROWS
            || self.records.complete_bytes() >= TARGET_BATCH_BYTES
    }

    fn is_inside_record(&self) -> bool {
        self.is_oversized || !self.records.current().is_empty()
    }

    fn oversized(&self) -> Option<Malformed> {
        self.is_oversized.then(|| match &self.documents {
            None => Malformed::new(self.line, ExceededLimit::JsonBytes.to_string()),
            Some(Documents { framer, .. }) => Malformed::new(
                framer.open_record().map_or(self.line, |start| start.line),
                format!(
                    "the object is longer than the limit of {} MiB: write the rows as a top-level \
                     array, or one per line",
                    JSON_LINE_BYTES_MAX >> 20
                ),
            ),
        })
    }

    fn line(&self) -> u64 {
        self.line
    }

    fn memory_bytes(&self) -> usize {
        self.records.memory_bytes()
    }

    fn take(&mut self) -> Result<Decoded> {
        let (objects, lines) = (self.records.objects(), self.records.lines().to_vec());
        let DecodedObjects { rows, mut malformed, nulled } = match &mut self.file {
            Some(file) => {
                file.decode(&self.rows, &objects, self.records.texts().as_deref(), &lines)?
            }
            None => self.rows.decode(&objects)?,
        };
        for (index, reason) in &mut malformed {
            self.explain(*index, objects[*index], reason);
        }
        let bytes = objects.iter().copied().map(without_line_break);
        let mut origins = RowOrigins {
            lines,
            bytes: self.keeps_bytes.then(|| BinaryArray::from_iter_values(bytes)),
            records: None,
        };
        let nulled = nulled.into_iter().map(|(at, why)| origins.malformed(at, why)).collect();
        let mut malformed = origins.remove(malformed);
        malformed.append(&mut self.dropped);
        malformed.sort_by_key(|malformed| malformed.line);
        self.records.clear();
        if let Some(documents) = &mut self.documents {
            documents.starts.clear();
        }
        Ok(Decoded { rows, weights: None, origins, malformed, nulled })
    }

    fn take_notes(&mut self) -> InputNotes {
        self.file.as_mut().map_or_default(FileRows::take_notes)
    }

    fn has_key(&self, column: &str) -> Vec<bool> {
        self.file.as_ref().and_then(|file| file.has_key(column)).unwrap_or_default()
    }

    fn ignored_keys(&self) -> Vec<String> {
        self.file.as_ref().map_or_default(FileRows::ignored_keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{decode_all, schema};

    fn decode(content: &str, columns: &str) -> (Vec<String>, Vec<String>) {
        let mut all = Vec::new();
        for block in [1, 3, 20, 1000] {
            all.push(decode_all(JsonDecoder::new(&schema(columns), 1), content.as_bytes(), block));
        }
        assert!(all.iter().all(|found| *found == all[0]), "{all:?}");
        all.swap_remove(0)
    }

    #[test]
    fn keys_become_columns() {
        let content =
            "{\"b\":\"x\",\"a\":1,\"more\":[1,{}]}\n\n{\"a\":null}\r\n{\"a\":3,\"b\":\"é\"}";
        let (rows, malformed) = decode(content, "a BIGINT, b STRING");
        assert_eq!(rows, ["1|x", "NULL|NULL", "3|é"]);
        assert!(malformed.is_empty(), "{malformed:?}");
    }

    #[test]
    fn numbers_may_be_text() {
        let content = "{\"s\":1.50}\n{\"s\":true}\n";
        assert_eq!(decode(content, "s STRING").0, ["1.50", "true"]);
    }

    #[test]
    fn objects_and_arrays_keep_their_text() {
        let content = r#"{"s":{"b": [1.50, "\u00e9"],"a":{}}}
            {"s":[ ]}
            {"s":[01]}"#;
        let (rows, malformed) = decode(content, "s STRING");
        assert_eq!(rows, [r#"{"b": [1.50, "\u00e9"],"a":{}}"#, "[ ]"]);
        assert_eq!(malformed.len(), 1);
        assert_eq!(decode(r#"{"r":{"y":["\""],"x":1}}"#, "r ROW").0, [r#"{x: 1, y: ["\""]}"#]);
        let (_, malformed) = decode(r#"{"a":{"b":1,"c":2}}"#, "a INT");
        assert_eq!(malformed, [r#"1: field 'a': expected INT, found '{"b":1,"c":2}'"#]);
    }

    #[test]
    fn decimals_are_rounded() {
        let content = "{\"d\":1.239}\n{\"d\":\"-1.235\"}\n{\"d\":null}\n{\"d\":\"x\"}\n";
        let (rows, malformed) = decode(content, "d DECIMAL");
        assert_eq!(rows, ["1.24", "-1.24", "NULL"]);
        assert_eq!(malformed, ["4: field 'd': expected DECIMAL(10, 2), found 'x'"]);
    }

    #[test]
    fn whole_numbers_are_whole() {
        let content = "{\"a\":1.0}\n{\"a\":\"2\"}\n{\"a\":-3e2}\n{\"a\":1.5}\n{\"a\":3e9}\n";
        let (rows, malformed) = decode(content, "a INT");
        assert_eq!(rows, ["1", "2", "-300"]);
        let expected = ["4: field 'a': expected INT, found '1.5'"];
        assert_eq!(malformed[..1], expected);
        assert_eq!(malformed[1], "5: field 'a': expected INT, found '3000000000'");
    }

    #[test]
    fn numbers_within_rows_are_whole_too() {
        let content =
            "{\"r\":{\"x\":1.0,\"y\":\"a\"}}\n{\"r\":{\"x\":1.5}}\n{\"r\":{}}\n{\"r\":null}";
        let (rows, malformed) = decode(content, "r ROW");
        assert_eq!(rows, ["{x: 1, y: a}", "{x: NULL, y: NULL}", "NULL"]);
        assert_eq!(malformed, ["2: field 'r': expected BIGINT, found '1.5'"]);
    }

    #[test]
    fn the_last_of_the_same_keys_counts() {
        let content = "{\"m\":{\"a\":1,\"b\":2,\"a\":3}}\n{\"m\":null}\n{\"m\":{}}\n\
            {\"m\":{\"b\":4}}\n{\"m\":{\"a\":5,\"a\":null}}\n";
        let (rows, malformed) = decode(content, "m MAP");
        assert_eq!(rows, ["{b: 2, a: 3}", "NULL", "{}", "{b: 4}", "{a: NULL}"]);
        assert!(malformed.is_empty(), "{malformed:?}");
    }

    #[test]
    fn bytes_are_base64() {
        let content = "{\"b\":\"AAH/\"}\n{\"b\":\"\"}\n{\"b\":null}\n{\"b\":\"A\"}\n";
        let (rows, malformed) = decode(content, "b BYTES");
        assert_eq!(rows, ["0001ff", "", "NULL"]);
        assert_eq!(malformed, ["4: field 'b': expected base64, found 'A'"]);
    }

    #[test]
    fn complaints_have_sqls_words() {
        let content = "{\"t\":\"noon\"}\n{\"t\":[]}\n{\"t\":x}\n[]\n{\"t\":{\"a\":1}";
        let (_, malformed) = decode(content, "t TIMESTAMP");
        let expected = [
            "1: field 't': expected TIMESTAMP(3), found \"noon\"",
            "2: field 't': expected a single value, found []",
            "3: unexpected 'x' in value",
            "4: expected an object, found []",
            "5: the line ends inside object",
        ];
        assert_eq!(malformed, expected);
    }

    #[test]
    fn rows_within_rows_are_narrowed() {
        let content = "{\"r\":{\"x\":1,\"y\":\"a\",\"z\":true}}\n{\"r\":null}\n";
        assert_eq!(decode(content, "r ROW").0, ["{x: 1, y: a}", "NULL"]);
        assert_eq!(decode(content, "r ROWY").0, ["{y: a}", "NULL"]);
    }

    #[test]
    fn times_are_text_in_either_spelling() {
        let content = "{\"t\":\"2001-01-01 00:00:00.5\"}\n{\"t\":\"2001-01-01T00:00:00Z\"}\n";
        let (rows, _) = decode(content, "t TIMESTAMP");
        assert_eq!(rows, ["2001-01-01T00:00:00.500", "2001-01-01T00:00:00"]);
    }

    #[test]
    fn malformed_rows_are_told_with_their_lines() {
        let content =
            "{\"a\":1}\n\n{\"a\":\n{\"a\":\"x\"}\n{\"a\":4}{\"a\":5}\n7\n{\"a\":8}\n{\"a\"";
        let (rows, malformed) = decode(content, "a INT");
        assert_eq!(rows, ["1", "8"]);
        let lines = malformed.iter().map(|row| row.split_once(':').unwrap().0).collect::<Vec<_>>();
        assert_eq!(lines, ["3", "4", "5", "6", "8"], "{malformed:?}");
        assert_eq!(malformed[0], "3: the line ends inside value");
        assert_eq!(malformed[1], "4: field 'a': expected INT, found 'x'");
        assert_eq!(malformed[2], "5: there is more than one object");
    }

    #[test]
    fn rows_are_counted_where_no_column_is_wanted() {
        let (rows, malformed) = decode("{\"a\":1}\n{}\nx\n", "");
        assert_eq!((rows.len(), malformed.len()), (2, 1));
    }

    #[test]
    fn deep_nesting_is_malformed_and_does_not_overflow_the_stack() {
        let nested = |depth| format!("{{\"a\":{}{}}}\n", "[".repeat(depth), "]".repeat(depth));
        let content = [nested(999), nested(200_000), "{\"a\":3}".to_owned()].concat();
        let decoder = JsonDecoder::new(&schema("a INT"), 1);
        let (rows, malformed) = decode_all(decoder, content.as_bytes(), 1 << 16);
        assert_eq!(rows, ["3"]);
        assert!(malformed[0].starts_with("1: field 'a': expected"), "{malformed:?}");
        assert!(malformed[0].len() < 1000, "{malformed:?}");
        let expected = "2: arrays and objects are nested deeper than the limit of 1000 levels";
        assert_eq!(malformed[1..], [expected]);
    }

    #[test]
    fn a_value_does_not_span_lines() {
        let (rows, malformed) = decode("{\"a\":\n1}{\"a\":2}\n{\"a\":3}\n", "a INT");
        assert_eq!((rows, malformed.len()), (vec!["3".to_owned()], 2));
        let lines = |bracket: &str| (bracket.repeat(900) + "\n").repeat(200);
        let content = format!("{{\"a\":\n{}{}}}\n", lines("["), lines("]"));
        let decoder = JsonDecoder::new(&schema("a INT"), 1);
        let (rows, malformed) = decode_all(decoder, content.as_bytes(), 1 << 16);
        assert_eq!((rows.len(), malformed.len()), (0, 402));
    }

    #[test]
    fn a_line_past_the_limit_is_not_kept() {
        let mut decoder = JsonDecoder::new(&schema("a INT"), 1);
        decoder.push(b"{\"a\":1}\n");
        let block = vec![b'x'; JSON_LINE_BYTES_MAX / 8];
        for blocks in 1..=40 {
            assert_eq!(decoder.push(&block), block.len());
            assert_eq!(decoder.oversized().map(|it| it.line), (blocks > 8).then_some(2));
        }
        assert!(decoder.memory_bytes() < JSON_LINE_BYTES_MAX + 1024);
        let (rows, malformed) = decode_all(decoder, b"\n{\"a\":3}\n", 100);
        assert_eq!(rows, ["1", "3"]);
        assert_eq!(malformed, [format!("2: {}", ExceededLimit::JsonBytes)]);
    }
}
