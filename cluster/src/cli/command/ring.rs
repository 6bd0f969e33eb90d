//! `rainstorm ring`, `decommission`, `fs locate`, `fs df` and `fs cache`: where chunks are stored.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Float64Array, RecordBatch, StringArray, UInt64Array};
use arrow::error::ArrowError;
use bytes::Bytes;
use rainstorm_base::disk::Space;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::{self, Caller};
use rainstorm_proto::chunks::chunks_client::ChunksClient;
use rainstorm_proto::chunks::{
    ConfirmRequest, DescribeReply, DescribeRequest, DismissRequest, FindRequest, HeldChunk,
};
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_proto::masters::{DecommissionRequest, EpochRequest, LocateRequest};
use rainstorm_proto::membership::MemberStatus;
use rainstorm_sdfs::ring::layout::{RingLayout, State};
use rainstorm_sdfs::ring::placement::Placement;
use rainstorm_sdfs::{ChunkId, layout_from_wire};
use uuid::Uuid;

use crate::cli::args::{Decommission, FsTarget, Ring, Target};
use crate::cli::connect::connect_leader;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{Format, format_batch, write_pages};
use crate::cli::progress::TransferProgress;
use crate::cli::stderr::write_stderr;

/// How long a node may take to report its storage statistics.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a node is polled while it is being decommissioned.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of consecutive unanswered polls after which a node is considered gone.
const MAX_UNANSWERED_POLLS: usize = 6;
/// The number of polls without progress after which the cause is reported.
const MAX_STALLED_POLLS: usize = 20;
/// The maximum number of chunks per verification request. The node reads each of them.
const VERIFY_BATCH_CHUNKS: usize = 64;

/// The ring layout and the member list, as fetched from the leader.
pub(super) struct RingView {
    leader: ChunksClient<Connection>,
    masters: MastersClient<Connection>,
    members: Vec<MemberStatus>,
    layout: RingLayout,
    caller: Caller,
}

impl RingView {
    pub(super) async fn of(target: &Target, context: &Context) -> Result<Self> {
        let (channel, members) = connect_leader(target, context).await?;
        let leader = ChunksClient::new(channel.clone());
        let mut masters = MastersClient::new(channel);
        let layout = masters.epoch(EpochRequest {}).await;
        let layout = layout.map_err(|status| CliError::status(&status))?.into_inner();
        let layout = layout_from_wire(layout)
            .ok_or_else(|| CliError::new("the master sent a malformed ring layout".to_owned()))?;
        let caller = Caller::for_client(context.key.clone());
        Ok(Self { leader, masters, members, layout, caller })
    }

    fn member(&self, node: Uuid) -> Option<&MemberStatus> {
        let uuid = node.to_string();
        // A node that has restarted is listed once per incarnation.
        let mut found: Vec<_> = self.members.iter().filter(|member| member.uuid == uuid).collect();
        found.sort_by_key(|member| !member.is_alive());
        found.first().copied()
    }

    /// Finds a node by its name or UUID.
    fn node(&self, text: &str) -> Result<Uuid> {
        let is_meant = |node: &&Uuid| self.name(**node) == text || node.to_string() == text;
        let found: Vec<Uuid> = self.layout.nodes.keys().filter(is_meant).copied().collect();
        match found[..] {
            [node] => Ok(node),
            [] => Err(CliError::new(format!(
                "storage node {text} does not exist; see `rainstorm ring`"
            ))),
            _ => Err(CliError::new(format!(
                "{} nodes are named {text}: specify a uuid from `rainstorm ring`",
                found.len()
            ))),
        }
    }

    fn name(&self, node: Uuid) -> String {
        self.member(node).map_or_else(|| node.to_string(), |member| member.name.clone())
    }

    fn client(&self, node: Uuid) -> Option<ChunksClient<Connection>> {
        let member = self.member(node).filter(|member| member.is_alive())?;
        dial::connection(&member.address, &self.caller).ok().map(ChunksClient::new)
    }

