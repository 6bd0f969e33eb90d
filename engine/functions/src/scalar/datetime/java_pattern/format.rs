//! Prints times by a Java pattern.

use std::fmt::Write;

use datafusion::common::exec_err;
use datafusion::error::Result;

use super::{Field, Item, JavaPattern, Style};
use crate::scalar::datetime::calendar::{
    DAYS, DateTimeParts, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND,
    MONTHS, Moment, Pattern, number,
};

const QUARTERS: [&str; 4] = ["1st quarter", "2nd quarter", "3rd quarter", "4th quarter"];

impl Pattern for JavaPattern {
    fn resolution_micros(&self) -> i64 {
        resolution(&self.items)
    }

    fn format(&self, moment: Moment, out: &mut String) {
        let parts = DateTimeParts::new(moment.micros);
        Printer { style: self.style, moment, parts }.items(&self.items, out);
    }
}

impl JavaPattern {
    /// Checks that the pattern can print a time without a zone.
    ///
    /// # Errors
    /// It has a zone or an offset outside of an optional section.
    pub(crate) fn check_without_zone(&self) -> Result<()> {
        let Some(letter) = zone_letter(&self.items) else { return Ok(()) };
        exec_err!(
            "letter '{letter}' of a date pattern needs a time zone; cast the TIMESTAMP to \
             TIMESTAMP_LTZ"
        )
    }
}

fn zone_letter(items: &[Item]) -> Option<char> {
    items.iter().find_map(|item| match item {
        Item::Field(field) if field.is_zone() => Some(field.letter),
        _ => None,
    })
}

fn resolution(items: &[Item]) -> i64 {
    let of_item = |item: &Item| match item {
        Item::Field(field) => match field.letter {
            'S' | 'n' | 'N' | 'A' => 1,
            // The name of a zone can change without its offset.
            's' | 'z' => MICROS_PER_SECOND,
            'm' => MICROS_PER_MINUTE,
            'H' | 'h' | 'K' | 'k' | 'a' => MICROS_PER_HOUR,
            _ => MICROS_PER_DAY,
        },
        Item::Literal(_) => MICROS_PER_DAY,
        Item::Optional(section) => resolution(section),
    };
    items.iter().map(of_item).min().unwrap_or(MICROS_PER_DAY)
}

struct Printer {
    style: Style,
    moment: Moment,
    parts: DateTimeParts,
}

impl Printer {
    fn items(&self, items: &[Item], out: &mut String) {
        for item in items {
            match item {
                Item::Literal(text) => out.push_str(text),
                Item::Field(field) if field.is_zone() => self.zone(*field, out),
                Item::Field(field) => self.field(*field, out),
                Item::Optional(section) if self.style == Style::V2 => {
                    out.push('[');
                    self.items(section, out);
                    out.push(']');
                }
                Item::Optional(section) => {
                    if self.moment.zone.is_some() || zone_letter(section).is_none() {
                        self.items(section, out);
                    }
                }
            }
        }
    }

    fn field(&self, Field { letter, count }: Field, out: &mut String) {
        let time = &self.parts;
        let quarter = (time.month as usize - 1) / 3;
        let has_quarter_names = self.style != Style::V1;
        match (letter, count) {
            ('M' | 'L', 3..) => out.push_str(self.name(MONTHS[time.month as usize - 1], count)),
            ('E', _) | ('e' | 'c', 3..) => out.push_str(self.name(DAYS[time.weekday()], count)),
            ('Q' | 'q', 3) if has_quarter_names => out.extend(["Q", &QUARTERS[quarter][..1]]),
            ('Q' | 'q', 4) if has_quarter_names => out.push_str(QUARTERS[quarter]),
            ('Q' | 'q', _) => number(quarter as i64 + 1, count, out),
            ('a', _) => out.push_str(if time.hour < 12 { "AM" } else { "PM" }),
            ('G', 4) if self.style != Style::JavaText => {
                out.push_str(if time.year > 0 { "Anno Domini" } else { "Before Christ" });
            }
            ('G', _) => out.push_str(if time.year > 0 { "AD" } else { "BC" }),
            ('S', _) if self.style == Style::JavaText => number(time.micros / 1000, count, out),
            ('S', _) => self.fraction(count, out),
            ('u', _) if self.style == Style::JavaText => {
                number(time.weekday() as i64 + 1, count, out);
            }
            ('y' | 'u' | 'Y', 2) => number(self.value(letter).rem_euclid(100), 2, out),
            _ => number(self.value(letter), count, out),
        }
    }

