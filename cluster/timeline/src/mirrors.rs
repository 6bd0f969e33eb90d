//! Commits what a shared source has read from its database.
//!
//! Its tables have a checkpoint, as views have, in which the source keeps their state. One more relation,
//! without rows, has the position in the log.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_macros::boxed;
use rainstorm_relation::{Part, Snapshot};

use crate::state::record::{Entries, Entry};
use crate::state::relation::Handle;
use crate::timeline::Timeline;

/// What a shared source commits to one of its relations.
#[derive(Debug, Clone)]
pub struct MirrorWrite {
    /// The relation. It may have gained columns, which are NULL in its earlier rows.
    pub relation: Arc<Definition>,
    /// The changes. A retraction equals a row of the relation in every column.
    pub parts: Vec<Part>,
    /// Its new state, which [`Timeline::checkpoint`] returns as the manifest.
    pub state: Option<Arc<str>>,
    /// Whether it gets no more changes. Its views then wait for its successor.
    pub ends: bool,
}

impl Timeline {
    /// Returns the rows of a mirrored table with all its committed changes.
    ///
    /// # Errors
    /// `Storage` if its files cannot be listed.
    #[boxed]
    pub async fn mirrored_rows(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<Snapshot> {
        self.latest(&self.load(relation).await?.url)
    }

    /// Commits to several relations at one timestamp. The first commit to a relation must have a state.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    #[boxed]
    pub async fn write_mirror(self: &Arc<Self>, writes: Vec<MirrorWrite>) -> Result<Timestamp> {
        self.write_mirror_steps(vec![writes]).await
    }

    /// Like [`write_mirror`](Self::write_mirror), for writes at consecutive timestamps. One record has all
    /// of them. Returns the last timestamp.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    #[boxed]
    pub async fn write_mirror_steps(
        self: &Arc<Self>,
        steps: Vec<Vec<MirrorWrite>>,
    ) -> Result<Timestamp> {
        let (mut entries, mut handles) = (Vec::with_capacity(steps.len()), Vec::new());
        for writes in steps {
            entries.push(self.mirror_entries(writes, &mut handles).await?);
        }
        self.commit_steps(entries, handles).await
    }

    /// Returns the entries of one timestamp, and collects the handles of their relations.
    async fn mirror_entries(
        self: &Arc<Self>,
        writes: Vec<MirrorWrite>,
        handles: &mut Vec<Arc<Handle>>,
    ) -> Result<Entries> {
        let mut entries = Vec::new();
        for MirrorWrite { relation, parts, state, ends } in writes {
            let handle = self.load(&relation).await?;
            let define = self.with(&handle.url, |known| {
                let is_known = known.is_recorded && known.stored.definition == relation;
                let (definition, foreign) = (relation, known.stored.foreign);
                (!is_known).then_some(Entry::Define { definition, foreign, rows: 0 })
            })?;
            let is_update = parts.iter().any(Part::has_retractions);
            let write =
                (!parts.is_empty()).then(|| Entry::Write { parts, is_update, notes: Vec::new() });
            let checkpoint = state.map(|manifest| Entry::Checkpoint {
                tick: None,
                number: 0,
                manifest,
                parts: Vec::new(),
                is_restless: false,
            });
            let own = [define, write, checkpoint, ends.then_some(Entry::End)];
            entries.extend(own.into_iter().flatten().map(|entry| (handle.url.clone(), entry)));
            handles.push(handle);
        }
        Ok(entries)
    }
}
