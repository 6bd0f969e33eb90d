//! A chaos test: injects random faults into a cluster and checks its tables at the end.
//!
//! Each kind of fault occurs once, unless `RAINSTORM_CHAOS_FAULTS` sets the number of faults.
//! `RAINSTORM_CHAOS_SEED` repeats their order.

use std::collections::BTreeMap;

use libtest_mimic::{Failed, Trial};
use rainstorm_base::test_size;
use rainstorm_core::time::{Clock as _, SystemClock};
use rainstorm_testing::{Cluster, Proxy, pause, retry, signal};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt, SeedableRng};
use tokio::process::Child;

use super::oracle;
use super::program::{program, serving, trial};

/// Events that come between two faults, about.
const EVENTS_PER_FAULT: u64 = 2000;
const EVENTS_PER_SECOND: u64 = 3000;
/// Events in a second of their own time.
const RATE: u64 = 500;
const OTHER_MASTERS: [&str; 2] = ["b", "c"];
const WORKERS_MAX: usize = 6;
const SOURCE: &str = include_str!("../../../sql-examples/nexmark/source.sql");
const QUERIES: [(&str, &str); 3] = [
    ("nexmark_q5", include_str!("../../../sql-examples/nexmark/q5.sql")),
    ("nexmark_q8", include_str!("../../../sql-examples/nexmark/q8.sql")),
    ("nexmark_q17", include_str!("../../../sql-examples/nexmark/q17.sql")),
];
/// What is written, all as text: it is compared, not computed with.
const TABLES: [(&str, &str); 5] = [
    ("nexmark_q5", "auction STRING, num STRING"),
    ("nexmark_q8", "id STRING, name STRING, stime STRING"),
    (
        "nexmark_q17",
        "auction STRING, `day` STRING, total_bids STRING, rank1_bids STRING, rank2_bids STRING,
         rank3_bids STRING, min_price STRING, max_price STRING, avg_price STRING, sum_price STRING",
    ),
    ("bids", "auction STRING, bidder STRING, price STRING"),
    ("sellers", "seller STRING, auctions STRING"),
];
const OTHERS: &str = "
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///bids', 'format' = 'csv');
INSERT INTO bids SELECT auction, bidder, price FROM bid;
CREATE TABLE sellers (seller BIGINT, auctions BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///sellers', 'format' = 'csv');
INSERT OVERWRITE sellers SELECT seller, COUNT(*) FROM auction GROUP BY seller;";

#[derive(Debug, Clone, Copy)]
enum Fault {
    KillWorker,
    FreezeWorker,
    StopWorker,
    AddWorker,
    DrainWorker,
    CutConnections,
    Rescale,
    KillOtherMaster,
    KillFirstMaster,
}

const FAULTS: [Fault; 9] = [
    Fault::KillWorker,
    Fault::FreezeWorker,
    Fault::StopWorker,
    Fault::AddWorker,
    Fault::DrainWorker,
    Fault::CutConnections,
    Fault::Rescale,
    Fault::KillOtherMaster,
    Fault::KillFirstMaster,
];

/// Returns `count` faults. No kind repeats before all others have occurred.
fn schedule(count: usize, random: &mut StdRng) -> Vec<Fault> {
    let rounds = std::iter::repeat_with(|| {
        let mut round = FAULTS;
        round.shuffle(random);
        round
    });
    rounds.flatten().take(count).collect()
}

pub(crate) fn trials() -> Vec<Trial> {
    vec![trial("chaos::tables_are_right_whatever_breaks", tables_are_right_whatever_breaks)]
}

async fn tables_are_right_whatever_breaks() -> Result<(), Failed> {
    let faults = test_size::variable("RAINSTORM_CHAOS_FAULTS").unwrap_or(FAULTS.len() as u64);
    let now_ms = SystemClock.now_ms().unsigned_abs();
    let seed = test_size::variable("RAINSTORM_CHAOS_SEED").unwrap_or(now_ms % 1_000_000);
    // Before, for a run that hangs.
    {
        eprintln!("RAINSTORM_CHAOS_SEED={seed}");
    }
    let outcome = check(faults, &mut StdRng::seed_from_u64(seed)).await;
    outcome.map_err(|failed| {
        let message = failed.message().unwrap_or_default();
        format!("RAINSTORM_CHAOS_SEED={seed} RAINSTORM_CHAOS_FAULTS={faults}\n{message}").into()
    })
}

async fn check(faults: u64, random: &mut StdRng) -> Result<(), Failed> {
    let events = (faults + 2) * EVENTS_PER_FAULT;
    let expected = batch_tables(events).await?;
    let (has_key, masters) = (random.random_bool(0.5), if random.random_bool(0.5) { 3 } else { 1 });
    let mut chaos = Chaos::start(has_key, masters).await;
    chaos.cluster.write("jobs.sql", &script(events));
    chaos.cluster.run(["submit", "jobs.sql", "--parallelism", "3"]).await.success()?;
    let kinds = schedule(faults as usize, random);
    for fault in &kinds {
        pause(random.random_range(200..900)).await;
        chaos.inject(*fault, random).await?;
    }
    let job = chaos.end_of_job().await?;
    if !job.contains("\"state\":\"finished\"") {
        return Err(format!("after {kinds:?}: {job}").into());
    }
    chaos.await_members(masters).await;
    let found = tables(&chaos.cluster).await?;
    let rows = found.values().map(Vec::len).sum::<usize>();
    println!("{masters} masters, key: {has_key}, faults: {kinds:?}\n{rows} rows of {job}");
    for (name, expected) in &expected {
        let (more, fewer) = (without(&found[name], expected), without(expected, &found[name]));
        if !more.is_empty() || !fewer.is_empty() {
            let text = format!("after {kinds:?}: {name} has {more:?} and lacks {fewer:?}");
            return Err(text.into());
        }
    }
    Ok(())
}

/// Returns the first of the rows that are not among others as often.
fn without(rows: &[String], others: &[String]) -> Vec<String> {
    let mut rest = BTreeMap::<&str, usize>::new();
    for other in others {
        *rest.entry(other).or_default() += 1;
    }
    let is_missing = |row: &&String| match rest.get_mut(row.as_str()) {
        Some(times @ 1..) => {
            *times -= 1;
            false
        }
        _ => true,
    };
    rows.iter().filter(is_missing).take(5).cloned().collect()
}

/// Returns what the batch engine puts into each table.
async fn batch_tables(events: u64) -> Result<BTreeMap<&'static str, Vec<String>>, Failed> {
    let queries = [
        oracle::text("q5")?,
        oracle::text("q8")?,
        oracle::text("q17")?,
        "SELECT auction, bidder, price FROM bid".to_owned(),
        "SELECT seller, count(*) FROM auction GROUP BY seller".to_owned(),
    ];
    let mut tables = BTreeMap::new();
    for ((name, _), query) in TABLES.into_iter().zip(queries) {
        let text = oracle::rows_at_rate(&query, events, RATE).await?;
        tables.insert(name, text.lines().skip(1).map(str::to_owned).collect());
    }
    Ok(tables)
}

