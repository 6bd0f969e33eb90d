//! Plans and applies each kind of change.

use rainstorm_testing::{Cluster, eventually};

use super::{actions, write_project};
use crate::program;

/// Plans and applies one file as the project `p`, and checks the objects that change.
async fn change(cluster: &Cluster, text: &str, flags: &[&str], expected: &[(&str, &str)]) {
    write_project(cluster, "p", &[("a.sql", text)]);
    let run = |command| cluster.run([&[command, "p", "--format", "json"], flags].concat());
    let planned = run("plan").await;
    let mut changed = actions(&planned);
    changed.retain(|_, action| action != "unchanged");
    let changed: Vec<_> = changed.iter().map(|(name, action)| (&**name, &**action)).collect();
    assert_eq!(changed, expected, "{}", planned.stdout);
    assert_eq!(planned.code, Some(if expected.is_empty() { 0 } else { 3 }));
    assert_eq!(actions(&run("apply").await), actions(&planned));
    let again = run("plan").await;
    assert_eq!(again.code, Some(0), "{}{}", again.stdout, again.stderr);
}

async fn refuses(cluster: &Cluster, arguments: &[&str], words: &str) {
    let ran = cluster.run(arguments).await;
    assert!(ran.code == Some(1) && ran.stderr.contains(words), "{arguments:?}: {}", ran.stderr);
}

#[tokio::test]
async fn only_named_objects_lose_rows_and_others_are_left_alone() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    cluster.sql("CREATE TABLE t (a INT, b INT); INSERT INTO t VALUES (1, 2); CREATE TABLE other (a INT)").await;
    let view = "CREATE MATERIALIZED VIEW v AS SELECT * FROM t;";
    let first = format!("{view} CREATE TABLE t (a INT, b INT);");
    write_project(&cluster, "p", &[("a.sql", &first)]);
    refuses(&cluster, &["apply", "p"], "table 't' exists, and belongs to no project").await;
    change(&cluster, &first, &["--adopt"], &[("t", "altered"), ("v", "created")]).await;
    refuses(&cluster, &["apply", "p", "--name", "q", "--adopt"], "belongs to project 'p'").await;
    change(
        &cluster,
        &format!("-- A comment.\n{}", first.to_lowercase().replace(' ', "\n")),
        &[],
        &[],
    )
    .await;

    let narrow = format!("{view} CREATE TABLE t (a INT);");
    write_project(&cluster, "p", &[("a.sql", &narrow)]);
    refuses(&cluster, &["apply", "p", "--allow-loss", "v"], "--allow-loss t").await;
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["1,2"]);
    change(&cluster, &narrow, &["--allow-loss", "t"], &[("t", "altered"), ("v", "state-kept")])
        .await;
    assert_eq!(
        cluster.sql("INSERT INTO t VALUES (3); SELECT * FROM v ORDER BY a").await,
        ["1", "3"]
    );

    cluster.sql("CREATE MATERIALIZED VIEW by_hand AS SELECT a FROM v").await;
    write_project(&cluster, "p", &[("a.sql", &narrow.replace('*', "a AS c"))]);
    refuses(&cluster, &["plan", "p"], "would break 'by_hand'").await;
    write_project(
        &cluster,
        "p",
        &[("a.sql", &narrow.replace('*', "a FROM t WHERE a / (a - 1) > 0;--"))],
    );
    assert_eq!(cluster.run(["apply", "p"]).await.code, Some(1));
    assert_eq!(
        cluster
            .sql("SELECT COUNT(*) FROM by_hand UNION ALL SELECT COUNT(*) FROM other ORDER BY 1")
            .await,
        ["0", "2"]
    );
}

