//! Serves the scans of a query from the keyed store.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::and;
use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::connector::{
    ConnectorContext, Divisible, Read, Source, SourceRef, Split, SplitReader,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{RowSource, Snapshot};
use tokio::sync::OnceCell;

use super::Loading;
use super::overlay::Overlay;
use crate::keyed::VisibleRows;
use crate::keyed::values::{conform, failed};
use crate::past_columns::{check_past_columns, is_other_version};
use crate::timeline::Timeline;

impl Timeline {
    /// Returns what serves a statement's scans of a snapshot: the cache if it has the rows, and
    /// otherwise the files.
    pub fn row_source(self: &Arc<Self>, snapshot: Snapshot) -> Arc<dyn RowSource> {
        Arc::new(CachedSnapshot { timeline: Arc::clone(self), snapshot: Arc::new(snapshot) })
    }
}

#[derive(Debug, Clone)]
struct CachedSnapshot {
    timeline: Arc<Timeline>,
    snapshot: Arc<Snapshot>,
}

impl CachedSnapshot {
    /// Returns whether it has the rows of an earlier version of a scan's relation.
    fn is_predecessor(&self, scan: &SourceSpec) -> bool {
        let version = &self.snapshot.relation;
        is_other_version(scan, version) && self.timeline.is_replaced(version.url())
    }
}

impl RowSource for CachedSnapshot {
    fn snapshot_for(&self, spec: &SourceSpec) -> Option<&Snapshot> {
        (!self.is_predecessor(spec)).then_some(&*self.snapshot)
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> Result<SourceRef> {
        let can_be_cached = |ManagedScan { relation, indexes, .. }: &ManagedScan| {
            let mut fields = spec.table_schema.fields().iter();
            (!relation.key.is_empty() || !indexes.is_empty())
                && fields.all(|field| relation.schema.fields().find(field.name()).is_some())
        };
        // The columns that are read are known only when the splits are listed.
        let needs_check = self.is_predecessor(spec);
        let mark = ManagedScan::of(&spec.options)?;
        let Some(mark) = mark.filter(|mark| needs_check || can_be_cached(mark)) else {
            return self.snapshot.source(spec, context);
        };
        let (rows, spec, context) = (self.clone(), Arc::new(spec.clone()), context.clone());
        Ok(Arc::new(Scan { rows, mark, spec, context, origin: OnceCell::new() }))
    }
}

/// A scan, which chooses between the cache and the files when it lists its splits.
#[derive(Debug)]
struct Scan {
    rows: CachedSnapshot,
    mark: ManagedScan,
    spec: Arc<SourceSpec>,
    context: ConnectorContext,
    origin: OnceCell<Origin>,
}

#[derive(Debug)]
enum Origin {
    /// The cached rows, and uncommitted changes.
    Cache(VisibleRows, Option<Arc<Overlay>>),
    Files(SourceRef),
}

impl Scan {
    async fn origin(&self) -> Result<&Origin> {
        self.origin.get_or_try_init(|| self.choose()).await
    }

    async fn choose(&self) -> Result<Origin> {
        let CachedSnapshot { timeline, snapshot } = &self.rows;
        if self.rows.is_predecessor(&self.spec) {
            check_past_columns(&self.spec, &snapshot.relation)?;
            return snapshot.source(&self.spec, &self.context).map(Origin::Files);
        }
        let relation = &self.mark.relation;
        let Some(rows) = timeline.cached(snapshot, relation, None, None, Loading::IfSmall).await
        else {
            return snapshot.source(&self.spec, &self.context).map(Origin::Files);
        };
        let overlay = timeline.overlay(snapshot, relation, None).await?;
        Ok(Origin::Cache(rows.visible, overlay.map(Arc::new)))
    }

    fn files(&self) -> Option<&SourceRef> {
        match self.origin.get()? {
            Origin::Files(files) => Some(files),
            Origin::Cache(..) => None,
        }
    }
}

#[boxed]
#[async_trait]
impl Source for Scan {
    fn bounded(&self) -> bool {
        true
    }

    async fn splits(&self, parallelism: usize) -> Result<Vec<Split>> {
        match self.origin().await? {
            Origin::Files(files) => files.splits(parallelism).await,
            Origin::Cache(..) => {
                Ok(vec![Split { id: self.spec.table.clone(), position: String::new() }])
            }
        }
    }

    fn split_name(&self, id: &str) -> String {
        self.files().map_or_else(|| id.to_owned(), |files| files.split_name(id))
    }

    fn rank(&self, split: &Split) -> Option<i64> {
        self.files()?.rank(split)
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let batches: Batches = match self.origin().await? {
            Origin::Files(files) => return files.open(split).await,
            Origin::Cache(rows, None) => Box::new(rows.clone().scan().map(Ok)),
            Origin::Cache(rows, Some(overlay)) => {
                overlaid(Box::new(rows.clone().scan().map(Ok)), Arc::clone(overlay))
            }
        };
        Ok(Box::new(Reader { batches, spec: Arc::clone(&self.spec) }))
    }

    fn divisible(self: Arc<Self>) -> Option<Arc<dyn Divisible>> {
        Arc::clone(self.files()?).divisible()
    }
}

/// Cached rows, each batch with the mask of those that the snapshot has.
type Batches = Box<dyn Iterator<Item = Result<(RecordBatch, Option<BooleanArray>)>> + Send>;

fn overlaid(committed: Batches, overlay: Arc<Overlay>) -> Batches {
    let own = (overlay.rows.clone(), None);
    let kept = committed.map(move |batch| {
        let (rows, mask) = batch?;
        let keeps = overlay.keeps(&rows)?;
        let mask = mask.map(|mask| and(&mask, &keeps)).transpose().map_err(failed)?;
        Ok((rows, mask.or(Some(keeps))))
    });
    Box::new(kept.chain([Ok(own)]))
}

struct Reader {
    batches: Batches,
    spec: Arc<SourceSpec>,
}

#[boxed]
#[async_trait]
impl SplitReader for Reader {
    async fn read(&mut self) -> Result<Read> {
        let Some((rows, mut mask)) = self.batches.next().transpose()? else { return Ok(Read::End) };
        let table = conform(&rows, &self.spec.table_schema)?;
        // The filters only compare, so they cannot fail on rows that the snapshot lacks.
        for filter in &self.spec.filters {
            let met = filter.evaluate(&table).and_then(|met| met.into_array(table.num_rows()));
            let met = met.map_err(|error| Error::compute("filter the rows of a table", error))?;
            mask = Some(match mask {
                Some(mask) => and(&mask, met.as_boolean()).map_err(failed)?,
                None => met.as_boolean().clone(),
            });
        }
        let rows = conform(&rows, &self.spec.schema)?;
        Ok(Read::Rows(match mask {
            Some(mask) => Batch::insert(rows).filter(&mask)?.into_parts().0,
            None => rows,
        }))
    }

    /// A query takes no checkpoints.
    fn position(&self) -> String {
        String::new()
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    /// The rows count against the budget of the store.
    fn memory_bytes(&self) -> usize {
        0
    }
}
