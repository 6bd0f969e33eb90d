//! Reads irregular files through the decoder.

use arrow::datatypes::SchemaRef;

use super::JsonFile;
use super::head::{Detection, JsonHead};
use crate::json::epoch::EpochUnit;
use crate::json::reader::{Extent, JsonDecoder};
use crate::testing::{rows_as_text, schema};
use crate::{RowDecoder, ValueRules};

const WHOLE: Extent = Extent { line: 1, byte: 0, is_first: true, is_last: true };

struct Table {
    columns: SchemaRef,
    file: JsonFile,
    rules: ValueRules,
}

impl Table {
    fn new(columns: &str) -> Self {
        let columns = schema(columns);
        let declared = columns.fields().clone();
        let file = JsonFile { name: "f".to_owned(), declared, ..JsonFile::default() };
        Self { columns, file, rules: ValueRules { repairs: true, ..ValueRules::default() } }
    }

    fn decoder(&self, content: &str, extent: Extent) -> JsonDecoder {
        let detection = Detection { layout: None, skips_lines: false, is_live: false };
        let head = JsonHead::of(content.as_bytes(), true, detection).unwrap();
        let file = JsonFile { head, ..self.file.clone() };
        JsonDecoder::of_file(&file, &self.columns, self.rules, extent)
    }

    /// Returns the rows, then the malformed records, then the warnings, for any size of blocks.
    fn read(&self, content: &str) -> Vec<String> {
        let [one, other] = [1, 1000].map(|block| {
            let mut decoder = self.decoder(content, WHOLE);
            for block in content.as_bytes().chunks(block) {
                assert_eq!(decoder.push(block), block.len());
            }
            decoder.finish();
            let decoded = decoder.take().unwrap();
            let mut found = rows_as_text(&decoded.rows);
            found.extend(decoded.malformed.iter().map(|it| format!("{}! {}", it.line, it.reason)));
            found.extend(decoder.take_notes().take_warnings(true));
            found
        });
        assert_eq!(one, other);
        one
    }
}

#[test]
fn documents_give_the_rows_of_lines() {
    for content in [
        r#"[{"a":1,"b":"]\"}{"},{"a":2,"c":[{"a":3}]}]"#,
        "[\r\n  {\r\n    \"a\": 1,\r\n    \"b\": \"]\\\"}{\"\r\n  },\r\n  {\"a\": 2}\r\n]\r\n",
        "{\n\"a\": 1,\n\"c\": [\n{},\n{}\n],\n\"b\": \"]\\\"}{\"\n}\n{\n\"a\": 2\n}",
        r#"{"a":1,"b":"]\"}{"}{"a":2}"#,
        "[{\"a\":1,\"b\":\"]\\\"}{\"}]\n[]\n[{\"a\":2}]\n",
    ] {
        assert_eq!(Table::new("a INT, b STRING").read(content), ["1|]\"}{", "2|NULL"], "{content}");
    }
    assert!(Table::new("a INT").read(" [ ] ").is_empty());
}

