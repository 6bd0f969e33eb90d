//! The units in which a log is searched.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

use super::block::Block;
use super::segment::Segment;

/// A searchable part of a log.
#[derive(Debug, Clone)]
pub(crate) enum Part {
    /// A segment on this machine's disk.
    File(PathBuf),
    /// A segment fetched from the archive, with its path.
    Fetched(Arc<str>, Bytes),
    /// A block of the open segment.
    Open(Arc<Block>),
}

impl Part {
    pub(crate) fn open(&self) -> io::Result<Segment> {
        match self {
            Self::File(path) => Segment::open(path),
            Self::Fetched(_, bytes) => Segment::from_bytes(bytes.clone()),
            Self::Open(block) => Ok(Segment::of_block(Arc::clone(block))),
        }
    }

    pub(crate) fn name(&self) -> String {
        match self {
            Self::File(path) => path.display().to_string(),
            Self::Fetched(path, _) => path.to_string(),
            Self::Open(_) => "the newest lines".to_owned(),
        }
    }
}
