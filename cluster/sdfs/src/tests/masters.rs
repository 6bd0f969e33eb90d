//! Tests of several masters in one process, each with its own disk and server.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode};
use rainstorm_base::disk::Space;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_membership::{Event, Health, Member, Membership, NodeId, Role};
use rainstorm_net::dial::Caller;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::chunks::chunks_server;
use rainstorm_proto::masters::masters_server;
use rainstorm_proto::membership::MemberStatus;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::chunks::list::ChunkRef;
use crate::config::{Config, Masters};
use crate::fs::Sdfs;
use crate::ring::layout::Disk;
use crate::ring::liveness::LivenessTracker;
use crate::server::masters::MastersServer;
use crate::testing::{Call, SimulatedDisk};
use crate::{ChunksServer, SdfsStore, StoredLog};

/// Provides the addresses of the masters.
#[derive(Debug, Default)]
struct Addresses(Mutex<Vec<Member>>);

impl Membership for Addresses {
    fn members(&self) -> Vec<(Member, Health)> {
        let members = self.0.lock().unwrap();
        members.iter().map(|member| (member.clone(), Health::Alive)).collect()
    }

    fn leader(&self) -> Option<Arc<str>> {
        None
    }

    fn list(&self) -> Vec<MemberStatus> {
        Vec::new()
    }

    fn subscribe(&self) -> (Vec<(Member, Health)>, mpsc::UnboundedReceiver<Event>) {
        (self.members(), mpsc::unbounded_channel().1)
    }
}

/// A running master. Dropping its runtime stops all its tasks.
struct Running {
    fs: Sdfs,
    runtime: Option<Runtime>,
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

struct Cluster {
    disks: [SimulatedDisk; 4],
    addresses: Arc<Addresses>,
    running: Vec<Option<Running>>,
}

impl Cluster {
    async fn start(masters: usize) -> Self {
        let mut cluster =
            Self { disks: Default::default(), addresses: Arc::default(), running: Vec::new() };
        for number in 0..masters {
            cluster.running.push(None);
            cluster.run(number).await;
        }
        cluster.settle(masters).await;
        cluster
    }

