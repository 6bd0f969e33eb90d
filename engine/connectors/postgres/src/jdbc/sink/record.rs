//! The rows of one batch, as the outbox stores them.
//!
//! A record is a line of JSON, `{"version":1,"columns":[…],"key":[…],"bytes":N}`, and then N bytes in
//! the text format of COPY. With a key, each row ends with `t` to keep it or `f` to delete it.

use rainstorm_base::format::Format;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use serde_json::json;

use crate::copy::write_value;
use crate::error::permanent;
use crate::types::TextEncoder;

const FORMAT: Format = Format::new("JDBC record", 1);

/// The columns of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) columns: Vec<String>,
    /// The indices of the primary key. Without one, rows are appended.
    pub(super) key: Vec<usize>,
}

pub(super) fn encode(layout: &Layout, batch: &Batch) -> Result<Vec<u8>> {
    let columns = batch.rows().columns().iter().map(|column| TextEncoder::new(column));
    let (mut columns, mut lines) = (columns.collect::<Result<Vec<_>>>()?, Vec::new());
    for row in 0..batch.num_rows() {
        for column in &mut columns {
            match column.get(row)? {
                Some(text) => write_value(text.as_bytes(), &mut lines),
                None => lines.extend_from_slice(b"\\N"),
            }
            lines.push(b'\t');
        }
        if layout.key.is_empty() {
            lines.pop();
        } else {
            lines.push(if batch.weights().is_some_and(|it| it.value(row) < 0) {
                b'f'
            } else {
                b't'
            });
        }
        lines.push(b'\n');
    }
    let header = json!({ "version": FORMAT.version(), "columns": layout.columns, "key": layout.key, "bytes": lines.len() });
    Ok([header.to_string().as_bytes(), b"\n", &lines].concat())
}

/// Returns whether any line of a record with a key is a deletion.
pub(super) fn has_deletion(lines: &[u8]) -> bool {
    memchr::memmem::find(lines, b"\tf\n").is_some()
}

/// Returns whether any line of a record has a NULL in its key.
pub(super) fn has_null_key(layout: &Layout, lines: &[u8]) -> bool {
    let has_null = |line: &[u8]| {
        let mut values = line.split(|byte| *byte == b'\t').enumerate();
        values.any(|(column, value)| value == b"\\N" && layout.key.contains(&column))
    };
    !layout.key.is_empty()
        && memchr::memmem::find(lines, b"\\N").is_some()
        && lines.split(|byte| *byte == b'\n').any(has_null)
}

/// Takes the first record off `records`, and returns its layout and its lines.
pub(super) fn decode<'a>(records: &mut &'a [u8]) -> Result<(Layout, &'a [u8])> {
    let header = memchr::memchr(b'\n', records).and_then(|end| records.split_off(..=end));
    let refused = |newer| permanent(format!("cannot read its staged rows: {newer}"));
    let header = FORMAT.parse(header.unwrap_or_default()).map_err(refused)?;
    let mut read = || {
        let layout = Layout {
            columns: serde_json::from_value(header["columns"].clone()).ok()?,
            key: serde_json::from_value(header["key"].clone()).ok()?,
        };
        let is_valid = layout.key.iter().all(|it| *it < layout.columns.len());
        let lines = records.split_off(..usize::try_from(header["bytes"].as_u64()?).ok()?)?;
        is_valid.then_some((layout, lines))
    };
    read().ok_or_else(|| permanent("its staged rows are malformed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_a_truncated_record_is_refused() {
        let stored =
            b"{\"version\":1,\"columns\":[\"k\",\"v\"],\"key\":[0],\"bytes\":7}\n1\t\\N\tf\n";
        let mut records = &stored[..];
        let layout = Layout { columns: vec!["k".to_owned(), "v".to_owned()], key: vec![0] };
        assert_eq!(decode(&mut records).unwrap(), (layout, &b"1\t\\N\tf\n"[..]));
        assert!(records.is_empty());
        assert!(decode(&mut &stored[..stored.len() - 1]).is_err());
    }
}
