//! Tests of the outbox against a target in memory, with injected faults.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures::{FutureExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};

use super::*;
use crate::connector::{Committable, ConnectorContext};
use crate::storage::Storage;
use crate::time::{Clock, Instant, SimulatedClock};
use crate::{Attempt, Epoch, Error, ErrorKind, Generation, JobId, OperatorId, Result};

/// Three records of this size do not fit into a chunk, and two do.
const LARGE: usize = 2 << 20;

#[derive(Debug, Default)]
struct Server {
    /// The first byte of each committed record.
    rows: Vec<u8>,
    entries: Entries,
    /// The newest session of each lane.
    sessions: BTreeMap<Lane, u32>,
    calls: u32,
    /// The numbers of the calls that fail.
    failing: Vec<u32>,
}

#[derive(Debug, Clone)]
struct Fake {
    server: Arc<Mutex<Server>>,
    clock: Arc<SimulatedClock>,
    name: &'static str,
}

fn transient(message: &str) -> Error {
    Error::External { message: message.to_owned(), is_transient: true }
}

impl Fake {
    fn call<T>(&self, action: impl FnOnce(&mut Server) -> Result<T>) -> Result<T> {
        let mut server = self.server.lock().unwrap();
        server.calls += 1;
        if server.failing.contains(&server.calls) {
            return Err(transient("unreachable"));
        }
        action(&mut server)
    }
}

#[async_trait]
impl Target for Fake {
    fn ledger_name(&self) -> String {
        self.name.to_owned()
    }

    async fn prepare(&self) -> Result<()> {
        Ok(())
    }

    async fn read(&self, _: Visibility) -> Result<Entries> {
        self.call(|server| Ok(server.entries.clone()))
    }

    async fn write(&self, key: &str, value: &str) -> Result<()> {
        self.call(|server| Ok(server.entries.insert(key.to_owned(), value.to_owned()))).map(drop)
    }

    async fn fence(&self, lane: Lane) -> Result<Box<dyn Session>> {
        let number = self.call(|server| {
            Ok(*server.sessions.entry(lane).and_modify(|it| *it += 1).or_default())
        })?;
        Ok(Box::new(FakeSession { target: self.clone(), lane, number, open: Vec::new() }))
    }
}

struct FakeSession {
    target: Fake,
    lane: Lane,
    number: u32,
    open: Vec<u8>,
}

#[async_trait]
impl Session for FakeSession {
    async fn send(&mut self, records: &[u8]) -> Result<()> {
        // A slow target, so that a transaction has two chunks.
        self.target.clock.wait_until(self.target.clock.instant() + Duration::from_secs(1));
        self.open.extend(records.iter().step_by(LARGE));
        self.target.call(|_| Ok(()))
    }

    async fn commit(&mut self, key: &str, value: &str) -> Result<()> {
        self.target.call(|server| {
            if server.sessions[&self.lane] != self.number {
                return Err(transient("fenced"));
            }
            server.rows.append(&mut self.open);
            server.entries.insert(key.to_owned(), value.to_owned());
            Ok(())
        })?;
        // The reply may be lost.
        self.target.call(|_| Ok(()))
    }
}

struct World {
    fake: Fake,
    store: Arc<dyn ObjectStore>,
    outbox: Outbox,
}

fn run() -> JobId {
    JobId::new("copy-1a")
}

fn checkpoint(generation: u64, epoch: u64) -> Checkpoint {
    Checkpoint { generation: Generation(generation), epoch: Epoch(epoch) }
}

impl World {
    fn new() -> Self {
        let clock = Arc::new(SimulatedClock::new(0));
        let fake = Fake { server: Arc::default(), clock: Arc::clone(&clock), name: "ledger 'a'" };
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let storage = Storage::default().with_state_directory(&store, Path::from("job/state"));
        let outbox = Outbox {
            sink: OperatorId(7),
            table: "out".to_owned(),
            target: Arc::new(fake.clone()),
            context: ConnectorContext { storage, clock },
            staged_bytes_max: 1,
            accepts_duplicates: false,
        };
        Self { fake, store, outbox }
    }

