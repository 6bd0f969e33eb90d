//! SUBSCRIBE.

use rainstorm_testing::{Cluster, TIMEOUT};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout};

use super::FRESH;
use crate::{Ran, program};

pub(super) struct Subscriber {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    checkpoint: u64,
}

impl Subscriber {
    pub(super) async fn start(cluster: &Cluster, view: &str, header: &str) -> Self {
        Self::run(cluster, &format!("SUBSCRIBE {view}"), header).await
    }

    async fn run(cluster: &Cluster, script: &str, header: &str) -> Self {
        let mut child = cluster.spawn(["sql", "--format", "csv", "-c", script]);
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut subscriber = Self { child, lines, checkpoint: 0 };
        assert_eq!(subscriber.line().await, header);
        subscriber
    }

    async fn line(&mut self) -> String {
        tokio::time::timeout(TIMEOUT, self.lines.next_line()).await.unwrap().unwrap().unwrap()
    }

    /// Expects the changes of one checkpoint, which is later than the last.
    pub(super) async fn receives(&mut self, changes: &[(&str, &str)]) {
        let last = self.checkpoint;
        for (index, change) in changes.iter().enumerate() {
            let line = self.line().await;
            let fields: Vec<_> = line.splitn(3, ',').collect();
            assert_eq!((fields[0], fields[2]), *change);
            let number = fields[1].parse().unwrap();
            assert!(number > last && (index == 0 || number == self.checkpoint), "{line}");
            self.checkpoint = number;
        }
    }
}

#[tokio::test]
async fn a_subscriber_gets_the_rows_and_then_each_change() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "SET 'parallelism.default' = '1';
         CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, k STRING); CREATE TABLE log (line STRING);
         INSERT INTO t VALUES (1, 'a'), (2, 'a'), (3, NULL); INSERT INTO log VALUES ('one');
         CREATE MATERIALIZED VIEW keyed {FRESH} AS SELECT k, COUNT(*) AS n FROM t GROUP BY k;
         CREATE MATERIALIZED VIEW keyless {FRESH} AS SELECT k FROM t WHERE id = 3;
         CREATE MATERIALIZED VIEW appended {FRESH} AS SELECT line FROM log"
    );
    cluster.sql(&definitions).await;
    let mut keyed = Subscriber::start(&cluster, "keyed", "op,checkpoint,k,n").await;
    let mut keyless = Subscriber::start(&cluster, "keyless", "op,checkpoint,k").await;
    let mut appended = Subscriber::start(&cluster, "TO appended", "op,checkpoint,line").await;
    keyed.receives(&[("+I", ",1"), ("+I", "a,2")]).await;
    keyless.receives(&[("+I", "")]).await;
    appended.receives(&[("+I", "one")]).await;

    cluster.sql("INSERT INTO t VALUES (3, 'a'); INSERT INTO log VALUES ('two')").await;
    keyed.receives(&[("-D", ",1"), ("-U", "a,2"), ("+U", "a,3")]).await;
    keyless.receives(&[("-D", ""), ("+I", "a")]).await;
    appended.receives(&[("+I", "two")]).await;

    cluster.sql("REFRESH MATERIALIZED VIEW appended; INSERT INTO log VALUES ('three')").await;
    appended.receives(&[("+I", "three")]).await;

    cluster.sql("DROP MATERIALIZED VIEW keyed").await;
    let ran = Ran::from(keyed.child.wait_with_output().await.unwrap());
    assert!(ran.stderr.contains("it has been dropped"), "{}", ran.stderr);
}

#[tokio::test]
async fn a_subscriber_waits_for_no_freshness_and_starts_with_the_writes_of_its_session() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = "CREATE TABLE t (n INT);
        CREATE MATERIALIZED VIEW v FRESHNESS = INTERVAL '1' HOUR AS SELECT SUM(n) AS total FROM t";
    cluster.sql(definitions).await;
    let script = "INSERT INTO t VALUES (1); SUBSCRIBE v";
    let mut subscriber = Subscriber::run(&cluster, script, "op,checkpoint,total").await;
    subscriber.receives(&[("+I", "1")]).await;
    cluster.sql("INSERT INTO t VALUES (2), (3)").await;
    subscriber.receives(&[("-U", "1"), ("+U", "6")]).await;
}

