//! Membership: nodes that join, hang, rejoin and leave.

use std::path::Path;

use rainstorm_testing::{pause, retry};

use crate::{Ran, interrupt, run, serving, signal};

/// Returns what is said of each node, once that is `expected`.
async fn states(directory: &Path, expected: &[(&str, &str)]) {
    retry(async || {
        let ran = run(directory, &["members", "--format", "csv"]).await;
        let rows = ran.stdout.lines().skip(1).map(|row| row.split(',').collect::<Vec<_>>());
        let is_expected = rows.map(|row| (row[0], row[1])).eq(expected.iter().copied());
        is_expected.then_some(()).ok_or(format!("expected {expected:?}: {}", ran.stdout))
    })
    .await;
}

/// Returns once a cluster has logged that a node was refused, with all of these words in one line.
pub(crate) async fn refused(directory: &Path, arguments: &[&str], words: &[&str]) {
    retry(async || {
        let ran = run(directory, &[&["logs", "--level", "warn"], arguments].concat()).await;
        let mut lines = ran.stdout.lines().filter(|line| line.contains("a node was refused"));
        let is_logged = lines.any(|line| words.iter().all(|word| line.contains(word)));
        is_logged.then_some(()).ok_or(format!("expected {words:?}: {}", ran.stdout))
    })
    .await;
}

async fn strangers_are_refused(here: &Path, by: &str) {
    // A copy of a directory is no second node, and does the first no harm.
    let mut copy = tokio::process::Command::new("cp");
    copy.args(["-r", "data-two", "copy"]).current_dir(here);
    assert!(copy.status().await.unwrap().success());
    let ran = run(here, &["worker", "--name", "copy", "--join", by, "--data", "copy"]).await;
    assert!(ran.stderr.contains("is using its data directory, or a copy of it"), "{}", ran.stderr);
    refused(here, &[], &["copy", "is using its data directory, or a copy of it"]).await;

    // One of another cluster.
    let other = ["master", "--name", "other", "--listen", "127.0.0.1:0", "--data", "other"];
    let (mut other, address_of_other) = serving(here, &other).await;
    let strays = ["worker", "--name", "stray", "--data", "stray", "--join"];
    let (mut stray, _) = serving(here, &[&strays[..], &[&address_of_other]].concat()).await;
    stray.kill().await.unwrap();
    other.kill().await.unwrap();
    let ran = run(here, &[&strays[..], &[by]].concat()).await;
    assert!(ran.stderr.contains("is a node of cluster"), "{}", ran.stderr);
    refused(here, &[], &["stray", "127.0.0.1", "is a node of cluster"]).await;
}

#[tokio::test]
async fn nodes_join_by_any_member_and_are_known_as_they_are() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (mut master, address) =
        serving(here, &["master", "--name", "m", "--listen", "127.0.0.1:0"]).await;
    let (one, by) = serving(here, &["worker", "--name", "one", "--master", &address]).await;
    let nobody = format!("127.0.0.1:1,{by}");
    let arguments =
        ["worker", "--name", "two", "--join", &nobody, "--data", "data-two", "--zone", "rack-2"];
    let (two, by_two) = serving(here, &arguments).await;
    states(here, &[("m", "alive"), ("one", "alive"), ("two", "alive")]).await;

    let Ran { code, stderr, .. } = run(here, &["worker", "--name", "two", "--join", &by]).await;
    assert_eq!(code, Some(1));
    assert!(stderr.contains("its name is in use by the node at"), "{stderr}");
    refused(here, &[], &["two", "127.0.0.1:", "its name is in use by the node at"]).await;
    let ran = run(here, &["drain", "three"]).await;
    assert!(
        ran.stderr.contains("there is no node three; the nodes are m, one, two"),
        "{}",
        ran.stderr
    );
    assert_eq!(run(here, &["drain", "one"]).await.code, Some(0));
    assert_eq!(run(here, &["maintenance", "m", "1 min"]).await.code, Some(0));
    // Whichever node is asked.
    for node in [&address, &by_two] {
        let asked = run(here, &["members", "--format", "csv", "--master", node]).await.stdout;
        let asked: Vec<_> = asked.lines().filter_map(|line| line.rsplit(',').next()).collect();
        assert_eq!(asked, ["admin_state", "maintenance", "drained", "in-service"]);
    }
    let shown = run(here, &["sql", "--master", &address, "-c", "SHOW MEMBERS"]).await.stdout;
    assert!(shown.contains("drained") && shown.contains("maintenance"), "{shown}");

    strangers_are_refused(here, &by).await;

    // Any node says who is there, and where the master is.
    let ran = run(here, &["members", "--master", &by, "--format", "csv"]).await;
    assert!(
        ran.stdout.contains("two,alive,worker") && ran.stdout.contains("rack-2"),
        "{}{}",
        ran.stdout,
        ran.stderr
    );
    for command in [&["jobs"][..], &["fs", "ls"]] {
        let ran = run(here, &[command, &["--master", &by]].concat()).await;
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    }

    signal(&two, "-STOP").await;
    states(here, &[("m", "alive"), ("one", "alive"), ("two", "unreachable")]).await;
    states(here, &[("m", "alive"), ("one", "alive"), ("two", "dead")]).await;
    signal(&two, "-CONT").await;
    states(here, &[("m", "alive"), ("one", "alive"), ("two", "alive")]).await;
    interrupt(&one).await;
    states(here, &[("m", "alive"), ("one", "left"), ("two", "alive")]).await;

    // A master that says farewell is found again, too.
    interrupt(&master).await;
    master.wait().await.unwrap();
    let ran = run(here, &["jobs", "--master", &by_two]).await;
    assert!(
        ran.stderr
            .contains("knows of no leader; an election needs a quorum of the masters: m is left"),
        "{}",
        ran.stderr
    );
    let (_master, _) = serving(here, &["master", "--name", "m", "--listen", &address]).await;
    states(here, &[("m", "alive"), ("two", "alive")]).await;
}

