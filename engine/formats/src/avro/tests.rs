//! The constants were written by fastavro.

use std::sync::Arc;

use arrow::array::{BooleanArray, ListArray, RecordBatch};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Field};
use proptest::prelude::*;

use super::*;
use crate::testing::{block_on, decode, rows_as_text, schema, spec, transcode};

const COLUMNS: &str = "id BIGINT NOT NULL, s STRING, d DECIMAL, t TIMESTAMP, r ROW, m MAP";
const DATUM: &str = "050204c3a40204ff7f02f6a99ff6ab63020202000202026b020e00";
const JSON: &str = r#"{"id": -3, "s": {"string": "\u00e4"}, "d": {"bytes": "\u00ff\u007f"},
    "t": {"long": 1706702400123}, "m": {"map": {"k": {"int": 7}}},
    "r": {"org.apache.flink.avro.generated.record_r": {"x": {"long": 1}, "y": null}}}"#;
const ROW: &str = "-3|ä|-1.29|2024-01-31T12:00:00.123|{x: 1, y: NULL}|{k: 7}";

/// Two blocks, with the records `x, 1` and `y, 2`.
const FILE: &[u8] = b"Obj\x01\x04\x14avro.codec\x0edeflate\x16avro.schema\xd4\x01\
    {\"type\": \"record\", \"name\": \"r\", \"fields\": [{\"name\": \"b\", \"type\": \"string\"}, \
    {\"name\": \"a\", \"type\": \"int\"}]}\x000123456789abcdef\
    \x02\nc\xaa`\x02\x000123456789abcdef\x02\nc\xaad\x01\x000123456789abcdef";

fn bytes(text: &str) -> Vec<u8> {
    hex::decode(text).unwrap()
}

