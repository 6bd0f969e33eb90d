//! Finds the passwords in SQL text, so that they can be masked wherever the text is shown.
//!
//! The text may be invalid, and a password may be in a comment, so this matches patterns and does
//! not parse. Where the end of a value is in doubt, too much is masked.

mod urls;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;

use rainstorm_core::connector::{Connector, connectors};
use rainstorm_core::format::message_formats;
use rainstorm_core::secret::{MASK, without_references};
use regex::Regex;

use crate::error::SqlError;
use crate::parse::flatten;

#[doc(hidden)]
pub use self::urls::{is_url_key, without_url_path};

/// A key that contains one of these is secret, even if it is misspelled or nothing declares it.
const SECRET_WORDS: [&str; 5] = ["passw", "pasw", "jaas", "secret", "token"];
/// Begins the options of `datagen` that contain a column's name.
const COLUMN_OPTIONS: &str = "fields.";
/// A shorter password is too likely to be an ordinary part of a message.
const RECOGNIZABLE_LENGTH: usize = 4;

/// Matches a space or a comment.
const GAP: &str = r"(?:\s|--.*\n|/\*(?s:.*?)\*/)";

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a valid pattern")
}

/// The key of an option, up to its value. A key without single quotes must contain a dot, which
/// tells it from most columns.
static KEY: LazyLock<Regex> = LazyLock::new(|| {
    let quoted = format!(r"'\s*([\w.-]+)\s*'(?:{GAP}*={GAP}*|\s+')");
    let dotted = r#"["`']?((?:properties|\w+-confluent|key|value)\.[\w.-]+)["`']?\s*[=:]\s*"#;
    pattern(&format!("{quoted}|{dotted}"))
});
/// CREATE SECRET, up to its value.
static SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let start = format!(r"(?i)\b(?:create|replace|temp|temporary|persistent){GAP}+secret{GAP}+");
    let name = format!(r#"(?:if{GAP}+not{GAP}+exists{GAP}+)?(?:[\w`".-]+{GAP}*)?"#);
    pattern(&format!(r"{start}{name}(?:as\b{GAP}*)?"))
});
/// CREATE USER or ALTER USER, up to its password or to the quote that begins its first string.
static USER: LazyLock<Regex> = LazyLock::new(|| {
    let start = format!(r"(?i)\b(?:create|replace|temp|temporary|alter){GAP}+(?:user|role)\b");
    let password = format!(r"\b(?:pass?w\w*|identified\s+by)\b(?:{GAP}|=)*");
    pattern(&format!(r"{start}{GAP}*[^\s;']*(?:{GAP}|[^;'])*?(?:{password}|')"))
});
static AFTER_PASSWORD: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)^\s*(?:;|--|/\*|$|role\s+\w+\s*(?:;|$))"));
/// What follows the closing quote of a value.
static AFTER_VALUE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\s*(?:[,)]|--|/\*|$)"));
static AFTER_STATEMENT: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\s*(?:;|--|/\*|$)"));
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$\{[\w.-]+\}"));
/// A JAAS configuration, without references, that has a user name and an empty password.
static JAAS_WITHOUT_PASSWORD: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r#"^[\w.]+\s+\w+(?:\s+(?:username\s*=\s*"[^"]*"|password\s*=\s*""))+\s*;?$"#)
});

/// Returns whether the value of an option must not be shown.
#[must_use]
pub fn is_secret_key(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let of_connector = || {
        let mut options = connectors().into_iter().flat_map(Connector::options);
        options.any(|option| option.is_secret && option.matches(&key))
    };
    let of_format = || {
        message_formats().any(|format| {
            let own = key.split_once(&format!("{}.", format.name())).map_or("", |(_, own)| own);
            format.options().iter().any(|option| option.is_secret && option.matches(own))
        })
    };
    let has_word = SECRET_WORDS.iter().any(|word| key.contains(word));
    (has_word && !key.starts_with(COLUMN_OPTIONS)) || of_connector() || of_format()
}

/// The passwords in a text: those of users, the values of secret options and of CREATE SECRET, and
/// those in the URLs of options.
pub struct Passwords<'a> {
    text: &'a str,
    /// The values without their quotes, in order. They do not overlap.
    values: Vec<Range<usize>>,
}

impl<'a> Passwords<'a> {
    /// Finds the passwords in SQL text.
    #[must_use]
    pub fn find(text: &'a str) -> Self {
        let mut found = Self::values_in(text);
        // The patterns know neither nested comments nor escapes.
        if let Cow::Owned(flat) = flatten(text) {
            found.extend(Self::values_in(&flat));
        }
        found.sort_by_key(|value| value.start);
        let mut values: Vec<Range<usize>> = Vec::new();
        for value in found {
            match values.last_mut() {
                Some(last) if value.start <= last.end => last.end = last.end.max(value.end),
                _ => values.push(value),
            }
        }
        Self { text, values }
    }

