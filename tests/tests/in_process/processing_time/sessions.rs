//! Processing-time sessions over unbounded input.

use std::collections::BTreeMap;

use arrow::array::AsArray;
use arrow::datatypes::{Int64Type, TimestampMillisecondType};
use rainstorm_core::time::TimestampMs;

use super::job::{START_MS, run};
use super::{bidders, paced_source, time_of_bid};

const GAP_MS: i64 = 100;
/// Only sessions that end by this time are checked.
const LAST_MS: TimestampMs = START_MS + 2_000;
/// The maximum delay from the end of a session to its row, because each stage buffers briefly.
const DELAY_MS: i64 = 200;

/// The bidder, the start, the end and the number of bids.
type Session = [i64; 4];

async fn expected() -> Vec<Session> {
    let mut times: BTreeMap<i64, Vec<TimestampMs>> = BTreeMap::new();
    for (bid, bidder) in (0_u64..).zip(bidders(30_000).await) {
        times.entry(bidder).or_default().push(time_of_bid(bid));
    }
    let sessions = times.iter().flat_map(|(bidder, times)| {
        let sessions = times.chunk_by(|one, next| next - one <= GAP_MS);
        sessions.map(|bids| [*bidder, bids[0], bids[bids.len() - 1] + GAP_MS, bids.len() as i64])
    });
    sessions.filter(|[.., end, _]| *end <= LAST_MS).collect()
}

#[tokio::test]
async fn a_session_is_over_when_the_clock_has_passed_its_gap() {
    const GAP: &str = "INTERVAL '0.1' SECOND";
    let queries = [
        format!(
            "SELECT bidder, window_start, window_end, COUNT(*)
             FROM TABLE(SESSION(TABLE b PARTITION BY bidder, DESCRIPTOR(p_time), {GAP}))
             GROUP BY bidder, window_start, window_end"
        ),
        format!(
            "SELECT bidder, SESSION_START(p_time, {GAP}), SESSION_END(p_time, {GAP}), COUNT(*)
             FROM b GROUP BY bidder, SESSION(p_time, {GAP})"
        ),
    ];
    let (source, expected) = (paced_source(), expected().await);
    for (query, parallelism) in queries.iter().flat_map(|query| [(query, 1), (query, 3)]) {
        let view = "CREATE VIEW b AS SELECT *, PROCTIME() AS p_time FROM bid;";
        let script = format!("{source}\n{view}\n{query};");
        let mut found = Vec::new();
        for (came, batch) in run(&script, 1_000_000_000, parallelism, LAST_MS + DELAY_MS).await {
            for row in 0..batch.num_rows() {
                let number = |at| batch.column(at).as_primitive::<Int64Type>().value(row);
                let time =
                    |at| batch.column(at).as_primitive::<TimestampMillisecondType>().value(row);
                assert!((time(2)..=time(2) + DELAY_MS).contains(&came), "at {came}: {query}");
                found
                    .extend((time(2) <= LAST_MS).then(|| [number(0), time(1), time(2), number(3)]));
            }
        }
        found.sort_unstable();
        assert_eq!(found, expected, "{query} at parallelism {parallelism}");
    }
}
