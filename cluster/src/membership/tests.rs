//! Nodes that know each other over real sockets, all in one process.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_engine::time::{Clock as _, SystemClock};
use tokio::net::{TcpListener, UdpSocket};
use tokio::task::JoinSet;
use tonic::transport::Server;
use uuid::Uuid;

use super::{Event, Gossip, Health, Member, Membership as _, NodeId, Role};
use crate::dial::Caller;
use crate::exchange::incoming;

const CLUSTER: Uuid = Uuid::from_u128(7);

struct Node {
    gossip: Arc<Gossip>,
    address: String,
    _running: JoinSet<()>,
}

impl Node {
    async fn start(number: u128, version: &'static str) -> Self {
        let (listener, socket) = loop {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            // The port may be free for one of them only.
            if let Ok(socket) = UdpSocket::bind(listener.local_addr().unwrap()).await {
                break (listener, socket);
            }
        };
        let address = listener.local_addr().unwrap().to_string();
        let name = format!("node-{number}");
        let own = Member {
            id: NodeId::new(&name),
            uuid: Uuid::from_u128(number + 1),
            incarnation: 1,
            address: address.as_str().into(),
            slots: 1,
            roles: vec![Role::Worker],
            zone: "".into(),
            weight: 1,
            version: version.into(),
            leading_term: 0,
        };
        let caller = Caller::new(&name, Some(CLUSTER), None).of_version(version);
        let gossip = Arc::new(Gossip::new(own, CLUSTER, socket, caller, Arc::new(SystemClock)));
        let mut running = JoinSet::new();
        running.spawn(Arc::clone(&gossip).run());
        let server = Server::builder().add_service(gossip.service());
        running.spawn(async move {
            server.serve_with_incoming(incoming(listener)).await.unwrap();
        });
        Self { gossip, address, _running: running }
    }

    /// Returns how many nodes it knows that answer, itself included.
    fn alive(&self) -> usize {
        let members = self.gossip.members().into_iter();
        members.filter(|(_, health)| *health == Health::Alive).count()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hundred_nodes_that_join_at_once_know_each_other() {
    const NODES: u128 = 100;
    let mut nodes = Vec::new();
    for number in 0..NODES {
        nodes.push(Node::start(number, "1").await);
    }
    let mut told = Vec::new();
    let mut joining = JoinSet::new();
    for node in &nodes[1..] {
        told.push(node.gossip.subscribe().1);
        let (gossip, by) = (Arc::clone(&node.gossip), nodes[0].address.clone());
        joining.spawn(async move { gossip.join(&by).await });
    }
    for joined in joining.join_all().await {
        joined.expect("it is taken in");
    }
    let all = |nodes: &[Node]| nodes.iter().all(|node| node.alive() == NODES as usize);
    let know_each_other = async {
        while !all(&nodes) {
            SystemClock.sleep(Duration::from_millis(20)).await;
        }
    };
    let soon = tokio::time::timeout(Duration::from_mins(1), know_each_other).await;
    soon.expect("all know each other");
    for mut events in told {
        while let Ok(event) = events.try_recv() {
            assert!(!matches!(event, Event::Dead(_)), "{event:?}: nobody is lost in the crowd");
        }
    }
}

#[tokio::test]
async fn nodes_of_two_versions_refuse_each_other_by_name() {
    let (old, new) = (Node::start(0, "1.4").await, Node::start(1, "1.5").await);
    for (joins, by, told) in [
        (&new, &old, "it is of version 1.5, the cluster of version 1.4"),
        (&old, &new, "it is of version 1.4, the cluster of version 1.5"),
    ] {
        assert_eq!(joins.gossip.join(&by.address).await, Err(told.to_owned()));
        assert_eq!((joins.alive(), by.alive()), (1, 1));
    }
}
