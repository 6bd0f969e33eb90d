//! Regular expressions that find lines in a whole block at once.

use std::fmt;

use memchr::memrchr;
use regex_automata::Input;
use regex_automata::meta::{self, Regex};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Look, Repetition};

use super::prefilter::{Candidate, Prefilter, line_after};
use crate::storage::block::END;
use crate::storage::ngrams::NgramFilter;

/// A regular expression that matches each line separately. No match spans two lines, so a block's
/// text can be searched without splitting it.
#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    regex: Regex,
    prefilter: Option<Prefilter>,
    needs: RequiredLiterals,
}

/// An invalid regular expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadPattern {
    what: String,
    /// The character position of the error.
    at: Option<usize>,
}

impl fmt::Display for BadPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        self.at.map_or(Ok(()), |at| write!(f, " at character {at}"))
    }
}

impl std::error::Error for BadPattern {}

impl Pattern {
    /// Compiles a regular expression in the syntax of the `regex` crate.
    ///
    /// # Errors
    /// If it is invalid or too large.
    pub(crate) fn new(text: &str, ignores_case: bool) -> Result<Self, BadPattern> {
        let parsed = ParserBuilder::new()
            .case_insensitive(ignores_case)
            .multi_line(true)
            .line_terminator(END)
            .build()
            .parse(text);
        let parsed = parsed.map_err(|error| match error {
            regex_syntax::Error::Parse(error) => {
                BadPattern { what: error.kind().to_string(), at: Some(error.span().start.column) }
            }
            regex_syntax::Error::Translate(error) => {
                BadPattern { what: error.kind().to_string(), at: Some(error.span().start.column) }
            }
            other => BadPattern { what: other.to_string(), at: None },
        })?;
        let in_line = within_line(&parsed);
        let config = meta::Config::new().line_terminator(END).utf8_empty(true);
        let regex = meta::Builder::new().configure(config).build_from_hir(&in_line);
        let regex = regex.map_err(|error| {
            let too_large = |bytes| format!("it needs more than {} MB", bytes >> 20);
            let what = error.size_limit().map_or_else(|| error.to_string(), too_large);
            BadPattern { what, at: None }
        })?;
        let prefilter = if regex.is_accelerated() { None } else { Prefilter::of(&in_line) };
        Ok(Self { regex, prefilter, needs: RequiredLiterals::of(&in_line) })
    }

    /// Returns the end offsets of the matching lines in a block's text.
    pub(crate) fn ends(&self, text: &[u8]) -> Vec<usize> {
        let Some(prefilter) = &self.prefilter else {
            let next = |from| self.find(text, from).map(|at| line_after(text, at) - 1);
            return std::iter::successors(next(0), |end| next(end + 1)).collect();
        };
        let is_found = |Candidate { end, is_sure }: &Candidate| {
            *is_sure || {
                let start = memrchr(END, &text[..*end]).map_or(0, |before| before + 1);
                self.regex.is_match(&text[start..*end])
            }
        };
        prefilter.candidates(text).into_iter().filter(is_found).map(|held| held.end).collect()
    }

    /// Returns the end of the first match at or after `from`. The end identifies the line, and
    /// finding the start would take a second search.
    fn find(&self, text: &[u8], from: usize) -> Option<usize> {
        let input = Input::new(text).range(from..).earliest(true);
        // Some expressions match the empty string after the last line.
        self.regex.search_half(&input).map(|found| found.offset()).filter(|end| *end < text.len())
    }

    /// Returns whether a block may contain a match.
    pub(crate) fn may_be_in(&self, ngrams: &NgramFilter) -> bool {
        self.needs.are_in(ngrams)
    }
}

/// Returns whether a block may contain a string.
pub(crate) fn may_have(ngrams: &NgramFilter, text: &str) -> bool {
    ngrams.may_have(text.to_ascii_lowercase().as_bytes())
}

/// Rewrites an expression so that its anchors match at line boundaries and no match crosses one.
fn within_line(hir: &Hir) -> Hir {
    match hir.kind() {
        HirKind::Empty => Hir::empty(),
        HirKind::Literal(literal) if literal.0.contains(&END) => Hir::fail(),
        HirKind::Literal(literal) => Hir::literal(literal.0.clone()),
        HirKind::Class(Class::Unicode(class)) => {
            let end = char::from(END);
            let mut class = class.clone();
            class.difference(&ClassUnicode::new([ClassUnicodeRange::new(end, end)]));
            Hir::class(Class::Unicode(class))
        }
        HirKind::Class(Class::Bytes(class)) => {
            let mut class = class.clone();
            let end = regex_syntax::hir::ClassBytesRange::new(END, END);
            class.difference(&regex_syntax::hir::ClassBytes::new([end]));
            Hir::class(Class::Bytes(class))
        }
        HirKind::Look(Look::Start | Look::StartCRLF) => Hir::look(Look::StartLF),
        HirKind::Look(Look::End | Look::EndCRLF) => Hir::look(Look::EndLF),
        HirKind::Look(look) => Hir::look(*look),
        HirKind::Repetition(repetition) => {
            let sub = Box::new(within_line(&repetition.sub));
            Hir::repetition(Repetition { sub, ..repetition.clone() })
        }
        // Captures are not needed.
        HirKind::Capture(capture) => within_line(&capture.sub),
        HirKind::Concat(parts) => Hir::concat(parts.iter().map(within_line).collect()),
        HirKind::Alternation(parts) => Hir::alternation(parts.iter().map(within_line).collect()),
    }
}

/// The literals that any text with a match must contain.
#[derive(Debug, Clone, PartialEq, Eq)]
enum RequiredLiterals {
    /// This byte string, in lower case.
    Run(Vec<u8>),
    All(Vec<RequiredLiterals>),
    One(Vec<RequiredLiterals>),
}

