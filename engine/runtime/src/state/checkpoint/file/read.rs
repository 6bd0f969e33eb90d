//! Reads selected parts of state files.

use std::collections::BTreeMap;
use std::ops::Range;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::{DataType, UInt16Type};
use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_macros::boxed;

use super::index::{self, Entry};
use super::{HEADER_BYTES, KEY_GROUP, block};
use crate::state::StateTable;

/// The size of the first read, which usually covers the whole index.
const FIRST_BYTES: u64 = 64 * 1024;

/// The state to read: key groups by operator. The lists of a selected operator are always read.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    operators: BTreeMap<OperatorId, Vec<Range<u16>>>,
    is_all: bool,
}

impl Selection {
    /// Selects all state.
    #[must_use]
    pub fn all() -> Self {
        Self { is_all: true, ..Self::default() }
    }

    /// Adds key groups of an operator.
    pub fn add(&mut self, operator: OperatorId, groups: Range<u16>) {
        self.operators.entry(operator).or_default().push(groups);
    }

    fn wants_group(&self, operator: OperatorId, group: u16) -> bool {
        let wanted = self.operators.get(&operator);
        wanted.map_or(self.is_all, |wanted| wanted.iter().any(|range| range.contains(&group)))
    }

    fn wants(&self, entry: &Entry) -> bool {
        match &entry.groups {
            Some(all) => all.iter().any(|(group, _)| self.wants_group(entry.operator, *group)),
            None => self.is_all || self.operators.contains_key(&entry.operator),
        }
    }
}

/// Decodes the selected rows of a file in memory. A table may be returned in several pieces.
///
/// # Errors
/// `Restore`, naming the file as `what`, if it is corrupt or has an unsupported version.
pub fn decode(
    what: &str,
    file: &Bytes,
    selection: &Selection,
) -> Result<Vec<(OperatorId, StateTable)>> {
    let refused = |reason: String| Error::Restore { what: what.to_owned(), reason };
    let header = index::decode_header(file).map_err(refused)?;
    let entries = index::decode(&header, &file[HEADER_BYTES..]).map_err(refused)?;
    let blocks = file.slice(HEADER_BYTES + header.index_bytes..);
    let wanted = entries.into_iter().filter(|entry| selection.wants(entry));
    let table = |entry: Entry| {
        let end = entry.offset.checked_add(entry.length).filter(|end| *end <= blocks.len() as u64);
        let end = end.ok_or_else(|| "it is truncated within its blocks".to_owned())?;
        let block = blocks.slice(entry.offset as usize..end as usize);
        decode_table(entry, &block, selection)
    };
    wanted.map(|entry| table(entry).map_err(refused)).collect()
}

/// Reads the selected rows of a stored file of `size` bytes, fetching only the blocks that have
/// some.
///
/// # Errors
/// `Storage` if the store fails; `Restore` if the file is corrupt or has an unsupported version.
#[boxed]
pub async fn read(
    store: &dyn ObjectStore,
    path: &Path,
    size: u64,
    selection: &Selection,
) -> Result<Vec<(OperatorId, StateTable)>> {
    let refused = |reason: String| Error::Restore { what: format!("state file {path}"), reason };
    let failed = |error| Error::storage(format!("read state file {path}"), error);
    let mut front = store.get_range(path, 0..size.min(FIRST_BYTES)).await.map_err(failed)?;
    let header = index::decode_header(&front).map_err(refused)?;
    let base = (HEADER_BYTES + header.index_bytes) as u64;
    if base > size {
        return Err(refused("it is truncated within its index".to_owned()));
    }
    if base > front.len() as u64 {
        front = store.get_range(path, 0..base).await.map_err(failed)?;
    }
    let entries = index::decode(&header, &front[HEADER_BYTES..]).map_err(refused)?;
    let wanted: Vec<Entry> = entries.into_iter().filter(|entry| selection.wants(entry)).collect();
    let mut ranges = Vec::with_capacity(wanted.len());
    for entry in &wanted {
        let start = base.checked_add(entry.offset);
        let end = start.and_then(|start| start.checked_add(entry.length));
        match start.zip(end).filter(|(_, end)| *end <= size) {
            Some((start, end)) => ranges.push(start..end),
            None => return Err(refused("it is truncated within its blocks".to_owned())),
        }
    }
    let blocks = store.get_ranges(path, &ranges).await.map_err(failed)?;
    let tables = wanted.into_iter().zip(&blocks);
    tables.map(|(entry, block)| decode_table(entry, block, selection).map_err(refused)).collect()
}

fn decode_table(
    entry: Entry,
    block: &[u8],
    selection: &Selection,
) -> Result<(OperatorId, StateTable), String> {
    let Entry { operator, table: name, version, kind, groups, length, checksum, .. } = entry;
    let broken = |how: String| format!("a block of table {name} {how}");
    if block.len() as u64 != length || crc32c::crc32c(block) != checksum {
        return Err(broken("is damaged".into()));
    }
    let mut rows =
        block::decode(block).map_err(|error| broken(format!("is unreadable: {error}")))?;
    let key_groups = groups.map(|counts| take_key_groups(&mut rows, &counts));
    if key_groups.as_ref().is_some_and(|groups| groups.len() != rows.num_rows()) {
        return Err(broken("does not have the row count in its index".into()));
    }
    let table = StateTable { name, version, kind, rows, key_groups };
    let wanted = table.of_key_groups(|group| selection.wants_group(operator, group));
    Ok((operator, wanted.map_err(|error| error.to_string())?))
}

/// Returns the key group of each row of a block: from its last column if present, and otherwise
/// from the counts in the index.
fn take_key_groups(rows: &mut RecordBatch, counts: &[(u16, u32)]) -> Vec<u16> {
    // A user's column may have the name, but no SQL type is a UInt16.
    let last = rows.schema_ref().fields().last();
    if last.is_some_and(|it| it.name() == KEY_GROUP && *it.data_type() == DataType::UInt16) {
        let groups = rows.remove_column(rows.num_columns() - 1);
        let groups = groups.as_primitive_opt::<UInt16Type>();
        return groups.map_or_else(Vec::new, |groups| groups.values().to_vec());
    }
    counts.iter().flat_map(|(group, rows)| std::iter::repeat_n(*group, *rows as usize)).collect()
}
