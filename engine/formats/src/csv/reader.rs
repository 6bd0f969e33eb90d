//! Decodes CSV into columns.
//!
//! Records are split into fields first. Only the requested columns are parsed, one column at a
//! time, directly from the buffer.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use rainstorm_core::batch::{TARGET_BATCH_BYTES, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::wording::{shortened, type_sql};
use rainstorm_core::{Error, Result};

use super::nested::{Elements, is_flat, is_scalar};
use super::records::{KeptInput, Records};
use super::values::{advice, parse_scalars, refuse_changed};
use crate::field::{check_type, type_name};
use crate::{
    CsvStyle, Decoded, ENCODING_HINT, Malformed, RowDecoder, RowOrigins, SAMPLE_HINT, ValueRules,
};

/// Decodes the records of a CSV file after its header.
pub struct CsvDecoder {
    records: Records,
    schema: SchemaRef,
    /// The field index of each requested column.
    places: Vec<usize>,
    /// The number of fields of a record.
    width: usize,
    /// The number of fields of a record that was written before columns were added.
    width_min: usize,
    null_literal: String,
    rules: ValueRules,
    malformed: Vec<Malformed>,
    /// The size of the input that `malformed` keeps.
    malformed_bytes: usize,
    nulled: Vec<Malformed>,
}

impl CsvDecoder {
    /// Creates a decoder for the columns of `schema`, which are looked up in `names`. The next
    /// record begins on `line`.
    pub(crate) fn new(
        style: &CsvStyle,
        names: &[String],
        schema: &SchemaRef,
        line: u64,
    ) -> Result<Self> {
        Self::with_added_columns(style, names, schema, line, &[])
    }

    /// Like [`new`](Self::new), but the `added` columns are NULL if `names` lacks them.
    pub fn with_added_columns(
        style: &CsvStyle,
        names: &[String],
        schema: &SchemaRef,
        line: u64,
        added: &[String],
    ) -> Result<Self> {
        let place = |field: &Arc<Field>| {
            if !is_flat(field.data_type()) && !is_scalar(field.data_type()) {
                check_type("csv", field)?;
            }
            let mut places = (0..names.len()).filter(|place| names[*place] == *field.name());
            let lacking = || added.contains(field.name()).then_some(names.len());
            let place = places.next().or_else(lacking).ok_or_else(|| {
                let names = shortened(&names.join(", "));
                Error::Invalid(format!("there is no column '{}' among {names}", field.name()))
            })?;
            if places.next().is_some() {
                let name = field.name();
                return Err(Error::Invalid(format!("the header names column '{name}' twice")));
            }
            Ok(place)
        };
        let mut records = Records::new(style);
        records.line = line;
        records.has_empty = names.len() == 1;
        Ok(Self {
            records,
            places: schema.fields().iter().map(place).collect::<Result<_>>()?,
            schema: Arc::clone(schema),
            width: names.len(),
            width_min: names.len(),
            null_literal: style.null_literal.clone(),
            rules: ValueRules::default(),
            malformed: Vec::new(),
            malformed_bytes: 0,
            nulled: Vec::new(),
        })
    }

    /// Replaces the default rules for values.
    pub fn with_rules(mut self, rules: ValueRules) -> Self {
        self.records.syntax = rules.syntax;
        Self { rules, ..self }
    }

    /// Accepts records with only the first `width` fields, and reads the others as NULL.
    pub fn with_width_min(self, width: usize) -> Self {
        Self { width_min: width, ..self }
    }

    /// Reads an empty line as a record of one field.
    pub fn with_empty_records(mut self) -> Self {
        self.records.has_empty = true;
        self
    }

    /// Consumes a text that ends its last record, even if the batch is full. It begins on `line`.
    pub(super) fn push_whole(&mut self, mut text: &[u8], line: u64) {
        (self.records.line, self.records.after_return) = (line, false);
        while !text.is_empty() {
            text = &text[self.push_record(text)..];
        }
        self.finish();
    }

    /// Consumes input up to the end of the next record at most.
    fn push_record(&mut self, input: &[u8]) -> usize {
        let count = self.records.count();
        let taken = self.records.push(input, count + 1);
        if self.records.count() > count {
            self.check_record();
        }
        taken
    }

