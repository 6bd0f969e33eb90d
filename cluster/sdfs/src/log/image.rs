//! A master's complete state, and its encoding as frames on disk and on the wire.

use std::collections::VecDeque;

use prost::Message as _;
use rainstorm_base::format::Format;
use rainstorm_proto::files as proto;
use rainstorm_raft::{Entry, Group, HardState, PersistentState, Position, wire};
use uuid::Uuid;

use crate::chunks::wire::{layout_from_wire, layout_to_wire};
use crate::error::{FsError, Result};
use crate::metadata::deduplication::CompletedRequest;
use crate::metadata::table::State;

/// The target size of a snapshot frame.
const FRAME_BYTES: usize = 256 << 10;
const FORMAT: Format = Format::new("Raft frame", 1);

/// The complete state of a master: the state machine at one index, and Raft's persistent state.
#[derive(Debug, Clone)]
pub(crate) struct Image {
    /// The state machine at `saved.base`.
    pub(crate) state: State,
    pub(crate) saved: PersistentState,
}

impl Image {
    /// Returns the frames of a snapshot: the records, and then one frame with everything else.
    pub(crate) fn into_frames(self) -> impl Iterator<Item = proto::Frame> {
        self.into_frames_ending(|_, frame_bytes| frame_bytes >= FRAME_BYTES)
    }

    /// Returns the same content in other frames. `is_last` gets each record and the size of its
    /// frame so far, and says whether the frame ends there.
    pub(crate) fn into_frames_ending(
        self,
        is_last: fn(&proto::Mutation, usize) -> bool,
    ) -> impl Iterator<Item = proto::Frame> {
        let end = self.end();
        let mut records = self.state.records.files();
        let next = move || {
            let (mut frame, mut bytes) = (proto::Frame::default(), 0);
            while !frame.mutations.last().is_some_and(|last| is_last(last, bytes))
                && let Some((path, record)) = records.next()
            {
                let record = Some(record.as_ref().into());
                let mutation = proto::Mutation { path: path.to_string(), record };
                bytes += mutation.encoded_len();
                frame.mutations.push(mutation);
            }
            (bytes > 0).then_some(frame)
        };
        std::iter::from_fn(next).chain([end])
    }

    /// Returns the last frame, which has everything except the records.
    fn end(&self) -> proto::Frame {
        let Self { state, saved } = self;
        let request = |CompletedRequest { id, index, at_ms, outcome }| proto::Request {
            id: wire::bytes(id),
            index,
            at_ms,
            outcome: outcome.into(),
        };
        let base = proto::Base {
            at: Some(saved.base.into()),
            group: Some((&saved.group).into()),
            applied: state.index,
            forgotten: state.recent.forgotten,
            now_ms: state.now_ms,
            passed_ms: state.passed_ms,
            requests: state.recent.iter().map(request).collect(),
            epoch: Some(layout_to_wire(&state.layout)),
        };
        proto::Frame {
            ballot: Some(saved.hard_state.into()),
            entries: saved.entries.iter().map(Into::into).collect(),
            base: Some(base),
            total: Some(state.records.len() as u64),
            ..proto::Frame::default()
        }
    }
}

/// Rebuilds an [`Image`] from the frames of a snapshot and of the log after it.
pub(crate) struct Replay {
    image: Image,
    entries: VecDeque<Entry>,
    /// The number of records that the snapshot's last frame declares.
    total: Option<u64>,
    /// Whether any frame has Raft state. The earlier format had only record mutations.
    is_replicated: bool,
}

impl Replay {
    /// Starts with an empty state. `group` applies unless a frame has a configuration.
    pub(crate) fn new(group: Group) -> Self {
        let (hard_state, base) = (HardState::default(), Position::default());
        let saved = PersistentState { hard_state, base, group, entries: Vec::new() };
        let image = Image { state: State::default(), saved };
        Self { image, entries: VecDeque::new(), total: None, is_replicated: false }
    }

    /// Applies the next frame.
    ///
    /// # Errors
    /// `Corrupt`, or `Invalid` if a newer release wrote it.
    pub(crate) fn take(&mut self, frame: proto::Frame, file: &str) -> Result<()> {
        let damaged = |reason: &str| FsError::corrupt(file, reason);
        let proto::Frame {
            mutations,
            total,
            ballot: hard_state,
            entries,
            base,
            cluster_id: _,
            version,
        } = frame;
        let supported = FORMAT.check(version).and_then(|()| wire::check_entries(&entries));
        supported.map_err(|newer| FsError::unsupported(file, newer))?;
        let Image { state, saved } = &mut self.image;
        self.total = total;
        self.is_replicated |= base.is_some() || hard_state.is_some() || !entries.is_empty();
        for proto::Mutation { path, record } in mutations {
            match record {
                Some(record) => {
                    state.records.insert(path.into(), std::sync::Arc::new(record.try_into()?));
                }
                None => {
                    state.records.remove(path.as_str());
                }
            }
        }
        if let Some(base) = base {
            let group = base.group.as_ref().and_then(wire::group);
            saved.group = group.ok_or_else(|| damaged("it has no Raft configuration"))?;
            saved.base = base.at.unwrap_or_default().into();
            (state.now_ms, state.passed_ms) = (base.now_ms, base.passed_ms);
            if let Some(layout) = base.epoch {
                let unknown =
                    || FsError::unsupported(file, "its ring layout is of a newer release");
                state.layout = layout_from_wire(layout).ok_or_else(unknown)?.into();
            }
            (state.index, state.recent.forgotten) = (base.applied, base.forgotten);
            for request in base.requests {
                let id =
                    Uuid::from_slice(&request.id).map_err(|_| damaged("a request has no id"))?;
                // Earlier releases wrote the wall-clock time here.
                let at_ms = request.at_ms.min(state.passed_ms);
                let (index, outcome) = (request.index, request.outcome());
                state.recent.note(CompletedRequest { id, index, at_ms, outcome });
            }
        }
        saved.hard_state = hard_state.map_or(saved.hard_state, Into::into);
        for entry in entries {
            let entry = wire::entry(entry).ok_or_else(|| damaged("an entry is malformed"))?;
            let next = saved.base.index + 1;
            let place = entry.at.index.checked_sub(next).map(|place| place as usize);
            if place.is_none_or(|place| place > self.entries.len()) {
                return Err(damaged("entries are missing"));
            }
            self.entries.truncate(place.unwrap_or_default());
            self.entries.push_back(entry);
        }
        Ok(())
    }

    /// Checks that the frames so far are a complete snapshot.
    ///
    /// # Errors
    /// `Corrupt`.
    pub(crate) fn check_complete(&self, file: &str) -> Result<()> {
        if self.total != Some(self.image.state.records.len() as u64) {
            return Err(FsError::corrupt(file, "it is truncated"));
        }
        Ok(())
    }

    pub(super) fn is_replicated(&self) -> bool {
        self.is_replicated
    }

    pub(crate) fn finish(self) -> Image {
        let Self { mut image, entries, is_replicated, .. } = self;
        if !is_replicated && !image.state.records.is_empty() {
            // Treat a log in the earlier format as if one entry had written all its records.
            image.saved.base = Position { term: 1, index: 1 };
            image.saved.hard_state.term = 1;
        }
        image.saved.entries = entries.into();
        image
    }
}
