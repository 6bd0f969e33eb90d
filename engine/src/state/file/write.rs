//! Writes state files.

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use bytes::Bytes;

use super::block;
use super::index::{self, Entry};
use super::narrow::narrow;
use crate::held::row_bytes;
use crate::state::StateTable;
use crate::{Error, OperatorId, Result};

/// Rows of a block at most.
const BLOCK_ROWS: usize = 64 * 1024;
/// What the rows of a block may take, in bytes, unless one does alone: several copies of them are
/// made on their way into the file.
const BLOCK_BYTES: usize = 4 << 20;

/// Writes tables into one file, which comes in pieces: putting it together would take it twice.
/// Tables of the same name, from several subtasks, stay apart.
///
/// # Errors
/// `Compute` where Arrow cannot encode the rows; `Internal` where a table has not one key group
/// for every row or a name of more than 64 KiB.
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
        return Err(Error::Internal(format!("a state table's name of {} bytes", table.name.len())));
    }
    let order = order(table)?;
    let groups = table.key_groups.as_ref();
    let failed = |error| Error::compute("encode state", error);
    // Before they are put in order, for which narrow numbers are gathered from the processor's cache.
    let (all, num_rows) = (narrow(&table.rows).map_err(failed)?, table.rows.num_rows());
    // As if all rows were alike.
    let row_bytes = (row_bytes(&all) / num_rows.max(1)).max(1);
    let block_rows = (BLOCK_BYTES / row_bytes).clamp(1, BLOCK_ROWS);
    for start in (0..num_rows).step_by(block_rows) {
        let places = start..num_rows.min(start + block_rows);
        let rows = match &order {
            None => all.slice(start, places.len()),
            // Block by block, so that there is no second copy of the whole.
            Some(order) => take_rows(&all, &order[places.clone()])?,
        };
        let row = |place: usize| order.as_ref().map_or(place, |order| order[place] as usize);
        let groups = groups.map(|groups| runs(places.map(|place| groups[row(place)])));
        let block = block::encode(&rows).map_err(failed)?;
        entries.push(Entry {
            operator,
            table: table.name.clone(),
            version: table.version,
            kind: table.kind,
            groups,
            offset: blocks.iter().map(Bytes::len).sum::<usize>() as u64,
            length: block.len() as u64,
            checksum: crc32c::crc32c(&block),
        });
        blocks.push(block.into());
    }
    Ok(())
}

/// Returns the order of rows by their key groups, `None` where they are in it.
fn order(table: &StateTable) -> Result<Option<Vec<u32>>> {
    let Some(groups) = &table.key_groups else { return Ok(None) };
    if groups.len() != table.rows.num_rows() {
        return Err(Error::Internal(format!(
            "{} key groups for {} rows of state table {}",
            groups.len(),
            table.rows.num_rows(),
            table.name
        )));
    }
    if groups.is_sorted() {
        return Ok(None);
    }
    // A counting sort.
    let mut places = vec![0; groups.iter().max().map_or(0, |last| usize::from(*last) + 1)];
    for group in groups {
        places[usize::from(*group)] += 1;
    }
    let mut next = 0;
    for place in &mut places {
        next += std::mem::replace(place, next);
    }
    let mut order = vec![0; groups.len()];
    for (row, group) in (0..).zip(groups) {
        let place = &mut places[usize::from(*group)];
        order[*place] = row;
        *place += 1;
    }
    Ok(Some(order))
}

fn take_rows(rows: &RecordBatch, places: &[u32]) -> Result<RecordBatch> {
    take_record_batch(rows, &UInt32Array::from(places.to_vec()))
        .map_err(|error| Error::compute("order state by key group", error))
}

fn runs(groups: impl Iterator<Item = u16>) -> Vec<(u16, u32)> {
    let mut runs: Vec<(u16, u32)> = Vec::new();
    for group in groups {
        match runs.last_mut() {
            Some((last, count)) if *last == group => *count += 1,
            _ => runs.push((group, 1)),
        }
    }
    runs
}