/// Reads a datum of a record with these fields into a table's columns.
fn resolved(fields: &str, datum: &str, columns: &str) -> String {
    let text = format!(r#"{{"type": "record", "name": "w", "fields": [{fields}]}}"#);
    let written = Arc::new(parse_written(&text, &[]).unwrap());
    let mut decoder = DatumDecoder::new(written, &spec(columns, &[])).unwrap();
    let decoded = block_on(decoder.decode(&vec![&bytes(datum)[..]].into())).unwrap();
    let reasons = decoded.malformed.into_iter().map(|(_, reason)| reason);
    rows_as_text(decoded.batch.rows()).into_iter().chain(reasons).collect()
}

fn read_file(file: &[u8], columns: &str) -> Checked<Vec<RecordBatch>> {
    let (container, mut position) = Container::open(file)?.ok_or("truncated")?;
    let mut decoder = container.decoder(&spec(columns, &[])).unwrap();
    let mut batches = Vec::new();
    while position < file.len() {
        let (messages, length) = container.read_block(&file[position..])?.ok_or("truncated")?;
        batches.push(block_on(decoder.decode(&messages)).unwrap().batch.rows().clone());
        position += length;
    }
    Ok(batches)
}

#[test]
fn the_schema_is_the_text_that_flink_derives() {
    let columns = schema("a INT NOT NULL, t TIMESTAMP, r ROWY");
    let expected = concat!(
        r#"{"type":"record","name":"record","namespace":"org.apache.flink.avro.generated","#,
        r#""fields":[{"name":"a","type":"int"},{"name":"t","type":["null",{"type":"long","#,
        r#""logicalType":"timestamp-millis"}],"default":null},{"name":"r","type":["null","#,
        r#"{"type":"record","name":"record_r","fields":[{"name":"y","type":["null","string"],"#,
        r#""default":null}]}],"default":null}]}"#,
    );
    assert_eq!(derive(columns.fields(), Mapping::Legacy).unwrap(), expected);
    let local = expected.replace("timestamp-", "local-timestamp-");
    assert_eq!(derive(columns.fields(), Mapping::LocalTimestamps).unwrap(), local);
}

#[test]
fn datums_are_read_and_written_as_by_another_library() {
    let (spec, datum) = (spec(COLUMNS, &[]), bytes(DATUM));
    assert_eq!(decode(&AvroFormat, &spec, &[&datum]), [format!("0: {ROW}")]);
    assert_eq!(transcode(&AvroFormat, &spec, &datum), datum);
}

#[test]
fn the_json_encoding_is_read_and_written() {
    let spec = spec(COLUMNS, &[("encoding", "json")]);
    assert_eq!(decode(&AvroFormat, &spec, &[JSON.as_bytes()]), [format!("0: {ROW}")]);
    let json = |text: &[u8]| serde_json::from_slice::<serde_json::Value>(text).unwrap();
    assert_eq!(json(&transcode(&AvroFormat, &spec, JSON.as_bytes())), json(JSON.as_bytes()));
}

#[test]
fn only_the_columns_of_the_query_are_produced() {
    for (output, row) in [("r ROWY", "0: {y: NULL}"), ("", "0: ")] {
        let spec = CodecSpec { output: schema(output), ..spec(COLUMNS, &[]) };
        assert_eq!(decode(&AvroFormat, &spec, &[&bytes(DATUM)]), [row]);
    }
}

#[test]
fn a_bad_message_is_reported_and_its_neighbours_are_read() {
    let spec = spec("s STRING, m MAP", &[]);
    for (bad, reason) in [
        ("", "field 's': the data ends within a value"),
        ("020861", "field 's': the data ends within a value"),
        ("000000", "1 bytes follow the end of the record: it was written with another schema"),
        ("0201", "field 's': invalid length -1"),
        ("0202ff00", "field 's': a string is not valid UTF-8"),
        ("0400", "field 's': invalid union index 2"),
        ("0002feffffffffffff7f", "field 'm': it claims more values than its bytes can hold"),
        ("ffffffffffffffffff7f", "field 's': an integer has more than 64 bits"),
    ] {
        let rows = decode(&AvroFormat, &spec, &[b"\x02\x02a\x00", &bytes(bad), b"\x02\x02b\x00"]);
        assert_eq!(rows, ["0: a|NULL", "2: b|NULL", &format!("1! malformed Avro: {reason}")]);
    }
}

#[test]
fn fields_are_matched_by_name_and_converted() {
    let fields = r#"{"name": "e", "type": {"type": "enum", "name": "e", "symbols": ["A", "B"]}},
        {"name": "gone", "type": {"type": "array", "items": "string"}},
        {"name": "n", "type": "int"},
        {"name": "t", "type": {"type": "long", "logicalType": "timestamp-micros"}},
        {"name": "d", "type": {"type": "fixed", "name": "f", "size": 4, "logicalType": "decimal",
                               "precision": 8, "scale": 1}}"#;
    let columns = "d DECIMAL, added INT, n DOUBLE, t TIMESTAMP, e STRING";
    let row = resolved(fields, "020402700271000a01ffffffe7", columns);
    assert_eq!(row, "-2.50|NULL|5.0|1969-12-31T23:59:59.999|B");
}

#[test]
fn a_value_is_never_narrowed() {
    let decimal = r#"{"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 3}"#;
    for (written, datum, column, reason) in [
        (r#""long""#, "8080808010", "a INT", "2147483648 does not fit an integer of 32 bits"),
        (r#""double""#, "000000000000f03f", "a BIGINT", "cannot convert double to long"),
        (decimal, "0201", "a DECIMAL", "a value of decimal(9, 3) does not fit decimal(10, 2)"),
        (r#"["int", "null"]"#, "02", "a INT NOT NULL", "NULL is not allowed"),
    ] {
        let result = resolved(&format!(r#"{{"name": "a", "type": {written}}}"#), datum, column);
        assert_eq!(result, format!("malformed Avro: field 'a': {reason}"));
    }
}

#[test]
fn a_record_that_contains_itself_is_skipped_within_a_bound() {
    let fields = r#"{"name": "next", "type": ["null", "w"]}, {"name": "a", "type": "int"}"#;
    assert_eq!(resolved(fields, "02000204", "a INT"), "2");
    assert!(resolved(fields, &"02".repeat(100_000), "a INT").ends_with("limit of 256 levels"));
}

#[test]
fn the_defaults_of_a_writer_are_not_expanded() {
    let doubling = (1..64).map(|level| {
        let inner = format!(r#""type": "r{}", "default": {{}}"#, level - 1);
        format!(
            r#"{{"type": "record", "name": "r{level}",
                "fields": [{{"name": "a", {inner}}}, {{"name": "b", {inner}}}]}}"#
        )
    });
    let first = r#"{"type": "record", "name": "r0",
        "fields": [{"name": "a", "type": "int", "default": 1}]}"#;
    let types = doubling.collect::<Vec<_>>().join(",");
    let fields = format!(r#"{{"name": "a", "type": ["int", {first}, {types}]}}"#);
    assert_eq!(resolved(&fields, "0002", "a INT"), "1");
}

#[test]
fn microseconds_in_messages_need_the_new_mapping() {
    let error = AvroFormat.decoder(&spec("t TIMESTAMP6", &[])).err().unwrap();
    assert!(error.message.ends_with("set 'timestamp_mapping.legacy' = 'false'"), "{error}");
    let spec = spec("t TIMESTAMP6", &[("timestamp_mapping.legacy", "false")]);
    assert_eq!(decode(&AvroFormat, &spec, &[b"\x02\x02"]), ["0: 1970-01-01T00:00:00.000001"]);
}

#[test]
fn sliced_booleans_in_an_array_keep_their_values() {
    let items = Arc::new(BooleanArray::from(vec![false, true, false]).slice(1, 2));
    let item = Arc::new(Field::new_list_field(DataType::Boolean, false));
    let list = ListArray::new(item, OffsetBuffer::from_lengths([2]), items, None);
    let rows = RecordBatch::try_from_iter([("a", Arc::new(list) as _)]).unwrap();
    let datums = RowWriter::new(rows.schema().fields()).unwrap().write(&rows).unwrap();
    assert_eq!(datums.bytes()[..], [4, 1, 0, 0]);
}

#[test]
fn files_are_read_with_their_own_schema_and_written_with_each_codec() {
    let columns = "a BIGINT, b STRING";
    let batches = read_file(FILE, columns).unwrap();
    assert_eq!(batches.iter().flat_map(rows_as_text).collect::<Vec<_>>(), ["1|x", "2|y"]);
    for codec in ["null", "deflate", "snappy", "zstandard"] {
        let mut writer = ContainerWriter::new(&spec(columns, &[("codec", codec)])).unwrap();
        let mut file = writer.header();
        file.extend(batches.iter().flat_map(|rows| writer.blocks(rows).unwrap()));
        assert_eq!(read_file(&file, columns).unwrap(), batches);
    }
}

#[test]
fn a_damaged_file_is_refused() {
    let error = |file: &[u8]| read_file(file, "a INT").unwrap_err();
    assert_eq!(error(b"a,b"), "it is not an Avro file: it does not begin with 'Obj'");
    assert_eq!(error(&FILE[..30]), "truncated");
    assert_eq!(error(&FILE[..FILE.len() - 1]), "truncated");
    assert!(error(&[&FILE[..FILE.len() - 1], b"!"].concat()).ends_with("sync marker"));
    assert!(error(&[FILE, &bytes("02feffffff7f")].concat()).ends_with("limit of 256 MiB"));
}

proptest! {
    #[test]
    fn any_damage_to_a_message_stays_within_it(place in 0..27_usize, byte: u8, length in 20..28_usize) {
        let (good, mut bad) = (bytes(DATUM), bytes(DATUM));
        bad[place] = byte;
        bad.truncate(length);
        let mut decoder = AvroFormat.decoder(&spec(COLUMNS, &[])).unwrap();
        let decoded = block_on(decoder.decode(&vec![&bad[..], &good[..]].into())).unwrap();
        let rows = decoded.batch.rows();
        prop_assert_eq!(rows.num_rows() + decoded.malformed.len(), 2);
        prop_assert_eq!(rows_as_text(&rows.slice(rows.num_rows() - 1, 1)), [ROW]);
    }
}
