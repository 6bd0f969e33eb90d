//! Reads times by a Java pattern.

use chrono::{Datelike, Months, NaiveDate, NaiveTime, TimeDelta};
use rainstorm_core::time::Zone;

use super::{Field, Item, JavaPattern, Style};
use crate::scalar::datetime::calendar::{DAYS, MONTHS};
use crate::scalar::datetime::zones::{abbreviated_offset, zone_named};

/// The most digits that always fit a BIGINT.
const DIGITS_MAX: usize = 18;
/// `SimpleDateFormat` puts a two-digit year within 80 years before today. A result must not depend
/// on the day of the query, so this is fixed.
const FIRST_SHORT_YEAR: i64 = 1950;

/// A time that has been read from a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ParsedTime {
    /// The time as it is written, in seconds since 1970.
    pub(crate) local: i64,
    /// The fraction of the second.
    pub(crate) nanos: i64,
    /// The seconds east of UTC, if the string has an offset or a zone.
    pub(crate) offset: Option<i32>,
}

/// Why a string is not a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mismatch {
    /// It does not match the pattern, or is not a valid date.
    Form,
    /// Its fields contradict each other.
    Contradiction,
}

/// Stores the value of a field. Returns `false` if the field had another.
pub(crate) fn set<T: Copy + PartialEq>(field: &mut Option<T>, value: T) -> bool {
    field.replace(value).is_none_or(|earlier| earlier == value)
}

impl JavaPattern {
    /// Parses a string. Returns `None` if it does not match the pattern or is not a valid date.
    pub(crate) fn parse(&self, text: &str) -> Option<ParsedTime> {
        self.read(text, &mut Fields::default())
    }

    /// Like [`parse`](Self::parse), but no field is ignored in favor of another.
    ///
    /// # Errors
    /// Why the string is not a time.
    pub(crate) fn parse_consistent(&self, text: &str) -> Result<ParsedTime, Mismatch> {
        let mut fields = Fields::default();
        let time = self.read(text, &mut fields).ok_or(Mismatch::Form)?;
        let agrees = !fields.is_contradictory
            && fields.date(self.style).is_some_and(|date| fields.agree_with_date(date))
            && fields.agree_with_time(time);
        if agrees { Ok(time) } else { Err(Mismatch::Contradiction) }
    }

    fn read(&self, text: &str, fields: &mut Fields) -> Option<ParsedTime> {
        let rest = Reader { style: self.style, fields }.items(&self.items, text)?;
        if !rest.is_empty() && self.style != Style::JavaText {
            return None;
        }
        let midnight = fields.date(self.style)?.and_time(NaiveTime::MIN).and_utc().timestamp();
        let local = midnight.checked_add(fields.seconds_of_day(self.style)?)?;
        let offset = fields.offset.or_else(|| Some(fields.zone?.offset_of_local(local)));
        Some(ParsedTime { local, nanos: fields.nanos.unwrap_or(0), offset })
    }
}

/// The fields that have been read.
#[derive(Debug, Default, Clone, Copy)]
struct Fields {
    year: Option<i64>,
    is_before_christ: bool,
    quarter: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    week_year: Option<i64>,
    week: Option<i64>,
    week_of_month: Option<i64>,
    /// Such as 2 for the second Friday of a month.
    weekday_in_month: Option<i64>,
    /// Days after Sunday.
    weekday: Option<i64>,
    hour: i64,
    /// The letter that the hour was read by.
    clock: Option<char>,
    /// The hour of a 24-hour clock, from 0 to 23.
    hour_of_day: Option<i64>,
    /// The hour of a 12-hour clock, from 0 to 11.
    hour_of_half: Option<i64>,
    is_afternoon: Option<bool>,
    minute: Option<i64>,
    second: Option<i64>,
    nanos: Option<i64>,
    offset: Option<i32>,
    zone: Option<Zone>,
    /// Whether a field was read twice, with different values.
    is_contradictory: bool,
}

