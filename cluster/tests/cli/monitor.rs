//! Cluster monitoring through SQL, Prometheus and `rainstorm jobs`.

use rainstorm_testing::{Cluster, pause};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::program;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../sql-examples");

/// Three rows, of which one is left out and one is late, and no end.
const TICKS: &str = r#"SET 'execution.checkpointing.interval' = '200 ms';
CREATE TABLE ticks (n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values',
  'bounded' = 'false', 'rows' = '{"n": 1, "ts": "2001-01-01 00:05:00"}
    {"n": 0, "ts": "2001-01-01 00:05:00"}

    {"n": 2, "ts": "2001-01-01 00:00:00"}');
CREATE TABLE hole (n BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO hole SELECT COUNT(*) FROM ticks WHERE n > 0 GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE);"#;

async fn with_a_job() -> Cluster {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    submit(&cluster, "ticks.sql", TICKS).await;
    cluster.shows("SELECT rows_in FROM rainstorm.jobs WHERE checkpoint > 0", &["3"]).await;
    cluster
}

async fn submit(cluster: &Cluster, file: &str, text: &str) {
    cluster.write(file, text);
    cluster.output(&["submit", file]).await;
}

pub(crate) async fn get(address: &str, path: &str) -> String {
    let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn the_system_describes_itself_in_sql() {
    let cluster = with_a_job().await;
    cluster.write("large", &"x".repeat(50_001));
    cluster.output(&["fs", "put", "large", "/large"]).await;
    cluster.sql("CREATE VIEW v AS SELECT 1 AS one").await;
    for (query, rows) in [
        ("name, roles FROM rainstorm.members", "m,master|w,worker"),
        ("node, rows_in FROM rainstorm.tasks WHERE job_id = 'ticks' AND stage = 0", "w,3"),
        (
            "rows_in, rows_out FROM rainstorm.operators WHERE job_id = 'ticks' AND operator = 'Filter'",
            "3,2",
        ),
        ("operator, late_rows FROM rainstorm.operators WHERE late_rows > 0", "WindowAggregate,1"),
        ("DISTINCT job_id FROM rainstorm.checkpoints WHERE state = 'committed'", "ticks"),
        ("size FROM rainstorm.files WHERE path = '/large'", "50001"),
        ("node FROM rainstorm.chunks WHERE size = 50001", "m|w"),
        ("node FROM rainstorm.metrics WHERE labels['state'] = 'alive' AND value = 2", "m|w"),
        ("name FROM rainstorm.members WHERE ABS(clock_skew_ms) <= 500", "m|w"),
        ("labels['node'] FROM rainstorm.metrics WHERE name LIKE '%clock_skew_seconds'", "m|w"),
        ("value FROM rainstorm.settings WHERE key = 'execution.runtime-mode'", "automatic"),
        ("kind FROM rainstorm.functions WHERE name = 'SUM'", "aggregate"),
        ("table_name FROM information_schema.views", "v"),
        (
            "column_name, data_type FROM information_schema.columns WHERE table_name = 'v'",
            "one,INT",
        ),
    ] {
        cluster.shows(&format!("SELECT {query}"), &rows.split('|').collect::<Vec<_>>()).await;
    }
    let all = cluster
        .sql("SELECT table_schema || '.' || table_name FROM information_schema.tables")
        .await;
    for table in all.iter().filter(|table| *table != "public.v") {
        cluster.sql(&format!("DESCRIBE {table}; SELECT * FROM {table}")).await;
    }
}

#[tokio::test]
async fn system_tables_answer_without_a_worker() {
    let mut cluster = Cluster::new(program);
    cluster.start("m").await;
    let all = "SELECT table_schema || '.' || table_name FROM information_schema.tables";
    let query = |table: &String| format!("SELECT * FROM {table}; SELECT COUNT(*) FROM {table};");
    cluster.sql(&cluster.sql(all).await.iter().map(query).collect::<String>()).await;
    let nodes = "SELECT DISTINCT name FROM rainstorm.members JOIN rainstorm.logs ON name = node";
    cluster.shows(nodes, &["m"]).await;
}

#[tokio::test]
async fn plans_show_what_was_measured() {
    let cluster = with_a_job().await;
    let running = cluster.csv("EXPLAIN ANALYZE JOB ticks").await;
    assert!(running.contains("-- 3 rows in, 2 out") && running.contains("1 late"), "{running}");
    let table =
        "CREATE TEMPORARY TABLE t (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '70');";
    for mode in ["streaming", "batch"] {
        let text = format!(
            "{table} SET 'execution.runtime-mode' = '{mode}'; EXPLAIN ANALYZE SELECT * FROM t"
        );
        let plan = cluster.csv(&text).await;
        assert!(plan.contains("-- 70 rows"), "{plan}");
    }
    let events = cluster.output(&["jobs", "ticks", "--events"]).await;
    assert!(events.contains("job created") && events.contains("checkpoint committed"), "{events}");
}

#[tokio::test]
async fn prometheus_finds_all_that_the_dashboard_shows() {
    let mut cluster = with_a_job().await;
    let metrics =
        get(cluster.address("m"), "/metrics").await + &get(cluster.address("w"), "/metrics").await;
    let names = regex::Regex::new("rainstorm_[a-z_]+").unwrap();
    let served: Vec<_> = names.find_iter(&metrics).map(|name| name.as_str()).collect();
    for name in names.find_iter(include_str!("../../grafana.json")) {
        assert!(served.contains(&name.as_str()), "{name:?} in {metrics}");
    }
    assert!(get(cluster.address("w"), "/readyz").await.contains(" 200 "));
    cluster.kill("m").await;
    while !get(cluster.address("w"), "/readyz").await.contains(" 503 ") {
        pause(20).await;
    }
    assert!(get(cluster.address("w"), "/healthz").await.contains(" 200 "));
}

#[tokio::test]
async fn the_examples_find_what_they_look_for() {
    let cluster = with_a_job().await;
    cluster
        .output(&["logs", "import", &format!("{EXAMPLES}/data/auth.log"), "--format", "syslog"])
        .await;
    cluster.write("storm", &"2024-03-01T09:03:30Z ERROR a\n2024-03-01T09:03:30Z b\n".repeat(50));
    cluster.output(&["logs", "import", "storm", "--node", "w"]).await;
    for (example, row) in [
        ("brute_force", "accounts\n2024-03-01 09:00:00.000,203.0.113.7,6,3\n"),
        ("error_rate", "2024-03-01 09:03:00.000,w,100,50.0"),
        ("noisy_node", "2024-03-01 09:03:00.000,w,100,6\n"),
        ("slow_checkpoints", ",ticks,"),
        ("lag_by_operator", ",WindowAggregate,"),
    ] {
        let file = format!("{EXAMPLES}/monitoring/{example}.sql");
        let rows = cluster.output(&["run", &file, "--format", "csv"]).await;
        assert!(rows.contains(row), "{example}: {rows}");
    }
    let narrow = "SELECT COUNT(*) FROM rainstorm.logs WHERE node = 'w' AND level = 'INFO'
        AND ts BETWEEN TIMESTAMP '2024-03-01 09:03:30' AND TIMESTAMP '2024-03-01 09:03:30'";
    assert_eq!(cluster.sql(narrow).await, ["50"]);
}

#[tokio::test]
async fn a_job_reads_each_line_once_though_its_worker_dies() {
    let mut cluster = Cluster::with_worker(program, "1", &[]).await;
    let table = "CREATE TEMPORARY TABLE kept (message STRING) WITH ('connector' = 'filesystem',
        'path' = 'sdfs:///kept', 'format' = 'csv');";
    cluster.write("first.csv", "line 0\n");
    cluster.output(&["fs", "put", "first.csv", "/kept/first.csv"]).await;
    let insert = "SET 'execution.checkpointing.interval' = '200 ms';
        INSERT INTO kept SELECT message FROM rainstorm.logs WHERE message LIKE 'line _'";
    submit(&cluster, "keep.sql", &format!("{table} {insert}")).await;
    let kept = format!("{table} SELECT message FROM kept ORDER BY 1");
    for (node, line) in [("m", "line 1"), ("w", "line 2")] {
        cluster.write("log", line);
        cluster.output(&["logs", "import", "log", "--node", node]).await;
    }
    cluster.shows(&kept, &["line 0", "line 1", "line 2"]).await;
    cluster.kill("w").await;
    cluster.start_with("w2", &["--slots", "1"]).await;
    cluster.write("log", "line 3");
    cluster.output(&["logs", "import", "log", "--node", "w2"]).await;
    cluster.shows(&kept, &["line 0", "line 1", "line 2", "line 3"]).await;
}
