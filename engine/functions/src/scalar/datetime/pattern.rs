//! Chooses between Java's and PostgreSQL's reading of a pattern that parses times.
//!
//! Version 3 of SQL semantics reads PostgreSQL patterns in the default dialect, and rejects fields
//! that contradict each other in both dialects. Most patterns are not affected. Their calls keep the
//! functions of version 2, so that their jobs stay as they are.

use std::cell::RefCell;
use std::rc::Rc;

use datafusion::error::Result;
use rainstorm_core::semantics::{Semantics, SemanticsVersion};

use super::java_pattern::{JavaPattern, Mismatch, ParsedTime, Style};
use super::postgres_pattern::PostgresPattern;
use crate::pattern_cache::PatternCache;
use crate::variant::function_for;

/// How a function reads its pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Rules {
    pub(crate) style: Style,
    /// Whether the corrections of version 3 apply.
    is_corrected: bool,
}

impl Rules {
    /// Returns the rules of the first two versions.
    pub(crate) const fn earlier(style: Style) -> Self {
        Self { style, is_corrected: false }
    }

    /// Returns the rules of version 3.
    pub(crate) const fn corrected(style: Style) -> Self {
        Self { style, is_corrected: true }
    }
}

/// A compiled pattern for parsing.
#[derive(Debug, Clone)]
pub(super) enum DatePattern {
    /// Of two fields that contradict each other, one is ignored.
    Lenient(Rc<JavaPattern>),
    Java(Rc<JavaPattern>),
    Postgres(Rc<PostgresPattern>),
}

thread_local! {
    static CHOSEN: RefCell<PatternCache<DatePattern>> = const { RefCell::new(PatternCache::new()) };
}

impl DatePattern {
    /// Compiles a pattern, or takes it from the thread's cache.
    ///
    /// # Errors
    /// The pattern is valid in no reading that the rules allow.
    pub(super) fn cached(pattern: &str, Rules { style, is_corrected }: Rules) -> Result<Self> {
        if !is_corrected {
            return JavaPattern::cached(pattern, style).map(Self::Lenient);
        }
        if style.is_flink() {
            return JavaPattern::cached(pattern, style).map(Self::Java);
        }
        let chosen = CHOSEN.with_borrow_mut(|chosen| chosen.get(pattern, Self::choose))?;
        Ok(Rc::unwrap_or_clone(chosen))
    }

    /// A pattern that is valid in both readings is Java's, unless it makes sense only as
    /// PostgreSQL's.
    fn choose(pattern: &str) -> Result<Self> {
        match (JavaPattern::cached(pattern, Style::V2), PostgresPattern::cached(pattern)) {
            (Ok(java), Ok(postgres))
                if !pattern.contains(['\'', '['])
                    && !postgres.repeats_month()
                    && (postgres.has_own_keyword()
                        || pattern.to_uppercase().contains("HH12")
                        || java.misunderstanding().is_some()) =>
            {
                Ok(Self::Postgres(postgres))
            }
            (Ok(java), _) => Ok(Self::Java(java)),
            (Err(_), Ok(postgres)) => Ok(Self::Postgres(postgres)),
            (Err(_), Err(error)) if pattern.contains("YYYY") => Err(error),
            (Err(error), Err(_)) => Err(error),
        }
    }

    /// Parses a string.
    ///
    /// # Errors
    /// Why it is not a time.
    pub(super) fn parse(&self, text: &str) -> Result<ParsedTime, Mismatch> {
        match self {
            Self::Lenient(pattern) => pattern.parse(text).ok_or(Mismatch::Form),
            Self::Java(pattern) => pattern.parse_consistent(text),
            Self::Postgres(pattern) => pattern.parse(text).ok_or(Mismatch::Form),
        }
    }
}

/// The functions of version 2 that parse with a pattern, each with its corrected form and its style.
pub(crate) const CORRECTIONS: &[(&str, &str, Style)] = &[
    ("to_date_v2", "to_date_v3", Style::V2),
    ("to_timestamp_v2", "to_timestamp_v3", Style::V2),
    ("to_timestamp_ltz_v2", "to_timestamp_ltz_v3", Style::V2),
    ("unix_timestamp_v2", "unix_timestamp_v3", Style::V2),
    ("flink_to_date", "flink_to_date_v3", Style::JavaText),
    ("flink_to_timestamp", "flink_to_timestamp_v3", Style::JavaTime),
    ("flink_to_timestamp_ltz", "flink_to_timestamp_ltz_v3", Style::JavaTime),
    ("flink_unix_timestamp", "flink_unix_timestamp_v3", Style::JavaText),
];

/// A call that needs the corrected form of its function.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CorrectedCall {
    /// The name of the registered function.
    pub function: &'static str,
    /// The digits of the longest fraction of a second, if the pattern is PostgreSQL's.
    pub postgres_digits: Option<u8>,
    /// What a letter means, if the pattern is Java's and the letter is probably a mistake.
    pub misunderstanding: Option<&'static str>,
}

impl CorrectedCall {
    /// Examines a call with a pattern, which is `None` unless it is a literal. Returns `None` if no
    /// correction can change its results.
    #[must_use]
    pub fn of(sql_name: &str, pattern: Option<&str>, semantics: Semantics) -> Option<Self> {
        let earlier = function_for(sql_name, semantics);
        let &(_, function, style) = CORRECTIONS.iter().find(|(known, ..)| *known == earlier)?;
        if semantics.version < SemanticsVersion::V3 {
            return None;
        }
        let call = Self { function, postgres_digits: None, misunderstanding: None };
        match pattern.map(|pattern| DatePattern::cached(pattern, Rules::corrected(style))) {
            Some(Ok(DatePattern::Postgres(pattern))) => {
                Some(Self { postgres_digits: Some(pattern.fraction_digits()), ..call })
            }
            Some(Ok(DatePattern::Java(pattern) | DatePattern::Lenient(pattern))) => {
                let misunderstanding = pattern.misunderstanding().or(pattern.month_for_minute());
                (pattern.can_contradict() || misunderstanding.is_some())
                    .then_some(Self { misunderstanding, ..call })
            }
            // The function reports an invalid pattern.
            Some(Err(_)) | None => Some(call),
        }
    }
}