    /// Returns the number of replicas that each chunk should have.
    pub(super) fn copies(&self) -> usize {
        let active = self.layout.nodes.values().filter(|node| node.owns());
        self.layout.replicas.min(active.count())
    }

    /// Returns a file's chunks. A file that is stored inline on the masters has none.
    pub(super) async fn chunks_of(&mut self, path: &str) -> Result<Vec<HeldChunk>> {
        let located = self.masters.locate(LocateRequest { path: path.to_owned() }).await;
        Ok(located.map_err(|status| CliError::status(&status))?.into_inner().chunks)
    }

    /// Returns a node's storage statistics, or `None` if it does not respond.
    async fn storage_stats(&self, node: Uuid) -> Option<DescribeReply> {
        let mut client = self.client(node)?;
        let answer =
            tokio::time::timeout(ANSWER_TIMEOUT, client.describe(DescribeRequest {})).await;
        Some(answer.ok()?.ok()?.into_inner())
    }
}

/// Lists the storage nodes.
pub(crate) async fn ring(ring: &Ring, context: &Context) -> Result<()> {
    let mut operation = context.interrupt.begin();
    let work = async {
        let view = RingView::of(&ring.target, context).await?;
        let nodes = view.layout.nodes.keys();
        let stats = futures::future::join_all(nodes.map(|node| view.storage_stats(*node))).await;
        let rows = table(&view, &stats);
        let rows = rows.map_err(|error| CliError::failed("cannot show the ring", &error))?;
        write_pages(&format_batch(&rows, ring.format)?)
    };
    operation.or_interrupted(work).await
}

/// Returns a row for each node.
fn table(view: &RingView, stats: &[Option<DescribeReply>]) -> Result<RecordBatch, ArrowError> {
    let shares = Placement::new(&view.layout).shares();
    let nodes = || view.layout.nodes.iter();
    let names = nodes().map(|(node, _)| view.name(*node));
    let member_state = |uuid| view.member(uuid).map_or("gone", |member| &*member.state);
    let is_alive = |uuid| view.member(uuid).is_some_and(MemberStatus::is_alive);
    let states = nodes().map(|(uuid, node)| match node.state {
        // The ring has not marked it down yet.
        State::Active if !is_alive(*uuid) => member_state(*uuid),
        State::Active => "active",
        State::Down => "down",
        State::Leaving => "leaving",
    });
    let uuids = nodes().map(|(uuid, _)| uuid.to_string());
    let zones = nodes().map(|(_, node)| &*node.disk.zone);
    let share = |node| shares.get(node).copied().unwrap_or(0.0);
    let shares = nodes().map(|(node, _)| (share(node) * 1000.0).round() / 10.0);
    RecordBatch::try_from_iter([
        ("name", Arc::new(StringArray::from_iter_values(names)) as ArrayRef),
        ("state", Arc::new(StringArray::from_iter_values(states))),
        ("zone", Arc::new(StringArray::from_iter_values(zones))),
        ("percent_owned", Arc::new(Float64Array::from_iter_values(shares))),
        ("chunks", numbers(stats, |stats| stats.chunks)),
        ("bytes", numbers(stats, |stats| stats.bytes)),
        ("bytes_free", numbers(stats, |stats| stats.available_bytes)),
        ("uuid", Arc::new(StringArray::from_iter_values(uuids))),
    ])
}

