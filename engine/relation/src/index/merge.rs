//! Merges the runs of one index, a few entries at a time.

use std::cmp::Ordering;
use std::iter::Flatten;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::vec;

use arrow::array::{Array, Int8Array, RecordBatch};
use arrow::compute::interleave;
use futures::{FutureExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::{Error, Result};

use super::Indexes;
use super::block::{Block, owning};
use super::cache::CacheKey;
use super::key::{KeyRange, overlapping, positions, within};
use super::layout::{Kind, Layout};
use super::run::{Run, StoredRun};
use crate::rows::columns::{failed, insertions};
use crate::rows::input::Input;
use crate::rows::{Limits, cancel};

/// A step searches at most this many ranges.
const STEP_RANGES: usize = 1024;
/// A step ends early once it holds this many bytes of stored blocks, and fails at four times as many.
const STEP_BYTES: usize = 8 << 20;
/// The blocks of an index are expected to stay cached if they fit into the cache divided by this.
const CACHED_DIVISOR: usize = 2;

/// The runs of one index in one snapshot.
#[derive(Debug)]
pub(super) struct Runs {
    pub(super) indexes: Arc<Indexes>,
    pub(super) layout: Arc<Layout>,
    /// Oldest first.
    pub(super) list: Vec<(CacheKey, Run)>,
    /// How many blocks the cache has lacked.
    pub(super) fetched_blocks: AtomicU64,
    /// How many entries its steps have passed, outdated ones too.
    pub(super) passed_entries: AtomicU64,
}

/// A section of a stored run that may have wanted entries.
struct Section<'a> {
    key: &'a CacheKey,
    run: &'a StoredRun,
    number: usize,
    age: Age,
}

/// The position of a run and of its section. A greater one is newer.
type Age = (usize, usize);

/// The entries that one step has found.
struct Step<'a> {
    ranges: &'a [KeyRange],
    is_descending: bool,
    wanted: usize,
    blocks: Vec<(Arc<Block>, Age)>,
    held_bytes: usize,
    /// The position of a block, and of a row in it.
    entries: Vec<(usize, usize)>,
    /// All entries up to this key are found, and later ones are left to the next step.
    frontier: Option<Vec<u8>>,
}

impl Runs {
    /// Returns the next rows in ascending ranges, and removes what it has read from those. It reads about
    /// `wanted` entries, which may cancel each other. It leaves out the first `skipped` runs.
    pub(super) async fn step(
        &self,
        ranges: &mut Vec<KeyRange>,
        is_descending: bool,
        wanted: usize,
        skipped: usize,
    ) -> Result<RecordBatch> {
        let count = ranges.len().min(STEP_RANGES);
        let own = if is_descending { ranges.len() - count..ranges.len() } else { 0..count };
        let mut step = Step::new(&ranges[own.clone()], is_descending, wanted);
        self.search(&mut step, skipped).await?;
        let (rows, frontier) = (step.merged(&self.layout, &self.passed_entries)?, step.frontier);
        let mut rest: Vec<_> = ranges.drain(own.clone()).collect();
        rest.retain_mut(|range| {
            frontier.as_ref().inspect(|key| range.pass(key, is_descending));
            frontier.is_some() && !range.is_empty()
        });
        ranges.splice(own.start..own.start, rest);
        if rows.weights().is_none() {
            return Ok(rows.into_parts().0);
        }
        let (schema, limits) = (&self.layout.schema, Limits::of(&self.indexes.context));
        let sum = cancel(vec![Input::of(rows)], schema, limits).boxed().await?;
        let sum: Vec<_> = Input::read_all(sum, schema).try_collect().await?;
        Ok(insertions(&crate::rows::columns::concat(schema, &sum)?)?.into_parts().0)
    }

    /// Returns whether ranges need more than `blocks_max` blocks that the cache lacks, of sections that are
    /// too large to stay there. It reads only their fences.
    pub(super) async fn would_flood_cache(
        &self,
        ranges: &[KeyRange],
        blocks_max: u64,
    ) -> Result<bool> {
        let Indexes { cache, sizes, .. } = &*self.indexes;
        let (mut missing, mut all) = (0, 0);
        for section in self.sections() {
            let own = section.ranges(ranges);
            if own.is_empty() {
                continue;
            }
            let fences = self.fences(&section).await?;
            let key = |number| CacheKey::Block(section.run.name, fences.offset(number));
            missing += blocks_of(&fences, own).filter(|at| !cache.contains(&key(*at))).count();
            all += fences.len() - 1;
        }
        let bytes = (all * sizes.block_bytes) as f64 * self.layout.kept_fraction();
        let is_large = bytes as usize > sizes.cache_bytes / CACHED_DIVISOR;
        Ok(is_large && missing as u64 > blocks_max)
    }

