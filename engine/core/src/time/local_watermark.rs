//! Converts watermarks between instants and the local time of a zone.
//!
//! Local time repeats when the clocks go back, so the local time of a watermark is not itself a
//! watermark. Both conversions here are monotonic, and neither makes a row late.

use super::{DAY_MS, TimestampMs, Watermark, Zone};

impl Watermark {
    /// Converts a watermark of instants to one of local times: the last local time that no later
    /// instant has. It stands still during the first pass of a repeated hour.
    #[doc(hidden)]
    pub fn to_local(self, zone: Zone) -> Self {
        self.map_next(|next| {
            let tomorrow = next.saturating_add(DAY_MS);
            if offset_ms(zone, tomorrow) >= offset_ms(zone, next) {
                return local(zone, next);
            }
            local(zone, next).min(local(zone, transition(zone, next, tomorrow)))
        })
    }

    /// Converts a watermark of local times to one of instants, which is below the
    /// [instant](Zone::to_instant) of every later local time. Converting it back never advances it.
    #[doc(hidden)]
    pub fn to_instants(self, zone: Zone) -> Self {
        self.map_next(|next| {
            let instant = zone.to_instant(next, 1000).unwrap_or(next);
            if local(zone, instant) <= next {
                return instant;
            }
            // The time is skipped, so it counts as the last millisecond before the gap.
            transition(zone, instant.saturating_sub(DAY_MS), instant) - 1
        })
    }

    /// Returns the first watermark of instants at which the local watermark reaches `time`.
    #[doc(hidden)]
    pub fn reaching(time: TimestampMs, zone: Zone) -> Self {
        let (before, after) = (time.saturating_sub(DAY_MS), time.saturating_add(DAY_MS));
        Self(first_with(before, after, |instant| Self(instant).to_local(zone).0 >= time))
    }

    /// Maps the first time that is not late. The initial and the final watermark stay as they are.
    fn map_next(self, map: impl Fn(TimestampMs) -> TimestampMs) -> Self {
        if self == Self::MIN || self == Self::MAX {
            return self;
        }
        Self(map(self.0 + 1).saturating_sub(1))
    }
}

fn offset_ms(zone: Zone, instant: TimestampMs) -> i64 {
    i64::from(zone.offset_at(instant.div_euclid(1000))) * 1000
}

fn local(zone: Zone, instant: TimestampMs) -> TimestampMs {
    instant.saturating_add(offset_ms(zone, instant))
}

/// Returns the first instant with the offset of `after`, which differs from the offset of `before`.
fn transition(zone: Zone, before: TimestampMs, after: TimestampMs) -> TimestampMs {
    let offset = offset_ms(zone, after);
    first_with(before, after, |instant| offset_ms(zone, instant) == offset)
}

/// Finds the first time for which a predicate holds. It must hold from then on, up to `after`.
fn first_with(
    mut before: TimestampMs,
    mut after: TimestampMs,
    holds: impl Fn(TimestampMs) -> bool,
) -> TimestampMs {
    while after - before > 1 {
        let middle = before + (after - before) / 2;
        if holds(middle) {
            after = middle;
        } else {
            before = middle;
        }
    }
    after
}

#[cfg(test)]
mod tests {
    use chrono::NaiveDateTime;

    use super::*;

    const MINUTE: i64 = 60_000;
    /// Zones and the days on which their clocks change by an hour, half an hour or a day.
    const CHANGES: [(&str, &str); 6] = [
        ("Europe/Berlin", "2026-03-29T00:00:00"),
        ("Europe/Berlin", "2026-10-25T00:00:00"),
        ("America/Santiago", "2026-04-05T00:00:00"),
        ("Australia/Lord_Howe", "2026-04-04T00:00:00"),
        ("Australia/Lord_Howe", "2026-10-03T00:00:00"),
        ("Pacific/Apia", "2011-12-30T00:00:00"),
    ];

    /// Returns the minutes around a day, latest first.
    fn minutes_around(day: &str) -> impl Iterator<Item = TimestampMs> {
        let start = day.parse::<NaiveDateTime>().unwrap().and_utc().timestamp_millis();
        (-2880..4320).rev().map(move |minute| start + minute * MINUTE)
    }

    #[test]
    fn a_local_watermark_is_just_below_the_local_times_of_all_later_instants() {
        for (zone, day) in CHANGES {
            let zone: Zone = zone.parse().unwrap();
            let mut least = i64::MAX;
            for instant in minutes_around(day) {
                least = least.min(local(zone, instant));
                assert_eq!(Watermark(instant - 1).to_local(zone).0, least - 1, "{zone} {instant}");
            }
        }
    }

    #[test]
    fn a_watermark_of_instants_is_monotonic_and_makes_no_later_local_time_late() {
        for (zone, day) in CHANGES {
            let zone: Zone = zone.parse().unwrap();
            let (mut least, mut later) = (i64::MAX, Watermark::MAX);
            for time in minutes_around(day) {
                least = least.min(zone.to_instant(time, 1000).unwrap());
                let converted = Watermark(time - 1).to_instants(zone);
                assert!((least - 2..least).contains(&converted.0), "{zone} {time}");
                assert!(converted <= later && converted.to_local(zone).0 < time, "{zone} {time}");
                later = converted;
            }
        }
    }

    #[test]
    fn only_the_final_watermark_ends_the_input() {
        let zone: Zone = "Asia/Tokyo".parse().unwrap();
        assert_eq!(Watermark::MAX.to_local(zone).to_instants(zone), Watermark::MAX);
        assert_eq!(Watermark::MIN.to_local(zone).to_instants(zone), Watermark::MIN);
        assert!(Watermark(i64::MAX - 1).to_local(zone) < Watermark::MAX);
    }
}