/// A column of per-node statistics: its name and how to compute it.
type Statistic = (&'static str, fn(&DescribeReply) -> u64);

/// The columns of `fs df`.
pub(super) const DISKS: &[Statistic] = &[
    ("bytes", |it| it.bytes),
    ("bytes_free", |it| it.available_bytes),
    ("bytes_total", |it| it.total_bytes),
    ("percent_full", |it| 100 - percent(it.available_bytes, it.total_bytes)),
];

/// The columns of `fs cache`.
pub(super) const CACHES: &[Statistic] = &[
    ("bytes", |it| it.cache_bytes),
    ("hits", |it| it.cache_hits),
    ("misses", |it| it.cache_misses),
    ("percent_hits", |it| percent(it.cache_hits, it.cache_hits + it.cache_misses)),
];

fn percent(part: u64, all: u64) -> u64 {
    (100 * part / all.max(1)).min(100)
}

/// Prints statistics of each node. A node that does not respond has NULLs.
pub(super) async fn statistics(
    statistics: &[Statistic],
    format: Format,
    target: &FsTarget,
    context: &Context,
) -> Result<()> {
    let view = RingView::of(&target.into(), context).await?;
    let mut nodes: Vec<Uuid> = view.layout.nodes.keys().copied().collect();
    nodes.sort_by_key(|node| view.name(*node));
    let stats = futures::future::join_all(nodes.iter().map(|node| view.storage_stats(*node))).await;
    let names = StringArray::from_iter_values(nodes.iter().map(|node| view.name(*node)));
    let columns = statistics.iter().map(|(name, get)| (*name, numbers(&stats, *get)));
    let rows = RecordBatch::try_from_iter(
        [("name", Arc::new(names) as ArrayRef)].into_iter().chain(columns),
    );
    write_pages(&format_batch(
        &rows.map_err(|error| CliError::failed("cannot show nodes", &error))?,
        format,
    )?)
}

fn numbers(stats: &[Option<DescribeReply>], get: fn(&DescribeReply) -> u64) -> ArrayRef {
    Arc::new(stats.iter().map(|stats| stats.as_ref().map(get)).collect::<UInt64Array>())
}

/// Prints the nodes that store each chunk of a file.
pub(crate) async fn locate(path: &str, target: &FsTarget, context: &Context) -> Result<()> {
    let mut view = RingView::of(&target.into(), context).await?;
    let chunks = view.chunks_of(path).await?;
    if chunks.is_empty() {
        write_stderr(&format!("/{path} has no chunks: small files are stored on the masters\n"));
        return Ok(());
    }
    let mut hops = Vec::with_capacity(chunks.len());
    for chunk in &chunks {
        let key = ChunkId::from_slice(&chunk.hash).map_or(0, |id| id.key());
        let found = view.leader.find(FindRequest { key }).await;
        hops.push(found.ok().map(|found| u64::from(found.into_inner().hops)));
    }
    let placement = Placement::new(&view.layout);
    let owners = |chunk: &HeldChunk| {
        ChunkId::from_slice(&chunk.hash).map_or_else(Vec::new, |id| placement.owners(id.key()))
    };
    let intact = intact_chunks(&view, &chunks).await;
    let has = |chunk: &HeldChunk, node: &Uuid| {
        intact.get(node).is_some_and(|hashes| hashes.contains(&chunk.hash))
    };
    let names = |nodes: Vec<Uuid>| {
        nodes.into_iter().map(|node| view.name(node)).collect::<Vec<_>>().join(", ")
    };
    let having =
        |chunk: &HeldChunk| names(intact.keys().copied().filter(|node| has(chunk, node)).collect());
    let lacking = |chunk: &HeldChunk| {
        names(owners(chunk).into_iter().filter(|node| !has(chunk, node)).collect())
    };
    let text = |get: &dyn Fn(&HeldChunk) -> String| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(chunks.iter().map(get)))
    };
    let hash = |chunk: &HeldChunk| {
        ChunkId::from_slice(&chunk.hash).map_or_else(String::new, |id| id.to_string()[..16].into())
    };
    let lengths = chunks.iter().map(|chunk| u64::from(chunk.length));
    let rows = RecordBatch::try_from_iter([
        ("key", text(&hash)),
        ("bytes", Arc::new(UInt64Array::from_iter_values(lengths)) as ArrayRef),
        ("nodes", text(&having)),
        ("missing_at", text(&lacking)),
        ("hops", Arc::new(UInt64Array::from(hops))),
    ]);
    let rows = rows.map_err(|error| CliError::failed("cannot show chunks", &error))?;
    write_pages(&format_batch(&rows, Format::Table)?)
}

