//! CREATE OR REPLACE MATERIALIZED VIEW.

use rainstorm_testing::Cluster;

use super::FRESH;
use super::subscribe::Subscriber;
use crate::program;

pub(super) const TOTALS: &str = "SET 'parallelism.default' = '1';
    CREATE TABLE t (id INT PRIMARY KEY, k STRING, n INT);
    INSERT INTO t VALUES (1, 'a', 1), (2, 'a', 2), (3, 'b', 0);
    CREATE MATERIALIZED VIEW v AS SELECT k, SUM(n) AS s, COUNT(*) AS c FROM t GROUP BY k;
    CREATE MATERIALIZED VIEW total AS SELECT SUM(s) AS s FROM v";
const JOBS: &str = "SELECT name, job_id FROM rainstorm.materialized_views";

fn replace(query: &str) -> String {
    format!("SET 'parallelism.default' = '1'; CREATE OR REPLACE MATERIALIZED VIEW v AS {query}")
}

#[tokio::test]
async fn dependents_and_subscribers_get_the_difference() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql(TOTALS).await;
    let mut subscriber = Subscriber::start(&cluster, "v", "op,checkpoint,k,s,c").await;
    subscriber.receives(&[("+I", "a,3,2"), ("+I", "b,0,1")]).await;
    let dependent = cluster.sql(JOBS).await.remove(0);

    let doubled = "SELECT k, 2 * SUM(n) AS s, COUNT(*) AS c, k || '!' AS more FROM t GROUP BY k";
    let plan = cluster.sql(&format!("EXPLAIN ALTER MATERIALIZED TABLE v AS {doubled}")).await;
    assert_eq!(plan, ["kept: the position in table 't'", "kept: the state of GROUP BY k"]);
    assert_eq!(cluster.sql(&format!("{}; SELECT * FROM total", replace(doubled))).await, ["6"]);
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["a,6,2,a!", "b,0,1,b!"]);
    subscriber.receives(&[("-U", "a,3,2"), ("+U", "a,6,2")]).await;

    let largest = "SELECT k, CAST(MAX(n) AS BIGINT) AS s, COUNT(*) AS c FROM t GROUP BY k";
    let plan = cluster.sql(&format!("EXPLAIN ALTER MATERIALIZED VIEW v AS {largest}")).await;
    assert!(plan[0].contains("read again: table 't', because the aggregate max(n)"), "{plan:?}");
    cluster.sql(&replace(largest)).await;
    subscriber.receives(&[("-U", "a,6,2"), ("+U", "a,2,2")]).await;
    let script = "UPDATE t SET n = 5 WHERE id = 3; SELECT * FROM total";
    assert_eq!(cluster.sql(script).await, ["7"]);
    subscriber.receives(&[("-U", "b,0,1"), ("+U", "b,5,1")]).await;

    let jobs = cluster.sql(JOBS).await;
    assert_eq!(jobs[0], dependent);
    cluster.sql(&replace(largest)).await;
    assert_eq!(cluster.sql(JOBS).await, jobs);
}

#[tokio::test]
async fn a_having_condition_on_the_keys_changes_without_reading_the_input() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let query = |having: &str| format!("AS SELECT k, SUM(n) AS n FROM t GROUP BY k {having}");
    cluster.sql("CREATE TABLE t (k INT, n INT); INSERT INTO t VALUES (1, 1), (2, 1), (9, 1)").await;
    cluster.sql(&format!("CREATE MATERIALIZED VIEW v {}", query("HAVING k > 1"))).await;
    for (having, rows) in [("HAVING k > 5", &["9,1"][..]), ("HAVING k < 5", &["1,1", "2,1"])] {
        let alter = format!("ALTER MATERIALIZED VIEW v {}", query(having));
        let plan = cluster.sql(&format!("EXPLAIN {alter}")).await;
        assert_eq!(plan, ["kept: the position in table 't'", "kept: the state of GROUP BY k"]);
        assert_eq!(cluster.sql(&format!("{alter}; SELECT * FROM v")).await, rows);
    }
    cluster.sql(&format!("CREATE MATERIALIZED VIEW w {}", query(""))).await;
    let alter = format!("ALTER MATERIALIZED VIEW w KEEP STATE {}", query("HAVING k > 5"));
    assert_eq!(cluster.sql(&format!("{alter}; SELECT * FROM w")).await, ["9,1"]);
}

