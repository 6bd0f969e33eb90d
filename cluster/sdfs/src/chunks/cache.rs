//! The in-memory chunk cache.

use std::hash::Hash;
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use rainstorm_base::time::Instant;

/// A chunk is dropped if nobody has read it for this long. No node is told when the file of a chunk is deleted.
const UNUSED: Duration = Duration::from_mins(5);

/// A segmented LRU cache, bounded in bytes, that a large scan cannot flush. A chunk enters the
/// probation segment, a quarter of the capacity, and is promoted on its second access.
#[derive(Debug)]
pub(crate) struct ByteCache<K: Hash + Eq> {
    probation: Segment<K>,
    protected: Segment<K>,
    hits: u64,
    misses: u64,
}

/// The statistics of a chunk cache.
#[derive(Debug, Clone, Copy)]
pub struct CacheStats {
    pub hits: u64,
    /// The number of chunks that had to be read.
    pub misses: u64,
    pub held_bytes: u64,
}

#[derive(Debug)]
struct Segment<K: Hash + Eq> {
    /// Each chunk, with the time at which it was last used.
    entries: LruCache<K, (Bytes, Instant)>,
    held_bytes: usize,
    limit_bytes: usize,
}

impl<K: Hash + Eq + Copy> ByteCache<K> {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        let probation = limit_bytes / 4;
        Self {
            probation: Segment::new(probation),
            protected: Segment::new(limit_bytes - probation),
            hits: 0,
            misses: 0,
        }
    }

    /// Returns a cached chunk and records the access.
    pub(crate) fn get(&mut self, key: &K, now: Instant) -> Option<Bytes> {
        if let Some((bytes, used)) = self.protected.entries.get_mut(key) {
            self.hits += 1;
            *used = now;
            return Some(bytes.clone());
        }
        let bytes = self.probation.remove(key)?;
        self.hits += 1;
        for (demoted, bytes) in self.protected.insert(*key, bytes.clone(), now) {
            self.probation.insert(demoted, bytes, now);
        }
        Some(bytes)
    }

    /// Inserts a chunk after a miss, and drops the unused ones.
    pub(crate) fn insert(&mut self, key: K, bytes: Bytes, now: Instant) {
        self.misses += 1;
        self.probation.drop_unused(now);
        self.protected.drop_unused(now);
        if !self.protected.entries.contains(&key) {
            self.probation.insert(key, bytes, now);
        }
    }

    pub(crate) fn stats(&self) -> CacheStats {
        CacheStats { hits: self.hits, misses: self.misses, held_bytes: self.held_bytes() as u64 }
    }

    pub(crate) fn held_bytes(&self) -> usize {
        self.probation.held_bytes + self.protected.held_bytes
    }
}

impl<K: Hash + Eq> Segment<K> {
    fn new(limit_bytes: usize) -> Self {
        Self { entries: LruCache::unbounded(), held_bytes: 0, limit_bytes }
    }

    /// Returns the evicted entries.
    fn insert(&mut self, key: K, bytes: Bytes, now: Instant) -> Vec<(K, Bytes)> {
        self.held_bytes += bytes.len();
        if let Some((before, _)) = self.entries.put(key, (bytes, now)) {
            self.held_bytes -= before.len();
        }
        let mut left = Vec::new();
        while self.held_bytes > self.limit_bytes {
            let Some((key, (bytes, _))) = self.entries.pop_lru() else { break };
            self.held_bytes -= bytes.len();
            left.push((key, bytes));
        }
        left
    }

    fn drop_unused(&mut self, now: Instant) {
        while self.entries.peek_lru().is_some_and(|(_, (_, used))| *used + UNUSED <= now) {
            self.held_bytes -= self.entries.pop_lru().map_or(0, |(_, (bytes, _))| bytes.len());
        }
    }

    fn remove(&mut self, key: &K) -> Option<Bytes> {
        let (bytes, _) = self.entries.pop(key)?;
        self.held_bytes -= bytes.len();
        Some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Instant = Instant::MIN;

    fn chunk(length: usize) -> Bytes {
        Bytes::from(vec![7; length])
    }

    #[test]
    fn memory_stays_within_the_limit() {
        let mut cache = ByteCache::new(1000);
        for key in 0..100 {
            cache.insert(key, chunk(60), START);
            cache.get(&(key / 2), START);
            assert!(cache.held_bytes() <= 1000);
        }
        cache.insert(500, chunk(5000), START);
        assert!(cache.held_bytes() <= 1000);
        assert_eq!(cache.get(&500, START), None);
    }

    #[test]
    fn chunks_that_nobody_reads_any_more_are_dropped() {
        let mut cache = ByteCache::new(100_000);
        for minute in 0..100 {
            let now = START + Duration::from_mins(minute);
            cache.insert(minute, chunk(10), now);
            cache.get(&(minute - minute % 2), now);
            assert!(cache.get(&0, now).is_some());
            assert!(cache.held_bytes() <= 70);
        }
    }

    #[test]
    fn a_large_scan_leaves_the_hot_chunks() {
        let mut cache = ByteCache::new(1000);
        for key in 0..5 {
            cache.insert(key, chunk(50), START);
            cache.get(&key, START);
        }
        for key in 100..1000 {
            cache.insert(key, chunk(50), START);
        }
        for key in 0..5 {
            assert!(cache.get(&key, START).is_some(), "chunk {key} was pushed out");
        }
    }
}
