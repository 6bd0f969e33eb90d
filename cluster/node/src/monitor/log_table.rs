//! The table `rainstorm.logs`: the logs of all nodes, as a bounded table or as a stream.
//!
//! The stream's position is the number of each node's next line, so every line is read once,
//! whether it comes from its node or from the archive in SDFS. The watermark follows the polls
//! rather than the lines, which may be rare or carry arbitrary timestamps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator::{self, Eq, Gt, GtEq, Lt, LtEq};
use futures::stream::{self, BoxStream, StreamExt as _};
use rainstorm_base::time::Instant;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::storage::{SystemRows, SystemScan};
use rainstorm_core::{Error, Result};
use rainstorm_logs::distributed::{Merge, Merged, Sources, StartedSearch, level_to_wire};
use rainstorm_logs::{Found, Level};
use rainstorm_proto::logs::SearchRequest;
use uuid::Uuid;

use super::rows::{Columns, Rows};
use super::tables::{RETRY_INTERVAL, UNREACHABLE_TIMEOUT, missing};
use crate::context::Context;

/// The interval between polls for new lines.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The watermark delay. It exceeds the time needed to declare a node dead and read its last lines
/// from the archive.
const DELAY_MS: i64 = 10_000;
/// The size of the lines at which a batch is full.
const BATCH_BYTES: usize = 8 << 20;

pub(super) fn read(node: Context, scan: &SystemScan) -> BoxStream<'static, Result<SystemRows>> {
    let Some(from) = parse_position(scan.follows.as_deref().unwrap_or_default()) else {
        let (what, reason) = ("the position in the logs".to_owned(), "it is malformed".to_owned());
        return stream::iter([Err(Error::Restore { what, reason })]).boxed();
    };
    let (caller, files) = (node.caller.clone(), Some(Arc::clone(&node.files)));
    let mut sources =
        Sources { caller, files, request: SearchRequest::default(), nodes: Vec::new(), from };
    for (column, operator, values) in &scan.comparisons {
        push_down(&mut sources, column, *operator, values);
    }
    let reader = Reader {
        node,
        sources,
        follows: scan.follows.is_some(),
        merge: None,
        polled_ms: None,
        skipped: 0,
        deadline: None,
    };
    stream::try_unfold(reader, Reader::next).boxed()
}

/// Pushes a comparison down to the nodes, if they can evaluate it.
fn push_down(sources: &mut Sources, column: &str, operator: Operator, values: &[ScalarValue]) {
    let request = &mut sources.request;
    let texts: Vec<&str> = values.iter().filter_map(|value| value.try_as_str().flatten()).collect();
    match (column, operator, values, texts.as_slice()) {
        ("node", Eq, _, nodes) => sources.nodes = nodes.iter().map(ToString::to_string).collect(),
        ("job_id", Eq, _, &[job]) => job.clone_into(&mut request.job_id),
        ("level", Eq, _, names @ [_, ..]) => {
            let level = Level::ALL.into_iter().rfind(|level| names.contains(&level.name()));
            request.set_level(level_to_wire(level.unwrap_or(Level::Error)));
        }
        ("ts", _, [ScalarValue::TimestampMillisecond(Some(ms), _)], _) => {
            let us = ms.saturating_mul(1000);
            if matches!(operator, Eq | Gt | GtEq) {
                request.since_us = Some(us);
            }
            if matches!(operator, Eq | Lt | LtEq) {
                request.until_us = Some(us.saturating_add(1000));
            }
        }
        _ => {}
    }
}

struct Reader {
    node: Context,
    sources: Sources,
    follows: bool,
    /// The results of the poll in progress.
    merge: Option<Merge>,
    /// When the last poll started.
    polled_ms: Option<i64>,
    /// The number of damaged lines that have not been reported yet.
    skipped: u64,
    /// Until when a bounded query retries, set at its first failure.
    deadline: Option<Instant>,
}

impl Reader {
    async fn next(mut self) -> Result<Option<(SystemRows, Self)>> {
        let lines = self.lines().await?;
        let skipped = std::mem::take(&mut self.skipped);
        if lines.is_empty() && skipped == 0 {
            if !self.follows {
                return Ok(None);
            }
            self.merge = None;
        }
        let rows = rows(&lines).map_err(|error| Error::compute("read the logs", error))?;
        let position = self.follows.then(|| print_position(&self.sources.from));
        let watermark = self.polled_ms.filter(|_| lines.is_empty()).map(|polled| polled - DELAY_MS);
        Ok(Some((SystemRows { rows, position, watermark, skipped }, self)))
    }