    /// Rejects the last record if it has the wrong number of fields or invalid quoting.
    fn check_record(&mut self) {
        let Some(&width) = self.records.widths.last() else { return };
        let flaw = self.records.flaw.take();
        if flaw.is_none() && width < self.width {
            if self.rules.repairs && !self.records.has_empty && self.records.is_last_blank() {
                self.records.pop();
                return;
            }
            if width >= self.width_min {
                self.records.pad(self.width);
                return;
            }
        }
        let is_padded = self.rules.nulls_misfits && width < self.width && flaw.is_none();
        let flaw = flaw.or_else(|| {
            (width != self.width).then(|| format!("expected {} fields, found {width}", self.width))
        });
        let Some(reason) = flaw else { return };
        let line = self.records.lines[self.records.count() - 1];
        if is_padded {
            self.records.pad(self.width);
            self.nulled.push(Malformed::new(line, reason));
        } else {
            let bytes = self.records.pop();
            self.malformed_bytes += bytes.as_ref().map_or(0, Vec::len);
            self.malformed.push(Malformed { line, reason, bytes });
        }
    }

    /// Parses a column, and adds the rows with an invalid field to `misfits`.
    fn parse(
        &self,
        text: Option<&str>,
        column: usize,
        misfits: &mut Vec<(usize, String)>,
    ) -> Result<ArrayRef> {
        let (records, place) = (&self.records, self.places[column]);
        let field = self.schema.field(column);
        let mut misfit = |row: usize, reason: String, advice: Option<String>| {
            let (name, reason) = (field.name(), shortened(&reason));
            let advice = advice.map_or_default(|advice| format!("; {advice}"));
            misfits.push((row, format!("field {} '{name}': {reason}{advice}", place + 1)));
        };
        // Quoting affects only strings: a quoted number is a number, and a quoted null literal is
        // NULL.
        let can_be_empty = matches!(field.data_type(), DataType::List(_) | DataType::Binary)
            || field.data_type().is_string();
        let mut values = Vec::with_capacity(records.count());
        for row in 0..records.count() {
            let index = row * self.width + place;
            let value = match text {
                _ if place >= records.widths[row] => {
                    values.push(None);
                    continue;
                }
                Some(text) => text.get(records.range(index)),
                None => std::str::from_utf8(&records.data[records.range(index)]).ok(),
            };
            if value.is_none() {
                let reason = format!("'{}' is not UTF-8", records.lossy(index));
                misfit(row, reason, self.rules.repairs.then(|| ENCODING_HINT.to_owned()));
            }
            let is_text = can_be_empty
                && (records.fields[index].quoted
                    || (!self.rules.empty_is_null && value == Some("")));
            let value = value.filter(|value| is_text || *value != self.null_literal);
            if value.is_none() && !field.is_nullable() {
                misfit(row, "it is null, but the column is NOT NULL".to_owned(), None);
            }
            values.push(value);
        }
        let data_type = field.data_type();
        let type_name = type_name(data_type).unwrap_or_else(|| type_sql(data_type));
        let mut wrong = |row: usize, text: &str| {
            let reason = format!("expected {type_name}, found '{text}'");
            misfit(row, reason, self.advice(data_type, text));
        };
        if self.rules.is_inferred {
            refuse_changed(data_type, &mut values, self.rules, &mut wrong);
        }
        let parsed = match Elements::new(self.rules, &self.null_literal) {
            Some(elements) if data_type.is_nested() => {
                elements.parse(data_type, &values, &mut wrong)
            }
            _ => parse_scalars(data_type, &values, self.rules, &mut wrong),
        };
        parsed.ok_or_else(|| {
            Error::Internal(format!("column '{}' has a type that csv cannot hold", field.name()))
        })
    }

    /// Returns what may help with an invalid field.
    fn advice(&self, data_type: &DataType, text: &str) -> Option<String> {
        let of_value = advice(data_type, text, self.rules).filter(|_| self.rules.repairs);
        let of_table = self.rules.is_inferred.then(|| SAMPLE_HINT.to_owned());
        of_value.into_iter().chain(of_table).reduce(|one, other| format!("{one}; {other}"))
    }

