//! `rainstorm backup` and `restore`: under load, with kills, and with tables outside SDFS.

use std::fs;

use object_store::ObjectStoreExt as _;
use rainstorm_testing::{Cluster, eventually};
use tokio::process::Child;

use crate::{Ran, program, run};

const PADDED: &str = "SELECT n, SHA256(CAST(n AS STRING)) AS padding FROM numbers";
const GROUPS: &str = "SELECT COUNT(*) AS c, MAX(padding) AS m, SUM(n) AS s FROM t GROUP BY n % 7";

/// Defines the table of the numbers from 1 to `last`.
fn numbers(last: u64, per_second: u64) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
           'rows-per-second' = '{per_second}', 'fields.n.kind' = 'sequence',
           'fields.n.start' = '1', 'fields.n.end' = '{last}');"
    )
}

/// Waits until a query returns a row, and returns that.
async fn value(cluster: &Cluster, query: &str) -> String {
    let look = async || cluster.attempt(query).await.stdout.lines().nth(1).map(str::to_owned);
    eventually(query, look).await
}

/// Waits until a table has more rows than it has now, and more than `least`. Returns their number.
async fn grows(cluster: &Cluster, table: &str, least: u64) -> u64 {
    let query = format!("SELECT COUNT(*) FROM {table}");
    let count = async || value(cluster, &query).await.parse::<u64>().unwrap();
    let least = least.max(count().await);
    eventually(table, async || Some(count().await).filter(|now| *now > least)).await
}

fn sorted(ran: &Ran) -> Vec<&str> {
    let mut lines: Vec<_> = ran.stdout.lines().collect();
    lines.sort_unstable();
    lines
}

/// Stops the job that writes the first relation. Then waits until each relation has the rows that
/// its query gives in an uninterrupted run over as many numbers.
async fn check_rows(cluster: &Cluster, job: &str, relations: &[(&str, &str)]) {
    cluster.succeeds(&format!("cancel {job} --master {}", cluster.masters())).await;
    let last = value(cluster, &format!("SELECT MAX(n) FROM {}", relations[0].0)).await;
    let numbers = numbers(last.parse().unwrap(), 1_000_000);
    for (relation, query) in relations {
        let mode = "SET 'execution.runtime-mode' = 'batch'";
        let script = format!("{mode}; {numbers} CREATE VIEW t AS {PADDED}; {query}");
        fs::write(cluster.path("whole.sql"), script).unwrap();
        let expected = cluster.run_line("run whole.sql --format csv --data whole").await;
        assert_eq!(expected.code, Some(0), "{}", expected.stderr);
        let all = format!("SELECT * FROM {relation}");
        let is_equal = async || sorted(&cluster.attempt(&all).await) == sorted(&expected);
        eventually(&all, async || is_equal().await.then_some(())).await;
    }
}

async fn submit(cluster: &Cluster, name: &str, text: &str, flags: &str) {
    let script = format!("SET 'execution.checkpointing.interval' = '200 ms'; {text}");
    fs::write(cluster.path(&format!("{name}.sql")), script).unwrap();
    let master = cluster.masters();
    cluster.succeeds(&format!("submit {name}.sql --parallelism 1 --master {master}{flags}")).await;
}

/// Starts a backup that has many chunks to copy, and returns once it has stored the first.
async fn copying(cluster: &Cluster, directory: &str) -> Child {
    let mut backup = cluster.spawn(["backup", directory]);
    while !cluster.path(directory).join("chunks").exists() {
        assert!(backup.try_wait().unwrap().is_none(), "the backup has ended");
        tokio::task::yield_now().await;
    }
    backup
}

