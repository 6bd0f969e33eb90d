//! Time zones, with Java's names and Java's rules for repeated and skipped local times.

use std::fmt::{self, Write};
use std::ops::Range;
use std::str::FromStr;

use chrono::{DateTime, Datelike, FixedOffset, NaiveDateTime, Offset, TimeZone};
use chrono_tz::{OffsetName, TZ_VARIANTS, Tz};

/// The largest offset that Java accepts, in seconds.
const OFFSET_MAX: i32 = 18 * 3600;
const DAY_SECONDS: i64 = 86_400;

/// A region of the IANA database, or a fixed offset from UTC.
///
/// Its [`Display`](fmt::Display) form is canonical and parses to the same zone. Plans and stored
/// formats use that form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Zone(Rules);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Rules {
    /// Seconds east of UTC.
    Fixed(i32),
    Region(Tz),
}

/// The error for a string that names no time zone.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no time zone '{0}'")]
pub struct UnknownZone(pub String);

impl Zone {
    /// UTC. All of its names, such as `Z` and `Etc/GMT`, parse to this value.
    pub const UTC: Self = Self(Rules::Fixed(0));

    /// Returns the names of all regions.
    pub fn regions() -> impl Iterator<Item = &'static str> {
        TZ_VARIANTS.iter().map(|region| region.name())
    }

    /// Returns the offset in seconds east of UTC, if it never changes.
    #[must_use]
    pub fn fixed_offset(self) -> Option<i32> {
        match self.0 {
            Rules::Fixed(offset) => Some(offset),
            Rules::Region(_) => None,
        }
    }

    /// Returns the offset, in seconds east of UTC, at an instant given in seconds since 1970.
    #[must_use]
    pub fn offset_at(self, instant: i64) -> i32 {
        match self.0 {
            Rules::Fixed(offset) => offset,
            Rules::Region(region) => {
                region.offset_from_utc_datetime(&clamped(instant)).fix().local_minus_utc()
            }
        }
    }

    /// Appends the abbreviation in use at an instant, such as `CEST`, or else the zone's name.
    #[doc(hidden)]
    pub fn write_abbreviation(self, instant: i64, out: &mut String) -> fmt::Result {
        let offset = match self.0 {
            Rules::Fixed(_) => None,
            Rules::Region(region) => Some(region.offset_from_utc_datetime(&clamped(instant))),
        };
        match offset.as_ref().and_then(OffsetName::abbreviation) {
            Some(name) => out.write_str(name),
            None => write!(out, "{self}"),
        }
    }

    /// Returns the offset to subtract from a local time, in seconds, to get its instant.
    ///
    /// A repeated local time is the earlier instant. A skipped one moves forward by the length of
    /// the gap. Both use the offset from before the change, as `ZonedDateTime.of` does.
    #[must_use]
    pub fn offset_of_local(self, local: i64) -> i32 {
        match self.0 {
            Rules::Fixed(offset) => offset,
            Rules::Region(region) => {
                region.offset_from_local_datetime(&clamped(local)).earliest().map_or_else(
                    || self.offset_at(local.saturating_sub(DAY_SECONDS)),
                    |offset| offset.fix().local_minus_utc(),
                )
            }
        }
    }

    /// Converts an instant to local time. Both count `per_second` units per second since 1970.
    /// Returns `None` on overflow.
    #[must_use]
    pub fn to_local(self, instant: i64, per_second: i64) -> Option<i64> {
        instant.checked_add(i64::from(self.offset_at(instant.div_euclid(per_second))) * per_second)
    }

    /// Converts a local time to an instant, by the rules of [`offset_of_local`](Self::offset_of_local).
    /// Returns `None` on overflow.
    #[must_use]
    pub fn to_instant(self, local: i64, per_second: i64) -> Option<i64> {
        let offset = self.offset_of_local(local.div_euclid(per_second));
        local.checked_sub(i64::from(offset) * per_second)
    }
}

/// Returns a time with the same offset that chrono can look up and shift.
///
/// Its tables end with 2099, so a later time moves to a year with the same weekdays. February 29
/// may have no such year; it then gets the last offset in the table, which is the right one.
fn clamped(seconds: i64) -> NaiveDateTime {
    const LIMIT: i64 = 8_000_000_000_000;
    /// The years in which all zones follow their final rules. Each date is on each weekday in one.
    const REGULAR_YEARS: Range<i32> = 2088..2100;
    let time =
        DateTime::from_timestamp(seconds.clamp(-LIMIT, LIMIT), 0).unwrap_or_default().naive_utc();
    if time.year() < REGULAR_YEARS.end {
        return time;
    }
    let mut earlier = REGULAR_YEARS.filter_map(|year| time.with_year(year));
    earlier.find(|earlier| earlier.weekday() == time.weekday()).unwrap_or(time)
}

