//! Lets a node read ranges of one version of a file without asking the leader for each.
//!
//! The bytes of a version never change, so its chunks can be remembered. They are not pinned: if they are
//! gone, the leader is asked again. Only a reader that names the version reads in this way.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::ops::Range;
use std::sync::Mutex;

use futures::stream::{self, StreamExt as _};
use lru::LruCache;
use object_store::path::Path;
use object_store::{Attributes, GetOptions, GetRange, GetResult, GetResultPayload, ObjectMeta};
use rainstorm_base::disk::VerifiedByReader;
use rainstorm_base::sync::lock;
use rainstorm_proto::files::Lent;

use crate::chunks::id::ChunkId;
use crate::chunks::list::{ChunkList, ChunkRef, cut};
use crate::chunks::node::Chunks;

const FILES_MAX: NonZero<usize> = NonZero::new(1024).expect("it is not zero");

/// The chunks that the leader has named for recent reads.
#[derive(Debug)]
pub(super) struct KnownChunks {
    chunks: Chunks,
    files: Mutex<LruCache<Path, KnownFile>>,
}

#[derive(Debug)]
struct KnownFile {
    meta: ObjectMeta,
    attributes: Attributes,
    /// Some of its chunks, by their offsets.
    chunks: BTreeMap<u64, ChunkRef>,
}

impl KnownChunks {
    pub(super) fn new(chunks: &Chunks) -> Self {
        Self { chunks: chunks.clone(), files: Mutex::new(LruCache::new(FILES_MAX)) }
    }

    /// Remembers the chunks of a read, and forgets those of another version of its file.
    pub(super) fn add(&self, meta: &ObjectMeta, attributes: &Attributes, lent: &Lent) {
        let Ok(list) = ChunkList::from_proto(&lent.chunks, false) else { return };
        let mut files = lock(&self.files);
        let known = files.pop(&meta.location).filter(|file| file.meta.e_tag == meta.e_tag);
        let mut chunks = known.map_or_default(|file| file.chunks);
        let mut offset = lent.start;
        for chunk in list.chunks.iter().copied() {
            chunks.insert(offset, chunk);
            offset += u64::from(chunk.length);
        }
        let file = KnownFile { meta: meta.clone(), attributes: attributes.clone(), chunks };
        files.put(meta.location.clone(), file);
    }

    /// Reads a range of the version that `if_match` names, if the range lies within a known chunk.
    pub(super) async fn read(&self, path: &Path, options: &GetOptions) -> Option<GetResult> {
        let Some(GetRange::Bounded(range)) = options.range.clone() else { return None };
        let (meta, attributes, (id, part)) = {
            let mut files = lock(&self.files);
            let file = files.get(path)?;
            if options.if_match.is_none() || options.check_preconditions(&file.meta).is_err() {
                return None;
            }
            (file.meta.clone(), file.attributes.clone(), file.place_of(&range)?)
        };
        let bytes = match options.extensions.get::<VerifiedByReader>() {
            Some(_) => self.chunks.get_unverified(id, part).await.ok()?,
            None => self.chunks.get(id).await.ok()?.slice(part),
        };
        let payload = GetResultPayload::Stream(stream::iter([Ok(bytes)]).boxed());
        Some(GetResult { payload, meta, range, attributes })
    }
}

impl KnownFile {
    /// Returns the chunk that has all of a range, and the range within that chunk.
    fn place_of(&self, range: &Range<u64>) -> Option<(ChunkId, Range<usize>)> {
        let (offset, chunk) = self.chunks.range(..=range.start).next_back()?;
        let own = range.start - offset..range.end.checked_sub(*offset)?;
        cut(&[*chunk], &own).pop().filter(|_| own.end <= u64::from(chunk.length))
    }
}
