//! Java's regular expressions, translated for the `regex` crate.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::rc::Rc;

use datafusion::common::exec_datafusion_err;
use datafusion::error::{DataFusionError, Result};
use rainstorm_core::condition::Condition;
use regex::{CaptureLocations, Match, Regex};
use regex_syntax::ast::ErrorKind;
use regex_syntax::ast::parse::Parser;

use crate::pattern_cache::PatternCache;
use crate::udf::Strings;

/// A compiled pattern, or the reason why it is invalid.
pub(super) type Compiled = Rc<std::result::Result<JavaRegex, String>>;

thread_local! {
    static COMPILED: RefCell<PatternCache<std::result::Result<JavaRegex, String>>> =
        const { RefCell::new(PatternCache::new()) };
}

/// Compiles a pattern, or takes it from the thread's cache.
///
/// # Errors
/// The pattern may be valid in Java, but is not supported.
pub(super) fn compiled(pattern: &str) -> Result<Compiled> {
    COMPILED.with_borrow_mut(|cache| cache.get(pattern, compile))
}

/// Returns the regular expression, or an error if the pattern was invalid.
pub(super) fn valid(compiled: &Compiled) -> Result<&JavaRegex> {
    (**compiled).as_ref().map_err(|message| Condition::InvalidPattern.error(message))
}

fn compile(pattern: &str) -> Result<std::result::Result<JavaRegex, String>> {
    let translated = Translator::translate(pattern)?;
    if let Ok(regex) = Regex::new(&translated) {
        let groups = RefCell::new(regex.capture_locations());
        return Ok(Ok(JavaRegex { regex, groups }));
    }
    let Err(error) = Parser::new().parse(&translated) else {
        return Err(unsupported(pattern, "its size or a Unicode class"));
    };
    let feature = match error.kind() {
        ErrorKind::UnsupportedLookAround => "lookaround",
        ErrorKind::UnsupportedBackreference => "a backreference",
        ErrorKind::EscapeUnrecognized | ErrorKind::EscapeHexInvalid => "an escape sequence",
        ErrorKind::FlagUnrecognized => "a flag or an atomic group",
        ErrorKind::NestLimitExceeded(_) => "its depth",
        reason => return Ok(Err(format!("'{pattern}' is not a regular expression: {reason}"))),
    };
    Err(unsupported(pattern, feature))
}

fn unsupported(pattern: &str, feature: &str) -> DataFusionError {
    exec_datafusion_err!("the regular expression '{pattern}' is not supported because of {feature}")
}

/// A pattern argument. A constant is looked up once for all rows.
pub(super) struct Patterns<'a> {
    patterns: Strings<'a>,
    constant: Option<Compiled>,
}

impl<'a> Patterns<'a> {
    pub(super) fn new(patterns: Strings<'a>) -> Result<Self> {
        let constant = match patterns {
            Strings::Scalar(Some(pattern)) => Some(compiled(pattern)?),
            _ => None,
        };
        Ok(Self { patterns, constant })
    }

    /// Returns the pattern of a row, or `None` for NULL.
    pub(super) fn get(&self, row: usize) -> Result<Option<Compiled>> {
        match &self.constant {
            Some(constant) => Ok(Some(Rc::clone(constant))),
            None => self.patterns.get(row).map(compiled).transpose(),
        }
    }
}

#[derive(Debug)]
pub(super) struct JavaRegex {
    pub(super) regex: Regex,
    groups: RefCell<CaptureLocations>,
}

impl JavaRegex {
    /// Finds all matches. Unlike in the `regex` crate, an empty match may follow another directly.
    pub(super) fn matches<'t>(&self, text: &'t str) -> impl Iterator<Item = Match<'t>> {
        std::iter::successors(self.regex.find(text), move |last| {
            let skipped =
                if last.is_empty() { text[last.end()..].chars().next()?.len_utf8() } else { 0 };
            self.regex.find_at(text, last.end() + skipped)
        })
    }

    /// Returns a capture group of the first match from a byte offset on.
    pub(super) fn group<'t>(&self, text: &'t str, start: usize, group: usize) -> Option<&'t str> {
        if group == 0 {
            return self.regex.find_at(text, start).map(|found| found.as_str());
        }
        let mut groups = self.groups.borrow_mut();
        self.regex.captures_read_at(&mut groups, text, start)?;
        groups.get(group).map(|(start, end)| &text[start..end])
    }

    /// Returns a group number, if the pattern has that group.
    pub(super) fn group_number(&self, group: i64) -> Option<usize> {
        usize::try_from(group).ok().filter(|group| *group < self.regex.captures_len())
    }
}

