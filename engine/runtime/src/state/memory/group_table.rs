//! A hash table that maps group keys to dense ids, which index the columns of accumulators.

use arrow::array::ArrayRef;
use arrow::compute::SortOptions;
use arrow::datatypes::FieldRef;
use hashbrown::hash_table::Entry;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::{Error, Result};

use super::pages::{ArenaRef, ByteArena, Pages};
use super::partitioned_table::PartitionedTable;
use super::row_codec::RowCodec;

/// Freed keys are compacted away only once they take this many bytes.
const GAPS_BYTES_MIN: usize = 1 << 20;
/// A key of up to this many bytes, such as one `BIGINT` or two `INT`s, is kept in its slot.
const SHORT_KEY_BYTES: usize = 11;
/// The keys that are prefetched together. Their buckets and slots fit in the CPU's cache.
const PREFETCHED_KEYS: usize = 256;

/// The hash and the key of an id. That of a freed id has an empty key.
#[derive(Clone, Copy, Default)]
#[repr(C, packed(4))]
struct Slot {
    hash: u64,
    /// A short key, or else the place of the key in the arena.
    bytes: [u8; SHORT_KEY_BYTES],
    /// The length of a short key, or else `u8::MAX`.
    length: u8,
}

impl Slot {
    fn new(hash: u64, key: &[u8], arena: &mut ByteArena) -> Self {
        let mut bytes = [0; SHORT_KEY_BYTES];
        if let Some(short) = bytes.get_mut(..key.len()) {
            short.copy_from_slice(key);
            return Self { hash, bytes, length: key.len() as u8 };
        }
        bytes[..8].copy_from_slice(&arena.push(key).to_bytes());
        Self { hash, bytes, length: u8::MAX }
    }

    #[inline]
    fn key<'a>(&'a self, arena: &'a ByteArena) -> &'a [u8] {
        let [place @ .., _, _, _] = self.bytes;
        let short = self.bytes.get(..usize::from(self.length));
        short.unwrap_or_else(|| arena.get(ArenaRef::from_bytes(place)))
    }
}

/// Compares two keys. Most are short, and a call of `memcmp` would cost more than their lookup.
#[inline]
fn are_equal(one: &[u8], other: &[u8]) -> bool {
    fn has_same_ends<const N: usize>(one: &[u8], other: &[u8]) -> bool {
        one.first_chunk::<N>() == other.first_chunk() && one.last_chunk::<N>() == other.last_chunk()
    }
    one.len() == other.len()
        && match one.len() {
            4..8 => has_same_ends::<4>(one, other),
            8..=16 => has_same_ends::<8>(one, other),
            _ => one == other,
        }
}

/// Assigns dense ids to keys. Unlike DataFusion's group table, it can be read without being
/// consumed, and freed ids are reused.
///
/// Keys are stored in the encoding of a [`RowCodec`]. The caller supplies their
/// [hashes](rainstorm_core::hash::hash_columns), so that they are computed only once. Without key columns
/// there is a single group, 0.
pub(crate) struct GroupTable {
    codec: Option<RowCodec>,
    /// Whether equal floats are the same key even if their bits differ.
    joins_floats: bool,
    ids: PartitionedTable<u32>,
    slots: Pages<Slot>,
    arena: ByteArena,
    gaps_bytes: usize,
    free: Vec<u32>,
}

impl GroupTable {
    /// Creates an empty table.
    ///
    /// # Errors
    /// `Invalid` if a key type cannot be grouped.
    pub(crate) fn new(keys: &[FieldRef]) -> Result<Self> {
        let fields = keys.iter().map(|key| (key.data_type().clone(), SortOptions::default()));
        let fields: Vec<_> = fields.collect();
        // Several numbers fit into a slot only in the compact encoding.
        let compact = RowCodec::compact(&fields).filter(|_| keys.len() > 1);
        let codec = (!keys.is_empty()).then(|| compact.map_or_else(|| RowCodec::new(&fields), Ok));
        let codec = codec
            .transpose()
            .map_err(|error| Error::Invalid(format!("cannot group by these columns: {error}")))?;
        Ok(Self {
            codec,
            joins_floats: true,
            ids: PartitionedTable::default(),
            slots: Pages::default(),
            arena: ByteArena::default(),
            gaps_bytes: 0,
            free: Vec::new(),
        })
    }

