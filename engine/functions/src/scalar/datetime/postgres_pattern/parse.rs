//! Reads times by a PostgreSQL pattern.
//!
//! As in PostgreSQL, any separator matches any other, spaces do not matter, and text after the last
//! field is ignored. The text may end before the fields of the time of day.

use rainstorm_core::time::calendar::{days_from_civil, days_of_month};

use super::field::{Field, JULIAN_1970, Part, ROMAN};
use super::{Item, PostgresPattern};
use crate::scalar::datetime::calendar::{DAYS, DateTimeParts, MICROS_PER_DAY, MONTHS};
use crate::scalar::datetime::java_pattern::{ParsedTime, numeric_offset, set};
use crate::scalar::datetime::zones::abbreviated_offset;

/// The most digits of a number. No arithmetic on such numbers overflows.
const DIGITS_MAX: usize = 9;
/// The years that a DATE can hold.
const YEAR_MAX: i64 = 262_000;

impl PostgresPattern {
    /// Parses a string. Returns `None` if it does not match the pattern, is not a valid date, or has
    /// fields that contradict each other.
    pub(crate) fn parse(&self, text: &str) -> Option<ParsedTime> {
        let mut fields = Fields::default();
        let mut rest = text.trim_start();
        if rest.is_empty() {
            return None;
        }
        for (index, item) in self.items.iter().enumerate() {
            let later = &self.items[index + 1..];
            rest = match item {
                Item::Literal(literal) => after_literal(literal, later.first(), rest)?,
                Item::Field(field) if rest.is_empty() && !field.part.is_of_date() => rest,
                Item::Field(field) => fields.read(field, later, rest.trim_start())?,
            };
        }
        let days = fields.days().filter(|days| fields.agree_with(&DateTimeParts::of_day(*days)))?;
        let local = days * 86_400 + fields.seconds_of_day()?;
        let time = ParsedTime { local, nanos: fields.nanos.unwrap_or(0), offset: fields.offset };
        (!fields.is_contradictory).then_some(time)
    }
}

/// Skips the text that a literal stands for. A sign is left for an offset or a century.
fn after_literal<'t>(literal: &str, next: Option<&Item>, mut text: &'t str) -> Option<&'t str> {
    let is_signed = matches!(next, Some(Item::Field(field))
        if matches!(field.part, Part::Offset | Part::Zone | Part::Century));
    for (at, wanted) in literal.char_indices() {
        // TO_CHAR pads a name with spaces, also before a separator.
        if !wanted.is_whitespace() {
            text = text.trim_start();
        }
        let Some(found) = text.chars().next() else { break };
        let is_last = at + wanted.len_utf8() == literal.len();
        if wanted.is_alphanumeric() {
            text = strip_word(text, wanted.encode_utf8(&mut [0; 4]))?;
        } else if found == wanted
            || !(found.is_alphanumeric() || (is_signed && is_last && "+-".contains(found)))
        {
            text = &text[found.len_utf8()..];
        }
    }
    Some(text)
}

fn strip_word<'t>(text: &'t str, word: &str) -> Option<&'t str> {
    let (start, rest) = text.split_at_checked(word.len())?;
    start.eq_ignore_ascii_case(word).then_some(rest)
}

/// Returns the index of the longest name that a text begins with, and the rest of the text. Names
/// are cut to `length`.
fn find<'t>(names: &[&str], length: usize, text: &'t str) -> Option<(i64, &'t str)> {
    let found = (0..).zip(names).filter_map(|(index, name)| {
        Some((index, strip_word(text, &name[..name.len().min(length)])?))
    });
    found.min_by_key(|(_, rest)| rest.len())
}

/// Splits off a number of exactly `width` digits, or else of all digits.
fn digits(text: &str, width: Option<usize>) -> Option<(&str, &str)> {
    let found = text.bytes().take_while(u8::is_ascii_digit).count();
    let length = width.unwrap_or(found);
    (1..=found.min(DIGITS_MAX)).contains(&length).then(|| text.split_at(length))
}

impl Part {
    fn is_of_date(self) -> bool {
        self.span() == MICROS_PER_DAY && !matches!(self, Self::Era | Self::EraDots)
    }

    /// Returns the digits of a numeric part when another number follows it.
    fn width(self) -> Option<usize> {
        match self {
            Self::JulianDay => Some(7),
            Self::SecondOfDay => Some(5),
            Self::YearComma => Some(3),
            _ => self.number(&DateTimeParts::of_day(0)).map(|(_, digits)| digits),
        }
    }
}