/// The numeric fields that touch a field in its pattern.
#[derive(Debug, Clone, Copy)]
struct Neighbors {
    is_preceded: bool,
    /// The digits that the following fields need.
    reserved: usize,
}

struct Reader<'a> {
    style: Style,
    fields: &'a mut Fields,
}

impl Reader<'_> {
    /// Reads items from the start of `text`, and returns the rest.
    fn items<'t>(&mut self, items: &[Item], mut text: &'t str) -> Option<&'t str> {
        let style = self.style;
        let digits_of = |item: &Item| match item {
            Item::Field(field) if field.is_number() => Some(field.count),
            Item::Field(field) if style == Style::V1 && "MLQ".contains(field.letter) => Some(1),
            _ => None,
        };
        let mut is_preceded = false;
        for (index, item) in items.iter().enumerate() {
            text = match item {
                Item::Literal(literal) => text.strip_prefix(literal.as_str())?,
                Item::Optional(section) => self.optional(section, text),
                Item::Field(field) => {
                    let reserved = items[index + 1..].iter().map_while(digits_of).sum();
                    self.field(*field, Neighbors { is_preceded, reserved }, text)?
                }
            };
            is_preceded = digits_of(item).is_some();
        }
        Some(text)
    }

    fn optional<'t>(&mut self, section: &[Item], text: &'t str) -> &'t str {
        let before = *self.fields;
        let bracketed = text.strip_prefix('[').filter(|_| self.style == Style::V2);
        if let Some(rest) = bracketed.and_then(|it| self.items(section, it)?.strip_prefix(']')) {
            return rest;
        }
        *self.fields = before;
        self.items(section, text).unwrap_or_else(|| {
            *self.fields = before;
            text
        })
    }

    fn field<'t>(&mut self, field: Field, neighbors: Neighbors, text: &'t str) -> Option<&'t str> {
        let is_loose = self.style == Style::JavaText;
        let text = if is_loose { text.trim_start_matches([' ', '\t']) } else { text };
        if field.is_zone() {
            return self.zone(field.letter, text);
        }
        // A quarter with three letters was a number in release 0.1.0.
        let is_digit = text.starts_with(|c: char| c.is_ascii_digit());
        if !field.is_number() && (field.letter != 'Q' || (!is_digit && self.style != Style::V1)) {
            return self.named(field, text);
        }
        let (digits, rest) = text.split_at(self.width(field, neighbors, text)?);
        self.store(field, digits)?;
        Some(rest)
    }

    /// Returns how many digits at the start of `text` belong to a field.
    fn width(&self, field: Field, neighbors: Neighbors, text: &str) -> Option<usize> {
        let (Field { letter, count }, Neighbors { is_preceded, reserved }) = (field, neighbors);
        let found = text.bytes().take_while(u8::is_ascii_digit).count();
        let (least, most) = match self.style {
            Style::V2 | Style::JavaTime if count == 1 && reserved > 0 && !is_preceded => {
                (1, found.saturating_sub(reserved).max(1))
            }
            _ if reserved > 0 => (count, count),
            Style::JavaText => (1, DIGITS_MAX),
            _ if count == 1 => (1, DIGITS_MAX),
            Style::V2 | Style::JavaTime if letter == 'D' && count == 2 => (2, 3),
            Style::V2 if !is_preceded && !"yuY".contains(letter) => (1, count),
            _ => (count, count),
        };
        (found >= least).then(|| found.min(most))
    }

    fn store(&mut self, Field { letter, count }: Field, digits: &str) -> Option<()> {
        let fields = &mut *self.fields;
        if letter == 'S' && (self.style != Style::V1 || digits.parse::<i64>().is_ok()) {
            let digits = &digits[..digits.len().min(9)];
            let nanos = digits.parse::<i64>().ok()? * 10_i64.pow(9 - digits.len() as u32);
            fields.is_contradictory |= !set(&mut fields.nanos, nanos);
            return Some(());
        }
        let value: i64 = digits.parse().ok()?;
        let year = match self.style {
            Style::JavaText if count <= 2 && digits.len() == 2 => {
                FIRST_SHORT_YEAR + (value - FIRST_SHORT_YEAR).rem_euclid(100)
            }
            _ if count == 2 && digits.len() == 2 => 2000 + value,
            _ => value,
        };
        let is_weekday = (1..=7).contains(&value);
        fields.is_contradictory |= !match letter {
            'u' if self.style == Style::JavaText => set(&mut fields.weekday, value % 7),
            'y' | 'u' => set(&mut fields.year, year),
            'Y' => set(&mut fields.week_year, year),
            'Q' | 'q' => set(&mut fields.quarter, value),
            'M' | 'L' => set(&mut fields.month, value),
            'd' => set(&mut fields.day, value),
            'D' => set(&mut fields.day_of_year, value),
            'w' => set(&mut fields.week, value),
            'W' => set(&mut fields.week_of_month, value),
            'F' => set(&mut fields.weekday_in_month, value),
            'e' | 'c' => set(&mut fields.weekday, is_weekday.then_some(value - 1)?),
            'H' | 'k' => {
                (fields.hour, fields.clock) = (value, Some(letter));
                set(&mut fields.hour_of_day, value % 24)
            }
            'h' | 'K' => {
                (fields.hour, fields.clock) = (value, Some(letter));
                set(&mut fields.hour_of_half, value % 12)
            }
            'm' => set(&mut fields.minute, value),
            's' => set(&mut fields.second, value),
            'n' => set(&mut fields.nanos, (value < 1_000_000_000).then_some(value)?),
            'N' | 'A' => {
                let nanos = if letter == 'A' { value.checked_mul(1_000_000)? } else { value };
                let seconds = nanos / 1_000_000_000;
                fields.hour = seconds / 3600;
                let agreements = [
                    set(&mut fields.hour_of_day, fields.hour),
                    set(&mut fields.minute, seconds / 60 % 60),
                    set(&mut fields.second, seconds % 60),
                    set(&mut fields.nanos, nanos % 1_000_000_000),
                ];
                !agreements.contains(&false)
            }
            _ => true,
        };
        Some(())
    }

    fn named<'t>(&mut self, Field { letter, count }: Field, text: &'t str) -> Option<&'t str> {
        let style = self.style;
        let find = |names: &[&str], length: usize| {
            (0..).zip(names).find_map(|(index, name)| {
                let name = &name[..name.len().min(length)];
                let (start, rest) = text.split_at_checked(name.len())?;
                let ignores_case = style != Style::JavaTime;
                (start == name || (ignores_case && start.eq_ignore_ascii_case(name)))
                    .then_some((index, rest))
            })
        };
        let short_or_full = |names: &[&str]| match style {
            Style::JavaText => find(names, usize::MAX).or_else(|| find(names, 3)),
            _ => find(names, if count < 4 { 3 } else { usize::MAX }),
        };
        let (index, rest): (i64, _) = match letter {
            'M' | 'L' => short_or_full(&MONTHS),
            'E' | 'e' | 'c' => short_or_full(&DAYS),
            'a' => find(&["AM", "PM"], usize::MAX),
            'G' => find(&["AD", "BC", "Anno Domini", "Before Christ"], usize::MAX),
            _ => find(&["Q1", "Q2", "Q3", "Q4"], usize::MAX),
        }?;
        let fields = &mut *self.fields;
        fields.is_contradictory |= !match letter {
            'M' | 'L' => set(&mut fields.month, index + 1),
            'E' | 'e' | 'c' => set(&mut fields.weekday, (index + 1) % 7),
            'a' => set(&mut fields.is_afternoon, index == 1),
            'G' => {
                fields.is_before_christ = index % 2 == 1;
                true
            }
            _ => set(&mut fields.quarter, index + 1),
        };
        Some(rest)
    }

    /// Reads an offset in any of its forms, or the name of a zone.
    fn zone<'t>(&mut self, letter: char, text: &'t str) -> Option<&'t str> {
        if self.style == Style::V1 {
            return text.strip_prefix(if letter == 'X' { "Z" } else { "+0000" });
        }
        let after_prefix = ["GMT", "UTC"].into_iter().find_map(|name| text.strip_prefix(name));
        if let Some((offset, rest)) = numeric_offset(after_prefix.unwrap_or(text)) {
            self.fields.is_contradictory |= !set(&mut self.fields.offset, offset);
            return Some(rest);
        }
        let letters = text.bytes().take_while(u8::is_ascii_alphabetic).count();
        let is_region = text[letters..].starts_with('/');
        if !is_region && let Some(offset) = abbreviated_offset(&text[..letters]) {
            self.fields.is_contradictory |= !set(&mut self.fields.offset, offset);
            return Some(&text[letters..]);
        }
        let in_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"/_+-".contains(byte);
        let (name, rest) = text.split_at(text.bytes().take_while(in_name).count());
        self.fields.zone = Some(zone_named(name).filter(|_| matches!(letter, 'V' | 'z'))?);
        Some(rest)
    }
}