    /// Starts a search on all nodes. A stream gets missing lines with a later poll; a bounded query
    /// retries.
    async fn begin(&mut self) -> Result<Merge> {
        if self.follows && self.polled_ms.is_some() {
            self.node.clock.sleep(POLL_INTERVAL).await;
        }
        loop {
            self.polled_ms = Some(self.node.clock.now_ms());
            let StartedSearch { sources, troubles, .. } =
                self.sources.begin(&self.node.members.list()).await;
            // The copy in SDFS stands in for a node that the failure detector cannot reach either.
            let members = self.node.members.list();
            let is_replaced = |name: &str| {
                members.iter().any(|member| member.name == name && !member.is_alive())
                    && sources.iter().any(|source| source.name == name)
            };
            match troubles.iter().find(|(name, _)| !self.follows && !is_replaced(name)) {
                Some((name, trouble)) => self.wait_to_retry(name, trouble).await?,
                None => return Ok(Merge::new(sources)),
            }
        }
    }

    /// Waits before the next attempt, or fails if the query has retried for too long.
    async fn wait_to_retry(&mut self, node: &str, trouble: &str) -> Result<()> {
        let now = self.node.clock.instant();
        if now >= *self.deadline.get_or_insert(now + UNREACHABLE_TIMEOUT) {
            return Err(missing("logs", node, trouble));
        }
        self.node.clock.sleep(RETRY_INTERVAL).await;
        Ok(())
    }

    /// Returns the next lines of the current poll, or none at its end.
    async fn lines(&mut self) -> Result<Vec<Found>> {
        let mut merge = match self.merge.take() {
            Some(merge) => merge,
            None => self.begin().await?,
        };
        let (mut lines, mut bytes) = (Vec::new(), 0);
        while lines.len() < TARGET_BATCH_ROWS && bytes < BATCH_BYTES {
            match merge.next().await {
                Some(Merged::Line(line)) => {
                    let next = self.sources.from.entry(merge.last_node()).or_default();
                    *next = (line.number + 1).max(*next);
                    bytes += line.record.text.line().len();
                    lines.push(line);
                }
                // A node has died during the query, which resumes after the lines that it has read.
                Some(Merged::Trouble(node, trouble)) if !self.follows => {
                    self.wait_to_retry(&node, &trouble).await?;
                    merge = self.begin().await?;
                }
                // A stream would report the same damage at every poll.
                Some(Merged::Damage(peer, error, lines)) if !self.follows => {
                    tracing::warn!(peer, error, "a query skips damaged log lines");
                    self.skipped += lines;
                }
                Some(_) => {}
                None => break,
            }
        }
        self.merge = Some(merge);
        Ok(lines)
    }
}

fn print_position(from: &BTreeMap<Uuid, u64>) -> String {
    from.iter().map(|(node, next)| format!("{node}:{next}")).collect::<Vec<_>>().join(" ")
}

fn parse_position(text: &str) -> Option<BTreeMap<Uuid, u64>> {
    let parse_entry = |text: &str| {
        let (node, next) = text.split_once(':')?;
        Some((node.parse().ok()?, next.parse().ok()?))
    };
    text.split_whitespace().map(parse_entry).collect()
}

fn rows(lines: &[Found]) -> Rows {
    Columns::of(lines)
        .number("ts", &|line| Some(line.record.time_us.div_euclid(1000)))
        .text("node", |line| &line.node)
        .text("level", |line| line.record.level.name())
        .text("target", |line| &line.record.target)
        .optional_text("job_id", |line| line.record.text.field("job_id"))
        .optional_text("operator", |line| line.record.text.field("operator"))
        .number("subtask", &|line| line.record.text.field("subtask")?.parse().ok())
        .number("attempt", &|line| line.record.text.field("attempt")?.parse().ok())
        .text("message", |line| line.record.text.message())
        .map("fields", |line| line.record.text.fields())?
        .finish()
}
