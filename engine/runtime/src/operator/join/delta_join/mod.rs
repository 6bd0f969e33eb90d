//! A delta join: a tree of joins over managed relations, which looks rows up instead of storing them.
//! `docs/internals/delta-joins.md` has the design.
//!
//! - `positions`: its only state
//! - `terms`: the result of the tree, and its changes
//! - `shares`: divides a tick among subtasks
//! - `net`: cancels the changes of a side that do not affect a join
//! - `lookup`: chooses where a lookup begins
//! - `matches`: finds out which rows have any match
//! - `chunk`: joins rows in memory with a stream of their matches
//! - `input`: the rows of one relation, before and after a tick

mod chunk;
mod input;
mod lookup;
mod matches;
mod net;
mod positions;
mod shares;
mod terms;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::indexed::{IndexedInput, InputAtTick};
use rainstorm_core::connector::share::{DividedTick, Share};
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::connector::{self, ConnectorContext};
use rainstorm_core::delta_join::DeltaJoin as Plan;
use rainstorm_core::memory::{MemoryBudget, ProcessBudget};
use rainstorm_core::{Error, Result};

use self::lookup::Keys;
use self::net::NetChanges;
use self::positions::Positions;
use self::shares::Division;
use crate::operator::{Operator, OperatorContext};

/// The name under which it holds memory.
const MEMORY_HOLDER: &str = "ChangelogJoin";
/// A chunk gets the memory limit divided by this, up to a maximum. A term has one for each join.
const CHUNK_DIVISOR: usize = 12;
const CHUNK_BYTES_MAX: usize = 128 << 20;

type Rows<'a> = BoxStream<'a, Result<Batch>>;

/// The rows of a node before or after the changes of a tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    Old,
    New,
}

/// The delta join of a task.
pub(crate) struct DeltaJoin {
    plan: Arc<Plan>,
    inputs: Vec<Box<dyn IndexedInput>>,
    positions: Positions,
    context: OperatorContext,
    memory: Arc<MemoryBudget>,
    chunk_bytes: usize,
}

/// A delta join at one tick.
pub(crate) struct Tick {
    plan: Arc<Plan>,
    inputs: Vec<Arc<dyn InputAtTick>>,
    /// Whether the join has emitted nothing yet.
    is_first: bool,
    context: OperatorContext,
    memory: Arc<MemoryBudget>,
    chunk_bytes: usize,
    net_changes: NetChanges,
    division: Division,
    /// Is told of each batch of changes and of each scanned batch.
    count: Box<dyn Fn(&Batch) + Send + Sync>,
}

impl DeltaJoin {
    /// Opens the inputs of a plan.
    ///
    /// # Errors
    /// `Invalid` if one cannot be looked up.
    pub(crate) fn open(
        plan: Plan,
        connectors: &ConnectorContext,
        context: &OperatorContext,
        memory: &Arc<MemoryBudget>,
    ) -> Result<Self> {
        let mut inputs = Vec::with_capacity(plan.inputs.len());
        for spec in &plan.inputs {
            let enumerator = connector::source(spec, connectors)?.enumerator();
            let input = enumerator.map(|source| source.indexed()).transpose()?.flatten();
            let refused = || Error::Invalid(format!("a join cannot look into '{}'", spec.table));
            inputs.push(input.ok_or_else(refused)?);
        }
        Ok(Self::new(plan, inputs, context, memory))
    }

    fn new(
        plan: Plan,
        inputs: Vec<Box<dyn IndexedInput>>,
        context: &OperatorContext,
        memory: &Arc<MemoryBudget>,
    ) -> Self {
        let limit = memory.limit_bytes().min(ProcessBudget::global().limit_bytes());
        Self {
            plan: Arc::new(plan),
            positions: Positions::new(inputs.len(), context.subtask == 0),
            inputs,
            context: context.clone(),
            memory: Arc::clone(memory),
            chunk_bytes: (limit / CHUNK_DIVISOR).min(CHUNK_BYTES_MAX),
        }
    }

    /// Returns the operator that takes the place of the root in its chain, and saves the positions.
    pub(crate) fn operator(&self) -> Box<dyn Operator> {
        Box::new(self.positions.clone())
    }

    /// Moves the inputs to a tick. The task must emit all [its changes](Tick::changes) before the next
    /// snapshot. Returns `None` if this subtask has no share of the tick.
    ///
    /// # Errors
    /// Those of the inputs.
    pub(crate) async fn advance(
        &self,
        tick: Timestamp,
        divided: Option<&DividedTick>,
        count: Box<dyn Fn(&Batch) + Send + Sync>,
    ) -> Result<Option<Tick>> {
        let OperatorContext { subtask, parallelism, .. } = self.context;
        let mut before = self.positions.get();
        // A join that has inherited its positions is not new at the first tick of its view.
        let divided = divided.filter(|divided| {
            self.plan.inputs.iter().any(|source| divided.sources.contains(&source.id))
                && (divided.previous.is_some() || before.is_none())
        });
        if subtask > 0 {
            let Some(divided) = divided else { return Ok(None) };
            before = divided.previous.map(|previous| vec![previous; self.inputs.len()]);
        }
        let mut requests = Vec::with_capacity(self.inputs.len());
        for (index, input) in self.inputs.iter().enumerate() {
            requests.push(input.advance(before.as_ref().map(|all| all[index]), tick));
        }
        let inputs = futures::future::try_join_all(requests).await?;
        self.positions.set(inputs.iter().map(|input| input.changed()).collect());
        let mut tick = Tick {
            plan: Arc::clone(&self.plan),
            inputs,
            is_first: before.is_none(),
            context: self.context.clone(),
            memory: Arc::clone(&self.memory),
            chunk_bytes: self.chunk_bytes,
            net_changes: NetChanges::default(),
            division: Division::Whole,
            count,
        };
        if let Some(divided) = divided.filter(|_| parallelism > 1) {
            let share = Share { number: subtask, of: parallelism };
            tick.division = tick.divide(share, divided.scanned)?;
        }
        Ok((subtask == 0 || tick.division != Division::Whole).then_some(tick))
    }
}

impl Tick {
    /// Returns the changes of the join's result. No retraction precedes its row.
    pub(crate) fn changes(&self) -> BoxStream<'_, Result<Batch>> {
        let root = &self.plan.root;
        if self.is_first { self.rows(root, Version::New, None) } else { self.changes_of(root) }
    }

    fn counted<'a>(&'a self, rows: Rows<'a>) -> Rows<'a> {
        rows.inspect_ok(|batch| (self.count)(batch)).boxed()
    }
}

/// Returns the rows of a stream that is created when they are first needed.
fn later<'a>(rows: impl Future<Output = Result<Rows<'a>>> + Send + 'a) -> Rows<'a> {
    stream::once(rows).try_flatten().boxed()
}

/// Replaces each item of a stream by rows.
fn expand<'a, T: Send + 'a>(
    items: BoxStream<'a, Result<T>>,
    mut rows: impl FnMut(T) -> Result<Rows<'a>> + Send + 'a,
) -> Rows<'a> {
    items.map(move |item| rows(item?)).try_flatten().boxed()
}