/// Returns, for each live node, the hashes of those `chunks` of which it has an intact replica.
pub(super) async fn intact_chunks(
    view: &RingView,
    chunks: &[HeldChunk],
) -> BTreeMap<Uuid, Vec<Bytes>> {
    let mut intact = BTreeMap::new();
    for node in view.layout.nodes.keys() {
        let Some(mut client) = view.client(*node) else { continue };
        let mut found = Vec::new();
        for some in chunks.chunks(VERIFY_BATCH_CHUNKS) {
            let hashes = some.iter().map(|chunk| chunk.hash.clone()).collect();
            let confirmed = client.confirm(ConfirmRequest { hashes, listed: false }).await;
            found.extend(confirmed.map_or_default(|reply| reply.into_inner().hashes));
        }
        intact.insert(*node, found);
    }
    intact
}

/// Moves a node's chunks to other nodes, and waits until it has exited.
pub(crate) async fn decommission(node: &Decommission, context: &Context) -> Result<()> {
    let mut operation = context.interrupt.begin();
    let work = async {
        let mut view = RingView::of(&node.target, context).await?;
        let uuid = view.node(&node.node)?;
        let request = DecommissionRequest { node: Bytes::copy_from_slice(uuid.as_bytes()) };
        let asked = view.masters.decommission(request).await;
        asked.map_err(|status| CliError::status(&status))?;
        let text = "other nodes will replace it; keep its disk until `rainstorm fs fsck` succeeds";
        let silent = || CliError::new(format!("{} is not responding: {text}", node.node));
        dismiss(&view, uuid).await.ok_or_else(silent)?;
        while view.storage_stats(uuid).await.is_some() {
            SystemClock.sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    operation.or_interrupted(work).await
}

/// Waits until a node has no chunks, then tells it to exit. Returns `None` if it stops responding
/// before that.
async fn dismiss(view: &RingView, node: Uuid) -> Option<()> {
    let (mut left, mut silent, mut still) = (view.storage_stats(node).await?.bytes, 0, 0);
    let mut meter = TransferProgress::new(format!("from {}", view.name(node)), Some(left));
    while silent < MAX_UNANSWERED_POLLS {
        silent += 1;
        if let Some(stats) = view.storage_stats(node).await {
            meter.add(left.saturating_sub(stats.bytes));
            still = if stats.bytes == left { still + 1 } else { 0 };
            if still == MAX_STALLED_POLLS {
                report_blockers(view, node).await;
            }
            (left, silent) = (stats.bytes, 0);
            match view.client(node)?.dismiss(DismissRequest {}).await {
                Ok(reply) if reply.get_ref().ends => return Some(()),
                // It may exit before it replies.
                Err(_) if stats.chunks == 0 => return Some(()),
                _ => {}
            }
        }
        SystemClock.sleep(POLL_INTERVAL).await;
    }
    None
}

/// Reports the nodes that cannot accept the chunks of the `leaving` node.
async fn report_blockers(view: &RingView, leaving: Uuid) {
    for (node, _) in view.layout.nodes.iter().filter(|(node, it)| **node != leaving && it.owns()) {
        let reason = match view.storage_stats(*node).await {
            None => "is not responding",
            Some(DescribeReply { available_bytes, total_bytes, .. })
                if rainstorm_sdfs::is_full(Space { available_bytes, total_bytes }) =>
            {
                "has a full disk"
            }
            Some(_) => continue,
        };
        write_stderr(&format!("waiting for {}, which {reason}\n", view.name(*node)));
    }
}
