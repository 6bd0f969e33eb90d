//! Puts, appends and renames while masters are killed, suspended and partitioned. Afterwards every
//! acknowledged write is intact, nothing else exists, and a watch has reported each append once.
//!
//! `RAINSTORM_MASTERS_KILLS` sets the number of kills. `RAINSTORM_MASTERS_OUTAGE` sets how many
//! seconds a master stays suspended or partitioned after the others have failed over.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures::TryStreamExt as _;
use futures::future::join_all;
use object_store::path::Path;
use object_store::{ObjectStore as _, ObjectStoreExt as _, PutMode};
use rainstorm_base::test_size;
use rainstorm_cluster::fs::RemoteStore;
use rainstorm_core::time::{Clock as _, SystemClock};
use rainstorm_testing::{Cluster, Proxy, eventually};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::{program, signal};

const MASTERS: [&str; 3] = ["a", "b", "c"];
const WRITERS: usize = 3;
/// The file that all append to.
const JOURNAL: &str = "journal";
const LINE_BYTES: usize = 1000;

fn line(writer: usize, round: usize) -> String {
    format!("{writer} {round:width$}\n", width = LINE_BYTES - 3)
}

/// Returns the file that a round leaves. Some are in chunks.
fn file(writer: usize, round: usize) -> (Path, String) {
    let lines = if round.is_multiple_of(2) { 40 } else { 1 };
    (format!("files/{writer}-{round}").into(), line(writer, round).repeat(lines))
}

/// Writers whose calls fail or leave a trace if they are applied twice.
pub(crate) struct Load {
    store: RemoteStore,
    /// How many each has finished.
    rounds: [Cell<usize>; WRITERS],
    /// How many appends the watch has told of.
    watched: Cell<usize>,
    is_over: Cell<bool>,
}

impl Load {
    /// Writes for as long as there are faults, and checks what is there afterwards.
    pub(crate) async fn during(store: RemoteStore, faults: impl AsyncFnOnce(&Self)) {
        let load = Self {
            store,
            rounds: Default::default(),
            watched: Cell::new(0),
            is_over: Cell::new(false),
        };
        let (_, index) = load.store.list_at_index(&JOURNAL.into()).await.unwrap();
        let faults = async {
            load.wait_for_progress().await;
            faults(&load).await;
            load.wait_for_progress().await;
            load.is_over.set(true);
        };
        let all = async {
            tokio::join!(faults, join_all((0..WRITERS).map(|writer| load.write(writer))));
            load.check().await;
        };
        tokio::select! {
            () = Box::pin(all) => {}
            () = load.watch(index) => panic!("the watch has ended"),
        }
    }

    async fn write(&self, writer: usize) {
        let new = Path::from(format!("files/{writer}-new"));
        for round in (0..).take_while(|_| !self.is_over.get()) {
            let (path, content) = file(writer, round);
            self.store.put_opts(&new, content.into(), PutMode::Create.into()).await.unwrap();
            self.store.rename_if_not_exists(&new, &path).await.unwrap();
            self.store.append(&JOURNAL.into(), line(writer, round).into()).await.unwrap();
            self.rounds[writer].set(round + 1);
        }
    }

    async fn watch(&self, after: u64) {
        let mut changes = self.store.watch(&JOURNAL.into(), after);
        while let Some(change) = changes.try_next().await.unwrap() {
            let start = (self.watched.replace(self.watched.get() + 1) * LINE_BYTES) as u64;
            assert_eq!(change.written, Some(start..start + LINE_BYTES as u64));
        }
    }

    /// Waits until each writer has done a whole round more.
    pub(crate) async fn wait_for_progress(&self) {
        for (rounds, before) in self.rounds.iter().zip(self.rounds.clone()) {
            eventually("writes continue", async || rounds.get().checked_sub(before.get() + 2))
                .await;
        }
    }

    async fn read(&self, path: &Path) -> String {
        String::from_utf8(self.store.get(path).await.unwrap().bytes().await.unwrap().into())
            .unwrap()
    }

    async fn check(&self) {
        let (journal, mut files) = (self.read(&JOURNAL.into()).await, BTreeMap::new());
        for (writer, rounds) in self.rounds.iter().map(Cell::get).enumerate() {
            let own =
                journal.split_inclusive('\n').filter(|line| line.starts_with(&writer.to_string()));
            assert!(own.eq((0..rounds).map(|round| line(writer, round))), "appends of {writer}");
            files.extend((0..rounds).map(|round| file(writer, round)));
        }
        assert_eq!(journal.len(), files.len() * LINE_BYTES);
        let listed = self.store.list(Some(&"files".into())).map_ok(|file| file.location);
        assert!(listed.try_collect::<Vec<_>>().await.unwrap().iter().eq(files.keys()));
        for (path, content) in &files {
            assert!(self.read(path).await == *content, "{path}");
        }
        eventually("the watch tells of all", async || {
            (self.watched.get() == files.len()).then_some(())
        })
        .await;
    }

    /// Waits until the others have made progress without a master, and as much longer as was asked
    /// for.
    pub(crate) async fn outage(&self) {
        self.wait_for_progress().await;
        let outage = test_size::variable("RAINSTORM_MASTERS_OUTAGE").unwrap_or(0);
        SystemClock.sleep(Duration::from_secs(outage)).await;
    }
}

#[tokio::test]
async fn masters_that_are_killed_at_any_moment_lose_and_repeat_nothing() {
    let (mut cluster, mut random) = (Cluster::of_three(program).await, StdRng::seed_from_u64(14));
    Load::during(cluster.store(), async |load| {
        for kill in 0..test_size::count("RAINSTORM_MASTERS_KILLS", 2, 3) {
            let leader = cluster.settle(&MASTERS).await;
            let victim = if kill % 2 == 0 { &leader } else { MASTERS[random.random_range(0..3)] };
            cluster.kill(victim).await;
            load.wait_for_progress().await;
            cluster.start(victim).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_leader_that_is_stopped_and_woken_changes_nothing() {
    let cluster = Cluster::of_three(program).await;
    Load::during(cluster.store(), async |load| {
        let leader = &cluster.running[&cluster.settle(&MASTERS).await];
        signal(leader, "-STOP").await;
        load.outage().await;
        signal(leader, "-CONT").await;
        cluster.settle(&MASTERS).await;
    })
    .await;
}

#[tokio::test]
async fn a_leader_that_is_heard_but_cannot_be_reached_is_replaced() {
    let (mut cluster, proxy) = (Cluster::new(program), Proxy::start().await);
    cluster.start_behind("a", &proxy).await;
    cluster.start("b").await;
    cluster.start("c").await;
    while cluster.settle(&MASTERS).await != "a" {
        cluster.run_line("masters hand-over --data a").await;
    }
    Load::during(cluster.store(), async |load| {
        proxy.is_cut.send_replace(true);
        load.outage().await;
        proxy.is_cut.send_replace(false);
        cluster.settle(&MASTERS).await;
    })
    .await;
}
