use std::fmt::Write;

use arrow::array::AsArray;
use arrow::datatypes::{DataType, Field, Schema, TimeUnit, TimestampMillisecondType};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use rainstorm_core::batch::map_entries::last_entries;

use super::*;
use crate::json::epoch::EpochUnit;
use crate::json::rows::JsonRows;
use crate::testing::{rows_as_text, schema};

const LONG_KEY: &str = "a key of more than sixteen bytes";

fn scalar_types() -> Vec<DataType> {
    use DataType as T;
    let units = [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Nanosecond];
    let mut types = vec![T::Int8, T::Int64, T::UInt32, T::Float32, T::Float64, T::Boolean];
    types.extend([T::Utf8View, T::Binary, T::Date32, T::Decimal128(10, 2)]);
    types.extend(units.map(|unit| T::Timestamp(unit, None)));
    types.push(T::Timestamp(TimeUnit::Microsecond, Some("UTC".into())));
    types.push(T::Time32(TimeUnit::Millisecond));
    types
}

fn row_of(types: Vec<DataType>) -> DataType {
    let field = |(name, data_type)| Field::new(name, data_type, true);
    DataType::Struct(["a", "é", LONG_KEY].into_iter().zip(types).map(field).collect())
}

fn map_of(values: DataType) -> DataType {
    let (key, value) =
        (Field::new("key", DataType::Utf8View, false), Field::new("value", values, true));
    Field::new_map("", "entries", key, value, false, true).data_type().clone()
}

fn schema_of(row: &DataType) -> SchemaRef {
    let DataType::Struct(fields) = row else { panic!("{row}") };
    Arc::new(Schema::new(fields.clone()))
}

fn row_types() -> impl Strategy<Value = DataType> {
    let types = select(scalar_types()).prop_recursive(3, 8, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 1..=3).prop_map(row_of),
            inner.clone().prop_map(|item| DataType::new_list(item, true)),
            inner.prop_map(map_of),
        ]
    });
    vec(types, 1..=3).prop_map(row_of)
}

/// Strings with their quotes. Some have only ASCII characters, as Python writes them.
fn strings() -> impl Strategy<Value = String> {
    let characters = prop_oneof![4 => prop::char::range('a', 'z'), 1 => any::<char>()];
    (vec(characters, 0..40), any::<bool>()).prop_map(|(text, is_ascii)| {
        let quoted = serde_json::to_string(&String::from_iter(text)).unwrap();
        if !is_ascii {
            return quoted;
        }
        quoted.encode_utf16().fold(String::new(), |mut out, unit| {
            match u8::try_from(unit).ok().filter(u8::is_ascii) {
                Some(byte) => out.push(byte.into()),
                None => write!(out, "\\u{unit:04x}").unwrap(),
            }
            out
        })
    })
}

/// Objects whose keys are missing, repeated, unknown and in any order.
fn objects(fields: Vec<(String, BoxedStrategy<String>)>) -> BoxedStrategy<String> {
    let unread =
        r#"-1.5e3|true|null|"\\"|{}|[{"a":[]}]|{"a":{"x":"}"},"b":2}|{"b":"\ud83d\ude00"}"#;
    let unread = select(unread.split('|').map(str::to_owned).collect::<Vec<_>>()).boxed();
    let members = fields.into_iter().chain([("x".to_owned(), unread)]).map(|(name, values)| {
        let member = (select(vec![":", ":", ": ", " :\t"]), values)
            .prop_map(move |(colon, value)| format!("\"{name}\"{colon}{value}"));
        prop_oneof![50 => vec(member.clone(), 1), 10 => Just(Vec::new()), 1 => vec(member, 2)]
    });
    (members.collect::<Vec<_>>(), 0..12_usize, select(vec![",", ",", ", ", "\n,"]))
        .prop_map(|(members, turn, comma)| {
            let mut members = members.concat();
            if turn < members.len() {
                members.rotate_left(turn);
            }
            format!("{{{}}}", members.join(comma))
        })
        .boxed()
}

