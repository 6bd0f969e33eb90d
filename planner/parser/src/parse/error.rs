//! Converts sqlparser's errors to ours.

use sqlparser::parser::ParserError;
use sqlparser::tokenizer::Location;

use crate::error::{SqlError, SqlErrorCode, suggest};

/// Words that are often mistyped inside statements, for suggestions.
const CLAUSES: &[&str] = &[
    "FROM",
    "WHERE",
    "GROUP",
    "HAVING",
    "ORDER",
    "LIMIT",
    "SELECT",
    "VALUES",
    "UNION",
    "WATERMARK",
    "PARTITIONED",
    "ENFORCED",
    "PRIMARY",
    "WITH",
    "INTO",
    "JOIN",
    "RETURN",
    "RETURNS",
    "TABLE",
    "VIEW",
    "FUNCTION",
    "TABLES",
    "VIEWS",
    "FUNCTIONS",
    "SETTINGS",
];

// `ParserError` holds only a string, so the dialect's own errors carry their parts behind these
// markers until they become a `SqlError`.
/// Separates a message from a quoted suggestion.
pub(super) const SUGGESTION: &str = "; did you mean ";
/// Ends the refusal of a feature.
pub(super) const REFUSED: &str = " is not supported";
/// Precedes the name of an unknown type.
pub(super) const UNKNOWN_TYPE: &str = "there is no type '";

impl From<ParserError> for SqlError {
    /// Extracts the position that sqlparser appends to its message.
    fn from(error: ParserError) -> Self {
        let text = match error {
            ParserError::ParserError(text) | ParserError::TokenizerError(text) => text,
            ParserError::RecursionLimitExceeded => "expression is nested too deeply".to_owned(),
        };
        let (text, location) = split_location(&text);
        let (message, help) = match text.split_once(SUGGESTION) {
            Some((message, name)) => (message, Some(format!("did you mean {name}"))),
            None => (text, None),
        };
        let message = match message.strip_prefix("Expected: ") {
            Some(rest) => format!("expected {rest}"),
            None if message.starts_with("Expected ") => message.replacen('E', "e", 1),
            None if message.starts_with("No infix parser for token") => {
                "there is no such operator".to_owned()
            }
            None => message.trim_start_matches("sql parser error: ").to_owned(),
        };
        let message = message.replace("literal int", "an integer");
        let found = message.split_once(", found: ").map(|(_, found)| found.to_owned());
        let code = if message.ends_with(REFUSED) {
            SqlErrorCode::Unsupported
        } else {
            SqlErrorCode::Parse
        };
        let mut error = Self::at_location(code, location, message);
        error.help = help;
        if let Some((_, name)) = error.message.split_once(UNKNOWN_TYPE) {
            error.length = name.trim_end_matches('\'').chars().count().max(1);
        }
        if let Some(found) = found {
            error.message = error.message.replace(", found: EOF", ", found end of input");
            error.length = found.chars().count().max(1);
            if found.eq_ignore_ascii_case("UNSIGNED") {
                error.help = Some(
                    "unsigned types are not supported; use BIGINT or DECIMAL(20, 0)".to_owned(),
                );
            }
            let is_clause = CLAUSES.iter().any(|clause| clause.eq_ignore_ascii_case(&found));
            if error.help.is_none() && !is_clause {
                error = error.with_suggestion(suggest(&found, CLAUSES.iter().copied()));
            }
        }
        error
    }
}

fn split_location(text: &str) -> (&str, Location) {
    let parse = || {
        let (message, place) = text.rsplit_once(" at Line: ")?;
        let (line, column) = place.split_once(", Column: ")?;
        Some((message, Location::new(line.parse().ok()?, column.parse().ok()?)))
    };
    parse().unwrap_or((text, Location::empty()))
}