    /// Returns the value of a numeric field.
    fn value(&self, letter: char) -> i64 {
        let time = &self.parts;
        let after_sunday = || (time.weekday() as i64 + 1) % 7;
        // A week belongs to the year of its last day.
        let saturday = || DateTimeParts::of_day(time.days + 6 - after_sunday());
        let micros_of_day = || self.moment.micros.rem_euclid(MICROS_PER_DAY);
        match letter {
            'M' | 'L' => i64::from(time.month),
            'd' => i64::from(time.day),
            'D' => time.day_of_year(),
            'H' => time.hour,
            'h' => time.hour_of_twelve(),
            'K' => time.hour % 12,
            'k' => (time.hour + 23) % 24 + 1,
            'm' => time.minute,
            's' => time.second,
            'n' => self.nanos(),
            'N' => micros_of_day() * 1000 + self.nanos() % 1000,
            'A' => micros_of_day() / 1000,
            'e' | 'c' => after_sunday() + 1,
            'F' => (i64::from(time.day) + 6) / 7,
            'W' => (i64::from(time.day) + 12 - after_sunday()) / 7,
            'w' => (saturday().day_of_year() + 6) / 7,
            'Y' => saturday().year,
            _ => time.year,
        }
    }

    /// Returns the short, full or narrow form of a name.
    fn name(&self, name: &'static str, count: usize) -> &'static str {
        match count {
            0..=3 => &name[..3],
            5 if self.style == Style::JavaTime => &name[..1],
            _ => name,
        }
    }

    fn nanos(&self) -> i64 {
        self.parts.micros * 1000 + i64::from(self.moment.nanos)
    }

    fn fraction(&self, count: usize, out: &mut String) {
        let digits = count.min(9);
        number(self.nanos() / 10_i64.pow(9 - digits as u32), digits, out);
        (9..count).for_each(|_| out.push('0'));
    }

    fn zone(&self, Field { letter, count }: Field, out: &mut String) {
        let (offset, zone) = (self.moment.offset, self.moment.zone.unwrap_or_default());
        let (hours, minutes) = (offset.abs() / 3600, offset.abs() / 60 % 60);
        let sign = if offset < 0 { '-' } else { '+' };
        let has_one_form = matches!(self.style, Style::V1 | Style::JavaText);
        let count = if letter == 'Z' && has_one_form { 1 } else { count };
        let instant = self.moment.micros.div_euclid(MICROS_PER_SECOND) - i64::from(offset);
        // Writing to a String does not fail.
        let _ = match (letter, count) {
            ('V', _) => write!(out, "{zone}"),
            ('z', _) => zone.write_abbreviation(instant, out),
            ('X', _) | ('Z', 5..) if offset == 0 => out.write_char('Z'),
            ('O', _) | ('Z', 4) if offset == 0 => out.write_str("GMT"),
            ('O' | 'Z', 4) => write!(out, "GMT{sign}{hours:02}:{minutes:02}"),
            ('O', _) if minutes == 0 => write!(out, "GMT{sign}{hours}"),
            ('O', _) => write!(out, "GMT{sign}{hours}:{minutes:02}"),
            ('X' | 'x', 1) if minutes == 0 || has_one_form => write!(out, "{sign}{hours:02}"),
            ('X' | 'x', 3) | (_, 5..) => write!(out, "{sign}{hours:02}:{minutes:02}"),
            _ => write!(out, "{sign}{hours:02}{minutes:02}"),
        };
    }
}
