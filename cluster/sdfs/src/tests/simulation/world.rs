//! The nodes of a simulation, and the network between them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt as _;
use rainstorm_base::time::{Clock as _, Instant};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::time::Time;
use crate::StoredLog;
use crate::chunks::endpoint::{ChunkEndpoint, Nodes, Verification};
use crate::chunks::id::ChunkId;
use crate::chunks::node::Chunks;
use crate::chunks::repair::Catalog;
use crate::chunks::replicas::Replicas;
use crate::config::Config;
use crate::error::{FsError, Result};
use crate::fs::Sdfs;
use crate::ring::inventory::comparison::{Answer, Summary};
use crate::ring::layout::{Disk, RingLayout};
use crate::ring::liveness::LivenessTracker;
use crate::testing::SimulatedDisk;
use crate::threads::Threads;

pub(super) const MASTER: Uuid = Uuid::from_u128(1);
const CLIENT: Uuid = Uuid::nil();

#[derive(Debug, Clone)]
pub(super) struct Node {
    pub disk: SimulatedDisk,
    pub(super) chunks: Chunks,
    files: Option<Sdfs>,
    /// Cancelled when it loses power.
    pub(super) power: CancellationToken,
    /// The time until which its messages are delayed, in both directions.
    pub(super) stalled: Instant,
    /// Whether the membership notices that.
    pub(super) is_suspected: bool,
    /// Whether it returns corrupted bytes.
    pub(super) lies: bool,
}

#[derive(Debug, Clone)]
pub(super) struct World {
    pub(super) time: Arc<Time>,
    random: Arc<Mutex<StdRng>>,
    nodes: Arc<Mutex<BTreeMap<Uuid, Node>>>,
}

impl World {
    /// Runs a script with the given number of nodes, of which the first is the master. `check` is
    /// called at each step.
    pub(super) fn run<T>(
        seed: u64,
        nodes: u128,
        check: impl Fn(&Self),
        script: impl AsyncFnOnce(&Self) -> T,
    ) -> T {
        let runtime = Builder::new_current_thread().build().unwrap();
        let _runtime = runtime.enter();
        let random = Arc::new(Mutex::new(StdRng::seed_from_u64(seed)));
        let world = Self { time: Arc::default(), random, nodes: Arc::default() };
        (1..=nodes).for_each(|node| world.start(Uuid::from_u128(node)));
        let result = world.time.run(world.wait(6).then(|()| script(&world)), || check(&world));
        world.nodes().clear();
        result
    }

    pub(super) fn nodes(&self) -> MutexGuard<'_, BTreeMap<Uuid, Node>> {
        self.nodes.lock().unwrap()
    }

    pub(super) fn change(&self, node: Uuid, change: impl FnOnce(&mut Node)) {
        change(self.nodes().get_mut(&node).unwrap());
    }

    pub(super) fn draw(&self, range: Range<u64>) -> u64 {
        self.random.lock().unwrap().random_range(range)
    }

    pub(super) async fn wait(&self, seconds: u64) {
        self.time.sleep(Duration::from_secs(seconds)).await;
    }

    pub(super) fn master(&self) -> Sdfs {
        self.nodes()[&MASTER].files.clone().unwrap()
    }

    /// Returns a client that knows the current layout.
    pub(super) fn client(&self) -> Replicas {
        let client = Replicas::new(
            None,
            Arc::new(self.link(CLIENT)),
            1000,
            self.time.clone(),
            Threads::NONE,
        );
        client.set_layout(&self.master().current_layout());
        client
    }

    /// Returns the nodes whose disks have a chunk.
    pub(super) fn having(&self, id: ChunkId) -> BTreeSet<Uuid> {
        self.nodes().iter().filter(|(_, it)| it.chunks.holds(&id)).map(|(node, _)| *node).collect()
    }

    /// Starts a node, from the synced state of its disk if it ran before.
    pub(super) fn start(&self, id: Uuid) {
        let disk = self.nodes().get(&id).map_or_default(|it| it.disk.after_crash(0));
        let config = Config {
            disk: disk.shared(),
            cache_bytes: 0,
            ..Config::new("/data".into(), id, self.time.clone())
        };
        let link = Arc::new(self.link(id));
        let chunks = Chunks::among(&config, link.clone(), Threads::NONE, None).unwrap();
        let log = (id == MASTER).then(|| StoredLog::open_or_found(&config).unwrap());
        let files = log.map(|log| Sdfs::assemble(chunks.clone(), config, log).unwrap());
        let power = CancellationToken::new();
        if let Some(files) = &files {
            self.time.spawn(powered(power.clone(), files.run_repair()));
            self.time.spawn(powered(power.clone(), self.clone().reconcile_voters(files.clone())));
        } else {
            self.time.spawn(powered(
                power.clone(),
                chunks.clone().run_repair(move || Some(link.clone() as _)),
            ));
        }
        let node = Node {
            disk,
            chunks,
            files,
            power,
            stalled: Instant::MIN,
            is_suspected: false,
            lies: false,
        };
        self.nodes().insert(id, node);
    }

    /// Cuts the power of a node, and loses its disk.
    pub(super) fn destroy(&self, node: Uuid) {
        self.nodes().remove(&node).unwrap().power.cancel();
    }

    /// Runs a client's operation on the master.
    pub(super) async fn ask<T, F: Future<Output = Result<T>>>(
        &self,
        work: impl FnOnce(Sdfs) -> F,
    ) -> Result<T> {
        self.link(CLIENT).call_master(|files| logged(files.clone(), work(files))).await
    }

    async fn reconcile_voters(self, files: Sdfs) {
        let (mut watch, none) = (LivenessTracker::default(), BTreeSet::new());
        loop {
            let disk = |node: Uuid| {
                (node, Disk { zone: (node.as_u128() % 2).to_string().into(), weight: 1 })
            };
            let present = self.link(MASTER).reachable().into_iter().map(disk).collect();
            logged(files.clone(), files.reconcile_layout(&mut watch, &present, &none, &none)).await;
            self.wait(1).await;
        }
    }

    fn link(&self, from: Uuid) -> Link {
        Link { world: self.clone(), from, to: MASTER }
    }
}

