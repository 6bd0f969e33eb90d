//! Generates the reference pages in `docs/` from the code, and checks that they are current.
//!
//! With `RAINSTORM_UPDATE_DOCS=1` the tests rewrite the pages instead.

mod cli_page;
mod metrics_page;

use std::path::PathBuf;
use std::{env, fs};

fn repository() -> PathBuf {
    env::var_os("INSTA_WORKSPACE_ROOT").map_or_else(
        || PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("Cargo sets it")).join(".."),
        PathBuf::from,
    )
}

fn assert_current(page: &str, expected: &str) {
    let path = repository().join(page);
    if env::var_os("RAINSTORM_UPDATE_DOCS").is_some_and(|value| value == "1") {
        fs::write(&path, expected).unwrap();
    }
    assert!(
        fs::read_to_string(&path).is_ok_and(|found| found == expected),
        "{page} is out of date; run this test with RAINSTORM_UPDATE_DOCS=1"
    );
}

/// Escapes plain text for Markdown, including table cells.
fn escape(text: &str) -> String {
    text.replace('|', "\\|").replace('*', "\\*").replace('<', "&lt;")
}

/// Formats values as a comma-separated list of code spans.
fn code_list(values: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    values.into_iter().map(|value| format!("`{value}`")).collect::<Vec<_>>().join(", ")
}

fn table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut lines = vec![header.join(" | "), vec!["---"; header.len()].join(" | ")];
    lines.extend(rows.into_iter().map(|row| row.join(" | ")));
    lines.iter().map(|line| format!("| {line} |")).collect::<Vec<_>>().join("\n")
}
