//! Tests of gossip over real sockets, within one process.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::dial::Caller;
use rainstorm_net::listen::incoming;
use tokio::net::{TcpListener, UdpSocket};
use tokio::task::JoinSet;
use tonic::transport::Server;
use uuid::Uuid;

use crate::member::{Event, Health, Member, Membership as _, NodeId, Role};
use crate::{Gossip, GossipThread};

const CLUSTER: Uuid = Uuid::from_u128(7);

struct Node {
    gossip: Arc<Gossip>,
    address: String,
    _running: JoinSet<()>,
    _thread: GossipThread,
}

impl Node {
    async fn start(number: u128, version: &'static str) -> Self {
        let (listener, socket) = loop {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            // The port may be free for TCP but not for UDP.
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
        let caller = Caller::new(&name, Some(CLUSTER), None).with_version(version);
        let (thread, socket) = GossipThread::start(socket).unwrap();
        let gossip = Arc::new(Gossip::new(own, CLUSTER, socket, caller, Arc::new(SystemClock)));
        thread.run(&gossip);
        let mut running = JoinSet::new();
        let server = Server::builder().add_service(gossip.service());
        running.spawn(async move {
            server.serve_with_incoming(incoming(listener)).await.unwrap();
        });
        Self { gossip, address, _running: running, _thread: thread }
    }

    /// Returns the number of live members that the node knows, including itself.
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
        joining.spawn(async move { gossip.join(&by, &[]).await });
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
async fn nodes_of_incompatible_versions_refuse_each_other_by_name() {
    for (old, new, remedy) in
        [("0.1.0", "0.2.0", "needs a full stop"), ("0.2.0", "0.4.0", "one minor release at a time")]
    {
        let nodes = [(Node::start(0, old).await, old), (Node::start(1, new).await, new)];
        for [(joins, own), (by, other)] in [[&nodes[0], &nodes[1]], [&nodes[1], &nodes[0]]] {
            let told = joins.gossip.join(&by.address, &[]).await.unwrap_err();
            let versions = format!("it is of version {own}, the cluster of version {other}; ");
            assert!(told.starts_with(&versions) && told.contains(remedy), "{told}");
            assert_eq!((joins.alive(), by.alive()), (1, 1));
        }
    }
}

#[tokio::test]
async fn a_cluster_spans_two_adjacent_releases_and_no_third() {
    let (old, new) = (Node::start(0, "0.2.1").await, Node::start(1, "0.3.0").await);
    new.gossip.join(&old.address, &[]).await.unwrap();
    assert_eq!((old.alive(), new.alive()), (2, 2));
    let told = Node::start(2, "0.4.0").await.gossip.join(&new.address, &[]).await.unwrap_err();
    assert!(told.starts_with("it is of version 0.4.0, member node-0 of version 0.2.1"), "{told}");
}

#[tokio::test]
async fn nodes_probe_and_answer_while_their_other_threads_are_blocked() {
    let busy = Node::start(0, "1").await;
    let other = Node::start(1, "1").await;
    let gone = Node::start(2, "1").await;
    for node in [&gone, &other] {
        node.gossip.join(&busy.address, &[]).await.unwrap();
    }
    let (_, mut events) = other.gossip.subscribe();
    drop(gone);
    // This blocks the only thread of the nodes' runtime for as long as it takes to detect a death.
    let first_death = std::thread::spawn(move || {
        let mut all = std::iter::from_fn(|| events.blocking_recv());
        all.find(|event| matches!(event, Event::Dead(_)))
    });
    let dead = first_death.join().unwrap();
    assert!(matches!(&dead, Some(Event::Dead(id)) if id.as_str() == "node-2"), "{dead:?}");
    assert!(other.gossip.members().iter().any(|(member, _)| member.id.as_str() == "node-0"));
}

#[tokio::test]
async fn a_seed_may_be_the_node_itself() {
    let (one, other) = (Node::start(0, "0.2.0").await, Node::start(1, "0.2.0").await);
    assert_eq!(one.gossip.meet_seed(&one.address).await.unwrap(), Uuid::from_u128(1));
    assert_eq!(one.alive(), 1);
    assert_eq!(one.gossip.meet_seed(&other.address).await.unwrap(), Uuid::from_u128(2));
    assert_eq!((one.alive(), other.alive()), (2, 2));
}

#[tokio::test]
async fn a_node_joins_through_a_seed_if_the_master_is_down() {
    let (new, seed) = (Node::start(0, "0.2.0").await, Node::start(1, "0.2.0").await);
    let master = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = master.local_addr().unwrap().to_string();
    let _closing = rainstorm_base::spawn(async move { while master.accept().await.is_ok() {} });
    new.gossip.join(&address, std::slice::from_ref(&seed.address)).await.unwrap();
    assert_eq!(new.alive(), 2);
}
