//! Computes the rows and the changes of each node of a delta join.
//!
//! The change of `L ⋈ R` is the sum of two *terms*: `ΔL ⋈ old R`, and then `new L ⋈ ΔR`. A term looks up the
//! keys of its change in the other side. If that is a join too, the lookup begins at the input that has these
//! keys and continues outward, so each term has its own join order.

use futures::{StreamExt as _, stream};
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::delta_join::DeltaNode;
use rainstorm_core::graph::{ChangelogJoinSpec, OperatorNode, OperatorSpec};

use super::chunk::{Matcher, Side};
use super::{Keys, Rows, Tick, Version, expand, later};
use crate::operator::{Output, build};

/// The fraction of rows that a filter is assumed to keep.
const FILTERED: f64 = 0.3;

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
        if let (OperatorSpec::Filter(filter), DeltaNode::Input(index)) = (&operator.spec, &ports[0])
        {
            return self.through(operator, self.input_rows(*index, version, keys, Some(filter)));
        }
        later(async move {
            let descent = match &keys {
                Some(keys) => self.descend(operator, ports, keys).await?,
                None => None,
            };
            let (port, keys) = descent.unzip();
            let OperatorSpec::ChangelogJoin(spec) = &operator.spec else {
                return Ok(self.through(operator, self.rows(&ports[0], version, keys)));
            };
            let Some(port) = port else { return self.whole_join(operator, spec, ports, version) };
            // The other rows of an outer join have NULL in the columns of this side.
            let rows = self.rows(&ports[port], version, keys);
            Ok(self.joined(Side::new(operator, spec, port)?, rows, &ports[1 - port], version, true))
        })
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
                rows =
                    self.joined(side.clone(), self.net_changes_of(changed), other, version, true);
            }
            if side.other().is_tracked() {
                rows = rows.chain(self.rematched(side.other(), other, version, changed)).boxed();
            }
            Ok(rows)
        })
    }

    pub(super) fn has_changes(&self, node: &DeltaNode) -> bool {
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
            if emits_pairs {
                let others = self.rows(other, version, Some(chunk.keys()?));
                return Ok(Matcher::new(&chunk, others).output());
            }
            Ok(later(
                async move { Ok(chunk.all_alone(&self.matches(&chunk, other, version).await?)) },
            ))
        })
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