    /// Returns the sections of the stored runs.
    fn sections(&self) -> Vec<Section<'_>> {
        let mut sections = Vec::new();
        for (position, (key, run)) in self.list.iter().enumerate() {
            let Run::Stored(run) = run else { continue };
            let section = |number| Section { key, run, number, age: (position, number) };
            sections.extend((0..run.footer.len() / 2).map(section));
        }
        sections
    }

    async fn search(&self, step: &mut Step<'_>, skipped: usize) -> Result<()> {
        for (position, (_, run)) in self.list.iter().enumerate().skip(skipped) {
            if let Run::InMemory(block) = run {
                step.add(block, (position, 0), &mut 0);
            }
        }
        let mut sections = self.sections();
        sections
            .retain(|section| section.age.0 >= skipped && !section.ranges(step.ranges).is_empty());
        // The first sections set a frontier, which excludes most others if the rows were sorted.
        let is_descending = step.is_descending;
        sections.sort_by(|one, other| {
            ordered(one.first_key(is_descending), other.first_key(is_descending), is_descending)
        });
        for section in &sections {
            if step.is_beyond(section.first_key(is_descending)) {
                break;
            }
            self.search_section(section, step).boxed().await?;
        }
        Ok(())
    }

    async fn search_section(&self, section: &Section<'_>, step: &mut Step<'_>) -> Result<()> {
        let fences = self.fences(section).await?;
        let mut numbers = blocks_of(&fences, section.ranges(step.ranges));
        let mut taken = 0;
        while let Some(number) = step.next(&mut numbers) {
            // The fence after a block is only a bound of its keys.
            if step.is_beyond(fences.key(number + usize::from(step.is_descending))) {
                break;
            }
            let block = self.block(section, span(&fences, number), Block::of_entries).await?;
            if let Some(last) = step.add(&block, section.age, &mut taken) {
                step.held_bytes += block.memory_bytes();
                if step.held_bytes > 4 * STEP_BYTES && self.layout.kind == Kind::Keyless {
                    return Err(Error::Invalid(
                        "too many rows have one value of an index".to_owned(),
                    ));
                } else if step.held_bytes > STEP_BYTES {
                    step.end_at(block.key(last));
                }
            }
        }
        Ok(())
    }

    async fn fences(&self, section: &Section<'_>) -> Result<Arc<Block>> {
        self.block(section, span(&section.run.footer, 2 * section.number), Block::new).await
    }

    async fn block(
        &self,
        section: &Section<'_>,
        bytes: Range<u64>,
        decode: fn(RecordBatch, &Layout) -> Result<Block>,
    ) -> Result<Arc<Block>> {
        let key = CacheKey::Block(section.run.name, bytes.start);
        if let Some(Run::InMemory(block)) = self.indexes.cache.get(&key) {
            return Ok(block);
        }
        self.fetched_blocks.fetch_add(1, Relaxed);
        let read = section.run.read(bytes).boxed().await;
        // The file may have been deleted or replaced.
        let rows = read.inspect_err(|_| self.indexes.cache.remove(section.key))?;
        let block = Arc::new(decode(rows, &self.layout)?);
        self.indexes.cache.put(key, Run::InMemory(Arc::clone(&block)), None);
        Ok(block)
    }
}

/// Returns the ascending numbers of the blocks of a section that may have entries in some ranges.
fn blocks_of(fences: &Block, ranges: &[KeyRange]) -> Flatten<vec::IntoIter<Range<usize>>> {
    let mut numbers: Vec<Range<usize>> = Vec::new();
    for range in ranges {
        let Range { start, end } = positions(&fences.keys, 0, range);
        let first = start.saturating_sub(1).max(numbers.last().map_or(0, |last| last.end));
        numbers.push(first..end.min(fences.len() - 1).max(first));
    }
    numbers.into_iter().flatten()
}

