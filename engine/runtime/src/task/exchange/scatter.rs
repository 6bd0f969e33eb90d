//! Divides a batch among the receivers of a hash-partitioned edge.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::by_key::TRUNCATION;
use rainstorm_core::hash::{hash_columns, key_group, subtask_of};

use super::gather::{LARGE_BATCH_ROWS, SharedRows};

pub(super) struct Scatter {
    keys: Vec<usize>,
    /// Whether the parts carry the hashes of their keys.
    sends_hashes: bool,
    /// The receiver of each key group.
    owners: Vec<u16>,
    hashes: Vec<u64>,
    /// Row numbers by receiver, kept to reuse their memory.
    indices: Vec<Vec<u32>>,
}

/// A batch, and the rows of it that each receiver gets.
pub(super) type Divided = (Arc<SharedRows>, Vec<Range<usize>>);

impl Scatter {
    /// `subtasks` has the subtask of each receiver.
    pub(super) fn new(keys: &[usize], subtasks: &[usize], groups: u16, sends_hashes: bool) -> Self {
        let mut receivers = vec![0; subtasks.len()];
        for (receiver, subtask) in (0..).zip(subtasks) {
            receivers[*subtask] = receiver;
        }
        let owner = |group| receivers[subtask_of(group, subtasks.len(), groups)];
        Self {
            keys: keys.to_vec(),
            sends_hashes,
            owners: (0..groups).map(owner).collect(),
            hashes: Vec::new(),
            indices: vec![Vec::new(); subtasks.len()],
        }
    }

    /// Copies each large part of a batch, and all small parts together, because copying has a cost for
    /// each part and column.
    pub(super) fn divide(&mut self, batch: &Batch) -> Result<Vec<Divided>> {
        self.assign(batch)?;
        let nothing = vec![0..0; self.indices.len()];
        let (mut divided, mut small, mut ranges) = (Vec::new(), Vec::new(), nothing.clone());
        for (receiver, rows) in self.indices.iter().enumerate() {
            if rows.len() < LARGE_BATCH_ROWS.min(batch.num_rows()) {
                ranges[receiver] = small.len()..small.len() + rows.len();
                small.extend_from_slice(rows);
                continue;
            }
            let mut own = nothing.clone();
            own[receiver] = 0..rows.len();
            let is_whole = rows.len() == batch.num_rows();
            divided.push((self.take(batch, rows.clone(), is_whole)?, own));
        }
        if !small.is_empty() {
            divided.push((self.take(batch, small, false)?, ranges));
        }
        Ok(divided)
    }

    fn take(&self, batch: &Batch, rows: Vec<u32>, is_whole: bool) -> Result<Arc<SharedRows>> {
        let hashes = rows.iter().map(|row| self.hashes[*row as usize]);
        let hashes = self.sends_hashes.then(|| hashes.collect::<Vec<_>>());
        let part = if is_whole { batch.clone() } else { batch.take(&UInt32Array::from(rows))? };
        Ok(SharedRows::new(match hashes {
            Some(hashes) => part.with_hashes(&self.keys, hashes.into()),
            None => part,
        }))
    }

    fn assign(&mut self, batch: &Batch) -> Result<()> {
        let keys: Vec<ArrayRef> =
            self.keys.iter().map(|key| Arc::clone(batch.column(*key))).collect();
        hash_columns(&keys, &mut self.hashes)?;
        self.indices.iter_mut().for_each(Vec::clear);
        let groups = self.owners.len() as u16;
        let weights = batch.weights().map_or(&[][..], |weights| &weights.values()[..]);
        let has_truncation = weights.contains(&TRUNCATION);
        for (row, hash) in (0_u32..).zip(&self.hashes) {
            if has_truncation && weights[row as usize] == TRUNCATION {
                self.indices.iter_mut().for_each(|rows| rows.push(row));
                continue;
            }
            let receiver = self.owners[usize::from(key_group(*hash, groups))];
            self.indices[usize::from(receiver)].push(row);
        }
        Ok(())
    }
}
