//! Recovery of masters whose disks are new, corrupt, wiped or lost.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use object_store::{Error, ObjectStoreExt as _};
use rainstorm_cluster::fs::{FsError, FsErrorKind};
use rainstorm_testing::{Cluster, eventually};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::{program, run, serving};

/// Flips a bit in the first frame of a file.
fn flip_bit(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    bytes[58] ^= 1;
    fs::write(path, bytes).unwrap();
}

/// Damages the log or the snapshot of a master.
fn damage(cluster: &Cluster, name: &str, prefix: &str) {
    let mut files = fs::read_dir(cluster.path(name).join("sdfs/records")).unwrap().flatten();
    flip_bit(
        &files.find(|file| file.file_name().to_string_lossy().starts_with(prefix)).unwrap().path(),
    );
}

fn identity(cluster: &Cluster, name: &str, field: &str) -> String {
    let identity = fs::read(cluster.path(name).join("identity")).unwrap();
    serde_json::from_slice::<serde_json::Value>(&identity).unwrap()[field]
        .as_str()
        .unwrap()
        .to_owned()
}

#[tokio::test]
async fn init_begins_a_cluster_once_and_foreign_directories_do_not_join_it() {
    let mut cluster = Cluster::new(program);
    let printed = cluster.succeeds("init --data a").await;
    cluster.fails("init --data a", &format!("already belongs to {}", printed.trim())).await;
    cluster.start("a").await;
    assert_eq!(printed, format!("cluster {}\n", identity(&cluster, "a", "cluster_id")));
    assert!(cluster.succeeds("ring --format csv --data a").await.contains("\na,active,"));

    let join = format!("master --listen 127.0.0.1:0 --join {}", cluster.masters());
    cluster.succeeds("init --data other").await;
    cluster.fails(&format!("{join} --data other"), "cluster").await;
    cluster.succeeds("fs put - /empty --data files").await;
    cluster.fails(&format!("{join} --data files"), "has files of its own").await;
}

#[tokio::test]
async fn a_master_whose_log_is_damaged_or_gone_takes_that_of_the_others_as_a_new_node() {
    let mut cluster = Cluster::of_three(program).await;
    cluster.put("small", 1).await;
    cluster.put("large", 20_000).await;
    for (name, damaged) in [("b", Some("log-")), ("c", Some("snapshot-")), ("a", None)] {
        let before = identity(&cluster, name, "node_id");
        cluster.kill(name).await;
        match damaged {
            Some(prefix) => damage(&cluster, name, prefix),
            None => fs::remove_dir_all(cluster.path(name).join("sdfs")).unwrap(),
        }
        cluster.start(name).await;
        assert!(cluster.said(name).contains("is damaged"), "{}", cluster.said(name));
        assert_ne!(identity(&cluster, name, "node_id"), before);
        eventually("it meets the others", async || {
            let ran = cluster.run_line(&format!("members --format json --data {name}")).await;
            ran.stdout.lines().nth(2).map(drop)
        })
        .await;
        cluster.settle(&["a", "b", "c"]).await;
        cluster.check(name, "small", 1).await;
        cluster.check(name, "large", 20_000).await;
    }
}

#[tokio::test]
async fn a_wiped_master_makes_no_majority_with_one_that_has_missed_a_write() {
    let mut cluster = Cluster::of_three(program).await;
    cluster.kill("c").await;
    cluster.put("missed", 1).await;
    cluster.kill("a").await;
    cluster.kill("b").await;
    cluster.start("c").await;
    let store = cluster.store();
    fs::remove_dir_all(cluster.path("b")).unwrap();
    cluster.start("b").await;

    let error = store.head(&"missed".into()).await.unwrap_err();
    let Error::Generic { source, .. } = &error else { panic!("{error}") };
    assert_eq!(source.downcast_ref().map(FsError::kind), Some(FsErrorKind::Unavailable));
    assert!(error.to_string().contains("no majority of the 3 masters; missing: "), "{error}");

    cluster.start("a").await;
    eventually("b is added", async || {
        (cluster.run_line("masters add b --data c").await.code == Some(0)).then_some(())
    })
    .await;
    cluster.settle(&["a", "b", "c"]).await;
    cluster.check("b", "missed", 1).await;
    cluster.fails("masters add d --data c", "no master d is running").await;
}

#[tokio::test]
async fn a_survivor_is_recovered_and_masters_that_were_given_up_do_not_outvote_it() {
    let mut cluster = Cluster::of_three(program).await;
    cluster.put("before", 1).await;
    cluster.check("c", "before", 1).await;
    cluster.fails("masters recover --force --data c", "is in use").await;
    cluster.kill("c").await;
    cluster.put("lost", 1).await;
    cluster.kill("a").await;
    cluster.kill("b").await;
    cluster.fails("fs ls --data c", "cannot be read offline").await;
    assert!(cluster.succeeds("logs --data c").await.contains("node starts"));
    cluster.fails("masters recover --data c", "has the log up to term").await;
    cluster.succeeds("masters recover --force --data c").await;
    cluster.start("c").await;
    assert!(cluster.said("c").contains("were recovered"), "{}", cluster.said("c"));
    cluster.put("after", 1).await;

    cluster.start("a").await;
    cluster.start("b").await;
    for name in ["a", "b"] {
        eventually("it stops", async || cluster.said(name).find("without this one")).await;
        cluster.kill(name).await;
        cluster.start(name).await;
    }
    cluster.settle(&["a", "b", "c"]).await;
    cluster.check("a", "before", 1).await;
    cluster.check("b", "after", 1).await;
    cluster.fails("fs cat /lost --data a", "does not exist").await;
}