#[tokio::test]
async fn a_job_is_checked_against_its_state_before_it_is_stopped() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let project = |query: &str| {
        format!(
            "CREATE TABLE a (k INT, n INT); CREATE TABLE b (k INT, n BIGINT, PRIMARY KEY (k) NOT ENFORCED);
             SET 'execution.runtime-mode' = 'streaming'; SET 'execution.checkpointing.interval' = '100 ms';
             CREATE TABLE posted (k INT, n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
             SET 'pipeline.name' = 'j'; INSERT INTO b {query};"
        )
    };
    let query = "SELECT 1, COUNT(*) FROM posted WHERE n > ${least} OR TRUE";
    let created = [("a", "created"), ("b", "created"), ("j", "created"), ("posted", "created")];
    change(&cluster, &project(query), &["-D", "least=0"], &created).await;
    change(&cluster, &project(query), &["-D", "least=1"], &[("j", "state-kept")]).await;
    let regrouped = project("SELECT k, COUNT(*) FROM posted GROUP BY k");
    write_project(&cluster, "p", &[("a.sql", &regrouped)]);
    let running = "SELECT generation FROM rainstorm.jobs WHERE name = 'j' AND state = 'running'";
    let generation = cluster.sql(running).await;
    refuses(&cluster, &["apply", "p"], "--allow-loss j").await;
    assert!(generation.len() == 1 && cluster.sql(running).await == generation);
    change(&cluster, &regrouped, &["--allow-loss", "j"], &[("j", "rebuilt")]).await;
    cluster.sql("STOP JOB 'j'").await;
    change(&cluster, &regrouped, &[], &[("j", "altered")]).await;
}

#[tokio::test]
async fn a_job_is_stopped_before_the_rows_of_its_target_are_checked() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let insert =
        "INSERT INTO a SELECT n FROM t /*+ OPTIONS('source.monitor-interval' = '50 ms') */";
    let interval = "SET 'execution.checkpointing.interval' = '100 ms';";
    let first = format!(
        "CREATE TABLE t (n INT); CREATE TABLE a (n INT); CREATE TABLE b (n BIGINT);
         {interval} SET 'pipeline.name' = 'j'; {insert};"
    );
    let has_rows = async |table: &str, count: &str| {
        let query = format!("SELECT COUNT(*) FROM {table}");
        let look = async || (cluster.sql(&query).await == [count]).then_some(());
        eventually("the job has written", look).await;
    };
    let created = [("a", "created"), ("b", "created"), ("j", "created"), ("t", "created")];
    change(&cluster, &first, &[], &created).await;
    cluster.sql("INSERT INTO t VALUES (1)").await;
    has_rows("a", "1").await;

    let wider = first.replace("(n INT)", "(n BIGINT)");
    write_project(&cluster, "p", &[("a.sql", &wider)]);
    let other = format!("{interval} {insert} WHERE n < 0");
    std::fs::write(cluster.path("other.sql"), other).unwrap();
    cluster.output(&["submit", "other.sql", "--name", "other"]).await;
    let running = "SELECT name FROM rainstorm.jobs WHERE name = 'other' AND state = 'running'";
    eventually("the other job runs", async || cluster.sql(running).await.pop()).await;
    refuses(&cluster, &["plan", "p"], "job other writes table 'a'").await;
    let without = first.replace("CREATE TABLE a (n INT);", "").replace("INTO a", "INTO b");
    write_project(&cluster, "p", &[("a.sql", &without)]);
    refuses(&cluster, &["plan", "p"], "job other writes table 'a'").await;
    cluster.sql("STOP JOB 'other'").await;
    change(&cluster, &wider, &[], &[("a", "altered"), ("j", "state-kept"), ("t", "altered")]).await;
    cluster.sql("INSERT INTO t VALUES (5000000000)").await;
    has_rows("a", "2").await;

    let moved = wider.replace("INTO a", "INTO b") + "CREATE UNIQUE INDEX by_n ON a (n);";
    change(&cluster, &moved, &["--allow-loss", "j"], &[("by_n", "created"), ("j", "rebuilt")])
        .await;
    has_rows("b", "2").await;
    assert_eq!(cluster.sql("SELECT n FROM a ORDER BY n").await, ["1", "5000000000"]);
}

