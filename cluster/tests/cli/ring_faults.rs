//! The writers of [`crate::faults`], with its settings, while nodes that have chunks die, stand still, come and go.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::faults::{Load, setting};
use crate::proxy::Proxy;
use crate::quorum::{Quorum, eventually};
use crate::signal;

const WORKERS: [&str; 3] = ["w1", "w2", "w3"];

/// Writes during faults. Afterwards all is there and right, and soon on three nodes.
async fn check(faults: impl AsyncFnOnce(&mut Quorum, &Load)) {
    let mut quorum = Quorum::new();
    quorum.start("a").await;
    quorum.grow(&WORKERS).await;
    Load::during(quorum.store(), async |load| faults(&mut quorum, load).await).await;
    eventually("fsck is clean", async || {
        quorum.run("fs fsck --data a").await.stdout.find("of which 0 are on fewer than 3")
    })
    .await;
    quorum.succeeds("fs fsck /files --data a").await;
}

#[tokio::test]
async fn nodes_are_killed_at_any_moment_and_a_disk_is_wiped_while_another_node_is_down() {
    check(async |quorum, load| {
        let mut random = StdRng::seed_from_u64(15);
        quorum.kill("w1").await;
        quorum.kill("w2").await;
        std::fs::remove_dir_all(quorum.path("w2/sdfs")).unwrap();
        load.goes_on().await;
        quorum.grow(&["w2", "w1"]).await;
        for _ in 0..setting("RAINSTORM_MASTERS_KILLS", 3) {
            let victim = WORKERS[random.random_range(0..3)];
            quorum.kill(victim).await;
            load.goes_on().await;
            quorum.start(victim).await;
        }
    })
    .await;
}

#[tokio::test]
async fn two_nodes_join_while_one_leaves() {
    check(async |quorum, _| {
        let leaving =
            crate::rainstorm(&quorum.path(""), &["decommission", "w1", "--data", "a"]).spawn();
        quorum.start("w4").await;
        quorum.start("w5").await;
        assert!(leaving.unwrap().wait().await.unwrap().success());
    })
    .await;
}

#[tokio::test]
async fn one_node_is_stopped_and_another_one_cut_off() {
    let proxy = Proxy::start().await;
    check(async |quorum, load| {
        quorum.start_behind("w4", &proxy).await;
        quorum.grow(&[]).await;
        signal(&quorum.running["w1"], "-STOP").await;
        load.outage().await;
        proxy.is_cut.send_replace(true);
        signal(&quorum.running["w1"], "-CONT").await;
        load.outage().await;
        proxy.is_cut.send_replace(false);
    })
    .await;
}
