//! Chunk replication across several nodes.

use std::path::Path;

use object_store::ObjectStoreExt as _;
use rainstorm_testing::{Cluster, Proxy, pause};

use crate::{program, run, serving};

/// Runs a command to a cluster that has to succeed.
async fn ask(here: &Path, arguments: &[&str], master: &str) -> String {
    let ran = run(here, &[arguments, &["--master", master]].concat()).await;
    assert_eq!(ran.code, Some(0), "{arguments:?}: {}", ran.stderr);
    ran.stdout
}

/// Waits until the ring's rows, as CSV, are as expected.
async fn ring(here: &Path, master: &str, is_expected: impl Fn(&[Vec<String>]) -> bool) {
    loop {
        let listed = ask(here, &["ring", "--format", "csv"], master).await;
        let row = |row: &str| row.split(',').map(str::to_owned).collect::<Vec<_>>();
        let rows: Vec<_> = listed.lines().skip(1).map(row).collect();
        if is_expected(&rows) {
            return;
        }
    }
}

/// Returns which nodes lack a chunk that they should have, as `fs locate` says.
async fn missing(here: &Path, master: &str) -> Vec<String> {
    let located = ask(here, &["fs", "locate", "/large"], master).await;
    let rows = located.lines().skip(2).filter(|row| row.contains('|'));
    rows.map(|row| row.split('|').nth(3).unwrap().trim().to_owned()).collect()
}

/// Returns a chunk file of a node, relative to its data directory.
fn first_chunk(node: &Path) -> Option<std::path::PathBuf> {
    let groups = std::fs::read_dir(node.join("sdfs/chunks")).unwrap();
    let mut files = groups.flat_map(|group| std::fs::read_dir(group.unwrap().path()).unwrap());
    let file = files.next()?.unwrap().path();
    Some(file.strip_prefix(node).unwrap().to_owned())
}

#[tokio::test]
async fn chunks_survive_the_loss_of_two_nodes_and_move_from_one_that_goes() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let content: Vec<u8> =
        (0..20_000_000_u32).map(|at| (at / 5) as u8 ^ (at >> 19) as u8).collect();
    std::fs::write(here.join("large"), &content).unwrap();
    let (_master, by) =
        serving(here, &["master", "--name", "m", "--data", "m", "--listen", "127.0.0.1:0"]).await;
    let mut workers = Vec::new();
    for name in ["a", "b", "c", "d"] {
        let arguments = ["worker", "--join", &by, "--name", name, "--data", name];
        workers.push(serving(here, &arguments).await.0);
    }
    ring(here, &by, |rows| rows.len() == 5).await;
    ask(here, &["fs", "put", "large", "/large"], &by).await;
    // What a node has not got at once it finds out by itself. Five chunks have the bytes, and one lists them.
    while missing(here, &by).await != [""; 6] {
        pause(20).await;
    }

    // A byte that is wrong on two of three disks is found, and mended.
    // Of three nodes one at least has a chunk.
    let chunk = ["m", "a", "b"].iter().find_map(|node| first_chunk(&here.join(node))).unwrap();
    let places = ["m", "a", "b", "c", "d"].map(|node| here.join(node).join(&chunk));
    for place in places.iter().filter(|place| place.exists()).take(2) {
        let mut bytes = std::fs::read(place).unwrap();
        bytes[100] ^= 1;
        std::fs::write(place, bytes).unwrap();
    }
    let checked = ask(here, &["fs", "fsck"], &by).await;
    assert!(checked.starts_with("1 files in 6 chunks, of which 1 are on fewer"), "{checked}");
    while !ask(here, &["fs", "fsck"], &by).await.contains("of which 0 are") {
        pause(20).await;
    }

    ask(here, &["decommission", "a"], &by).await;
    assert!(workers[0].wait().await.unwrap().success() && first_chunk(&here.join("a")).is_none());
    while missing(here, &by).await != [""; 6] {
        pause(20).await;
    }
    for worker in &mut workers[1..3] {
        worker.kill().await.unwrap();
    }
    ask(here, &["fs", "get", "/large", "back"], &by).await;
    assert!(std::fs::read(here.join("back")).unwrap() == content);

    // Nobody needs them any more.
    ask(here, &["fs", "rm", "/large"], &by).await;
    ring(here, &by, |rows| rows.iter().all(|row| row[4].is_empty() || row[4] == "0")).await;
}

const CHUNK_BYTES: usize = 4 << 20;

/// Starts a master that owns no chunks, and a worker.
async fn weightless_master() -> Cluster {
    let mut cluster = Cluster::new(program);
    cluster.start_with("a", &["--weight", "0"]).await;
    cluster.grow(&["w"]).await;
    cluster
}

#[tokio::test]
async fn clients_go_past_the_master_and_read_again_from_their_own_cache() {
    let cluster = weightless_master().await;
    let (store, path, content) = (cluster.store(), "file".into(), vec![7; CHUNK_BYTES]);
    store.put(&path, content.clone().into()).await.unwrap();
    for reader in [&store, &store, &store, &cluster.store()] {
        assert!(reader.get(&path).await.unwrap().bytes().await.unwrap() == content);
    }
    assert_eq!(
        cluster.rows("fs cache").await,
        [["a", "0", "0", "0", "0"], ["w", "4194304", "1", "1", "50"]]
    );
    assert!(cluster.rows("fs df").await.iter().map(|row| &row[1]).eq(["0", "4194304"]));
}

#[tokio::test]
async fn a_put_that_broke_off_sends_only_the_rest_when_it_is_repeated() {
    let (mut cluster, proxy) = (Cluster::new(program), Proxy::start().await);
    cluster.start("a").await;
    cluster.start_behind("w", &proxy).await;
    cluster.grow(&[]).await;
    let content = [1, 2, 3].map(|byte| vec![byte; CHUNK_BYTES]).concat();
    let mut upload = cluster.store().put_multipart(&"file".into()).await.unwrap();
    upload.put_part(content[..2 * CHUNK_BYTES].to_vec().into()).await.unwrap();
    drop(upload);
    std::fs::write(cluster.path("file"), &content).unwrap();
    cluster.succeeds("fs put file /file --data a").await;
    assert_eq!(proxy.bytes_sent() / CHUNK_BYTES, 3);
    assert!(cluster.succeeds("fs cat /file --data a").await.as_bytes() == content);
}

#[tokio::test]
async fn a_master_that_is_decommissioned_hands_over_its_chunks_and_its_vote_and_ends() {
    let mut cluster = Cluster::new(program);
    cluster.grow(&["a", "b"]).await;
    cluster.fails("decommission a --data a", "the only voting master").await;
    cluster.put("large", 20_000).await;
    cluster.grow(&["c"]).await;
    cluster.settle(&["a", "b", "c"]).await;
    cluster.grow(&["d"]).await;
    cluster.succeeds("decommission a --data b").await;
    assert!(cluster.running.remove("a").unwrap().wait().await.unwrap().success());
    cluster.settle(&["b", "c", "d"]).await;
    assert_eq!(cluster.rows("masters").await.len(), 3);
    assert!(first_chunk(&cluster.path("d")).is_some());
}
