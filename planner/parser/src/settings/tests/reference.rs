//! Generates `docs/settings.md` from the declarations and checks that it is current.

use std::path::PathBuf;
use std::{env, fs};

use crate::settings::flink::{self, FlinkKey};
use crate::settings::keys::{ALIASES, KEYS, Kind};

/// The page's prose, with a `{placeholder}` for each table.
const TEMPLATE: &str = include_str!("reference.md");

fn code(values: &[&str]) -> String {
    let quoted = values.iter().map(|value| format!("`'{value}'`"));
    quoted.collect::<Vec<_>>().join(", ")
}

fn settings() -> Vec<String> {
    let rows = KEYS.iter().map(|key| {
        let values = match key.kind {
            Kind::String => "string".to_owned(),
            Kind::Pool => "name".to_owned(),
            Kind::Duration => "duration".to_owned(),
            Kind::Memory => "size".to_owned(),
            Kind::Number { min, max } => format!("integer, {min} to {max}"),
            Kind::Position => "timestamp or position".to_owned(),
            Kind::Factor => "number, 1 to 100".to_owned(),
            Kind::OneOf(values) => code(values),
            Kind::Reference => "reference".to_owned(),
            Kind::TimeZone => "time zone".to_owned(),
        };
        let default =
            if key.default.is_empty() { "unset".to_owned() } else { code(&[key.default]) };
        format!("| `{}` | {values} | {default} | {} |", key.name, key.description)
    });
    let mut rows: Vec<String> = rows.collect();
    rows.sort();
    rows
}

fn aliases() -> Vec<String> {
    let rows = ALIASES.iter().map(|(alias, key, ignored)| {
        let note = ignored.map_or_default(|value| format!("; `'{value}'` has no effect"));
        format!("| `{alias}` | `{key}`{note} |")
    });
    rows.collect()
}

/// Lists the keys that accept any value, with one row for each reason.
fn ignored() -> Vec<String> {
    let mut groups: Vec<(&str, Vec<String>)> = Vec::new();
    for key in flink::KEYS.iter().filter(|key| key.accepted.is_empty()) {
        let name = format!("`{}`", key.name);
        match groups.iter_mut().find(|(reason, _)| *reason == key.reason) {
            Some((_, names)) => names.push(name),
            None => groups.push((key.reason, vec![name])),
        }
    }
    groups.iter().map(|(reason, names)| format!("| {} | {reason} |", names.join("<br>"))).collect()
}

fn restricted() -> Vec<String> {
    let row = |FlinkKey { name, accepted, reason, help }: &FlinkKey| {
        format!("| `{name}` | {} | {reason} | {help} |", code(accepted))
    };
    flink::KEYS.iter().filter(|key| !key.accepted.is_empty()).map(row).collect()
}

fn page() -> String {
    TEMPLATE
        .replace("{settings}", &settings().join("\n"))
        .replace("{aliases}", &aliases().join("\n"))
        .replace("{ignored}", &ignored().join("\n"))
        .replace("{restricted}", &restricted().join("\n"))
}

fn repository() -> PathBuf {
    env::var_os("INSTA_WORKSPACE_ROOT").map_or_else(
        || PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("Cargo sets it")).join("../.."),
        PathBuf::from,
    )
}

#[test]
fn the_settings_page_matches_the_code() {
    let path = repository().join("docs/settings.md");
    if env::var_os("RAINSTORM_UPDATE_DOCS").is_some_and(|value| value == "1") {
        fs::write(&path, page()).unwrap();
    }
    assert!(
        fs::read_to_string(&path).is_ok_and(|found| found == page()),
        "docs/settings.md is out of date; run this test with RAINSTORM_UPDATE_DOCS=1"
    );
}
