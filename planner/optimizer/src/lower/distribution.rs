//! Verifies that the input of every operator is partitioned as the operator requires.
//!
//! The check reads only the finished graph, so it is independent of the lowering that it verifies.

use std::collections::BTreeMap;

use datafusion::common::internal_err;
use datafusion::error::Result;
use rainstorm_core::connector::timeline::ManagedSink;
use rainstorm_core::graph::{
    ChangelogMode, ColumnOrigins, Facts, JobGraph, OperatorNode, Partitioning,
    RequiredDistribution, SinkSpec, SinkTarget, Stage,
};

/// The distribution of a stage's rows over its subtasks.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Colocation {
    /// All rows are in the only subtask.
    All,
    /// Rows with equal keys are in the same subtask. Each key column is listed with its copies.
    Equal(Vec<Vec<usize>>),
    /// Each row is in every subtask.
    Everywhere,
    /// The distribution is arbitrary.
    Nowhere,
}

impl Colocation {
    /// Returns whether rows that are equal in these columns are in exactly one subtask.
    fn has_equal(&self, keys: &[usize]) -> bool {
        match self {
            Self::All => true,
            Self::Equal(columns) => {
                columns.iter().all(|copies| copies.iter().any(|column| keys.contains(column)))
            }
            Self::Everywhere | Self::Nowhere => false,
        }
    }

    /// Returns the distribution after a projection. `from` gives the source of each output column.
    fn moved(self, from: &[Option<usize>]) -> Self {
        let Self::Equal(columns) = self else { return self };
        let places = |copies: Vec<usize>| -> Vec<usize> {
            let is_copy = |index: &usize| from[*index].is_some_and(|was| copies.contains(&was));
            (0..from.len()).filter(is_copy).collect()
        };
        let moved: Vec<Vec<usize>> = columns.into_iter().map(places).collect();
        if moved.iter().any(Vec::is_empty) { Self::Nowhere } else { Self::Equal(moved) }
    }
}

/// Checks the partitioning of a whole graph.
///
/// # Errors
/// An internal error, which indicates a bug in lowering.
pub fn check(graph: &JobGraph) -> Result<()> {
    let mut leaving: Vec<Colocation> = Vec::with_capacity(graph.stages.len());
    for stage in &graph.stages {
        let mut ports = arriving(graph, stage, &leaving);
        // The sources of a delta join emit no rows, and its subtasks divide the work themselves.
        let is_delta_join = graph.is_in_delta_join(stage);
        ports.truncate(if is_delta_join { 1 } else { ports.len() });
        for operator in &stage.chain[usize::from(is_delta_join)..] {
            let Some(leaves) = passed(operator, &ports) else {
                let id = stage.id;
                return internal_err!(
                    "the input of stage {id} is not partitioned as its operators require"
                );
            };
            ports = vec![leaves];
        }
        let leaves = ports.into_iter().next().unwrap_or(Colocation::Nowhere);
        if stage.sink.as_ref().is_some_and(|sink| !takes(sink, &leaves)) {
            return internal_err!("changes of one key reach several sink subtasks");
        }
        leaving.push(leaves);
    }
    Ok(())
}

/// Returns the distribution of the rows at each input port.
fn arriving(graph: &JobGraph, stage: &Stage, leaving: &[Colocation]) -> Vec<Colocation> {
    let alone = stage.parallelism == 1;
    let mut ports: BTreeMap<usize, Colocation> = BTreeMap::new();
    for edge in graph.inputs(stage.id) {
        let comes = match &edge.partitioning {
            _ if alone => Colocation::All,
            Partitioning::Forward => leaving[edge.from.index()].clone(),
            Partitioning::Hash(keys) => {
                Colocation::Equal(keys.iter().map(|key| vec![*key]).collect())
            }
            Partitioning::RoundRobin => Colocation::Nowhere,
            Partitioning::Broadcast => Colocation::Everywhere,
        };
        // All edges into one port must have the same partitioning.
        let known = ports.entry(edge.port).or_insert_with(|| comes.clone());
        if *known != comes {
            *known = Colocation::Nowhere;
        }
    }
    if ports.is_empty() {
        return vec![if alone { Colocation::All } else { Colocation::Nowhere }];
    }
    ports.into_values().collect()
}

/// Returns the distribution of an operator's output, or `None` if its input is partitioned wrongly.
fn passed(operator: &OperatorNode, ports: &[Colocation]) -> Option<Colocation> {
    let (first, Facts { needs, origins, .. }) = (ports.first()?, operator.spec.facts());
    let is_met = match needs {
        RequiredDistribution::Nothing => true,
        RequiredDistribution::Keys(keys) => first.has_equal(&keys),
        RequiredDistribution::Partners(on) => are_partners_together(ports, &on),
        RequiredDistribution::WholeTable => {
            matches!(ports.get(1)?, Colocation::All | Colocation::Everywhere)
        }
    };
    let from = match origins {
        ColumnOrigins::Moved(from) => from,
        ColumnOrigins::InPlaceBut(gone) => {
            let stays = |column| (!gone.contains(&column)).then_some(column);
            (0..operator.inputs[0].fields().len()).map(stays).collect()
        }
    };
    is_met.then(|| first.clone().moved(&from))
}

fn are_partners_together(ports: &[Colocation], on: &[(usize, usize)]) -> bool {
    match ports {
        [Colocation::All, Colocation::All] => true,
        [Colocation::Equal(left), Colocation::Equal(right)] if left.len() == right.len() => {
            left.iter().zip(right).all(|(left, right)| {
                on.iter().any(|(one, other)| left.contains(one) && right.contains(other))
            })
        }
        _ => false,
    }
}

/// Returns whether a sink's input is partitioned correctly: all changes of one key must reach one
/// writer, in order.
fn takes(sink: &SinkSpec, rows: &Colocation) -> bool {
    match &sink.target {
        SinkTarget::Connector { primary_key, options, .. } => {
            let is_keyed = sink.changelog == ChangelogMode::Retract && !primary_key.is_empty();
            let sums_rows = matches!(ManagedSink::of(options), Ok(Some(view)) if !view.is_external && !view.has_upserts);
            !is_keyed || sums_rows || rows.has_equal(primary_key)
        }
        SinkTarget::Client => true,
    }
}
