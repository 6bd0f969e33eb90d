//! Decodes JSON Lines into columns.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, RecordBatch, RecordBatchOptions,
    StringViewArray, StructArray,
};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::json::ReaderBuilder;
use arrow::json::reader::Decoder;

use super::flat;
use super::nested_text::quote_nested;
use super::null_fields::with_nulls;
use super::values::bytes_of;
use crate::batch::map_entries::{has_maps, last_entries};
use crate::batch::{TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};
use crate::format::field::{parse_column, type_name};
use crate::format::limits::{ExceededLimit, JSON_LINE_BYTES_MAX, is_nested_too_deeply, shortened};
use crate::format::{Decoded, Malformed, RowDecoder, ValueRules};
use crate::wording::{tidy, with_sql_types};
use crate::{Error, Result};

/// Decodes a file with one JSON object per line. Unknown keys are ignored, and missing keys are
/// NULL. Any other value than a string keeps its text in a string column.
pub(crate) struct JsonDecoder {
    schema: SchemaRef,
    /// The schema that Arrow decodes. Decimals, integers and bytes are strings in it, so that
    /// decimals can be rounded, fractional integers rejected and base64 decoded afterwards. An
    /// empty schema gets a placeholder column, so that rows are still validated and counted.
    decoded: SchemaRef,
    has_maps: bool,
    /// Whether a value that does not fit its type is read as NULL.
    nulls_misfits: bool,
    lines: Vec<u8>,
    /// Where each complete line ends, and its number.
    ends: Vec<(usize, u64)>,
    line: u64,
    /// Whether the current line exceeds the limit, so that the rest of it is dropped.
    is_oversized: bool,
    /// The complete lines that were dropped for their length.
    dropped: Vec<Malformed>,
}

impl JsonDecoder {
    /// Creates a decoder for the columns of `schema`. The next row begins on `line`.
    pub(crate) fn new(schema: &SchemaRef, line: u64) -> Self {
        let decoded = if schema.fields().is_empty() {
            Arc::new(Schema::new(vec![Field::new("", DataType::Boolean, true)]))
        } else {
            Arc::new(Schema::new(schema.fields().iter().map(decoded_field).collect::<Vec<_>>()))
        };
        Self {
            schema: Arc::clone(schema),
            decoded,
            has_maps: has_maps(schema),
            nulls_misfits: false,
            lines: Vec::new(),
            ends: Vec::new(),
            line,
            is_oversized: false,
            dropped: Vec::new(),
        }
    }

    /// Replaces the default rules for values.
    pub(crate) fn with_rules(self, rules: ValueRules) -> Self {
        Self { nulls_misfits: rules.nulls_misfits, ..self }
    }

    /// Returns the size of the complete lines, which is where the current line begins.
    fn complete_bytes(&self) -> usize {
        self.ends.last().map_or(0, |(end, _)| *end)
    }

    /// Appends to the current line, unless that exceeds the limit.
    fn extend_line(&mut self, text: &[u8]) {
        let begin = self.complete_bytes();
        let added = text.strip_suffix(b"\n").unwrap_or(text).len();
        self.is_oversized |= self.lines.len() - begin + added > JSON_LINE_BYTES_MAX;
        if self.is_oversized {
            self.lines.truncate(begin);
            return;
        }
        if self.lines.len() - begin > JSON_LINE_BYTES_MAX / 8 {
            // Doubling the buffer would take twice the limit, and copy it several times.
            self.lines.reserve_exact(begin + JSON_LINE_BYTES_MAX + 1 - self.lines.len());
        }
        self.lines.extend_from_slice(text);
    }

    /// Ends the current line. A blank line is not a row.
    fn end_line(&mut self) {
        self.dropped.extend(self.oversized());
        self.is_oversized = false;
        let begin = self.complete_bytes();
        if self.lines[begin..].iter().all(u8::is_ascii_whitespace) {
            self.lines.truncate(begin);
        } else {
            self.ends.push((self.lines.len(), self.line));
        }
    }

    fn decode(&self, lines: &[u8], count: usize) -> Result<RecordBatch, ArrowError> {
        self.decode_with_arrow(lines, count).or_else(|error| {
            let quoted = quote_nested(lines, self.decoded.fields()).ok_or(error)?;
            self.decode_with_arrow(&quoted, count)
        })
    }

