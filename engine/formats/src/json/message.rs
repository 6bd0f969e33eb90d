//! `json` as a message format. A message is an object, an array of objects, or blank.

use arrow::array::{Array, BinaryArray, BinaryBuilder};
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::format::message::{
    CodecSpec, DecodedMessages, MessageDecoder, MessageEncoder, MessageFormat, named_rows,
};
use rainstorm_core::option::{OptionResult, OptionSpec};

use super::options::{OPTIONS, check_columns};
use super::rows::{DecodedObjects, JsonRows};
use super::writer::JsonWriter;
use crate::BYTE_ORDER_MARK;
use rainstorm_core::json::scan::{elements, validated};

/// The format `json`.
#[derive(Debug)]
pub(crate) struct JsonFormat;

impl MessageFormat for JsonFormat {
    fn name(&self) -> &'static str {
        "json"
    }

    fn options(&self) -> &'static [OptionSpec] {
        OPTIONS
    }

    fn decoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageDecoder>> {
        Ok(Box::new(Decoder(JsonRows::of_spec(spec)?)))
    }

    fn encoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageEncoder>> {
        check_columns(&spec.columns)?;
        let writer = JsonWriter::of_options(&spec.options)?;
        Ok(Box::new(Encoder { writer, columns: SchemaRef::clone(&spec.columns) }))
    }
}

struct Decoder(JsonRows);

#[async_trait]
impl MessageDecoder for Decoder {
    async fn decode(&mut self, messages: &BinaryArray) -> Result<DecodedMessages> {
        let mut objects = Vec::with_capacity(messages.len());
        let mut owners: Vec<u32> = Vec::with_capacity(messages.len());
        let mut malformed = Vec::new();
        for (message, index) in messages.iter().zip(0..) {
            let message = message.unwrap_or_default();
            let message = message.strip_prefix(BYTE_ORDER_MARK).unwrap_or(message).trim_ascii();
            match message.first() {
                None => {}
                Some(b'[') => match std::str::from_utf8(message).ok().and_then(validated) {
                    Some(array) => objects.extend(elements(array).map(str::as_bytes)),
                    None => malformed.push((index as usize, "it is not valid JSON".to_owned())),
                },
                Some(_) => objects.push(message),
            }
            owners.resize(objects.len(), index);
        }
        let DecodedObjects { rows, malformed: invalid, .. } = self.0.decode(&objects)?;
        let mut invalid = invalid.into_iter().peekable();
        let mut object = 0;
        owners.retain(|owner| {
            let reason = invalid.next_if(|(index, _)| *index == object);
            object += 1;
            let Some((_, reason)) = reason else { return true };
            malformed.push((*owner as usize, reason.replace("the line ends", "the message ends")));
            false
        });
        DecodedMessages::of_rows(rows, owners, malformed)
    }
}

struct Encoder {
    writer: JsonWriter,
    columns: SchemaRef,
}

#[async_trait]
impl MessageEncoder for Encoder {
    async fn encode(&mut self, batch: &Batch) -> Result<BinaryArray> {
        let rows = named_rows(batch, &self.columns)?;
        let mut messages = BinaryBuilder::with_capacity(rows.num_rows(), 128 * rows.num_rows());
        self.writer.each_object(&rows, |_, object| messages.append_value(object))?;
        Ok(messages.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{decode, spec, transcode};

    #[test]
    fn a_message_has_any_number_of_rows() {
        let messages: [&[u8]; 5] =
            [b"{\n  \"a\": 1\n}\n", b"", b" [{\"a\":2},\n{}]", b"[]", b"\xef\xbb\xbf{\"a\":3}"];
        let found = decode(&JsonFormat, &spec("a INT", &[]), &messages);
        assert_eq!(found, ["0: 1", "2: 2", "2: NULL", "4: 3"]);
    }

    #[test]
    fn a_malformed_message_does_not_affect_its_neighbours() {
        let messages: [&[u8]; 8] = [
            b"{\"a\":",
            b"1}",
            b"{\"a\":2}",
            b"[{\"a\":3},{\"a\":\"x\"}]",
            b"[{}",
            b"{\"a\":4}{\"a\":5}",
            b"{\"b\":\"\xff\"}",
            b"{\"a\":6}",
        ];
        let found = decode(&JsonFormat, &spec("a INT", &[]), &messages);
        assert_eq!(found[..3], ["2: 2", "7: 6", "0! the message ends inside value"]);
        let malformed: Vec<_> = found[2..].iter().map(|line| &line[..2]).collect();
        assert_eq!(malformed, ["0!", "1!", "3!", "4!", "5!", "6!"]);
    }

    #[test]
    fn numbers_and_booleans_may_be_strings() {
        let messages: [&[u8]; 2] = [br#"{"b":"TRUE","d":"1.5","n":"7"}"#, br#"{"b":0}"#];
        let found = decode(&JsonFormat, &spec("b BOOLEAN, d DOUBLE, n INT", &[]), &messages);
        assert_eq!(found, ["0: true|1.5|7", "1: false|NULL|NULL"]);
    }

    #[test]
    fn unused_columns_are_validated_if_errors_are_tolerated() {
        let read = |options| {
            let output = spec("a INT", &[]).columns;
            let spec = CodecSpec { output, ..spec("b INT, a INT", options) };
            decode(&JsonFormat, &spec, &[br#"{"a":1,"b":"x"}"#])
        };
        assert_eq!(read(&[]), ["0: 1"]);
        assert_eq!(read(&[("on-error", "skip")]), ["0! field 'b': expected INT, found 'x'"]);
        assert_eq!(read(&[("on-error", "null")]), ["0: 1"]);
    }

    #[test]
    fn missing_fields_can_be_refused() {
        let spec = spec("a INT, r ROW", &[("fail-on-missing-field", "true")]);
        let messages: [&[u8]; 2] = [br#"{"r":null,"a":null}"#, br#"{"a":1,"r":{"x":1}}"#];
        let missing = "1! field 'r.y' is missing, and 'fail-on-missing-field' is set";
        assert_eq!(decode(&JsonFormat, &spec, &messages), ["0: NULL|NULL", missing]);
    }

    #[test]
    fn options_decide_how_values_are_written() {
        let columns = "t TIMESTAMP, d DECIMAL, r ROW, m MAP";
        let plain =
            r#"{"t":"2001-02-03 04:05:06.000","d":100.00,"r":{"x":null,"y":"a"},"m":{"k":null}}"#;
        assert_eq!(transcode(&JsonFormat, &spec(columns, &[]), plain.as_bytes()), plain.as_bytes());
        let options = [
            ("timestamp-format.standard", "ISO-8601"),
            ("encode.decimal-as-plain-number", "false"),
            ("encode.ignore-null-fields", "true"),
        ];
        let other = br#"{"t":"2001-02-03T04:05:06.000","d":1E+2,"r":{"y":"a"},"m":{"k":null}}"#;
        assert_eq!(transcode(&JsonFormat, &spec(columns, &options), plain.as_bytes()), other);
        assert_eq!(transcode(&JsonFormat, &spec(columns, &[]), other), plain.as_bytes());
    }
}
