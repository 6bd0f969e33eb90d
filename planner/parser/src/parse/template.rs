//! Substitution of `${NAME}` variables, and the limits on the size of statements and scripts.

use std::collections::BTreeMap;

use sqlparser::tokenizer::Location;

use super::flatten;
use crate::error::{SqlError, SqlErrorCode, SqlErrors, suggest};

/// The maximum size of one statement, after variables are substituted.
const STATEMENT_BYTES_MAX: usize = 16 << 20;

/// The maximum size of one script.
const SCRIPT_BYTES_MAX: usize = 64 << 20;

/// A script with its variables substituted, and a map from each character to its original position.
pub struct Template {
    text: String,
    /// The position in the script of each character of `text`, and of its end.
    places: Vec<Location>,
    /// Index in `places` of each line of `text`.
    lines: Vec<usize>,
}

/// The lexical state of a scan through SQL text.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Code,
    Quoted(char),
    LineComment,
    BlockComment,
    Hint,
}

impl Template {
    /// Substitutes the variables everywhere except in comments.
    ///
    /// # Errors
    /// One error for each variable without a value, or one error if the text is too long.
    pub fn new(script: &str, variables: &BTreeMap<String, String>) -> Result<Self, SqlErrors> {
        check_written_length(script)?;
        let mut template = Self { text: String::new(), places: Vec::new(), lines: vec![0] };
        let mut errors = Vec::new();
        let mut state = State::Code;
        let mut place = Location::new(1, 1);
        // Editors of some systems begin every file with a byte order mark.
        let mut rest = script.strip_prefix('\u{feff}').unwrap_or(script);
        let flat = flatten(rest);
        let (mut start, mut start_place) = (0, place);
        while let Some(c) = rest.chars().next() {
            check_length(template.text.len() - start, template.text.len(), start_place)?;
            if let Some(name) = variable(rest).filter(|_| !state.is_comment()) {
                let length = name.len() + 3;
                match variables.get(name) {
                    Some(value) => value.chars().for_each(|c| template.push(c, place)),
                    None => errors.push(unknown(name, place, variables)),
                }
                place.column += rest[..length].chars().count() as u64;
                rest = &rest[length..];
                continue;
            }
            state = state.after(&flat[flat.len() - rest.len()..]);
            template.push(c, place);
            place = next_place(place, c);
            rest = &rest[c.len_utf8()..];
            let is_before_statement = c.is_whitespace() && start + 1 == template.text.len();
            if state == State::Code && (c == ';' || is_before_statement) {
                (start, start_place) = (template.text.len(), place);
            }
        }
        check_length(template.text.len() - start, template.text.len(), start_place)?;
        template.places.push(place);
        SqlErrors::check(errors)?;
        Ok(template)
    }

    /// Returns the text after substitution.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Maps the positions of errors back to the original script.
    pub fn locate(&self, mut errors: SqlErrors) -> SqlErrors {
        for error in &mut errors.0 {
            (error.line, error.column) = self.original(error.line, error.column);
        }
        errors
    }

    /// Maps a line and a column back to the original script.
    pub fn original(&self, line: usize, column: usize) -> (usize, usize) {
        let start = line.checked_sub(1).and_then(|line| self.lines.get(line));
        let place = start.and_then(|start| self.places.get(start + column.max(1) - 1));
        place.map_or((line, column), |place| (place.line as usize, place.column as usize))
    }

    fn push(&mut self, c: char, place: Location) {
        self.text.push(c);
        self.places.push(place);
        if c == '\n' {
            self.lines.push(self.places.len());
        }
    }
}

impl State {
    fn is_comment(self) -> bool {
        matches!(self, Self::LineComment | Self::BlockComment)
    }

    /// Returns the state after the first character of `rest`.
    fn after(self, rest: &str) -> Self {
        let c = rest.chars().next();
        match self {
            Self::Code if rest.starts_with("--") => Self::LineComment,
            Self::Code if rest.starts_with("/*+") => Self::Hint,
            Self::Code if rest.starts_with("/*") => Self::BlockComment,
            Self::Code => match c {
                Some(quote @ ('\'' | '"' | '`')) => Self::Quoted(quote),
                _ => Self::Code,
            },
            // A doubled quote closes and reopens the string, which has the same effect.
            Self::Quoted(quote) if c == Some(quote) => Self::Code,
            Self::LineComment if c == Some('\n') => Self::Code,
            // The comment ends at the slash that follows a star.
            Self::BlockComment | Self::Hint if rest.starts_with("*/") => Self::Code,
            other => other,
        }
    }
}

/// Rejects a text that is obviously too long, without scanning it character by character.
fn check_written_length(script: &str) -> Result<(), SqlError> {
    let mut start = 0;
    for part in script.split(';') {
        if let Err(error) = check_length(part.len(), script.len(), Location::new(1, 1)) {
            let before = &script[..start + part.len() - part.trim_start().len()];
            return Err(SqlError { line: before.matches('\n').count() + 1, ..error });
        }
        start += part.len() + 1;
    }
    Ok(())
}

fn check_length(statement: usize, script: usize, place: Location) -> Result<(), SqlError> {
    let (what, limit, help) = if statement > STATEMENT_BYTES_MAX {
        ("statement", STATEMENT_BYTES_MAX, "put its data into a file and read it as a table")
    } else if script > SCRIPT_BYTES_MAX {
        ("script", SCRIPT_BYTES_MAX, "split it into several scripts")
    } else {
        return Ok(());
    };
    let message = format!("a {what} of more than {} MiB is not supported", limit >> 20);
    Err(SqlError::at_location(SqlErrorCode::Unsupported, place, message).with_help(help))
}

/// Returns the position that follows a character.
pub(crate) fn next_place(place: Location, c: char) -> Location {
    if c == '\n' {
        Location::new(place.line + 1, 1)
    } else {
        Location::new(place.line, place.column + 1)
    }
}

/// Returns the name if the text begins with `${NAME}`.
pub(crate) fn variable(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("${")?;
    let end = rest.find(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | '.' | '-'))?;
    (end > 0 && rest[end..].starts_with('}')).then(|| &rest[..end])
}

fn unknown(name: &str, place: Location, variables: &BTreeMap<String, String>) -> SqlError {
    let message = format!("variable '{name}' has no value");
    let mut error = SqlError::at_location(SqlErrorCode::UnknownVariable, place, message);
    error.length = name.chars().count() + 3;
    match suggest(name, variables.keys().map(String::as_str)) {
        Some(known) => error.with_suggestion(Some(known)),
        None => error.with_help(format!("define it with -D {name}=value")),
    }
}
