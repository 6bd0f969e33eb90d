//! PostgreSQL date and time patterns, such as `YYYY-MM-DD HH24:MI:SS.MS`.

mod field;
mod parse;

use std::cell::RefCell;
use std::rc::Rc;

use datafusion::common::exec_err;
use datafusion::error::Result;

use self::field::{Case, Field, Part};
use super::calendar::{DateTimeParts, MICROS_PER_DAY, Moment, Pattern};
use crate::pattern_cache::PatternCache;

/// A compiled pattern.
#[derive(Debug)]
pub(crate) struct PostgresPattern {
    items: Vec<Item>,
}

#[derive(Debug)]
enum Item {
    Field(Field),
    /// A literal string.
    Literal(String),
}

/// The keywords, each before any other that is its prefix. They may be in upper or lower case, and
/// names of days and months also in title case.
const KEYWORDS: &[(&str, Part)] = &[
    ("A.D.", Part::EraDots),
    ("A.M.", Part::HalfOfDayDots),
    ("AD", Part::Era),
    ("AM", Part::HalfOfDay),
    ("B.C.", Part::EraDots),
    ("BC", Part::Era),
    ("CC", Part::Century),
    ("DAY", Part::DayName),
    ("DDD", Part::DayOfYear),
    ("DD", Part::Day),
    ("DY", Part::DayShort),
    ("D", Part::DayOfWeek),
    ("FF1", Part::Fraction(1)),
    ("FF2", Part::Fraction(2)),
    ("FF3", Part::Fraction(3)),
    ("FF4", Part::Fraction(4)),
    ("FF5", Part::Fraction(5)),
    ("FF6", Part::Fraction(6)),
    ("FX", Part::Exact),
    ("HH24", Part::Hour24),
    ("HH12", Part::Hour12),
    ("HH", Part::Hour12),
    ("IDDD", Part::IsoDayOfYear),
    ("ID", Part::IsoDayOfWeek),
    ("IW", Part::IsoWeek),
    ("IYYY", Part::IsoYear(4)),
    ("IYY", Part::IsoYear(3)),
    ("IY", Part::IsoYear(2)),
    ("I", Part::IsoYear(1)),
    ("J", Part::JulianDay),
    ("MI", Part::Minute),
    ("MM", Part::Month),
    ("MONTH", Part::MonthName),
    ("MON", Part::MonthShort),
    ("MS", Part::Fraction(3)),
    ("OF", Part::Offset),
    ("P.M.", Part::HalfOfDayDots),
    ("PM", Part::HalfOfDay),
    ("Q", Part::Quarter),
    ("RM", Part::Roman),
    ("SSSSS", Part::SecondOfDay),
    ("SSSS", Part::SecondOfDay),
    ("SS", Part::Second),
    ("TZH", Part::Offset),
    ("TZM", Part::OffsetMinutes),
    ("TZ", Part::Zone),
    ("US", Part::Fraction(6)),
    ("WW", Part::Week),
    ("W", Part::WeekOfMonth),
    ("Y,YYY", Part::YearComma),
    ("YYYY", Part::Year(4)),
    ("YYY", Part::Year(3)),
    ("YY", Part::Year(2)),
    ("Y", Part::Year(1)),
];

thread_local! {
    static COMPILED: RefCell<PatternCache<PostgresPattern>> =
        const { RefCell::new(PatternCache::new()) };
}

impl PostgresPattern {
    /// Compiles a pattern, or takes it from the thread's cache.
    ///
    /// # Errors
    /// The pattern has unquoted letters that are not a keyword.
    pub(crate) fn cached(pattern: &str) -> Result<Rc<Self>> {
        COMPILED.with_borrow_mut(|compiled| compiled.get(pattern, Self::compile))
    }