#[tokio::test]
async fn a_subscriber_of_a_table_chooses_columns_and_rows() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, n INT, note STRING);
        INSERT INTO t VALUES (1, 1, 'a'), (2, 20, 'b')";
    cluster.sql(definitions).await;
    let mut large = Subscriber::start(&cluster, "t (id, n) WHERE n > 9", "op,timestamp,id,n").await;
    large.receives(&[("+I", "2,20")]).await;
    let progress = "t (note) WHERE id = 1 WITH (SNAPSHOT = false, PROGRESS)";
    let mut first = Subscriber::start(&cluster, progress, "op,timestamp,note").await;
    first.receives(&[("progress", "")]).await;

    cluster.sql("UPDATE t SET note = 'c' WHERE id = 2; UPDATE t SET n = 10 WHERE id = 1").await;
    large.receives(&[("+I", "1,10")]).await;
    cluster.sql("UPDATE t SET n = 2 WHERE id = 2; DELETE FROM t WHERE id = 1").await;
    large.receives(&[("-D", "2,20")]).await;
    let mut line = first.line().await;
    while line.starts_with("progress") {
        line = first.line().await;
    }
    let at = line.strip_prefix("-D,").and_then(|it| it.strip_suffix(",a")).expect(&line);
    let next = first.line().await;
    let complete = next.strip_prefix("progress,").expect(&next).trim_end_matches(',');
    assert!(complete.parse::<u64>().unwrap() >= at.parse().unwrap(), "{next}");
}

#[tokio::test]
async fn as_of_reads_the_history_and_no_further() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, n INT);
        ALTER TABLE t SET HISTORY = INTERVAL '1' HOUR; INSERT INTO t VALUES (1, 1)";
    cluster.sql(definitions).await;
    let mut first = Subscriber::start(&cluster, "t", "op,timestamp,id,n").await;
    first.receives(&[("+I", "1,1")]).await;
    let at = first.checkpoint;
    cluster.sql("UPDATE t SET n = 2; DELETE FROM t").await;

    let one = format!("t WHERE id = 1 WITH (SNAPSHOT) AS OF {at}");
    let mut one = Subscriber::start(&cluster, &one, "op,timestamp,id,n").await;
    one.receives(&[("+I", "1,1")]).await;
    let resumed = format!("t AS OF {at}");
    let mut resumed = Subscriber::start(&cluster, &resumed, "op,timestamp,id,n").await;
    resumed.receives(&[("-U", "1,1"), ("+U", "1,2")]).await;
    let updated = resumed.checkpoint;
    resumed.receives(&[("-D", "1,2")]).await;
    for (at, rows) in [(at, "1"), (updated, "2"), (resumed.checkpoint, "")] {
        let query = format!("SELECT n FROM t AS OF {at}");
        assert_eq!(cluster.sql(&query).await.concat(), rows);
    }
    for statement in ["SELECT n FROM t AS OF 1000", "SUBSCRIBE t AS OF 1000"] {
        cluster.refuses(statement, "is beyond the history of 't'").await;
    }
}

#[tokio::test]
async fn a_wrong_delete_is_undone_from_the_history() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let tables = [("keyed", "PRIMARY KEY"), ("plain", "")].map(|(table, key)| {
        format!(
            "CREATE TABLE {table} (id INT {key}, n INT);
            ALTER TABLE {table} SET HISTORY = INTERVAL '1' HOUR;
            INSERT INTO {table} VALUES (1, 1), (2, 2), (3, 3);"
        )
    });
    cluster.sql(&tables.concat()).await;
    let at = cluster.sql("SHOW HISTORY plain").await[0].split(',').nth(2).unwrap().to_owned();
    let wrong = "DELETE FROM keyed WHERE id > 1; DELETE FROM plain; UPDATE keyed SET n = 9";
    let repairs = format!(
        "{wrong}; INSERT INTO keyed SELECT * FROM keyed AS OF {at} ON CONFLICT DO NOTHING;
        CREATE TABLE saved AS SELECT * FROM plain WHERE id > 1 AS OF {at};
        INSERT INTO plain (id, n) (SELECT * FROM plain AS OF {at});
        COPY (SELECT * FROM keyed WHERE id = 1 AS OF {at}) TO 'sdfs:///one.csv';
        COPY keyed AS OF {at} TO 'sdfs:///all.csv'"
    );
    cluster.sql(&repairs).await;
    for (relation, rows) in [
        ("keyed", "1,9 2,2 3,3"),
        ("saved", "2,2 3,3"),
        ("plain", "1,1 2,2 3,3"),
        ("'sdfs:///one.csv'", "1,1"),
        ("'sdfs:///all.csv'", "1,1 2,2 3,3"),
    ] {
        assert_eq!(cluster.sql(&format!("SELECT * FROM {relation}")).await.join(" "), rows);
    }
    let outside = "CREATE TABLE hole (n INT) WITH ('connector' = 'blackhole')";
    for (statement, reason) in [
        (format!("{outside}; INSERT INTO hole SELECT n FROM plain AS OF {at}"), "writing 'hole'"),
        (format!("INSERT INTO plain SELECT * FROM 'sdfs:///all.csv' AS OF {at}"), "no history"),
        (format!("INSERT INTO plain SELECT * FROM (SELECT * FROM plain AS OF {at})"), "expected"),
        ("CREATE TABLE early AS SELECT * FROM plain AS OF 1000".to_owned(), "beyond the history"),
        ("SELECT * FROM early".to_owned(), "early"),
    ] {
        cluster.refuses(&statement, reason).await;
    }
}