    fn stager(&self, generation: u64, attempt: u32) -> Stager {
        Stager::new(&self.outbox, 0, &format!("{}-{generation}-{attempt}-3", run())).unwrap()
    }

    fn staging(&self) -> Staging {
        Staging::of(&self.outbox).unwrap()
    }

    fn publisher(&self) -> Publisher {
        Publisher::new(self.outbox.clone())
    }

    /// Publishes like a master, which retries transient errors.
    async fn publish(&self, publication: &Publication) -> Result<()> {
        let mut publisher = self.publisher();
        loop {
            match publisher.advance(publication).await {
                Ok(true) => return Ok(()),
                Err(error) if error.kind() != ErrorKind::Retry => return Err(error),
                _ => {}
            }
        }
    }

    fn rows(&self) -> Vec<u8> {
        self.fake.server.lock().unwrap().rows.clone()
    }

    async fn files(&self) -> Vec<String> {
        let names = self.store.list(None).map_ok(|file| file.location.filename().unwrap().into());
        names.try_collect().await.unwrap()
    }

    /// Runs a future, advancing the clock whenever it waits.
    async fn hurry<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = Box::pin(future);
        loop {
            if let Some(result) = (&mut future).now_or_never() {
                return result;
            }
            self.fake.clock.wait_until(self.fake.clock.instant() + Duration::from_millis(100));
            tokio::task::yield_now().await;
        }
    }
}

async fn stage(stager: &mut Stager, rows: &[u8], size: usize, epoch: u64) -> Vec<Committable> {
    for row in rows {
        stager.write(&vec![*row; size]).await.unwrap();
    }
    stager.prepare(Epoch(epoch)).await.unwrap()
}

fn publication(checkpoint: Checkpoint, committables: Vec<Committable>) -> Publication {
    let generation = checkpoint.generation;
    Publication { run: run(), generation, checkpoint, writer: 0, committables }
}

/// Stages checkpoints 1 and 2 of generation 1, with one row each.
async fn two_checkpoints(world: &World) -> [Publication; 2] {
    let mut stager = world.stager(1, 1);
    let first = publication(checkpoint(1, 1), stage(&mut stager, &[1], 1, 1).await);
    [first, publication(checkpoint(1, 2), stage(&mut stager, &[2], 1, 2).await)]
}

#[tokio::test]
async fn any_two_faults_neither_lose_nor_repeat_nor_reorder_a_row() {
    let world = World::new();
    let mut stager = world.stager(1, 1);
    // Checkpoint 1 failed, so checkpoint 2 has two committables.
    let mut committables = stage(&mut stager, &[1], 1, 1).await;
    committables.extend(stage(&mut stager, &[2], 1, 2).await);
    committables.extend(stage(&mut stager, &[3], 1, 3).await);
    committables.reverse();
    let publication = publication(checkpoint(1, 3), committables);
    for first in 0..12 {
        for second in first..20 {
            let server = Server { failing: vec![first, second], ..Server::default() };
            *world.fake.server.lock().unwrap() = server;
            world.publish(&publication).await.unwrap();
            world.publish(&publication).await.unwrap();
            assert_eq!(world.rows(), [1, 2, 3], "calls {first} and {second} fail");
        }
    }
}

