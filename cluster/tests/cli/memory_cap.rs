//! Queries that generate far more bytes than the memory limit, on nodes with a hard memory cap.

use rainstorm_testing::Cluster;
use tokio::process::{Child, Command};

use crate::Ran;

const MEMORY_LIMIT: &str = "128 mb";
/// An allocation beyond this size aborts a node. It includes the unused stacks of its threads: 256 MiB
/// for planning, and 64 MiB for each thread of a runtime, whose number varies with the load.
const CAP_KIB: usize = 4 << 20;
/// The resident memory that a node may reach, with its code and its caches.
const RESIDENT_KIB_MAX: usize = 640 << 10;

/// `REPEAT(s, 100000)` has a megabyte in each row.
const TABLE: &str = "CREATE TABLE t (n BIGINT, s STRING);
INSERT INTO t SELECT v, CAST(v + 1000000000 AS STRING) FROM UNNEST(GENERATE_SERIES(1, 2000)) AS u(v)";

/// Queries whose wide values are needed only for a moment, and their results.
const ANSWERED: &[(&str, &str)] = &[
    ("SELECT MAX(OCTET_LENGTH(REPEAT(s, 50000) || REPEAT(s, 50001))) FROM t", "1000010"),
    ("SELECT COUNT(*) FROM t WHERE OCTET_LENGTH(REPEAT(s, 100000)) > 999999 + n / 1001", "1000"),
    ("SELECT SUM(OCTET_LENGTH(s || REPEAT('x', 1000000))) FROM t", "2000020000"),
    ("SELECT SUM(OCTET_LENGTH(s || (SELECT REPEAT(MAX(s), 100000) FROM t))) FROM t", "2000020000"),
    (
        "SELECT COUNT(*) FROM t a JOIN t b ON a.n = b.n
         AND OCTET_LENGTH(REPEAT(a.s, 100000 + b.n)) > 1010000",
        "1000",
    ),
];

/// Queries that need gigabytes at once.
const REFUSED: &[&str] = &[
    "SELECT COUNT(DISTINCT REPEAT(s, 100000)) FROM t",
    "SELECT OCTET_LENGTH(REPEAT(s, 9000000)) FROM t WHERE n = 1",
    "SELECT COUNT(*) FROM (SELECT 1 FROM t GROUP BY JSON_ARRAY(s, REPEAT('x', 1000000)))",
    "SELECT (SELECT RANGE(MAX(n) * 100) FROM t) FROM t",
    "SELECT SUM(r[t.n]) FROM t, (SELECT RANGE(n, 100000) AS r FROM t WHERE n = 1) AS w",
    "SELECT ARRAY_AGG(REPEAT(s, 100)) OVER (ORDER BY n) FROM t",
    "SELECT MAX(JSON_ARRAY(s, REPEAT('x', 1000000))) OVER () FROM t",
    "SELECT FIRST_VALUE(r) OVER (ORDER BY n)
     FROM (SELECT n, CASE WHEN n = 1 THEN REPEAT(s, 100000) END AS r FROM t)",
];

/// Returns the program under the cap.
fn capped() -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -d {CAP_KIB} && exec \"$@\""), "sh"]);
    // By default the allocator reserves a gigabyte at a time, which counts against the cap.
    command.arg(env!("CARGO_BIN_EXE_rainstorm")).env("MIMALLOC_ARENA_RESERVE", "32MiB");
    command
}

/// Runs statements, and checks the peak memory of each node.
async fn sql(cluster: &Cluster, mode: &str, text: &str) -> Ran {
    let ran = cluster.attempt(&format!("SET 'execution.runtime-mode' = '{mode}'; {text}")).await;
    for node in cluster.running.values() {
        let peak = peak_resident_kib(node).unwrap_or_else(|| panic!("a node died of {text}"));
        assert!(peak <= RESIDENT_KIB_MAX, "{text} took a node to {peak} KiB");
    }
    ran
}

/// Returns `None` if the process has ended.
fn peak_resident_kib(node: &Child) -> Option<usize> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.id()?)).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.split_whitespace().next()?.parse().ok()
}

async fn check_mode(mode: &str) {
    let cluster = Cluster::with_worker(capped, "1", &["--memory-limit", MEMORY_LIMIT]).await;
    let created = sql(&cluster, "batch", TABLE).await;
    assert_eq!(created.code, Some(0), "{}", created.stderr);
    for query in REFUSED {
        let Ran { code, stderr, .. } = sql(&cluster, mode, query).await;
        assert!(code == Some(1) && stderr.contains("--memory-limit"), "{query}: {stderr}");
    }
    // These need the memory that the failed queries must have released.
    for (query, expected) in ANSWERED {
        let Ran { stdout, stderr, .. } = sql(&cluster, mode, query).await;
        assert_eq!(stdout.lines().last(), Some(*expected), "{query}: {stderr}");
    }
}

#[tokio::test]
async fn generated_values_stay_within_the_memory_limit_of_a_master() {
    check_mode("batch").await;
}

#[tokio::test]
async fn generated_values_stay_within_the_memory_limit_of_a_worker() {
    check_mode("streaming").await;
}