    fn decode_with_arrow(&self, lines: &[u8], count: usize) -> Result<RecordBatch, ArrowError> {
        let mut decoder = ReaderBuilder::new(Arc::clone(&self.decoded))
            .with_batch_size(count.max(1))
            .with_coerce_primitive(true)
            .build_decoder()?;
        let taken = tokenize(&mut decoder, lines)?;
        let rows = match decoder.flush()? {
            Some(rows) => rows,
            None => RecordBatch::new_empty(Arc::clone(&self.decoded)),
        };
        if taken < lines.len() && !lines[taken..].iter().all(u8::is_ascii_whitespace) {
            return Err(ArrowError::JsonError("there is more than one object".to_owned()));
        }
        if rows.num_rows() < count {
            return Err(ArrowError::JsonError("there is no object".to_owned()));
        }
        self.with_last_entries(self.with_numbers(rows)?)
    }

    /// Parses the numbers that have been decoded as strings.
    fn with_numbers(&self, rows: RecordBatch) -> Result<RecordBatch, ArrowError> {
        if !self.schema.fields().iter().any(is_text_first) {
            return Ok(rows);
        }
        let column = |(column, field): (&ArrayRef, &FieldRef)| parse_numbers(column, field);
        let columns = rows.columns().iter().zip(self.schema.fields()).map(column);
        RecordBatch::try_new(Arc::clone(&self.schema), columns.collect::<Result<_, _>>()?)
    }

    /// Keeps only the last entry for each duplicate map key.
    fn with_last_entries(&self, rows: RecordBatch) -> Result<RecordBatch, ArrowError> {
        if !self.has_maps {
            return Ok(rows);
        }
        let columns = rows.columns().iter().map(last_entries).collect::<Result<_, _>>()?;
        RecordBatch::try_new(rows.schema(), columns)
    }

    /// Decodes line by line to find the malformed ones, then decodes the valid lines together.
    fn sort_out(&self) -> Result<Decoded, ArrowError> {
        let (mut sound, mut count) = (Vec::with_capacity(self.lines.len()), 0);
        let (mut malformed, mut nulled) = (Vec::new(), Vec::new());
        let mut begin = 0;
        for (end, line) in &self.ends {
            let text = &self.lines[begin..*end];
            begin = *end;
            let Err(error) = self.decode(text, 1) else {
                sound.extend_from_slice(text);
                count += 1;
                continue;
            };
            let record = Malformed { line: *line, reason: reason(error) };
            let repaired = self.nulls_misfits.then(|| with_nulls(text, self.schema.fields(), fits));
            if let Some(text) = repaired.flatten().filter(|text| self.decode(text, 1).is_ok()) {
                sound.extend(text);
                count += 1;
                nulled.push(record);
            } else {
                malformed.push(record);
            }
        }
        Ok(Decoded { rows: self.decode(&sound, count)?, malformed, nulled })
    }

    fn without_placeholder(&self, rows: RecordBatch) -> Result<RecordBatch> {
        if !self.schema.fields().is_empty() {
            return Ok(rows);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), Vec::new(), &options)
            .map_err(failed)
    }
}

/// Returns whether a JSON value can be read as a type.
fn fits(value: &str, data_type: &DataType) -> bool {
    let schema = Arc::new(Schema::new(vec![Field::new("v", data_type.clone(), true)]));
    JsonDecoder::new(&schema, 1).decode(format!("{{\"v\":{value}}}").as_bytes(), 1).is_ok()
}

/// Feeds lines to Arrow's decoder and returns the bytes consumed. They are fed one by one, so that
/// no value can span lines and evade the nesting limit.
fn tokenize(decoder: &mut Decoder, lines: &[u8]) -> Result<usize, ArrowError> {
    let (mut taken, mut count) = (0, 0);
    while taken < lines.len() {
        if decoder.has_partial_record() || decoder.len() != count {
            return Err(ArrowError::JsonError("a line is not one object".to_owned()));
        }
        let rest = &lines[taken..];
        let line = memchr::memchr(b'\n', rest).map_or(rest, |end| &rest[..=end]);
        if is_nested_too_deeply(line) {
            return Err(ArrowError::JsonError(ExceededLimit::JsonDepth.to_string()));
        }
        let decoded = decoder.decode(line)?;
        (taken, count) = (taken + decoded, count + 1);
        if decoded < line.len() {
            break;
        }
    }
    Ok(taken)
}

/// Returns whether a column is, or contains, numbers that are decoded as strings.
fn is_text_first(field: &FieldRef) -> bool {
    decoded_type(field.data_type()) != *field.data_type()
}

fn decoded_field(field: &FieldRef) -> FieldRef {
    Arc::new(field.as_ref().clone().with_data_type(decoded_type(field.data_type())))
}

fn decoded_type(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(decoded_field).collect()),
        DataType::List(item) => DataType::List(decoded_field(item)),
        DataType::Map(entries, sorted) => DataType::Map(decoded_field(entries), *sorted),
        number if number.is_integer() => DataType::Utf8View,
        DataType::Decimal128(..) | DataType::Binary => DataType::Utf8View,
        other => other.clone(),
    }
}