    /// Starts a master from its disk.
    async fn run(&mut self, number: usize) {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let node = Uuid::from_u128(number as u128 + 1);
        let member = Member {
            id: NodeId::new(&format!("m{number}")),
            uuid: node,
            incarnation: 1,
            address: listener.local_addr().unwrap().to_string().into(),
            slots: 0,
            roles: vec![Role::Master],
            zone: "".into(),
            weight: 1,
            version: "".into(),
            leading_term: 0,
        };
        {
            let mut addresses = self.addresses.0.lock().unwrap();
            addresses.retain(|member| member.uuid != node);
            addresses.push(member);
        }
        let mut config = Config::new("/data".into(), node, Arc::new(SystemClock));
        config.snapshot_after_bytes = 20_000;
        config.disk = self.disks[number].shared();
        config.masters =
            Some(Masters { members: Arc::clone(&self.addresses) as _, caller: Caller::default() });
        let open = if number == 0 { StoredLog::open_or_found } else { StoredLog::open_or_join };
        let stored = open(&config).unwrap();
        let fs = runtime.spawn(Sdfs::start(config, stored)).await.unwrap().unwrap();
        let service = masters_server::MastersServer::new(MastersServer(fs.clone()))
            .max_decoding_message_size(MAX_MESSAGE_BYTES);
        let chunks = chunks_server::ChunksServer::new(ChunksServer(fs.chunks().clone()))
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).unwrap();
            let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
            let server = tonic::transport::Server::builder().add_service(service);
            let server = server.add_service(chunks);
            server.serve_with_incoming(incoming).await.unwrap();
        });
        self.running[number] = Some(Running { fs, runtime: Some(runtime) });
    }

    /// Cuts the power of a master.
    async fn kill(&mut self, number: usize) {
        let mut running = self.running[number].take().unwrap();
        let stop = move || {
            running.runtime.take().unwrap().shutdown_timeout(Duration::from_secs(5));
            drop(running);
        };
        tokio::task::spawn_blocking(stop).await.unwrap();
        self.disks[number] = self.disks[number].after_crash(0);
    }

    fn all(&self) -> impl Iterator<Item = &Running> {
        self.running.iter().flatten()
    }

    /// Waits until that many masters vote.
    async fn settle(&self, voters: usize) {
        let present: BTreeSet<_> =
            self.addresses.0.lock().unwrap().iter().map(|member| member.uuid).collect();
        let disk = Disk { zone: "".into(), weight: 1 };
        let disks = present.iter().map(|node| (*node, disk.clone())).collect();
        let mut watch = LivenessTracker::default();
        loop {
            for Running { fs, .. } in self.all() {
                fs.replica().reconcile_voters(present.clone()).await;
                if fs.lead().borrow().own_term.is_some() {
                    fs.reconcile_layout(&mut watch, &disks, &BTreeSet::new(), &BTreeSet::new())
                        .await;
                }
            }
            let lead = |it: &Running| it.fs.replica().lead().borrow().clone();
            let nodes = |it: &Running| it.fs.chunks().topology().layout.nodes.len();
            let is_settled = |it: &Running| {
                let lead = lead(it);
                lead.voters.len() == voters && lead.leader.is_some() && nodes(it) == present.len()
            };
            if self.all().all(is_settled) {
                return;
            }
            SystemClock.sleep(Duration::from_millis(10)).await;
        }
    }

    fn leader(&self) -> Option<usize> {
        let leads = |it: &Option<Running>| {
            it.as_ref().is_some_and(|it| it.fs.replica().lead().borrow().own_term.is_some())
        };
        self.running.iter().position(leads)
    }

    /// Returns the leader's store.
    async fn files(&self) -> SdfsStore {
        loop {
            if let Some(Some(leader)) = self.leader().map(|leader| &self.running[leader]) {
                return SdfsStore::new(leader.fs.clone());
            }
            SystemClock.sleep(Duration::from_millis(10)).await;
        }
    }

    /// Returns whether each chunk of a file is on exactly its owners.
    fn is_in_order(&self, path: &str) -> bool {
        let is_right = |Running { fs, .. }: &Running, chunk: &ChunkRef| {
            let owns = fs.chunks().topology().placement.owns(fs.node(), chunk.id.key());
            fs.chunks().holds(&chunk.id) == owns
        };
        self.all().all(|it| {
            let chunks = it.fs.table().get(path).unwrap().0.chunks.chunks.clone();
            !chunks.is_empty() && chunks.iter().all(|chunk| is_right(it, chunk))
        })
    }

    /// Waits until all masters have the whole log. Returns the term and each master's sync count.
    async fn syncs(&self) -> (u64, [usize; 3]) {
        let mut term = 0;
        for Running { fs, .. } in self.all() {
            fs.catch_up().await.unwrap();
            term = fs.replica().progress().await.unwrap().term;
        }
        (term, [0, 1, 2].map(|number| self.disks[number].count(Call::Sync)))
    }

    /// Returns how often each master syncs its disk for some work, which is repeated if there was
    /// an election.
    async fn count_syncs(&self, work: impl AsyncFn()) -> [usize; 3] {
        loop {
            let (term, before) = self.syncs().await;
            work().await;
            let (term_after, after) = self.syncs().await;
            if term == term_after {
                return [0, 1, 2].map(|number| after[number] - before[number]);
            }
        }
    }

    async fn write(&self, path: &str, bytes: Bytes) {
        loop {
            let files = self.files().await;
            if files.put(&Path::from(path), bytes.clone().into()).await.is_ok() {
                return;
            }
        }
    }

    /// Checks a file on each master.
    async fn check(&self, path: &str, bytes: &Bytes) {
        for Running { fs, .. } in self.all() {
            let found = SdfsStore::new(fs.clone()).get(&Path::from(path)).await.unwrap();
            assert_eq!(found.bytes().await.unwrap(), bytes, "{path} at {}", fs.node());
        }
    }
}

