//! Compresses the frames of a log file as one stream. Consecutive commands have much in common, and each alone
//! is too small to compress.
//!
//! The first byte of a packed payload says how the rest is stored.

use std::io::{self, Write as _};

use bytes::Bytes;
use zstd::stream::write::{Decoder, Encoder};

const PLAIN: u8 = 0;
/// The rest begins a Zstandard stream, and ends with a flush.
const FIRST: u8 = 1;
/// The rest continues the stream of the earlier frames.
const NEXT: u8 = 2;
/// A larger payload stays plain. It consists of files that are mostly compressed already.
const PACKED_BYTES_MAX: usize = 256 << 10;
const LEVEL: i32 = 1;

/// Packs the payloads of one file, in order.
#[derive(Default)]
pub(super) struct Packer(Option<Encoder<'static, Vec<u8>>>);

impl std::fmt::Debug for Packer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Packer")
    }
}

impl Packer {
    /// Returns the stored form of the next payload. If that is not stored, the packer must be replaced.
    pub(super) fn pack(&mut self, payload: &[u8]) -> io::Result<Vec<u8>> {
        if payload.len() > PACKED_BYTES_MAX {
            return Ok([&[PLAIN], payload].concat());
        }
        let (mut encoder, tag) = match self.0.take() {
            Some(encoder) => (encoder, NEXT),
            None => (Encoder::new(Vec::new(), LEVEL)?, FIRST),
        };
        encoder.get_mut().push(tag);
        encoder.write_all(payload)?;
        encoder.flush()?;
        Ok(std::mem::take(self.0.insert(encoder).get_mut()))
    }
}

/// Returns the payloads of all frames of a file.
pub(super) fn unpack(frames: Vec<Bytes>) -> io::Result<Vec<Bytes>> {
    let mut decoder = None;
    let mut payloads = Vec::with_capacity(frames.len());
    for frame in frames {
        let stream = match (frame.first(), &mut decoder) {
            (Some(&PLAIN), _) => {
                payloads.push(frame.slice(1..));
                continue;
            }
            (Some(&FIRST), decoder) => decoder.insert(Decoder::new(Vec::new())?),
            (Some(&NEXT), Some(decoder)) => decoder,
            _ => return Err(io::Error::other("a frame has an unknown compression")),
        };
        stream.write_all(&frame[1..])?;
        stream.flush()?;
        payloads.push(std::mem::take(stream.get_mut()).into());
    }
    Ok(payloads)
}