#[test]
fn a_malformed_document_is_located_and_spares_the_others() {
    let read = |content| Table::new("a INT").read(content);
    let found = read("[\n {\"a\": 1},\n {\n  \"a\": x\n },\n {\"a\": 2,\n {\"a\": 3}\n]");
    assert_eq!(found[..3], ["1", "3", "3! unexpected 'x' in value (on line 4)"]);
    assert!(found[3].starts_with("6! the document ends inside"), "{found:?}");
    let found = read(r#"[{"a":1},7,{"a":2}]"#);
    assert_eq!(found, ["1", "2", "1! expected an object, found 7 (in the value at byte 9)"]);
    let found = read("[{\"a\":1},\n{\"a\":2}");
    assert!(found[2].starts_with("2! the file ends inside an array"), "{found:?}");
}

#[test]
fn reading_resumes_after_any_batch() {
    let objects: Vec<_> = (0..20_000).map(|number| format!("{{\n\"a\":{number}}}")).collect();
    let table = Table::new("a INT");
    for (content, faults) in [
        (format!("[{}]", objects.join(",")), 0),
        (format!("[{}", objects.join(",")), 1),
        (objects.concat(), 0),
    ] {
        let (mut extent, mut rows, mut malformed) = (WHOLE, Vec::new(), 0);
        while (extent.byte as usize) < content.len() {
            let mut decoder = table.decoder(&content, extent);
            let byte =
                extent.byte + decoder.push(&content.as_bytes()[extent.byte as usize..]) as u64;
            if !decoder.is_full() {
                decoder.finish();
            }
            let decoded = decoder.take().unwrap();
            assert_eq!(decoded.origins.lines[0], rows.len() as u64 + 1);
            rows.extend(rows_as_text(&decoded.rows));
            malformed += decoded.malformed.len();
            extent = Extent { line: decoder.line(), byte, is_first: false, is_last: true };
        }
        assert!(rows.into_iter().eq((0..20_000).map(|number| number.to_string())));
        assert_eq!(malformed, faults);
    }
}

#[test]
fn values_are_repaired_only_if_that_is_allowed() {
    let content = r#"{"d":NaN,"s":"NaN, ","t":"2001-02-03 04:05"}
        {"d":-Infinity,"S":"x","t":"2001-02-03T04:05+01:00","other":[Infinity]}"#;
    let mut table = Table::new("d DOUBLE, s STRING, t TIMESTAMP");
    let expected = ["NaN|NaN, |2001-02-03T04:05:00", "-inf|x|2001-02-03T03:05:00"];
    assert_eq!(table.read(content)[..2], expected);
    table.rules.repairs = false;
    assert!(table.read(content).iter().all(|found| found.contains("! ")));
}

#[test]
fn an_exact_key_wins_over_another_letter_case() {
    let read = |columns, content| Table::new(columns).read(content);
    assert_eq!(read("größe INT", r#"{"GR\u00d6\u00dfE":1}"#), ["1"]);
    assert_eq!(read("r ROW", r#"{"R":{"X":1,"Y":"a","y":"b"}}"#), ["{x: 1, y: b}"]);
    assert_eq!(read("r ROW", r#"{"r":{"x":1,"Y" : "a"}}"#), ["{x: 1, y: a}"]);
    assert_eq!(read("x INT, r ROW", r#"{"X":1,"r":{"x":2}}"#), ["1|{x: 2, y: NULL}"]);
    assert_eq!(read("m MAP", r#"{"M":{"Key":1}}"#), ["{Key: 1}"]);
    assert_eq!(read("a INT, A INT", "{\"A\":1}\n{\"a\":2}"), ["NULL|1", "2|NULL"]);
    assert_eq!(read("a INT", "{\"A\":1,\"a\":null}\n{\"A\":2}"), ["NULL", "NULL"]);
}

#[test]
fn ambiguous_keys_name_the_option() {
    let mut table = Table::new("id INT");
    let names_option = |found: &str| found.contains("'json.case-sensitive-keys'");
    let found = table.read("{\"id\":1}\n{\"Id\":2}");
    assert!(found[..2] == ["1", "2"] && names_option(&found[2]), "{found:?}");
    let found = table.read(r#"{"Id":1,"ID":2}"#);
    assert!(found[0].starts_with("1! field 'id'") && names_option(&found[0]), "{found:?}");
    table.rules.nulls_misfits = true;
    let found = table.read(r#"{"Id":1,"ID":2}"#);
    assert!(found[0] == "NULL" && found.iter().any(|it| names_option(it)), "{found:?}");
    table.file.has_case_sensitive_keys = true;
    assert_eq!(table.read("{\"id\":1}\n{\"Id\":2}"), ["1", "NULL"]);
}

#[test]
fn a_column_that_never_occurs_gets_a_warning() {
    let warning = "column 'b' never occurs in the input that was read, so it is NULL; the object \
                   at f:1 has the keys \"a\", \"c\"";
    for columns in ["a INT, b INT", "a INT, b ROW"] {
        let mut table = Table::new(columns);
        assert_eq!(table.read(r#"{"a":null,"c":{"b":1}}"#), ["NULL|NULL", warning]);
        assert_eq!(table.read("{\"a\":1}\n{\"b\":null}").len(), 2);
        table.file.optional = vec!["b".to_owned()];
        assert_eq!(table.read(r#"{"a":1}"#), ["1|NULL"]);
    }
}

#[test]
fn numbers_as_times_have_a_unit() {
    let mut table = Table::new("t TIMESTAMP");
    assert_eq!(table.read("{\"t\":981173106000}\n{\"t\":1000}\n{\"t\":\"1970-02-01\"}").len(), 3);
    let warning = "f:1: field 't': the number 981173106 is implausible as milliseconds since the \
                   epoch (1970); if it counts seconds, set 'json.epoch-unit' = 'seconds'";
    assert_eq!(table.read(r#"{"t":981173106}"#), ["1970-01-12T08:32:53.106", warning]);
    table.file.epoch_unit = EpochUnit::named("seconds");
    assert_eq!(table.read(r#"{"t":981173106.25}"#), ["2001-02-03T04:05:06.250"]);
    for content in [r#"{"t":1e30}"#, r#"{"t":1e99999999999}"#] {
        assert!(table.read(content)[0].starts_with("1! field 't'"));
    }
    let mut table = Table::new("d DATE");
    assert!(table.read(r#"{"d":981173106000}"#)[0].ends_with("= 'milliseconds'"));
    table.file.epoch_unit = EpochUnit::named("milliseconds");
    assert_eq!(table.read(r#"{"d":981173106000}"#), ["2001-02-03"]);
}
