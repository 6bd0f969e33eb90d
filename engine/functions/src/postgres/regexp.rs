//! Regular expressions in PostgreSQL's syntax.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::condition::Condition;
use regex::{Captures, Regex};

use super::row::Takes::Text;
use super::row::{Row, check_size, strict};
use crate::pattern_cache::PatternCache;

/// These take a string, a pattern and flags.
pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_pattern", &[Text, Text], |row| {
            translate(row.text(0), row.text(1)).map(Some)
        }),
        strict("postgres_regexp_match", &[Text, Text, Text], |row| {
            Ok(compiled(row)?.captures(row.text(0)).as_ref().map(groups))
        }),
        strict("postgres_regexp_matches", &[Text, Text, Text], |row| {
            let regex = compiled(row)?;
            let all = regex.captures_iter(row.text(0)).take(count(row));
            Ok(Some(all.map(|found| groups(&found)).collect::<Vec<_>>()))
        }),
        strict("postgres_regexp_matches_v4", &[Text, Text, Text], |row| {
            let regex = compiled(row)?;
            let all = matches(&regex, row.text(0)).take(count(row));
            Ok(Some(all.map(|found| groups(&found)).collect::<Vec<_>>()))
        }),
        strict("postgres_regexp_substr", &[Text, Text, Text], |row| {
            Ok(compiled(row)?.find(row.text(0)).map(|found| found.as_str().to_owned()))
        }),
        strict("postgres_regexp_split", &[Text, Text, Text], split),
        strict("postgres_regexp_replace", &[Text, Text, Text, Text], |row| {
            replace(row, compiled(row)?.captures_iter(row.text(0)))
        }),
        strict("postgres_regexp_replace_v4", &[Text, Text, Text, Text], |row| {
            replace(row, matches(&*compiled(row)?, row.text(0)))
        }),
    ]
}

fn compiled(row: Row<'_>) -> Result<Rc<Regex>> {
    thread_local! {
        static CACHE: RefCell<PatternCache<Regex>> = const { RefCell::new(PatternCache::new()) };
    }
    let pattern = translate(row.text(1), row.text(2))?;
    CACHE.with_borrow_mut(|cache| {
        cache.get(&pattern, |pattern| {
            Regex::new(pattern).map_err(|error| {
                let reason = error.to_string();
                let reason = reason.rsplit("error: ").next().unwrap_or_default();
                Condition::InvalidPattern
                    .error(format!("invalid regular expression '{}': {reason}", row.text(1)))
            })
        })
    })
}

/// Finds all matches. Unlike `Regex::captures_iter`, it includes an empty match that directly
/// follows another match, so `.*` matches twice.
fn matches<'a>(regex: &'a Regex, text: &'a str) -> impl Iterator<Item = Captures<'a>> {
    let mut start = Some(0);
    std::iter::from_fn(move || {
        let found = regex.captures_at(text, start?)?;
        let whole = found.get_match();
        start = if whole.is_empty() {
            text[whole.end()..].chars().next().map(|next| whole.end() + next.len_utf8())
        } else {
            Some(whole.end())
        };
        Some(found)
    })
}

/// Returns the number of matches that a call uses.
fn count(row: Row<'_>) -> usize {
    if row.text(2).contains('g') { usize::MAX } else { 1 }
}

/// Converts a pattern and its flags to the syntax of the `regex` crate.
fn translate(pattern: &str, flags: &str) -> Result<String> {
    if let Some(flag) = flags.chars().find(|flag| !"cgimns".contains(*flag)) {
        return exec_err!("the flag '{flag}' of a regular expression is not supported");
    }
    let last_of = |wanted: &str| flags.chars().rfind(|flag| wanted.contains(*flag));
    let case = if last_of("ci") == Some('i') { "i" } else { "" };
    let lines = if matches!(last_of("mns"), Some('m' | 'n')) { "m" } else { "s" };
    let (mut text, mut characters) = (format!("(?{case}{lines})"), pattern.chars().peekable());
    let mut is_in_brackets = false;
    while let Some(character) = characters.next() {
        match character {
            '\\' => match characters.next() {
                Some('m') => text.push_str(r"\b{start}"),
                Some('M') => text.push_str(r"\b{end}"),
                Some('y') => text.push_str(r"\b"),
                Some('Y') => text.push_str(r"\B"),
                Some('Z') => text.push_str(r"\z"),
                Some('b') => text.push_str(r"\x08"),
                Some('B') => text.push_str(r"\\"),
                Some(plain @ ('<' | '>')) => text.push(plain),
                other => text.extend(['\\'].into_iter().chain(other)),
            },
            '[' if !is_in_brackets => {
                is_in_brackets = true;
                text.push('[');
                text.extend(characters.next_if_eq(&'^'));
                text.extend(characters.next_if_eq(&']'));
            }
            '[' if characters.peek() == Some(&':') => {
                let class: String = characters.by_ref().take_while(|it| *it != ']').collect();
                match class.as_str() {
                    ":alpha:" => text.push_str(r"\p{Alphabetic}"),
                    ":alnum:" => text.push_str(r"\p{Alphabetic}0-9"),
                    ":upper:" => text.push_str(r"\p{Uppercase}"),
                    ":lower:" => text.push_str(r"\p{Lowercase}"),
                    other => text.extend(["[", other, "]"]),
                }
            }
            '[' | '&' | '~' if is_in_brackets => text.extend(['\\', character]),
            _ => {
                is_in_brackets &= character != ']';
                text.push(character);
            }
        }
    }
    Ok(text)
}

/// Returns the groups of a match, or the whole match if the pattern has none.
fn groups(found: &Captures<'_>) -> Vec<Option<String>> {
    let groups = found.iter().skip(usize::from(found.len() > 1));
    groups.map(|group| group.map(|group| group.as_str().to_owned())).collect()
}

/// Splits at the matches, except at empty ones at either end or directly after another match.
fn split(row: Row<'_>) -> Result<Option<Vec<Option<String>>>> {
    let (text, mut parts, mut start) = (row.text(0), Vec::new(), 0);
    for found in compiled(row)?.find_iter(text) {
        if found.start() < text.len() && found.end() > start {
            parts.push(Some(text[start..found.start()].to_owned()));
            start = found.end();
        }
    }
    parts.push(Some(text[start..].to_owned()));
    Ok(Some(parts))
}

fn replace<'a>(row: Row<'a>, all: impl Iterator<Item = Captures<'a>>) -> Result<Option<String>> {
    let (text, mut replaced, mut copied) = (row.text(0), String::new(), 0);
    for found in all.take(count(row)) {
        let group = |number: usize| found.get(number).map_or("", |group| group.as_str());
        let whole = found.get_match();
        replaced.push_str(&text[copied..whole.start()]);
        copied = whole.end();
        let mut characters = row.text(3).chars().peekable();
        while let Some(character) = characters.next() {
            let is_escaped =
                |next: &char| character == '\\' && matches!(next, '1'..='9' | '&' | '\\');
            match characters.next_if(is_escaped) {
                Some('&') => replaced.push_str(group(0)),
                Some(digit @ '1'..='9') => replaced.push_str(group(digit as usize - '0' as usize)),
                _ => replaced.push(character),
            }
            check_size(replaced.len())?;
        }
    }
    Ok(Some(replaced + &text[copied..]))
}
