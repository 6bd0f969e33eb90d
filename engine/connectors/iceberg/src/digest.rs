//! Digests, which stand for keys and rows of any size.

use arrow::array::ArrayRef;
use arrow::row::{RowConverter, Rows, SortField};
use rainstorm_core::{Error, Result};

/// The first 128 bits of a BLAKE3 hash. Digests are never stored beyond the life of a process.
pub(crate) type Digest = u128;

/// Encodes rows so that equal rows have equal bytes.
pub(crate) fn encode_rows(columns: &[ArrayRef]) -> Result<Rows> {
    let fields = columns.iter().map(|column| SortField::new(column.data_type().clone()));
    let rows = RowConverter::new(fields.collect()).and_then(|it| it.convert_columns(columns));
    rows.map_err(|error| Error::compute("compare rows", error))
}

pub(crate) fn hash(bytes: &[u8]) -> Digest {
    Digest::from_be_bytes(blake3::hash(bytes).as_bytes().as_chunks().0[0])
}

/// Returns the digest of each row. Rows of up to 15 bytes are their own digest.
pub(crate) fn digests(columns: &[ArrayRef]) -> Result<Vec<Digest>> {
    let digest = |row: &[u8]| {
        let mut bytes = [0; 16];
        if row.len() >= bytes.len() {
            return hash(row);
        }
        bytes[0] = row.len() as u8;
        bytes[1..=row.len()].copy_from_slice(row);
        Digest::from_be_bytes(bytes)
    };
    Ok(encode_rows(columns)?.iter().map(|row| digest(row.data())).collect())
}
