//! Streaming gzip and zstd compression of whole files.

use std::io::{ErrorKind, Write};

pub use rainstorm_core::format::Compression;
use rainstorm_core::{Error, Result};
use zstd::stream::raw::Operation;

/// The maximum output of one decompression step. A few compressed bytes can expand to gigabytes.
const STEP_BYTES: usize = 1 << 20;

/// Decompresses a file block by block.
pub enum Decompressor {
    None,
    Gzip(Box<flate2::write::MultiGzDecoder<Vec<u8>>>),
    Zstd(ZstdDecompressor),
}

impl Decompressor {
    /// Creates a decompressor for the start of a file.
    pub fn new(compression: Compression) -> Result<Self> {
        Ok(match compression {
            Compression::None => Self::None,
            Compression::Gzip => {
                Self::Gzip(Box::new(flate2::write::MultiGzDecoder::new(Vec::new())))
            }
            Compression::Zstd => Self::Zstd(ZstdDecompressor::new().map_err(failed)?),
        })
    }

    /// Decompresses the beginning of `block` and removes it from there. Returns about a megabyte at
    /// most; the content of the removed bytes may also come later.
    pub fn push(&mut self, block: &mut &[u8]) -> std::io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(std::mem::take(block).to_vec()),
            Self::Gzip(decoder) => {
                while !block.is_empty() && decoder.get_ref().len() < STEP_BYTES {
                    match decoder.write(block)? {
                        0 => return Err(ErrorKind::WriteZero.into()),
                        taken => *block = &block[taken..],
                    }
                }
                decoder.flush()?;
                Ok(std::mem::take(decoder.get_mut()))
            }
            Self::Zstd(decoder) => decoder.push(block),
        }
    }

    /// Returns the remaining content at the end of the file. Fails if the file is truncated.
    pub fn finish(&mut self) -> std::io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(Vec::new()),
            Self::Gzip(decoder) => {
                decoder.try_finish().map_err(|_| {
                    let reason = "the file is not gzip, or it is truncated";
                    std::io::Error::new(ErrorKind::UnexpectedEof, reason)
                })?;
                Ok(std::mem::take(decoder.get_mut()))
            }
            Self::Zstd(decoder) if decoder.within_frame => {
                Err(std::io::Error::new(ErrorKind::UnexpectedEof, "the zstd frame is incomplete"))
            }
            Self::Zstd(_) => Ok(Vec::new()),
        }
    }
}

/// Decodes Zstandard frames and tracks whether the last one is complete, which zstd's own writer
/// does not report.
pub struct ZstdDecompressor {
    decoder: zstd::stream::raw::Decoder<'static>,
    space: Vec<u8>,
    within_frame: bool,
}

impl ZstdDecompressor {
    fn new() -> std::io::Result<Self> {
        let decoder = zstd::stream::raw::Decoder::new()?;
        Ok(Self { decoder, space: vec![0; 128 << 10], within_frame: false })
    }

    fn push(&mut self, block: &mut &[u8]) -> std::io::Result<Vec<u8>> {
        let mut content = Vec::new();
        loop {
            let status = self.decoder.run_on_buffers(block, &mut self.space);
            let status = status.map_err(|error| invalid_zstd(&error))?;
            *block = &block[status.bytes_read..];
            content.extend_from_slice(&self.space[..status.bytes_written]);
            if status.bytes_read > 0 || status.bytes_written > 0 {
                self.within_frame = status.remaining > 0;
            }
            // A full output buffer may mean that the decoder has more.
            if block.is_empty() && status.bytes_written < self.space.len() {
                return Ok(content);
            }
            if status.remaining == 0 {
                self.decoder.reinit()?;
            }
            if content.len() >= STEP_BYTES && !block.is_empty() {
                return Ok(content);
            }
        }
    }
}

/// Marks a decoder error as invalid data, so that the job is not retried.
fn invalid_zstd(error: &std::io::Error) -> std::io::Error {
    let mut reason = error.to_string();
    // The crate has no error codes. The limit is the library's default.
    if reason.contains("too much memory") {
        reason = "its zstd window is larger than the limit of 128 MiB: compress it with --long=27 \
                  or less"
            .into();
    }
    std::io::Error::new(ErrorKind::InvalidData, reason)
}

/// Compresses a file as it is written.
pub enum Compressor {
    /// Between two gzip members or zstd frames of one file. This state holds no memory.
    Paused(Compression),
    None(Vec<u8>),
    Gzip(flate2::write::GzEncoder<Vec<u8>>),
    Zstd(zstd::stream::write::Encoder<'static, Vec<u8>>),
}

impl Compressor {
    /// Creates a compressor for the start of a file.
    pub fn new(compression: Compression) -> Result<Self> {
        Ok(match compression {
            Compression::None => Self::None(Vec::new()),
            Compression::Gzip => Self::Gzip(flate2::write::GzEncoder::new(
                Vec::new(),
                flate2::Compression::default(),
            )),
            Compression::Zstd => Self::Zstd(
                zstd::stream::write::Encoder::new(Vec::new(), zstd::DEFAULT_COMPRESSION_LEVEL)
                    .map_err(failed)?,
            ),
        })
    }

