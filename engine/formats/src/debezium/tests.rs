use serde_json::{Value, json};

use super::*;
use crate::envelope::testing::{changes, with_metadata};
use crate::testing::{spec, transcode};

const WITH_SCHEMA: &[(&str, &str)] = &[("schema-include", "true")];

#[test]
fn events_are_changes_and_tombstones_are_nothing() {
    let messages = [
        r#"{"after":{"a":1},"op":"r"}"#,
        r#"{"op":"u","before":{"a":1},"after":{"a":2}}"#,
        r#"{"before":{"a":2},"after":null,"op":"d"}"#,
        "",
        "null",
        r#"{"op":"m","message":{"prefix":"p"}}"#,
    ];
    assert_eq!(changes(&DebeziumFormat, &spec("a INT", &[]), &messages), ["+1", "-1", "+2", "-2"]);
}

#[test]
fn a_malformed_event_has_no_rows_and_a_reason() {
    let messages = [
        r#"{"op":"u","before":null,"after":{"a":2}}"#,
        r#"{"op":"u","before":{"a":1},"after":{"a":"x"}}"#,
        r#"{"op":"u","before":{"a":1},"after":7}"#,
        r#"{"op":"c","after":{"a":3}}"#,
        r#"{"op":"t"}"#,
        r#"{"op":"x"}"#,
        r#"{"schema":{},"payload":{"op":"c","after":{"a":1}}}"#,
        r#"{"op":"#,
        "[]",
    ];
    let found = changes(&DebeziumFormat, &spec("a INT", &[]), &messages);
    let expected = [
        "+3",
        "REPLICA IDENTITY",
        "1! field 'a': expected INT",
        "2! field 'after': expected an object, found '7'",
        "4! the table was truncated",
        "5! field 'op': expected c, r, u or d, found 'x'",
        "set 'schema-include' = 'true'",
        "7! it is not valid JSON",
        "8! it is not a JSON object",
    ];
    assert_eq!(found.len(), expected.len(), "{found:?}");
    assert!(found.iter().zip(expected).all(|(line, part)| line.contains(part)), "{found:?}");
}

#[test]
fn both_rows_of_an_update_have_its_metadata() {
    let messages = [
        r#"{"schema":{"type":"struct"},"payload":{"op":"u","before":{"a":1},"after":{"a":2},"source":{"table":"t"}}}"#,
        r#"{"schema":null,"payload":null}"#,
        r#"{"schema":null,"payload":{"op":"c","after":{"a":3},"source":5}}"#,
    ];
    let spec =
        with_metadata(&DebeziumFormat, spec("a INT", WITH_SCHEMA), &["source.table", "schema"]);
    let expected = [r#"-1|t|{"type":"struct"}"#, r#"+2|t|{"type":"struct"}"#, "+3|NULL|NULL"];
    assert_eq!(changes(&DebeziumFormat, &spec, &messages), expected);
}

#[test]
fn insertions_and_deletions_are_written_as_flink_writes_them() {
    for message in [
        r#"{"before":null,"after":{"a":1},"op":"c"}"#,
        r#"{"before":{"a":1},"after":null,"op":"d"}"#,
    ] {
        let written = transcode(&DebeziumFormat, &spec("a INT", &[]), message.as_bytes());
        assert_eq!(written, message.as_bytes());
    }
}

#[test]
fn the_schema_describes_the_payload() {
    let message = br#"{"payload":{"after":{"a":1},"op":"c"}}"#;
    let written = transcode(&DebeziumFormat, &spec("a INT", WITH_SCHEMA), message);
    let written: Value = serde_json::from_slice(&written).unwrap();
    assert_eq!(written["payload"], json!({"before": null, "after": {"a": 1}, "op": "c"}));
    let column = json!({"type": "int32", "optional": true, "field": "a"});
    assert_eq!(written["schema"]["fields"][1]["fields"], json!([column]));
}