fn large(seed: u8) -> Bytes {
    (0..5_000_000_u32).map(|at| (at / 7) as u8 ^ seed).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_reach_all_masters_and_survive_the_loss_of_one() {
    let mut cluster = Cluster::start(3).await;
    cluster.write("small", "one".into()).await;
    cluster.write("large", large(1)).await;
    cluster.check("small", &"one".into()).await;
    cluster.check("large", &large(1)).await;
    let first = cluster.leader().unwrap();
    cluster.kill(first).await;
    cluster.write("small", "two".into()).await;
    cluster.write("later", large(2)).await;
    cluster.check("small", &"two".into()).await;
    cluster.check("large", &large(1)).await;
    cluster.run(first).await;
    cluster.check("small", &"two".into()).await;
    cluster.check("later", &large(2)).await;
    let follower = (0..3).find(|number| Some(*number) != cluster.leader()).unwrap();
    let follower = cluster.running[follower].as_ref().unwrap();
    let refused = SdfsStore::new(follower.fs.clone()).put(&Path::from("x"), "x".into()).await;
    assert!(refused.unwrap_err().to_string().contains("is not the leader"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_comes_late_gets_a_snapshot_and_its_share_of_chunks() {
    let mut cluster = Cluster::start(3).await;
    // Write more than the log keeps in memory.
    for number in 0..40 {
        cluster.write(&format!("file-{number:02}"), vec![number; 32 << 10].into()).await;
    }
    cluster.write("large", large(3)).await;
    let files = cluster.files().await;
    let listed: Vec<_> = files.list(None).try_collect().await.unwrap();
    assert_eq!(listed.len(), 41);
    cluster.running.push(None);
    cluster.run(3).await;
    cluster.settle(3).await;
    let late = cluster.running[3].as_ref().unwrap();
    while SdfsStore::new(late.fs.clone()).head(&Path::from("large")).await.is_err() {}
    while !cluster.is_in_order("large") {
        SystemClock.sleep(Duration::from_millis(10)).await;
    }
    cluster.check("file-39", &vec![39; 32 << 10].into()).await;
    cluster.check("large", &large(3)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn racing_writers_apply_each_step_once_across_leader_changes() {
    let cluster = Cluster::start(3).await;
    cluster.write("count", "0".into()).await;
    let mut done = 0;
    for round in 0..60 {
        let files = cluster.files().await;
        if round % 20 == 10 {
            cluster.running[cluster.leader().unwrap_or(0)]
                .as_ref()
                .unwrap()
                .fs
                .replica()
                .hand_over()
                .await;
        }
        let path = Path::from("count");
        let Ok(read) = files.get(&path).await else { continue };
        let version = object_store::UpdateVersion { e_tag: read.meta.e_tag.clone(), version: None };
        let Ok(bytes) = read.bytes().await else { continue };
        let number: u32 = String::from_utf8_lossy(&bytes).parse().unwrap();
        assert!(number >= done, "a write that was acknowledged is gone");
        let next = (number + 1).to_string();
        if files.put_opts(&path, next.into(), PutMode::Update(version).into()).await.is_ok() {
            done = number + 1;
        }
    }
    assert!(done > 10, "{done}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_one_sync_on_each_master_and_none_waits_for_another() {
    let cluster = Cluster::start(3).await;
    let write = async || {
        let disks = cluster.disks[..3].to_vec();
        for disk in &disks {
            disk.stall(Call::Sync, "log-");
        }
        let all_at_once = tokio::task::spawn_blocking(move || {
            disks.iter().for_each(SimulatedDisk::wait_for_stall);
            disks.iter().for_each(SimulatedDisk::resume);
        });
        cluster.write("file", vec![1; 4096].into()).await;
        all_at_once.await.unwrap();
    };
    assert_eq!(cluster.count_syncs(write).await, [1, 1, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_deletions_takes_one_sync() {
    let cluster = Cluster::start(3).await;
    let write = async || {
        let paths =
            futures::stream::iter((0..300).map(|number| Ok(Path::from(number.to_string()))));
        let deleted = cluster.files().await.delete_stream(Box::pin(paths));
        assert_eq!(deleted.try_collect::<Vec<_>>().await.unwrap().len(), 300);
    };
    assert_eq!(cluster.count_syncs(write).await, [1, 1, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_that_come_during_a_sync_share_the_next() {
    let cluster = Cluster::start(3).await;
    let write = async || {
        let files = cluster.files().await;
        let paths: Vec<_> = (0..50).map(|number| Path::from(number.to_string())).collect();
        for disk in &cluster.disks {
            disk.stall(Call::Sync, "log-");
        }
        let deletes = futures::future::try_join_all(paths.iter().map(|path| files.delete(path)));
        let resume = async { cluster.disks.iter().for_each(SimulatedDisk::resume) };
        let _ = futures::join!(tokio::task::unconstrained(deletes), resume);
    };
    let syncs = cluster.count_syncs(write).await;
    assert!(syncs.iter().all(|syncs| (1..=2).contains(syncs)), "{syncs:?}");
}

fn leave(disk: &SimulatedDisk, available_bytes: u64) {
    disk.set_space(Space { available_bytes, total_bytes: 1_000_000 });
}

#[tokio::test(flavor = "multi_thread")]
async fn only_writes_are_rejected_while_most_masters_are_full() {
    let cluster = Cluster::start(3).await;
    let (files, path) = (cluster.files().await, Path::from("file"));
    let put = || files.put(&path, "rain".into());
    put().await.unwrap();
    let followers = (0..3).filter(|number| Some(*number) != cluster.leader());
    let disks: Vec<_> = followers.map(|number| &cluster.disks[number]).collect();
    for disk in &disks {
        leave(disk, 49_000);
    }
    let refused = loop {
        if let Err(error) = put().await {
            break error;
        }
    };
    assert!(refused.to_string().contains("disk is full"), "{refused}");
    assert_eq!(files.get(&path).await.unwrap().bytes().await.unwrap(), "rain");
    files.delete(&path).await.unwrap();
    leave(disks[0], 900_000);
    while put().await.is_err() {
        SystemClock.sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_could_not_write_its_log_catches_up_once_it_has_room() {
    let cluster = Cluster::start(3).await;
    let files = cluster.files().await;
    let full = (0..3).find(|number| Some(*number) != cluster.leader()).unwrap();
    leave(&cluster.disks[full], 0);
    let tries = cluster.disks[full].count(Call::Write);
    // Write more than the log's reserve.
    for number in 0..4 {
        files.put(&Path::from(number.to_string()), vec![1; 30_000].into()).await.unwrap();
    }
    while cluster.disks[full].count(Call::Write) < tries + 10 {
        SystemClock.sleep(Duration::from_millis(10)).await;
    }
    leave(&cluster.disks[full], 900_000);
    let fs = &cluster.running[full].as_ref().unwrap().fs;
    fs.catch_up().await.unwrap();
    assert_eq!(fs.table().records().0.len(), 4);
}
