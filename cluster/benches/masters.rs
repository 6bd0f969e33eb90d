//! Benchmarks the masters' Raft log, and compares it with this machine's limits in the same run.
//!
//! ```text
//! cargo bench --bench masters -- [RECORDS…]
//! ```
//!
//! Measures 4 KiB puts with one and with three masters against `fdatasync`, the failover time after
//! the leader is killed, and the restart time and memory of a master with RECORDS files (default: a
//! million). Each master is a `rainstorm` process with its data in `TMPDIR`.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::ObjectStoreExt as _;
use rainstorm_cluster::fs::{Config, RemoteStore, Sdfs, SdfsStore};
use rainstorm_cluster::identity::DataDirectory;
use rainstorm_engine::time::SystemClock;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The allocator of the `rainstorm` binary, so that clients perform as they do there.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PROGRAM: &str = env!("CARGO_BIN_EXE_rainstorm");
static CONTENT: [u8; 4096] = [7; 4096];
/// The number of writes that a median is computed from.
const SAMPLES: usize = 1000;
const CLIENTS: usize = 64;
const PUTS_PER_CLIENT: usize = 200;
const KILLS: usize = 7;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut sizes: Vec<usize> = std::env::args().filter_map(|word| word.parse().ok()).collect();
    if sizes.is_empty() {
        sizes.push(1_000_000);
    }
    for count in [1, 3] {
        let directory = tempfile::tempdir()?;
        let mut masters = Vec::new();
        for number in 0..count {
            masters.push(Master::start(directory.path().join(number.to_string()), &masters).await?);
        }
        leader(&masters).await?;
        measure_puts(directory.path(), &masters).await?;
        if count > 1 {
            measure_fail_over(masters).await?;
        }
    }
    for records in sizes {
        measure_restart(records).await?;
    }
    Ok(())
}

struct Master {
    process: Child,
    data: PathBuf,
    address: String,
}

impl Master {
    async fn start(data: PathBuf, others: &[Self]) -> Result<Self> {
        let mut command = Command::new(PROGRAM);
        command.args(["master", "--listen", "127.0.0.1:0", "--data"]).arg(&data);
        command.args(others.iter().flat_map(|other| ["--join", &other.address]));
        command.env("RAINSTORM_LOG", "error").stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn()?;
        let mut lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        let address = lines.next_line().await?.ok_or("a master has exited")?.replace("master ", "");
        Ok(Self { process, data, address })
    }
}

fn connect(masters: &[Master]) -> Result<RemoteStore> {
    Ok(RemoteStore::of_masters(
        masters.iter().map(|master| master.address.clone()).collect(),
        None,
    )?)
}

/// Waits until all masters are voters and have caught up, and returns the leader's index.
async fn leader(masters: &[Master]) -> Result<usize> {
    loop {
        let arguments = ["masters", "--format", "csv", "--master", &masters[0].address];
        let rows = String::from_utf8(Command::new(PROGRAM).args(arguments).output().await?.stdout)?;
        let is_ready =
            |row: &&str| row.contains(",alive,") && row.ends_with(",0") && !row.contains("learner");
        let leads = |master: &Master| {
            rows.contains(&format!("{},leader", master.address.replace(':', "-")))
        };
        if rows.lines().filter(is_ready).count() == masters.len()
            && let Some(leader) = masters.iter().position(leads)
        {
            return Ok(leader);
        }
    }
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}

