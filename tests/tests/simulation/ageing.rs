//! Runs a light load with constant live data for weeks, and checks by counters that nothing grows.
//!
//! The clock skips most of each day. In the first week, dropped tables accumulate.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::{ObjectMeta, ObjectStore as _};
use rainstorm_core::memory::ProcessBudget;

use crate::clients::Client;
use crate::cluster::{Cluster, Fault};
use crate::world::World;

const RETENTION_DAYS: usize = 7;
const QUEUED: i64 = 20;
const TURNS_PER_DAY: i64 = 3;
/// The timeline deletes its records 2,000 at a time, which takes months here. A fence stays for each leader.
const RECORDS: &str = "catalog/_timeline/records";
const RECORDS_MAX: usize = 2200;
const COUNTERS: [&str; 6] =
    ["files", "stored bytes", "written bytes", "held bytes", "tasks", "subscribers"];
const SCHEMA: [&str; 5] = [
    "CREATE TABLE queue (id BIGINT PRIMARY KEY, state BIGINT)",
    "CREATE INDEX ON queue (state)",
    "INSERT INTO queue SELECT n, n % 2 FROM UNNEST(GENERATE_SERIES(1, 20)) AS u(n)",
    "CREATE TABLE quiet (n BIGINT)",
    "CREATE MATERIALIZED VIEW states AS SELECT state, COUNT(*) AS n, MAX(id) AS last FROM queue GROUP BY state",
];

pub(crate) fn check(world: &'static World, cluster: &mut Cluster, days: u64) {
    let mut client = Client::new(world, &cluster.leaders(), "schema");
    cluster.finish("the schema exists", async move {
        for sql in SCHEMA {
            client.insist(sql).await;
        }
    });
    let usage: Vec<_> = (0..days.cast_signed()).map(|day| live(world, cluster, day)).collect();
    let settled = &usage[RETENTION_DAYS..];
    let (earlier, later) = settled.split_at(settled.len() / 2);
    for (index, counter) in COUNTERS.iter().enumerate() {
        // Compactions make each counter a sawtooth, whose troughs must not rise.
        let [before, after] =
            [earlier, later].map(|days| days.iter().map(|day| day[index]).min().unwrap_or(0));
        if after > before + before / 8 {
            world.fail("ageing", format_args!("the {counter} have grown from {before} to {after}"));
        }
    }
    let left = |kind: &str| {
        let files = files_of(cluster).into_iter();
        files.filter(|file| file.location.as_ref().contains(kind)).count()
    };
    let [temporary, retired, dropped] = ["tables/work-", ".retired", "_dropped_tables/"].map(left);
    if temporary + retired > 0 || !(RETENTION_DAYS - 1..=RETENTION_DAYS).contains(&dropped) {
        let found = format!(
            "{temporary} temporary and {retired} retired files, and {dropped} dropped tables"
        );
        world.fail("ageing", format_args!("{found} are left"));
    }
}

/// Runs one day, and returns the `COUNTERS` at its end.
fn live(world: &'static World, cluster: &mut Cluster, day: i64) -> [usize; COUNTERS.len()] {
    let mut client = Client::new(world, &cluster.leaders(), "application");
    cluster.finish("the day's work is done", async move { work(world, &mut client, day).await });
    // The leader that has retired a table's files does not live to delete them.
    if day % 3 == 2 {
        cluster.run_for(4000..4001);
        cluster.inject(Fault::KillLeader);
    }
    for hours in [1, 1, 22] {
        cluster.run_for(12_000..12_001);
        cluster.scheduler.skip(Duration::from_hours(hours));
    }
    cluster.run_for(12_000..12_001);
    let mut files = files_of(cluster);
    let records = files.extract_if(.., |file| file.location.as_ref().starts_with(RECORDS)).count();
    if records > RECORDS_MAX {
        world.fail("ageing", format_args!("the timeline has {records} records on day {day}"));
    }
    let usage = [
        files.len(),
        files.iter().map(|file| file.size as usize).sum(),
        cluster.store.written_bytes.swap(0, Relaxed),
        ProcessBudget::global().held_bytes(),
        cluster.scheduler.tasks(),
        cluster.member_subscribers(),
    ];
    world.trace("ageing", format_args!("day {day}: {usage:?}"));
    usage
}

async fn work(world: &World, client: &mut Client, day: i64) {
    for oldest in day * TURNS_PER_DAY + 1..=(day + 1) * TURNS_PER_DAY {
        let newest = oldest + QUEUED;
        client.insist(&format!("INSERT INTO queue VALUES ({newest}, {})", newest % 2)).await;
        client.insist(&format!("DELETE FROM queue WHERE id = {oldest}")).await;
    }
    let first =
        client.insist("SELECT MIN(id), (SELECT SUM(n) FROM states) FROM queue").await.rows();
    if first != [[(day + 1) * TURNS_PER_DAY + 1, QUEUED]] {
        world.fail("ageing", format_args!("the queue has {first:?} on day {day}"));
    }
    for sql in [
        "CREATE TEMPORARY TABLE work AS SELECT * FROM queue",
        "CREATE TABLE scratch AS SELECT * FROM queue",
        "CREATE MATERIALIZED VIEW counted AS SELECT COUNT(*) AS n FROM scratch",
        "DROP TABLE scratch CASCADE",
    ] {
        client.insist(sql).await;
    }
    if day == 2 {
        for sql in ["INSERT OVERWRITE quiet VALUES (1)", "TRUNCATE TABLE quiet"] {
            client.insist(sql).await;
        }
    }
}

fn files_of(cluster: &mut Cluster) -> Vec<ObjectMeta> {
    let files = cluster.store.list(None).try_collect();
    cluster.finish("the files are listed", files).expect("the store has no faults")
}
