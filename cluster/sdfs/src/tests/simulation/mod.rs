//! A simulation of placement, repair, garbage collection and layout changes. It runs the real nodes
//! and one master, with simulated disks, network and time.
//!
//! `RAINSTORM_CHUNKS_SEEDS` sets the number of runs.

mod cases;
mod time;
mod world;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use rainstorm_base::disk::Space;
use rainstorm_base::test_size;
use rainstorm_base::time::Clock as _;
use uuid::Uuid;

use self::world::{MASTER, World};
use crate::chunks::id::ChunkId;
use crate::chunks::list::ChunkRef;
use crate::error::Result;
use crate::fs::staging::DRAFT_LIFETIME;
use crate::fs::upload::PutTarget;
use crate::metadata::command::{Condition, RequestId};

const FAULTS: u128 = 10;
const FULL: Space = Space { available_bytes: 0, total_bytes: 1 << 30 };

/// A client's write whose chunks are stored, and whose record is not committed yet.
struct Write {
    request_id: RequestId,
    chunks: Vec<ChunkRef>,
}

impl Write {
    async fn begin(world: &World, contents: impl IntoIterator<Item = u64>) -> Result<Self> {
        let (request_id, mut chunks, client) = (RequestId::unique(), Vec::new(), world.client());
        for content in contents {
            let (chunk, content) =
                client.make_chunk(vec![Bytes::from(content.to_string())]).await?;
            let known = world.ask(async |fs| fs.stage(request_id.uuid, chunk.id)).await?;
            client.set_layout(&world.master().current_layout());
            if !(known && client.has_write_quorum(chunk.id).await) {
                client.put(chunk.id, &content).await?;
            }
            chunks.push(chunk);
        }
        Ok(Self { request_id, chunks })
    }

    async fn commit(self, world: &World, path: &str) -> Result<Vec<ChunkRef>> {
        let Self { request_id, chunks } = self;
        let target = PutTarget {
            path: path.into(),
            request_id,
            condition: Condition::Always,
            attributes: Vec::new(),
        };
        world.ask(async |fs| fs.put_staged(target, chunks.clone()).await).await?;
        Ok(chunks)
    }
}

#[derive(Default)]
struct History {
    /// The acknowledged files that no later request has tried to change.
    files: RefCell<BTreeMap<String, Vec<ChunkRef>>>,
    /// The replica count of each of their chunks at the last step.
    copies: RefCell<BTreeMap<ChunkId, usize>>,
    /// When writes were acknowledged.
    trace: RefCell<Vec<i64>>,
    is_over: Cell<bool>,
}

impl History {
    fn run(seed: u64) -> Vec<i64> {
        println!("seed {seed}");
        let history = Self::default();
        let script = async |world: &World| {
            futures::join!(
                history.break_things(world),
                join_all((0..3).map(|writer| history.write(world, writer)))
            );
            world.wait(90).await;
            world.time.skip(DRAFT_LIFETIME);
            world.wait(20).await;
            history.check_end(world).await;
        };
        World::run(seed, 3 + u128::from(seed % 4), |world| history.check_step(world), script);
        history.trace.into_inner()
    }

    /// Writes and removes files. Contents repeat, so that garbage chunks are often referenced
    /// again.
    async fn write(&self, world: &World, writer: usize) {
        while !self.is_over.get() {
            world.wait(world.draw(1..6)).await;
            let path = format!("{writer}-{}", world.draw(0..3));
            self.files.borrow_mut().remove(&path);
            if world.draw(0..4) == 0 {
                let _ = world.ask(async |fs| fs.delete(&path, RequestId::unique()).await).await;
                continue;
            }
            let contents = (0..world.draw(1..6)).map(|_| world.draw(0..60));
            let Ok(write) = Write::begin(world, contents).await else { continue };
            match world.draw(0..10) {
                0 => continue,
                1 | 2 => world.wait(world.draw(5..60)).await,
                _ => {}
            }
            if let Ok(chunks) = write.commit(world, &path).await {
                self.files.borrow_mut().insert(path, chunks);
                self.trace.borrow_mut().push(world.time.now_ms());
            }
        }
    }

