//! Rewords the errors of Arrow's JSON reader.

use arrow::error::ArrowError;
use rainstorm_core::wording::{shortened, tidy, with_sql_types};

/// Returns why an object is malformed.
pub(super) fn reason(error: ArrowError) -> String {
    match error {
        ArrowError::JsonError(reason) => in_our_words(&shortened(&reason)),
        other => in_our_words(&shortened(&other.to_string())),
    }
}

fn in_our_words(reason: &str) -> String {
    let field = |rest: &'_ str| {
        let (name, rest) = rest.split_once("': ")?;
        Some(format!("field '{name}': {}", in_our_words(rest)))
    };
    let value = |rest: &'_ str| {
        let (value, data_type) = rest.split_once(" as ")?;
        let data_type = data_type.split(": ").next().unwrap_or(data_type);
        Some(format!("expected {}, found {value}", with_sql_types(data_type)))
    };
    let kind = |rest: &'_ str| {
        let (expected, found) = rest.split_once(" got ")?;
        let expected = match expected {
            "{" => "an object",
            "[" => "an array",
            "primitive" => "a single value",
            other => return Some(format!("expected {}, found {found}", other.to_uppercase())),
        };
        Some(format!("expected {expected}, found {found}"))
    };
    let character = |rest: &'_ str| {
        let (found, what) = rest.split_once(" whilst parsing ")?;
        Some(format!("unexpected {found} in {what}"))
    };
    let end = |what: &'_ str| Some(format!("the line ends inside {what}"));
    let strip = |prefix| reason.strip_prefix(prefix);
    strip("whilst decoding field '")
        .and_then(field)
        .or_else(|| strip("failed to parse ").and_then(value))
        .or_else(|| strip("expected ").and_then(kind))
        .or_else(|| strip("Encountered unexpected ").and_then(character))
        .or_else(|| strip("Truncated record whilst reading ").and_then(end))
        .unwrap_or_else(|| tidy(reason))
}
