//! What the records of the timeline add up to for all relations.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use rainstorm_base::timeline::timeline_start;
use rainstorm_core::connector::timeline::Timestamp;
use serde::{Deserialize, Serialize};

use super::record::{CatalogHead, Entry, Record, Stored};

/// The timestamps between the last record of a backup and the first record after its restore. Neither end
/// is included.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Discarded {
    pub(crate) after: Timestamp,
    pub(crate) until: Timestamp,
}

/// The sum of the records before `next_record`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Summary {
    pub(crate) version: u32,
    pub(crate) next_record: u64,
    /// The term and the timestamp of the last record.
    pub(crate) term: u64,
    pub(crate) at: Timestamp,
    /// The numbers of the records that fence earlier leaders, which are not deleted.
    pub(crate) fences: VecDeque<u64>,
    /// Since version 4: the last change of the catalog.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) catalog: Option<CatalogHead>,
    pub(crate) relations: BTreeMap<String, Stored>,
    /// Since version 4: what each restore has discarded, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) discarded: Vec<Discarded>,
}

impl Summary {
    /// How many fences are kept. A leader is not paused through that many elections.
    const FENCES_MAX: usize = 256;

    /// Adds the next record.
    pub(crate) fn apply(&mut self, mut record: Record) {
        self.version = self.version.max(record.version);
        if timeline_start(record.term) > timeline_start(self.term) {
            self.discarded.push(Discarded { after: self.at, until: record.at });
        }
        if record.is_fence {
            self.fences.push_back(self.next_record);
            self.fences.drain(..self.fences.len().saturating_sub(Self::FENCES_MAX));
        }
        (self.next_record, self.term, self.at) = (self.next_record + 1, record.term, record.at);
        for (at, url, entry) in record.take_entries() {
            if let Entry::Define { definition, .. } = &entry {
                let new = || Stored::new(Arc::clone(definition));
                self.relations.entry(url.clone()).or_insert_with(new);
            }
            if let Entry::Catalog { head, .. } = entry {
                self.catalog = Some(head);
            } else if matches!(entry, Entry::Drop) {
                self.relations.remove(&url);
            } else if let Some(relation) = self.relations.get_mut(&url) {
                relation.apply(entry, at);
            }
        }
    }
}
