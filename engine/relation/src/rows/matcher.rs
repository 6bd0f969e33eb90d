//! Finds the rows of several inputs that have equal values, and masks those that a rule drops.
//!
//! Each row becomes a record with its encoded value and its place. The records are spilled to
//! buckets by their hashes once they exceed the memory limit. Each bucket is then read twice: to
//! summarize each value, and to apply the rule. Only the masks, one bit for each row, grow with the
//! input.

use std::sync::Arc;

use arrow::array::{BooleanArray, BooleanBufferBuilder, RecordBatch};
use arrow::buffer::BooleanBuffer;
use futures::TryStreamExt as _;
use hashbrown::HashTable;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::memory::{Extent, SpillDisk, SpillFile};

use super::Limits;
use super::encoder::RowEncoder;
use super::filter::Selector;
use super::input::{Counts, Input};

const BUCKETS: usize = 256;
/// The most shares into which a bucket is divided if its values do not fit in memory.
const SHARES_MAX: u64 = 1 << 12;
/// The fewest words of the Bloom filter, and how many values share a word otherwise.
const BLOOM_WORDS_MIN: usize = 128;
const VALUES_PER_WORD: u64 = 4;

/// Says which of the rows with one value remain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// Insertions and retractions cancel in pairs, beginning with those that were added first.
    Cancel,
    /// The last row of the last input remains.
    KeepLast,
}

/// A row of an input.
#[derive(Clone, Copy)]
struct Record<'a> {
    hash: u64,
    input: u32,
    row: u64,
    is_retraction: bool,
    value: &'a [u8],
}

impl<'a> Record<'a> {
    fn write(&self, block: &mut Vec<u8>) {
        block.extend_from_slice(&self.hash.to_le_bytes());
        block.extend_from_slice(&self.input.to_le_bytes());
        block.extend_from_slice(&(self.row << 1 | u64::from(self.is_retraction)).to_le_bytes());
        block.extend_from_slice(&(self.value.len() as u32).to_le_bytes());
        block.extend_from_slice(self.value);
    }

    fn all(mut block: &'a [u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let (hash, rest) = block.split_first_chunk::<8>()?;
            let (input, rest) = rest.split_first_chunk::<4>()?;
            let (row, rest) = rest.split_first_chunk::<8>()?;
            let (length, rest) = rest.split_first_chunk::<4>()?;
            let (value, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
            block = rest;
            let (hash, input) = (u64::from_le_bytes(*hash), u32::from_le_bytes(*input));
            let row = u64::from_le_bytes(*row);
            Some(Self { hash, input, row: row >> 1, is_retraction: row & 1 == 1, value })
        })
    }

    fn place(&self) -> [u64; 2] {
        [self.input.into(), self.row]
    }
}

/// The values of a bucket whose hashes leave this remainder.
#[derive(Clone, Copy)]
struct Share {
    count: u64,
    remainder: u64,
}

impl Share {
    const WHOLE: Self = Self { count: 1, remainder: 0 };

    fn records(self, block: &[u8]) -> impl Iterator<Item = Record<'_>> {
        Record::all(block).filter(move |it| (it.hash >> 40) & (self.count - 1) == self.remainder)
    }

    fn halves(self) -> [Self; 2] {
        let count = 2 * self.count;
        [0, self.count].map(|offset| Self { count, remainder: self.remainder + offset })
    }
}

/// A distinct value. Its summary is the place of its last row, or its numbers of insertions and
/// retractions.
struct Value {
    hash: u64,
    bytes: std::ops::Range<usize>,
    summary: [u64; 2],
}

#[derive(Default)]
struct Values {
    table: HashTable<Value>,
    bytes: Vec<u8>,
}

impl Values {
    fn summary(&mut self, record: &Record<'_>) -> &mut [u64; 2] {
        let Self { table, bytes } = self;
        let is_it = |value: &Value| bytes[value.bytes.clone()] == *record.value;
        let entry = table.entry(record.hash, is_it, |value| value.hash);
        let entry = entry.or_insert_with(|| {
            let start = bytes.len();
            bytes.extend_from_slice(record.value);
            Value { hash: record.hash, bytes: start..bytes.len(), summary: [0; 2] }
        });
        &mut entry.into_mut().summary
    }

