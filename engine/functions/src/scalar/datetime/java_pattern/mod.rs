//! Java date and time patterns, such as `yyyy-MM-dd HH:mm:ss.SSS`.
//!
//! A pattern is compiled to items, which `format` prints and `parse` reads. Names are English, and
//! weeks are those of the United States: they begin on Sunday, and week 1 contains January 1.

mod format;
mod parse;
mod redundancy;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::iter::Peekable;
use std::rc::Rc;
use std::str::Chars;

use datafusion::common::exec_err;
use datafusion::error::Result;

pub(crate) use self::parse::{Mismatch, ParsedTime, numeric_offset, set};
use crate::pattern_cache::PatternCache;

/// The longest run of one letter, which is the widest field that Rust's formatter pads.
const RUN_MAX: usize = u16::MAX as usize;
/// The maximum nesting of optional sections.
const DEPTH_MAX: usize = 8;

/// The rules of a pattern. Flink's functions are divided between two of Java's classes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Style {
    /// Release 0.1.0: fixed widths, no offset but zero, and `hh` reads 15 as 3.
    V1,
    /// The default dialect. It corrects [`V1`](Self::V1) and keeps its other results.
    V2,
    /// `java.time.format.DateTimeFormatter`: fixed widths, and February 30 is the month's last day.
    JavaTime,
    /// `java.text.SimpleDateFormat`: any widths, fields carry over, and trailing text is ignored.
    JavaText,
}

impl Style {
    /// Returns whether the style belongs to the Flink dialect.
    pub(crate) fn is_flink(self) -> bool {
        matches!(self, Self::JavaTime | Self::JavaText)
    }

    fn letters(self) -> &'static str {
        match self {
            Self::V1 => "yuMLdDHhKkmsSaEQXZ",
            Self::V2 | Self::JavaTime => "yuMLdDHhKkmsSaEQXZGYwWFecqnNAxOVz",
            Self::JavaText => "yuMLdDHhKkmsSaEXZGYwWFz",
        }
    }
}

/// A compiled pattern.
#[derive(Debug)]
pub(crate) struct JavaPattern {
    items: Vec<Item>,
    style: Style,
}

#[derive(Debug)]
enum Item {
    Field(Field),
    Literal(String),
    /// A section in brackets. In [`Style::V2`] the brackets may also be literal, as they were in
    /// release 0.1.0.
    Optional(Vec<Item>),
}

/// A pattern letter and its repeat count.
#[derive(Debug, Clone, Copy)]
struct Field {
    letter: char,
    count: usize,
}

impl Field {
    fn is_zone(self) -> bool {
        "XxZOVz".contains(self.letter)
    }

    fn is_number(self) -> bool {
        match self.letter {
            'M' | 'L' | 'Q' | 'q' | 'e' | 'c' => self.count < 3,
            'a' | 'E' | 'G' => false,
            _ => !self.is_zone(),
        }
    }
}

thread_local! {
    /// One cache for each style.
    static COMPILED: RefCell<[PatternCache<JavaPattern>; 4]> =
        const { RefCell::new([const { PatternCache::new() }; 4]) };
}

impl JavaPattern {
    /// Compiles a pattern, or takes it from the thread's cache.
    ///
    /// # Errors
    /// The pattern has an unsupported letter, or exceeds a limit.
    pub(crate) fn cached(pattern: &str, style: Style) -> Result<Rc<Self>> {
        COMPILED.with_borrow_mut(|compiled| {
            compiled[style as usize].get(pattern, |pattern| Self::compile(pattern, style))
        })
    }

    fn compile(pattern: &str, style: Style) -> Result<Self> {
        let has_sections = matches!(style, Style::V2 | Style::JavaTime);
        let mut items: Vec<Item> = Vec::new();
        // The items before each open section.
        let mut outer: Vec<Vec<Item>> = Vec::new();
        let mut rest = pattern.chars().peekable();
        while let Some(c) = rest.next() {
            if c == '\'' {
                push_literal(&mut items, &quoted(&mut rest));
            } else if c.is_ascii_alphabetic() {
                let count = 1 + std::iter::from_fn(|| rest.next_if_eq(&c)).count();
                items.push(Item::Field(checked(Field { letter: c, count }, pattern, style)?));
            } else if c == '[' && has_sections {
                if outer.len() == DEPTH_MAX {
                    return exec_err!("a date pattern can nest at most {DEPTH_MAX} sections");
                }
                outer.push(std::mem::take(&mut items));
            } else if let Some(before) = outer.pop_if(|_| c == ']') {
                let section = std::mem::replace(&mut items, before);
                items.push(Item::Optional(section));
            } else {
                push_literal(&mut items, c.encode_utf8(&mut [0; 4]));
            }
        }
        while let Some(before) = outer.pop() {
            let unclosed = std::mem::replace(&mut items, before);
            if style == Style::V2 {
                push_literal(&mut items, "[");
                items.extend(unclosed);
            } else {
                items.push(Item::Optional(unclosed));
            }
        }
        Ok(Self { items, style })
    }
}

fn checked(field: Field, pattern: &str, style: Style) -> Result<Field> {
    let Field { letter, count } = field;
    if !style.letters().contains(letter) {
        return exec_err!("letter '{letter}' of the date pattern '{pattern}' is not supported");
    }
    if letter == 'z' && count > 3 {
        return exec_err!(
            "full zone names ('zzzz') in a date pattern are not supported; use 'z' or 'XXX'"
        );
    }
    if count > RUN_MAX {
        return exec_err!("a date pattern can repeat '{letter}' at most {RUN_MAX} times");
    }
    Ok(field)
}

/// Reads the text after an opening quote. Two quotes in a row stand for one.
fn quoted(rest: &mut Peekable<Chars<'_>>) -> String {
    let mut text = String::new();
    while let Some(c) = rest.next() {
        if c == '\'' && rest.next_if_eq(&'\'').is_none() {
            break;
        }
        text.push(c);
    }
    if text.is_empty() { "'".to_owned() } else { text }
}

fn push_literal(items: &mut Vec<Item>, text: &str) {
    match items.last_mut() {
        Some(Item::Literal(last)) => last.push_str(text),
        _ => items.push(Item::Literal(text.to_owned())),
    }
}

/// Returns the number of digits in the longest fraction of a second that a Java pattern has, or 0
/// if the pattern is invalid.
#[must_use]
pub fn fraction_digits(pattern: &str) -> usize {
    fn longest(items: &[Item]) -> usize {
        let digits = |item: &Item| match item {
            Item::Field(Field { letter: 'S', count }) => *count,
            Item::Optional(section) => longest(section),
            _ => 0,
        };
        items.iter().map(digits).max().unwrap_or(0)
    }
    JavaPattern::compile(pattern, Style::V2).map_or(0, |compiled| longest(&compiled.items))
}