/// The names in `\p{…}` that Java defines for ASCII only, as POSIX does.
const POSIX_CLASSES: &[&str] = &[
    "ASCII", "Alnum", "Alpha", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct",
    "Space", "Upper", "XDigit",
];

/// Writes a character so that it has no special meaning, inside or outside a class.
pub(super) fn push_literal(character: char, out: &mut String) {
    if character.is_alphanumeric() {
        out.push(character);
    } else {
        // Writing to a string does not fail.
        let _ = write!(out, r"\x{{{:x}}}", u32::from(character));
    }
}

struct Translator<'a> {
    rest: std::str::Chars<'a>,
    out: String,
    /// Whether the flag `U` has made the predefined classes cover Unicode.
    is_unicode: bool,
}

impl<'a> Translator<'a> {
    fn translate(pattern: &'a str) -> Result<String> {
        // With the flag R, a carriage return ends a line too.
        let mut this = Self { rest: pattern.chars(), out: "(?R)".to_owned(), is_unicode: false };
        let possessive = || unsupported(pattern, "a possessive quantifier");
        let mut open_classes = 0_usize;
        while let Some(character) = this.rest.next() {
            if character == '\\' {
                this.escape();
                continue;
            }
            this.out.push(character);
            let rest = this.rest.as_str();
            match character {
                '[' => open_classes += 1,
                ']' => open_classes = open_classes.saturating_sub(1),
                _ if open_classes > 0 => {}
                '(' if rest.starts_with('?') => this.flags(),
                '*' | '+' | '?' if rest.starts_with('+') => return Err(possessive()),
                '}' if rest.starts_with('+') && ends_count(&this.out) => return Err(possessive()),
                _ => {}
            }
        }
        Ok(this.out)
    }

    /// Copies the flags after `(`. For the `regex` crate, `U` would make quantifiers lazy.
    fn flags(&mut self) {
        let rest = &self.rest.as_str()[1..];
        let (flags, after) =
            rest.split_at(rest.find(|it: char| !it.is_ascii_alphabetic()).unwrap_or(0));
        self.is_unicode |= flags.contains('U');
        self.out.push('?');
        self.out.extend(flags.chars().filter(|flag| !matches!(flag, 'U' | 'u')));
        self.out.extend(flags.contains(['U', 'u']).then_some('u'));
        self.rest = after.chars();
    }

    fn escape(&mut self) {
        let Some(character) = self.rest.next() else { return self.out.push('\\') };
        let class = match character {
            'd' | 'D' if !self.is_unicode => "[:digit:]",
            's' | 'S' if !self.is_unicode => "[:space:]",
            'w' | 'W' if !self.is_unicode => "[:word:]",
            'h' | 'H' => r"\t\p{Zs}",
            'v' | 'V' => r"\n-\r\x{85}\x{2028}\x{2029}",
            'e' => r"\x{1b}",
            'R' => return self.out.push_str(r"(?:\r\n|[\n-\r\x{85}\x{2028}\x{2029}])"),
            'Q' => return self.quoted(),
            'p' | 'P' | 'x' if self.rest.as_str().starts_with('{') => {
                return self.braced(character);
            }
            _ if character.is_ascii_alphanumeric() => return self.out.extend(['\\', character]),
            _ => return push_literal(character, &mut self.out),
        };
        self.class(class, character.is_uppercase());
    }

    fn class(&mut self, class: &str, is_negated: bool) {
        self.out.extend([if is_negated { "[^" } else { "[" }, class, "]"]);
    }

    /// Translates what follows `\Q`.
    fn quoted(&mut self) {
        let rest = self.rest.as_str();
        let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
        quoted.chars().for_each(|character| push_literal(character, &mut self.out));
        self.rest = after.chars();
    }

    /// Translates the braces after `\p`, `\P` or `\x`.
    fn braced(&mut self, letter: char) {
        let Some((name, after)) = self.rest.as_str()[1..].split_once('}') else {
            return self.out.extend(['\\', letter]);
        };
        self.rest = after.chars();
        if letter != 'x' && !self.is_unicode && POSIX_CLASSES.contains(&name) {
            self.class(&format!("[:{}:]", name.to_lowercase()), letter == 'P');
        } else {
            let _ = write!(self.out, r"\{letter}{{{name}}}");
        }
    }
}

/// Returns whether a pattern ends with a count such as `{2,3}`.
fn ends_count(pattern: &str) -> bool {
    let before =
        pattern[..pattern.len() - 1].trim_end_matches(|it: char| it.is_ascii_digit() || it == ',');
    before.ends_with('{')
}