fn parse_numbers(decoded: &ArrayRef, field: &FieldRef) -> Result<ArrayRef, ArrowError> {
    Ok(match field.data_type() {
        _ if !is_text_first(field) => Arc::clone(decoded),
        DataType::Struct(fields) => Arc::new(parse_struct(decoded.as_struct(), fields, field)?),
        DataType::List(item) => {
            let list = decoded.as_list::<i32>();
            let values = parse_numbers(list.values(), &named_as(item, field))?;
            let (offsets, nulls) = (list.offsets().clone(), list.nulls().cloned());
            Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls)?)
        }
        DataType::Map(entries, sorted) => {
            let map = decoded.as_map();
            let DataType::Struct(fields) = entries.data_type() else {
                return Err(ArrowError::SchemaError("map entries must be structs".to_owned()));
            };
            let values = parse_struct(map.entries(), fields, field)?;
            let (offsets, nulls) = (map.offsets().clone(), map.nulls().cloned());
            Arc::new(MapArray::try_new(Arc::clone(entries), offsets, values, nulls, *sorted)?)
        }
        _ => parse_texts(decoded.as_string_view(), field)?,
    })
}

fn parse_struct(
    rows: &StructArray,
    fields: &Fields,
    of: &FieldRef,
) -> Result<StructArray, ArrowError> {
    let column = |(column, field)| parse_numbers(column, &named_as(field, of));
    let columns = rows.columns().iter().zip(fields).map(column).collect::<Result<Vec<_>, _>>()?;
    StructArray::try_new(fields.clone(), columns, rows.nulls().cloned())
}

/// Gives a nested field the name of its column, which is the name that errors report.
fn named_as(part: &FieldRef, of: &FieldRef) -> FieldRef {
    Arc::new(part.as_ref().clone().with_name(of.name()))
}

fn parse_texts(texts: &StringViewArray, field: &FieldRef) -> Result<ArrayRef, ArrowError> {
    if *field.data_type() == DataType::Binary {
        let wrong = |text| format!("field '{}': expected base64, found '{text}'", field.name());
        return bytes_of(texts).map_err(|text| ArrowError::JsonError(wrong(text)));
    }
    let whole = field.data_type().is_integer().then(|| without_points(texts));
    let texts = whole.as_ref().unwrap_or(texts);
    let mut misfit = None;
    let parsed = parse_column(field.data_type(), texts.iter(), &mut |_, text: &str| {
        misfit.get_or_insert_with(|| text.to_owned());
    });
    let expected = type_name(field.data_type()).unwrap_or_default();
    match (parsed, misfit) {
        (Some(parsed), None) => Ok(parsed),
        (_, misfit) => Err(ArrowError::JsonError(format!(
            "field '{}': expected {expected}, found '{}'",
            field.name(),
            misfit.unwrap_or_default()
        ))),
    }
}

/// Rewrites integers such as `1.0` and `1e3` without a point or exponent.
fn without_points(texts: &StringViewArray) -> StringViewArray {
    let has_point = |text: &str| text.bytes().any(|byte| matches!(byte, b'.' | b'e' | b'E'));
    if !texts.iter().flatten().any(has_point) {
        return texts.clone();
    }
    let whole = |text: &str| {
        // Above 2^53 a DOUBLE cannot represent every integer.
        let number = text.parse::<f64>().ok().filter(|number| number.abs() <= 2_f64.powi(53))?;
        (number.fract() == 0.0).then(|| (number as i64).to_string())
    };
    texts
        .iter()
        .map(|text| {
            let text = text?;
            let number = if has_point(text) { whole(text) } else { None };
            Some(number.map_or(Cow::Borrowed(text), Cow::Owned))
        })
        .collect()
}

fn reason(error: ArrowError) -> String {
    match error {
        ArrowError::JsonError(reason) => in_our_words(&shortened(&reason)),
        other => in_our_words(&shortened(&other.to_string())),
    }
}

