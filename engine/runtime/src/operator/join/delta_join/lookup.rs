//! The keys of a lookup, and the side of a join in which it continues.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arrow::array::ArrayRef;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::delta_join::{DeltaNode, Descent};
use rainstorm_core::graph::{OperatorNode, OperatorSpec};
use rainstorm_core::{Error, Result};

use super::Tick;

/// The rows of each key that successive samples read.
const SAMPLE_ROWS: [usize; 2] = [16, 512];

/// Values that are looked up. A row with a NULL finds nothing.
#[derive(Debug, Clone)]
pub(super) struct Keys {
    /// The columns of a node. One that is unique comes first.
    pub(super) columns: Vec<usize>,
    pub(super) values: Vec<ArrayRef>,
    /// Present if the lookup may leave out rows.
    pub(super) sample: Option<Arc<Sample>>,
}

/// Limits a lookup to the first rows of each key, in the input in which it begins.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) rows_per_key: usize,
    is_cut: AtomicBool,
}

impl Sample {
    /// Returns growing samples, of which one has more than the `needed` rows, and at last none.
    pub(super) fn rounds(needed: usize) -> impl Iterator<Item = Option<Arc<Self>>> {
        let sample = |rows_per_key| Some(Arc::new(Self { rows_per_key, is_cut: false.into() }));
        let further = Some(2 * needed).filter(|rows| *rows > SAMPLE_ROWS[1]);
        SAMPLE_ROWS.into_iter().chain(further).map(sample).chain([None])
    }

    /// Records that rows may have been left out.
    pub(super) fn cut(&self) {
        self.is_cut.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_cut(&self) -> bool {
        self.is_cut.load(Ordering::Relaxed)
    }
}

impl Keys {
    pub(super) fn new(columns: &[usize], values: Vec<ArrayRef>) -> Self {
        Self { columns: columns.to_vec(), values, sample: None }
    }

    /// Returns the port of a descent, and the keys for that port.
    fn descend(&self, Descent { port, columns }: Descent) -> (usize, Self) {
        let own = |(position, column): (usize, usize)| (column, self.values[position].clone());
        let (columns, values) = columns.into_iter().map(own).unzip();
        (port, Self { columns, values, sample: self.sample.clone() })
    }
}

impl Tick {
    /// Returns the port in which keys of an operator's output are looked up, and the keys for that port. If
    /// they come from both sides of a join, samples show which side has few rows for them.
    pub(super) async fn descend(
        &self,
        operator: &OperatorNode,
        ports: &[DeltaNode],
        keys: &Keys,
    ) -> Result<Option<(usize, Keys)>> {
        let descents = self.plan.descents(operator, ports, &keys.columns).into_iter();
        let choices: Vec<_> = descents.map(|descent| keys.descend(descent)).collect();
        if choices.len() > 1 && !self.is_first {
            for rows_per_key in SAMPLE_ROWS {
                for choice in &choices {
                    if let Some((input, keys)) =
                        self.beginning(&ports[choice.0], choice.1.clone())?
                        && self.has_few_rows(input, keys, rows_per_key).await?
                    {
                        return Ok(Some(choice.clone()));
                    }
                }
            }
        }
        Ok(choices.into_iter().next())
    }

    /// Returns the first input in which a lookup in a node may begin, and the keys for that input.
    fn beginning(&self, node: &DeltaNode, keys: Keys) -> Result<Option<(usize, Keys)>> {
        let (operator, ports) = match node {
            DeltaNode::Input(input) => return Ok(Some((*input, keys))),
            DeltaNode::Operator(operator, ports) => (operator, ports),
        };
        if let (OperatorSpec::Filter(filter), DeltaNode::Input(input)) = (&operator.spec, &ports[0])
        {
            return Ok(Some((*input, self.with_constants(*input, keys, filter)?)));
        }
        let Some(descent) = Descent::of(operator, &keys.columns) else { return Ok(None) };
        let (port, keys) = keys.descend(descent);
        self.beginning(&ports[port], keys)
    }

    /// Adds the values that the filter of an input requires.
    pub(super) fn with_constants(
        &self,
        input: usize,
        mut keys: Keys,
        filter: &PhysicalExprRef,
    ) -> Result<Keys> {
        for (column, value) in self.plan.constants(input, &keys.columns, filter) {
            let values = value.to_array_of_size(keys.values[0].len());
            keys.values.push(values.map_err(|error| Error::compute("repeat a constant", error))?);
            keys.columns.push(column);
        }
        Ok(keys)
    }
}