/// Returns the bytes between the offset in a row and that in the next.
fn span(offsets: &Block, row: usize) -> Range<u64> {
    offsets.offset(row)..offsets.offset(row + 1)
}

fn ordered(one: &[u8], other: &[u8], is_descending: bool) -> Ordering {
    if is_descending { other.cmp(one) } else { one.cmp(other) }
}

impl Section<'_> {
    /// Returns the key that a reader meets first.
    fn first_key(&self, is_descending: bool) -> &[u8] {
        self.run.footer.key(2 * self.number + usize::from(is_descending))
    }

    fn ranges<'a>(&self, ranges: &'a [KeyRange]) -> &'a [KeyRange] {
        overlapping(ranges, self.first_key(false), self.first_key(true))
    }
}

impl<'a> Step<'a> {
    fn new(ranges: &'a [KeyRange], is_descending: bool, wanted: usize) -> Self {
        let (blocks, entries, wanted) = (Vec::new(), Vec::new(), wanted.max(1));
        Self { ranges, is_descending, wanted, blocks, held_bytes: 0, entries, frontier: None }
    }

    fn next(&self, positions: &mut impl DoubleEndedIterator<Item = usize>) -> Option<usize> {
        if self.is_descending { positions.next_back() } else { positions.next() }
    }

    fn is_beyond(&self, key: &[u8]) -> bool {
        self.frontier.as_ref().is_some_and(|end| ordered(key, end, self.is_descending).is_gt())
    }

    fn end_at(&mut self, key: &[u8]) {
        if !self.is_beyond(key) {
            self.frontier = Some(key.to_vec());
        }
    }

    /// Adds the wanted entries of a block, and returns the row of the last. `taken` counts those of its
    /// section.
    fn add(&mut self, block: &Arc<Block>, age: Age, taken: &mut usize) -> Option<usize> {
        let (mut rows, mut last) = (within(&block.keys, self.ranges).into_iter().flatten(), None);
        while let Some(row) = self.next(&mut rows).filter(|row| !self.is_beyond(block.key(*row))) {
            self.entries.push((self.blocks.len(), row));
            (last, *taken) = (Some(row), *taken + 1);
            if *taken == self.wanted {
                self.end_at(block.key(row));
            }
        }
        self.blocks.extend(last.map(|_| (Arc::clone(block), age)));
        last
    }

    /// Returns the entries up to the frontier that count, in their order. Only those of a relation without
    /// a key can have retractions.
    fn merged(&mut self, layout: &Layout, passed: &AtomicU64) -> Result<Batch> {
        let mut entries = std::mem::take(&mut self.entries);
        let key = |(block, row): &(usize, usize)| self.blocks[*block].0.key(*row);
        let weight = |(block, row): &(usize, usize)| self.blocks[*block].0.weight(*row);
        entries.retain(|entry| !self.is_beyond(key(entry)));
        passed.fetch_add(entries.len() as u64, Relaxed);
        entries.sort_by(|one, other| {
            let by_key = ordered(key(one), key(other), self.is_descending);
            by_key.then_with(|| self.blocks[one.0].1.cmp(&self.blocks[other.0].1))
        });
        if layout.kind != Kind::Keyless {
            let newest = entries.chunk_by(|one, other| key(one) == key(other));
            let newest = newest.filter_map(<[_]>::last).filter(|entry| weight(entry) > 0);
            entries = newest.copied().collect();
        }
        if entries.is_empty() {
            return Ok(Batch::insert(RecordBatch::new_empty(Arc::clone(&layout.schema))));
        }
        let column = |column: usize| {
            let arrays = self.blocks.iter().map(|(block, _)| block.rows.column(column).as_ref());
            interleave(&arrays.collect::<Vec<&dyn Array>>(), &entries)
        };
        let columns = (0..layout.schema.fields().len()).map(column).collect::<Result<_, _>>();
        let rows = columns.and_then(|it| RecordBatch::try_new(Arc::clone(&layout.schema), it));
        let rows = owning(&rows.map_err(failed)?)?;
        if entries.iter().all(|entry| weight(entry) > 0) {
            return Ok(Batch::insert(rows));
        }
        Batch::changes(rows, Int8Array::from_iter_values(entries.iter().map(weight)))
    }
}
