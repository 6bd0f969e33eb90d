//! GRANT, REVOKE, roles and owners.

use futures::StreamExt as _;
use rainstorm_testing::Cluster;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::{command_of, denied, error_of, log_in, restart, rows, with_users};

/// `nan` and `ned` have no role.
const SHOP: &str = "CREATE USER nan PASSWORD 'nan-hunter2' ROLE none;
    CREATE USER ned PASSWORD 'ned-hunter2' ROLE none;
    CREATE SCHEMA hr;
    CREATE TABLE hr.pay (id INT PRIMARY KEY, amount INT); INSERT INTO hr.pay VALUES (1, 7);
    CREATE TABLE notes (id INT PRIMARY KEY, words STRING); INSERT INTO notes VALUES (1, 'a');
    CREATE VIEW payroll AS SELECT SUM(amount) AS total FROM hr.pay;
    GRANT SELECT ON notes TO nan;";

async fn shop() -> (Cluster, Client, Client) {
    let cluster = with_users(SHOP).await;
    let (ada, nan) = (log_in(&cluster, "ada").await, log_in(&cluster, "nan").await);
    (cluster, ada, nan)
}

#[tokio::test]
async fn a_user_without_a_role_reads_and_sees_only_what_is_granted() {
    let (cluster, ada, nan) = shop().await;
    let statements = [
        "SELECT * FROM payroll",
        "SELECT missing FROM payroll",
        "SELECT * FROM notes WHERE id IN (SELECT total FROM payroll)",
        "WITH RECURSIVE payroll AS (SELECT * FROM payroll UNION SELECT * FROM payroll) SELECT * FROM payroll",
        "EXPLAIN SELECT * FROM payroll",
        "DESCRIBE payroll",
        "SHOW CREATE VIEW payroll",
        "COPY payroll TO STDOUT",
    ];
    denied(&nan, "no SELECT privilege on 'payroll'", &statements).await;
    denied(&nan, "no USAGE privilege on schema 'hr'", &["SELECT * FROM hr.pay WHERE id = 1"]).await;
    denied(&nan, "role reader", &["SHOW JOBS", "SELECT * FROM rainstorm.jobs"]).await;
    let definitions =
        ["CREATE TABLE t (a INT)", "CREATE TEMPORARY VIEW v AS SELECT 1", "CREATE SCHEMA s"];
    denied(&nan, "user 'nan'", &definitions).await;
    denied(&nan, "does not own", &["DROP TABLE notes", "GRANT SELECT ON notes TO ned"]).await;
    for listing in [
        "SELECT name FROM rainstorm.relations WHERE kind <> 'system view'",
        "SELECT DISTINCT table_name FROM information_schema.columns WHERE table_schema IN ('public', 'hr')",
        "SELECT tablename FROM pg_tables WHERE schemaname <> 'pg_catalog'",
    ] {
        assert_eq!(rows(&nan, listing).await, ["notes"], "{listing}");
    }
    assert_eq!(rows(&nan, "SHOW SCHEMAS").await, ["public,"]);
    assert_eq!(error_of(nan.batch_execute("SELECT * FROM payrol").await, "a typo").hint(), None);
    let asked = "has_table_privilege('notes', 'select'), has_table_privilege('hr.pay', 'select'),
        has_table_privilege('notes', 'insert'), has_schema_privilege('hr', 'usage')";
    assert_eq!(rows(&nan, &format!("SELECT {asked}")).await, ["t,f,f,f"]);
    let of_nan = asked.replace("privilege(", "privilege('nan', ");
    assert_eq!(rows(&ada, &format!("SELECT {of_nan}")).await, ["t,f,f,f"]);
    cluster.write("read.sql", "SELECT * FROM payroll");
    for (arguments, error) in [
        (&["run", "read.sql"][..], "no SELECT privilege"),
        (&["sql", "-c", "SELECT * FROM payroll"], "no SELECT privilege"),
        (&["jobs"], "role reader"),
        (&["jobs", "--watch"], "role reader"),
    ] {
        let ran = command_of(&cluster, "nan", arguments).await;
        assert!(ran.stderr.contains(error), "{arguments:?}: {}", ran.stderr);
    }
    let ran = command_of(&cluster, "nan", &["sql", "-c", "SELECT * FROM notes"]).await;
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
}

