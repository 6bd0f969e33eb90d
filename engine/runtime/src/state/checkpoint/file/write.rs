//! Writes state files.

use std::sync::Arc;

use arrow::array::UInt16Array;
use bytes::Bytes;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::{Error, OperatorId, Result};

use super::index::{self, Entry};
use super::{KEY_GROUP, block};
use crate::state::StateTable;
use crate::state::table::columns::with_column;

/// The maximum number of rows in a block.
const BLOCK_ROWS: usize = 64 * 1024;
/// The maximum size of a block, unless a single row is larger. Encoding copies the rows several
/// times.
const BLOCK_BYTES: usize = 4 << 20;

/// Encodes tables as one file, returned in chunks because concatenating them would double the
/// memory. Tables of the same name from different subtasks stay separate.
///
/// # Errors
/// `Compute` if Arrow cannot encode the rows; `Internal` if a table does not have one key group per
/// row, or has a name longer than 64 KiB.
pub fn encode<'a>(
    tables: impl IntoIterator<Item = (OperatorId, &'a StateTable)>,
) -> Result<Vec<Bytes>> {
    let mut entries = Vec::new();
    let mut blocks = Vec::new();
    for (operator, table) in tables {
        write_table(operator, table, &mut entries, &mut blocks)?;
    }
    let mut file = vec![index::encode(&entries).into()];
    file.append(&mut blocks);
    Ok(file)
}

fn write_table(
    operator: OperatorId,
    table: &StateTable,
    entries: &mut Vec<Entry>,
    blocks: &mut Vec<Bytes>,
) -> Result<()> {
    if u16::try_from(table.name.len()).is_err() {
        return Err(Error::Internal(format!("a state table name has {} bytes", table.name.len())));
    }
    let num_rows = table.rows.num_rows();
    if let Some(groups) = table.key_groups.as_ref().filter(|groups| groups.len() != num_rows) {
        let (groups, name) = (groups.len(), &table.name);
        let message = format!("{groups} key groups for {num_rows} rows of state table {name}");
        return Err(Error::Internal(message));
    }
    // Assumes rows of equal size.
    let row_bytes = (row_bytes(&table.rows) / num_rows.max(1)).max(1);
    let block_rows = (BLOCK_BYTES / row_bytes).clamp(1, BLOCK_ROWS);
    for start in (0..num_rows).step_by(block_rows) {
        let StateTable { name, version, kind, mut rows, key_groups } =
            table.slice(start..num_rows.min(start + block_rows));
        let groups = key_groups.as_deref().map(counts);
        if let Some(unordered) = key_groups.filter(|groups| !groups.is_sorted()) {
            rows = with_column(rows, KEY_GROUP, Arc::new(UInt16Array::from(unordered)))?;
        }
        let block = block::encode(&rows).map_err(|error| Error::compute("encode state", error))?;
        entries.push(Entry {
            operator,
            table: name,
            version,
            kind,
            groups,
            offset: entries.last().map_or(0, |last| last.offset + last.length),
            length: block.iter().map(Bytes::len).sum::<usize>() as u64,
            checksum: block.iter().fold(0, |sum, piece| crc32c::crc32c_append(sum, piece)),
        });
        blocks.extend(block);
    }
    Ok(())
}

/// Returns the distinct key groups in ascending order, with their row counts.
fn counts(groups: &[u16]) -> Vec<(u16, u32)> {
    let mut counts = vec![0; groups.iter().max().map_or(0, |last| usize::from(*last) + 1)];
    for group in groups {
        counts[usize::from(*group)] += 1;
    }
    (0..=u16::MAX).zip(counts).filter(|(_, count)| *count > 0).collect()
}