    async fn break_things(&self, world: &World) {
        for fault in 0..FAULTS {
            world.wait(world.draw(3..10)).await;
            let nodes: Vec<Uuid> = world.nodes().keys().copied().collect();
            let (node, seconds) =
                (nodes[world.draw(1..nodes.len() as u64) as usize], world.draw(1..45));
            let is_repaired = self.copies.borrow().values().all(|copies| *copies >= 3);
            match world.draw(0..7) {
                0 => restart(world, MASTER, seconds / 10).await,
                1 => restart(world, node, seconds).await,
                2 if nodes.len() < 8 => world.start(Uuid::from_u128(100 + fault)),
                3 if is_repaired => {
                    world.destroy(node);
                    self.copies.take();
                    world.start(Uuid::from_u128(100 + fault));
                    world.wait(32).await;
                }
                4 if nodes.len() > 3 => decommission(world, node).await,
                5 => {
                    world.change(node, |it| it.disk.set_space(FULL));
                    world.wait(seconds / 2).await;
                    restart(world, node, 0).await;
                }
                _ => world.change(node, |it| {
                    it.stalled = world.time.instant() + Duration::from_secs(seconds);
                    it.is_suspected = seconds > 15;
                }),
            }
        }
        self.is_over.set(true);
    }

    fn check_step(&self, world: &World) {
        let files = self.files.borrow();
        let now = files.values().flatten().map(|it| (it.id, world.having(it.id).len()));
        let before = self.copies.replace(now.collect());
        for (id, copies) in &*self.copies.borrow() {
            assert!(*copies > 0, "chunk {id} is lost");
            assert!(
                *copies > 1 || before.get(id) <= Some(copies),
                "chunk {id} was dropped too early"
            );
        }
    }

    /// Checks that all files exist, and that each node has exactly the chunks that it owns.
    async fn check_end(&self, world: &World) {
        let (fs, mut needed, mut files) = (world.master(), BTreeSet::new(), self.files.take());
        for (path, _) in fs.table().records().0.files() {
            let chunks = fs.chunks_of(&path).await.unwrap();
            assert!(chunks.starts_with(&files.remove(&*path).unwrap_or_default()), "{path}");
            needed.extend(chunks.iter().map(|chunk| chunk.id));
        }
        assert_eq!(files, BTreeMap::new(), "they are gone");
        let topology = fs.chunks().topology();
        for (node, it) in &*world.nodes() {
            let owned =
                needed.iter().copied().filter(|id| topology.placement.owns(*node, id.key()));
            let held: Vec<_> = it.chunks.list().into_iter().map(|(id, _)| id).collect();
            assert_eq!(held, owned.collect::<Vec<_>>(), "at {node}");
        }
    }
}

async fn restart(world: &World, node: Uuid, after_seconds: u64) {
    world.change(node, |it| it.power.cancel());
    world.wait(after_seconds).await;
    world.start(node);
}

async fn decommission(world: &World, node: Uuid) {
    if world.ask(async |fs| fs.decommission(node).await).await.is_ok() {
        while !world.nodes()[&node].chunks.dismiss() {
            world.wait(1).await;
        }
        world.destroy(node);
    }
}

#[test]
fn no_acknowledged_chunk_is_lost_or_dropped_too_early_and_all_garbage_goes() {
    let seeds = test_size::count("RAINSTORM_CHUNKS_SEEDS", 4, 8);
    let writes: usize = (0..seeds).map(|seed| History::run(seed).len()).sum();
    assert!(writes as u64 > 10 * seeds, "only {writes} writes");
}

#[test]
fn the_same_seed_gives_the_same_history() {
    assert_eq!(History::run(100), History::run(100));
}
