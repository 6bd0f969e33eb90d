//! Computes the rows and the changes of each node of a delta join.
//!
//! The change of `L ⋈ R` is the sum of two *terms*: `ΔL ⋈ old R`, and then `new L ⋈ ΔR`. A term looks up the
//! keys of its change in the other side. If that is a join too, the lookup begins at the input that has these
//! keys and continues outward, so each term has its own join order.

use std::sync::Arc;

use arrow::array::BooleanArray;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::delta_join::{DeltaNode, Descent};
use rainstorm_core::graph::{ChangelogJoinSpec, OperatorNode, OperatorSpec};
use rainstorm_core::hash::hash_keys;

use super::chunk::{Chunk, Matcher, Side};
use super::input::ids_of;
use super::{Keys, Rows, Tick, Version, expand, later};
use crate::operator::{Output, build};
use crate::state::memory::group_table::GroupTable;

/// The fraction of rows that a filter is assumed to keep.
const FILTERED: f64 = 0.3;

/// The hashes whose lowest `bits` bits are those of `value`.
#[derive(Debug, Clone, Copy, Default)]
struct HashRange {
    bits: u32,
    value: u64,
}

impl HashRange {
    /// Smaller ranges are not divided.
    const BITS_MAX: u32 = 16;

    fn halves(self) -> [Self; 2] {
        [0, 1].map(|bit| Self { bits: self.bits + 1, value: self.value | (bit << self.bits) })
    }

    /// Returns the rows whose keys have such a hash.
    fn select(self, batch: Batch, keys: &[usize]) -> Result<Batch> {
        if self.bits == 0 {
            return Ok(batch);
        }
        let is_within = |hash: u64| hash & ((1 << self.bits) - 1) == self.value;
        let hashes = hash_keys(batch.rows(), keys)?.into_iter();
        batch.filter(&BooleanArray::from(hashes.map(is_within).collect::<Vec<_>>()))
    }
}