#[tokio::test]
async fn jobs_and_views_continue_exactly_once_from_a_backup_during_which_the_leader_was_killed() {
    let mut old = Cluster::of_three(program).await;
    old.start_with("w", &["--slots", "4"]).await;
    for number in 0..100_u8 {
        let path = format!("files/{number}").into();
        old.store().put(&path, vec![number; 40_000].into()).await.unwrap();
    }
    let definitions = format!(
        "{} CREATE TABLE t (n BIGINT, padding STRING);
         CREATE TABLE outside (n BIGINT)
           WITH ('connector' = 'filesystem', 'path' = 'out', 'format' = 'csv');
         CREATE MATERIALIZED VIEW groups FRESHNESS = INTERVAL '0.2' SECOND AS {GROUPS}",
        numbers(1_000_000_000, 1000)
    );
    assert_eq!(old.attempt(&definitions).await.code, Some(0));
    let export = "INSERT INTO outside SELECT n FROM numbers";
    submit(&old, "fill", &format!("INSERT INTO t {PADDED}"), "").await;
    submit(&old, "export", export, "").await;
    old.shows("SELECT SUM(c) > 1000 FROM groups", &["true"]).await;

    let mut killed = copying(&old, "killed").await;
    killed.kill().await.unwrap();
    if !old.path("killed/backups/1.json").exists() {
        old.fails("restore killed --data never", "killed has no complete backup").await;
    }
    let leader = old.settle(&["a", "b", "c"]).await;
    let backup = copying(&old, "saved").await;
    old.kill(&leader).await;
    let backup = Ran::from(backup.wait_with_output().await.unwrap());
    assert!(backup.stdout.starts_with("saved backup 1: "), "{}", backup.stderr);
    assert!(backup.stderr.contains("not in the backup: table outside: file:"), "{}", backup.stderr);
    assert_eq!(old.succeeds("backup verify saved").await, "backup 1 is intact\n");
    // The original cluster publishes rows that the backup does not know.
    let (filled, exported) = (grows(&old, "t", 0).await, grows(&old, "outside", 0).await);
    for name in old.running.keys().cloned().collect::<Vec<_>>() {
        old.kill(&name).await;
    }

    let (mut new, saved) = (Cluster::new(program), old.path("saved").display().to_string());
    let restored = new.run_line(&format!("restore {saved} --data m")).await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    let stopped: Vec<_> = restored.stderr.lines().filter(|it| it.starts_with("note: ")).collect();
    assert!(matches!(stopped[..], [it] if it.contains("job export is stopped")), "{stopped:?}");
    new.fails(&format!("restore {saved} --data m"), "data directory m is not empty").await;
    new.start("m").await;
    new.start_with("w", &["--slots", "4"]).await;
    grows(&new, "t", filled).await;
    check_rows(&new, "fill", &[("t", "SELECT * FROM t"), ("groups", GROUPS)]).await;
    new.shows("SELECT state FROM rainstorm.jobs WHERE name = 'export'", &["cancelled"]).await;
    submit(&new, "export", export, " --restore").await;
    grows(&new, "outside", exported).await;
    check_rows(&new, "export", &[("outside", "SELECT n FROM t")]).await;
    // The view has continued, and was not built again.
    new.shows("SELECT RIGHT(job_id, 2) FROM rainstorm.materialized_views", &["-1"]).await;
    new.succeeds("fs fsck --data m").await;
}

#[tokio::test]
async fn an_embedded_cluster_is_backed_up_and_a_failed_restore_leaves_no_cluster() {
    let here = Cluster::new(program);
    let sql = async |data: &str, text: &str| {
        run(here.here(), &["sql", "--format", "csv", "--data", data, "-c", text]).await
    };
    here.fails("backup saved", "is not a data directory").await;
    sql("old", "CREATE TABLE t (n INT); INSERT INTO t VALUES (1)").await;
    here.fails("backup sdfs:///saved --data old", "expected a local directory or s3://").await;
    here.succeeds("backup saved --data old").await;
    sql("old", "INSERT INTO t VALUES (2)").await;
    here.succeeds("backup saved --data old").await;
    for (flags, data, sum) in [("", "newest", "3"), (" --backup 1", "first", "1")] {
        here.succeeds(&format!("restore saved --data {data}{flags}")).await;
        let ran = sql(data, "SELECT SUM(n) AS s FROM t").await;
        assert_eq!((ran.stdout, ran.stderr.contains("WARN")), (format!("s\n{sum}\n"), false));
    }
    assert!(here.succeeds("backup prune saved --keep 1").await.starts_with("deleted 1 backup "));
    let listed = here.succeeds("backup list saved --format csv").await;
    assert!(listed.lines().map(|row| row.split(',').next().unwrap()).eq(["backup", "2"]));
    here.fails("restore saved --backup 1 --data new", "saved has no backup 1").await;

    fs::remove_dir_all(here.path("saved/chunks")).unwrap();
    here.fails("backup verify saved", "backup 2 cannot be restored").await;
    here.fails("restore saved --data new", "it is missing").await;
    assert!(!here.path("new").exists());
    fs::create_dir(here.path("new")).unwrap();
    here.fails("restore saved --data new", "it is missing").await;
    assert_eq!(sql("new", "SELECT 1").await.code, Some(1));
    here.succeeds("backup saved --data old").await;
    here.succeeds("restore saved --data new").await;

    let mixed = here.run_line("backup saved --data new").await.stderr;
    assert!(mixed.contains("the previous backup in saved is of another cluster"), "{mixed}");
    here.fails("backup prune old/sdfs --keep 1", "old/sdfs has no complete backup").await;
}
