//! The workload and settings of [`crate::faults`], while storage nodes die, hang, join and leave.

use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::ObjectStoreExt as _;
use rainstorm_base::test_size;
use rainstorm_core::time::{Clock as _, SystemClock};
use rainstorm_testing::{Cluster, Proxy, eventually};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::faults::Load;
use crate::{program, signal};

const WORKERS: [&str; 3] = ["w1", "w2", "w3"];

/// Writes during faults. Afterwards all is there and right, and soon on three nodes.
async fn check(faults: impl AsyncFnOnce(&mut Cluster, &Load)) {
    let mut cluster = Cluster::new(program);
    cluster.start("a").await;
    cluster.grow(&WORKERS).await;
    Load::during(cluster.store(), async |load| faults(&mut cluster, load).await).await;
    eventually("fsck is clean", async || {
        cluster.run_line("fs fsck --data a").await.stdout.find("of which 0 are on fewer than 3")
    })
    .await;
    cluster.succeeds("fs fsck /files --data a").await;
}

#[tokio::test]
async fn nodes_are_killed_at_any_moment_and_a_disk_is_wiped_while_another_node_is_down() {
    check(async |cluster, load| {
        let mut random = StdRng::seed_from_u64(15);
        cluster.kill("w1").await;
        cluster.kill("w2").await;
        std::fs::remove_dir_all(cluster.path("w2/sdfs")).unwrap();
        load.wait_for_progress().await;
        cluster.grow(&["w2", "w1"]).await;
        for _ in 0..test_size::count("RAINSTORM_MASTERS_KILLS", 2, 3) {
            let victim = WORKERS[random.random_range(0..3)];
            cluster.kill(victim).await;
            load.wait_for_progress().await;
            cluster.start(victim).await;
        }
    })
    .await;
}

#[tokio::test]
async fn two_nodes_join_while_one_leaves() {
    check(async |cluster, _| {
        let leaving =
            crate::rainstorm(cluster.here(), &["decommission", "w1", "--data", "a"]).spawn();
        cluster.start("w4").await;
        cluster.start("w5").await;
        assert!(leaving.unwrap().wait().await.unwrap().success());
    })
    .await;
}

#[tokio::test]
async fn one_node_is_stopped_and_another_one_cut_off() {
    let proxy = Proxy::start().await;
    check(async |cluster, load| {
        cluster.start_behind("w4", &proxy).await;
        cluster.grow(&[]).await;
        signal(&cluster.running["w1"], "-STOP").await;
        load.outage().await;
        proxy.is_cut.send_replace(true);
        signal(&cluster.running["w1"], "-CONT").await;
        load.outage().await;
        proxy.is_cut.send_replace(false);
    })
    .await;
}

#[tokio::test]
async fn a_slow_read_of_a_removed_file_outlives_the_leader() {
    let mut cluster = Cluster::of_three(program).await;
    let leader = cluster.settle(&["a", "b", "c"]).await;
    let (store, path) = (cluster.store(), "slow".into());
    let content: Vec<u8> = (0..7).flat_map(|chunk| vec![chunk; 4 << 20]).collect();
    store.put(&path, content.clone().into()).await.unwrap();
    let mut pieces = cluster.store().get(&path).await.unwrap().into_stream();
    let mut read = pieces.try_next().await.unwrap().unwrap().to_vec();
    store.delete(&path).await.unwrap();
    cluster.kill(&leader).await;
    // An election, the new leader's grace, and a look of each node.
    SystemClock.sleep(Duration::from_secs(25)).await;
    while let Some(piece) = pieces.try_next().await.unwrap() {
        read.extend_from_slice(&piece);
    }
    assert!(read == content);
}

#[tokio::test]
async fn every_chunk_of_a_running_node_is_flipped() {
    check(async |cluster, load| {
        let pattern = cluster.path("w1/sdfs/chunks/*/*");
        let flip = |path: std::path::PathBuf| {
            let mut bytes = std::fs::read(&path).ok()?;
            *bytes.last_mut()? ^= 1;
            std::fs::write(path, bytes).ok()
        };
        while glob::glob(&pattern.to_string_lossy()).unwrap().flatten().filter_map(flip).count()
            == 0
        {
            load.wait_for_progress().await;
        }
    })
    .await;
}
