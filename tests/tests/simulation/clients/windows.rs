//! Appends rows out of order, and compares a view of their updating windows with its batch query.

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
    let differences = format!(
        "SELECT k, n FROM (SELECT * FROM windows UNION ALL {COUNTS}) AS sides GROUP BY k, window_end, n HAVING COUNT(*) <> 2"
    );
    let rows = client.insist(&differences).await.rows();
    if !rows.is_empty() {
        client.fail(format_args!("windows differ from their query in {rows:?}"));
    }
}
