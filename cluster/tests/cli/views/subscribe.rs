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