    fn compile(pattern: &str) -> Result<Self> {
        let mut items: Vec<Item> = Vec::new();
        let mut rest = pattern;
        while let Some(first) = rest.chars().next() {
            if let Some(quoted) = rest.strip_prefix('"') {
                rest = unquoted(quoted, &mut items);
                continue;
            }
            let (prefix, after) = prefix(rest);
            if let Some((part, case, after)) = keyword(after) {
                let (ordinal, after) = ordinal(after);
                let fill = !(prefix == Some("FM") || (prefix == Some("TM") && part.is_name()));
                items.push(Item::Field(Field { part, case, fill, ordinal }));
                rest = after;
                continue;
            }
            if first.is_ascii_alphabetic() {
                let letters: String = rest.chars().take_while(char::is_ascii_alphabetic).collect();
                return exec_err!(
                    "date pattern '{pattern}' has the unknown keyword '{letters}'; put literal \
                     text in double quotes"
                );
            }
            // A backslash escapes a double quote.
            let first = if rest.starts_with("\\\"") { '"' } else { first };
            literal(&mut items, first);
            rest = &rest[if rest.starts_with("\\\"") { 2 } else { first.len_utf8() }..];
        }
        Ok(Self { items })
    }

    /// Returns whether the pattern has a date field.
    pub(crate) fn has_date(&self) -> bool {
        self.fields().any(|field| field.part.span() == MICROS_PER_DAY)
    }

    /// Returns whether the pattern has a keyword that is not a run of one letter, such as `HH24`.
    /// Java reads such a keyword as several fields.
    pub(crate) fn has_own_keyword(&self) -> bool {
        use Part::{
            Day, DayOfWeek, DayOfYear, Hour12, Month, Quarter, Second, SecondOfDay, Week,
            WeekOfMonth, Year,
        };
        let runs = [Quarter, Month, WeekOfMonth, Week, Day, DayOfYear, DayOfWeek];
        let is_run =
            |part| runs.contains(&part) || matches!(part, Year(_) | Hour12 | Second | SecondOfDay);
        self.fields().any(|field| !field.fill || !is_run(field.part))
    }

    /// Returns whether `MM` or `mm` occurs twice, as in Java's `MMMM` or `MM-dd HH:mm`.
    pub(crate) fn repeats_month(&self) -> bool {
        self.fields().filter(|field| field.part == Part::Month).count() > 1
    }

    /// Returns the digits of the longest fraction of a second.
    pub(crate) fn fraction_digits(&self) -> u8 {
        let digits =
            |field: &Field| if let Part::Fraction(digits) = field.part { digits } else { 0 };
        self.fields().map(digits).max().unwrap_or(0)
    }

    fn fields(&self) -> impl Iterator<Item = &Field> {
        self.items.iter().filter_map(|item| match item {
            Item::Field(field) => Some(field),
            Item::Literal(_) => None,
        })
    }
}

impl Pattern for PostgresPattern {
    fn resolution_micros(&self) -> i64 {
        let parts = self.fields().map(|field| field.part).filter(|part| *part != Part::Exact);
        parts.map(Part::span).min().unwrap_or(MICROS_PER_DAY)
    }

    fn format(&self, Moment { micros, .. }: Moment, out: &mut String) {
        let time = DateTimeParts::new(micros);
        for item in &self.items {
            match item {
                Item::Literal(text) => out.push_str(text),
                Item::Field(field) => field.format(&time, out),
            }
        }
    }
}

/// Consumes a quoted string up to its closing quote. A backslash escapes the next character.
fn unquoted<'p>(pattern: &'p str, items: &mut Vec<Item>) -> &'p str {
    let mut characters = pattern.char_indices();
    while let Some((index, character)) = characters.next() {
        match character {
            '"' => return &pattern[index + 1..],
            '\\' => characters.next().into_iter().for_each(|(_, next)| literal(items, next)),
            other => literal(items, other),
        }
    }
    ""
}

fn literal(items: &mut Vec<Item>, character: char) {
    match items.last_mut() {
        Some(Item::Literal(last)) => last.push(character),
        _ => items.push(Item::Literal(character.to_string())),
    }
}

fn prefix(pattern: &str) -> (Option<&'static str>, &str) {
    for known in ["FM", "TM"] {
        if let Some(start) = pattern.get(..2)
            && (start == known || start == known.to_lowercase())
        {
            return (Some(known), &pattern[2..]);
        }
    }
    (None, pattern)
}

fn keyword(pattern: &str) -> Option<(Part, Case, &str)> {
    KEYWORDS.iter().find_map(|(name, part)| {
        let written = pattern.get(..name.len())?;
        let case = if written == *name {
            Case::Upper
        } else if written.eq_ignore_ascii_case(name) && written == written.to_lowercase() {
            Case::Lower
        } else if part.is_name() && written.eq_ignore_ascii_case(name) && is_title(written) {
            Case::Title
        } else {
            return None;
        };
        Some((*part, case, &pattern[name.len()..]))
    })
}

