//! The source of a task, which has one of two drivers.

use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::physical_expr::{PhysicalExprRef, conjunction_opt, split_conjunction};
use rainstorm_core::connector::{SplitState, WatermarkOptions};
use rainstorm_core::graph::{OperatorSpec, SideOutput, SourceSpec, Stage};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};

use super::enumerated::{EnumeratedDriver, Subtask};
use super::local_sources::LocalSources;
use super::prepare::Preparer;
use super::rules::WatermarkRules;
use super::{SourceDriver, SourceEvent};
use crate::batch_query::counting_source_of;
use crate::operator::OperatorContext;
use crate::operator::failures::can_fail;
use crate::reject::DeadLetter;
use crate::state::TaskSnapshot;
use crate::task::chain::Chain;
use crate::task::chain::policy::{could_skip, policy_of_source};
use crate::task::{Task, TaskSplits};

/// Returns the conditions that cannot fail in a filter directly behind a source. The rows that a filter drops
/// still advance a watermark, so such a source gets none.
fn first_conditions(stage: &Stage, source: &SourceSpec) -> Option<PhysicalExprRef> {
    let OperatorSpec::Filter(filter) = &stage.chain.first()?.spec else { return None };
    let conditions = split_conjunction(filter).into_iter().take_while(|part| !can_fail(part));
    conjunction_opt(conditions.cloned())
        .filter(|_| source.watermark.is_none() && source.prepare.is_empty())
}

/// The driver of a task's source.
pub(crate) enum TaskSource {
    /// Each split has its own reader.
    Simple(Box<SourceDriver>),
    /// One reader reads all splits.
    Enumerated(Box<EnumeratedDriver>),
}

impl TaskSource {
    /// Creates the source of a task, and takes the task's splits.
    pub(crate) async fn open(
        task: &mut Task,
        spec: &SourceSpec,
        context: &OperatorContext,
        sources: &LocalSources,
    ) -> Result<Self> {
        let counts = task.metrics.batch_tables.clone();
        let source = counting_source_of(spec, &task.connectors, &task.memory, counts)?;
        let mut prepare = Chain::build(spec.steps(), context, &mut task.state, &task.memory)?;
        let stage = task.graph.stage(task.id.stage);
        prepare.set_policies(std::iter::repeat(policy_of_source(
            &task.graph,
            stage,
            spec,
            sources.is_view(),
        )));
        prepare.suggest_skipping(could_skip(&task.graph));
        let mut preparer = Preparer::new(spec, prepare)?;
        if task.graph.has_side_output(task.id.stage, SideOutput::Rejected) {
            preparer.keep_dead_letters();
        }
        let rules = WatermarkRules::of(task, spec, sources.is_view())?;
        let splits = std::mem::take(&mut task.splits);
        if let TaskSplits::Shared(pool, _) = &splits {
            pool.find_followed().await;
        }
        let options = WatermarkOptions::of(&spec.options)?;
        let idle_timeout = options.idle_timeout(task.graph.settings.idle_timeout);
        let stays_open = task.graph.stays_open(task.id.stage);
        let (clock, metrics) = (Arc::clone(&task.connectors.clock), Arc::clone(&task.metrics));
        let Some(enumerator) = source.enumerator() else {
            let driver = SourceDriver::new(source, clock, splits, preparer, spec, idle_timeout)
                .staying_open(stays_open)
                .with_rules(rules, spec)
                .aligned_as(sources.alignment().member(task.id))
                .reporting_to(metrics);
            return Ok(Self::Simple(Box::new(driver)));
        };
        let TaskSplits::Own(splits) = splits else {
            return Err(Error::Internal("the splits of an enumerator are in a pool".to_owned()));
        };
        let (id, parallelism) = (task.id, context.parallelism);
        let subtask =
            Subtask { id, parallelism, spec, idle_timeout, stays_open, sources, clock, metrics };
        let mut driver = EnumeratedDriver::open(enumerator, splits, preparer, subtask).await?;
        driver.rules = rules;
        if let Some(filter) = first_conditions(task.graph.stage(id.stage), spec) {
            driver.expect_filter(filter);
        }
        Ok(Self::Enumerated(Box::new(driver)))
    }

    /// Returns the next event. It is cancel safe.
    pub(crate) async fn next(&mut self) -> Result<SourceEvent> {
        match self {
            Self::Simple(driver) => driver.next().await,
            Self::Enumerated(driver) => driver.next().await,
        }
    }

    /// Returns the task's watermark, if it has advanced since it was last returned.
    pub(crate) fn risen_watermark(&mut self) -> Option<Watermark> {
        match self {
            Self::Simple(driver) => driver.risen_watermark(),
            Self::Enumerated(driver) => driver.risen_watermark(),
        }
    }

    /// Announces the next barrier. Returns false if it has been superseded, and must be dropped.
    pub(crate) fn expect_barrier(&mut self, epoch: Epoch) -> bool {
        match self {
            Self::Simple(_) => true,
            Self::Enumerated(driver) => driver.expect_barrier(epoch),
        }
    }

    /// Returns the watermark or idleness that must precede a barrier.
    pub(crate) fn news_before_barrier(&mut self) -> Option<SourceEvent> {
        match self {
            Self::Simple(driver) => driver.news_before_barrier(),
            Self::Enumerated(driver) => driver.news_before_barrier(),
        }
    }

    /// Returns whether a barrier may follow the rows so far.
    pub(crate) fn can_checkpoint(&self) -> bool {
        match self {
            Self::Simple(_) => true,
            Self::Enumerated(driver) => driver.can_checkpoint(),
        }
    }

    /// Returns whether it has yet to read files or lines that existed when it started.
    pub(crate) fn has_backlog(&self) -> bool {
        matches!(self, Self::Simple(driver) if driver.has_backlog())
    }

    /// Handles a barrier, and returns the splits for its checkpoint.
    pub(crate) fn pass(&mut self, epoch: Epoch) -> Vec<SplitState> {
        match self {
            Self::Simple(driver) => driver.pass(epoch),
            Self::Enumerated(driver) => driver.pass(epoch),
        }
    }

    /// Adds to a snapshot whether the watermark still waits for the stored rows.
    pub(crate) fn save_hold(&self, snapshot: &mut TaskSnapshot) -> Result<()> {
        match self {
            Self::Simple(driver) => driver.rules.save(snapshot),
            Self::Enumerated(driver) => driver.rules.save(snapshot),
        }
    }

    /// Returns an estimate of the bytes that the readers hold.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::Simple(driver) => driver.memory_bytes(),
            Self::Enumerated(driver) => driver.memory_bytes(),
        }
    }

    /// Returns the dead letters since the last call.
    pub(crate) fn take_dead_letters(&mut self) -> Vec<DeadLetter> {
        match self {
            Self::Simple(driver) => driver.preparer.take_dead_letters(),
            Self::Enumerated(driver) => driver.preparer.take_dead_letters(),
        }
    }

    /// Returns the rows that a view has skipped since the last call.
    pub(crate) fn take_skipped(&mut self) -> Result<Vec<RecordBatch>> {
        match self {
            Self::Simple(driver) => driver.preparer.take_skipped(),
            Self::Enumerated(driver) => driver.preparer.take_skipped(),
        }
    }

    /// Returns the number of rejected rows.
    pub(crate) fn skipped_rows(&self) -> u64 {
        match self {
            Self::Simple(driver) => driver.skipped_rows(),
            Self::Enumerated(driver) => driver.preparer.rejected_rows(),
        }
    }
}
