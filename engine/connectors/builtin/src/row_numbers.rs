//! Row numbering and rate limiting for the generating sources, `datagen` and `nexmark`.

use std::ops::Range;
use std::time::Duration;

use rainstorm_base::format::Format;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::connector::Split;
use rainstorm_core::time::{ClockRef, Instant};
use rainstorm_core::{Error, Result};
use serde_json::{Value, json};

/// Version 1 does not state its version.
const FORMAT: Format = Format::new("generator position", 1);

/// One split's part of the row numbers `0, 1, 2, …`. Blocks of numbers are assigned to the splits
/// round-robin, so that splits that are read in parallel advance together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stripe {
    split: u64,
    splits: u64,
    block: u64,
    next: u64,
}

impl Stripe {
    /// Divides the numbers among `splits` splits, in blocks of `block`.
    pub(super) fn splits(splits: usize, block: u64) -> Vec<Split> {
        let splits = splits.max(1) as u64;
        let stripe = |split| Self { split, splits, block, next: split * block };
        (0..splits)
            .map(|split| Split { id: split.to_string(), position: stripe(split).position() })
            .collect()
    }

    /// Parses a position.
    pub(super) fn parse(position: &str) -> Result<Self> {
        let invalid = |reason: &str| Error::Restore {
            what: format!("source position {position}"),
            reason: reason.to_owned(),
        };
        let refused = |newer| Error::restore("the position of a generator", newer);
        let value = Some(FORMAT.parse(position).map_err(refused)?).filter(Value::is_object);
        let value = value.ok_or_else(|| invalid("it is not a JSON object"))?;
        let number = |key: &str| {
            value.get(key).and_then(Value::as_u64).ok_or_else(|| invalid("a number is missing"))
        };
        let stripe = Self {
            split: number("split")?,
            splits: number("splits")?,
            block: number("block")?,
            next: number("next")?,
        };
        if stripe.block == 0 || stripe.split >= stripe.splits {
            return Err(invalid("its numbers are inconsistent"));
        }
        Ok(stripe)
    }

    /// Encodes the position.
    pub(super) fn position(&self) -> String {
        let Self { split, splits, block, next } = self;
        json!({ "split": split, "splits": splits, "block": block, "next": next }).to_string()
    }

    /// Returns the next number of the stripe.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// Returns the number of numbers in a block.
    pub(super) fn block_len(&self) -> usize {
        self.block as usize
    }

    /// Returns the first number of the current round of blocks.
    fn round(&self) -> u64 {
        let round = self.block * self.splits;
        self.next / round * round
    }

    /// Takes at most `count` adjacent numbers below `end`; `None` if there are none.
    pub(super) fn take(&mut self, end: u64, count: u64) -> Option<Range<u64>> {
        let block_end = (self.next / self.block + 1) * self.block;
        let stop = block_end.min(end).min(self.next.saturating_add(count));
        if self.next >= stop {
            return None;
        }
        let taken = self.next..stop;
        // Skips the blocks of the other splits.
        self.next = if stop == block_end { stop + (self.splits - 1) * self.block } else { stop };
        Some(taken)
    }
}

/// Returns the block size: `full`, or ten milliseconds of rows if the source is rate-limited, since
/// other splits wait for the block.
pub(super) fn block_size(rows_per_second: Option<u64>, full: u64) -> u64 {
    rows_per_second.map_or(full, |rate| (rate / 100).clamp(1, full))
}

/// Limits the rows per second of a source, over all its splits.
#[derive(Debug)]
pub(super) struct RateLimiter {
    rows_per_second: u64,
    clock: ClockRef,
    /// When the row `first` was due; set by the first call.
    started: Option<(Instant, u64)>,
}

impl RateLimiter {
    /// Creates a limiter that starts on first use.
    pub(super) fn new(rows_per_second: u64, clock: ClockRef) -> Self {
        Self { rows_per_second, clock, started: None }
    }

    /// Returns the number below which all rows are due.
    pub(super) fn due(&mut self, stripe: &Stripe) -> u64 {
        let now = self.clock.instant();
        let (start, first) = *self.started.get_or_insert_with(|| (now, stripe.round()));
        let due = now.since(start).as_millis() * u128::from(self.rows_per_second) / 1000;
        first.saturating_add(u64::try_from(due).unwrap_or(u64::MAX)).saturating_add(1)
    }