/// JSON values that nearly always fit a type.
fn values(data_type: &DataType) -> BoxedStrategy<String> {
    let nullable = |data_type| prop_oneof![5 => values(data_type), 1 => "null"].boxed();
    match data_type {
        DataType::Struct(fields) => {
            objects(fields.iter().map(|it| (it.name().clone(), nullable(it.data_type()))).collect())
        }
        DataType::List(item) => vec(nullable(item.data_type()), 0..4)
            .prop_map(|elements| format!("[{}]", elements.join(" , ")))
            .boxed(),
        DataType::Map(entries, _) => {
            let DataType::Struct(entry) = entries.data_type() else { panic!("{entries}") };
            vec((r#""(a|b|\\u0061)""#, nullable(entry[1].data_type())), 0..4)
                .prop_map(|entries| {
                    let entries: Vec<_> = entries.iter().map(|(k, v)| format!("{k}:{v}")).collect();
                    format!("{{{}}}", entries.join(","))
                })
                .boxed()
        }
        DataType::Utf8View => {
            prop_oneof![4 => strings(), 1 => r#"1\.50|false|\[1, \{"a":"\\n"\}\]"#].boxed()
        }
        DataType::Int64 => r#"-?[1-8][0-9]{0,18}|"-?[0-9]{1,18}""#.boxed(),
        DataType::Float32 | DataType::Float64 => {
            r"-?(0|[1-9][0-9]{0,10})(\.[0-9]{1,10})?(e-?[0-9])?".boxed()
        }
        DataType::Decimal128(..) => r#"-?[1-9][0-9]{0,5}\.[0-9]{1,4}|"1\.005""#.boxed(),
        DataType::Boolean => "true|false".boxed(),
        DataType::Binary => r#""([a-z]{4}){0,3}""#.boxed(),
        DataType::Date32 => r#""20[0-9]{2}-0[1-9]-1[0-9]""#.boxed(),
        DataType::Time32(_) => r#""1[0-9]:00:[0-5][0-9](\.25)?""#.boxed(),
        DataType::Timestamp(..) => concat!(
            r#""(1969|2024)-0[23]-2[89][ T](09|23):[0-5][0-9]:([0-5][0-9]|60)"#,
            r#"(\.[0-9]{1,10})?(Z|\+01:00)?"|-?[1-9][0-9]{0,12}"#
        )
        .boxed(),
        _ => "[1-9][0-9]?".boxed(),
    }
}

fn batches() -> impl Strategy<Value = (SchemaRef, Vec<String>)> {
    row_types().prop_flat_map(|row| (Just(schema_of(&row)), vec(values(&row), 1..6)))
}

fn decoded(schema: &SchemaRef, lines: &[impl AsRef<str>]) -> Option<(RecordBatch, Seen)> {
    decode(schema, &lines.iter().map(AsRef::as_ref).collect::<Vec<_>>(), false)
}

/// Checks that Arrow's reader agrees if the fast path reads the lines, and returns whether it does.
fn is_read_as_by_arrow(schema: &SchemaRef, lines: &[String]) -> bool {
    let objects: Vec<_> = lines.iter().map(String::as_bytes).collect();
    let Some((rows, _)) = decoded(schema, lines) else { return false };
    let columns: Vec<_> = rows.columns().iter().map(|it| last_entries(it).unwrap()).collect();
    let expected = JsonRows::new(schema).decode_all(&objects);
    let expected = expected.unwrap_or_else(|error| panic!("{error}: {lines:?}"));
    assert_eq!(columns, expected.columns(), "{lines:?}");
    true
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn rows_are_those_of_arrow((schema, lines) in batches()) {
        is_read_as_by_arrow(&schema, &lines);
    }

    #[test]
    fn a_malformed_line_changes_no_other_row((schema, lines) in batches()) {
        let decoder = JsonRows::new(&schema);
        let mut objects: Vec<_> = lines.iter().map(String::as_bytes).collect();
        let alone = decoder.decode(&objects).unwrap();
        objects.push(br#"{"x":[tru]}"#);
        let mut together = decoder.decode(&objects).unwrap();
        prop_assert_eq!(together.malformed.pop().map(|(index, _)| index), Some(lines.len()));
        prop_assert_eq!((together.rows, together.malformed), (alone.rows, alone.malformed));
    }

    #[test]
    fn damaged_rows_are_those_of_arrow(
        (schema, lines) in batches(),
        changes in vec((any::<Index>(), any::<bool>(), r#"[-"\\,:\[\]{} \t0.e+né]|\\ud800|"#), 20),
    ) {
        for (index, removes, part) in changes {
            // The intact line sets the predictions.
            let mut line = lines[0].clone();
            let at = line.floor_char_boundary(index.index(line.len() + 1));
            line.replace_range(at..line.ceil_char_boundary(at + usize::from(removes)), &part);
            is_read_as_by_arrow(&schema, &[lines[0].clone(), line]);
        }
    }

    #[test]
    fn strings_are_those_of_serde_json(quoted in strings()) {
        let (schema, line) = (schema("s STRING"), format!("{{\"x\":{quoted},\"s\":{quoted}}}"));
        let expected: String = serde_json::from_str(&quoted).unwrap();
        let with_arrow = JsonRows::new(&schema).decode_all(&[line.as_bytes()]).unwrap();
        for rows in [decoded(&schema, &[&line]).unwrap().0, with_arrow] {
            prop_assert_eq!(rows.column(0).as_string_view().value(0), &expected);
        }
    }
}

#[test]
fn odd_values_are_read_as_by_arrow() {
    let values = r#"1|-0|007|1.|1.e1|-.5|.5|+1|1e3|1.005|-|1e999|128|9223372036854775807|-9223372036854775808|9223372036854775808|true|null|nul|""|"7"|"+7"|"7 "|" é"|"a\"b"|"\x"|"\u+123"|"\ud800"|"\udc00"|"\ud840\udc00"|"1969-12-31 23:59:59.9999"|"2001-02-03T04:05:06+01:00"|"2001-02-03 24:00:00"|"2001-02-30 00:00:00"|"2001-02-03 04:05:06."|"0000-01-01 00:00:00"|"2262-04-11 23:47:16.9"|" 2001-02-03"|[]|[1,{"a":"}"}]|["\ud800"]|[1,]|{"a"}|{"a":1,}|{,}|{ }"#;
    let lines = [
        "{\"a\":$}",
        " { \"x\" : $ , \"a\" : null }\r\n",
        "{\"a\":1,\"a\":$}",
        "{\"a\":$",
        "{\"a\":$}{}",
        "$",
    ];
    let mut read = 0;
    for data_type in scalar_types() {
        let schema = schema_of(&row_of(vec![data_type]));
        for line in values.split('|').flat_map(|value| lines.map(|line| line.replace('$', value))) {
            read += usize::from(is_read_as_by_arrow(&schema, &[line]));
        }
    }
    assert!(read > 600, "{read}");
}

#[test]
fn nested_text_is_kept_next_to_lenient_tokens() {
    let read = |line: &str| is_read_as_by_arrow(&schema("s STRING"), &[line.to_owned()]);
    assert!(read("{\"x\":007,\"s\":[1],\"y\":\"\t\\\"\"}"));
    assert!(!read(r#"{"s":[007]}"#));
    assert!(JsonRows::new(&schema("s STRING")).decode_all(&[br#"{"s":[007]}"#]).is_err());
}

#[test]
fn the_epoch_unit_applies_next_to_lenient_tokens() {
    let schema = schema_of(&row_of(vec![DataType::Timestamp(TimeUnit::Millisecond, None)]));
    let decoder = JsonRows::new(&schema).with_epoch_unit(EpochUnit::named("seconds"));
    let decoded = decoder.decode(&[br#"{"a":60}"#, b"{\"x\":\"\t\",\"y\":01,\"a\":60}"]).unwrap();
    let times = decoded.rows.column(0).as_primitive::<TimestampMillisecondType>();
    assert_eq!(times.values(), &[60_000, 60_000]);
}

#[test]
fn most_generated_batches_take_the_fast_path() {
    let mut runner = TestRunner::deterministic();
    let batches = (0..100).map(|_| batches().new_tree(&mut runner).unwrap().current());
    let read = batches.filter(|(schema, lines)| is_read_as_by_arrow(schema, lines)).count();
    assert!(read > 60, "{read}");
}

#[test]
fn nested_columns_take_the_fast_path() {
    let lines = [
        r#"{"r":{"x":1,"y":"a\n","z":{"x":[2]}},"m":{"k":1,"l":null}}"#,
        r#"{"r":null,"m":{}}"#,
        r#"{ "r": { "y": [1], "\u0078": 3 } }"#,
    ];
    let (rows, _) = decoded(&schema("r ROW, m MAP"), &lines).unwrap();
    let expected = ["{x: 1, y: a\n}|{k: 1, l: NULL}", "NULL|{}", "{x: 3, y: [1]}|NULL"];
    assert_eq!(rows_as_text(&rows), expected);
}

#[test]
fn nulls_refer_to_no_string() {
    let lines = [&format!(r#"{{"s":"{LONG_KEY}"}}"#), "{}", r#"{"s":null}"#];
    let (rows, _) = decoded(&schema("s STRING"), &lines).unwrap();
    assert_eq!(rows.column(0).as_string_view().total_buffer_bytes_used(), LONG_KEY.len());
}

#[test]
fn long_lists_of_rows_take_the_fast_path() {
    let list = DataType::new_list(row_of(vec![DataType::Int64, DataType::Utf8View]), true);
    let element = |number| format!(r#"{{"a":{number},"é":"{number}"}},{{}},null"#);
    let line = format!("{{\"a\":[{}]}}", (0..100).map(element).collect::<Vec<_>>().join(","));
    assert!(is_read_as_by_arrow(&schema_of(&row_of(vec![list])), &[line.clone(), line]));
}

#[test]
fn any_number_of_keys_takes_the_fast_path() {
    let line = |at| format!(r#"{{"k{at}":1,"u":{{"k{at}":{{"a":0}}}},"a":{at},"l{at}":{{}}}}"#);
    assert!(is_read_as_by_arrow(&schema("a INT"), &(0..3000).map(line).collect::<Vec<_>>()));
}

#[test]
fn nesting_is_limited_in_values_that_are_not_read() {
    let nested = |depth| ["{\"x\":".repeat(depth) + "1" + &"}".repeat(depth)];
    assert!(is_read_as_by_arrow(&schema("a INT"), &nested(1000)));
    assert!(!is_read_as_by_arrow(&schema("a INT"), &nested(1001)));
}

#[test]
fn a_key_in_another_case_counts_if_its_field_is_null() {
    let has_other_case =
        |lines: &[&str]| decoded(&schema("r ROW"), lines).unwrap().1.keys[0].has_other_case;
    assert!(has_other_case(&[r#"{"R":{}}"#]));
    assert!(has_other_case(&[r#"{"r":{"X":1}}"#]));
    assert!(!has_other_case(&[r#"{"r":{"X":1,"x":2},"Y":3}"#, r#"{"r":null}"#]));
}

#[test]
fn only_new_keys_and_changed_values_are_suspect() {
    let lines = [
        r#"{"r":{"x":1},"u":1}"#,
        r#"{"r":{"x":2},"u":2}"#,
        r#"{"r":{"x":"007"}}"#,
        r#"{"r":{"x":3,"u":3}}"#,
        r#"{"r":{"y":"a"}}"#,
    ];
    assert_eq!(decode(&schema("r ROW"), &lines, true).unwrap().1.suspects, [0, 2, 3]);
}
