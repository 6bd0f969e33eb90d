//! The compression of the blocks of Avro files.
//!
//! `arrow-avro` has the same codecs, but decompresses without a bound.

use std::borrow::Cow;
use std::io::{self, Read, Write};

use flate2::Crc;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;

use super::datum::Checked;

/// The largest block, both compressed and not. Writers usually end a block at about 64 KB.
pub(super) const BLOCK_BYTES_MAX: usize = 256 << 20;

/// A compression method.
#[derive(Debug, Clone, Copy)]
pub(super) enum Codec {
    Null,
    Deflate,
    Snappy,
    Zstandard,
}

impl Codec {
    pub(super) fn named(name: &str) -> Checked<Self> {
        match name {
            "null" => Ok(Self::Null),
            "deflate" => Ok(Self::Deflate),
            "snappy" => Ok(Self::Snappy),
            "zstandard" => Ok(Self::Zstandard),
            _ => Err(format!(
                "the Avro codec '{name}' is not supported: use null, deflate, snappy or zstandard"
            )),
        }
    }

    pub(super) fn compress(self, data: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::Null => Ok(data.to_vec()),
            Self::Deflate => {
                let mut encoder = DeflateEncoder::new(Vec::new(), flate2::Compression::default());
                encoder.write_all(data)?;
                encoder.finish()
            }
            Self::Snappy => {
                let mut block = snap::raw::Encoder::new().compress_vec(data)?;
                block.extend(checksum(data));
                Ok(block)
            }
            Self::Zstandard => zstd::encode_all(data, 0),
        }
    }

    pub(super) fn decompress(self, block: &[u8]) -> io::Result<Cow<'_, [u8]>> {
        Ok(Cow::Owned(match self {
            Self::Null => return Ok(Cow::Borrowed(block)),
            Self::Deflate => read_bounded(DeflateDecoder::new(block))?,
            Self::Zstandard => read_bounded(zstd::Decoder::new(block)?)?,
            Self::Snappy => {
                let (block, expected) = block.split_at(block.len().saturating_sub(4));
                check_size(snap::raw::decompress_len(block)?)?;
                let data = snap::raw::Decoder::new().decompress_vec(block)?;
                if checksum(&data) != expected {
                    return Err(io::Error::other("its checksum is wrong"));
                }
                data
            }
        }))
    }
}

fn checksum(data: &[u8]) -> [u8; 4] {
    let mut crc = Crc::new();
    crc.update(data);
    crc.sum().to_be_bytes()
}

fn read_bounded(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    check_size(reader.take(BLOCK_BYTES_MAX as u64 + 1).read_to_end(&mut data)?)?;
    Ok(data)
}

/// Refuses a block that is too large.
pub(super) fn check_size(bytes: usize) -> io::Result<()> {
    if bytes > BLOCK_BYTES_MAX {
        let limit = BLOCK_BYTES_MAX >> 20;
        return Err(io::Error::other(format!("it is larger than the limit of {limit} MiB")));
    }
    Ok(())
}