    /// Adds content.
    pub fn push(&mut self, content: &[u8]) -> Result<()> {
        if let Self::Paused(compression) = self {
            *self = Self::new(*compression)?;
        }
        match self {
            Self::Paused(_) => Ok(()),
            Self::None(bytes) => bytes.write_all(content),
            Self::Gzip(encoder) => encoder.write_all(content),
            Self::Zstd(encoder) => encoder.write_all(content),
        }
        .map_err(failed)
    }

    /// Removes and returns the compressed bytes that are ready.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(match self {
            Self::Paused(_) => return Vec::new(),
            Self::None(bytes) => bytes,
            Self::Gzip(encoder) => encoder.get_mut(),
            Self::Zstd(encoder) => encoder.get_mut(),
        })
    }

    /// Ends the current member or frame to free memory, and returns the pending bytes.
    pub fn pause(&mut self) -> Result<Vec<u8>> {
        let compression = match self {
            Self::Paused(compression) => *compression,
            Self::None(_) => Compression::None,
            Self::Gzip(_) => Compression::Gzip,
            Self::Zstd(_) => Compression::Zstd,
        };
        std::mem::replace(self, Self::Paused(compression)).finish()
    }

    /// Returns an estimate of its working memory, in bytes.
    pub fn held_bytes(&self) -> u64 {
        match self {
            Self::Paused(_) | Self::None(_) => 0,
            Self::Gzip(_) => 300 << 10,
            Self::Zstd(_) => 3 << 20,
        }
    }

    /// Ends the file and returns its last bytes.
    pub fn finish(self) -> Result<Vec<u8>> {
        match self {
            Self::Paused(_) => Ok(Vec::new()),
            Self::None(bytes) => Ok(bytes),
            Self::Gzip(encoder) => encoder.finish().map_err(failed),
            Self::Zstd(encoder) => encoder.finish().map_err(failed),
        }
    }
}

fn failed(error: std::io::Error) -> Error {
    Error::io("compress a file", error)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KINDS: [Compression; 3] = [Compression::None, Compression::Gzip, Compression::Zstd];

    fn compress(compression: Compression, content: &[u8]) -> Vec<u8> {
        let mut compressor = Compressor::new(compression).unwrap();
        let mut file = Vec::new();
        for part in content.chunks(1000) {
            compressor.push(part).unwrap();
            file.extend(compressor.take());
            if part.len() % 3 == 0 {
                file.extend(compressor.pause().unwrap());
            }
        }
        file.extend(compressor.finish().unwrap());
        file
    }

    fn decompress(compression: Compression, file: &[u8], block: usize) -> std::io::Result<Vec<u8>> {
        let mut decompressor = Decompressor::new(compression).unwrap();
        let mut content = Vec::new();
        for mut block in file.chunks(block) {
            while !block.is_empty() {
                let step = decompressor.push(&mut block)?;
                assert!(compression == Compression::None || step.len() < 2 * STEP_BYTES);
                content.extend(step);
            }
        }
        content.extend(decompressor.finish()?);
        Ok(content)
    }

    fn text() -> Vec<u8> {
        (0..100_000).flat_map(|n: u64| format!("line {}\n", n * n % 1013).into_bytes()).collect()
    }

    #[test]
    fn content_survives_in_blocks_of_any_size() {
        for kind in KINDS {
            let file = compress(kind, &text());
            for block in [7, 4096, usize::MAX] {
                assert_eq!(decompress(kind, &file, block).unwrap(), text(), "{kind:?} {block}");
            }
        }
    }

    #[test]
    fn concatenated_files_are_one() {
        for kind in KINDS {
            let file = [compress(kind, b"one\n"), compress(kind, b"two\n")].concat();
            for block in [1, 1000] {
                assert_eq!(decompress(kind, &file, block).unwrap(), b"one\ntwo\n", "{kind:?}");
            }
        }
    }

    #[test]
    fn a_file_that_is_cut_off_is_an_error() {
        for kind in [Compression::Gzip, Compression::Zstd] {
            let file = compress(kind, &text());
            let cut = &file[..file.len() - 5];
            assert!(decompress(kind, cut, 4096).is_err(), "{kind:?}");
        }
    }

    #[test]
    fn a_small_file_with_much_content_comes_in_small_steps() {
        let content = vec![b'x'; 8 * STEP_BYTES];
        for kind in [Compression::Gzip, Compression::Zstd] {
            let file = compress(kind, &content).repeat(2);
            let found = decompress(kind, &file, usize::MAX).unwrap();
            assert!(found == content.repeat(2), "{kind:?}");
        }
    }

    #[test]
    fn a_zstd_window_past_the_limit_is_refused() {
        // The header of a frame with a window of 2 GiB, and an empty last block.
        let file = b"\x28\xb5\x2f\xfd\x00\xa8\x01\x00\x00";
        let error = decompress(Compression::Zstd, file, 100).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidData);
        assert!(error.to_string().contains("limit of 128 MiB"), "{error}");
    }
}