async fn powered<T>(power: CancellationToken, work: impl Future<Output = T>) -> Result<T> {
    tokio::select! {
        biased;
        () = power.cancelled() => Err(FsError::unavailable("the node has no power")),
        done = Box::pin(work) => Ok(done),
    }
}

/// Runs work that may write to the log. The simulation pauses while the log's thread runs.
async fn logged<T>(files: Sdfs, work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    std::future::poll_fn(|context| {
        let first = work.poll_unpin(context);
        if first.is_ready() {
            return first;
        }
        // The second reply follows all requests that preceded the first.
        for _ in 0..2 {
            Handle::current().block_on(files.replica().progress()).unwrap();
        }
        work.poll_unpin(context)
    })
    .await
}

/// The connection from one node to another.
#[derive(Debug, Clone)]
struct Link {
    world: World,
    from: Uuid,
    to: Uuid,
}

impl Link {
    async fn call<T, F: Future<Output = Result<T>>>(
        &self,
        work: impl FnOnce(Node) -> F,
    ) -> Result<T> {
        self.travel().await;
        let node = self
            .world
            .nodes()
            .get(&self.to)
            .cloned()
            .ok_or(FsError::unavailable("the node is gone"))?;
        let answer = powered(node.power.clone(), work(node)).await;
        self.travel().await;
        answer?
    }

    async fn call_master<T, F: Future<Output = Result<T>>>(
        &self,
        work: impl FnOnce(Sdfs) -> F,
    ) -> Result<T> {
        self.call(|node| work(node.files.unwrap())).await
    }

    async fn travel(&self) {
        let Self { world, from, to } = self;
        world.time.sleep(Duration::from_millis(world.draw(1..100))).await;
        let stalled =
            [from, to].into_iter().filter_map(|node| Some(world.nodes().get(node)?.stalled)).max();
        if let Some(until) = stalled.filter(|until| *until > world.time.instant()) {
            world.time.sleep_until(until).await;
        }
    }
}

impl Nodes for Link {
    fn reachable(&self) -> BTreeSet<Uuid> {
        let now = self.world.time.instant();
        let is_away = |it: &Node| it.power.is_cancelled() || (it.is_suspected && it.stalled > now);
        self.world.nodes().iter().filter(|(_, it)| !is_away(it)).map(|(node, _)| *node).collect()
    }

    fn endpoint(&self, to: Uuid) -> Result<Arc<dyn ChunkEndpoint>> {
        Ok(Arc::new(Self { to, ..self.clone() }))
    }
}

#[async_trait]
impl ChunkEndpoint for Link {
    async fn put(&self, id: ChunkId, content: Bytes) -> Result<()> {
        self.call(|node| async move { node.chunks.local().put(id, content).await }).await
    }

    async fn get(&self, id: ChunkId) -> Result<Bytes> {
        self.call(|node| async move {
            if node.lies { Ok("a lie".into()) } else { node.chunks.get_here(id).await }
        })
        .await
    }

    async fn filter_stored(
        &self,
        ids: Vec<ChunkId>,
        verification: Verification,
    ) -> Result<Vec<ChunkId>> {
        self.call(|node| async move { node.chunks.local().filter_stored(ids, verification).await })
            .await
    }
}

#[async_trait]
impl Catalog for Link {
    async fn layout(&self) -> Result<RingLayout> {
        self.call_master(|files| async move { files.layout().await }).await
    }

    async fn compare(&self, question: Vec<Summary>) -> Result<Vec<Answer>> {
        self.call_master(|files| async move { files.compare(question).await }).await
    }

    async fn unneeded(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        self.call_master(|files| async move { files.unneeded(chunks).await }).await
    }
}
