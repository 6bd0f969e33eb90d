//! Joins that look up shared indexes instead of storing rows.

use rainstorm_testing::Cluster;

use crate::program;

const POSTGRES: &str = "SET 'table.sql-dialect' = 'postgres'";

const TABLES: &str = "
    CREATE TABLE customers (id BIGINT PRIMARY KEY, name STRING, boss INT);
    CREATE TABLE orders (id INT PRIMARY KEY, customer INT, state STRING);
    CREATE TABLE notes (order_id INT, note STRING);
    INSERT INTO customers VALUES (1, 'Ada', NULL), (2, 'Bo', 1), (3, 'Cy', 1);
    INSERT INTO orders VALUES (1, 1, 'open'), (2, 1, 'paid'), (3, NULL, 'open'), (4, 9, 'open');
    INSERT INTO notes VALUES (1, 'a'), (1, 'a'), (2, 'b'), (NULL, 'c'), (0, '');
    DELETE FROM notes WHERE order_id = 0";

const QUERIES: &[&str] = &[
    "SELECT c.name, o.id, n.note FROM customers c JOIN orders o ON o.customer = c.id
     JOIN notes n ON n.order_id = o.id WHERE o.state <> 'lost'",
    "SELECT c.name, COUNT(o.id) AS n FROM customers c LEFT JOIN orders o ON o.customer = c.id GROUP BY c.name",
    "SELECT o.id, n.note FROM orders o FULL JOIN notes n ON n.order_id = o.id AND n.note <> o.state",
    "SELECT c.name, b.name AS boss FROM customers c LEFT JOIN customers b ON b.id = c.boss",
    "SELECT name FROM customers c WHERE NOT EXISTS (SELECT 1 FROM orders o WHERE o.customer = c.id)
     OR id IN (SELECT order_id FROM notes)",
    "SELECT v.name, o.state FROM v0 v JOIN orders o ON o.id = v.id",
    "SELECT o.state, a.lo FROM orders o JOIN
     (SELECT customer, MIN(id) AS lo, MAX(id) AS hi FROM orders GROUP BY customer) a ON a.hi = o.id",
];

const CHANGES: &[&str] = &[
    "INSERT INTO customers VALUES (9, 'Di', 3); INSERT INTO orders VALUES (5, 9, 'open');
     INSERT INTO notes VALUES (5, 'open'), (4, 'd')",
    "UPDATE orders SET customer = 2 WHERE customer = 1; UPDATE customers SET name = 'Al', boss = 9 WHERE id < 3;
     DELETE FROM notes WHERE note = 'b'",
    "DELETE FROM customers WHERE id = 2; UPDATE notes SET order_id = 3 WHERE order_id = 1;
     UPDATE orders SET customer = 3 WHERE id = 3",
];

const JOIN_STATE: &str = "SELECT SUM(state_bytes) < 100000 FROM rainstorm.operators";

#[tokio::test]
async fn joins_equal_their_queries_after_transactions_that_change_all_inputs() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql(TABLES).await;
    for (number, query) in QUERIES.iter().enumerate() {
        cluster.sql(&format!("CREATE MATERIALIZED VIEW v{number} AS {query}")).await;
    }
    let transactions =
        CHANGES.iter().map(|change| format!("{POSTGRES}; BEGIN; {change}; COMMIT; FLUSH"));
    for change in ["FLUSH".to_owned()].into_iter().chain(transactions) {
        cluster.sql(&change).await;
        for (number, query) in QUERIES.iter().enumerate() {
            let rows = cluster.sql(&format!("SELECT * FROM v{number}")).await;
            assert_eq!(rows, cluster.sql(query).await, "{query} after {change}");
        }
    }
    assert_eq!(cluster.sql("SELECT * FROM v3").await, ["Al,Di", "Cy,Al", "Di,Cy"]);
}

#[tokio::test]
async fn views_share_an_index_until_its_last_user_is_dropped() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let join = "FROM items i JOIN orders o ON o.id = i.order_id GROUP BY o.state";
    let script = format!(
        "{POSTGRES};
         CREATE TABLE orders (id bigint PRIMARY KEY, state text);
         CREATE TABLE items (order_id bigint, price bigint);
         INSERT INTO orders SELECT n, 'open' FROM generate_series(1, 20000) n;
         INSERT INTO items SELECT n % 20000 + 1, n FROM generate_series(1, 100000) n;
         CREATE MATERIALIZED VIEW counts AS SELECT o.state, count(*) AS n {join};
         CREATE MATERIALIZED VIEW sums AS SELECT o.state, sum(i.price) AS total {join}"
    );
    let ran = cluster.attempt(&script).await;
    assert!(!ran.stderr.contains("indefinitely"), "{}", ran.stderr);
    assert_eq!(cluster.sql(JOIN_STATE).await, ["true"]);

    // The items have a file by now, or get one when the first lookup asks for it.
    let indexes = "SELECT relation, columns[1], stored_bytes > 0, CARDINALITY(views) FROM rainstorm.view_indexes";
    let mut paid = 0;
    while cluster.sql(indexes).await != ["items,order_id,true,2"] {
        paid += 1;
        assert!(paid < 100, "{:?}", cluster.sql(indexes).await);
        cluster.sql(&format!("UPDATE orders SET state = 'paid' WHERE id = {paid}; FLUSH")).await;
    }
    let expected = [format!("open,{}", 100_000 - 5 * paid), format!("paid,{}", 5 * paid)];
    assert_eq!(cluster.sql("SELECT * FROM counts").await, expected);
    assert!(cluster.sql("SHOW INDEXES FROM items").await.is_empty());

    cluster
        .sql("CREATE INDEX i ON items (price); DROP INDEX i; DROP MATERIALIZED VIEW counts")
        .await;
    assert_eq!(cluster.sql(indexes).await, ["items,order_id,true,1"]);
    cluster.sql("DROP MATERIALIZED VIEW sums").await;
    assert!(cluster.sql(indexes).await.is_empty());
}