#[tokio::test]
async fn each_write_needs_its_privilege_also_with_a_kept_plan() {
    let (cluster, ada, _) = shop().await;
    let upsert = "INSERT INTO notes VALUES (1, 'b') ON CONFLICT (id) DO UPDATE SET words = 'b'";
    for user in ["ned", "rae", "wes"] {
        let client = log_in(&cluster, user).await;
        for (privileges, sql) in [
            ("INSERT", "INSERT INTO notes VALUES (2, 'b')"),
            ("INSERT", "INSERT INTO notes VALUES (1, 'b') ON CONFLICT DO NOTHING"),
            ("UPDATE", "UPDATE notes SET words = 'c'"),
            ("DELETE, SELECT", "DELETE FROM notes WHERE id = 2"),
            ("INSERT, UPDATE, SELECT", upsert),
            ("TRUNCATE", "TRUNCATE notes"),
            ("DELETE", "SET 'table.sql-dialect' = 'postgres'; LOCK TABLE notes"),
            ("INSERT", "SELECT 1; LOCK TABLE notes IN ROW EXCLUSIVE MODE"),
        ] {
            denied(&client, user, &[sql]).await;
            rows(&ada, &format!("GRANT {privileges} ON notes TO {user}")).await;
            rows(&client, sql).await;
            rows(&ada, &format!("REVOKE ALL ON notes FROM {user}")).await;
            denied(&client, user, &[sql]).await;
        }
    }
    let ned = log_in(&cluster, "ned").await;
    rows(&ada, "GRANT INSERT, UPDATE, DELETE ON notes TO ned").await;
    let reading = [
        "UPDATE notes SET words = words",
        "DELETE FROM notes WHERE id = 1",
        "INSERT INTO notes VALUES (5, 'e') RETURNING words",
        "INSERT INTO notes SELECT id + 1, words FROM notes",
        upsert,
    ];
    denied(&ned, "no SELECT privilege", &reading).await;
    let mut sink = std::pin::pin!(ned.copy_in("COPY notes FROM STDIN").await.unwrap());
    futures::SinkExt::send(&mut sink, &b"9\tz\n"[..]).await.unwrap();
    assert_eq!(sink.finish().await.unwrap(), 1);
}

#[tokio::test]
async fn a_view_reads_with_the_rights_of_its_owner() {
    let (cluster, ada, nan) = shop().await;
    let ned = log_in(&cluster, "ned").await;
    rows(&ada, "GRANT SELECT ON payroll TO nan; CREATE SCHEMA AUTHORIZATION nan").await;
    rows(&nan, "SET search_path = \"$user\", public; CREATE VIEW v AS SELECT * FROM payroll").await;
    rows(&nan, "CREATE MATERIALIZED VIEW m AS SELECT * FROM v").await;
    rows(&nan, "GRANT USAGE ON SCHEMA nan TO ned; GRANT SELECT ON ALL TABLES IN SCHEMA nan TO ned")
        .await;
    let queries = ["SELECT * FROM nan.v", "SELECT * FROM nan.m"];
    for query in queries.repeat(2) {
        assert_eq!(rows(&ned, query).await, ["7"]);
    }
    denied(&nan, "no USAGE privilege", &["CREATE VIEW w AS SELECT * FROM hr.pay"]).await;
    denied(
        &nan,
        "no CREATE privilege",
        &["CREATE VIEW public.w AS SELECT 1", "ALTER VIEW v SET SCHEMA hr"],
    )
    .await;
    denied(&nan, "not a member", &["ALTER VIEW v OWNER TO wes"]).await;
    rows(&ada, "REVOKE SELECT ON payroll FROM nan").await;
    denied(&ned, "user 'nan' has no SELECT privilege on '******'", &queries).await;
    rows(&ada, "DROP USER nan").await;
    rows(&ada, "CREATE TABLE ned (n INT)").await;
    denied(&ned, "user 'ned' has no SELECT privilege on '******'", &queries).await;
    rows(&ada, "ALTER VIEW nan.v OWNER TO wes").await;
    assert_eq!(rows(&ned, queries[0]).await, ["7"]);
}

