//! `csv` as a message format. A message has no header, and its fields are in column order.

use std::sync::Arc;

use arrow::array::{BinaryArray, BinaryBuilder};
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::format::message::{
    CodecSpec, DecodedMessages, MessageDecoder, MessageEncoder, MessageFormat, named_rows,
};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec};
use rainstorm_core::{Error, Result};

use super::options::{OPTIONS, check_column, csv_options};
use super::reader::CsvDecoder;
use super::scalars::ScalarColumns;
use super::writer::write_records;
use crate::parquet::columns::adapt_fields;
use crate::{BYTE_ORDER_MARK, CsvStyle, Decoded, RowDecoder, ValueRules};

/// The lines of each message are numbered from a multiple of this, so a line tells its message.
const LINES_PER_MESSAGE: u64 = 1 << 32;

/// The format `csv`.
#[derive(Debug)]
pub(crate) struct CsvFormat;

impl MessageFormat for CsvFormat {
    fn name(&self) -> &'static str {
        "csv"
    }

    fn options(&self) -> &'static [OptionSpec] {
        OPTIONS
    }

    fn decoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageDecoder>> {
        let (style, rules) = dialect(spec)?;
        let names: Vec<_> = spec.columns.fields().iter().map(|it| it.name().clone()).collect();
        // Fields are matched by position, so a row is parsed whole and narrowed afterwards.
        let validated = spec.validated_columns();
        let whole = validated.fields().iter().map(|field| spec.columns.index_of(field.name()));
        let whole = whole.collect::<Result<Vec<_>, _>>().and_then(|it| spec.columns.project(&it));
        let whole = Arc::new(whole.map_err(|error| Error::compute("select csv fields", error))?);
        Ok(Box::new(Decoder {
            records: CsvDecoder::new(&style, &names, &whole, 0)?.with_rules(rules),
            output: spec.physical_output(),
        }))
    }

    fn encoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageEncoder>> {
        let (style, rules) = dialect(spec)?;
        Ok(Box::new(Encoder { style, rules, columns: Arc::clone(&spec.columns) }))
    }
}

fn dialect(spec: &CodecSpec) -> OptionResult<(CsvStyle, ValueRules)> {
    let (style, mut rules) = csv_options(&spec.options)?;
    rules.element_delimiter.get_or_insert(b';');
    for field in spec.columns.fields() {
        check_column(field, rules).map_err(|error| OptionError::of_column(field.name(), error))?;
    }
    Ok((style, rules))
}

struct Decoder {
    records: CsvDecoder,
    output: SchemaRef,
}

#[async_trait]
impl MessageDecoder for Decoder {
    async fn decode(&mut self, messages: &BinaryArray) -> Result<DecodedMessages> {
        for (message, index) in messages.iter().zip(0..) {
            let Some(message) = message else { continue };
            // An empty message is an empty line, which is a row if there is one column.
            let text = match message.strip_prefix(BYTE_ORDER_MARK).unwrap_or(message) {
                [] => b"\n",
                text => text,
            };
            self.records.push_whole(text, index * LINES_PER_MESSAGE);
        }
        let Decoded { rows, origins, malformed, .. } = self.records.take()?;
        let message = |line: u64| (line / LINES_PER_MESSAGE) as u32;
        let lines = (0..rows.num_rows()).filter_map(|row| origins.of_row(row));
        let owners = lines.map(|(line, _)| message(line)).collect();
        let malformed = malformed.into_iter().map(|it| (message(it.line) as usize, it.reason));
        let output = Arc::clone(&self.output);
        let rows = adapt_fields(rows.columns(), rows.schema_ref().fields(), output.fields())
            .and_then(|columns| record_batch(output, columns, rows.num_rows()))
            .map_err(|error| Error::compute("select csv fields", error))?;
        DecodedMessages::of_rows(rows, owners, malformed.collect())
    }
}

struct Encoder {
    style: CsvStyle,
    rules: ValueRules,
    columns: SchemaRef,
}

#[async_trait]
impl MessageEncoder for Encoder {
    async fn encode(&mut self, batch: &Batch) -> Result<BinaryArray> {
        let failed = |error| Error::compute("write rows as csv", error);
        let Self { style, rules, columns } = &*self;
        let scalars = ScalarColumns { style, rules: *rules, spells_infinity: true };
        let rows = scalars.of(&named_rows(batch, columns)?).map_err(failed)?;
        let mut messages = BinaryBuilder::with_capacity(rows.num_rows(), 64 * rows.num_rows());
        let end_message = |text: &mut Vec<u8>| {
            messages.append_value(&text);
            text.clear();
        };
        write_records(&rows, style, rules.syntax, &mut Vec::new(), end_message).map_err(failed)?;
        Ok(messages.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{decode, spec, transcode};

    #[test]
    fn a_malformed_message_does_not_affect_its_neighbours() {
        let messages: [&[u8]; 7] =
            [b"1,\"a", b"2,b\r", b"\n3,\"c\nd\"\n4,e\n", b"", b"5,f\nx,g", b"6", b"7,"];
        let expected = [
            "1: 2|b",
            "2: 3|c\nd",
            "2: 4|e",
            "6: 7|NULL",
            "0! field 2: its quote is not closed",
            "4! field 1 'a': expected INT, found 'x'",
            "5! expected 2 fields, found 1",
        ];
        assert_eq!(decode(&CsvFormat, &spec("a INT, b STRING", &[]), &messages), expected);
    }

    #[test]
    fn rows_are_narrowed_after_they_are_parsed() {
        let spec = CodecSpec { output: spec("r ROWY", &[]).columns, ..spec("a INT, r ROW", &[]) };
        assert_eq!(decode(&CsvFormat, &spec, &[b"1,2;b", b"1,"]), ["0: {y: b}", "1: NULL"]);
    }

    #[test]
    fn messages_are_written_as_flink_reads_them() {
        let check = |columns, options, message: &str| {
            let written = transcode(&CsvFormat, &spec(columns, options), message.as_bytes());
            assert_eq!(str::from_utf8(&written), Ok(message));
        };
        check("b BYTES, d DOUBLE, n DECIMAL, r ROW", &[], "AAH/,-Infinity,100.00,1;a");
        check("a INT", &[], "");
        check("n DECIMAL", &[("write-bigdecimal-in-scientific-notation", "true")], "1E+2");
        check("s STRING, t STRING", &[("allow-comments", "true")], "\"#a\",#b");
        check("s STRING, a INT", &[("field-delimiter", "\\u0001")], "a,b\u{1}2");
        let unquoted = [("disable-quote-character", "true"), ("escape-character", "\\")];
        check("s STRING, a INT", &unquoted, "\"a\\,b\\n,1");
    }

    #[test]
    fn comments_have_no_rows() {
        let spec = spec("s STRING", &[("allow-comments", "true")]);
        assert_eq!(decode(&CsvFormat, &spec, &[b"#a,\"", b"#\r\nb", b"c#"]), ["1: b", "2: c#"]);
    }
}
