//! A DataFusion memory pool backed by the job's budget.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::{MemoryPool, MemoryReservation};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::sync::lock;

use super::{spilling_join, table_scan, window_memory};

/// Operators spill early enough to leave this fraction of the budget for merging and for the others.
const SPARE_DIVISOR: usize = 3;
/// An operator with less than this fraction of its partition's memory may use the spare part.
const SMALL_DIVISOR: usize = 6;
/// The aggregates whose result has all values of its group.
const COLLECTING: [&str; 2] = ["array_agg", "string_agg"];
/// How often their state is copied when it is spilled, beyond what is charged. A few groups form one batch.
const COLLECTED_COPIES: usize = 2;

/// Charges the memory of DataFusion's operators to a budget.
#[derive(Debug)]
pub(super) struct BudgetPool {
    memory: Arc<MemoryBudget>,
    partitions: usize,
    reserved_bytes: AtomicUsize,
    /// Whether the query has an aggregate that collects its values.
    collects: AtomicBool,
    /// The error of the last refused allocation.
    refusal: Mutex<Option<rainstorm_core::Error>>,
}

impl BudgetPool {
    pub(super) fn new(memory: Arc<MemoryBudget>, partitions: usize) -> Self {
        Self {
            memory,
            partitions,
            reserved_bytes: AtomicUsize::new(0),
            collects: AtomicBool::new(false),
            refusal: Mutex::default(),
        }
    }

    /// Notes the aggregates of a plan that is about to run.
    pub(super) fn prepare(&self, plan: &Arc<dyn ExecutionPlan>) {
        let mut calls =
            plan.downcast_ref::<AggregateExec>().into_iter().flat_map(AggregateExec::aggr_expr);
        self.collects.fetch_or(calls.any(|call| COLLECTING.contains(&call.fun().name())), Relaxed);
        plan.children().into_iter().for_each(|input| self.prepare(input));
    }

    /// Replaces the generic error of an operator that tried to spill with the budget's own error.
    pub(super) fn explain(&self, error: DataFusionError) -> DataFusionError {
        if !matches!(error.find_root(), DataFusionError::ResourcesExhausted(_)) {
            return error;
        }
        match lock(&self.refusal).clone() {
            Some(refused) => DataFusionError::External(Box::new(refused)),
            None => error,
        }
    }

    /// Returns whether an operator should spill when it is refused memory. A nested-loop join would
    /// do that by reading its input again, which not every source allows.
    fn may_spill(&self, reservation: &MemoryReservation) -> bool {
        let consumer = reservation.consumer();
        consumer.can_spill()
            && (operator_name(consumer.name()) != "Join"
                || consumer.name() == spilling_join::CONSUMER)
            && self.memory.spill_disk().is_some()
    }

    /// Aggregates double their tables before they ask for memory, so they are charged twice.
    fn resize(
        &self,
        reservation: &MemoryReservation,
        before: usize,
        now: usize,
    ) -> rainstorm_core::Result<()> {
        let operator = operator_name(reservation.consumer().name());
        let times = if operator == "Aggregate" { 2 } else { 1 };
        self.memory.resize(operator, times * before, times * now)
    }
}

impl fmt::Display for BudgetPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl MemoryPool for BudgetPool {
    fn name(&self) -> &'static str {
        "budget"
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.reserved_bytes.fetch_add(additional, Relaxed);
        // This call cannot fail; the next `try_grow` reports any excess.
        let _ = self.resize(reservation, reservation.size(), reservation.size() + additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.reserved_bytes.fetch_sub(shrink, Relaxed);
        // Shrinking never fails.
        let _ = self.resize(reservation, shrink, 0);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        let (before, now) = (reservation.size(), reservation.size() + additional);
        let may_spill = self.may_spill(reservation);
        self.memory.release_results();
        let resized = self.resize(reservation, before, now).and_then(|()| {
            // Operators that cannot spill need room too.
            let is_large =
                may_spill && now > self.memory.limit_bytes() / self.partitions / SMALL_DIVISOR;
            let operator = operator_name(reservation.consumer().name());
            let is_copied = operator == "Aggregate" && self.collects.load(Relaxed);
            let copies = if is_copied { COLLECTED_COPIES * now } else { 0 };
            if is_large { self.memory.check_spare(operator, copies, SPARE_DIVISOR) } else { Ok(()) }
        });
        if let Err(error) = resized {
            // The budget records a change even when it refuses it.
            let _ = self.resize(reservation, now, before);
            *lock(&self.refusal) = Some(error.clone());
            return Err(if may_spill {
                DataFusionError::ResourcesExhausted(error.to_string())
            } else {
                DataFusionError::External(Box::new(error))
            });
        }
        self.reserved_bytes.fetch_add(additional, Relaxed);
        Ok(())
    }

    fn reserved(&self) -> usize {
        self.reserved_bytes.load(Relaxed)
    }
}

/// Maps the name of a DataFusion memory consumer to the name in messages.
fn operator_name(consumer: &str) -> &'static str {
    const NAMES: &[(&str, &str)] = &[
        ("Aggregate", "Aggregate"),
        ("Join", "Join"),
        ("SMJ", "Join"),
        ("Sort", "Sort"),
        ("TopK", "Sort"),
        ("Repartition", "Exchange"),
        ("RecursiveQuery", "Recursive query"),
        (window_memory::CONSUMER, "Over"),
        (table_scan::CONSUMER, "Source"),
    ];
    let found = NAMES.iter().find(|(part, _)| consumer.contains(part));
    found.map_or("Batch query", |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use datafusion::execution::memory_pool::MemoryConsumer;

    use super::*;

    #[test]
    fn operators_have_the_names_that_users_know() {
        let names = [
            ("FinalHashAggregateStream[0]", "Aggregate"),
            ("AggregateStream[1]", "Aggregate"),
            ("NestedLoopJoinLoad[fallback]", "Join"),
            ("PiecewiseMergeJoinInput", "Join"),
            ("PartitionedTopK[0]", "Sort"),
            ("SortPreservingMergeExec[0]", "Sort"),
            ("Window[2]", "Over"),
            ("Table", "Source"),
        ];
        for (consumer, expected) in names {
            assert_eq!(operator_name(consumer), expected, "{consumer}");
        }
    }

    #[test]
    fn what_is_refused_is_not_counted_and_names_who_asked() {
        let memory = Arc::new(MemoryBudget::new(100));
        let budget = Arc::new(BudgetPool::new(Arc::clone(&memory), 1));
        let pool: Arc<dyn MemoryPool> = Arc::clone(&budget) as _;
        let reservation = MemoryConsumer::new("ExternalSorter[3]").register(&pool);
        reservation.try_grow(80).unwrap();
        let refused = reservation.try_grow(30).unwrap_err();
        assert!(refused.to_string().contains("Sort"), "{refused}");
        assert_eq!((memory.held_bytes(), pool.reserved()), (80, 80));
        let cause = DataFusionError::ResourcesExhausted("no disk".to_owned());
        assert_eq!(budget.explain(cause).to_string(), refused.to_string());
        reservation.shrink(50);
        reservation.try_grow(60).unwrap();
        assert_eq!(memory.held_bytes(), 90);
        drop(reservation);
        assert_eq!((memory.held_bytes(), pool.reserved()), (0, 0));
    }
}