    fn contains(&self, wanted: &[u8]) -> bool {
        let is_it = |value: &Value| self.bytes[value.bytes.clone()] == *wanted;
        self.table.find(hash_bytes(wanted), is_it).is_some()
    }

    fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.table.len() * size_of::<Value>()
    }

    fn summarize<'a>(&mut self, rule: Rule, records: impl Iterator<Item = Record<'a>>) {
        for record in records {
            let summary = self.summary(&record);
            match rule {
                Rule::Cancel => summary[usize::from(record.is_retraction)] += 1,
                Rule::KeepLast => *summary = record.place().max(*summary),
            }
        }
    }

    /// Turns the numbers of rows into the numbers of rows to drop.
    fn pair(&mut self, rule: Rule) {
        if rule == Rule::Cancel {
            for value in &mut self.table {
                value.summary = [value.summary[0].min(value.summary[1]); 2];
            }
        }
    }

    fn apply<'a>(
        &mut self,
        rule: Rule,
        records: impl Iterator<Item = Record<'a>>,
        masks: &mut [Option<Mask>],
    ) {
        for record in records {
            let summary = self.summary(&record);
            let is_dropped = match rule {
                Rule::Cancel => {
                    let left = &mut summary[usize::from(record.is_retraction)];
                    let is_dropped = *left > 0;
                    *left -= u64::from(is_dropped);
                    is_dropped
                }
                Rule::KeepLast => *summary != record.place(),
            };
            if is_dropped && let Some(mask) = &mut masks[record.input as usize] {
                mask.bits.set_bit(record.row as usize, false);
                mask.counts.retractions -= u64::from(record.is_retraction);
                mask.counts.insertions -= u64::from(!record.is_retraction);
            }
        }
    }
}

/// The remaining rows of an input.
struct Mask {
    bits: BooleanBufferBuilder,
    counts: Counts,
}

/// The spilled records: for each bucket, its blocks in their order.
struct Spilled {
    file: SpillFile,
    buckets: Vec<Vec<Extent>>,
}

/// Applies a [`Rule`] to the rows of some inputs.
pub(super) struct Matcher {
    rule: Rule,
    encoder: Arc<RowEncoder>,
    limit_bytes: usize,
    /// The records that have not been spilled.
    block: Vec<u8>,
    spilled: Option<Spilled>,
    /// A Bloom filter of the added values that can drop another row.
    bloom: Vec<u64>,
    /// For each input, if it has been read.
    masks: Vec<Option<Mask>>,
}

impl Matcher {
    /// Creates a matcher for a number of inputs. About `values` of their rows can drop others.
    pub(super) fn new(
        rule: Rule,
        encoder: Arc<RowEncoder>,
        inputs: usize,
        values: u64,
        limits: Limits,
    ) -> Self {
        let limit_bytes = limits.matching_bytes;
        let words = ((values / VALUES_PER_WORD) as usize).min(limit_bytes / 16);
        let bloom = vec![0; words.max(BLOOM_WORDS_MIN).next_power_of_two()];
        let masks = (0..inputs).map(|_| None).collect();
        Self { rule, encoder, limit_bytes, block: Vec::new(), spilled: None, bloom, masks }
    }

    /// Reads an input whose rows can drop others.
    pub(super) async fn add(&mut self, index: usize, input: &Input) -> Result<()> {
        self.read(index, input, false).await
    }

    /// Reads an input whose rows can only be dropped, by those that have been added.
    pub(super) async fn probe(&mut self, index: usize, input: &Input) -> Result<()> {
        self.read(index, input, true).await
    }

    pub(super) fn has_spilled(&self) -> bool {
        self.spilled.is_some()
    }

    async fn read(&mut self, index: usize, input: &Input, is_probe: bool) -> Result<()> {
        let mut batches = input.read(self.encoder.columns());
        let mut mask = Mask { bits: BooleanBufferBuilder::new(0), counts: Counts::default() };
        while let Some(batch) = batches.try_next().await? {
            self.record(index as u32, mask.bits.len() as u64, &batch, is_probe)?;
            let counts = Counts::of(&batch);
            mask.bits.append_n(batch.num_rows(), true);
            mask.counts.insertions += counts.insertions;
            mask.counts.retractions += counts.retractions;
            if self.block.len() > self.limit_bytes {
                self.spill()?;
            }
            tokio::task::coop::consume_budget().await;
        }
        self.masks[index] = Some(mask);
        Ok(())
    }

