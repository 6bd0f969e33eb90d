//! `rainstorm logs --follow`: streams new lines from all nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_logs::Found;
use rainstorm_logs::distributed::{Answer, Source, Sources};
use rainstorm_proto::membership::MemberStatus;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::LinePrinter;
use crate::cli::error::Result;

/// How often the member list is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a line is buffered, so that earlier lines from other nodes can be sorted before it.
const REORDER_DELAY: Duration = Duration::from_millis(40);
/// The capacity of the channel from the nodes' streams.
const ANSWERS_WAITING: usize = 16;

/// The log streams of all followed nodes.
pub(super) struct Follower {
    sources: Sources,
    /// When following began, in µs since 1970. Older lines of nodes that join later are skipped.
    since_us: i64,
    nodes: BTreeMap<Uuid, Followed>,
    answers: mpsc::Receiver<NodeMessage>,
    sender: mpsc::Sender<NodeMessage>,
}

/// A message from a node's stream; `None` marks the end of the stream.
type NodeMessage = (Uuid, Option<Answer>);

struct Followed {
    name: String,
    /// The number of the next line to request.
    next: u64,
    is_connected: bool,
    /// Whether the node's last lines have been read from the archive.
    is_over: bool,
}

impl Follower {
    pub(super) fn new(sources: Sources, since_us: i64) -> Self {
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        Self { sources, since_us, nodes: BTreeMap::new(), answers, sender }
    }

    /// Starts forwarding a source's messages.
    pub(super) fn add(&mut self, mut source: Source, next: u64) {
        let (uuid, sender) = (source.uuid, self.sender.clone());
        let name = source.name.clone();
        // If the node was lost before it sent a line, skip its older lines too.
        let next = if next == 0 { u64::try_from(self.since_us).unwrap_or(0) } else { next };
        let known = self.nodes.entry(uuid);
        let known = known.or_insert(Followed { name, next, is_connected: true, is_over: false });
        (known.is_connected, known.next) = (true, known.next.max(next));
        rainstorm_base::spawn(async move {
            while let Some(answer) = source.answers.recv().await {
                if sender.send((uuid, Some(answer))).await.is_err() {
                    return;
                }
            }
            let _ = sender.send((uuid, None)).await;
        });
    }

    /// Marks nodes that are already gone as finished: the initial search has printed their lines.
    pub(super) fn leave(&mut self, members: &[MemberStatus]) {
        for member in members.iter().filter(|member| member.is_gone()) {
            let uuid = Uuid::try_parse(&member.uuid).unwrap_or_default();
            if let Some(node) = self.nodes.get_mut(&uuid) {
                node.is_over = true;
            }
        }
    }

    /// Prints lines as they arrive, until the member list is due to be polled.
    pub(super) async fn show(&mut self, printer: &mut LinePrinter) -> Result<()> {
        let look = SystemClock.instant() + POLL_INTERVAL;
        while SystemClock.instant() < look {
            let first = tokio::select! {
                Some(answer) = self.answers.recv() => answer,
                () = SystemClock.sleep_until(look) => return Ok(()),
            };
            let mut lines = Vec::new();
            self.take(first, &mut lines, printer);
            let shown = SystemClock.instant() + REORDER_DELAY;
            loop {
                tokio::select! {
                    Some(answer) = self.answers.recv() => self.take(answer, &mut lines, printer),
                    () = SystemClock.sleep_until(shown) => break,
                }
            }
            if !printer.shown.has_gaps {
                lines.sort_by_key(|found: &Found| found.record.time_us);
            }
            lines.iter().try_for_each(|found| printer.line(found))?;
            printer.flush()?;
        }
        Ok(())
    }

    fn take(
        &mut self,
        (uuid, answer): NodeMessage,
        lines: &mut Vec<Found>,
        printer: &mut LinePrinter,
    ) {
        let Some(node) = self.nodes.get_mut(&uuid) else { return };
        match answer {
            Some(Answer::Lines(some, next)) => {
                lines.extend(some);
                node.next = node.next.max(next);
            }
            Some(Answer::Trouble(trouble) | Answer::Damage(trouble, _)) => {
                printer.trouble(&node.name, &trouble);
            }
            Some(Answer::Live(next)) => node.next = node.next.max(next),
            Some(Answer::Count(_)) => {}
            // The node may return, or the archive may have its remaining lines.
            Some(Answer::Lost) | None => node.is_connected = false,
        }
    }

    /// Follows nodes that have joined or returned, and reads the last lines of departed nodes from
    /// the archive.
    pub(super) async fn look(&mut self, members: &[MemberStatus], printer: &mut LinePrinter) {
        let wanted = |member: &&MemberStatus| self.sources.wants(&member.name);
        for member in members.iter().filter(wanted).cloned().collect::<Vec<_>>() {
            let Ok(uuid) = Uuid::try_parse(&member.uuid) else { continue };
            let known =
                self.nodes.get(&uuid).map(|node| (node.is_connected, node.is_over, node.next));
            let next = match known {
                Some((true, ..)) => continue,
                Some((_, is_over, _)) if is_over && member.is_gone() => continue,
                Some((.., next)) => next,
                None if member.is_gone() => continue,
                None => u64::try_from(self.since_us).unwrap_or(0),
            };
            match self.sources.resume(&member, next).await {
                Some(source) => self.add(source, next),
                None if member.is_gone() => printer.trouble(&member.name, "the node is gone"),
                None => {}
            }
            if let Some(node) = self.nodes.get_mut(&uuid) {
                node.is_over = member.is_gone();
            }
        }
    }
}
