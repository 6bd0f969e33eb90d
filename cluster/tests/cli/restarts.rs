//! All nodes of a cluster are killed and started again at the same time.
//!
//! `RAINSTORM_RESTARTS=300` repeats that more often than the test does by default.

use futures::future::join_all;
use rainstorm_base::test_size;
use rainstorm_proto::membership::ListRequest;
use rainstorm_proto::membership::membership_client::MembershipClient;
use rainstorm_testing::{Cluster, eventually};
use tokio::process::Child;
use tonic::transport::Endpoint;

use crate::health::awaits;
use crate::program;

const NODES: [&str; 6] = ["a", "b", "c", "w1", "w2", "w3"];

/// Returns the number of nodes that the node at an address knows to be alive.
async fn alive(address: &str) -> Option<usize> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let mut node = MembershipClient::new(endpoint.connect().await.ok()?);
    let members = node.list(ListRequest {}).await.ok()?.into_inner().members;
    Some(members.iter().filter(|member| member.state == "alive").count())
}

/// Restarts all nodes. The masters rely on the addresses that they remember, and each worker is given one master.
async fn restart_all(cluster: &mut Cluster) {
    join_all(cluster.running.values_mut().map(Child::kill)).await;
    let stopped = &*cluster;
    let start = async |(number, name): (usize, &str)| {
        let mut arguments = vec!["--listen", stopped.address(name)];
        if let Some(master) = number.checked_sub(3) {
            arguments.extend(["--join", stopped.address(NODES[master])]);
        }
        (name.to_owned(), stopped.spawn_node(name, &arguments).await.0)
    };
    let started = join_all(NODES.into_iter().enumerate().map(start)).await;
    cluster.running.extend(started);
}

#[tokio::test]
async fn three_masters_and_three_workers_that_restart_at_once_form_one_cluster() {
    let restarts = test_size::count("RAINSTORM_RESTARTS", 1, 3);
    let mut cluster = Cluster::of_three(program).await;
    cluster.grow(&NODES[3..]).await;
    for master in &NODES[..3] {
        let remembered = || std::fs::read_to_string(cluster.path(master).join("masters")).ok();
        eventually("masters remember each other", async || remembered()?.lines().nth(1).map(drop))
            .await;
    }
    for restart in 1..=restarts {
        restart_all(&mut cluster).await;
        for name in NODES {
            let (what, address) =
                (format!("restart {restart}: {name} knows all"), cluster.address(name));
            eventually(&what, async || alive(address).await.filter(|alive| *alive == NODES.len()))
                .await;
            awaits(address, "/readyz", 200, "ok").await;
        }
    }
}
