//! The file format of a chunk.
//!
//! ```text
//! "rainstorm outbox 1\n"
//! u32  CRC-32C of the rest, little endian
//! u32  size of the records, little endian
//! …    the records in the connector's encoding, as one LZ4 block
//! ```

use rainstorm_base::format::Format;

/// The format of chunks, committables and ledger entries.
pub(super) const FORMAT: Format = Format::new("outbox", 1);
const HEADER: &[u8] = b"rainstorm outbox 1\n";

pub(super) fn encode(records: &[u8]) -> Vec<u8> {
    let block = lz4_flex::compress(records);
    let size = (records.len() as u32).to_le_bytes();
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&size), &block);
    [HEADER, &checksum.to_le_bytes(), &size, &block].concat()
}

/// Replaces `records` with those of a file.
///
/// # Errors
/// The reason, if the file is damaged or of a newer format.
pub(super) fn decode(file: &[u8], records: &mut Vec<u8>) -> Result<(), String> {
    FORMAT.check_header(file).map_err(|error| error.to_string())?;
    let damaged = || "it is damaged".to_owned();
    let (checksum, rest) =
        file.strip_prefix(HEADER).and_then(<[u8]>::split_first_chunk).ok_or_else(damaged)?;
    if crc32c::crc32c(rest) != u32::from_le_bytes(*checksum) {
        return Err(damaged());
    }
    let (size, block) = rest.split_first_chunk().ok_or_else(damaged)?;
    records.resize(u32::from_le_bytes(*size) as usize, 0);
    match lz4_flex::decompress_into(block, records) {
        Ok(size) if size == records.len() => Ok(()),
        _ => Err(damaged()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_damaged_byte_is_noticed() {
        let (file, mut records) = (encode(b"one, two, two, two, two, three"), Vec::new());
        assert_eq!(decode(&file, &mut records), Ok(()));
        assert_eq!(records, b"one, two, two, two, two, three");
        for index in 0..file.len() {
            let mut damaged = file.clone();
            damaged[index] ^= 4;
            assert!(decode(&damaged, &mut records).is_err(), "byte {index}");
            assert!(decode(&file[..index], &mut records).is_err(), "{index} bytes");
        }
    }

    #[test]
    fn a_newer_version_is_refused_by_name() {
        let error = decode(b"rainstorm outbox 2\n", &mut Vec::new()).unwrap_err();
        assert!(error.contains("version 2 of the format 'outbox'"), "{error}");
    }
}