#[tokio::test]
async fn a_backup_is_restored_into_a_new_directory_or_over_a_damaged_log() {
    let mut cluster = Cluster::new(program);
    cluster.start("a").await;
    cluster.put("small", 1).await;
    cluster.put("large", 20_000).await;
    cluster.put("catalog/_secrets/large", 2000).await;
    assert!(
        cluster.succeeds("masters backup saved --data a").await.contains("of which 1 need chunks")
    );
    cluster.fails("masters backup saved --data a", "already exists").await;
    cluster.put("later", 1).await;
    cluster.kill("a").await;

    cluster.fails("masters restore saved --data a", "has an intact log").await;
    damage(&cluster, "a", "log-");
    cluster.fails("master --listen 127.0.0.1:0 --data a", "has lost its log").await;
    cluster.succeeds("masters restore saved --data a").await;
    cluster.start("a").await;
    cluster.check("a", "large", 20_000).await;
    cluster.fails("fs cat /later --data a", "does not exist").await;

    cluster.succeeds("masters restore saved --data new").await;
    assert_eq!(cluster.succeeds("fs cat /small --data new").await, "small");
    let secret = cluster.succeeds("fs cat /catalog/_secrets/large --data new").await;
    assert_eq!(secret, "catalog/_secrets/large".repeat(2000));
    assert_eq!(identity(&cluster, "new", "cluster_id"), identity(&cluster, "a", "cluster_id"));
    cluster.succeeds("init --data other").await;
    cluster.fails("masters restore saved --data other", "belongs to a different cluster").await;
    flip_bit(&cluster.path("saved"));
    cluster.fails("masters restore saved --data newer", "saved is damaged").await;
}

#[tokio::test]
async fn a_copy_of_a_voter_does_not_vote_until_somebody_says_that_it_is_the_newest() {
    let mut cluster = Cluster::of_three(program).await;
    eventually("names are kept", async || {
        fs::read_to_string(cluster.path("a/sdfs/voters")).ok()?.lines().nth(2).map(drop)
    })
    .await;
    for name in ["a", "b", "c"] {
        cluster.kill(name).await;
    }
    cluster.start("a").await;
    cluster.fails("fs ls --data a", "no majority of the 3 masters; missing: b at 127.0.0.1:").await;
    fs::rename(cluster.path("c"), cluster.path("old")).unwrap();
    copy(&cluster, "old", "c").await;
    cluster.fails("master --listen 127.0.0.1:0 --data c", "data directory c is a copy").await;
    fs::remove_file(cluster.path("c/original")).unwrap();
    cluster.start("c").await;
    cluster.put("again", 1).await;

    cluster.kill("c").await;
    fs::remove_dir_all(cluster.path("c/sdfs/records")).unwrap();
    copy(&cluster, "old/sdfs/records", "c/sdfs/records").await;
    cluster.fails("master --listen 127.0.0.1:0 --data c", "data directory c is a copy").await;
}

#[tokio::test]
async fn of_five_masters_three_vote_once_one_is_removed() {
    let mut cluster = Cluster::of_three(program).await;
    cluster.grow(&["d", "e"]).await;
    cluster.settle(&["a", "b", "c", "d", "e"]).await;
    crate::interrupt(&cluster.running["e"]).await;
    cluster.running.remove("e").unwrap().wait().await.unwrap();
    // Until the leader has heard that it left, a removed master returns as a learner.
    let rows = eventually("it is removed", async || {
        cluster.run_line("masters remove e --data a").await;
        Some(cluster.rows("masters").await).filter(|rows| rows.len() == 4)
    });
    let mut roles: Vec<_> = rows.await.into_iter().map(|row| row[1].clone()).collect();
    roles.sort();
    assert_eq!(roles, ["leader", "learner", "voter", "voter"]);
}