    /// Creates an empty table of whole rows, which are equal only if identical: -0.0 differs from
    /// 0.0. Rows without strings are encoded compactly too, since a table has many.
    ///
    /// # Errors
    /// `Invalid` if a column type has no row format.
    pub(crate) fn of_rows(columns: &[FieldRef]) -> Result<Self> {
        let fields = columns.iter().map(|it| (it.data_type().clone(), SortOptions::default()));
        let table = Self::new(columns)?;
        let compact = RowCodec::compact(&fields.collect::<Vec<_>>()).filter(|_| table.has_keys());
        Ok(Self { joins_floats: false, codec: compact.or(table.codec), ..table })
    }

    /// Returns an exclusive upper bound on the ids.
    pub(crate) fn id_bound(&self) -> usize {
        if self.codec.is_some() { self.slots.len() } else { 1 }
    }

    /// Looks up the id of each row's key into `found`, assigning ids to new keys.
    ///
    /// # Errors
    /// `Compute` if the key types differ from the table's.
    pub(crate) fn intern(
        &mut self,
        rows: usize,
        keys: &[ArrayRef],
        hashes: &[u64],
        found: &mut Vec<u32>,
    ) -> Result<()> {
        self.intern_up_to(usize::MAX, rows, keys, hashes, found).map(drop)
    }

    /// Like [`intern`](Self::intern), for hashes that several keys may share. Returns false, and
    /// stops, at a key whose hash has more than `others_max` other keys.
    pub(crate) fn intern_up_to(
        &mut self,
        others_max: usize,
        rows: usize,
        keys: &[ArrayRef],
        hashes: &[u64],
        found: &mut Vec<u32>,
    ) -> Result<bool> {
        found.clear();
        if !self.encode(keys)? {
            found.resize(rows, 0);
            return Ok(true);
        }
        Ok(self.intern_encoded(others_max, &hashes[..rows], found))
    }

    /// Like [`intern`](Self::intern), for a table that has been [rehashed](Self::rehash).
    pub(crate) fn intern_by_bytes(
        &mut self,
        rows: usize,
        keys: &[ArrayRef],
        found: &mut Vec<u32>,
    ) -> Result<()> {
        found.clear();
        self.encode(keys)?;
        if let Some(codec) = &self.codec {
            let hashes: Vec<u64> = (0..rows).map(|row| hash_bytes(codec.row(row))).collect();
            self.intern_encoded(usize::MAX, &hashes, found);
        }
        found.resize(rows, 0);
        Ok(())
    }

    /// Replaces the hash of each key by that of its encoding.
    pub(crate) fn rehash(&mut self) {
        let old = std::mem::take(&mut self.ids);
        for id in old.iter() {
            let hash = hash_bytes(self.slots[*id as usize].key(&self.arena));
            self.slots[*id as usize].hash = hash;
            self.ids.entry(hash, |_| false, |id| self.slots[*id as usize].hash).insert(*id);
        }
    }

    /// Returns the ids of the keys with a hash.
    #[inline]
    pub(crate) fn ids_with_hash(&self, hash: u64) -> impl Iterator<Item = u32> {
        self.ids.iter_hash(hash).copied().filter(move |id| self.hash(*id) == hash)
    }

    /// Encodes a batch of keys. Returns false if there are no key columns.
    fn encode(&mut self, keys: &[ArrayRef]) -> Result<bool> {
        let Some(codec) = &mut self.codec else { return Ok(false) };
        let normal: Vec<ArrayRef>;
        let keys = if self.joins_floats {
            normal = keys.iter().map(normalise).collect();
            &normal
        } else {
            keys
        };
        codec
            .encode(keys, None)
            .map_err(|error| Error::compute("encode the keys of groups", error))?;
        Ok(true)
    }

