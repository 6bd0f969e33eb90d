//! A replica has the leader's rows, whenever either of them merges changes and the leader flushes.

use std::sync::Arc;

use async_trait::async_trait;
use futures::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use rainstorm_base::time::SimulatedClock;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::Storage;
use rainstorm_relation::{Part, Snapshot};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio_util::sync::CancellationToken;

use crate::keyed::testing::{Row, changes_of, relation, rows_of};
use crate::{Access, Feed, Opener, ReplicaTimeline, Timestamp, Update, Upstream, Write};

struct Confirming;

#[async_trait]
impl Upstream for Confirming {
    async fn confirm(&self) -> Result<()> {
        Ok(())
    }
}

fn sent(feed: &mut Feed) -> Update {
    Update::decode(&feed.update().encode().unwrap()).unwrap()
}

async fn rows(snapshot: &Snapshot, context: &ConnectorContext) -> Vec<Row> {
    let batches: Vec<_> =
        snapshot.read(&snapshot.relation.schema, context).try_collect().await.unwrap();
    let mut rows: Vec<_> = batches.iter().flat_map(rows_of).collect();
    rows.sort();
    rows
}

#[tokio::test]
async fn a_replica_has_the_rows_of_its_last_update_and_leases_their_files() {
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store))]);
    let context = ConnectorContext { storage, clock: Arc::new(SimulatedClock::new(1_000_000)) };
    let leader = Opener::new(&store, &context, 1).open().await.unwrap();
    let tables = [relation("t", &[])];
    let (table, url) = (&tables[0], tables[0].url());
    let mut feed = Feed::new(&leader);
    feed.follow(table).await.unwrap();
    let stopped = CancellationToken::new();
    let replica =
        ReplicaTimeline::new(sent(&mut feed), &store, &context, Arc::new(Confirming), &stopped);
    let read =
        || replica.read(&tables, Timestamp::default()).unwrap().snapshots.remove(url).unwrap();
    let mut random = StdRng::seed_from_u64(1);
    let mut written = Vec::<Row>::new();
    let mut longest = 0;
    for id in 0..300 {
        let old = Vec::from_iter((id % 5 == 4).then(|| written.remove(0)));
        written.push((Some(id), None));
        let locks = leader.lock(&[(Arc::clone(table), Access::Update)]).await.unwrap();
        let parts = vec![Part::Rows(changes_of(&old, &[(Some(id), None)]))];
        leader.write(url, Write { parts, ..Write::default() }, locks).await.unwrap();
        if id % 100 == 99 {
            // The flush ends among the changes that the replica has.
            let changes = leader.latest(url).unwrap().changes;
            assert!(leader.store(url, changes[changes.len() - 1].at.previous()).await.unwrap());
        } else if id > 100 && random.random_bool(0.05) {
            leader.merge(table).await.unwrap();
        }
        if random.random_bool(0.7) {
            replica.apply(sent(&mut feed));
            replica.maintain().await.unwrap();
            feed.release(&replica.take_released());
            assert_eq!(rows(&read(), &context).await, written);
            longest = if id > 100 { longest.max(read().changes.len()) } else { 0 };
        }
    }
    assert!(longest < 90, "{longest}");

    replica.apply(sent(&mut feed));
    let held = read();
    feed.unfollow(url);
    replica.apply(sent(&mut feed));
    feed.release(&replica.take_released());
    assert!(replica.timeline.follow(table, false).await.is_err());
    assert_ne!(leader.leased_files(url), rainstorm_relation::Leased::default());
    drop(held);
    feed.release(&replica.take_released());
    assert_eq!(leader.leased_files(url), rainstorm_relation::Leased::default());
}