#[tokio::test]
async fn explain_shows_which_joins_store_rows() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql(TABLES).await;
    let explain = |on: &str| {
        format!(
            "EXPLAIN CREATE MATERIALIZED VIEW v AS SELECT c.name FROM customers c JOIN orders o ON {on}"
        )
    };
    let plain = explain("o.customer = c.id");
    let plan = cluster.sql(&plain).await.concat();
    for line in
        ["looks up shared indexes", "customers (id): its key", "orders (customer): a shared index"]
    {
        assert!(plan.contains(line), "{plan}");
    }
    for script in [
        explain("o.customer = c.id AND c.boss / o.id > 1"),
        explain("LOWER(o.state) = c.name"),
        explain("o.customer IS NOT DISTINCT FROM c.boss"),
        format!("SET 'table.exec.state.ttl' = '1 h'; {plain}"),
        format!("SET 'table.optimizer.delta-join.strategy' = 'none'; {plain}"),
    ] {
        let plan = cluster.sql(&script).await.concat();
        assert!(plan.contains("state: every row") && !plan.contains("shared index"), "{plan}");
    }
    assert!(cluster.sql("SHOW MATERIALIZED VIEWS").await.is_empty());

    for query in [
        "SELECT id FROM orders ORDER BY id LIMIT 2",
        "SELECT RANK() OVER (ORDER BY id) AS r FROM orders",
    ] {
        let plan =
            cluster.sql(&format!("EXPLAIN CREATE MATERIALIZED VIEW v AS {query}")).await.concat();
        assert!(!plan.contains("indefinitely"), "{plan}");
    }
    let unbounded = "CREATE TABLE clicks (id INT) WITH ('connector' = 'http');
        CREATE MATERIALIZED VIEW v AS SELECT o.state FROM clicks c JOIN orders o ON o.id = c.id";
    let warnings = cluster.attempt(unbounded).await.stderr;
    assert!(warnings.contains("keeps every row") && !warnings.contains("ttl"), "{warnings}");
}

#[tokio::test]
async fn a_replacement_keeps_a_join_that_has_the_same_result() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let query = |columns: &str, state: &str| {
        format!(
            "SELECT {columns} FROM customers c JOIN orders o ON o.customer = c.id \
             WHERE o.state <> '{state}' GROUP BY c.name"
        )
    };
    let first = query("c.name, COUNT(*) AS n", "lost");
    cluster.sql(&format!("{TABLES}; CREATE MATERIALIZED VIEW v AS {first}")).await;
    for (query, line) in [
        (query("c.name, COUNT(*) + 1 AS n", "lost"), "kept: the position in table 'orders'"),
        (query("c.name, COUNT(*) + 1 AS n", "paid"), "read again: table 'orders'"),
    ] {
        let replace = format!("CREATE OR REPLACE MATERIALIZED VIEW v AS {query}");
        let plan = cluster.sql(&format!("EXPLAIN {replace}")).await.concat();
        assert!(plan.contains(line), "{plan}");
        cluster.sql(&replace).await;
        cluster.sql("UPDATE orders SET customer = id % 3 + 1 WHERE customer <> 2; FLUSH").await;
        assert_eq!(cluster.sql("SELECT * FROM v").await, cluster.sql(&query).await);
    }
}

#[tokio::test]
async fn keep_state_below_a_join_first_stores_its_rows() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let query = |least: u32, more: &str| {
        format!(
            "SELECT p.name, COUNT(*) AS n{more} FROM sales s JOIN products p ON p.id = s.product \
             WHERE s.amount > {least} GROUP BY p.name"
        )
    };
    let tables =
        "CREATE TABLE products (id INT, name STRING); CREATE TABLE sales (product INT, amount INT);
        INSERT INTO products VALUES (1, 'tea'); INSERT INTO sales VALUES (1, 5), (1, 50), (2, 5)";
    cluster.sql(&format!("{tables}; CREATE MATERIALIZED VIEW v AS {}", query(0, ""))).await;
    let job = "SELECT job_id FROM rainstorm.materialized_views";
    let (first_job, alter) = (cluster.sql(job).await, "ALTER MATERIALIZED VIEW v KEEP STATE AS");

    let refused = cluster.attempt(&format!("{alter} {}", query(10, ", MAX(s.amount) AS m"))).await;
    assert!(refused.stderr.contains("KEEP STATE is not possible"), "{}", refused.stderr);
    let plan = cluster.sql(&format!("EXPLAIN {alter} {}", query(10, ""))).await.concat();
    assert!(plan.contains("first rebuilt") && !plan.contains("refused"), "{plan}");
    assert_eq!(cluster.sql(job).await, first_job);

    let warnings = cluster.attempt(&format!("{alter} {}", query(10, ""))).await.stderr;
    assert!(warnings.contains("first rebuilt") && !warnings.contains("error"), "{warnings}");
    // The small sales from before the change still count, also for a new product.
    cluster
        .sql("INSERT INTO sales VALUES (1, 6), (1, 60); INSERT INTO products VALUES (2, 'jam'); FLUSH")
        .await;
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["jam,1", "tea,3"]);
}