    fn intern_encoded(&mut self, others_max: usize, hashes: &[u64], found: &mut Vec<u32>) -> bool {
        let Some(codec) = &self.codec else { return true };
        found.reserve(hashes.len());
        for (row, hash) in hashes.iter().enumerate() {
            if row % PREFETCHED_KEYS == 0 && self.ids.is_large() {
                self.prefetch(&hashes[row..hashes.len().min(row + PREFETCHED_KEYS)]);
            }
            let (key, mut others) = (codec.row(row), 0);
            let (slots, arena) = (&self.slots, &self.arena);
            let same = |id: &u32| {
                let slot = &slots[*id as usize];
                let has_hash = { slot.hash } == *hash;
                others += usize::from(has_hash);
                has_hash && are_equal(slot.key(arena), key)
            };
            let id = match self.ids.entry(*hash, same, |id| slots[*id as usize].hash) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(_) if others > others_max => return false,
                Entry::Vacant(entry) => {
                    let id = self.free.pop().unwrap_or(slots.len() as u32);
                    entry.insert(id);
                    let slot = Slot::new(*hash, key, &mut self.arena);
                    if id as usize == self.slots.len() {
                        self.slots.push(slot);
                    } else {
                        self.slots[id as usize] = slot;
                    }
                    id
                }
            };
            found.push(id);
        }
        true
    }

    /// Loads the buckets of some hashes into the CPU's cache, and then their likely slots. Loops that do
    /// nothing else let it overlap the cache misses.
    fn prefetch(&self, hashes: &[u64]) {
        let mut ids = [0; PREFETCHED_KEYS];
        for (id, hash) in ids.iter_mut().zip(hashes) {
            *id = self.ids.find(*hash, |_| true).copied().unwrap_or_default();
        }
        // A slot may span two cache lines.
        let ends = |slot: &Slot| slot.hash ^ u64::from(slot.length);
        let slots = ids[..hashes.len()].iter().map(|id| &self.slots[*id as usize]);
        std::hint::black_box(slots.fold(0, |all, slot| all ^ ends(slot)));
    }

    /// Returns the keys of ids.
    ///
    /// # Errors
    /// `Compute` if a key does not decode, which is a bug.
    pub(crate) fn keys(&self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let Some(codec) = &self.codec else { return Ok(Vec::new()) };
        // A separate loop lets the CPU overlap the cache misses.
        let slots: Vec<Slot> = ids.iter().map(|id| self.slots[*id as usize]).collect();
        codec
            .decode(slots.iter().map(|slot| slot.key(&self.arena)))
            .map_err(|error| Error::compute("decode the keys of groups", error))
    }

    /// Returns the hash of an id's key; 0 if there are no keys.
    pub(crate) fn hash(&self, id: u32) -> u64 {
        if self.codec.is_some() { self.slots[id as usize].hash } else { 0 }
    }

    /// Returns whether there are key columns.
    pub(crate) fn has_keys(&self) -> bool {
        self.codec.is_some()
    }

    /// Returns whether an id is in use.
    #[inline]
    pub(crate) fn is_live(&self, id: u32) -> bool {
        // A freed id has an empty key, which is rare for a live one.
        self.free.is_empty()
            || self.slots[id as usize].length > 0
            || self.ids.find(self.hash(id), |other| *other == id).is_some()
    }

    /// Removes a key. Its id will be reused.
    pub(crate) fn free(&mut self, id: u32) {
        let hash = self.hash(id);
        if let Ok(entry) = self.ids.find_entry(hash, |other| *other == id) {
            entry.remove();
            self.free.push(id);
            let freed = Slot { hash, ..Slot::default() };
            let bytes =
                std::mem::replace(&mut self.slots[id as usize], freed).key(&self.arena).len();
            self.gaps_bytes += if bytes > SHORT_KEY_BYTES { bytes } else { 0 };
            if self.gaps_bytes > GAPS_BYTES_MIN && self.gaps_bytes > self.arena.len_bytes() / 2 {
                self.compact();
            }
        }
    }

    fn compact(&mut self) {
        let mut arena = ByteArena::default();
        for slot in self.slots.iter_mut() {
            *slot = Slot::new(slot.hash, slot.key(&self.arena), &mut arena);
        }
        self.arena = arena;
        self.gaps_bytes = 0;
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.arena.memory_bytes()
            + self.slots.memory_bytes()
            + self.free.capacity() * size_of::<u32>()
            + self.ids.memory_bytes()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Float64Array, StringViewArray};
    use arrow::datatypes::{DataType, Field};
    use rainstorm_core::hash::hash_columns;

    use super::*;

    fn intern(table: &mut GroupTable, keys: &[ArrayRef]) -> Vec<u32> {
        let (mut hashes, mut ids) = (Vec::new(), Vec::new());
        hash_columns(keys, &mut hashes).unwrap();
        table.intern(hashes.len(), keys, &hashes, &mut ids).unwrap();
        ids
    }

    fn words(words: &[Option<&str>]) -> [ArrayRef; 1] {
        [Arc::new(words.iter().copied().collect::<StringViewArray>())]
    }

    fn table(kind: DataType) -> GroupTable {
        GroupTable::new(&[Arc::new(Field::new("k", kind, true))]).unwrap()
    }

    #[test]
    fn equal_keys_have_equal_ids_and_can_be_read_back() {
        let mut table = table(DataType::Utf8View);
        assert_eq!(
            intern(&mut table, &words(&[Some("a"), None, Some("a"), Some("")])),
            [0, 1, 0, 2]
        );
        assert_eq!(intern(&mut table, &words(&[Some(""), Some("b")])), [2, 3]);
        let keys = table.keys(&[3, 1]).unwrap();
        assert_eq!(&keys[0], &words(&[Some("b"), None])[0]);
        assert!((0..4).all(|id| table.is_live(id)));
    }

    #[test]
    fn freed_ids_are_given_to_new_keys() {
        let mut table = table(DataType::Utf8View);
        intern(&mut table, &words(&[Some("a"), Some("b")]));
        table.free(0);
        assert!((0..table.id_bound() as u32).filter(|id| table.is_live(*id)).eq([1]));
        assert_eq!(intern(&mut table, &words(&[Some("b"), Some("c"), Some("a")])), [1, 0, 2]);
        assert_eq!(&table.keys(&[0]).unwrap()[0], &words(&[Some("c")])[0]);
    }

    #[test]
    fn gaps_of_freed_keys_are_closed() {
        let mut table = table(DataType::Utf8View);
        // Most of them are too long for their slots.
        let keys = (0..300_000).map(|key| format!("{key:0length$}", length = key % 40));
        let keys: [ArrayRef; 1] = [Arc::new(StringViewArray::from_iter_values(keys))];
        let ids = intern(&mut table, &keys);
        let before = table.memory_bytes();
        ids[..290_000].iter().for_each(|id| table.free(*id));
        assert!(table.memory_bytes() < before);
        let rest: [ArrayRef; 1] = [keys[0].slice(290_000, 10_000)];
        assert_eq!(intern(&mut table, &rest), ids[290_000..]);
        assert_eq!(&table.keys(&ids[299_999..]).unwrap()[0], &keys[0].slice(299_999, 1));
    }

    #[test]
    fn both_zeros_are_one_group() {
        let mut table = table(DataType::Float64);
        let keys: [ArrayRef; 1] = [Arc::new(Float64Array::from(vec![0.0, -0.0, f64::NAN]))];
        assert_eq!(intern(&mut table, &keys), [0, 0, 1]);
    }
}
