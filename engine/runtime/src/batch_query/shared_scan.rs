//! The scan of a table whose splits several processes divide.

use std::fmt;
use std::sync::Arc;

use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Statistics, internal_err};
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType, SchedulingType};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, StatisticsArgs,
};
use rainstorm_core::connector::share::Share;
use rainstorm_core::connector::{self, ConnectorContext};

use super::table_counts::TableCounts;
use super::table_scan::TableScan;

/// A join broadcasts a table with at most this many stored bytes. Larger tables report no size, because
/// DataFusion underestimates their joins, and a broadcast side cannot spill.
const SMALL_BYTES: u64 = 512 << 10;

/// A leaf that can be sent to other processes. Each replaces it with the readers of its share.
#[derive(Debug)]
pub struct SharedScan {
    scan: TableScan,
    /// The stored size of the table, if it is known.
    bytes: Option<u64>,
    properties: Arc<PlanProperties>,
}

impl SharedScan {
    /// Creates the leaf, which has as many partitions as the scan's parallelism in each process.
    ///
    /// # Errors
    /// If the scan keeps a column that its source lacks.
    pub fn new(scan: TableScan, bytes: Option<u64>) -> Result<Self> {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(scan.schema()?),
            Partitioning::UnknownPartitioning(scan.parallelism),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        let properties = Arc::new(properties.with_scheduling_type(SchedulingType::Cooperative));
        Ok(Self { scan, bytes, properties })
    }

    /// Returns what it reads.
    pub fn scan(&self) -> &TableScan {
        &self.scan
    }

    /// Returns the plan that reads every nth split.
    pub(super) fn open(
        &self,
        share: Share,
        context: &ConnectorContext,
        counts: &TableCounts,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let source = connector::source(&self.scan.spec, context)?;
        let own = self.scan.splits.iter().skip(share.number).step_by(share.of).cloned();
        self.scan.readers(&source, own.collect(), self.scan.parallelism, context, counts, None)
    }
}

impl DisplayAs for SharedScan {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SharedScan of {}, {} splits", self.scan.spec.table, self.scan.splits.len())
    }
}

impl ExecutionPlan for SharedScan {
    fn name(&self) -> &'static str {
        "SharedScan"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        let mut statistics = Statistics::new_unknown(&self.schema());
        if let Some(bytes) = self.bytes.filter(|bytes| *bytes <= SMALL_BYTES) {
            statistics.total_byte_size = Precision::Inexact(bytes.max(1) as usize);
        }
        Ok(Arc::new(statistics))
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("table '{}' was scanned before its share was chosen", self.scan.spec.table)
    }
}
