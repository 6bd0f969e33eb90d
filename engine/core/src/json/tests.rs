use std::fmt::Write;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::Value;

use super::finder::{Child, Finder};
use super::number::{write_normalized, write_plain};
use super::path::{Path, PathError};
use super::scan::{DEPTH_MAX, validated};
use super::select::Selector;
use super::string::{quote, unquoted};
use super::write::Normalizer;

const KEYS: &[&str] = &["a", "b", "é\"", "a key of more than eight bytes"];

fn values() -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        (-4000..4000).prop_map(|eighths| Value::from(f64::from(eighths) / 8.0)),
        vec(any::<char>(), 0..20).prop_map(|text| Value::from(String::from_iter(text))),
    ];
    scalar.prop_recursive(4, 40, 5, |inner| {
        let objects = btree_map(select(KEYS), inner.clone(), 0..5);
        prop_oneof![vec(inner, 0..5).prop_map(Value::from), objects.prop_map(Value::from_iter)]
    })
}

/// Valid documents, compact or indented, with up to two changes that may make them invalid.
fn documents() -> impl Strategy<Value = String> {
    let parts = r#"|"|\|,|:|[|]|{|}| |0|-|.|e|E+|\u00|é|nul|"a":1,|"\u0061":{},"#;
    let parts: Vec<&str> = parts.split('|').chain(["\t", "\u{1f}"]).collect();
    let changes = vec((any::<Index>(), any::<bool>(), select(parts)), 0..3);
    (values(), any::<bool>(), changes).prop_map(|(value, is_indented, changes)| {
        let mut text = if is_indented { format!("{value:#}") } else { value.to_string() };
        for (index, removes, part) in changes {
            let at = text.floor_char_boundary(index.index(text.len() + 1));
            let end = text.ceil_char_boundary(at + usize::from(removes));
            text.replace_range(at..end, part);
        }
        text
    })
}

fn places() -> impl Strategy<Value = Vec<Vec<Child>>> {
    let key = select(KEYS).prop_map(|key| Child::Key(key.to_owned()));
    vec(vec(prop_oneof![key, (0..3_usize).prop_map(Child::Index)], 0..3), 1..6)
}

fn path_parts() -> impl Strategy<Value = Vec<&'static str>> {
    let parts = r#"$ . .. [ ] * a é ' " \ \u - 1 : , # length()"#;
    vec(select(parts.split(' ').collect::<Vec<_>>()), 0..8)
}

fn parse(text: &str) -> Option<Value> {
    serde_json::from_str(text).ok()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn documents_are_valid_as_for_serde_json(text in documents(), places in places()) {
        // Unlike `Value`, this accepts numbers of any size and unpaired surrogates.
        let is_valid = serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok();
        prop_assert_eq!(validated(&text).is_some(), is_valid);
        let finder = Finder::new(places.iter().map(Vec::as_slice));
        prop_assert_eq!(finder.find(&text, &mut vec![0..0; places.len()]), is_valid);
    }

    #[test]
    fn values_are_found_as_in_a_tree(text in documents(), places in places()) {
        let Some(tree) = parse(&text) else { return Ok(()) };
        let mut found = vec![0..0; places.len()];
        Finder::new(places.iter().map(Vec::as_slice)).find(&text, &mut found);
        for (place, range) in places.iter().zip(found) {
            let expected = place.iter().try_fold(&tree, |value, step| match step {
                Child::Key(key) => value.get(key),
                Child::Index(index) => value.get(index),
            });
            prop_assert_eq!(parse(&text[range]), expected.cloned());
        }
    }

    #[test]
    fn values_are_normalized_as_serde_json_writes_them(value in values()) {
        let mut written = String::new();
        Normalizer::default().write(&format!("{value:#}"), &mut written);
        // The hexadecimal digits of escapes differ in case.
        prop_assert_eq!(written.to_ascii_lowercase(), value.to_string().to_ascii_lowercase());
    }

    #[test]
    fn strings_survive_quoting(characters in vec(any::<char>(), 0..30)) {
        let (text, mut buffer) = (String::from_iter(characters), String::new());
        let (mut quoted, mut escaped) = (String::new(), String::new());
        quote(&text, &mut quoted);
        prop_assert_eq!(parse(&quoted), Some(Value::from(text.as_str())));
        text.encode_utf16().for_each(|unit| write!(escaped, "\\u{unit:04x}").unwrap());
        for string in [quoted, format!("\"{escaped}\"")] {
            prop_assert_eq!(unquoted(&string, &mut buffer), &text);
        }
    }

    #[test]
    fn paths_give_valid_json_or_an_error(parts in path_parts(), value in values()) {
        if let Ok(path) = Path::parse(&parts.concat()) {
            let (text, mut selector) = (value.to_string(), Selector::default());
            prop_assert!(selector.select(&path, Some(&text)).is_none_or(|it| parse(it).is_some()));
        }
    }
}

#[test]
fn nesting_is_limited() {
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    let (deepest, mut written) = (nested(DEPTH_MAX), String::new());
    Normalizer::default().write(validated(&deepest).unwrap(), &mut written);
    assert_eq!(written, deepest);
    assert_eq!(validated(&nested(DEPTH_MAX + 1)), None);
    assert_eq!(validated(&nested(1_000_000)), None);
}

#[test]
fn numbers_keep_their_digits() {
    for (number, normalized, plain) in [
        ("1.50", "1.50", "1.50"),
        ("-0.0", "0.0", "0.0"),
        ("-0.5", "-0.5", "-0.5"),
        ("1e3", "1E+3", "1000"),
        ("-1.25E-2", "-0.0125", "-0.0125"),
        ("12.5e1", "125", "125"),
        ("0.000000120", "1.20E-7", "0.000000120"),
        ("1e999999999", "1E+999999999", "1e999999999"),
    ] {
        let mut written = (String::new(), String::new());
        write_normalized(number, &mut written.0);
        write_plain(number, &mut written.1);
        assert_eq!(written, (normalized.to_owned(), plain.to_owned()));
    }
}

#[test]
fn paths_name_what_they_lack() {
    for (path, error) in [
        ("$[?(@.a > 1)]", PathError::Unsupported("a filter")),
        ("$.a ? (@.b > 1)", PathError::Unsupported("a filter")),
        ("$.a.sum()", PathError::Unsupported("a function")),
        ("$['a', 'b']", PathError::Unsupported("a list of keys")),
        ("$[0:4:2]", PathError::Unsupported("a slice step")),
        ("$.a[0", PathError::Malformed("a closing bracket")),
        ("$.", PathError::Malformed("a key")),
    ] {
        assert_eq!(Path::parse(path), Err(error), "{path}");
    }
}
