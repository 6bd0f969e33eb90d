//! The client of `tests/services/run bench --measures masters,sdfs`, which starts the nodes.
//!
//! The arguments are an operation, a number, and the masters' addresses with commas between them.
//! It prints the seconds of each step as JSON. Baselines use files in the working directory.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::File;
use std::io::{Read, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Barrier};
use std::task::{Context, Poll};
use std::time::Instant;

use bytes::Bytes;
use futures::future::{self, BoxFuture};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::ids::unique_id;
use rainstorm_base::time::SystemClock;
use rainstorm_sdfs::{Config, RemoteStore, Sdfs, SdfsStore};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::ServerStreamingService;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

type Result<T, E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

/// The allocator of the `rainstorm` program, so that clients perform as they do there.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const MIB: usize = 1 << 20;
const FILE_BYTES: usize = 64 * MIB;
static SMALL_FILE: [u8; 4096] = [7; 4096];
const SEQUENTIAL_PUTS: usize = 1000;
const CLIENTS: usize = 64;
const PUTS_PER_CLIENT: usize = 200;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [operation, number, masters] = arguments.as_slice() else {
        return Ok(writeln!(std::io::stdout(), "use tests/services/run bench")?);
    };
    let mut runtime = match operation.as_str() {
        "transfers" | "get" => tokio::runtime::Builder::new_multi_thread(),
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    let times = runtime.enable_all().build()?.block_on(run(operation, number.parse()?, masters))?;
    Ok(serde_json::to_writer(std::io::stdout(), &times.0)?)
}

async fn run(operation: &str, number: usize, masters: &str) -> Result<Times> {
    match operation {
        "put" => put(masters, 0, number).await,
        "puts" => compare_puts(masters, number).await,
        "fill" => fill(number).await.map(|()| Times::default()),
        "get" => get(&connect(masters)?, number).await.map(|()| Times::default()),
        "transfers" => compare_transfers(&connect(masters)?, number).await,
        _ => Err(format!("unknown operation {operation}").into()),
    }
}

fn connect(masters: &str) -> Result<RemoteStore> {
    Ok(RemoteStore::of_masters(masters.split(',').map(str::to_owned).collect(), None)?)
}

/// The seconds of each repetition, by step.
#[derive(Default)]
struct Times(BTreeMap<&'static str, Vec<f64>>);

impl Times {
    async fn take<T>(
        &mut self,
        step: &'static str,
        work: impl Future<Output = Result<T>>,
    ) -> Result<()> {
        let began = Instant::now();
        std::hint::black_box(work.await?);
        self.0.entry(step).or_default().push(began.elapsed().as_secs_f64());
        Ok(())
    }
}

/// Puts small files sequentially over a new connection.
async fn put(masters: &str, client: usize, files: usize) -> Result<Times> {
    let (store, mut times) = (connect(masters)?, Times::default());
    for number in 0..files {
        let path = format!("{client}/{number}").into();
        let put = store.put(&path, SMALL_FILE.as_slice().into());
        times.take("put", async { Ok(put.await?) }).await?;
    }
    Ok(times)
}

/// Times puts from one client and from many, and as many parallel syncs as there are masters.
async fn compare_puts(masters: &str, count: usize) -> Result<Times> {
    let syncs = sync_times(count);
    let mut times = put(masters, 0, SEQUENTIAL_PUTS).await?;
    let began = Instant::now();
    future::try_join_all((0..CLIENTS).map(|client| put(masters, client, PUTS_PER_CLIENT))).await?;
    let each = began.elapsed().as_secs_f64() / (CLIENTS * PUTS_PER_CLIENT) as f64;
    times.0.extend([("sync", syncs), ("concurrent put", vec![each])]);
    Ok(times)
}

/// Returns the seconds in which `threads` threads each append a small file's bytes and sync them.
fn sync_times(threads: usize) -> Vec<f64> {
    let barrier = Barrier::new(threads);
    let run = |number: usize| {
        let mut file = File::create(format!("synced-{number}")).expect("a new file");
        let sample = |_| {
            let began = Instant::now();
            file.write_all(&SMALL_FILE).and_then(|()| file.sync_data()).expect("room on the disk");
            barrier.wait();
            began.elapsed().as_secs_f64()
        };
        (0..SEQUENTIAL_PUTS).map(sample).collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        for number in 1..threads {
            scope.spawn(move || run(number));
        }
        run(0)
    })
}

/// Writes empty files with 32-byte paths, in unsorted order, into the stopped master `m1`.
async fn fill(files: usize) -> Result<()> {
    let data = DataDirectory::open(Path::new("m1"))?;
    let config = Config::new(data.files_path(), data.identity().node_id, Arc::new(SystemClock));
    let store = &SdfsStore::new(Sdfs::open(config).await?);
    let first = &"first".into();
    store.put(first, "".into()).await?;
    let copy = |number: usize| async move {
        store.copy(first, &format!("table-{:04}/part-{number:012}.csv", number % 1000).into()).await
    };
    Ok(stream::iter(1..files).map(Ok).try_for_each_concurrent(1024, copy).await?)
}

/// Puts and gets large files, in turns with baselines for the disk, the hash and the network.
async fn compare_transfers(store: &RemoteStore, files: usize) -> Result<Times> {
    let config = Config::new("own".into(), unique_id(), Arc::new(SystemClock));
    let own = SdfsStore::new(Sdfs::open(config).await?);
    let (channel, mut times) = (Plain::serve().await?, Times::default());
    for number in 0..files {
        let mut content = vec![0; FILE_BYTES];
        blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut content);
        let (content, name) = (Bytes::from(content), number.to_string());
        let (path, mut file) = (name.as_str().into(), File::create(&name)?);
        times
            .take("write", async { Ok(file.write_all(&content).and_then(|()| file.sync_all())?) })
            .await?;
        times.take("cached read", async { Ok(drain(File::open(&name)?)?) }).await?;
        times.take("BLAKE3", async { Ok(blake3::hash(&content)) }).await?;
        times.take("loopback", async { loopback(&content) }).await?;
        times.take("gRPC", Plain::read(channel.clone())).await?;
        times.take("put", async { Ok(store.put(&path, content.clone().into()).await?) }).await?;
        times.take("get", get(store, number)).await?;
        own.put(&path, content.into()).await?;
        times.take("get in the same process", get(&own, number)).await?;
    }
    Ok(times)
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

/// A baseline gRPC service with tonic's defaults. It streams one file's size from memory.
#[derive(Clone)]
struct Plain;

impl Plain {
    async fn serve() -> Result<Channel> {
        let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?.with_nodelay(Some(true));
        let endpoint = Channel::from_shared(format!("http://{}", incoming.local_addr()?))?;
        rainstorm_base::spawn(Server::builder().serve_with_incoming(Self, incoming));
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
