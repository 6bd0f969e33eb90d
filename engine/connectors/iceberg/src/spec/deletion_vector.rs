//! Deletion vectors, and the Puffin files that hold them.

use roaring::RoaringTreemap;
use serde_json::json;

use super::Checked;

/// The id of the metadata column `_pos`.
const ROW_POSITION: i32 = 2_147_483_645;
const FILE_MAGIC: &[u8] = b"PFA1";
const VECTOR_MAGIC: &[u8] = &[0xd1, 0xd3, 0x39, 0x64];

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum().to_be_bytes()
}

/// Returns the deleted positions of one vector: its length, the magic, a bitmap and a checksum.
pub(crate) fn decode(blob: &[u8]) -> Checked<RoaringTreemap> {
    let parts = blob.get(4..).and_then(<[u8]>::split_last_chunk);
    let (content, _) = parts
        .filter(|(content, sum)| checksum(content) == **sum)
        .ok_or("a deletion vector has a wrong checksum")?;
    let bitmap = content.strip_prefix(VECTOR_MAGIC).ok_or("it is not a deletion vector")?;
    RoaringTreemap::deserialize_from(bitmap).map_err(|error| error.to_string())
}

/// A Puffin file that is being written.
pub(crate) struct Puffin {
    bytes: Vec<u8>,
    blobs: Vec<serde_json::Value>,
}

impl Puffin {
    pub(crate) fn new() -> Self {
        Self { bytes: FILE_MAGIC.to_vec(), blobs: Vec::new() }
    }

    /// Adds the vector of a data file, and returns its offset and length.
    pub(crate) fn add(&mut self, data_file: &str, deleted: &RoaringTreemap) -> Checked<(u64, u64)> {
        let mut content = VECTOR_MAGIC.to_vec();
        deleted.serialize_into(&mut content).map_err(|error| error.to_string())?;
        let offset = self.bytes.len() as u64;
        self.bytes.extend((content.len() as u32).to_be_bytes());
        self.bytes.extend(&content);
        self.bytes.extend(checksum(&content));
        let length = self.bytes.len() as u64 - offset;
        self.blobs.push(json!({
            "type": "deletion-vector-v1", "fields": [ROW_POSITION], "snapshot-id": -1,
            "sequence-number": -1, "offset": offset, "length": length,
            "properties": { "referenced-data-file": data_file, "cardinality": deleted.len().to_string() },
        }));
        Ok((offset, length))
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        let footer = json!({ "blobs": self.blobs }).to_string();
        let (length, flags) = ((footer.len() as u32).to_le_bytes(), [0; 4]);
        [&self.bytes, FILE_MAGIC, footer.as_bytes(), &length, &flags, FILE_MAGIC].concat()
    }
}
