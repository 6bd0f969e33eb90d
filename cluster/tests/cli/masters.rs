//! Several masters: leader election and failover.

use std::path::Path;

use rainstorm_testing::{Cluster, pause};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::clusters::CHECKING;
use crate::{interrupt, program, rainstorm, run, serving};

/// Returns the masters' names by their roles, once these are as many of each as expected.
async fn roles(here: &Path, by: &str, expected: &[&str]) -> Vec<String> {
    loop {
        let ran = run(here, &["masters", "--master", by, "--format", "csv"]).await;
        let rows = ran.stdout.lines().skip(1).map(|row| row.split(',').collect::<Vec<_>>());
        let mut rows: Vec<_> = rows.map(|row| (row[1].to_owned(), row[0].to_owned())).collect();
        rows.sort();
        if rows.iter().map(|(role, _)| &**role).eq(expected.iter().copied()) {
            return rows.into_iter().map(|(_, name)| name).collect();
        }
        pause(50).await;
    }
}

const COPYING: &str = "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '60000',
  'rows-per-second' = '10000');
CREATE TABLE copied (n BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///copied',
  'format' = 'csv');
INSERT INTO copied SELECT n FROM numbers;
";
#[tokio::test]
async fn files_and_jobs_survive_the_master_that_leads() {
    let mut cluster = Cluster::of_three(program).await;
    let (here, by) = (&cluster.here().to_owned(), cluster.address("c").to_owned());
    cluster.write("copy.sql", COPYING);
    cluster.write("check.sql", CHECKING);
    let three = ["leader", "voter", "voter"];
    let leader = roles(here, &by, &three).await.remove(0);
    let (_worker, _) = serving(here, &["worker", "--join", &by, "--data", "w"]).await;
    let submit =
        ["submit", "copy.sql", "--master", &by, "--set", "execution.checkpointing.interval=200 ms"];
    let submitted = run(here, &submit).await;
    assert_eq!(submitted.code, Some(0), "{}", submitted.stderr);
    // Once something of it is kept.
    let list = ["fs", "ls", "-r", "/copied/_commits", "--master", &by];
    while !run(here, &list).await.stdout.contains("/_commits/0") {
        pause(20).await;
    }

    cluster.kill(&leader).await;
    let by = cluster.address(if leader == "a" { "b" } else { "a" }).to_owned();
    let next = roles(here, &by, &three).await.remove(0);
    assert_ne!(next, leader);
    loop {
        let jobs = run(here, &["jobs", "--master", &by, "--format", "json"]).await;
        assert!(!jobs.stdout.contains("failed"), "{}", jobs.stdout);
        if jobs.stdout.contains("finished") {
            let adopted = r#""generation":1,"attempt":1,"restarts":0"#;
            assert!(jobs.stdout.contains(adopted), "{}", jobs.stdout);
            break;
        }
        pause(100).await;
    }
    let checked = run(here, &["run", "check.sql", "--format", "csv", "--master", &by]).await;
    assert_eq!(checked.stdout.trim(), "c,d,s\n60000,60000,1800030000", "{}", checked.stderr);

    // One that does not come back is taken out, and one that is new takes its place.
    let removed = run(here, &["masters", "remove", &leader, "--master", &by]).await;
    assert_eq!(removed.code, Some(0), "{}", removed.stderr);
    let arguments =
        ["master", "--name", "d", "--data", "d", "--listen", "127.0.0.1:0", "--join", &by];
    let (_new, _) = serving(here, &arguments).await;
    let names = roles(here, &by, &three).await;
    assert!(names.contains(&"d".to_owned()) && !names.contains(&leader), "{names:?}");
}

#[tokio::test]
async fn masters_that_all_start_again_find_each_other() {
    let mut cluster = Cluster::of_three(program).await;
    let stopped = std::mem::take(&mut cluster.running);
    let (here, by) = (cluster.here(), cluster.address("a"));
    cluster.write("kept", "content");
    let put = run(here, &["fs", "put", "kept", "/kept", "--master", by]).await;
    assert_eq!(put.code, Some(0), "{}", put.stderr);
    // They keep in mind where the others are.
    while ["a", "b", "c"].iter().any(|name| {
        let known = std::fs::read_to_string(here.join(name).join("masters")).unwrap_or_default();
        known.lines().count() != 2
    }) {
        run(here, &["members", "--master", by]).await;
    }
    let mut again = Vec::new();
    for child in stopped.values() {
        interrupt(child).await;
    }
    // As they were started before, and the one that they name comes last.
    for (name, mut child) in stopped.into_iter().rev() {
        child.wait().await.unwrap();
        let joins = if name == "a" { &[][..] } else { &["--join", by] };
        let flags = [&["--listen", cluster.address(&name)][..], joins].concat();
        again.push(cluster.spawn_node(&name, &flags).await);
        if again.len() == 2 {
            roles(here, &again[1].1, &["leader", "voter", "voter"]).await;
        }
    }
    let by = &format!("127.0.0.1:1,{}", again[2].1);
    roles(here, by, &["leader", "voter", "voter"]).await;
    let cat = run(here, &["fs", "cat", "/kept", "--master", by]).await;
    assert_eq!(cat.stdout, "content", "{}", cat.stderr);
}

#[tokio::test]
async fn another_cluster_at_an_address_that_is_remembered_stops_nobody() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (_other, other) =
        serving(here, &["master", "--data", "other", "--listen", "127.0.0.1:0"]).await;
    std::fs::create_dir(here.join("own")).unwrap();
    std::fs::write(here.join("own/masters"), &other).unwrap();
    let own = ["master", "--data", "own", "--listen", "127.0.0.1:0"];
    let (mut master, address) = serving(here, &own).await;
    // The one that it remembers has been asked by then.
    tokio::time::timeout(std::time::Duration::from_secs(2), master.wait()).await.unwrap_err();
    assert_eq!(run(here, &["masters", "--master", &address]).await.code, Some(0));
    interrupt(&master).await;
    master.wait().await.unwrap();

    // One that was named is another matter.
    let named = run(here, &[&own[..], &["--join", &other]].concat()).await;
    assert_eq!(named.code, Some(1));
    assert!(named.stderr.contains("cluster"), "{}", named.stderr);
}

#[tokio::test]
async fn local_starts_three_masters_and_restarts_with_their_files() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    for command in [&["fs", "put", "-", "/kept"][..], &["fs", "stat", "/kept"]] {
        let mut local =
            rainstorm(here, &["local", "--masters", "3", "--workers", "1"]).spawn().unwrap();
        let mut lines = BufReader::new(local.stdout.take().unwrap()).lines();
        for _ in 0..3 {
            let line = lines.next_line().await.unwrap().unwrap();
            roles(here, line.strip_prefix("master ").unwrap(), &["leader", "voter", "voter"]).await;
        }
        let ran = run(here, command).await;
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
        interrupt(&local).await;
        assert!(local.wait().await.unwrap().success());
    }
}
