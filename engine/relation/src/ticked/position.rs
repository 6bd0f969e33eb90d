//! The splits of a ticked source, and their positions.
//!
//! A source has one split, unless its first rows are divided into *shares*. Each share is then a split, and
//! only the first follows the later changes, except at a divided tick.

use rainstorm_base::format::Format;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::connector::{Split, SplitState, share};
use rainstorm_core::graph::hash_of;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::snapshot::Snapshot;

/// Version 2 adds `share` and `is_silent`. A position without these has version 1.
const FORMAT: Format = Format::new("position in the timeline", 2);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct TickPosition {
    version: u32,
    /// The timestamp of the last change that has been emitted. `None` before the first tick.
    pub(super) changed: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) share: Option<Share>,
    /// Whether the source belongs to a delta join, which has the timestamp in its own state.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_silent: bool,
}

/// Every `of`th piece of the first rows, from the piece with this number on.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Share {
    pub(super) number: usize,
    pub(super) of: usize,
    /// The [fingerprint] of the snapshot that has been read.
    pub(super) snapshot: Option<u64>,
}

impl From<Share> for share::Share {
    fn from(Share { number, of, .. }: Share) -> Self {
        Self { number, of }
    }
}

impl TickPosition {
    pub(super) fn new(changed: Option<Timestamp>, is_silent: bool) -> Self {
        Self { changed, is_silent, ..Self::default() }
    }

    pub(super) fn of(split: &Split) -> Result<Self> {
        let position = FORMAT.decode(split.position.as_bytes());
        position.map_err(|error| Error::restore(format!("the position in '{}'", split.id), error))
    }

    pub(super) fn print(&self) -> String {
        let version = if self.share.is_some() || self.is_silent { FORMAT.version() } else { 1 };
        serde_json::json!(Self { version, ..self.clone() }).to_string()
    }

    /// Returns whether its split emits the changes after the first tick.
    pub(super) fn follows_changes(&self) -> bool {
        !self.is_silent && self.share.is_none_or(|share| share.number == 0)
    }
}

/// Returns a number that differs for snapshots with other rows or other pieces.
pub(super) fn fingerprint(snapshot: &Snapshot) -> u64 {
    let files = serde_json::json!((snapshot.relation.url(), &snapshot.files)).to_string();
    let changes = snapshot.changes.iter().flat_map(|change| [change.first_at.0, change.at.0]);
    hash_of(&files, changes.chain([snapshot.changed.0]))
}

/// Returns the split with which a follower that has read all its files continues on the timeline.
/// The files have the changes up to `changed`.
#[must_use]
pub fn split_on_timeline(table: &str, splits: &[SplitState], changed: Timestamp) -> SplitState {
    let position = TickPosition::new(Some(changed), false).print();
    // The watermark of a finished file is not that of its rows.
    let watermarks = splits.iter().filter(|state| !state.finished).map(|state| state.watermark);
    let start = SplitState::unread(Split { id: table.to_owned(), position });
    SplitState { watermark: watermarks.max().unwrap_or(start.watermark), ..start }
}

/// Divides the initial split of a ticked source among a number of subtasks. Its rows then have no order.
///
/// # Errors
/// `Restore` if the split is not that of such a source.
pub fn into_shares(split: Split, subtasks: usize) -> Result<Vec<Split>> {
    let whole = TickPosition::of(&split)?;
    if subtasks == 1 || whole.is_silent {
        return Ok(vec![split]);
    }
    let share = |number: usize| {
        let share = Some(Share { number, of: subtasks, snapshot: None });
        let position = TickPosition { share, ..whole.clone() }.print();
        Split { id: format!("{} #{number}", split.id), position }
    };
    Ok((0..subtasks).map(share).collect())
}

/// Returns one share for each subtask, given all splits of a ticked source. It returns `None` if there are
/// that many already, or if the first rows have yet to be read.
#[must_use]
pub fn reshared(table: &str, splits: &[SplitState], subtasks: usize) -> Option<Vec<SplitState>> {
    let follows = |state: &SplitState| {
        TickPosition::of(&state.split).ok().filter(TickPosition::follows_changes)
    };
    let (state, first) = splits.iter().find_map(|state| Some((state, follows(state)?)))?;
    let position = TickPosition::new(Some(first.changed?), false).print();
    if splits.len() == subtasks || splits.iter().any(|state| state.finished) {
        return None;
    }
    let shares = into_shares(Split { id: table.to_owned(), position }, subtasks).ok()?;
    Some(shares.into_iter().map(|split| SplitState { split, ..state.clone() }).collect())
}

/// Checks that all shares of a ticked source come from one snapshot. They may not if the leader has changed
/// during the first tick.
///
/// # Errors
/// `External`, after which the job must start again.
pub fn check_shares(splits: &[SplitState]) -> Result<()> {
    let shares = splits.iter().filter_map(|state| TickPosition::of(&state.split).ok()?.share);
    let mut snapshots = shares.map(|share| share.snapshot);
    let first = snapshots.next();
    if snapshots.all(|snapshot| Some(snapshot) == first) {
        return Ok(());
    }
    let message = "the first build has been interrupted, and starts again".to_owned();
    Err(Error::External { message, is_transient: true })
}
