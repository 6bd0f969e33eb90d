//! Jobs whose wall clock is changed while they run.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use async_trait::async_trait;
use rainstorm_cluster::node::{self, Node};
use rainstorm_core::time::{Clock, Instant, SystemClock, TimestampMs};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::membership::membership_client::MembershipClient;
use rainstorm_proto::membership::{ListRequest, MemberStatus};
use tonic::transport::Endpoint;

use super::testbed::{Testbed, numbers, script, with};

const HOUR_MS: i64 = 60 * 60 * 1000;

/// The system clock, with a wall time that the test can set.
#[derive(Debug, Default)]
struct ClockThatIsSet {
    ahead_ms: AtomicI64,
}

#[async_trait]
impl Clock for ClockThatIsSet {
    fn now_ms(&self) -> TimestampMs {
        SystemClock.now_ms() + self.ahead_ms.load(Ordering::Relaxed)
    }

    fn instant(&self) -> Instant {
        SystemClock.instant()
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        SystemClock.instant_at(time - self.ahead_ms.load(Ordering::Relaxed))
    }

    async fn sleep_until(&self, deadline: Instant) {
        SystemClock.sleep_until(deadline).await;
    }
}

/// Returns all nodes as one of them sees them, without what changes all the time.
async fn members(address: &str) -> Vec<MemberStatus> {
    let node = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    let mut client = MembershipClient::new(node.connect_lazy());
    let listed = client.list(ListRequest {}).await.expect("a list");
    let timeless = |member| MemberStatus { rtt_ms: None, since_ms: 0, ..member };
    listed.into_inner().members.into_iter().map(timeless).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wall_clock_that_is_set_by_hours_disturbs_nobody() {
    const ROWS: u64 = 150_000;
    let clock = Arc::new(ClockThatIsSet::default());
    let testbed = Testbed::with(|config| config.clock = Arc::clone(&clock) as _).await;
    let address = testbed.address();
    let beside = node::Config {
        master: false,
        join: vec![address.clone()],
        slots: Some(1),
        clock: Arc::clone(&clock) as _,
        ..node::Config::new(
            testbed.data.path().join("beside"),
            SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        )
    };
    let beside = Node::start(beside).await.expect("a worker");
    let copy = numbers(ROWS, 10_000);
    let request = ExecuteRequest { job_name: "copy".into(), detached: true, ..script(&copy) };
    let settings = [("parallelism.default", "3"), ("execution.checkpointing.interval", "100 ms")];
    assert!(testbed.run(with(request, &settings)).await.finished);
    testbed.wait_for("copy", &["running"]).await;
    let there = members(&address).await;
    assert_eq!(there.len(), 2, "{there:?}");
    for hours in [6, -12, 6] {
        clock.ahead_ms.fetch_add(hours * HOUR_MS, Ordering::Relaxed);
        let before = testbed.wait_for("copy", &["running"]).await.epoch;
        while testbed.wait_for("copy", &["running"]).await.epoch < before + 5 {}
        assert_eq!(members(&address).await, there, "after a step of {hours} hours");
    }
    let ended = testbed.wait_for("copy", &["finished"]).await;
    assert_eq!((ended.rows_in, ended.restarts), (ROWS, 0), "{:?}", ended.restart_causes);
    assert!(ended.checkpoints.iter().all(|it| it.error.is_empty()), "{:?}", ended.checkpoints);
    testbed.holds_each_once(ROWS as i64).await;
    beside.stop().await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn time_predicates_follow_a_clock_that_is_set_back_and_readers_are_warned() {
    let clock = Arc::new(ClockThatIsSet::default());
    let testbed = Testbed::with(|config| config.clock = Arc::clone(&clock) as _).await;
    let run = async |text: &str| {
        let answer = testbed.run(ExecuteRequest { session: "s".to_owned(), ..script(text) }).await;
        assert!(answer.failed.is_none(), "{text}: {answer:?}");
        answer
    };
    run("CREATE TABLE logins (id INT, seen TIMESTAMP_LTZ(3)); ALTER TABLE logins SET HISTORY = INTERVAL '2' DAY;
        CREATE MATERIALIZED VIEW recent AS SELECT SUM(id) AS total FROM logins
        WHERE seen > NOW() - INTERVAL '30' MINUTE;
        INSERT INTO logins VALUES (100, NOW())")
    .await;
    clock.ahead_ms.store(24 * HOUR_MS, Ordering::Relaxed);
    run("INSERT INTO logins VALUES (0, NULL); FLUSH").await;
    clock.ahead_ms.store(0, Ordering::Relaxed);

    run("INSERT INTO logins VALUES (23, NOW())").await;
    let answer = run("SELECT * FROM recent").await;
    assert!(answer.rows().contains("| 23 "), "{}", answer.rows());
    assert!(answer.warnings.concat().contains("the clock has been set back"), "{answer:?}");
    let answer = run("SELECT * FROM logins AS OF NOW()").await;
    assert!(answer.warnings.concat().contains("ahead of the clock"), "{answer:?}");

    run("REFRESH MATERIALIZED VIEW recent").await;
    let answer = run("SELECT * FROM recent").await;
    assert!(answer.rows().contains("| 123 ") && answer.warnings.is_empty(), "{answer:?}");
    testbed.stop().await;
}

/// Queries over passes, each with its result now and after three days.
const TIMED_VIEWS: &[(&str, [i64; 2])] = &[
    ("sum(id) FROM passes WHERE ends IS NULL OR ends > now()", [7, 6]),
    ("sum(id) FROM passes WHERE now() BETWEEN starts AND ends", [1, 4]),
    ("sum(id) FROM passes WHERE extract(epoch FROM now() - starts) / 3600 > 60", [2, 3]),
    ("sum(id) FROM passes WHERE starts::date IN (current_date, current_date - 2)", [1, 4]),
    ("sum(id) FROM passes WHERE starts::date = ANY(ARRAY[current_date, current_date - 2])", [1, 4]),
    ("sum(CASE starts::date WHEN current_date THEN id ELSE 0 END) FROM passes", [1, 0]),
    ("sum(id) FROM passes WHERE ends::date IS DISTINCT FROM current_date + 1", [6, 7]),
    (
        "sum(id) FROM passes WHERE extract(epoch FROM ends)::bigint << 16 > date_part('epoch', now())::bigint << 16",
        [5, 4],
    ),
    ("sum(id) FROM ages WHERE age > interval '1 day'", [2, 7]),
    ("sum(id) FROM passes WHERE starts <= (SELECT now())", [3, 7]),
    ("sum(id) FILTER (WHERE starts <= now()) FROM passes", [3, 7]),
    ("sum(CASE WHEN ends < now() THEN id ELSE 0 END) FROM passes", [0, 1]),
    ("sum(b.id) FROM passes a LEFT JOIN passes b ON a.id = b.id AND b.ends > now()", [5, 4]),
    (
        "sum(id) FROM passes a \
            WHERE NOT EXISTS (SELECT 1 FROM passes WHERE id = a.id AND ends > now())",
        [2, 3],
    ),
    (
        "sum(id) FROM passes \
            WHERE (starts AT TIME ZONE current_setting('timezone'))::date < current_date - 1",
        [2, 7],
    ),
    (
        "sum(id) FROM generate_series(current_date - 2, current_date, interval '1 day') AS days(day) \
            LEFT JOIN passes ON starts::date = day::date",
        [1, 4],
    ),
    (
        "count(*) FROM generate_series((SELECT min(starts)::date FROM passes), current_date, interval '1 day')",
        [91, 94],
    ),
    (
        "count(*) FROM passes, LATERAL generate_series(starts::date, current_date, '1 day')",
        [92, 101],
    ),
    (
        "sum(id) FROM (SELECT current_date - n AS day FROM generate_series(0, 2) n) AS days \
            LEFT JOIN passes ON starts::date = day",
        [1, 4],
    ),
    (
        "max((SELECT sum(id) FROM passes WHERE starts < day)) \
            FROM generate_series(current_date - 1, current_date, '1 day') AS days(day)",
        [2, 7],
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn comparisons_in_any_place_of_a_view_follow_the_clock() {
    let clock = Arc::new(ClockThatIsSet::default());
    let testbed = Testbed::with(|config| config.clock = Arc::clone(&clock) as _).await;
    let run = async |text: &str| {
        let request = ExecuteRequest { session: "s".to_owned(), ..script(text) };
        let answer = testbed.run(with(request, &[("table.sql-dialect", "postgres")])).await;
        assert!(answer.failed.is_none(), "{text}: {answer:?}");
        answer
    };
    run("CREATE TABLE passes (id int PRIMARY KEY, starts timestamptz, ends timestamptz);
        CREATE VIEW ages AS SELECT id, now() - starts AS age FROM passes;
        INSERT INTO passes VALUES (1, now(), now() + interval '1 day'),
          (2, now() - interval '90 days', NULL), (4, now() + interval '1 day', now() + interval '9 days')")
    .await;
    for (index, (query, _)) in TIMED_VIEWS.iter().enumerate() {
        run(&format!("CREATE MATERIALIZED VIEW v{index} AS SELECT {query}")).await;
    }
    // A computed column has the time of its row's arrival.
    let arrived = run("CREATE TABLE visits (id int, arrived AS now()); INSERT INTO visits VALUES (5);
        CREATE MATERIALIZED VIEW early AS SELECT sum(id) FROM visits WHERE arrived < now() + interval '1 day'
          AND arrived < (SELECT max(ends) FROM passes WHERE id = 1)")
    .await;
    assert!(arrived.warnings.is_empty(), "{arrived:?}");
    for (turn, hours) in [0, 72].into_iter().enumerate() {
        clock.ahead_ms.store(hours * HOUR_MS, Ordering::Relaxed);
        run(&format!("INSERT INTO passes VALUES ({hours} + 100, NULL, NULL); DELETE FROM passes WHERE id >= 100; FLUSH")).await;
        for (index, (query, sums)) in TIMED_VIEWS.iter().enumerate() {
            let rows = run(&format!("SELECT * FROM v{index}")).await.rows();
            assert!(
                rows.contains(&format!("| {} ", sums[turn])),
                "after {hours} h, {query}:\n{rows}"
            );
        }
    }
    assert!(run("SELECT * FROM early").await.rows().contains("| 5 "));
    let stamped = run("CREATE MATERIALIZED VIEW stamped AS SELECT id, age, age > interval '1 day' AS old FROM ages").await;
    assert!(stamped.warnings.concat().contains("does not advance"), "{stamped:?}");
    let described = run("DESCRIBE stamped").await.rows();
    let frozen: Vec<_> = described.lines().filter(|line| line.contains("arrival")).collect();
    assert!(matches!(frozen[..], [line] if line.starts_with("| age ")), "{described}");
    testbed.stop().await;
}