#[tokio::test]
async fn a_zombie_publishes_nothing_twice() {
    let world = World::new();
    let mut stager = world.stager(1, 1);
    let first = publication(checkpoint(1, 1), stage(&mut stager, &[1, 2, 3, 4, 5], LARGE, 1).await);
    let mut zombie = world.publisher();
    assert!(!zombie.advance(&first).await.unwrap());
    assert_eq!(world.rows(), [1, 2, 3, 4]);
    world.publish(&first).await.unwrap();
    assert_eq!(zombie.advance(&first).await.unwrap_err().to_string(), "fenced");
    assert!(zombie.advance(&first).await.unwrap());
    let second = publication(checkpoint(1, 2), stage(&mut stager, &[6], 1, 2).await);
    world.publish(&second).await.unwrap();
    let error = world.publish(&first).await.unwrap_err().to_string();
    assert!(error.contains("has published checkpoint 2"), "{error}");
    assert_eq!(world.rows(), [1, 2, 3, 4, 5, 6]);
}

#[tokio::test]
async fn a_zombie_cannot_publish_a_checkpoint_that_a_restore_has_discarded() {
    let world = World::new();
    let [first, second] = two_checkpoints(&world).await;
    let mut zombie = world.publisher();
    assert!(zombie.advance(&first).await.unwrap());
    let restored = Some(first.checkpoint);
    Ownership(&world.outbox).claim(&run(), Generation(2), restored, &[0]).await.unwrap();
    assert_eq!(zombie.advance(&second).await.unwrap_err().to_string(), "fenced");
    let error = zombie.advance(&second).await.unwrap_err().to_string();
    assert!(error.contains("its generation is now 2"), "{error}");
    assert_eq!(world.rows(), [1]);
}

#[tokio::test]
async fn a_rollback_is_refused_unless_duplicates_are_accepted() {
    let world = World::new();
    let [first, second] = two_checkpoints(&world).await;
    world.publish(&first).await.unwrap();
    // As seen from a backup, the job has since run for several generations.
    let later = checkpoint(5, 2);
    world.publish(&publication(later, second.committables)).await.unwrap();
    let (run, restored) = (run(), Some(first.checkpoint));
    let before = world.fake.server.lock().unwrap().entries.clone();
    Ownership(&world.outbox).check(Some(&run), Some(later)).await.unwrap();
    let error = Ownership(&world.outbox).check(Some(&run), restored).await.unwrap_err();
    assert!(error.to_string().contains("already has the rows of checkpoint 2"), "{error}");
    assert_eq!(world.fake.server.lock().unwrap().entries, before);

    let lenient = Outbox { accepts_duplicates: true, ..world.outbox.clone() };
    Ownership(&lenient).check(Some(&run), restored).await.unwrap();
    Ownership(&lenient).claim(&run, Generation(2), restored, &[]).await.unwrap();
    world.publish(&Publication { generation: Generation(2), ..first }).await.unwrap();
    let replayed = stage(&mut world.stager(2, 1), &[2], 1, 2).await;
    world.publish(&publication(checkpoint(2, 2), replayed)).await.unwrap();
    assert_eq!(world.rows(), [1, 2, 2]);
}

#[tokio::test]
async fn a_second_job_is_refused_only_while_the_first_runs() {
    let world = World::new();
    let (ownership, run) = (Ownership(&world.outbox), run());
    ownership.claim(&run, Generation(1), None, &[]).await.unwrap();
    let heartbeat = async {
        world.fake.clock.sleep(HEARTBEAT_INTERVAL).await;
        ownership.renew(&run).await.unwrap();
    };
    let (refused, ()) =
        world.hurry(futures::future::join(ownership.check(None, None), heartbeat)).await;
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("another running job (copy-1a) uses ledger 'a'"), "{error}");

    // The first job is killed or paused, and the second waits for its lease.
    world.hurry(ownership.check(None, None)).await.unwrap();
    assert!(world.fake.clock.instant() >= Instant::from_millis(12_000));
    let second = JobId::new("copy-2b");
    ownership.claim(&second, Generation(1), None, &[]).await.unwrap();
    assert_eq!(ownership.renew(&run).await.unwrap_err().kind(), ErrorKind::Invalid);
    ownership.release(&run).await.unwrap();
    ownership.renew(&second).await.unwrap();

    ownership.release(&second).await.unwrap();
    ownership.check(None, None).now_or_never().unwrap().unwrap();
}