#[tokio::test]
async fn roles_and_default_privileges_survive_renames_and_restarts() {
    let (cluster, ada, nan) = shop().await;
    rows(
        &ada,
        "CREATE ROLE staff; CREATE ROLE clerks; GRANT staff TO clerks; GRANT clerks TO nan;
         GRANT USAGE ON SCHEMA hr TO staff;
         ALTER DEFAULT PRIVILEGES IN SCHEMA hr GRANT SELECT ON TABLES TO staff;
         ALTER DEFAULT PRIVILEGES FOR ROLE wes GRANT SELECT ON TABLES TO PUBLIC;
         CREATE VIEW hr.a AS SELECT 1; ALTER VIEW hr.a RENAME TO b;
         CREATE OR REPLACE VIEW hr.b AS SELECT 2; ALTER TABLE hr.pay OWNER TO clerks",
    )
    .await;
    rows(&log_in(&cluster, "wes").await, "CREATE VIEW hr.c AS SELECT 3").await;
    assert!(ada.batch_execute("GRANT clerks TO staff").await.is_err());
    drop((ada, nan));
    let cluster = restart(cluster).await;
    let (ada, nan) = (log_in(&cluster, "ada").await, log_in(&cluster, "nan").await);
    assert_eq!(rows(&nan, "SELECT * FROM hr.b; SELECT * FROM hr.c").await, ["2", "3"]);
    assert_eq!(rows(&log_in(&cluster, "rae").await, "SELECT amount FROM hr.pay").await, ["7"]);
    denied(&nan, "no CREATE privilege", &["ALTER TABLE hr.pay RENAME TO wages"]).await;
    rows(&ada, "GRANT CREATE ON SCHEMA hr TO clerks").await;
    rows(&nan, "ALTER TABLE hr.pay RENAME TO wages; UPDATE hr.wages SET amount = 8").await;
    assert_eq!(rows(&ada, "SELECT * FROM payroll").await, ["8"]);
    let error = error_of(ada.batch_execute("DROP ROLE clerks").await, "DROP ROLE");
    assert_eq!(*error.code(), SqlState::DEPENDENT_OBJECTS_STILL_EXIST);
    rows(&ada, "DROP ROLE staff; CREATE ROLE staff; GRANT staff TO nan").await;
    denied(&nan, "no USAGE privilege", &["SELECT * FROM hr.b"]).await;
    rows(&ada, "DROP USER nan; CREATE USER nan PASSWORD 'nan-hunter2' ROLE none").await;
    denied(&log_in(&cluster, "nan").await, "no SELECT privilege", &["SELECT * FROM notes"]).await;
    let ran = cluster.run(["sql", "-c", "REVOKE SELECT ON notes FROM rae"]).await;
    assert!(ran.stderr.contains("rae still has SELECT on 'notes'"), "{}", ran.stderr);
}

#[tokio::test]
async fn a_subscription_ends_when_it_loses_its_privilege() {
    let (_cluster, ada, nan) = shop().await;
    rows(&ada, "CREATE MATERIALIZED VIEW m AS SELECT words FROM notes").await;
    denied(&nan, "no SELECT privilege", &["SUBSCRIBE m"]).await;
    rows(&ada, "CREATE ROLE staff; GRANT staff TO nan; GRANT SELECT ON m TO staff").await;
    let mut changes = std::pin::pin!(nan.copy_out("COPY (SUBSCRIBE m) TO STDOUT").await.unwrap());
    assert!(changes.next().await.unwrap().unwrap().ends_with(b"a\n"));
    rows(&ada, "REVOKE SELECT ON notes FROM nan; ALTER MATERIALIZED VIEW m RENAME TO n").await;
    rows(&ada, "INSERT INTO notes VALUES (2, 'b')").await;
    assert!(changes.next().await.unwrap().unwrap().ends_with(b"b\n"));
    rows(&ada, "REVOKE staff FROM nan; INSERT INTO notes VALUES (3, 'c')").await;
    let error = error_of(changes.next().await.unwrap(), "the subscription");
    assert_eq!(*error.code(), SqlState::INSUFFICIENT_PRIVILEGE, "{error}");
}

