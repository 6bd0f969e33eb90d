//! Weighted rows that can be read several times, with any columns and always in the same order.

use std::future::ready;
use std::sync::Arc;

use arrow::array::{BooleanArray, Int8Array};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::SchemaRef;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::connector::share::Share;
use rainstorm_core::{Error, Result};

use super::columns::{self, conform_batch, count_retractions, union};
use super::filter::Selector;

pub(crate) type Batches = BoxStream<'static, Result<Batch>>;

/// The most rows of each sign that an input has.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) insertions: u64,
    pub(crate) retractions: u64,
}

impl Counts {
    pub(crate) fn of(batch: &Batch) -> Self {
        let retractions = count_retractions(batch) as u64;
        Self { insertions: batch.num_rows() as u64 - retractions, retractions }
    }

    pub(crate) fn rows(self) -> u64 {
        self.insertions + self.retractions
    }
}

/// A sequence of weighted rows.
#[derive(Clone)]
pub(crate) struct Input {
    open: Arc<dyn Fn(&SchemaRef) -> Batches + Send + Sync>,
    pub(crate) counts: Counts,
    /// Whether a mask has removed any of its rows.
    pub(crate) is_masked: bool,
}

impl Input {
    pub(crate) fn new(
        counts: Counts,
        open: impl Fn(&SchemaRef) -> Batches + Send + Sync + 'static,
    ) -> Self {
        Self { open: Arc::new(open), counts, is_masked: false }
    }

    pub(crate) fn empty() -> Self {
        Self::new(Counts::default(), |_: &SchemaRef| -> Batches { stream::empty().boxed() })
    }

    /// Creates the input of rows in memory.
    pub(crate) fn of(batch: Batch) -> Self {
        Self::new(Counts::of(&batch), move |columns: &SchemaRef| {
            let (batch, columns) = (batch.clone(), Arc::clone(columns));
            let firsts = (0..batch.num_rows()).step_by(TARGET_BATCH_ROWS);
            let slice = move |first: usize| {
                let count = TARGET_BATCH_ROWS.min(batch.num_rows() - first);
                conform_batch(&batch.slice(first, count), &columns)
            };
            stream::iter(firsts.map(slice)).boxed()
        })
    }

    /// Reads the rows. No batch is empty.
    pub(crate) fn read(&self, columns: &SchemaRef) -> Batches {
        if self.counts.rows() == 0 {
            return stream::empty().boxed();
        }
        (self.open)(columns).try_filter(|batch| ready(!batch.is_empty())).boxed()
    }

    /// Reads several inputs, one after another.
    pub(crate) fn read_all(inputs: Vec<Self>, columns: &SchemaRef) -> Batches {
        let columns = Arc::clone(columns);
        stream::iter(inputs).flat_map(move |input| input.read(&columns)).boxed()
    }

    fn map(self, counts: Counts, change: fn(&Batch) -> Result<Batch>) -> Self {
        let is_masked = self.is_masked;
        let open = move |columns: &SchemaRef| -> Batches {
            self.read(columns).map(move |batch| change(&batch?)).boxed()
        };
        Self { is_masked, ..Self::new(counts, open) }
    }

    /// Returns its insertions, without weights.
    pub(crate) fn insertions(&self) -> Self {
        self.clone().map(Counts { retractions: 0, ..self.counts }, columns::insertions)
    }

    pub(crate) fn retractions(&self) -> Self {
        self.clone().map(Counts { insertions: 0, ..self.counts }, columns::retractions)
    }

    /// Turns an input of insertions into the retractions of its rows.
    pub(crate) fn negated(&self) -> Self {
        let counts = Counts { insertions: 0, retractions: self.counts.insertions };
        self.clone().map(counts, |batch| {
            Batch::changes(batch.rows().clone(), Int8Array::from_value(-1, batch.num_rows()))
        })
    }

    /// Keeps the rows that pass a test, if there is one.
    pub(crate) fn selected(self, selector: Option<Selector>) -> Self {
        let Some(selector) = selector else { return self };
        let (counts, is_masked) = (self.counts, self.is_masked);
        let open = move |columns: &SchemaRef| -> Batches {
            let batches = self.read(&union(columns, &selector.columns));
            let (selector, columns) = (selector.clone(), Arc::clone(columns));
            batches.map(move |batch| conform_batch(&selector.apply(&batch?)?, &columns)).boxed()
        };
        Self { is_masked, ..Self::new(counts, open) }
    }

    /// Keeps the rows whose values in the columns `keys` belong to a share.
    pub(crate) fn share(self, share: Share, keys: SchemaRef) -> Self {
        let (counts, is_masked) = (self.counts, self.is_masked);
        let open = move |columns: &SchemaRef| -> Batches {
            let batches = self.read(&union(&keys, columns));
            let positions: Vec<_> = (0..keys.fields().len()).collect();
            let columns = Arc::clone(columns);
            batches
                .map(move |batch| conform_batch(&share.select(&batch?, &positions)?, &columns))
                .boxed()
        };
        Self { is_masked, ..Self::new(counts, open) }
    }

    /// Keeps the rows whose bits are set. `counts` are those of the remaining rows.
    pub(super) fn masked(self, mask: BooleanBuffer, counts: Counts) -> Self {
        if mask.count_set_bits() == mask.len() {
            return Self { counts, ..self };
        }
        let open = move |columns: &SchemaRef| -> Batches {
            let (mask, mut first) = (mask.clone(), 0);
            let apply = move |batch: Result<Batch>| -> Result<Batch> {
                let batch = batch?;
                if first + batch.num_rows() > mask.len() {
                    return Err(Error::Invalid("a file has changed while it was read".to_owned()));
                }
                let kept = BooleanArray::new(mask.slice(first, batch.num_rows()), None);
                first += batch.num_rows();
                batch.filter(&kept)
            };
            self.read(columns).map(apply).boxed()
        };
        Self { is_masked: true, ..Self::new(counts, open) }
    }
}