/// The fields that have been read.
#[derive(Debug, Default)]
struct Fields {
    year: Option<i64>,
    /// The last digits of the year, and the power of ten that they count up to.
    short_year: Option<(i64, i64)>,
    iso_year: Option<i64>,
    century: Option<i64>,
    is_before_christ: Option<bool>,
    quarter: Option<i64>,
    month: Option<i64>,
    week_of_month: Option<i64>,
    week: Option<i64>,
    iso_week: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    iso_day_of_year: Option<i64>,
    /// Days after Monday.
    weekday: Option<i64>,
    julian_day: Option<i64>,
    hour: Option<i64>,
    hour_of_twelve: Option<i64>,
    is_afternoon: Option<bool>,
    minute: Option<i64>,
    second: Option<i64>,
    second_of_day: Option<i64>,
    nanos: Option<i64>,
    offset: Option<i32>,
    /// Whether the offset has a minus sign, which its hours do not show if they are zero.
    is_west: bool,
    /// Whether a field was read twice, with different values.
    is_contradictory: bool,
}

impl Fields {
    /// Reads a field from the start of `text`, and returns the rest.
    fn read<'t>(&mut self, field: &Field, later: &[Item], text: &'t str) -> Option<&'t str> {
        let Some(width) = field.part.width() else { return self.word(field.part, later, text) };
        let is_followed = match later.first() {
            Some(Item::Field(next)) => next.part.width().is_some(),
            Some(Item::Literal(next)) => next.starts_with(|c: char| c.is_ascii_digit()),
            None => false,
        };
        let width = (is_followed && field.fill && field.ordinal.is_none()).then_some(width);
        let (mut text, mut thousands, mut sign) = (text, 0, 1);
        if field.part == Part::YearComma {
            let (written, rest) = digits(text, None)?;
            (thousands, text) = (written.parse::<i64>().ok()?, rest.strip_prefix(',')?);
        } else if let Some(rest) = text.strip_prefix('-').filter(|_| field.part == Part::Century) {
            (sign, text) = (-1, rest);
        }
        let (written, rest) = digits(text, width)?;
        let value = sign * (thousands * 1000 + written.parse::<i64>().ok()?);
        self.is_contradictory |= !self.store(field.part, value, written.len())?;
        match field.ordinal {
            Some(_) => find(&["st", "nd", "rd", "th"], 2, rest).map(|(_, rest)| rest),
            None => Some(rest),
        }
    }

    /// Stores a number that has `length` digits. Returns whether it agrees with an earlier value.
    fn store(&mut self, part: Part, value: i64, length: usize) -> Option<bool> {
        let weekday = |shift: i64| (1..=7).contains(&value).then_some((value + shift) % 7);
        let slot = match part {
            Part::Year(digits @ ..4) if length < 4 => {
                let period = 10_i64.pow(length.max(digits.into()) as u32);
                let (known, known_period) = *self.short_year.get_or_insert((value, period));
                let common = period.min(known_period);
                return Some(known % common == value % common);
            }
            Part::IsoYear(..4) if length < 4 => {
                return Some(set(&mut self.iso_year, nearest_year(value)));
            }
            Part::DayOfWeek => return Some(set(&mut self.weekday, weekday(5)?)),
            Part::IsoDayOfWeek => return Some(set(&mut self.weekday, weekday(6)?)),
            Part::Fraction(_) => {
                return Some(set(&mut self.nanos, value * 10_i64.pow(9 - length as u32)));
            }
            Part::Year(_) | Part::YearComma => &mut self.year,
            Part::IsoYear(_) => &mut self.iso_year,
            Part::Century => &mut self.century,
            Part::Quarter => &mut self.quarter,
            Part::Month => &mut self.month,
            Part::WeekOfMonth => &mut self.week_of_month,
            Part::Week => &mut self.week,
            Part::IsoWeek => &mut self.iso_week,
            Part::Day => &mut self.day,
            Part::DayOfYear => &mut self.day_of_year,
            Part::IsoDayOfYear => &mut self.iso_day_of_year,
            Part::JulianDay => &mut self.julian_day,
            Part::Hour12 => &mut self.hour_of_twelve,
            Part::Hour24 => &mut self.hour,
            Part::Minute => &mut self.minute,
            Part::Second => &mut self.second,
            _ => &mut self.second_of_day,
        };
        Some(set(slot, value))
    }

    fn word<'t>(&mut self, part: Part, later: &[Item], text: &'t str) -> Option<&'t str> {
        let name = |names: &[&str]| find(names, usize::MAX, text).or_else(|| find(names, 3, text));
        let (index, rest) = match part {
            Part::MonthName | Part::MonthShort => name(&MONTHS),
            Part::DayName | Part::DayShort => name(&DAYS),
            Part::Roman => find(&ROMAN, usize::MAX, text),
            Part::HalfOfDay | Part::HalfOfDayDots => find(&["AM", "PM", "A.M.", "P.M."], 4, text),
            Part::Era | Part::EraDots => find(&["AD", "BC", "A.D.", "B.C."], 4, text),
            Part::Exact => return Some(text),
            _ => return self.zone(part, later, text),
        }?;
        self.is_contradictory |= !match part {
            Part::DayName | Part::DayShort => set(&mut self.weekday, index),
            Part::HalfOfDay | Part::HalfOfDayDots => set(&mut self.is_afternoon, index % 2 == 1),
            Part::Era | Part::EraDots => set(&mut self.is_before_christ, index % 2 == 1),
            _ => set(&mut self.month, index + 1),
        };
        Some(rest)
    }

    /// Reads an offset, its minutes, or the abbreviation of a zone.
    fn zone<'t>(&mut self, part: Part, later: &[Item], text: &'t str) -> Option<&'t str> {
        if part == Part::OffsetMinutes {
            let (written, rest) = digits(text, Some(2))?;
            let seconds = written.parse::<i32>().ok().filter(|minutes| *minutes < 60)? * 60;
            *self.offset.get_or_insert(0) += if self.is_west { -seconds } else { seconds };
            return Some(rest);
        }
        let is_minutes =
            |item: &Item| matches!(item, Item::Field(it) if it.part == Part::OffsetMinutes);
        let letters = text.bytes().take_while(u8::is_ascii_alphabetic).count();
        let (offset, length) = if letters > 0 {
            (abbreviated_offset(&text[..letters].to_ascii_uppercase())?, letters)
        } else {
            let own = text.get(..3).filter(|_| later.iter().any(is_minutes)).unwrap_or(text);
            numeric_offset(own).map(|(offset, rest)| (offset, own.len() - rest.len()))?
        };
        self.is_west = text.starts_with('-');
        self.is_contradictory |= !set(&mut self.offset, offset);
        Some(&text[length..])
    }

    /// Returns the year as it is written, within its era.
    fn written_year(&self) -> Option<i64> {
        match (self.year, self.short_year, self.century.map(i64::abs)) {
            (Some(year), ..) => Some(year),
            (_, Some((year, ..=100)), Some(century)) => {
                Some((century - 1) * 100 + (year + 99) % 100 + 1)
            }
            (_, Some((year, _)), _) => Some(nearest_year(year)),
            (_, _, century) => century.map(|century| (century - 1) * 100 + 1),
        }
    }

    /// Converts a written year to one that counts through zero.
    fn counted(&self, year: i64) -> i64 {
        let is_before_christ = self.is_before_christ.unwrap_or(self.century.unwrap_or(0) < 0);
        if is_before_christ { 1 - year } else { year }
    }

    /// Returns the days since 1970. A field that is out of its range gives a date that does not
    /// [agree](Self::agree_with) with it.
    fn days(&self) -> Option<i64> {
        if let Some(day) = self.julian_day {
            return (day < YEAR_MAX * 365).then_some(day - JULIAN_1970);
        }
        let written = self.written_year().or(self.iso_year).unwrap_or(1970);
        let (iso_year, month) = (self.iso_year.unwrap_or(written), self.month.unwrap_or(1));
        let small = [self.day, self.day_of_year, self.iso_day_of_year, self.week, self.iso_week];
        if ![written, iso_year].iter().all(|year| (1..=YEAR_MAX).contains(year))
            || !(1..=12).contains(&month)
            || small.into_iter().chain([self.week_of_month]).flatten().any(|it| it > 371)
        {
            return None;
        }
        let year = self.counted(written);
        let (january, first) =
            (days_from_civil(year, 1, 1), days_from_civil(year, month as u32, 1));
        // Week 1 of an ISO year contains January 4.
        let fourth = days_from_civil(self.counted(iso_year), 1, 4);
        let monday = fourth - DateTimeParts::of_day(fourth).weekday() as i64;
        let in_week = |first: i64, week: i64| {
            let start = first + (week - 1) * 7;
            let own = DateTimeParts::of_day(start).weekday() as i64;
            start + self.weekday.map_or(0, |weekday| (weekday - own).rem_euclid(7))
        };
        Some(match *self {
            Self { day_of_year: Some(day), .. } => january + day - 1,
            Self { iso_day_of_year: Some(day), .. } => monday + day - 1,
            Self { day: Some(day), .. } if day > days_of_month(year, month) => return None,
            Self { day: Some(day), .. } => first + day - 1,
            Self { iso_week: Some(week), .. } => in_week(monday, week),
            Self { week: Some(week), .. } => in_week(january, week),
            Self { week_of_month: Some(week), .. } => in_week(first, week),
            _ => first,
        })
    }

    /// Returns whether a date has all the fields that were read. A field is not compared if the
    /// others leave it open, as a day and a month without a year do the day of the week.
    fn agree_with(&self, date: &DateTimeParts) -> bool {
        let is = |part: Part, read: Option<i64>| {
            read.is_none_or(|read| part.number(date).is_some_and(|(value, _)| value == read))
        };
        let has_year = self.written_year().or(self.iso_year).or(self.julian_day).is_some();
        let by_number = self.julian_day.or(self.day_of_year).or(self.iso_day_of_year).is_some();
        let has_day = by_number || self.day.and(self.month).is_some();
        let by_week = !by_number && self.day.is_none() && self.iso_week.or(self.week).is_some();
        // A week may begin in the month or the year before.
        let has_month = !by_week || self.weekday.is_some();
        let by_iso = self.iso_year.is_none() && self.iso_week.or(self.iso_day_of_year).is_some();
        let year = Part::Year(4).number(date).map_or(0, |(year, _)| year);
        let weeks = is(Part::Week, self.week) && is(Part::IsoWeek, self.iso_week);
        let of_week = weeks
            && is(Part::IsoYear(4), self.iso_year)
            && is(Part::IsoDayOfWeek, self.weekday.map(|day| day + 1));
        let of_year = is(Part::Year(4), self.year)
            && self.short_year.is_none_or(|(digits, period)| year % period == digits)
            && self.century.is_none_or(|century| (year - 1) / 100 + 1 == century.abs());
        is(Part::Day, self.day)
            && is(Part::DayOfYear, self.day_of_year)
            && is(Part::IsoDayOfYear, self.iso_day_of_year)
            && (!by_week || weeks)
            && (!(has_year && has_day) || of_week)
            && (!has_month || by_iso || of_year)
            && (!has_month
                || is(Part::Month, self.month) && is(Part::WeekOfMonth, self.week_of_month))
            && (!has_month || !(has_day || self.month.is_some()) || is(Part::Quarter, self.quarter))
    }

    /// Returns `None` if the fields of the time are out of range or contradict each other.
    fn seconds_of_day(&self) -> Option<i64> {
        let noon = if self.is_afternoon == Some(true) { 12 } else { 0 };
        let counted = self.second_of_day;
        let of_twelve = self.hour_of_twelve.map(|hour| hour % 12 + noon);
        let hour = counted.map(|it| it / 3600).or(self.hour).or(of_twelve);
        let (hours, minutes, seconds) = (
            hour.unwrap_or(0),
            counted.map(|it| it / 60 % 60).or(self.minute).unwrap_or(0),
            counted.map(|it| it % 60).or(self.second).unwrap_or(0),
        );
        let is = |read: Option<i64>, value: i64| read.is_none_or(|read| read == value);
        let is_valid = hours < 24
            && minutes < 60
            && seconds < 60
            && is(self.hour, hours)
            && is(self.hour_of_twelve, (hours + 11) % 12 + 1)
            && is(self.minute, minutes)
            && is(self.second, seconds)
            && hour.zip(self.is_afternoon).is_none_or(|(hour, is_late)| (hour >= 12) == is_late);
        is_valid.then_some(hours * 3600 + minutes * 60 + seconds)
    }
}

/// Completes a year of up to three digits to the one that is nearest to 2020, as PostgreSQL does.
fn nearest_year(digits: i64) -> i64 {
    match digits {
        70..100 => digits + 1900,
        520.. => digits + 1000,
        _ => digits + 2000,
    }
}