/// Starts a master whose data directory `disk` is a small `tmpfs` in its own namespace, if the system
/// allows that. Returns it with its first line, `master ADDRESS`.
#[expect(clippy::print_stderr, reason = "a test says that it was skipped")]
async fn master_on_small_disk(cluster: &Cluster) -> Option<(Child, String)> {
    fs::create_dir(cluster.path("disk")).unwrap();
    let on_small_disk = |line: &str| {
        let mut command = Command::new("unshare");
        let script = format!("mount -t tmpfs -o size=8m none disk && exec {line}");
        command.args(["-rm", "sh", "-c", &script, env!("CARGO_BIN_EXE_rainstorm")]);
        command.current_dir(cluster.here()).stdout(Stdio::piped()).kill_on_drop(true);
        command
    };
    if !on_small_disk("true").status().await.is_ok_and(|status| status.success()) {
        eprintln!("not tested: this system has no namespaces for users");
        return None;
    }
    let mut master =
        on_small_disk(r#""$0" master --listen 127.0.0.1:0 --data disk"#).spawn().unwrap();
    let by =
        BufReader::new(master.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
    Some((master, by))
}

#[tokio::test]
async fn drop_and_truncate_delete_files_on_a_full_disk() {
    let cluster = Cluster::new(program);
    let Some((master, by)) = master_on_small_disk(&cluster).await else { return };
    let (here, address) = (cluster.here(), by.rsplit(' ').next().unwrap());
    let _worker = serving(here, &["worker", "--data", "w", "--join", address]).await;
    let sql = async |text: &str| {
        let ran = run(here, &["sql", "--master", address, "--format", "csv", "-c", text]).await;
        if ran.code == Some(0) { Ok(ran.stdout) } else { Err(ran.stderr) }
    };
    let tables = ["a", "b", "c"].map(|name| format!("CREATE TABLE {name} AS SELECT 1 AS n;"));
    sql(&tables.concat()).await.unwrap();
    sql("CREATE USER ada PASSWORD 'ada-password'").await.unwrap();
    // A view and a history follow this table, and its files lack its last changes.
    let followed =
        "CREATE TABLE f (n INT, s STRING); ALTER TABLE f SET HISTORY = INTERVAL '1' HOUR;
        INSERT INTO f SELECT n, MD5(CAST(n AS STRING)) FROM generate_series(1, 20000) AS g (n);
        DELETE FROM f WHERE n = 1; CREATE MATERIALIZED VIEW v AS SELECT COUNT(*) AS n FROM f";
    sql(followed).await.unwrap();
    sql("DELETE FROM f WHERE n = 2; INSERT INTO f VALUES (0, 'recent')").await.unwrap();

    // Another program fills the disk, up to a part of its reserve.
    let path = format!("/proc/{}/cwd/disk/other", master.id().unwrap());
    let mut other = fs::File::create(path).unwrap();
    other.write_all(&vec![1; 8 << 20]).unwrap_err();
    other.set_len(other.metadata().unwrap().len() - (300 << 10)).unwrap();
    let refusal = sql("CREATE TABLE d (n INT)").await.unwrap_err();
    assert!(refusal.contains("disk is full"), "{refusal}");
    for table in ["b", "f"] {
        let refusal = sql(&format!("DELETE FROM {table}")).await.unwrap_err();
        assert!(refusal.contains(&format!("run TRUNCATE {table}")), "{refusal}");
    }

    sql("TRUNCATE f; DROP TABLE a PURGE; TRUNCATE b; DROP TABLE c; DROP USER ada").await.unwrap();
    // The view is rebuilt in the freed space, and may already have a file.
    let kept = "SELECT SUBSTRING(path, 9, 1) AS name FROM rainstorm.files
        WHERE path LIKE '%.parquet%' AND path NOT LIKE '/tables/view-%'";
    let is_freed = async || (sql(kept).await.unwrap() == "name\nc\n").then_some(());
    eventually("only the files of c are left", is_freed).await;
    assert_eq!(sql("SELECT COUNT(*) AS n FROM f").await.unwrap(), "n\n0\n");
    assert_eq!(sql("SELECT COUNT(*) AS n FROM b").await.unwrap(), "n\n0\n");

    other.set_len(0).unwrap();
    sql("INSERT INTO f VALUES (7, 'later')").await.unwrap();
    let is_rebuilt = async || sql("SELECT n FROM v").await.ok().filter(|rows| rows == "n\n1\n");
    eventually("the view has the new row", is_rebuilt).await;
}

#[tokio::test]
async fn a_full_disk_refuses_writes_until_a_file_is_removed() {
    let cluster = Cluster::new(program);
    let Some((_master, by)) = master_on_small_disk(&cluster).await else { return };
    for name in ["x", "y"] {
        fs::write(cluster.path(name), name.repeat(4 << 20)).unwrap();
    }
    cluster.succeeds(&format!("fs put x /x --{by}")).await;
    let put = format!("fs put y /y --{by}");
    cluster.fails(&put, "disk is full").await;
    assert_eq!(cluster.succeeds(&format!("fs cat /x --{by}")).await, "x".repeat(4 << 20));
    cluster.succeeds(&format!("fs rm /x --{by}")).await;
    eventually("there is room", async || {
        cluster.run_line(&put).await.code.filter(|code| *code == 0)
    })
    .await;
}

async fn copy(cluster: &Cluster, from: &str, to: &str) {
    let paths = [from, to].map(|it| cluster.path(it));
    assert!(Command::new("cp").arg("-a").args(paths).status().await.unwrap().success());
}

#[tokio::test]
async fn a_copy_of_the_only_master_answers_queries_and_takes_up_no_jobs() {
    let mut cluster = Cluster::new(program);
    cluster.start("a").await;
    cluster.kill("a").await;
    copy(&cluster, "a", "b").await;
    cluster.succeeds("sql --data b -c SELECT(1)").await;
    cluster.fails("master --listen 127.0.0.1:0 --data b", "data directory b is a copy").await;
}
