//! The choices that samples of a view's inputs decide.

use rainstorm_testing::Cluster;

use crate::program;

const POSTGRES: &str = "SET 'table.sql-dialect' = 'postgres'";

/// Returns the lines of EXPLAIN that give the reason for a choice.
async fn reasons(cluster: &Cluster, query: &str) -> Vec<String> {
    let mut plan = cluster.sql(&format!("EXPLAIN CREATE MATERIALIZED VIEW v AS {query}")).await;
    plan.retain(|line| line.contains("because"));
    plan
}

#[tokio::test]
async fn large_groups_are_divided_and_selective_sides_are_stored() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let script = format!(
        "{POSTGRES};
         CREATE TABLE shops (id int PRIMARY KEY, name text);
         CREATE TABLE orders (id int PRIMARY KEY, shop int, amount int);
         INSERT INTO shops VALUES (0, 'a'), (1, 'b');
         INSERT INTO orders SELECT n, (n % 100 = 0)::int, n % 1000 FROM generate_series(1, 600000) n"
    );
    cluster.sql(&script).await;
    let join = "SELECT name, o.id FROM orders o JOIN shops s ON s.id = o.shop WHERE amount";
    let ranking = |key: &str| {
        format!(
            "SELECT id FROM (SELECT id, RANK() OVER (PARTITION BY {key} ORDER BY id) AS r FROM orders) WHERE r = 1"
        )
    };
    for (query, expected) in [
        (format!("{join} > 990"), Some("the join on (shop) = (id): stores its sides")),
        (format!("{join} < s.id"), Some("would test its condition")),
        (format!("{join} > 500"), None),
        (format!("{join} = 990"), None),
        (ranking("shop"), Some("the ranking by shop: divided")),
        (ranking("amount"), None),
        (
            "SELECT MAX(id) AS m FROM orders GROUP BY shop".to_owned(),
            Some("the values of id by shop: divided"),
        ),
        ("SELECT COUNT(DISTINCT amount) AS n FROM orders".to_owned(), None),
        ("SELECT MAX(id) AS m FROM orders WHERE amount < 10".to_owned(), None),
    ] {
        let found = reasons(&cluster, &query).await;
        assert_eq!(found.len(), usize::from(expected.is_some()), "{query}: {found:?}");
        assert!(expected.is_none_or(|expected| found[0].contains(expected)), "{query}: {found:?}");
    }
}

#[tokio::test]
async fn divided_groups_equal_their_queries() {
    const QUERIES: [&str; 4] = [
        "SELECT k, COUNT(DISTINCT v) AS a, MAX(v) AS b FROM log GROUP BY k",
        "SELECT k, MAX(v) AS a, MIN(s) FILTER (WHERE v > 1) AS b, COUNT(*) AS c, COUNT(DISTINCT s) FILTER (WHERE v < 9) AS d,
         SUM(DISTINCT v) AS e, LISTAGG(s, '-' ORDER BY s) AS f, SUM(10 / COALESCE(id, 0)) AS g FROM t GROUP BY k",
        "SELECT MAX(v) AS a, COUNT(DISTINCT k) AS b FROM t",
        "SELECT k, v, r FROM (SELECT k, v, DENSE_RANK() OVER (PARTITION BY k ORDER BY v) AS r FROM t) WHERE r <= 2",
    ];
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql("CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT, s STRING); CREATE TABLE log (k INT, v INT); INSERT INTO log VALUES (1, 1), (1, 1), (2, NULL)").await;
    for (number, query) in QUERIES.iter().enumerate() {
        let settings =
            "SET 'table.optimizer.divide-groups' = 'always'; SET 'parallelism.default' = '2'";
        cluster.sql(&format!("{settings}; CREATE MATERIALIZED VIEW v{number} AS {query}")).await;
    }
    for change in [
        "INSERT INTO t VALUES (1, 1, 1, 'a'), (2, 1, 2, 'a'), (3, 1, 2, 'b'), (4, 1, 9, 'c'), (5, NULL, 3, 'x'), (6, 2, NULL, NULL)",
        "UPDATE t SET v = v + 7 WHERE id < 3; INSERT INTO log VALUES (1, 1), (1, 2), (3, 3)",
        "DELETE FROM t WHERE k = 1",
        "DELETE FROM t WHERE id > 0",
    ] {
        cluster.sql(&format!("{change}; FLUSH")).await;
        for (number, query) in QUERIES.iter().enumerate() {
            let rows = cluster.sql(&format!("SELECT * FROM v{number}")).await;
            assert_eq!(rows, cluster.sql(query).await, "{query} after {change}");
        }
    }
}