fn is_title(word: &str) -> bool {
    let mut characters = word.chars();
    characters.next().is_some_and(char::is_uppercase) && characters.all(char::is_lowercase)
}

fn ordinal(pattern: &str) -> (Option<Case>, &str) {
    match pattern.get(..2) {
        Some("TH") => (Some(Case::Upper), &pattern[2..]),
        Some("th") => (Some(Case::Lower), &pattern[2..]),
        _ => (None, pattern),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2024-02-09 17:05:03.007123, a Friday.
    const MOMENT: i64 = 1_707_498_303_007_123;

    #[track_caller]
    fn check(pattern: &str, micros: i64, expected: &str) {
        let mut out = String::new();
        PostgresPattern::compile(pattern)
            .expect("a pattern")
            .format(Moment::local(micros), &mut out);
        assert_eq!(out, expected, "{pattern}");
    }

    #[test]
    fn keywords_mean_what_they_mean_in_postgresql() {
        for (pattern, expected) in [
            ("YYYY-MM-DD HH24:MI:SS.MS", "2024-02-09 17:05:03.007"),
            ("yyyy-mm-dd hh24:mi:ss.us", "2024-02-09 17:05:03.007123"),
            ("YYY YY Y Y,YYY CC AD bc a.d.", "024 24 4 2,024 21 AD ad a.d."),
            ("HH:MI AM HH12 p.m. A.M.", "05:05 PM 05 p.m. P.M."),
            ("Month|MONTH|month|Mon|MON|mon", "February |FEBRUARY |february |Feb|FEB|feb"),
            ("Day|DAY|day|Dy|DY|dy", "Friday   |FRIDAY   |friday   |Fri|FRI|fri"),
            ("FMMonth FMDD, FMDay TMMonth", "February 9, Friday February"),
            ("D ID DDD IDDD Q W WW IW", "6 5 040 040 1 2 06 06"),
            ("IYYY IYY IY I J", "2024 024 24 4 2460350"),
            ("FF1 FF2 FF3 FF4 FF5 FF6", "0 00 007 0071 00712 007123"),
            ("SSSS SSSSS RM rm FMRM", "61503 61503 II   ii   II"),
            ("DDTH FMDDth MMTH", "09TH 9th 02ND"),
            ("TZ tz TZH:TZM OF", "UTC utc +00:00 +00"),
            (r#"YYYY"T"HH24 "say \"Day\"" FXMI"#, r#"2024T17 say "Day" 05"#),
            (r#"\"YYYY\""#, r#""2024""#),
            ("YYYYMMDDHH24MISS", "20240209170503"),
            ("Müller", "unsupported"),
        ] {
            if expected == "unsupported" {
                assert!(PostgresPattern::compile(pattern).is_err(), "{pattern}");
            } else {
                check(pattern, MOMENT, expected);
            }
        }
    }

    #[test]
    fn times_before_1970_and_before_the_year_1_have_their_parts() {
        check("YYYY-MM-DD HH24:MI:SS.US", -1, "1969-12-31 23:59:59.999999");
        let day =
            |year| rainstorm_core::time::calendar::days_from_civil(year, 1, 1) * MICROS_PER_DAY;
        check("YYYY BC CC", day(0), "0001 BC -01");
        check("YYYY BC CC", day(-43), "0044 BC -01");
        check("YYYY CC IYYY-IW-ID", day(2000), "2000 20 1999-52-6");
        check("IDDD", day(2021), "369");
    }

    #[test]
    fn letters_without_a_meaning_are_refused_and_named() {
        let error =
            |pattern| PostgresPattern::compile(pattern).expect_err("is refused").to_string();
        assert!(error("YYYY-MM-DDTHH24:MI").contains("unknown keyword 'H'"), "DDTH takes an H");
        assert!(error("YYYY-MM-DD xHH24").contains("xHH24' has the unknown keyword 'xHH'"));
    }

    #[test]
    fn rows_of_one_span_have_one_text() {
        for (pattern, expected) in
            [("YYYY", MICROS_PER_DAY), ("HH24:MI", 60_000_000), ("MS", 1), ("TZ", i64::MAX)]
        {
            let pattern = PostgresPattern::compile(pattern).expect("a pattern");
            assert_eq!(pattern.resolution_micros(), expected);
        }
    }
}