    /// Keeps the misfits whose rows have NULL in a column that is NOT NULL, and notes the others.
    fn keep_required(&mut self, columns: &[ArrayRef], misfits: &mut Vec<(usize, String)>) {
        let mut refused = vec![false; self.records.count()];
        for (field, column) in self.schema.fields().iter().zip(columns) {
            for row in (0..column.len()).filter(|row| !field.is_nullable() && column.is_null(*row))
            {
                refused[row] = true;
                misfits.push((row, format!("column '{}' is NOT NULL", field.name())));
            }
        }
        let lines = &self.records.lines;
        let nulled = misfits.extract_if(.., |(row, _)| !refused[*row]);
        self.nulled.extend(nulled.map(|(row, reason)| Malformed::new(lines[row], reason)));
    }

    /// Parses all columns and drops the malformed rows.
    fn decode(&mut self, origins: &mut RowOrigins) -> Result<RecordBatch> {
        let failed = |error| Error::compute("read rows of a csv file", error);
        let text = std::str::from_utf8(&self.records.data).ok();
        let mut misfits = Vec::new();
        let columns = (0..self.places.len()).map(|column| self.parse(text, column, &mut misfits));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        if self.rules.nulls_misfits {
            self.keep_required(&columns, &mut misfits);
        }
        let count = self.records.count();
        let schema = Arc::clone(&self.schema);
        if misfits.is_empty() {
            return record_batch(schema, columns, count).map_err(failed);
        }
        misfits.sort_by_key(|(row, _)| *row);
        misfits.dedup_by_key(|(row, _)| *row);
        let mut sound = vec![true; self.records.count()];
        for (row, _) in &misfits {
            sound[*row] = false;
        }
        self.malformed.extend(origins.remove(misfits));
        self.malformed.sort_by_key(|malformed| malformed.line);
        let nullable =
            schema.fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
        let nullable = Arc::new(Schema::new(nullable.collect::<Vec<_>>()));
        let rows = record_batch(nullable, columns, count)
            .and_then(|rows| filter_record_batch(&rows, &BooleanArray::from(sound)))
            .map_err(failed)?;
        record_batch(schema, rows.columns().to_vec(), rows.num_rows()).map_err(failed)
    }
}

impl RowDecoder for CsvDecoder {
    fn push(&mut self, input: &[u8]) -> usize {
        let mut at = 0;
        while at < input.len() && !self.is_full() {
            at += self.push_record(&input[at..]);
        }
        at
    }

    fn keep_bytes(&mut self) {
        self.records.input = Some(KeptInput::default());
    }

    fn finish(&mut self) {
        let count = self.records.count();
        self.records.finish();
        if self.records.count() > count {
            self.check_record();
        }
    }

    fn is_full(&self) -> bool {
        let count = self.records.count() + self.malformed.len();
        let bytes = self.records.complete_bytes() + self.malformed_bytes;
        let is_full = count >= TARGET_BATCH_ROWS || bytes >= TARGET_BATCH_BYTES;
        is_full && !self.records.after_return
    }

    fn line(&self) -> u64 {
        self.records.line
    }

    fn is_inside_record(&self) -> bool {
        !self.records.is_outside()
    }

    fn oversized(&self) -> Option<Malformed> {
        let excess = self.records.excess.filter(|_| self.is_inside_record())?;
        Some(Malformed::new(*self.records.lines.last()?, excess.to_string()))
    }

    fn memory_bytes(&self) -> usize {
        self.records.memory_bytes()
    }

