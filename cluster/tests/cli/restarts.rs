//! All nodes of a cluster are killed and started again at the same time.
//!
//! `RAINSTORM_RESTARTS=300` repeats that more often than the test does by default.

use futures::future::join_all;
use rainstorm_proto::membership::ListRequest;
use rainstorm_proto::membership::membership_client::MembershipClient;
use tokio::process::Child;
use tonic::transport::Endpoint;

use crate::health::awaits;
use crate::quorum::{Quorum, eventually};

const NODES: [&str; 6] = ["a", "b", "c", "w1", "w2", "w3"];

/// Returns the number of nodes that the node at an address knows to be alive.
async fn alive(address: &str) -> Option<usize> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let mut node = MembershipClient::new(endpoint.connect().await.ok()?);
    let members = node.list(ListRequest {}).await.ok()?.into_inner().members;
    Some(members.iter().filter(|member| member.state == "alive").count())
}

/// Restarts all nodes. The masters rely on the addresses that they remember, and each worker is given one master.
async fn restart_all(quorum: &mut Quorum) {
    join_all(quorum.running.values_mut().map(Child::kill)).await;
    let stopped = &*quorum;
    let start = async |(number, name): (usize, &str)| {
        let mut arguments = vec!["--listen", stopped.address(name)];
        if let Some(master) = number.checked_sub(3) {
            arguments.extend(["--join", stopped.address(NODES[master])]);
        }
        (name.to_owned(), stopped.spawn(name, &arguments).await.0)
    };
    let started = join_all(NODES.into_iter().enumerate().map(start)).await;
    quorum.running.extend(started);
}

#[tokio::test]
async fn three_masters_and_three_workers_that_restart_at_once_form_one_cluster() {
    let restarts = std::env::var("RAINSTORM_RESTARTS").map_or(3, |text| text.parse().unwrap());
    let mut quorum = Quorum::of_three().await;
    quorum.grow(&NODES[3..]).await;
    for master in &NODES[..3] {
        let remembered = || std::fs::read_to_string(quorum.path(master).join("masters")).ok();
        eventually("masters remember each other", async || remembered()?.lines().nth(1).map(drop))
            .await;
    }
    for restart in 1..=restarts {
        restart_all(&mut quorum).await;
        for name in NODES {
            let (what, address) =
                (format!("restart {restart}: {name} knows all"), quorum.address(name));
            eventually(&what, async || alive(address).await.filter(|alive| *alive == NODES.len()))
                .await;
            awaits(address, "/readyz", 200, "ok").await;
        }
    }
}