impl Tick {
    /// Returns the rows of a node. With `keys`, it may leave out those that have none of them.
    pub(super) fn rows<'a>(
        &'a self,
        node: &'a DeltaNode,
        version: Version,
        keys: Option<Keys>,
    ) -> Rows<'a> {
        let (operator, ports) = match node {
            DeltaNode::Input(index) => return self.input_rows(*index, version, keys, None),
            DeltaNode::Operator(operator, ports) => (&**operator, &ports[..]),
        };
        let (port, keys) = keys.and_then(|keys| descend(operator, &keys)).unzip();
        match (&operator.spec, &ports[0]) {
            (OperatorSpec::ChangelogJoin(spec), _) => later(async move {
                let Some(port) = port else {
                    return self.whole_join(operator, spec, ports, version);
                };
                // The other rows of an outer join have NULL in the columns of this side.
                let (side, rows) =
                    (Side::new(operator, spec, port)?, self.rows(&ports[port], version, keys));
                Ok(self.joined(side, rows, &ports[1 - port], version, true))
            }),
            (OperatorSpec::Filter(filter), DeltaNode::Input(index)) => {
                self.through(operator, self.input_rows(*index, version, keys, Some(filter)))
            }
            (_, input) => self.through(operator, self.rows(input, version, keys)),
        }
    }

    /// Returns all rows of a join. It holds the smaller side in memory, or that whose rows can appear alone.
    fn whole_join<'a>(
        &'a self,
        operator: &OperatorNode,
        spec: &ChangelogJoinSpec,
        ports: &'a [DeltaNode],
        version: Version,
    ) -> Result<Rows<'a>> {
        let left = Side::new(operator, spec, 0)?;
        let [left_rows, right_rows] = [0, 1].map(|port| {
            let (unfiltered, fraction) = self.size_of(&ports[port]);
            unfiltered * fraction
        });
        let begins_left =
            left.is_tracked() || !left.other().is_tracked() && left_rows <= right_rows;
        let first = if begins_left { left } else { left.other() };
        let output = |side: Side, with_pairs| {
            let (own, other) = (&ports[side.port], &ports[1 - side.port]);
            self.joined(side, self.rows(own, version, None), other, version, with_pairs)
        };
        let second = first.other();
        let rows = output(first, true);
        Ok(if second.is_tracked() { rows.chain(output(second, false)).boxed() } else { rows })
    }

    /// Estimates the rows that a node would have without filters, and the fraction that it has.
    fn size_of(&self, node: &DeltaNode) -> (f64, f64) {
        match node {
            DeltaNode::Input(index) => (self.inputs[*index].estimated_rows() as f64, 1.0),
            DeltaNode::Operator(operator, ports) => {
                let own =
                    if matches!(operator.spec, OperatorSpec::Filter(_)) { FILTERED } else { 1.0 };
                let sizes = ports.iter().map(|port| self.size_of(port));
                sizes.fold((0.0, own), |sum, size| (sum.0.max(size.0), sum.1 * size.1))
            }
        }
    }

    /// Returns the changes of a node.
    pub(super) fn changes_of<'a>(&'a self, node: &'a DeltaNode) -> Rows<'a> {
        let (operator, ports) = match node {
            _ if !self.has_changes(node) => return stream::empty().boxed(),
            DeltaNode::Input(index) => return self.counted(self.inputs[*index].changes()),
            DeltaNode::Operator(operator, ports) => (&**operator, &ports[..]),
        };
        let OperatorSpec::ChangelogJoin(spec) = &operator.spec else {
            return self.through(operator, self.changes_of(&ports[0]));
        };
        let terms = [(0, Version::Old), (1, Version::New)].into_iter();
        let terms = terms.filter(|(port, _)| self.has_changes(&ports[*port]));
        let terms: Vec<_> = terms.map(Ok).collect();
        expand(stream::iter(terms).boxed(), move |(port, version): (usize, Version)| {
            let (side, changed, other) =
                (Side::new(operator, spec, port)?, &ports[port], &ports[1 - port]);
            let mut rows: Rows<'a> = stream::empty().boxed();
            if side.shape.emits_pairs() || side.is_tracked() {
                rows = self.joined(side.clone(), self.changes_of(changed), other, version, true);
            }
            if side.other().is_tracked() {
                rows = rows.chain(self.rematched(side.other(), other, version, changed)).boxed();
            }
            Ok(rows)
        })
    }

    fn has_changes(&self, node: &DeltaNode) -> bool {
        match node {
            DeltaNode::Input(index) => self.inputs[*index].has_changes(),
            DeltaNode::Operator(_, ports) => ports.iter().any(|port| self.has_changes(port)),
        }
    }

    /// Joins weighted rows of one side with a version of the other.
    fn joined<'a>(
        &'a self,
        side: Side,
        rows: Rows<'a>,
        other: &'a DeltaNode,
        version: Version,
        with_pairs: bool,
    ) -> Rows<'a> {
        let emits_pairs = with_pairs && side.shape.emits_pairs();
        expand(self.chunks(side, rows), move |chunk| {
            Ok(self.matcher(&chunk, other, version)?.output(emits_pairs))
        })
    }

    fn matcher<'a>(
        &'a self,
        chunk: &Arc<Chunk>,
        other: &'a DeltaNode,
        version: Version,
    ) -> Result<Matcher<'a>> {
        Ok(Matcher::new(chunk, self.rows(other, version, Some(chunk.keys()?))))
    }

    /// Returns the changes for those rows of `node` that get their first match in `changed`, or lose their last.
    fn rematched<'a>(
        &'a self,
        side: Side,
        node: &'a DeltaNode,
        version: Version,
        changed: &'a DeltaNode,
    ) -> Rows<'a> {
        expand(self.changed_keys(side.other(), changed), move |(range, keys)| {
            let columns = side.keys().to_vec();
            // A lookup may return further rows, which must not count in two ranges.
            let select = move |batch: Result<Batch>| range.select(batch?, &columns);
            let rows = self.rows(node, version, Some(keys)).map(select).boxed();
            Ok(expand(self.chunks(side.clone(), rows), move |chunk| {
                Ok(later(self.rematched_chunk(chunk, changed)))
            }))
        })
    }

    async fn rematched_chunk<'a>(
        &'a self,
        chunk: Arc<Chunk>,
        changed: &'a DeltaNode,
    ) -> Result<Rows<'a>> {
        let before = self.matcher(&chunk, changed, Version::Old)?.matches().await?;
        let after = self.matcher(&chunk, changed, Version::New)?.matches().await?;
        let rows =
            (0..chunk.len() as u32).filter(|row| before[*row as usize] != after[*row as usize]);
        let (gained, lost): (Vec<_>, Vec<_>) = rows.partition(|row| after[*row as usize]);
        let retracted =
            chunk.alone(gained.clone(), false, -1).chain(chunk.alone(lost.clone(), true, -1));
        Ok(retracted.chain(chunk.alone(gained, true, 1)).chain(chunk.alone(lost, false, 1)).boxed())
    }

    /// Returns the distinct keys of the changes of one side, as those to look up on the other. It reads the
    /// changes again for each range of hashes if their keys do not fit in memory.
    fn changed_keys<'a>(
        &'a self,
        side: Side,
        node: &'a DeltaNode,
    ) -> BoxStream<'a, Result<(HashRange, Keys)>> {
        let next = move |mut ranges: Vec<HashRange>| {
            let side = side.clone();
            async move {
                while let Some(range) = ranges.pop() {
                    match self.keys_in(range, &side, node).await? {
                        Some(keys) => return Ok(Some(((range, keys), ranges))),
                        None => ranges.extend(range.halves()),
                    }
                }
                Ok(None)
            }
        };
        stream::try_unfold(vec![HashRange::default()], next).boxed()
    }

    /// Returns `None` if the keys in the range need too much memory.
    async fn keys_in(
        &self,
        range: HashRange,
        side: &Side,
        node: &DeltaNode,
    ) -> Result<Option<Keys>> {
        let schema = &side.shape.schemas[side.port];
        let fields: Vec<_> =
            side.keys().iter().map(|key| Arc::clone(&schema.fields()[*key])).collect();
        let (mut table, mut changes) = (GroupTable::new(&fields)?, self.changes_of(node));
        while let Some(batch) = changes.try_next().await? {
            let batch = range.select(batch, side.keys())?;
            let keys: Vec<_> = side.keys().iter().map(|key| batch.column(*key).clone()).collect();
            ids_of(&mut table, &keys)?;
            let is_divisible = range.bits < HashRange::BITS_MAX && table.id_bound() > 1;
            if is_divisible && table.memory_bytes() > self.chunk_bytes {
                return Ok(None);
            }
        }
        let values = table.keys(&(0..table.id_bound() as u32).collect::<Vec<_>>())?;
        Ok(Some(Keys { columns: side.other().keys().to_vec(), values }))
    }

    /// Applies a filter or a projection.
    fn through<'a>(&'a self, node: &'a OperatorNode, rows: Rows<'a>) -> Rows<'a> {
        later(async move {
            let mut operator = build(node, &self.context)?;
            Ok(expand(rows, move |batch: Batch| {
                let mut out = Output::default();
                if !batch.is_empty() {
                    operator.process(0, batch, 0, &mut out)?;
                }
                Ok(stream::iter(out.drain().map(Ok).collect::<Vec<_>>()).boxed())
            }))
        })
    }
}

/// Returns the port in which keys of an operator's output are looked up, and the keys for that port.
fn descend(operator: &OperatorNode, keys: &Keys) -> Option<(usize, Keys)> {
    let Descent { port, columns } = Descent::of(operator, &keys.columns)?;
    let pairs =
        columns.into_iter().map(|(position, column)| (column, keys.values[position].clone()));
    let (columns, values) = pairs.unzip();
    Some((port, Keys { columns, values }))
}