#[tokio::test]
async fn a_user_replaces_only_own_views_and_only_with_what_is_granted() {
    let (_cluster, ada, nan) = shop().await;
    let definitions = "GRANT CREATE ON SCHEMA public TO nan;
        CREATE MATERIALIZED VIEW theirs AS SELECT id FROM notes; GRANT SELECT ON theirs TO nan";
    ada.batch_execute(definitions).await.unwrap();
    let own = "CREATE MATERIALIZED VIEW own AS SELECT id FROM notes;
        CREATE OR REPLACE MATERIALIZED VIEW own AS SELECT id + 1 AS id FROM notes";
    nan.batch_execute(own).await.unwrap();
    let of_others = [
        "CREATE OR REPLACE MATERIALIZED VIEW theirs AS SELECT id FROM own",
        "CREATE MATERIALIZED VIEW draft REPLACES theirs AS SELECT id FROM own",
        "ALTER MATERIALIZED VIEW theirs SET PARALLELISM 1",
    ];
    denied(&nan, "does not own", &of_others).await;
    let hidden = ["ALTER MATERIALIZED VIEW own AS SELECT total AS id FROM payroll"];
    denied(&nan, "no SELECT privilege on 'payroll'", &hidden).await;
    let source = "CREATE SOURCE s WITH ('connector' = 'postgres-cdc') FOR ALL TABLES";
    denied(&nan, "sources", &[source, "SHOW SOURCES"]).await;
    assert_eq!(rows(&nan, "SELECT * FROM own").await, ["2"]);

    rows(&ada, "GRANT SELECT ON payroll TO nan").await;
    for (input, has_estimates) in [("notes", true), ("payroll", false)] {
        let explain = format!("EXPLAIN CREATE MATERIALIZED VIEW v AS SELECT * FROM {input}");
        let plan = rows(&nan, &explain).await.concat();
        assert_eq!(plan.contains("rows of the result"), has_estimates, "{plan}");
    }
}

#[tokio::test]
async fn execute_and_each_write_in_with_need_the_present_privileges() {
    let (cluster, ada, nan) = shop().await;
    let emptied = "WITH gone AS (DELETE FROM notes) SELECT 1";
    let prepared = format!("PREPARE empty AS {emptied}; PREPARE read AS SELECT words FROM notes");
    nan.batch_execute(&prepared).await.unwrap();
    denied(&nan, "no DELETE privilege", &[emptied, "EXECUTE empty"]).await;
    let ran =
        command_of(&cluster, "nan", &["sql", "-c", &format!("{prepared}; EXECUTE empty")]).await;
    assert!(ran.stderr.contains("no DELETE privilege"), "{}", ran.stderr);

    ada.batch_execute("GRANT DELETE ON notes TO nan").await.unwrap();
    let copied =
        "WITH gone AS (DELETE FROM notes RETURNING *) INSERT INTO notes SELECT * FROM gone";
    denied(&nan, "no INSERT privilege", &[copied]).await;
    let peeked = "WITH gone AS (DELETE FROM notes RETURNING (SELECT total FROM payroll)) SELECT 1";
    denied(&nan, "no SELECT privilege on 'payroll'", &[peeked]).await;
    assert_eq!(rows(&nan, "EXECUTE read").await, ["a"]);
    assert_eq!(rows(&nan, "EXECUTE empty").await, ["1"]);

    ada.batch_execute("REVOKE SELECT ON notes FROM nan").await.unwrap();
    denied(&nan, "no SELECT privilege", &["EXECUTE read"]).await;
}
