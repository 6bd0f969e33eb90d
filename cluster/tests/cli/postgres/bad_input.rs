//! Clients that misbehave get an error or a bounded wait, and do not affect the others.

use rainstorm_testing::pause;
use rustix::process::{Resource, getrlimit, setrlimit};

use super::raw::{Raw, VERSION_3, bind, message, parse, startup};
use super::server::{Server as _, start};
use super::{TICKS, stored};

/// Returns a table of wide rows, whose number `limit` sets.
fn flood(limit: &str) -> String {
    format!(
        "CREATE TEMPORARY TABLE flood (n BIGINT) WITH ('connector' = 'datagen', {limit}
           'rows-per-second' = '100000000');
         CREATE TEMPORARY VIEW wide AS SELECT n, RPAD(CAST(n AS STRING), 250) AS s FROM flood"
    )
}

#[tokio::test]
async fn a_malformed_message_ends_only_its_connection() {
    let server = start(&[]).await;
    let mut other = server.raw().await;
    for (bytes, state) in [
        (message(b'?', b"abc"), "08P01"),
        (b"Q\0\0\0\x03".to_vec(), "08P01"),
        (message(b'Q', b"SELECT 1"), "08P01"),
        (message(b'Q', b"SELECT 1\0 WHERE FALSE\0"), "08P01"),
        (message(b'B', b"\0\0\0\0\0\x01\x7f\xff\xff\xff"), "08P01"),
        (message(b'P', b"\0SELECT 1\0\xff\xff"), "08P01"),
        (message(b'Q', b"SELECT '\xff'\0"), "22021"),
        (b"Q\xff\xff\xff\xff".to_vec(), "54000"),
        (message(b'Q', &vec![b' '; 18 << 20]), "54000"),
    ] {
        let mut raw = server.raw().await;
        raw.write(&bytes).await;
        assert_eq!(raw.replies().await, [format!("fatal {state}")]);
    }
    assert_eq!(other.rows("SELECT 1").await, ["1"]);
}

#[tokio::test]
async fn a_connection_starts_only_with_a_valid_startup_message() {
    let server = start(&[]).await;
    for (bytes, replies) in [
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), &["fatal 08P01"][..]),
        (startup(2 << 16, &[]), &["fatal 08P01"]),
        (startup(VERSION_3, &["no_such_setting", "1"]), &["fatal 22023"]),
        (startup(VERSION_3 + 2, &["_pq_.extension", "1"]), &["v", "R", "ready I"]),
    ] {
        let mut raw = Raw::open(server.port()).await;
        raw.write(&bytes).await;
        assert_eq!(raw.replies().await, replies);
    }
    let mut raw = Raw::open(server.port()).await;
    raw.write(&[8, 80_877_103_u32].map(u32::to_be_bytes).concat()).await;
    assert_eq!(raw.byte().await, b'N', "TLS is declined");
    raw.write(&startup(VERSION_3, &[])).await;
    assert_eq!(raw.replies().await, ["R", "ready I"]);
}

#[tokio::test]
async fn a_session_holds_a_limited_number_of_statements_and_portals() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    let statements: Vec<_> = (0..=10_000).map(|it| parse(&it.to_string(), "BEGIN", &[])).collect();
    assert_eq!(raw.sync(&statements).await[9999..], ["1", "error 54000", "ready I"]);
    let portals: Vec<_> = (0..=16).map(|it| bind(&it.to_string(), "0", false, &[])).collect();
    assert_eq!(raw.sync(&portals).await[15..], ["2", "error 54000", "ready I"]);
    raw.rows("DEALLOCATE ALL").await;
    assert_eq!(raw.sync(&statements[..1]).await, ["1", "ready I"]);
}

#[tokio::test]
async fn clients_that_stop_reading_delay_no_other_query_or_job() {
    let server = start(&[]).await;
    let mut stalled = Vec::new();
    for _ in 0..2 {
        let mut raw = server.raw().await;
        raw.start(&format!("{}; COPY wide TO STDOUT", flood(""))).await;
        raw.until("data").await;
        stalled.push(raw);
    }
    let mut raw = server.raw().await;
    let often = "SET 'execution.checkpointing.interval' = '100 ms'";
    raw.rows(&format!("{TICKS}; {often}; {}", stored("t", "n BIGINT"))).await;
    // A directory without files cannot be read.
    raw.rows("INSERT INTO t VALUES (0)").await;
    raw.rows("INSERT INTO t SELECT n FROM ticks").await;
    while raw.rows("SELECT SUM(n) FROM t").await != ["6"] {
        pause(20).await;
    }
    raw.rows(&flood("'number-of-rows' = '10000',")).await;
    assert_eq!(raw.rows("SELECT * FROM wide").await.len(), 10_000);
    server.running_jobs(3).await;
    drop(stalled);
    server.running_jobs(1).await;
}

#[tokio::test]
async fn a_thousand_idle_connections_do_not_keep_out_another() {
    let mut descriptors = getrlimit(Resource::Nofile);
    descriptors.current = descriptors.current.max(Some(4096));
    setrlimit(Resource::Nofile, descriptors).unwrap();
    let server = start(&[]).await;
    let mut idle = Vec::new();
    for _ in 0..1000 {
        idle.push(server.raw().await);
    }
    // These have not even started.
    for _ in 0..200 {
        idle.push(Raw::open(server.port()).await);
    }
    assert_eq!(server.raw().await.rows("SELECT 1").await, ["1"]);
    assert_eq!(idle[0].rows("SELECT 2").await, ["2"]);
}

#[tokio::test]
async fn a_result_larger_than_memory_is_streamed_or_refused() {
    let server = start(&["--memory-limit", "64 mb"]).await;
    let mut raw = server.raw().await;
    raw.rows(&flood("'number-of-rows' = '300000',")).await;
    raw.rows("SET 'execution.runtime-mode' = 'streaming'; SET 'parallelism.default' = '1'").await;
    assert_eq!(raw.state("SELECT * FROM wide ORDER BY s").await, "53200", "{:?}", raw.error);
    raw.start("SELECT * FROM wide").await;
    for _ in 0..300_000 {
        assert!(raw.until("row").await.len() <= 2, "{:?}", raw.error);
    }
    assert_eq!(raw.replies().await, ["SELECT 300000", "ready I"]);
}
