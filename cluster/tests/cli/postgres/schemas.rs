//! Schemas, the search path and renaming, with rows and running views.

use super::copy::copy_in;
use super::server::{Server as _, start_postgres};

const TWO: &str = "CREATE SCHEMA s;
    CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'public');
    CREATE TABLE s.t (id int PRIMARY KEY, v text); INSERT INTO s.t VALUES (1, 's')";

#[tokio::test]
async fn kept_plans_follow_the_search_path_and_new_tables() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TWO).await;
    raw.rows("CREATE SCHEMA first; SET search_path = first, s, public").await;
    for id in [2, 3] {
        raw.rows(&format!("INSERT INTO public.t VALUES ({id}, 'public')")).await;
        raw.rows(&format!("INSERT INTO t VALUES ({id}, 's')")).await;
        assert_eq!(raw.rows(&format!("SELECT v FROM t WHERE id = {id}")).await, ["s"]);
        assert_eq!(raw.rows(&format!("SELECT v FROM public.t WHERE id = {id}")).await, ["public"]);
    }
    server.raw().await.rows("CREATE TABLE first.t (id int PRIMARY KEY, v text)").await;
    raw.rows("INSERT INTO t VALUES (3, 'first')").await;
    assert_eq!(raw.rows("SELECT v FROM t WHERE id = 3").await, ["first"]);
    assert_eq!(raw.rows("SELECT current_schema, count(*) FROM t").await, ["first|1"]);
}

#[tokio::test]
async fn writes_name_their_table_with_or_without_its_schema() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TWO).await;
    raw.rows(
        "CREATE TEMP VIEW mine AS SELECT v FROM t; CREATE INDEX by_v ON t (v); SET search_path = s",
    )
    .await;
    raw.rows("INSERT INTO t VALUES (1, '!') ON CONFLICT ON CONSTRAINT t_pkey DO UPDATE SET v = t.v || excluded.v").await;
    raw.rows("UPDATE s.t SET v = s.t.v || p.v FROM public.t p WHERE t.id = p.id").await;
    assert_eq!(copy_in(&mut raw, "COPY t FROM STDIN", b"2\tcopied\n").await[1], "COPY 1");
    raw.rows("BEGIN; SELECT v FROM s.t WHERE id = 2 FOR UPDATE; COMMIT").await;
    raw.rows("CREATE INDEX by_v ON t (v); DROP INDEX by_v; COMMENT ON COLUMN s.t.v IS 'text'")
        .await;
    assert_eq!(raw.rows("SELECT v FROM t ORDER BY id").await, ["s!public", "copied"]);
    assert_eq!(raw.rows("SELECT * FROM mine").await, ["public"]);
    assert_eq!(raw.rows("SHOW INDEXES").await, ["by_v|t|v"]);
    let visible = "SELECT nspname, c.oid::regclass FROM pg_class c
        JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = 't' ORDER BY 1";
    assert_eq!(raw.rows(visible).await, ["public|public.t", "s|t"]);
    assert_eq!(raw.state("SET search_path = missing; CREATE TABLE u (a int)").await, "3F000");
}

#[tokio::test]
async fn views_and_subscriptions_continue_after_their_inputs_are_renamed() {
    let server = start_postgres().await;
    let (mut raw, mut subscriber) = (server.raw().await, server.raw().await);
    raw.rows(TWO).await;
    raw.query(
        "CREATE VIEW plain AS SELECT s.t.v FROM s.t;
         CREATE MATERIALIZED VIEW s.counts AS SELECT v, count(*) AS n FROM plain GROUP BY v;
         CREATE MATERIALIZED VIEW total AS SELECT sum(counts.n) AS n FROM s.counts",
    )
    .await;
    subscriber.start("COPY (SUBSCRIBE s.counts) TO STDOUT").await;
    subscriber.until("H").await;
    let builds = "SELECT job_id FROM rainstorm.materialized_views ORDER BY 1";
    let before = raw.rows(builds).await;
    raw.rows("ALTER MATERIALIZED VIEW total SUSPEND; ALTER TABLE s.t RENAME TO u").await;
    raw.rows("ALTER VIEW plain RENAME TO simple; ALTER TABLE s.counts RENAME TO sums").await;
    raw.rows("ALTER SCHEMA s RENAME TO z; ALTER TABLE t SET SCHEMA z").await;
    raw.rows("INSERT INTO z.u VALUES (2, 'later'); ALTER MATERIALIZED VIEW total RESUME").await;
    assert_eq!(raw.rows("SELECT * FROM total").await, ["2"]);
    assert_eq!(raw.rows(builds).await, before, "no view is built again");
    while !subscriber.until("d").await.concat().contains("later") {}
    raw.query("REFRESH MATERIALIZED VIEW z.sums; DELETE FROM z.u WHERE id = 1").await;
    assert_eq!(raw.rows("SELECT v, n FROM z.sums").await, ["later|1"]);
    assert_eq!(raw.state("DROP TABLE z.u").await, "2BP01");
    raw.query("DROP SCHEMA z CASCADE").await;
    assert!(raw.rows("SHOW TABLES").await.is_empty());
}

#[tokio::test]
async fn one_script_creates_a_view_and_renames_it() {
    let server = start_postgres().await;
    let script = "CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2);
        CREATE MATERIALIZED VIEW v AS SELECT SUM(t.a) AS total FROM t;
        ALTER MATERIALIZED VIEW v RENAME TO w; ALTER TABLE t RENAME TO u;
        INSERT INTO u VALUES (4); SELECT * FROM w";
    assert_eq!(server.csv(script).await, "total\n7\n");
}

#[tokio::test]
async fn a_comment_on_a_column_is_for_the_table_in_the_named_schema() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TWO).await;
    raw.rows("COMMENT ON COLUMN s.t.v IS 'text'; COMMENT ON COLUMN rainstorm.s.t.id IS 'key'")
        .await;
    let comments = "SELECT objoid::regclass, description FROM pg_description
        WHERE objsubid > 0 ORDER BY 2";
    assert_eq!(raw.rows(comments).await, ["s.t|key", "s.t|text"]);
}

#[tokio::test]
async fn a_batch_job_reads_a_table_and_a_view_of_another_schema() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TWO).await;
    raw.rows("INSERT INTO s.t VALUES (2, 'two'); CREATE VIEW s.all_rows AS SELECT * FROM s.t")
        .await;
    for relation in ["s.t", "s.all_rows"] {
        let query = format!("SELECT * FROM {relation} WHERE id > (SELECT max(id) FROM t)");
        raw.rows(&format!("CREATE TABLE copied AS {query}")).await;
        assert_eq!(raw.rows("SELECT * FROM copied").await, ["2|two"]);
        raw.rows("DROP TABLE copied").await;
    }
}