fn script(events: u64) -> String {
    let options = format!(
        "'events' = '{events}', 'rate' = '{RATE}', 'rows-per-second' = '{EVENTS_PER_SECOND}'"
    );
    let source = SOURCE.replace("'events' = '${EVENTS}'", &options);
    let queries =
        QUERIES.map(|(name, query)| query.replace("'connector' = 'blackhole'", &files(name)));
    format!(
        "SET 'execution.checkpointing.interval' = '200 ms';\n{source}{}{OTHERS}",
        queries.concat()
    )
}

fn files(table: &str) -> String {
    format!("'connector' = 'filesystem', 'path' = 'sdfs:///{table}', 'format' = 'csv'")
}

/// Returns the rows of all tables, sorted.
async fn tables(cluster: &Cluster) -> Result<BTreeMap<&'static str, Vec<String>>, Failed> {
    let mut tables = BTreeMap::new();
    for (name, columns) in TABLES {
        let read = format!(
            "CREATE TABLE {name} ({columns}) WITH ({}); SELECT * FROM {name};",
            files(name)
        );
        let text = cluster.script(&read, &["--format", "csv"]).await?;
        let mut rows: Vec<String> = text.lines().skip(1).map(str::to_owned).collect();
        rows.sort_unstable();
        tables.insert(name, rows);
    }
    Ok(tables)
}