#[tokio::test]
async fn a_sweep_keeps_only_what_a_later_checkpoint_may_name() {
    let world = World::new();
    stage(&mut world.stager(1, 1), &[9], 1, 1).await;
    let mut stager = world.stager(1, 2);
    let first = stage(&mut stager, &[1], 1, 2).await;
    stage(&mut stager, &[2], 1, 3).await;
    stage(&mut world.stager(2, 1), &[3], 1, 3).await;
    world.staging().mark_delayed(&first).await.unwrap();
    world.staging().sweep(checkpoint(1, 2), Attempt(2)).await.unwrap();
    assert_eq!(world.files().await, ["1-2-2-0-0.chunk", "2-1-0-0-0.chunk"]);
}

#[tokio::test]
async fn a_writer_waits_at_its_bound_only_for_a_publication_in_progress() {
    let world = World::new();
    let mut stager = world.stager(1, 1);
    let first = stage(&mut stager, &[1], 1, 1).await;
    stage(&mut stager, &[2, 3, 4], LARGE, 2).await;
    world.staging().mark_delayed(&first).await.unwrap();
    let mut blocked = Box::pin(stage(&mut stager, &[5, 6, 7], LARGE, 3));
    let an_hour = world.fake.clock.sleep(Duration::from_hours(1));
    let waited = world.hurry(futures::future::select(&mut blocked, an_hour)).await;
    assert!(matches!(waited, futures::future::Either::Right(_)));
    drop(waited);
    world.staging().sweep(checkpoint(1, 1), Attempt(1)).await.unwrap();
    // A deposed master marks the publication late.
    world.staging().mark_delayed(&first).await.unwrap();
    assert_eq!(world.hurry(blocked).await.len(), 1);
}

#[tokio::test]
async fn a_missing_or_damaged_chunk_is_an_error() {
    let world = World::new();
    let [first, _] = two_checkpoints(&world).await;
    let path = Path::from("job/outbox/0000000000000007/1-1-0-0-0.chunk");
    world.store.put(&path, "rainstorm outbox 1\nnonsense".into()).await.unwrap();
    assert!(world.publish(&first).await.unwrap_err().to_string().ends_with("it is damaged"));
    world.store.delete(&path).await.unwrap();
    assert!(world.publish(&first).await.unwrap_err().to_string().ends_with("is missing"));
}

#[tokio::test]
async fn the_ledger_can_be_replaced_only_when_everything_is_published() {
    let mut world = World::new();
    let [first, _] = two_checkpoints(&world).await;
    let restored = Publication { generation: Generation(2), ..first };
    world.outbox.target = Arc::new(Fake { name: "ledger 'b'", ..world.fake.clone() });
    let error = world.publish(&restored).await.unwrap_err().to_string();
    assert!(error.contains("its progress is under ledger 'a'"), "{error}");
    world.staging().sweep(checkpoint(1, 1), Attempt(1)).await.unwrap();
    world.publish(&restored).await.unwrap();
    assert!(world.rows().is_empty());
}

#[tokio::test]
async fn committables_and_entries_have_a_stable_form() {
    let world = World::new();
    let [first, _] = two_checkpoints(&world).await;
    world.publish(&first).await.unwrap();
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    assert_eq!(
        json(&first.committables[0].0),
        json(r#"{"version":1,"stamp":[1,1,0],"writer":0,"chunks":1,"ledger":"ledger 'a'"}"#)
    );
    assert_eq!(
        json(&world.fake.server.lock().unwrap().entries["progress/copy-1a/0000000000000007/0"]),
        json(r#"{"version":1,"generation":1,"checkpoint":1,"position":1}"#)
    );
    let error = Publication::by_writer(&[Committable(r#"{"version":2}"#.into())]).unwrap_err();
    assert!(error.to_string().contains("version 2 of the format 'outbox'"), "{error}");
}