#[tokio::test]
async fn no_job_continues_in_the_former_directory_of_a_rewritten_table() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let job = "SET 'execution.checkpointing.interval' = '100 ms'; SET 'pipeline.name' = 'j';
        INSERT INTO a SELECT CAST(n AS INT) FROM t /*+ OPTIONS('source.monitor-interval' = '50 ms') */;";
    let project = |input: &str, target: &str| {
        format!("CREATE TABLE t (n {input}); CREATE TABLE a (n {target}); {job}")
    };
    let has_rows = async |count: &str| {
        let look = async || (cluster.sql("SELECT COUNT(*) FROM a").await == [count]).then_some(());
        eventually("the job has written", look).await;
    };
    let created = [("a", "created"), ("j", "created"), ("t", "created")];
    change(&cluster, &project("INT", "INT"), &[], &created).await;
    cluster.sql("INSERT INTO t VALUES (1)").await;
    has_rows("1").await;
    for (table, target, count) in [("t", "INT", "2"), ("a", "DOUBLE", "3")] {
        let text = project("DOUBLE", target);
        write_project(&cluster, "p", &[("a.sql", &text)]);
        refuses(&cluster, &["apply", "p", "--allow-loss", table], "--allow-loss j").await;
        let mut expected = [("j", "rebuilt"), (table, "altered")];
        expected.sort_unstable();
        change(&cluster, &text, &["--allow-loss", table, "--allow-loss", "j"], &expected).await;
        has_rows(count).await;
    }

    let savepoint = cluster.output(&["savepoint", "j"]).await;
    cluster.sql("STOP JOB 'j'").await;
    cluster.sql("ALTER TABLE a ALTER COLUMN n TYPE INT USING CAST(n AS INT)").await;
    std::fs::write(cluster.path("j.sql"), job).unwrap();
    refuses(&cluster, &["submit", "j.sql", "--restore"], "table 'a' has been rewritten").await;
    cluster.sql("ALTER TABLE a RENAME TO b").await;
    refuses(&cluster, &["submit", "j.sql", "--restore"], "table 'a' has been rewritten").await;

    cluster.sql("ALTER TABLE b RENAME TO a").await;
    cluster.sql("ALTER TABLE t ALTER COLUMN n TYPE INT USING CAST(n AS INT)").await;
    std::fs::write(cluster.path("k.sql"), job.replace("'j'", "'k'")).unwrap();
    let from_savepoint = ["submit", "k.sql", "--from", savepoint.trim()];
    refuses(&cluster, &from_savepoint, "table 't' has been rewritten").await;
    cluster.sql("DROP TABLE t; CREATE TABLE t (n DOUBLE); INSERT INTO t VALUES (2)").await;
    cluster.output(&from_savepoint).await;
    has_rows("4").await;
    let has_warned = async || {
        let log = cluster.output(&["logs", "--job", "k"]).await;
        log.contains("it has been rewritten or created again").then_some(())
    };
    eventually("the job has warned that it reads the table anew", has_warned).await;
}

