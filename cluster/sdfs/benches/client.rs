//! Benchmarks chunk storage, and compares it with this machine's limits in the same run.
//!
//! ```text
//! cargo bench --bench ring
//! ```
//!
//! Measures 64 MiB puts and gets, interleaved with baselines for the disk, the loopback device,
//! BLAKE3 and a plain gRPC stream. Then measures re-replication after one of four nodes is lost.
//! Each node is a `rainstorm` process with its data in `TMPDIR`.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{Read, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{self, BoxFuture};
use futures::{TryStreamExt as _, stream};
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_cluster::fs::{Config, RemoteStore, Sdfs, SdfsStore};
use rainstorm_cluster::identity::unique_id;
use rainstorm_engine::time::{Clock as _, SystemClock};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::ServerStreamingService;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

type Result<T, E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PROGRAM: &str = env!("CARGO_BIN_EXE_rainstorm");
const MIB: usize = 1 << 20;
const FILE_BYTES: usize = 64 * MIB;
/// With this many files, each of the four nodes stores about a gigabyte.
const FILES: usize = 20;

#[tokio::main]
async fn main() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let here = directory.path();
    let (_master, master) = start(here, &["master", "--listen", "127.0.0.1:0"]).await?;
    let mut workers = Vec::new();
    for _ in 0..3 {
        workers.push(start(here, &["worker", "--join", &master]).await?.0);
    }
    while stored_bytes(here).await?.len() < 4 {}
    let store = RemoteStore::of_masters(vec![master], None)?;
    measure_rates(here, &store).await?.report()?;
    measure_repair(here, &store, workers.remove(0)).await
}

async fn start(here: &Path, arguments: &[&str]) -> Result<(Child, String)> {
    let mut command = Command::new(PROGRAM);
    command.args(arguments).current_dir(here).env("RAINSTORM_LOG", "error");
    let mut process = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let mut lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
    let line = lines.next_line().await?.ok_or("a node has exited")?;
    Ok((process, line.replace("master ", "")))
}

/// Returns the stored bytes of each node that is not down, or 0 if it does not respond.
async fn stored_bytes(here: &Path) -> Result<Vec<usize>> {
    SystemClock.sleep(Duration::from_millis(200)).await;
    let listed =
        Command::new(PROGRAM).args(["ring", "--format", "csv"]).current_dir(here).output().await?;
    let listed = String::from_utf8(listed.stdout)?;
    let rows = listed.lines().skip(1).map(|row| row.split(',').collect::<Vec<_>>());
    Ok(rows.filter(|row| row[1] != "down").map(|row| row[5].parse().unwrap_or(0)).collect())
}

/// The throughput of each round in MB/s, by operation.
#[derive(Default)]
struct Rates(BTreeMap<&'static str, Vec<f64>>);

impl Rates {
    async fn take<T>(
        &mut self,
        what: &'static str,
        work: impl Future<Output = Result<T>>,
    ) -> Result<()> {
        let began = Instant::now();
        std::hint::black_box(work.await?);
        let rates = self.0.entry(what).or_default();
        rates.push(FILE_BYTES as f64 / 1e6 / began.elapsed().as_secs_f64());
        rates.sort_by(f64::total_cmp);
        Ok(())
    }

    fn report(&self) -> Result<()> {
        let (mut out, median) = (std::io::stdout(), |what: &str| self.0[what][FILES / 2]);
        for what in self.0.keys() {
            writeln!(out, "{what}: {:.0} MB/s", median(what))?;
        }
        for (what, formula, limit) in [
            (
                "put",
                "min(write / 3, loopback / 4)",
                (median("write") / 3.0).min(median("loopback") / 4.0),
            ),
            ("get here", "min(cached read, BLAKE3)", median("cached read").min(median("BLAKE3"))),
            ("get", "gRPC", median("gRPC")),
        ] {
            writeln!(out, "{what}: {:.2} × {formula}", median(what) / limit)?;
        }
        Ok(())
    }
}

async fn measure_rates(here: &Path, store: &RemoteStore) -> Result<Rates> {
    let config = Config::new(here.join("own"), unique_id(), Arc::new(SystemClock));
    let (own, channel, mut rates) =
        (SdfsStore::new(Sdfs::open(config).await?), Plain::serve().await?, Rates::default());
    for number in 0..FILES {
        let mut content = vec![0; FILE_BYTES];
        blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut content);
        let (content, path, local) =
            (Bytes::from(content), number.to_string().into(), here.join(number.to_string()));
        let mut file = std::fs::File::create(&local)?;
        rates
            .take("write", async { Ok(file.write_all(&content).and_then(|()| file.sync_all())?) })
            .await?;
        rates.take("cached read", async { Ok(drain(std::fs::File::open(&local)?)?) }).await?;
        rates.take("BLAKE3", async { Ok(blake3::hash(&content)) }).await?;
        rates.take("loopback", async { loopback(&content) }).await?;
        rates.take("gRPC", Plain::read(channel.clone())).await?;
        rates.take("put", async { Ok(store.put(&path, content.clone().into()).await?) }).await?;
        rates.take("get", get(store, number)).await?;
        own.put(&path, content.into()).await?;
        rates.take("get here", get(&own, number)).await?;
    }
    Ok(rates)
}