    /// Returns when a row will be due.
    pub(super) fn time_of(&self, number: u64) -> Instant {
        let (start, first) = self.started.unwrap_or((self.clock.instant(), number));
        let rows = u128::from(number.saturating_sub(first)) * 1000;
        let wait_ms = rows.div_ceil(u128::from(self.rows_per_second.max(1)));
        start + Duration::from_millis(u64::try_from(wait_ms).unwrap_or(u64::MAX))
    }
}

/// The next action of a generating reader.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Generate the rows with these numbers.
    Numbers(Range<u64>),
    /// No rows are due before this time.
    NotBefore(Instant),
    /// There are no more numbers.
    End,
}

/// Hands out a split's row numbers below `end`, subject to a rate limit.
#[derive(Debug)]
pub(super) struct Counter {
    pub(super) stripe: Stripe,
    pub(super) end: u64,
    pub(super) pace: Option<RateLimiter>,
    /// How long the split stays open after its last number, and until when.
    pub(super) linger: Option<Linger>,
}

/// Keeps a split open after its last number.
#[derive(Debug)]
pub(super) struct Linger {
    pub(super) open: Duration,
    pub(super) clock: ClockRef,
    /// Set when the numbers have run out.
    pub(super) until: Option<Instant>,
}

impl Linger {
    fn next(&mut self) -> Next {
        let now = self.clock.instant();
        let until = *self.until.get_or_insert(now + self.open);
        if now < until { Next::NotBefore(until) } else { Next::End }
    }
}

impl Counter {
    /// Returns the next numbers, at most a batch of them.
    pub(super) fn next(&mut self) -> Next {
        if self.stripe.next() >= self.end {
            return self.linger.as_mut().map_or(Next::End, Linger::next);
        }
        let due = self.pace.as_mut().map_or(u64::MAX, |pace| pace.due(&self.stripe));
        match self.stripe.take(self.end.min(due), TARGET_BATCH_ROWS as u64) {
            Some(numbers) => Next::Numbers(numbers),
            None => Next::NotBefore(self.wake_time()),
        }
    }

    /// Returns when to poll again. If rows are due more often than every ten milliseconds, it waits
    /// for ten milliseconds' worth.
    fn wake_time(&self) -> Instant {
        self.pace.as_ref().map_or(Instant::MAX, |pace| {
            let worth = pace.rows_per_second / 100;
            let last = self.stripe.next().saturating_add(worth.saturating_sub(1));
            pace.time_of(last.min(self.end - 1))
        })
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::time::SimulatedClock;

    use super::*;
    use std::sync::Arc;

    #[test]
    fn shares_are_disjoint_and_complete_whatever_the_steps() {
        let mut seen = vec![0; 1000];
        for split in Stripe::splits(3, 7) {
            let mut stripe = Stripe::parse(&split.position).unwrap();
            while let Some(numbers) = stripe.take(1000, 5) {
                assert_eq!(Stripe::parse(&stripe.position()).unwrap(), stripe);
                numbers.for_each(|number| seen[number as usize] += 1);
            }
        }
        assert!(seen.iter().all(|count| *count == 1));
    }

    #[test]
    fn a_pace_hands_out_what_is_due_and_says_when_to_come_back() {
        let clock = Arc::new(SimulatedClock::new(1000));
        let stripe = Stripe::parse(&Stripe::splits(1, 50)[0].position).unwrap();
        let pace = Some(RateLimiter::new(10, clock.clone()));
        let linger =
            Some(Linger { open: Duration::from_millis(100), clock: clock.clone(), until: None });
        let mut counter = Counter { stripe, end: 4, pace, linger };
        assert_eq!(counter.next(), Next::Numbers(0..1));
        assert_eq!(counter.next(), Next::NotBefore(Instant::from_millis(1100)));
        clock.advance_to(1250);
        assert_eq!(counter.next(), Next::Numbers(1..3));
        clock.advance_to(9000);
        assert_eq!(counter.next(), Next::Numbers(3..4));
        assert_eq!(counter.next(), Next::NotBefore(Instant::from_millis(9100)), "it stays open");
        clock.advance_to(9100);
        assert_eq!(counter.next(), Next::End);
    }

    #[test]
    fn a_damaged_position_is_refused() {
        for position in ["", "{}", r#"{"split":2,"splits":2,"block":1,"next":0}"#] {
            assert!(matches!(Stripe::parse(position), Err(Error::Restore { .. })), "{position}");
        }
    }

    #[test]
    fn a_position_of_a_newer_version_is_refused() {
        let position = r#"{"version":2,"split":0,"splits":2,"block":1,"next":0}"#;
        let error = Stripe::parse(position).unwrap_err().to_string();
        assert!(error.contains("the position of a generator: it has version 2"), "{error}");
    }
}