#[tokio::test]
async fn types_indexes_sinks_and_grants_follow_their_declarations() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let first = "SET 'table.sql-dialect' = 'postgres';
        GRANT SELECT ON s.names TO analysts;
        CREATE SINK s.out FROM s.names WITH ('connector' = 'filesystem', 'path' = 'sdfs:///out', 'format' = 'debezium-json');
        CREATE UNIQUE INDEX by_name ON s.names (name);
        CREATE MATERIALIZED VIEW s.names AS SELECT id, name FROM s.people;
        CREATE TABLE s.people (id serial PRIMARY KEY, name varchar(9) NOT NULL UNIQUE, mood s.mood, CHECK (id > 0));
        CREATE TABLE db (a int) WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://127.0.0.1:1/db', 'username' = 'u',
          'table-name' = 'a', 'password' = 'hunter2');
        CREATE TYPE s.mood AS ENUM ('sad', 'glad'); CREATE SCHEMA s; CREATE ROLE analysts;";
    write_project(&cluster, "p", &[("a.sql", first)]);
    cluster.output(&["apply", "p"]).await;
    let second = first
        .replace("'sad',", "'sad', 'calm',")
        .replace("CHECK (id > 0)", "age int NOT NULL DEFAULT 1, CHECK (id > 1)")
        .replace("hunter2", "hunter3")
        .replace("GRANT SELECT ON s.names", "GRANT SELECT ON s.people");
    write_project(&cluster, "p", &[("a.sql", &second)]);
    let plan = cluster.run(["plan", "p"]).await.stdout;
    assert!(plan.contains("'password'") && !plan.contains("hunter"), "{plan}");
    let expected = [
        ("SELECT ON s.names TO analysts", "dropped"),
        ("SELECT ON s.people TO analysts", "created"),
        ("db", "altered"),
        ("s.mood", "altered"),
        ("s.people", "altered"),
    ];
    change(&cluster, &second, &[], &expected).await;
    let third =
        second.replace("id, name FROM", "id, age FROM").replace("names (name)", "names (id)");
    let expected = [("s.by_name", "rebuilt"), ("s.names", "rebuilt"), ("s.out", "rebuilt")];
    change(&cluster, &third, &["--allow-loss", "s.out"], &expected).await;
    write_project(&cluster, "p", &[("a.sql", "")]);
    cluster
        .output(&[
            "apply",
            "p",
            "--allow-loss=s.out",
            "--allow-loss=s.names",
            "--allow-loss=s.people",
        ])
        .await;
    assert_eq!(cluster.sql("SHOW SCHEMAS").await.len(), 1);
}

#[tokio::test]
async fn a_sink_that_only_appends_continues_only_if_no_row_can_change() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let first = "CREATE TABLE t (n INT) APPEND ONLY; CREATE MATERIALIZED VIEW v AS SELECT n + 1 AS n FROM t;
        CREATE SINK k FROM v WITH ('connector' = 'filesystem', 'path' = 'sdfs:///out', 'format' = 'csv');";
    change(&cluster, first, &[], &[("k", "created"), ("t", "created"), ("v", "created")]).await;
    cluster.sql("INSERT INTO t VALUES (10); FLUSH").await;
    refuses(&cluster, &["plan", "p", "--keep-state", "w"], "no materialized view 'w'").await;
    change(
        &cluster,
        &first.replace("n + 1", "n + 2"),
        &["--keep-state", "v"],
        &[("v", "state-kept")],
    )
    .await;
    assert_eq!(
        cluster.sql("INSERT INTO t VALUES (20); FLUSH; SELECT n FROM v ORDER BY n").await,
        ["11", "22"]
    );
    write_project(&cluster, "p", &[("a.sql", &first.replace("n + 1", "n + 3"))]);
    refuses(&cluster, &["apply", "p"], "--allow-loss k").await;
}