async fn get(store: &dyn ObjectStore, number: usize) -> Result<()> {
    Ok(store
        .get(&number.to_string().into())
        .await?
        .into_stream()
        .map_ok(drop)
        .try_collect()
        .await?)
}

fn drain(mut input: impl Read) -> std::io::Result<()> {
    let mut buffer = vec![0; MIB];
    (0..FILE_BYTES / MIB).try_for_each(|_| input.read_exact(&mut buffer))
}

fn loopback(content: &[u8]) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut sender = TcpStream::connect(listener.local_addr()?)?;
    std::thread::scope(|scope| {
        scope.spawn(|| sender.write_all(content));
        Ok(drain(listener.accept()?.0)?)
    })
}

async fn measure_repair(here: &Path, store: &RemoteStore, mut lost: Child) -> Result<()> {
    lost.kill().await?;
    let had: usize = stored_bytes(here).await?.iter().sum();
    while stored_bytes(here).await?.len() == 4 {}
    let (began, mut reads) = (Instant::now(), 0);
    while stored_bytes(here).await?.iter().any(|bytes| *bytes < FILES * FILE_BYTES) {
        get(store, reads % FILES).await?;
        reads += 1;
    }
    let (megabytes, time) = ((3 * FILES * FILE_BYTES - had) / 1_000_000, began.elapsed());
    Ok(writeln!(
        std::io::stdout(),
        "repair: {megabytes} MB {time:.1?} after the dwell, beside {reads} gets"
    )?)
}

/// A baseline gRPC service with tonic's defaults. It streams one file's size from memory.
#[derive(Clone)]
struct Plain;

impl Plain {
    async fn serve() -> Result<Channel> {
        let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?.with_nodelay(Some(true));
        let endpoint = Channel::from_shared(format!("http://{}", incoming.local_addr()?))?;
        tokio::spawn(Server::builder().serve_with_incoming(Self, incoming));
        Ok(endpoint.connect().await?)
    }

    async fn read(channel: Channel) -> Result<()> {
        let (mut client, codec) =
            (tonic::client::Grpc::new(channel), ProstCodec::<(), Bytes>::default());
        client.ready().await?;
        let replies = client.server_streaming(Request::new(()), "/".parse()?, codec).await?;
        Ok(replies.into_inner().map_ok(drop).try_collect().await?)
    }
}

impl Service<http::Request<Body>> for Plain {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let mut server = tonic::server::Grpc::new(ProstCodec::<Bytes, ()>::default());
        Box::pin(async move { Ok(server.server_streaming(Pieces, request).await) })
    }
}

struct Pieces;

impl ServerStreamingService<()> for Pieces {
    type Response = Bytes;
    type ResponseStream = stream::Iter<std::iter::RepeatN<Result<Bytes, Status>>>;
    type Future = future::Ready<Result<Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, _: Request<()>) -> Self::Future {
        future::ok(Response::new(stream::iter(std::iter::repeat_n(
            Ok(vec![7; MIB].into()),
            FILE_BYTES / MIB,
        ))))
    }
}