/// A cluster whose first master, `a`, is behind a proxy.
struct Chaos {
    cluster: Cluster,
    proxy: Proxy,
    has_other_masters: bool,
    /// The workers and their addresses. Each new worker has a new name and address.
    workers: Vec<(Child, String)>,
}

impl Chaos {
    async fn start(has_key: bool, masters: usize) -> Self {
        let (mut cluster, proxy) = (Cluster::new(program), Proxy::start().await);
        if has_key {
            cluster.write("cluster.key", &cluster.output(&["key"]).await);
            cluster.variables.push(("RAINSTORM_CLUSTER_KEY_FILE", "cluster.key"));
        }
        cluster.start_behind("a", &proxy).await;
        for name in &OTHER_MASTERS[..masters - 1] {
            cluster.start(name).await;
        }
        let mut chaos =
            Self { cluster, proxy, has_other_masters: masters > 1, workers: Vec::new() };
        for _ in 0..4 {
            chaos.join().await;
        }
        chaos
    }

    async fn join(&mut self) {
        let arguments = ["worker", "--slots", "1", "--join", self.cluster.address("a")];
        self.workers.push(serving(&self.cluster, &arguments).await);
    }

    async fn inject(&mut self, fault: Fault, random: &mut StdRng) -> Result<(), Failed> {
        let index = random.random_range(0..self.workers.len());
        match fault {
            Fault::KillWorker => {
                self.workers.swap_remove(index).0.kill().await?;
                self.join().await;
            }
            Fault::FreezeWorker => {
                let stopped = &self.workers[index].0;
                signal(stopped, "-STOP").await;
                // Some are given up meanwhile, and wake as zombies.
                pause(random.random_range(50..6000)).await;
                signal(stopped, "-CONT").await;
            }
            Fault::StopWorker => {
                let (mut leaves, _) = self.workers.swap_remove(index);
                signal(&leaves, "-TERM").await;
                self.join().await;
                leaves.wait().await?;
            }
            Fault::AddWorker if self.workers.len() < WORKERS_MAX => {
                self.join().await;
            }
            Fault::AddWorker | Fault::CutConnections => {
                self.proxy.reset();
            }
            Fault::DrainWorker => {
                let (mut drained, address) = self.workers.swap_remove(index);
                let name = address.replace(':', "-");
                // It says so where tasks have nowhere to go.
                self.cluster.run(["drain", &name]).await;
                drained.kill().await?;
                self.join().await;
            }
            Fault::Rescale => {
                let tasks = random.random_range(1..=4);
                let alter = format!("ALTER JOB jobs SET PARALLELISM = {tasks}");
                // The job may be about to start again for another reason.
                self.cluster.run(["sql", "-c", &alter]).await;
            }
            Fault::KillOtherMaster if self.has_other_masters => {
                let name = OTHER_MASTERS[random.random_range(0..OTHER_MASTERS.len())];
                self.cluster.kill(name).await;
                pause(random.random_range(0..2500)).await;
                self.cluster.start(name).await;
            }
            Fault::KillOtherMaster | Fault::KillFirstMaster => {
                self.cluster.kill("a").await;
                pause(random.random_range(0..500)).await;
                self.cluster.start_behind("a", &self.proxy).await;
            }
        }
        Ok(())
    }

    /// Waits until all nodes are members. A master that has just restarted does not know the workers
    /// yet, and cannot read their chunks.
    async fn await_members(&self, masters: usize) {
        retry(async || {
            let members = self.cluster.output(&["members", "--format", "json"]).await;
            let alive = members.matches("\"state\":\"alive\"").count();
            if alive >= masters + self.workers.len() { Ok(()) } else { Err(members) }
        })
        .await;
    }

    /// Waits for the end of the job, and returns what is told of it.
    async fn end_of_job(&self) -> Result<String, Failed> {
        let mut jobs = String::new();
        for _ in 0..600 {
            let arguments = ["jobs", "--format", "json"];
            jobs = self.cluster.run(arguments).await.success()?;
            if ["finished", "failed", "cancelled"].iter().any(|end| jobs.contains(end)) {
                break;
            }
            pause(300).await;
        }
        Ok(jobs)
    }
}