#[tokio::test]
async fn keep_state_warns_exactly_if_the_view_may_differ_from_its_query() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql("CREATE TABLE t (k INT, n INT); INSERT INTO t VALUES (1, 1), (2, 2)").await;
    for (query, old, new, differs) in [
        ("SUM(10 / n) AS s FROM t GROUP BY k", "HAVING k > 1", "", true),
        ("SUM(n) AS s FROM t GROUP BY k", "HAVING k > 1", "", false),
        ("SUM(n) AS s FROM t", "GROUP BY k", "WHERE n > 1 GROUP BY k", true),
        ("n FROM t", "", "WHERE n > 1", true),
    ] {
        cluster.sql(&format!("CREATE MATERIALIZED VIEW v AS SELECT k, {query} {old}")).await;
        let query = format!("SELECT k, {query} {new}");
        let alter = format!("ALTER MATERIALIZED VIEW v KEEP STATE AS {query}");
        let plan = cluster.csv(&format!("EXPLAIN {alter}")).await;
        for text in [plan, cluster.attempt(&alter).await.stderr] {
            assert_eq!(text.contains("may differ from its query"), differs, "{query}: {text}");
        }
        assert_eq!(cluster.sql("SELECT * FROM v").await != cluster.sql(&query).await, differs);
        cluster.sql("DROP MATERIALIZED VIEW v").await;
    }
}

#[tokio::test]
async fn a_replacement_that_fails_or_is_refused_changes_nothing() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql(TOTALS).await;
    let before = (cluster.sql("SHOW MATERIALIZED VIEWS").await, cluster.sql(JOBS).await);
    for (query, reason) in [
        ("SELECT k, 1 / SUM(n) AS s FROM t GROUP BY k", "new version of materialized view 'v'"),
        ("SELECT k, COUNT(*) AS c FROM t GROUP BY k", "'total' reads its column 's'"),
        ("SELECT k, MAX(k) AS s FROM t GROUP BY k", "the type of its column 's'"),
        ("SELECT 'a' AS k, s FROM total", "reads that view, or a view of it"),
    ] {
        cluster.refuses(&replace(query), reason).await;
    }
    assert_eq!((cluster.sql("SHOW MATERIALIZED VIEWS").await, cluster.sql(JOBS).await), before);
    let script = "INSERT INTO t VALUES (4, 'b', 4); SELECT * FROM total";
    assert_eq!(cluster.sql(script).await, ["7"]);
}

#[tokio::test]
async fn a_replacement_keeps_its_hints_and_the_tables_of_its_search_path() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let script = "CREATE SCHEMA s; CREATE TABLE t (n INT); CREATE TABLE s.t (n INT);
        INSERT INTO t VALUES (1); INSERT INTO s.t VALUES (2); USE s;
        CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT SUM(n) AS n FROM t;
        CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT /*+ ORDERED */ 10 * SUM(n) AS n FROM t";
    cluster.sql(script).await;
    assert_eq!(cluster.sql("REFRESH MATERIALIZED VIEW s.v; SELECT * FROM s.v").await, ["20"]);
    assert!(cluster.sql("SHOW MATERIALIZED VIEWS").await[0].contains("FROM s.t"));
}

#[tokio::test]
async fn dependents_of_an_append_only_view_follow_its_replacement_and_can_be_dropped() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2), (3);
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT n FROM t;
         CREATE MATERIALIZED VIEW total {FRESH} AS SELECT SUM(n) AS s FROM v"
    );
    cluster.sql(&definitions).await;
    cluster.sql(&replace("SELECT 2 * n AS n FROM t WHERE n > 1")).await;
    cluster.shows("SELECT * FROM total", &["10"]).await;
    assert_eq!(cluster.sql("INSERT INTO t VALUES (4); SELECT * FROM total").await, ["18"]);
    cluster.sql("DROP MATERIALIZED VIEW total").await;
    let left = cluster.run(["fs", "ls", "-r", "/"]).await.stdout;
    assert!(!left.contains("view-total"), "{left}");
}

#[tokio::test]
async fn a_join_that_has_dropped_its_matched_rows_does_not_compute_the_new_view() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let tables = "CREATE TABLE l (k INT NOT NULL, n INT); CREATE TABLE r (k INT NOT NULL, n INT);
        INSERT INTO r VALUES (1, 5)";
    cluster.sql(tables).await;
    let exists = |test: &str| format!("EXISTS (SELECT 1 FROM r WHERE r.k = l.k AND {test})");
    let (above, below) = (exists("r.n > l.n"), exists("r.n < l.n"));
    let queries = [
        (format!("SELECT n FROM l WHERE {above}"), format!("SELECT k + n n FROM l WHERE {above}")),
        (format!("SELECT n FROM l WHERE {above}"), format!("SELECT n + 1 n FROM l WHERE {above}")),
        (
            format!("SELECT n FROM l WHERE NOT {above}"),
            format!("SELECT n FROM l WHERE NOT {below}"),
        ),
        (
            format!("SELECT n FROM l WHERE {above} OR n = 0"),
            format!("SELECT n FROM l WHERE {above} OR n = 7"),
        ),
    ];
    for (number, (query, _)) in queries.iter().enumerate() {
        cluster.sql(&format!("CREATE MATERIALIZED VIEW v{number} AS {query}")).await;
    }
    cluster.sql("INSERT INTO l VALUES (1, 1), (1, 7), (2, 2); FLUSH").await;
    for (number, (_, query)) in queries.iter().enumerate() {
        let script =
            format!("ALTER MATERIALIZED VIEW v{number} AS {query}; SELECT * FROM v{number}");
        assert_eq!(cluster.sql(&script).await, cluster.sql(query).await, "{query}");
    }
}
