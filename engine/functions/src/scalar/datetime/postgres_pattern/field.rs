//! The fields of PostgreSQL date and time patterns, and how each is formatted.

use std::fmt::Write;

use crate::scalar::datetime::calendar::{
    DAYS, DateTimeParts, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND,
    MONTHS, number,
};

/// A keyword with its modifiers.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) part: Part,
    pub(crate) case: Case,
    /// Whether the value is padded with zeros or spaces. `FM` turns this off.
    pub(crate) fill: bool,
    /// `TH` or `th` after a number.
    pub(crate) ordinal: Option<Case>,
}

/// The letter case of a name or suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Case {
    Upper,
    Lower,
    Title,
}

/// The part of a timestamp that a keyword stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// The last n digits of the year. 4 means all digits.
    Year(u8),
    /// The year with a comma before its last three digits.
    YearComma,
    /// Like `Year`, for the ISO 8601 week-numbering year.
    IsoYear(u8),
    Century,
    Era,
    EraDots,
    Quarter,
    Month,
    MonthName,
    MonthShort,
    Roman,
    /// The week of the month. The first week starts on the first day.
    WeekOfMonth,
    Week,
    IsoWeek,
    Day,
    DayName,
    DayShort,
    DayOfYear,
    IsoDayOfYear,
    DayOfWeek,
    IsoDayOfWeek,
    JulianDay,
    Hour12,
    Hour24,
    Minute,
    Second,
    /// The first n fractional digits of the second.
    Fraction(u8),
    SecondOfDay,
    HalfOfDay,
    HalfOfDayDots,
    Zone,
    /// The offset from UTC, which is always zero.
    Offset,
    OffsetMinutes,
    /// `FX`, which prints and reads nothing.
    Exact,
}

pub(super) const ROMAN: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

/// Names are padded to the length of the longest one.
const NAME_WIDTH: usize = 9;

/// The Julian day of 1970-01-01.
pub(super) const JULIAN_1970: i64 = 2_440_588;

impl Part {
    /// Returns whether the part is a name, whose keyword may also be in title case.
    pub(crate) fn is_name(self) -> bool {
        matches!(self, Self::DayName | Self::DayShort | Self::MonthName | Self::MonthShort)
    }

    /// Returns the length in microseconds of the periods within which the part is constant.
    pub(crate) fn span(self) -> i64 {
        match self {
            Self::Fraction(_) => 1,
            Self::Second | Self::SecondOfDay => MICROS_PER_SECOND,
            Self::Minute => MICROS_PER_MINUTE,
            Self::Hour12 | Self::Hour24 | Self::HalfOfDay | Self::HalfOfDayDots => MICROS_PER_HOUR,
            // These are constant.
            Self::Zone | Self::Offset | Self::OffsetMinutes | Self::Exact => i64::MAX,
            _ => MICROS_PER_DAY,
        }
    }

    /// Returns the value of a numeric part, and its minimum number of digits.
    pub(super) fn number(self, time: &DateTimeParts) -> Option<(i64, usize)> {
        let second_of_day = time.hour * 3600 + time.minute * 60 + time.second;
        Some(match self {
            Self::Year(digits) => of_year(written_year(time.year), digits),
            Self::IsoYear(digits) => of_year(written_year(time.iso_week().0), digits),
            Self::Century if time.year > 0 => ((time.year - 1) / 100 + 1, 2),
            Self::Century => ((time.year - 100) / 100, 2),
            Self::Quarter => (i64::from(time.month - 1) / 3 + 1, 1),
            Self::Month => (i64::from(time.month), 2),
            Self::WeekOfMonth => (i64::from(time.day - 1) / 7 + 1, 1),
            Self::Week => ((time.day_of_year() - 1) / 7 + 1, 2),
            Self::IsoWeek => (time.iso_week().1, 2),
            Self::Day => (i64::from(time.day), 2),
            Self::DayOfYear => (time.day_of_year(), 3),
            Self::IsoDayOfYear => ((time.iso_week().1 - 1) * 7 + time.weekday() as i64 + 1, 3),
            // From Sunday.
            Self::DayOfWeek => ((time.weekday() as i64 + 1) % 7 + 1, 1),
            Self::IsoDayOfWeek => (time.weekday() as i64 + 1, 1),
            Self::JulianDay => (time.days + JULIAN_1970, 1),
            Self::Hour12 => (time.hour_of_twelve(), 2),
            Self::Hour24 => (time.hour, 2),
            Self::Minute => (time.minute, 2),
            Self::Second => (time.second, 2),
            Self::SecondOfDay => (second_of_day, 1),
            Self::Fraction(digits) => {
                (time.micros / 10_i64.pow(u32::from(6 - digits)), usize::from(digits))
            }
            _ => return None,
        })
    }