    fn record(&mut self, input: u32, first_row: u64, batch: &Batch, is_probe: bool) -> Result<()> {
        let values = self.encoder.encode(batch.rows())?;
        for (index, value) in values.iter().enumerate() {
            let value = value.data();
            let is_retraction = batch.weights().is_some_and(|weights| weights.value(index) < 0);
            let hash = hash_bytes(value);
            let word = (hash >> 12) as usize & (self.bloom.len() - 1);
            let bits = (1_u64 << (hash & 63)) | (1_u64 << ((hash >> 6) & 63));
            if is_probe && self.bloom[word] & bits != bits {
                continue;
            }
            if is_retraction || self.rule == Rule::KeepLast {
                self.bloom[word] |= bits;
            }
            let row = first_row + index as u64;
            Record { hash, input, row, is_retraction, value }.write(&mut self.block);
        }
        Ok(())
    }

    fn spill(&mut self) -> Result<()> {
        let spilled = match &mut self.spilled {
            Some(spilled) => spilled,
            none => none.insert(Spilled {
                file: SpillFile::create(SpillDisk::global())?,
                buckets: vec![Vec::new(); BUCKETS],
            }),
        };
        let mut blocks = vec![Vec::new(); BUCKETS];
        for record in Record::all(&self.block) {
            record.write(&mut blocks[(record.hash >> 32) as usize % BUCKETS]);
        }
        self.block.clear();
        for (block, bucket) in blocks.iter().zip(&mut spilled.buckets) {
            if !block.is_empty() {
                bucket.push(spilled.file.append(block)?);
            }
        }
        Ok(())
    }

    /// Masks the inputs that it has read. Unless it has spilled, it also returns a selector of the
    /// rows with other values than theirs.
    pub(super) async fn finish(
        mut self,
        inputs: Vec<Input>,
    ) -> Result<(Vec<Input>, Option<Selector>)> {
        let mut others = None;
        if self.has_spilled() {
            self.spill()?;
            self.block = Vec::new();
        }
        if let Some(Spilled { file, buckets }) = self.spilled.take() {
            for bucket in buckets.into_iter().filter(|bucket| !bucket.is_empty()) {
                self.match_bucket(&file, &bucket)?;
                tokio::task::yield_now().await;
            }
        } else {
            let mut values = Values::default();
            values.summarize(self.rule, Record::all(&self.block));
            values.pair(self.rule);
            values.apply(self.rule, Record::all(&self.block), &mut self.masks);
            others = Some(other_than(values, Arc::clone(&self.encoder)));
        }
        let masked = inputs.into_iter().zip(self.masks).map(|(input, mask)| match mask {
            Some(mut mask) => input.masked(mask.bits.finish(), mask.counts),
            None => input,
        });
        Ok((masked.collect(), others))
    }

    fn match_bucket(&mut self, file: &SpillFile, blocks: &[Extent]) -> Result<()> {
        let mut shares = vec![Share::WHOLE];
        'shares: while let Some(share) = shares.pop() {
            let mut values = Values::default();
            for block in blocks {
                values.summarize(self.rule, share.records(&file.read(*block)?));
                let can_divide = values.table.len() > 1 && share.count < SHARES_MAX;
                if can_divide && values.memory_bytes() > self.limit_bytes {
                    shares.extend(share.halves());
                    continue 'shares;
                }
            }
            values.pair(self.rule);
            for block in blocks {
                values.apply(self.rule, share.records(&file.read(*block)?), &mut self.masks);
            }
        }
        Ok(())
    }
}

fn other_than(values: Values, encoder: Arc<RowEncoder>) -> Selector {
    let columns = Arc::clone(encoder.columns());
    let test = move |rows: &RecordBatch| -> Result<BooleanArray> {
        let encoded = encoder.encode(rows)?;
        let is_other = |row: usize| !values.contains(encoded.row(row).data());
        Ok(BooleanArray::new(BooleanBuffer::collect_bool(rows.num_rows(), is_other), None))
    };
    Selector { columns, test: Arc::new(test) }
}