    /// Returns the values that the patterns match, in any order.
    fn values_in(text: &str) -> Vec<Range<usize>> {
        let secrets = SECRET.find_iter(text).map(|it| value_at(text, it.end(), &AFTER_STATEMENT));
        let mut found: Vec<_> = secrets.collect();
        found.extend(USER.find_iter(text).map(|it| {
            value_at(text, it.end() - usize::from(it.as_str().ends_with('\'')), &AFTER_PASSWORD)
        }));
        let mut next = 0;
        while let Some(option) = KEY.captures_at(text, next) {
            let (before, [key]) = option.extract();
            let is_at_quote = before.ends_with('\'');
            next = option.get_match().end() - usize::from(is_at_quote);
            if !key.contains('.') && !may_begin_option(&text[..option.get_match().start()]) {
                continue;
            }
            if is_secret_key(key) {
                let value = value_at(text, next, &AFTER_VALUE);
                next = value.end;
                found.push(value);
            } else if is_url_key(key) {
                let value = value_at(text, next, &AFTER_VALUE);
                let parts = urls::credentials(&text[value.clone()]);
                found.extend(parts.map(|part| value.start + part.start..value.start + part.end));
            }
        }
        found
    }

    /// Returns whether a password contains the variable `${name}`.
    #[must_use]
    pub fn has_variable(&self, name: &str) -> bool {
        let variable = format!("${{{name}}}");
        self.values.iter().any(|value| self.text[value.clone()].contains(&variable))
    }

    /// Returns the text with each password replaced by [`MASK`].
    #[must_use]
    pub fn masked(&self) -> String {
        self.replaced(|_| MASK.to_owned())
    }

    /// Returns the text with a star for each character of a password, so that positions still hold.
    #[must_use]
    pub fn starred(&self) -> String {
        self.replaced(|value| value.chars().map(|c| if c == '\n' { c } else { '*' }).collect())
    }

    /// Removes the passwords from an error about the text.
    #[doc(hidden)]
    pub fn mask_error(&self, error: &mut SqlError) {
        error.message = self.mask_message(&error.message, error.line, error.column);
        error.help = error.help.as_ref().map(|help| self.mask_message(help, 0, 0));
    }

    /// Removes the passwords from a message about a position of the text.
    #[doc(hidden)]
    pub fn mask_message(&self, message: &str, line: usize, column: usize) -> String {
        let offset = offset_of(self.text, line, column);
        let mut message = message.to_owned();
        for value in self.written() {
            // A syntax error quotes the token that it found, which may be a part of the value.
            let is_inside = offset.is_some_and(|it| value.start <= it + 1 && it <= value.end);
            if is_inside && let Some((expected, _)) = message.split_once(", found: ") {
                message = format!("{expected}, found: {MASK}");
            }
            let value = &self.text[value];
            if value.len() >= RECOGNIZABLE_LENGTH {
                message = message.replace(value, MASK).replace(&value.replace("''", "'"), MASK);
            }
        }
        message
    }

    /// Returns the values that are written out, and not given by references or variables.
    fn written(&self) -> impl Iterator<Item = Range<usize>> {
        let written = self.values.iter().filter(|value| {
            let rest = without_references(&self.text[value.start..value.end]);
            let rest = VARIABLE.replace_all(rest.trim(), "");
            !(rest.trim_matches(':').is_empty() || JAAS_WITHOUT_PASSWORD.is_match(&rest))
        });
        written.cloned()
    }

    fn replaced(&self, mask: impl Fn(&str) -> String) -> String {
        let (mut text, mut end) = (String::new(), 0);
        for value in self.written() {
            text.push_str(&self.text[end..value.start]);
            end = value.end;
            text.push_str(&mask(&self.text[value]));
        }
        text + &self.text[end..]
    }
}

/// Returns whether an option can follow this text. `doc ->> 'token' = 'x'` is no option.
fn may_begin_option(before: &str) -> bool {
    let last = before
        .strip_suffix(['E', 'e'])
        .unwrap_or(before)
        .trim_end_matches([' ', '\t'])
        .chars()
        .next_back();
    last.is_none_or(|c| matches!(c, '(' | ',' | '\'' | '-' | '*' | '/' | '\n'))
}

/// Returns the value that begins at `start`, without its quotes. A quote ends the value only if
/// `after` matches behind it, because a password may contain a quote that was not doubled.
fn value_at(text: &str, start: usize, after: &Regex) -> Range<usize> {
    let has_prefix = matches!(text.as_bytes()[start..], [b'E' | b'e', b'\'', ..]);
    let start = start + usize::from(has_prefix);
    let Some(quote) = text[start..].chars().next().filter(|c| matches!(c, '\'' | '"' | '`')) else {
        let length = text[start..].find([';', '\n']);
        return start..length.map_or(text.len(), |length| start + length);
    };
    let mut end = start + 1;
    while let Some(length) = text[end..].find(quote) {
        let rest = &text[end + length + 1..];
        if after.is_match(rest) {
            return start + 1..end + length;
        }
        end += length + if rest.starts_with(quote) { 2 } else { 1 };
    }
    start + 1..text.len()
}

/// Returns the byte offset of a 1-based line and column.
fn offset_of(text: &str, line: usize, column: usize) -> Option<usize> {
    let start: usize = text.split_inclusive('\n').take(line.checked_sub(1)?).map(str::len).sum();
    let (offset, _) = text[start..].char_indices().nth(column.checked_sub(1)?)?;
    Some(start + offset)
}

#[cfg(test)]
mod tests;
