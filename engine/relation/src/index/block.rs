//! Sorted rows with their keys, and their stored form.
//!
//! That form is a CRC32C of the rest, the length of the rows, and the rows as an Arrow IPC stream in
//! Zstandard. Numbers are four little-endian bytes.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::{Field, Int8Type, Schema, UInt64Type};
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use arrow::row::Rows;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::batch::views::own;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::{Error, Result};
use zstd::bulk::Compressor;

use super::key::encode;
use super::layout::{Kind, Layout};
use crate::rows::columns::{failed, weights};

/// The memory of a block beyond its rows and keys.
const OVERHEAD_BYTES: usize = 1024;

/// Sorted rows. Their last column is the weight of an entry, or an offset in a run.
#[derive(Debug)]
pub(super) struct Block {
    pub(super) rows: RecordBatch,
    pub(super) keys: Rows,
}

impl Block {
    pub(super) fn new(rows: RecordBatch, layout: &Layout) -> Result<Self> {
        Ok(Self { keys: encode(&rows.columns()[..layout.sorted])?, rows })
    }

    /// Like [`new`](Self::new), for entries that may have more columns than the layout.
    pub(super) fn of_entries(rows: RecordBatch, layout: &Layout) -> Result<Self> {
        let weight = rows.num_columns() - 1;
        if weight == layout.schema.fields().len() {
            return Self::new(rows, layout);
        }
        let fields = layout.schema.fields().iter();
        let columns =
            fields.map(|field| rows.schema_ref().index_of(field.name())).chain([Ok(weight)]);
        let narrow =
            columns.collect::<Result<Vec<_>, _>>().and_then(|columns| rows.project(&columns));
        // The columns of a stored block share one buffer, so they are copied.
        let all = UInt32Array::from_iter_values(0..rows.num_rows() as u32);
        let copy = narrow.and_then(|narrow| take_record_batch(&narrow, &all));
        Self::new(owning(&copy.map_err(failed)?)?, layout)
    }

    pub(super) fn len(&self) -> usize {
        self.rows.num_rows()
    }

    pub(super) fn key(&self, row: usize) -> &[u8] {
        self.keys.row(row).data()
    }

    pub(super) fn weight(&self, row: usize) -> i8 {
        self.last_column().as_primitive::<Int8Type>().value(row)
    }

    pub(super) fn offset(&self, row: usize) -> u64 {
        self.last_column().as_primitive::<UInt64Type>().value(row)
    }

    fn last_column(&self) -> &ArrayRef {
        self.rows.column(self.rows.num_columns() - 1)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        held_bytes(&self.rows) + self.keys.size() + OVERHEAD_BYTES
    }
}

/// Entries, and the order in which an index has them.
pub(super) struct Sorted {
    rows: RecordBatch,
    pub(super) order: Vec<u32>,
}

impl Sorted {
    /// Sorts lines that are in the order in which they were written.
    pub(super) fn new(lines: Vec<Batch>, layout: &Layout) -> Result<Self> {
        let weighted = |lines: Batch| with_column(lines.rows(), Arc::new(weights(&lines)));
        let lines = lines.into_iter().map(weighted).collect::<Result<Vec<_>>>()?;
        let Some(first) = lines.first() else {
            let none = Batch::insert(RecordBatch::new_empty(Arc::clone(&layout.schema)));
            return Ok(Self { rows: weighted(none)?, order: Vec::new() });
        };
        let all = Block::new(concat_batches(first.schema_ref(), &lines).map_err(failed)?, layout)?;
        drop(lines);
        let is_kept = |row: &usize| layout.kind != Kind::Secondary || all.weight(*row) > 0;
        // Most comparisons are decided by the first bytes, which are thus kept beside the position.
        let entry = |row: usize| (head(all.key(row)), row as u32);
        let mut order: Vec<_> = (0..all.len()).filter(is_kept).map(entry).collect();
        let key = |row: u32| all.key(row as usize);
        order.sort_unstable_by(|(one, first), (other, second)| {
            let by_key = one.cmp(other).then_with(|| key(*first).cmp(key(*second)));
            by_key.then(first.cmp(second))
        });
        let is_same = |one: &([u64; 2], u32), other: &([u64; 2], u32)| {
            layout.kind != Kind::Keyless && one.0 == other.0 && key(one.1) == key(other.1)
        };
        let last_of_each = order.chunk_by(is_same).filter_map(<[_]>::last);
        let order = last_of_each.map(|(_, row)| *row).collect();
        Ok(Self { rows: all.rows, order })
    }

    /// Copies the entries at these positions.
    pub(super) fn take(&self, positions: &[u32]) -> Result<RecordBatch> {
        let positions = UInt32Array::from(positions.to_vec());
        owning(&take_record_batch(&self.rows, &positions).map_err(failed)?)
    }
}

/// Returns the first 16 bytes of a key as numbers that sort as those bytes do.
fn head(key: &[u8]) -> [u64; 2] {
    let (mut bytes, length) = ([0; 16], key.len().min(16));
    bytes[..length].copy_from_slice(&key[..length]);
    let number = u128::from_be_bytes(bytes);
    [(number >> 64) as u64, number as u64]
}

/// Returns rows that share no strings with others.
pub(super) fn owning(rows: &RecordBatch) -> Result<RecordBatch> {
    let columns = rows.columns().iter().map(own).collect();
    record_batch(rows.schema(), columns, rows.num_rows()).map_err(failed)
}

/// Appends a column.
pub(super) fn with_column(rows: &RecordBatch, column: ArrayRef) -> Result<RecordBatch> {
    let mut fields = rows.schema_ref().fields().to_vec();
    fields.push(Arc::new(Field::new("", column.data_type().clone(), false)));
    let columns = rows.columns().iter().cloned().chain([column]).collect();
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(failed)
}

/// Returns the stored form of rows.
pub(super) fn pack(rows: &RecordBatch, compressor: &mut Compressor<'_>) -> Result<Vec<u8>> {
    let mut writer = StreamWriter::try_new(Vec::new(), rows.schema_ref()).map_err(failed)?;
    writer.write(rows).map_err(failed)?;
    let plain = writer.into_inner().map_err(failed)?;
    let compressed = compressor.compress(&plain).map_err(|it| Error::io("compress a block", it))?;
    let length = u32::try_from(plain.len())
        .map_err(|_| Error::Invalid("a row is too large for an index".to_owned()))?;
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&length.to_le_bytes()), &compressed);
    Ok([&checksum.to_le_bytes()[..], &length.to_le_bytes(), &compressed].concat())
}

/// Decodes the stored form of rows. Returns `None` if it is damaged.
pub(super) fn unpack(stored: &[u8]) -> Option<RecordBatch> {
    let (checksum, rest) = stored.split_first_chunk()?;
    let (length, compressed) = rest.split_first_chunk()?;
    if crc32c::crc32c(rest) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let plain = zstd::bulk::decompress(compressed, u32::from_le_bytes(*length) as usize).ok()?;
    StreamReader::try_new(&plain[..], None).ok()?.next()?.ok()
}