    /// Returns the value of a named part, and the width that it is padded to.
    fn word(self, time: &DateTimeParts) -> (&'static str, usize) {
        let afternoon = time.hour >= 12;
        let month = time.month as usize - 1;
        let (month_name, day_name) = (MONTHS[month], DAYS[time.weekday()]);
        match self {
            Self::MonthName => (month_name, NAME_WIDTH),
            Self::MonthShort => (&month_name[..3], 0),
            Self::DayName => (day_name, NAME_WIDTH),
            Self::DayShort => (&day_name[..3], 0),
            Self::Roman => (ROMAN[month], 4),
            Self::HalfOfDay => (if afternoon { "PM" } else { "AM" }, 0),
            Self::HalfOfDayDots => (if afternoon { "P.M." } else { "A.M." }, 0),
            Self::Era => (if time.year > 0 { "AD" } else { "BC" }, 0),
            Self::EraDots => (if time.year > 0 { "A.D." } else { "B.C." }, 0),
            Self::Zone => ("UTC", 0),
            Self::Offset => ("+00", 0),
            Self::OffsetMinutes => ("00", 0),
            _ => ("", 0),
        }
    }
}

/// Returns the year within its era. The year before 1 AD is 1 BC.
fn written_year(year: i64) -> i64 {
    if year > 0 { year } else { 1 - year }
}

fn of_year(year: i64, digits: u8) -> (i64, usize) {
    let shown = if digits == 4 { year } else { year % 10_i64.pow(u32::from(digits)) };
    (shown, usize::from(digits))
}

impl Field {
    /// Appends this field of a timestamp.
    pub(crate) fn format(&self, time: &DateTimeParts, out: &mut String) {
        let start = out.len();
        if self.part == Part::YearComma {
            let year = written_year(time.year);
            // Writing to a String does not fail.
            let _ = write!(out, "{},{:03}", year / 1000, year % 1000);
        } else if let Some((value, digits)) = self.part.number(time) {
            // The sign does not count toward the width, and fractions of a second are always
            // padded.
            let digits = digits + usize::from(value < 0);
            let is_filled = self.fill || matches!(self.part, Part::Fraction(_));
            number(value, if is_filled { digits } else { 1 }, out);
        } else {
            let (word, width) = self.part.word(time);
            self.write(word, if self.fill { width } else { 0 }, out);
            return;
        }
        if let Some(case) = self.ordinal {
            let suffix = ordinal_suffix(&out[start..]);
            out.push_str(&if case == Case::Upper { suffix.to_uppercase() } else { suffix.into() });
        }
    }

    fn write(&self, word: &str, width: usize, out: &mut String) {
        let lower = |character: char| character.to_ascii_lowercase();
        match self.case {
            Case::Upper => out.extend(word.chars().map(|character| character.to_ascii_uppercase())),
            Case::Lower => out.extend(word.chars().map(lower)),
            Case::Title => out.push_str(word),
        }
        out.extend((word.len()..width).map(|_| ' '));
    }
}

/// Returns the ordinal suffix of a number, such as `st` or `th`.
fn ordinal_suffix(digits: &str) -> &'static str {
    let mut last = digits.bytes().rev();
    match (last.next(), last.next()) {
        (_, Some(b'1')) => "th",
        (Some(b'1'), _) => "st",
        (Some(b'2'), _) => "nd",
        (Some(b'3'), _) => "rd",
        _ => "th",
    }
}
