//! Watermark alignment: a split is not read while it is too far ahead of its group in event time.
//!
//! The subtasks of one process see each other's watermarks at once. Those of other processes are
//! exchanged through the master. The split with the lowest watermark of a group is never paused, so
//! the group always makes progress.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::connector::WatermarkOptions;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::time::TimestampMs;
use tokio::sync::watch;

use crate::task::TaskId;

/// The watermark of a subtask that holds no other back, because it is idle or has finished.
pub(super) const UNCONSTRAINED: TimestampMs = TimestampMs::MAX;

type Groups = BTreeMap<String, Group>;

/// The alignment groups of a job, as one process sees them.
#[derive(Debug)]
pub struct Alignment {
    groups: Arc<watch::Sender<Groups>>,
    update_interval: Option<Duration>,
}

#[derive(Debug)]
struct Group {
    local: BTreeMap<TaskId, Progress>,
    /// The lowest watermark in other processes.
    remote: TimestampMs,
}

#[derive(Debug)]
struct Progress {
    watermark: TimestampMs,
    max_drift_ms: i64,
}

impl Group {
    fn lowest_local(&self) -> TimestampMs {
        self.local.values().map(|member| member.watermark).min().unwrap_or(UNCONSTRAINED)
    }

    /// Returns whether the other processes hold back every local subtask that has work.
    fn waits_for_remote(&self) -> bool {
        let mut active = self.local.values().filter(|it| it.watermark < UNCONSTRAINED).peekable();
        active.peek().is_some()
            && active.all(|it| it.watermark > self.remote.saturating_add(it.max_drift_ms))
    }
}

impl Alignment {
    /// Creates the groups of a job whose tasks in this process are `local`.
    pub(super) fn new(graph: &JobGraph, local: &BTreeSet<TaskId>) -> Result<Self> {
        let (mut groups, mut intervals) = (Groups::new(), Vec::new());
        for stage in &graph.stages {
            // The table of a lookup is read to its end first, so pausing it would deadlock.
            let source = stage.source.as_ref().filter(|_| !graph.is_table_of_lookup(stage.id));
            let Some(source) = source.filter(|it| it.watermark.is_some()) else { continue };
            let Some(options) = WatermarkOptions::of(&source.options)?.alignment else { continue };
            let empty = || Group { local: BTreeMap::new(), remote: UNCONSTRAINED };
            let group = groups.entry(options.group).or_insert_with(empty);
            let max_drift_ms = i64::try_from(options.max_drift.as_millis()).unwrap_or(i64::MAX);
            for task in (0..stage.parallelism).map(|subtask| TaskId { stage: stage.id, subtask }) {
                if local.contains(&task) {
                    let progress = Progress { watermark: TimestampMs::MIN, max_drift_ms };
                    group.local.insert(task, progress);
                } else {
                    group.remote = TimestampMs::MIN;
                    intervals.push(options.update_interval);
                }
            }
        }
        let groups = Arc::new(watch::Sender::new(groups));
        Ok(Self { groups, update_interval: intervals.into_iter().min() })
    }

    /// Creates an alignment without groups.
    pub(super) fn none() -> Self {
        Self { groups: Arc::new(watch::Sender::new(Groups::new())), update_interval: None }
    }

    /// Returns a subtask's membership, if its table is aligned.
    pub(super) fn member(&self, task: TaskId) -> Option<Member> {
        let groups = self.groups.borrow();
        let (name, group) = groups.iter().find(|(_, group)| group.local.contains_key(&task))?;
        Some(Member {
            groups: Arc::clone(&self.groups),
            changes: self.groups.subscribe(),
            group: name.clone(),
            task,
            max_drift_ms: group.local[&task].max_drift_ms,
        })
    }

    /// Returns how often watermarks must be exchanged with other processes, or `None` if all
    /// aligned subtasks are in this one.
    #[must_use]
    pub fn update_interval(&self) -> Option<Duration> {
        self.update_interval
    }

    /// Returns the lowest watermark of each group in this process. It is `TimestampMs::MAX` if no
    /// subtask here holds the group back.
    #[must_use]
    pub fn local_watermarks(&self) -> BTreeMap<String, TimestampMs> {
        let groups = self.groups.borrow();
        groups.iter().map(|(name, group)| (name.clone(), group.lowest_local())).collect()
    }

    /// Sets the lowest watermark of a group in all other processes. Returns whether it has changed.
    #[must_use]
    pub fn set_remote_watermark(&self, group: &str, watermark: TimestampMs) -> bool {
        self.groups.send_if_modified(|groups| {
            let remote = groups.get_mut(group).map(|group| &mut group.remote);
            remote.is_some_and(|remote| std::mem::replace(remote, watermark) != watermark)
        })
    }

    /// Returns once a group cannot continue here without news from other processes.
    pub async fn blocked(&self) {
        let mut groups = self.groups.subscribe();
        // The sender lives in `self`.
        let _ = groups.wait_for(|groups| groups.values().any(Group::waits_for_remote)).await;
    }
}

/// A subtask's place in its alignment group. Dropping it releases the other members.
#[derive(Debug)]
pub(crate) struct Member {
    groups: Arc<watch::Sender<Groups>>,
    changes: watch::Receiver<Groups>,
    group: String,
    task: TaskId,
    max_drift_ms: i64,
}

impl Member {
    /// Publishes the subtask's lowest watermark, and returns the highest watermark at which one of
    /// its splits may be read.
    pub(super) fn report(&mut self, watermark: TimestampMs) -> TimestampMs {
        self.groups.send_if_modified(|groups| {
            let own = groups.get_mut(&self.group).and_then(|it| it.local.get_mut(&self.task));
            own.is_some_and(|own| std::mem::replace(&mut own.watermark, watermark) != watermark)
        });
        let groups = self.changes.borrow_and_update();
        let lowest = groups.get(&self.group).map(|group| group.lowest_local().min(group.remote));
        lowest.unwrap_or(UNCONSTRAINED).saturating_add(self.max_drift_ms)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.report(UNCONSTRAINED);
    }
}

/// Waits until a watermark has changed since the member's last report, or forever without a member.
pub(super) async fn changed(member: Option<&mut Member>) {
    match member {
        // The member holds the sender.
        Some(member) => drop(member.changes.changed().await),
        None => std::future::pending().await,
    }
}