fn in_our_words(reason: &str) -> String {
    let field = |rest: &'_ str| {
        let (name, rest) = rest.split_once("': ")?;
        Some(format!("field '{name}': {}", in_our_words(rest)))
    };
    let value = |rest: &'_ str| {
        let (value, data_type) = rest.split_once(" as ")?;
        let data_type = data_type.split(": ").next().unwrap_or(data_type);
        Some(format!("expected {}, found {value}", with_sql_types(data_type)))
    };
    let kind = |rest: &'_ str| {
        let (expected, found) = rest.split_once(" got ")?;
        let expected = match expected {
            "{" => "an object",
            "[" => "an array",
            "primitive" => "a single value",
            other => return Some(format!("expected {}, found {found}", other.to_uppercase())),
        };
        Some(format!("expected {expected}, found {found}"))
    };
    let character = |rest: &'_ str| {
        let (found, what) = rest.split_once(" whilst parsing ")?;
        Some(format!("unexpected {found} in {what}"))
    };
    let end = |what: &'_ str| Some(format!("the line ends inside {what}"));
    let strip = |prefix| reason.strip_prefix(prefix);
    strip("whilst decoding field '")
        .and_then(field)
        .or_else(|| strip("failed to parse ").and_then(value))
        .or_else(|| strip("expected ").and_then(kind))
        .or_else(|| strip("Encountered unexpected ").and_then(character))
        .or_else(|| strip("Truncated record whilst reading ").and_then(end))
        .unwrap_or_else(|| tidy(reason))
}

fn failed(error: ArrowError) -> Error {
    Error::compute("read rows of a json file", error)
}

impl RowDecoder for JsonDecoder {
    fn push(&mut self, input: &[u8]) -> usize {
        let mut at = 0;
        while at < input.len() && !self.is_full() {
            let rest = &input[at..];
            let end = memchr::memchr(b'\n', rest);
            let taken = end.map_or(rest.len(), |end| end + 1);
            self.extend_line(&rest[..taken]);
            at += taken;
            if end.is_some() {
                self.end_line();
                self.line += 1;
            }
        }
        at
    }

    fn finish(&mut self) {
        self.end_line();
    }

    fn is_full(&self) -> bool {
        self.ends.len() + self.dropped.len() >= TARGET_BATCH_ROWS
            || self.complete_bytes() >= TARGET_BATCH_BYTES
    }

    fn is_inside_record(&self) -> bool {
        self.is_oversized || self.lines.len() > self.complete_bytes()
    }

    fn oversized(&self) -> Option<Malformed> {
        let reason = self.is_oversized.then(|| ExceededLimit::JsonBytes.to_string())?;
        Some(Malformed { line: self.line, reason })
    }

    fn line(&self) -> u64 {
        self.line
    }

    fn memory_bytes(&self) -> usize {
        self.lines.capacity() + self.ends.capacity() * size_of::<(usize, u64)>()
    }

    fn take(&mut self) -> Result<Decoded> {
        let flat = flat::decode(&self.schema, &self.lines, self.ends.iter().map(|(end, _)| *end));
        let Decoded { rows, mut malformed, nulled } =
            match flat.map_or_else(|| self.decode(&self.lines, self.ends.len()), Ok) {
                Ok(rows) => Decoded { rows, malformed: Vec::new(), nulled: Vec::new() },
                Err(_) => self.sort_out().map_err(failed)?,
            };
        malformed.append(&mut self.dropped);
        malformed.sort_by_key(|malformed| malformed.line);
        self.lines.clear();
        self.ends.clear();
        Ok(Decoded { rows: self.without_placeholder(rows)?, malformed, nulled })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::testing::{decode_all, schema};

    fn decode(content: &str, columns: &str) -> (Vec<String>, Vec<String>) {
        let mut all = Vec::new();
        for block in [1, 3, 1000] {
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
    fn what_is_read_in_one_pass_is_what_arrow_reads() {
        let values = r#"1|-0|007|1.|-.5|1e3|1.005|-|1e999|99999999999999999999|true|null|nul|""|"7"|" é"|"a\"b"|"\x"|"\ud800"|"1969-12-31 23:59:59.9999"|"2001-02-03T04:05:06+01:00"|" 2001-02-03"|[]|[1,{"a":"}"}]|[1,]|{"a"}"#;
        let lines = [
            "{\"a\":$}",
            " { \"x\" : $ , \"a\" : null }\r\n",
            "{\"a\":1,\"a\":$}",
            "{\"a\":$",
            "{\"a\":$}{}",
            "$",
        ];
        let mut read = 0;
        for kind in ["int", "float", "text", "bool", "ts", "dec"] {
            let schema = crate::operator::testing::schema(&format!("a:{kind}"));
            for line in
                values.split('|').flat_map(|value| lines.map(|line| line.replace('$', value)))
            {
                if let Some(rows) = flat::decode(&schema, line.as_bytes(), [line.len()].into_iter())
                {
                    assert_eq!(
                        Some(rows),
                        JsonDecoder::new(&schema, 1).decode(line.as_bytes(), 1).ok(),
                        "{kind} {line}"
                    );
                    read += 1;
                }
            }
        }
        assert!(read > 150, "{read}");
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