#[tokio::test]
async fn a_table_keeps_its_old_rule_if_a_row_violates_the_new_one() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let project = |constraints: &str, index: &str| {
        format!("CREATE TABLE Rules (Aa INT NOT NULL, Bb INT, Cc INT{constraints}); {index}")
    };
    let index = "CREATE UNIQUE INDEX Once ON rules (aa);";
    let old = ", CONSTRAINT positive CHECK (bb > 0), UNIQUE (cc)";
    change(&cluster, &project(old, index), &[], &[("Once", "created"), ("Rules", "created")]).await;
    cluster.sql("INSERT INTO rules VALUES (1, 1, 1), (2, 1, 2)").await;
    let other = "CREATE UNIQUE INDEX other ON rules (bb); -- Two rows violate it.";
    let edits = [
        (project(&old.replace("> 0", "> 1"), index), "violates check"),
        (
            project(&old.replace("positive CHECK (bb > 0", "large CHECK (bb > 1"), index),
            "violates check",
        ),
        (project(&old.replace("(cc)", "(bb)"), index), "several rows"),
        (project(old, &index.replace("(aa)", "(bb)")), "several rows"),
        (project("", other), "several rows"),
        (
            project(&old.replace("> 0", "< 9"), &(index.replace("UNIQUE", "") + other)),
            "several rows",
        ),
        (
            project(&format!("{old}, CHECK (aa > 1)"), index).replace("NOT NULL", ""),
            "violates check",
        ),
    ];
    for (text, cause) in edits {
        write_project(&cluster, "p", &[("a.sql", &text)]);
        refuses(&cluster, &["apply", "p"], cause).await;
        for (row, rule) in [
            ("1, 9, 9", "'Once'"),
            ("9, 0, 9", "'positive'"),
            ("9, 9, 1", "duplicate"),
            ("NULL, 9, 9", "NULL"),
        ] {
            let insert = format!("INSERT INTO rules VALUES ({row})");
            refuses(&cluster, &["sql", "-c", &insert], rule).await;
        }
    }

    let view = "CREATE MATERIALIZED VIEW v AS SELECT * FROM rules;";
    let wider = index.replace("(aa)", "(aa, bb) INCLUDE (cc)") + view;
    let expected = [("Once", "rebuilt"), ("Rules", "altered"), ("v", "created")];
    change(&cluster, &project(&old.replace("> 0", "> -1"), &wider), &[], &expected).await;
    cluster.sql("INSERT INTO rules VALUES (1, 0, 3)").await;
    refuses(&cluster, &["sql", "-c", "INSERT INTO rules VALUES (1, 0, 4)"], "'Once'").await;

    let expected = [("Once", "dropped"), ("Rules", "altered"), ("v", "state-kept")];
    let narrow = format!("CREATE TABLE Rules (Aa INT NOT NULL); {view}");
    change(&cluster, &narrow, &["--allow-loss", "rules"], &expected).await;
    assert_eq!(cluster.sql("SELECT * FROM v ORDER BY aa").await, ["1", "1", "2"]);
}

#[tokio::test]
async fn a_longer_string_type_loses_nothing() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let project = |declared: &str| {
        format!("SET 'table.sql-dialect' = 'postgres'; CREATE TABLE t (s {declared});")
    };
    change(&cluster, &project("varchar(3)"), &[], &[("t", "created")]).await;
    change(&cluster, &project("varchar(9)"), &[], &[("t", "altered")]).await;
    change(&cluster, &project("text"), &[], &[("t", "altered")]).await;
    write_project(&cluster, "p", &[("a.sql", &project("varchar(3)"))]);
    refuses(&cluster, &["apply", "p"], "--allow-loss t").await;
}

#[tokio::test]
async fn a_new_table_has_its_unique_index_before_views_are_built() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    cluster.sql("CREATE TABLE zeros (n INT); INSERT INTO zeros VALUES (0)").await;
    let text = "CREATE TABLE t (a INT); CREATE UNIQUE INDEX u ON t (a);
        CREATE MATERIALIZED VIEW v AS SELECT 1 / n AS x FROM zeros;";
    write_project(&cluster, "p", &[("a.sql", text)]);
    refuses(&cluster, &["apply", "p"], "division by zero").await;
    refuses(&cluster, &["sql", "-c", "INSERT INTO t VALUES (1), (1)"], "'u'").await;
}

#[tokio::test]
async fn a_removed_rule_does_not_hold_up_a_new_type() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let first =
        "CREATE TABLE t (a DECIMAL(5, 2) UNIQUE CHECK (a > 1)); CREATE UNIQUE INDEX u ON t (a);";
    change(&cluster, first, &[], &[("t", "created"), ("u", "created")]).await;
    cluster.sql("INSERT INTO t VALUES (1.1), (1.2)").await;
    let expected = [("t", "altered"), ("u", "dropped")];
    change(&cluster, "CREATE TABLE t (a INT);", &["--allow-loss", "t"], &expected).await;
    assert_eq!(cluster.sql("SELECT a FROM t").await, ["1", "1"]);
}