impl Default for Zone {
    fn default() -> Self {
        Self::UTC
    }
}

impl FromStr for Zone {
    type Err = UnknownZone;

    /// Parses a region in any case, or an offset such as `+02:00` or `GMT-8`.
    fn from_str(name: &str) -> Result<Self, UnknownZone> {
        let upper = name.to_ascii_uppercase();
        if is_utc(upper.strip_prefix("ETC/").unwrap_or(&upper)) {
            return Ok(Self::UTC);
        }
        let offset = ["UTC", "GMT", "UT"].into_iter().find_map(|name| upper.strip_prefix(name));
        let in_any_case =
            || TZ_VARIANTS.iter().copied().find(|region| region.name().eq_ignore_ascii_case(name));
        parse_offset(offset.unwrap_or(&upper))
            .map(Rules::Fixed)
            .or_else(|| name.parse().ok().or_else(in_any_case).map(Rules::Region))
            .map(Self)
            .ok_or_else(|| UnknownZone(name.to_owned()))
    }
}

/// Returns whether an upper-case name is UTC, alone or followed by an offset of zero.
fn is_utc(name: &str) -> bool {
    let bare = ["UTC", "GMT", "UT", "Z"].into_iter().find_map(|prefix| name.strip_prefix(prefix));
    let offset = bare.unwrap_or(name).trim_start_matches(['+', '-']);
    let is_zero = ["0", "00", "00:00", "0000", "00:00:00"].contains(&offset);
    ["UCT", "UNIVERSAL", "ZULU", "GREENWICH"].contains(&name)
        || bare == Some("")
        || (is_zero && (name.contains(['+', '-']) || bare.is_some()))
}

/// Parses `+h`, `+hh`, `+hhmm`, `+h:mm` or `+hh:mm` into seconds.
fn parse_offset(text: &str) -> Option<i32> {
    let (sign, digits) = match text.split_at_checked(1)? {
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if hours.len() > 2 || minutes.len() != 2 || !is_digits(hours) || !is_digits(minutes) {
        return None;
    }
    let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
    let seconds = hours * 3600 + minutes * 60;
    (minutes < 60 && seconds <= OFFSET_MAX).then_some(sign * seconds)
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Rules::Fixed(0) => f.write_str("UTC"),
            Rules::Fixed(offset) => FixedOffset::east_opt(offset).ok_or(fmt::Error)?.fmt(f),
            Rules::Region(region) => f.write_str(region.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(time: &str) -> i64 {
        time.parse::<NaiveDateTime>().unwrap().and_utc().timestamp()
    }

    #[test]
    fn names_have_one_canonical_form() {
        for (name, canonical) in [
            ("europe/berlin", "Europe/Berlin"),
            ("Etc/GMT-0", "UTC"),
            ("GMT+8", "+08:00"),
            ("UTC-03:30", "-03:30"),
            ("+0545", "+05:45"),
            ("Etc/GMT+1", "Etc/GMT+1"),
        ] {
            let zone: Zone = name.parse().unwrap();
            assert_eq!(zone.to_string(), canonical);
            assert_eq!(canonical.parse(), Ok(zone));
        }
        for name in ["", "0", "+19:00", "+01:60", "+-1", "+é1", "Mars/Olympus"] {
            assert!(name.parse::<Zone>().is_err(), "{name}");
        }
    }

    #[test]
    fn skipped_times_move_forward_and_repeated_times_are_the_earlier_instant() {
        for (zone, local, instant) in [
            ("Europe/Berlin", "2026-03-29T02:30:00", "2026-03-29T01:30:00"),
            ("Europe/Berlin", "2026-10-25T02:30:00", "2026-10-25T00:30:00"),
            ("Pacific/Apia", "2011-12-30T23:00:00", "2011-12-31T09:00:00"),
        ] {
            let zone: Zone = zone.parse().unwrap();
            assert_eq!(zone.to_instant(seconds(local), 1), Some(seconds(instant)), "{local}");
        }
    }

    #[test]
    fn extreme_times_overflow_without_a_panic() {
        let zone: Zone = "Asia/Tokyo".parse().unwrap();
        assert_eq!(zone.to_local(i64::MAX, 1), None);
        assert_eq!(zone.to_instant(i64::MIN, 1000), None);
    }
}