/// Reads `+h`, `+hh`, `+hhmm` or `+hh:mm` as seconds.
pub(crate) fn numeric_offset(text: &str) -> Option<(i32, &str)> {
    fn number(text: &str, least: usize) -> Option<(i32, &str)> {
        let length = text.bytes().take(2).take_while(u8::is_ascii_digit).count();
        let (digits, rest) = text.split_at(length);
        Some((digits.parse().ok().filter(|_| length >= least)?, rest))
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let (hours, rest) = number(text.strip_prefix(['+', '-'])?, 1)?;
    let (minutes, rest) = number(rest.strip_prefix(':').unwrap_or(rest), 2).unwrap_or((0, rest));
    (minutes < 60 && hours * 60 + minutes <= 18 * 60)
        .then_some((sign * (hours * 3600 + minutes * 60), rest))
}

impl Fields {
    fn date(&self, style: Style) -> Option<NaiveDate> {
        let carries = style == Style::JavaText;
        let year = self.year.or(self.week_year).unwrap_or(1970);
        let year = if self.is_before_christ { 1 - year } else { year };
        if let (None, None, Some(week)) = (self.day, self.day_of_year, self.week) {
            let first = first_of_month(self.week_year.unwrap_or(year), 1)?;
            return self.in_week(first, week).filter(|_| carries || (1..=53).contains(&week));
        }
        let (month, day) = (self.month.unwrap_or(1), self.day.unwrap_or(1));
        if !carries && (!(1..=12).contains(&month) || !(1..=31).contains(&day)) {
            return None;
        }
        let first = first_of_month(year, month)?;
        let date = match (self.day_of_year, self.day, self.week_of_month, self.weekday_in_month) {
            (Some(day), ..) => later(first_of_month(year, 1)?, day - 1)
                .filter(|date| carries || i64::from(date.year()) == year),
            (_, None, Some(week), _) => self.in_week(first, week),
            (_, None, _, Some(nth)) => {
                let ahead = (self.weekday.unwrap_or(0) - after_sunday(first)).rem_euclid(7);
                later(later(first, ahead)?, (nth - 1).checked_mul(7)?)
            }
            _ if carries => later(first, day - 1),
            _ if style == Style::JavaTime => {
                first.with_day((day as u32).min(first.num_days_in_month().into()))
            }
            _ => first.with_day(day as u32),
        }?;
        let is_checked = style == Style::JavaTime && self.year.and(self.day).is_some();
        let contradicts = self.weekday.is_some_and(|weekday| weekday != after_sunday(date));
        (!is_checked || !contradicts).then_some(date)
    }

    /// Returns whether a date has all the fields that were read. A field is not compared if the
    /// others leave it open, as a day and a month without a year do the day of the week.
    fn agree_with_date(&self, date: NaiveDate) -> bool {
        let is = |read: Option<i64>, value: u32| read.is_none_or(|read| read == i64::from(value));
        let has_year = self.year.or(self.week_year).is_some();
        let has_day = self.day_of_year.or(self.day.and(self.month)).is_some();
        // `SimpleDateFormat` carries February 30 over to March, which is no contradiction.
        let is_by_month = self.day_of_year.is_none()
            && (self.day.is_some() || self.week.and(self.weekday).is_none());
        // A week belongs to the year of its Saturday.
        let saturday = later(date, 6 - after_sunday(date)).unwrap_or(date);
        let first_weekday = (after_sunday(date) as u32 + 35 - date.day0()) % 7;
        let of_week = is(self.weekday, after_sunday(date) as u32)
            && is(self.week, saturday.ordinal0() / 7 + 1)
            && is(self.week_of_month, (date.day0() + first_weekday) / 7 + 1)
            && is(self.weekday_in_month, date.day0() / 7 + 1)
            // Without a week or another year, 'YYYY' is read as the calendar year.
            && (self.year.or(self.week).is_none() || is(self.week_year, saturday.year() as u32));
        (is_by_month || is(self.month, date.month()) && is(self.day, date.day()))
            && (self.month.or(self.day_of_year).is_none() || is(self.quarter, date.quarter()))
            && (!(has_year && has_day) || of_week)
    }

    fn agree_with_time(&self, time: ParsedTime) -> bool {
        let hour = time.local.div_euclid(3600).rem_euclid(24);
        let is_in_zone = |(zone, offset): (Zone, i32)| {
            zone.offset_at(time.local.saturating_sub(offset.into())) == offset
        };
        let has_two_clocks = self.hour_of_day.and(self.hour_of_half).is_some();
        (!has_two_clocks || (self.hour_of_day, self.hour_of_half) == (Some(hour), Some(hour % 12)))
            && self.clock.and(self.is_afternoon).is_none_or(|is_late| is_late == (hour >= 12))
            && self.zone.zip(self.offset).is_none_or(is_in_zone)
    }

    /// Returns the weekday that was read, or else Sunday, in a week. Week 1 contains `first`.
    fn in_week(&self, first: NaiveDate, week: i64) -> Option<NaiveDate> {
        let in_first_week = later(first, self.weekday.unwrap_or(0) - after_sunday(first))?;
        later(in_first_week, (week - 1).checked_mul(7)?)
    }

    fn seconds_of_day(&self, style: Style) -> Option<i64> {
        let hour = self.hour;
        let [minute, second, nanos] =
            [self.minute, self.second, self.nanos].map(|it| it.unwrap_or(0));
        let noon = if self.is_afternoon == Some(true) { 12 } else { 0 };
        let hour = match (self.clock, style) {
            (Some('k'), _) if hour == 24 || style == Style::V1 => hour % 24,
            (Some('h' | 'K'), _) if hour <= 12 || style == Style::V1 => hour % 12 + noon,
            (Some('h' | 'K'), Style::JavaText) => hour.checked_add(noon)?,
            // The hour is on a 24-hour clock, whatever the pattern says.
            (Some('h' | 'K'), Style::V2) if self.is_afternoon != Some(false) => hour,
            (Some('h' | 'K'), _) => return None,
            _ => hour,
        };
        let is_end_of_day = (hour, minute, second, nanos) == (24, 0, 0, 0);
        let is_valid = style == Style::JavaText
            || (hour < 24 && minute < 60 && second < 60)
            || (is_end_of_day && style == Style::JavaTime);
        let minutes = hour.checked_mul(60)?.checked_add(minute)?;
        minutes.checked_mul(60)?.checked_add(second).filter(|_| is_valid)
    }
}

/// Returns the first day of a month. Month 0 is the December before, and 13 the January after.
fn first_of_month(year: i64, month: i64) -> Option<NaiveDate> {
    let december = NaiveDate::from_ymd_opt((year - 1).try_into().ok()?, 12, 1)?;
    december.checked_add_months(Months::new(month.try_into().ok()?))
}

fn later(date: NaiveDate, days: i64) -> Option<NaiveDate> {
    date.checked_add_signed(TimeDelta::try_days(days)?)
}

fn after_sunday(date: NaiveDate) -> i64 {
    date.weekday().num_days_from_sunday().into()
}
