//! Timeouts, the limit on concurrent queries, and sessions that work at the same time.

use futures::future::join_all;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::execute_event::Event;

use super::testbed::{Testbed, numbers, script, with};

const SLOW: &str = "CREATE TEMPORARY TABLE slow (n BIGINT) WITH (
    'connector' = 'datagen', 'number-of-rows' = '100000', 'rows-per-second' = '1');";

fn in_session(session: &str, text: &str) -> ExecuteRequest {
    ExecuteRequest { session: session.to_owned(), ..script(text) }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timeout_stops_queries_and_bounded_inserts() {
    let testbed = Testbed::start().await;
    let hole = "CREATE TABLE hole (n BIGINT) WITH ('connector' = 'blackhole');";
    for mode in ["batch", "streaming"] {
        for statement in ["", "EXPLAIN ANALYZE", "INSERT INTO hole"] {
            let text = format!(
                "{SLOW} {hole} SET 'execution.runtime-mode' = '{mode}';
                 SET 'statement-timeout' = '300 ms'; {statement} SELECT n FROM slow"
            );
            let message = testbed.run(script(&text)).await.failed.expect("fails").message;
            assert!(message.contains("statement-timeout of 300ms"), "{text}: {message}");
        }
    }
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timeout_spares_submitted_jobs_and_its_own_reset() {
    let testbed = Testbed::start().await;
    let tiny = [("statement-timeout", "1 ms")];
    let request =
        ExecuteRequest { detached: true, job_name: "copy".into(), ..script(&numbers(500, 1000)) };
    assert!(testbed.run(with(request, &tiny)).await.finished);
    testbed.wait_for("copy", &["finished"]).await;
    let reset = testbed.run(with(script("RESET 'statement-timeout'; SELECT 1"), &tiny)).await;
    assert!(reset.finished, "{reset:?}");
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_beyond_the_limit_is_refused_until_another_ends() {
    let testbed = Testbed::with_slots(1).await;
    let text = format!("{SLOW} SET 'execution.runtime-mode' = 'batch'; SELECT max(n) FROM slow");
    let (mut client, mut running) = (testbed.client(), Vec::new());
    for _ in 0..256 {
        let mut events = client.execute(script(&text)).await.expect("execute").into_inner();
        loop {
            match events.message().await.expect("event").and_then(|event| event.event) {
                Some(Event::RowsStarted(_)) => break,
                Some(Event::Message(_)) => {}
                other => panic!("{other:?}"),
            }
        }
        running.push(events);
    }
    let message = testbed.run(script("SELECT 1")).await.failed.expect("refused").message;
    assert!(message.starts_with("too many concurrent queries: 256 are running"), "{message}");
    assert!(testbed.run(script("SHOW JOBS")).await.finished);
    running.pop();
    while !testbed.run(script("SELECT 1")).await.finished {}
    drop(running);
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_sessions_lose_no_definition() {
    let testbed = Testbed::start().await;
    let create = |number: u32| {
        let text = format!("CREATE VIEW v{} AS SELECT 1 AS x", number / 2);
        testbed.run(in_session(&format!("session-{number}"), &text))
    };
    let answers = join_all((0..16).map(create)).await;
    assert_eq!(answers.iter().filter(|answer| answer.finished).count(), 8, "one per name");
    let tables = testbed.run(in_session("reader", "SHOW VIEWS")).await;
    assert_eq!(tables.batches[0].num_rows(), 8);
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_outlives_a_thousand_others() {
    let testbed = Testbed::start().await;
    assert!(testbed.run(in_session("prompt", SLOW)).await.finished);
    for hundred in 0..11 {
        let set = |number| in_session(&format!("{hundred}-{number}"), "SET 'pipeline.name' = 'x'");
        let answers = join_all((0..100).map(|number| testbed.run(set(number)))).await;
        assert!(answers.iter().all(|answer| answer.finished));
    }
    assert!(testbed.run(in_session("prompt", "DESCRIBE slow")).await.finished);
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_view_has_the_rows_of_its_constant_input() {
    let testbed = Testbed::start().await;
    testbed.run(in_session("s", "CREATE TABLE a (x INT); INSERT INTO a VALUES (1), (10)")).await;
    for view in 0..8 {
        let text = format!(
            "CREATE MATERIALIZED VIEW v{view} AS SELECT * FROM a, (VALUES (1), (2)) t(n);
            SELECT SUM(x * n) FROM v{view}"
        );
        let answer = testbed.run(in_session("s", &text)).await;
        assert!(answer.rows().contains("| 33 "), "{answer:?}");
    }
    testbed.stop().await;
}