fn report(line: &str) -> Result<()> {
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

/// Returns the median time for `threads` threads to each append 4 KiB to a file and sync it.
fn sync_time(directory: &Path, threads: usize) -> Duration {
    let barrier = Barrier::new(threads);
    let run = |number: usize| {
        let mut file =
            File::create(directory.join(format!("synced-{number}"))).expect("a new file");
        let sample = |_| {
            let began = Instant::now();
            file.write_all(&CONTENT).and_then(|()| file.sync_data()).expect("room on the disk");
            barrier.wait();
            began.elapsed()
        };
        median((0..SAMPLES).map(sample).collect())
    };
    std::thread::scope(|scope| {
        for number in 1..threads {
            scope.spawn(move || run(number));
        }
        run(0)
    })
}

/// Puts files sequentially over a new connection, and returns the latency of each.
async fn put(masters: &[Master], client: usize, files: usize) -> Result<Vec<Duration>> {
    let (store, mut times) = (connect(masters)?, Vec::new());
    for number in 0..files {
        let began = Instant::now();
        store.put(&format!("{client}/{number}").into(), CONTENT.as_slice().into()).await?;
        times.push(began.elapsed());
    }
    Ok(times)
}

async fn measure_puts(directory: &Path, masters: &[Master]) -> Result<()> {
    let (count, sync) = (masters.len(), sync_time(directory, masters.len()));
    let times = put(masters, 0, SAMPLES).await?;
    let single = SAMPLES as f64 / times.iter().sum::<Duration>().as_secs_f64();
    let time = median(times);
    let ratio = time.div_duration_f64(sync);
    report(&format!(
        "{count} masters: put {time:.2?}, {ratio:.1} × {count} fdatasyncs at once ({sync:.2?})"
    ))?;
    let began = Instant::now();
    try_join_all((0..CLIENTS).map(|client| put(masters, client, PUTS_PER_CLIENT))).await?;
    let rate = (CLIENTS * PUTS_PER_CLIENT) as f64 / began.elapsed().as_secs_f64();
    let ratio = rate / single;
    report(&format!(
        "{count} masters: {CLIENTS} clients {rate:.0} puts/s, {ratio:.1} × one ({single:.0})"
    ))
}

async fn measure_fail_over(mut masters: Vec<Master>) -> Result<()> {
    let mut pauses = Vec::new();
    for _ in 0..KILLS {
        let mut killed = masters.remove(leader(&masters).await?);
        killed.process.kill().await?;
        pauses.extend(put(&masters, 0, 1).await?);
        masters.push(Master::start(killed.data, &masters).await?);
    }
    let longest = pauses.iter().copied().max().unwrap_or_default();
    report(&format!(
        "leader killed: next write after {:.2?}, at most {longest:.2?}",
        median(pauses)
    ))
}

/// Writes empty files with 32-byte paths, in unsorted order.
async fn fill(data: &DataDirectory, records: usize) -> Result<()> {
    let config = Config::new(data.files_path(), data.identity().node_id, Arc::new(SystemClock));
    let store = &SdfsStore::new(Sdfs::open(config).await?);
    let first = &"first".into();
    store.put(first, "".into()).await?;
    let copy = |number: usize| async move {
        store.copy(first, &format!("table-{:04}/part-{number:012}.csv", number % 1000).into()).await
    };
    Ok(futures::stream::iter(1..records).map(Ok).try_for_each_concurrent(1024, copy).await?)
}

async fn measure_restart(records: usize) -> Result<()> {
    let directory = tempfile::tempdir()?;
    fill(&DataDirectory::open(directory.path())?, records).await?;
    let began = Instant::now();
    let masters = [Master::start(directory.path().to_owned(), &[]).await?];
    put(&masters, 0, 1).await?;
    let (time, process) =
        (began.elapsed(), masters[0].process.id().ok_or("the master has exited")?);
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let bytes = |field| {
        let text = status.lines().find_map(|line| line.strip_prefix(field)).unwrap_or_default();
        text.trim_end_matches("kB").trim().parse().map(|kibibytes: usize| kibibytes << 10)
    };
    let (held, peak) = (bytes("VmRSS:")?, bytes("VmHWM:")?);
    let (each, held, peak) = (held / records, held >> 20, peak >> 20);
    report(&format!(
        "{records} records: restart {time:.2?}, {held} MiB ({each} B each), at most {peak} MiB"
    ))
}
