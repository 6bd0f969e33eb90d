//! What still works, and what the health checks report, while a part of a cluster has failed.

use std::fs;

use object_store::ObjectStoreExt as _;
use rainstorm_testing::{Cluster, eventually};

use crate::monitor::get;
use crate::program;

/// Waits until a health check answers with a status and some words.
pub(crate) async fn awaits(address: &str, path: &str, status: u16, words: &str) {
    eventually(&format!("{address}{path} answers {status} '{words}'"), async || {
        let answer = get(address, path).await;
        (answer.contains(&format!(" {status} ")) && answer.contains(words)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn an_unreadable_catalog_fails_only_sql_until_it_is_repaired() {
    let mut cluster = Cluster::of_three(program).await;
    let created = cluster.attempt("CREATE VIEW kept AS SELECT 7 AS n").await;
    assert_eq!(created.code, Some(0), "{}", created.stderr);
    let path = "catalog/default".into();
    let read = async |cluster: &Cluster| cluster.store().get(&path).await?.bytes().await;
    let intact = read(&cluster).await.unwrap();
    cluster.store().put(&path, "garbage".into()).await.unwrap();
    let leader = cluster.settle(&["a", "b", "c"]).await;
    cluster.kill(&leader).await;
    for name in cluster.running.keys() {
        awaits(cluster.address(name), "/readyz", 200, "ok").await;
    }
    for command in ["fs ls /", "jobs", "members", "masters"] {
        cluster.succeeds(&format!("{command} --master {}", cluster.masters())).await;
    }
    for (stored, cause) in [
        ("garbage", "CREATE statements"),
        ("-- rainstorm catalog 99\n", "version 99 of the format 'catalog'"),
    ] {
        cluster.store().put(&path, stored.into()).await.unwrap();
        let ran = cluster.attempt("CREATE VIEW other AS SELECT 1 AS n").await;
        assert!(ran.code == Some(1) && ran.stderr.contains(cause), "{}", ran.stderr);
        assert_eq!(read(&cluster).await.unwrap(), stored);
    }
    cluster.store().put(&path, intact.into()).await.unwrap();
    let ran = cluster.attempt("SELECT n FROM kept").await;
    assert_eq!(ran.stdout, "n\n7\n", "{}", ran.stderr);
}

#[tokio::test]
async fn a_master_without_a_quorum_is_healthy_but_not_ready() {
    let mut cluster = Cluster::of_three(program).await;
    let leader = cluster.settle(&["a", "b", "c"]).await;
    for name in ["a", "b", "c"].into_iter().filter(|name| *name != leader) {
        cluster.kill(name).await;
    }
    awaits(cluster.address(&leader), "/readyz", 503, "there is no leader").await;
    awaits(cluster.address(&leader), "/healthz", 200, "ok").await;
}

#[tokio::test]
async fn a_node_is_unhealthy_while_it_cannot_store_chunks() {
    let mut cluster = Cluster::new(program);
    cluster.start("a").await;
    let incoming = cluster.path("a/sdfs/incoming");
    fs::remove_dir(&incoming).unwrap();
    fs::write(&incoming, "not a directory").unwrap();
    cluster.store().put(&"large".into(), vec![0; 100_000].into()).await.unwrap_err();
    for check in ["/healthz", "/readyz"] {
        awaits(cluster.address("a"), check, 503, "the chunk store has failed").await;
    }
    fs::remove_file(&incoming).unwrap();
    fs::create_dir(&incoming).unwrap();
    awaits(cluster.address("a"), "/readyz", 200, "ok").await;
}

#[tokio::test]
async fn system_tables_answer_right_after_a_node_has_died() {
    let mut cluster = Cluster::new(program);
    cluster.grow(&["a", "w", "w2"]).await;
    let archived =
        "SELECT COUNT(*) > 0 AS found FROM rainstorm.files WHERE path LIKE '%logs/%/w/%'";
    eventually("the log is in SDFS", async || {
        (cluster.attempt(archived).await.stdout.eq_ignore_ascii_case("found\ntrue\n")).then_some(())
    })
    .await;
    cluster.kill("w").await;
    let ran = cluster.run_line(&format!("logs --node w --master {}", cluster.masters())).await;
    assert!(ran.code == Some(0) && ran.stdout.contains("node starts"), "{}", ran.stderr);
    for (query, rows) in [
        (
            "SELECT node FROM rainstorm.logs WHERE message = 'node starts' ORDER BY 1",
            "node\na\nw\nw2\n",
        ),
        ("SELECT DISTINCT node FROM rainstorm.metrics ORDER BY 1", "node\na\nw2\n"),
    ] {
        let ran = cluster.attempt(query).await;
        assert_eq!(ran.stdout, rows, "{}", ran.stderr);
    }
}

#[tokio::test]
async fn a_node_does_not_start_with_a_file_of_a_newer_format() {
    let mut cluster = Cluster::new(program);
    cluster.start("a").await;
    cluster.kill("a").await;
    for file in ["masters", "original", "sdfs/voters", "logs/archived", "logs/followed"] {
        let (path, name) = (cluster.path("a").join(file), file.rsplit('/').next().unwrap());
        let newer = format!("rainstorm {name} 2\n");
        fs::write(&path, &newer).unwrap();
        let told = format!("version 2 of the format '{name}'");
        cluster.fails("master --data a --listen 127.0.0.1:0", &told).await;
        assert_eq!(fs::read_to_string(&path).unwrap(), newer);
        fs::remove_file(path).unwrap();
    }
}