    fn take(&mut self) -> Result<Decoded> {
        let bytes = self.records.input.as_ref().map(KeptInput::records);
        let mut origins = RowOrigins { lines: self.records.lines.clone(), bytes, records: None };
        let rows = self.decode(&mut origins)?;
        self.malformed_bytes = 0;
        self.records.clear();
        let nulled = std::mem::take(&mut self.nulled);
        let malformed = std::mem::take(&mut self.malformed);
        Ok(Decoded { rows, weights: None, origins, malformed, nulled })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{STYLE, decode_all, schema};

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn decode(content: &str, columns: &str) -> (Vec<String>, Vec<String>) {
        decode_styled(STYLE, content, columns)
    }

    fn decode_styled(style: &CsvStyle, content: &str, columns: &str) -> (Vec<String>, Vec<String>) {
        let mut all = Vec::new();
        for block in [1, 3, 1000] {
            let decoder = CsvDecoder::new(style, &names(&["a", "b", "c"]), &schema(columns), 1);
            all.push(decode_all(decoder.unwrap(), content.as_bytes(), block));
        }
        assert!(all.iter().all(|found| *found == all[0]), "{all:?}");
        all.swap_remove(0)
    }

    #[test]
    fn wanted_columns_are_found_by_name() {
        let (rows, malformed) =
            decode("1,x,2.5\n2,,-1\r\n\n3,\"y, \"\"z\"\"\",0", "c DOUBLE, b STRING");
        assert_eq!(rows, ["2.5|x", "-1.0|NULL", "0.0|y, \"z\""]);
        assert!(malformed.is_empty(), "{malformed:?}");
    }

    #[test]
    fn text_in_quotes_is_never_null() {
        let (rows, malformed) =
            decode("1,\"\",2\n2,,\"\"\n\"\",\"x\"\"\",1\n", "b STRING, c DOUBLE");
        assert_eq!(rows, ["|2.0", "NULL|NULL", "x\"|1.0"]);
        assert!(malformed.is_empty(), "{malformed:?}");
    }

    #[test]
    fn an_empty_line_is_a_row_of_a_single_column() {
        for (content, block) in [("\nx\n\n\"\"\n", 1), ("\r\nx\r\n\r\n\"\"\r\n", 3)] {
            let decoder = CsvDecoder::new(STYLE, &names(&["a"]), &schema("a STRING"), 1).unwrap();
            let (rows, malformed) = decode_all(decoder, content.as_bytes(), block);
            assert_eq!(rows, ["NULL", "x", "NULL", ""]);
            assert!(malformed.is_empty(), "{malformed:?}");
        }
    }

    #[test]
    fn rows_are_counted_where_no_column_is_wanted() {
        let (rows, _) = decode("1,x,2\n3,4,5\n", "");
        assert_eq!(rows, ["", ""]);
    }

    #[test]
    fn malformed_rows_are_told_with_their_lines() {
        let content = "1,x,2\n3,4\n\n\"a\nb\",y,3\nfive,y,3\n6,y,3,4\n7,y,oops\n8,z,9\n";
        let (rows, malformed) = decode(content, "a INT, c DOUBLE");
        assert_eq!(rows, ["1|2.0", "8|9.0"]);
        assert_eq!(
            malformed,
            [
                "2: expected 3 fields, found 2",
                "4: field 1 'a': expected INT, found 'a\nb'",
                "6: field 1 'a': expected INT, found 'five'",
                "7: expected 3 fields, found 4",
                "8: field 3 'c': expected DOUBLE, found 'oops'",
            ]
        );
    }

    #[test]
    fn quotes_are_closed_and_end_their_field() {
        let (rows, malformed) = decode("1,\"x\"y,2\n2,\"x\"\"\",3\r\n3,\"\",\"4\"\r\n", "b STRING");
        assert_eq!(rows, ["x\"", ""]);
        assert_eq!(malformed, ["1: field 2: unexpected characters after its closing quote"]);
        let (rows, malformed) = decode("1,a,2\n2,\"x,3\n3,y,4\n4,z,5\n", "b STRING");
        assert_eq!(rows, ["a"]);
        assert_eq!(malformed, ["2: field 2: its quote is not closed"]);
        let (rows, malformed) = decode("1,a,\"2\"", "b STRING, c DOUBLE");
        assert_eq!((rows, malformed.len()), (vec!["a|2.0".to_owned()], 0));
    }

    #[test]
    fn a_quote_within_quotes_is_doubled_or_closes_them() {
        let content = "1,\"{\\\"k\\\":1}\",2\n2,\"\"a\"\",3\r\n3,\"b\" ,4\n4,\"\"\"\"\"\",5\r\n\
            5,\"c\" \"d\",6\n6,\"e\"";
        let (rows, malformed) = decode(&format!("{content},7"), "b STRING");
        assert_eq!(rows, ["\"\"", "e"]);
        let behind =
            |line| format!("{line}: field 2: unexpected characters after its closing quote");
        assert_eq!(malformed, [1, 2, 3, 5].map(behind));
    }

    #[test]
    fn quotes_within_plain_fields_are_text() {
        let content = "1,a\"b\"c,2\r\n2, \"x\",3\n3,5\" pipe,4\n4,\"\",5\n5,a\"";
        let (rows, malformed) = decode(&format!("{content},6\r"), "b STRING");
        assert_eq!(rows, ["a\"b\"c", " \"x\"", "5\" pipe", "", "a\""]);
        assert!(malformed.is_empty(), "{malformed:?}");
    }

    #[test]
    fn an_escaped_character_is_text() {
        let style = CsvStyle { escape: Some(b'\\'), ..STYLE.clone() };
        let content = "1,\"{\\\"k\\\":1}\",2\n2,a\\,b\\\\,3\r\n3,\"\\n\"\"\\t\\0\\é\",4\n\
            4,a\\\nb,\\5\n5,x\\\"\r\n6,\"x\"\\,7\n7,y,8\n";
        let (rows, malformed) = decode_styled(&style, content, "b STRING, c DOUBLE");
        let expected = ["{\"k\":1}|2.0", "a,b\\|3.0", "\n\"\t\0é|4.0", "a\nb|5.0", "y|8.0"];
        assert_eq!(rows, expected);
        let expected = [
            "6: expected 3 fields, found 2",
            "7: field 2: unexpected characters after its closing quote",
        ];
        assert_eq!(malformed, expected);
        let (rows, malformed) = decode_styled(&style, "1,x,\\", "b STRING");
        assert_eq!(
            (rows.len(), malformed),
            (0, vec!["1: field 3: nothing follows its escape character".to_owned()])
        );
    }

    #[test]
    fn nulls_do_not_go_into_columns_that_refuse_them() {
        let (rows, malformed) = decode(",x,2\n3,y,4\n", "a INT NOT NULL, b STRING");
        assert_eq!(rows, ["3|y"]);
        assert_eq!(malformed, ["1: field 1 'a': it is null, but the column is NOT NULL"]);
    }

    #[test]
    fn bytes_that_are_no_text_are_malformed() {
        let decoder = CsvDecoder::new(STYLE, &names(&["a", "b"]), &schema("a STRING, b INT"), 1);
        let found = decode_all(decoder.unwrap(), b"x,1\n\xff,2\ny,3\n", 1000);
        assert_eq!(found.0, ["x|1", "y|3"]);
        assert_eq!(found.1, ["2: field 1 'a': '\u{fffd}' is not UTF-8"]);
    }

    #[test]
    fn a_missing_column_is_told_with_those_that_are_there() {
        let error = CsvDecoder::new(STYLE, &names(&["a", "b"]), &schema("z INT"), 1).err().unwrap();
        assert_eq!(error.to_string(), "there is no column 'z' among a, b");
        let twice = names(&["a", "b", "a"]);
        let error = CsvDecoder::new(STYLE, &twice, &schema("a INT"), 1).err().unwrap();
        assert_eq!(error.to_string(), "the header names column 'a' twice");
        assert!(CsvDecoder::new(STYLE, &twice, &schema("b INT"), 1).is_ok());
    }

    #[test]
    fn empty_fields_count_towards_the_limits_of_a_record_and_of_a_batch() {
        let decoder = |width: usize| {
            let names: Vec<_> = (0..width).map(|column| format!("c{column}")).collect();
            CsvDecoder::new(STYLE, &names, &schema("c0 INT"), 1).unwrap()
        };
        let content = format!("1,\n{}\n3,\n", ",".repeat(1_000_000));
        let (rows, malformed) = decode_all(decoder(2), content.as_bytes(), 1 << 16);
        assert_eq!(rows, ["1", "3"]);
        assert!(malformed[0].starts_with("2: the record has more than the limit"), "{malformed:?}");
        let content = (",".repeat(9999) + "\n").repeat(300);
        let mut wide = decoder(10_000);
        assert!(wide.push(content.as_bytes()) < content.len() && wide.is_full());
    }
}