impl RequiredLiterals {
    const NOTHING: Self = Self::All(Vec::new());

    fn of(hir: &Hir) -> Self {
        match hir.kind() {
            HirKind::Concat(parts) => Self::of_sequence(parts),
            HirKind::Alternation(parts) => Self::One(parts.iter().map(Self::of).collect()),
            HirKind::Capture(capture) => Self::of(&capture.sub),
            HirKind::Repetition(repetition) if repetition.min > 0 => Self::of(&repetition.sub),
            HirKind::Repetition(_) => Self::NOTHING,
            HirKind::Empty | HirKind::Literal(_) | HirKind::Class(_) | HirKind::Look(_) => {
                Self::of_sequence(std::slice::from_ref(hir))
            }
        }
    }

    /// Joins adjacent parts that always match the same bytes into one literal.
    fn of_sequence(parts: &[Hir]) -> Self {
        let (mut needs, mut run) = (Vec::new(), Vec::new());
        for part in parts {
            match part.kind() {
                HirKind::Literal(literal) => run.extend(literal.0.to_ascii_lowercase()),
                HirKind::Class(class) if let Some(letter) = letter(class) => run.push(letter),
                HirKind::Look(_) => {}
                other => {
                    needs.push(Self::Run(std::mem::take(&mut run)));
                    if !matches!(other, HirKind::Class(_) | HirKind::Empty) {
                        needs.push(Self::of(part));
                    }
                }
            }
        }
        needs.push(Self::Run(run));
        needs.retain(|need| match need {
            Self::Run(run) => !run.is_empty(),
            other => *other != Self::NOTHING,
        });
        Self::All(needs)
    }

    fn are_in(&self, ngrams: &NgramFilter) -> bool {
        match self {
            Self::Run(run) => ngrams.may_have(run),
            Self::All(needs) => needs.iter().all(|need| need.are_in(ngrams)),
            Self::One(needs) => needs.iter().any(|need| need.are_in(ngrams)),
        }
    }
}

/// Returns the letter if a class consists of exactly its upper and lower case.
fn letter(class: &Class) -> Option<u8> {
    let Class::Unicode(class) = class else { return None };
    let [upper, lower] = class.ranges() else { return None };
    let is_one = |range: &ClassUnicodeRange| range.start() == range.end();
    let is_letter = is_one(upper)
        && is_one(lower)
        && upper.start().is_ascii_uppercase()
        && upper.start().to_ascii_lowercase() == lower.start();
    is_letter.then(|| lower.start() as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finds(pattern: &str, text: &str) -> Option<usize> {
        Pattern::new(pattern, false).unwrap().find(text.as_bytes(), 0)
    }

    #[test]
    fn a_pattern_matches_within_single_lines() {
        let text = "one\0two\nlines\0three\0";
        assert_eq!(finds("^two", text), Some(7));
        assert_eq!(finds(r"\Athree\z", text), Some(19));
        assert_eq!(finds("^lines", text), None);
        assert_eq!(finds("one.*three", text), None);
        assert_eq!(finds(r"e[^x]t", text), None);
        assert_eq!(finds(r"o.l", text), Some(9));
        assert_eq!(finds(r"\x00", text), None);
        assert_eq!(finds("^$", text), None);
        assert_eq!(finds("^$", "a\0\0"), Some(2));
    }

    #[test]
    fn an_invalid_pattern_is_reported_with_its_position() {
        let told = |pattern| Pattern::new(pattern, false).unwrap_err().to_string();
        assert_eq!(told("a(b"), "unclosed group at character 2");
        assert_eq!(told("aé{2"), "unclosed counted repetition at character 3");
        assert_eq!(told(r"(\w{1000}){1000}"), "it needs more than 10 MB");
    }

    #[test]
    fn blocks_without_its_words_need_not_be_read() {
        let ngrams = NgramFilter::of(b"a checkpoint FAILED job_id=flights\0");
        let may = |pattern: &str, ignores_case| {
            Pattern::new(pattern, ignores_case).unwrap().may_be_in(&ngrams)
        };
        for pattern in
            ["failed", "point failed", "x|failed", "(failed)+ .*light", "xyzz?z?", "(xyzzy)*"]
        {
            assert!(may(pattern, false) && may(pattern, true), "{pattern}");
        }
        assert!(may("FLIGHT", true));
        for pattern in ["xyzzy", "failed.*xyzzy", "xyzzy|plugh", "(xyzzy)+", r"\bxyzzy$", "failxd"]
        {
            assert!(!may(pattern, false) && !may(pattern, true), "{pattern}");
        }
        // The Kelvin sign matches k when case is ignored.
        let kelvin = Pattern::new("checking", true).unwrap();
        assert!(kelvin.may_be_in(&NgramFilter::of("chec\u{212a}ing".as_bytes())));
    }

    proptest::proptest! {
        #[test]
        fn the_prefilter_agrees_with_the_regular_expression(
            pattern in r"((\[ab]|\\w|\\d|\\s|\.|a|é|\[\^a])[*+?]?|\^|\$|\\b|\||\\B){0,5}",
            text in "([ab1 \n]{0,6}é?[ab]?\0){0,30}",
        ) {
            let mut parser = ParserBuilder::new();
            let parsed = parser.multi_line(true).line_terminator(END).build().parse(&pattern);
            let prefilter = Prefilter::of(&within_line(&parsed.unwrap())).unwrap();
            let plain = Pattern { prefilter: None, ..Pattern::new(&pattern, false).unwrap() };
            let sifting = Pattern { prefilter: Some(prefilter), ..plain.clone() };
            proptest::prop_assert_eq!(sifting.ends(text.as_bytes()), plain.ends(text.as_bytes()));
        }
    }
}
