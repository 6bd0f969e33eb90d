//! Random windows around a change of the clocks, compared with grouping by chrono's local time.

use std::collections::BTreeMap;

use chrono::{DateTime, NaiveDateTime, TimeZone};
use chrono_tz::Tz;

use super::engine::{AMPLE_BYTES, Emitted, plan, run_restored, run_within};
use super::random::Random;
use super::tree::Cut;
use super::value::Value;
use super::{case_count, first_seed, on_thread};

const MINUTE_MS: i64 = 60_000;

/// Zones, each with an instant at which its offset changes: by an hour in both directions, by half
/// an hour, at midnight, and by a whole day.
const CHANGES: [(Tz, &str); 8] = [
    (Tz::Europe__Berlin, "2026-03-29T01:00:00Z"),
    (Tz::Europe__Berlin, "2026-10-25T01:00:00Z"),
    (Tz::America__St_Johns, "2026-11-01T04:30:00Z"),
    (Tz::Australia__Lord_Howe, "2026-04-04T15:00:00Z"),
    (Tz::Australia__Lord_Howe, "2026-10-03T15:30:00Z"),
    (Tz::America__Sao_Paulo, "2017-10-15T03:00:00Z"),
    (Tz::America__Sao_Paulo, "2018-02-18T02:00:00Z"),
    (Tz::Pacific__Apia, "2011-12-30T10:00:00Z"),
];

/// The number of rows in each window, by its local start and end in milliseconds.
type Counts = BTreeMap<(i64, i64), i64>;

struct Case {
    zone: Tz,
    cut: Cut,
    /// Instants in ascending order, so that no row is late.
    times: Vec<i64>,
}

impl Case {
    fn new(random: &mut Random) -> Self {
        let (zone, change) = *random.pick(&CHANGES);
        let change = DateTime::parse_from_rfc3339(change).expect("an instant").timestamp_millis();
        let unit = random.pick(&[10, 30, 60, 120, 480, 1440]) * MINUTE_MS;
        let cut = *random.pick(&[
            Cut::Tumble(unit),
            Cut::Hop(unit, unit * 3),
            Cut::Cumulate(unit, unit * 3),
        ]);
        let reach = (unit * 3).max(90 * MINUTE_MS) / (5 * MINUTE_MS);
        let time =
            |_| change + random.between(-reach, reach) * 5 * MINUTE_MS + random.between(-1, 1);
        let mut times: Vec<i64> = (0..23).map(time).collect();
        times.sort_unstable();
        // The last rows close every other window before the input ends. Fewer would be strays.
        times.extend([change + 30 * 1440 * MINUTE_MS; 10]);
        Self { zone, cut, times }
    }

    fn script(&self) -> String {
        let row = |ms: &i64| format!("{{\"ts\": \"{}Z\"}}", utc(*ms));
        let batches = self.times.chunks(3).map(|it| it.iter().map(row).collect::<Vec<_>>());
        let rows = batches.map(|rows| rows.join("\n")).collect::<Vec<_>>().join("\n\n");
        let minutes = |ms: i64| format!("INTERVAL '{}' MINUTE(4)", ms / MINUTE_MS);
        let (function, lengths) = match self.cut {
            Cut::Tumble(size) => ("TUMBLE", minutes(size)),
            Cut::Hop(slide, size) => ("HOP", [slide, size].map(minutes).join(", ")),
            Cut::Cumulate(step, size) => ("CUMULATE", [step, size].map(minutes).join(", ")),
        };
        format!(
            "SET 'table.local-time-zone' = '{}';
             CREATE TABLE t (ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts) WITH (
               'connector' = 'values', 'bounded' = 'false', 'first-batch-after-ms' = '250',
               'batch-interval-ms' = '1000', 'stays-open-ms' = '3600000', 'rows' = '\n{rows}');
             SELECT window_start, window_end, COUNT(*)
             FROM {function}(TABLE t, DESCRIPTOR(ts), {lengths}) GROUP BY window_start, window_end",
            self.zone
        )
    }

    fn expected(&self, times: &[i64]) -> Counts {
        let mut counts = Counts::new();
        for time in times {
            let local = self.zone.from_utc_datetime(&utc(*time)).naive_local();
            for window in self.cut.windows(local.and_utc().timestamp_millis()) {
                *counts.entry(window).or_default() += 1;
            }
        }
        counts
    }
}

fn utc(ms: i64) -> NaiveDateTime {
    DateTime::from_timestamp_millis(ms).expect("a time in range").naive_utc()
}

/// Returns the windows that were emitted, and fails if one was emitted twice.
fn counts(changes: &[(Vec<Value>, i64)], context: &str) -> Counts {
    let window = |(row, _): &(Vec<Value>, i64)| {
        let bounds = row[0].ms().zip(row[1].ms()).expect("the bounds of a window");
        (bounds, row[2].number() as i64)
    };
    let counts: Counts = changes.iter().map(window).collect();
    assert_eq!(counts.len(), changes.len(), "a window was emitted twice; {context}");
    counts
}

fn check(seed: u64) {
    let mut random = Random::new(seed);
    let case = Case::new(&mut random);
    let context = format!("seed {seed}\n{}", case.script());
    let graphs = [1, 3].map(|tasks| plan(&case.script(), tasks).expect(&context));
    let [first, second] = graphs;
    let whole = run_within(first.clone(), AMPLE_BYTES);
    let restored = run_restored([(first, AMPLE_BYTES), (second, 1)], 1 + random.below(7) as u64);
    for emitted in [whole, restored] {
        let Emitted { mut before_end, at_end } = emitted.expect(&context);
        let closed = &case.times[..case.times.len() - 10];
        assert_eq!(counts(&before_end, &context), case.expected(closed), "{context}");
        before_end.extend(at_end);
        assert_eq!(counts(&before_end, &context), case.expected(&case.times), "{context}");
    }
}

#[test]
fn windows_follow_local_time_when_the_clocks_change() {
    let seed = first_seed();
    let cases = case_count(120);
    on_thread(move || (seed..seed + cases).for_each(check)).join().expect("no difference");
}