const SPREAD: &str = "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
  'rows-per-second' = '100', 'fields.n.kind' = 'random');
CREATE TABLE hole (n BIGINT, c BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO hole SELECT n, count(*) FROM numbers GROUP BY n;
";

#[tokio::test]
async fn nothing_is_done_about_the_silence_of_a_node_under_maintenance() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::write(here.join("spread.sql"), SPREAD).unwrap();
    let (_master, address) = serving(here, &["master", "--listen", "127.0.0.1:0"]).await;
    let worker = |name| ["worker", "--name", name, "--slots", "1", "--master", &address];
    let (_one, _) = serving(here, &worker("one")).await;
    let (two, _) = serving(here, &worker("two")).await;
    let submit = ["submit", "spread.sql", "--parallelism", "2", "--master", &address];
    assert_eq!(run(here, &submit).await.code, Some(0));
    let job = async || run(here, &["jobs", "spread"]).await.stdout;
    while !job().await.contains("| running |") {
        pause(20).await;
    }
    assert_eq!(run(here, &["maintenance", "two", "1 min"]).await.code, Some(0));
    signal(&two, "-STOP").await;
    let state = async |wanted: &str| {
        let listed = async || run(here, &["members", "--format", "csv"]).await.stdout;
        while !listed().await.contains(&format!("two,{wanted},")) {
            pause(20).await;
        }
    };
    state("dead").await;
    signal(&two, "-CONT").await;
    state("alive").await;
    let told = job().await;
    assert!(told.contains("| running |") && !told.contains("; recent causes:"), "{told}");
    signal(&two, "-STOP").await;
    state("dead").await;
    assert_eq!(run(here, &["maintenance", "two", "0"]).await.code, Some(0));
    while !job().await.contains("; recent causes:") {
        pause(20).await;
    }
}

#[tokio::test]
async fn a_master_that_starts_first_waits_for_the_nodes_that_hold_its_files() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (master, address) = serving(here, &["master", "--listen", "127.0.0.1:0"]).await;
    let workers = async || {
        let mut workers = Vec::new();
        for data in ["1", "2", "3", "4", "5", "6"] {
            workers.push(serving(here, &["worker", "--join", &address, "--data", data]).await.0);
        }
        workers
    };
    let nodes = workers().await;
    let run_all = async |jobs: usize| loop {
        let listed = run(here, &["jobs", "--format", "csv"]).await.stdout;
        assert!(!listed.contains("submitted"), "{listed}");
        if listed.matches(",running,").count() == jobs {
            break;
        }
    };
    // Too long for the masters' log: each lies on three nodes of the seven.
    let long = "x".repeat(80_000);
    std::fs::write(here.join("job.sql"), format!("-- {long}\n{SPREAD}")).unwrap();
    for name in ["a", "b", "c"] {
        let submitted =
            run(here, &["submit", "job.sql", "--name", name, "--parallelism", "1"]).await;
        assert_eq!(submitted.code, Some(0), "{}", submitted.stderr);
    }
    run(
        here,
        &["sql", "--master", &address, "-c", &format!("CREATE VIEW v AS SELECT '{long}' AS x")],
    )
    .await;
    run_all(3).await;
    for mut node in [master].into_iter().chain(nodes) {
        node.kill().await.unwrap();
    }
    let _master = serving(here, &["master", "--listen", &address]).await;
    let _workers = workers().await;
    run_all(3).await;
}
