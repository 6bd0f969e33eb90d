//! Appends rows out of order, and compares a view of their updating windows with a model.

use std::collections::BTreeMap;

use super::Client;

const COUNTS: &str = "SELECT k, window_end, COUNT(*) AS n \
    FROM HOP(clicks, ts, INTERVAL '5' SECOND, INTERVAL '10' SECOND) GROUP BY k, window_end";

pub(super) async fn set_up(client: &mut Client) {
    client.insist("CREATE TABLE clicks (k BIGINT, s BIGINT, ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts) APPEND ONLY").await;
    client.insist(&format!("CREATE MATERIALIZED VIEW windows AS {COUNTS} EMIT CHANGES ALLOW LATENESS INTERVAL '20' SECOND")).await;
}

/// Appends a row that may be behind the watermark, but is within the lateness.
pub(crate) async fn append_at_random(client: &mut Client) {
    let second = format!("COALESCE(MAX(s), 100) + {} - 10", client.world.number(0..30));
    let key = client.world.number(0..2);
    let insert = format!(
        "INSERT INTO clicks SELECT {key}, {second}, TO_TIMESTAMP_LTZ({second}, 0) FROM clicks"
    );
    client.reconnect(&[("execution.runtime-mode", "batch")]);
    if let Err(error) = client.execute(&insert).await {
        client.tolerate(&error);
    }
}

pub(crate) async fn check(client: &mut Client) {
    client.reconnect(&[("execution.runtime-mode", "batch")]);
    let end = "3600 * HOUR(window_end) + 60 * MINUTE(window_end) + SECOND(window_end)";
    let mut found = client.insist(&format!("SELECT k, {end}, n FROM windows")).await.rows();
    found.sort();
    let mut counts = BTreeMap::new();
    for row in client.insist("SELECT k, s FROM clicks").await.rows() {
        for length in [5, 10] {
            *counts.entry((row[0], row[1] / 5 * 5 + length)).or_insert(0) += 1;
        }
    }
    let expected: Vec<_> = counts.into_iter().map(|((key, end), n)| vec![key, end, n]).collect();
    if found != expected {
        client.fail(format_args!("the windows are {found:?}, and the model has {expected:?}"));
    }
}
