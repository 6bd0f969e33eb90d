//! The checkpoint from which the job of a view's new query starts. It has the old job's state files, and
//! tells the kept operators what to do with them.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use bytes::Bytes;
use rainstorm_core::graph::{ChangelogMode, NodeKind, OperatorNode, OperatorSpec, hash_of};
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::{OperatorId, Result};
use rainstorm_runtime::operator::state_of_aggregates;
use rainstorm_runtime::state::{
    ColumnSelection, StateKind, StateTable, StoredInput, Takeover, file,
};

use super::matching::Transfer;
use super::{Derivation, Fate, Inheritance, keys_of};
use crate::checkpoint::manifest::{CheckpointRef, FORMAT, Manifest, OperatorKey, StatePlace};
use crate::checkpoint::outline::Outline;
use crate::restore::stateful;

/// What a new job starts from.
#[derive(Debug)]
pub struct Seed {
    /// A savepoint with the number 0. It lacks the positions of the new sources, and the derived rows.
    pub manifest: Manifest,
    /// The rows that must be derived from those of the old view.
    pub derived: Vec<DerivedRows>,
}

/// The earlier input of a new operator, or the first rows of the new view.
#[derive(Debug)]
pub struct DerivedRows {
    /// How they are computed.
    pub derivation: Derivation,
    target: Option<Port>,
}

#[derive(Debug)]
struct Port {
    operator: OperatorId,
    table: String,
    keys: Vec<usize>,
    key_groups: u16,
}

impl DerivedRows {
    /// Returns whether they are rows of the view. Any others belong into a state file.
    #[must_use]
    pub fn are_of_view(&self) -> bool {
        self.target.is_none()
    }

    /// Encodes derived rows as a state file of the seed.
    ///
    /// # Errors
    /// `Compute`.
    pub fn state_file(&self, batches: Vec<RecordBatch>) -> Result<Vec<Bytes>> {
        let mut tables = Vec::new();
        for (rows, port) in batches.into_iter().zip(self.target.iter().cycle()) {
            let groups = if port.keys.is_empty() {
                vec![0; rows.num_rows()]
            } else {
                hash_keys(&rows, &port.keys)?
                    .into_iter()
                    .map(|it| key_group(it, port.key_groups))
                    .collect()
            };
            let (name, version) = (port.table.clone(), StoredInput::VERSION);
            let table =
                StateTable { name, version, kind: StateKind::Full, rows, key_groups: Some(groups) };
            tables.push((port.operator, table));
        }
        file::encode(tables.iter().map(|(operator, table)| (*operator, table)))
    }
}

impl Inheritance<'_> {
    /// Returns the seed of the job with this name, unless it inherits nothing.
    ///
    /// # Errors
    /// `Compute` if the state of an aggregate cannot be described.
    pub fn seed(&self, job: &str) -> Result<Option<Seed>> {
        let keeps_any = self.fates.values().any(|fate| matches!(fate, Fate::Kept(..)));
        let Some(old) = self.predecessor.checkpoint.filter(|_| keeps_any) else { return Ok(None) };
        // A new node may have the id of an old one whose state it must not get.
        let id_of = |index: usize| match &self.fates[&index] {
            Fate::Kept(old, _) => self.old[*old].id(),
            Fate::New(_) => OperatorId(hash_of(job, [self.new[index].id().0])),
        };
        let ids = self.fates.keys().map(|index| (self.new[*index].id(), id_of(*index))).collect();
        let graph = self.graph.clone().with_ids(&ids);
        let (mut takeovers, mut sources) = (BTreeMap::new(), BTreeMap::new());
        for (index, fate) in &self.fates {
            let Fate::Kept(place, found) = fate else { continue };
            let key = OperatorKey(id_of(*index));
            if let NodeKind::Operator(operator) = &self.old[*place].kind {
                let emitting =
                    found.emitting.as_ref().filter(|_| self.is_awaited(*index).is_some());
                let takeover = takeover(operator, emitting.unwrap_or(&found.transfer))?;
                takeovers.insert(key.0, Takeover { emits: emitting.is_some(), ..takeover });
            }
            sources.extend(old.sources.get(&key).map(|source| (key, source.clone())));
        }
        let mut derived = Vec::new();
        for ((index, port), derivation) in &self.derivations {
            let mut target = None;
            if let NodeKind::Operator(node) = &self.new[*index].kind {
                let (operator, table) = (id_of(*index), format!("derived {port}"));
                let takeover = takeovers
                    .entry(operator)
                    .or_insert(Takeover { emits: true, ..Takeover::default() });
                takeover.inputs.push(StoredInput {
                    table: table.clone(),
                    port: *port,
                    has_copies: false,
                });
                let keys = keys_of(&node.spec, *port).unwrap_or_default();
                target = Some(Port { operator, table, keys, key_groups: old.key_groups });
            }
            derived.push(DerivedRows { derivation: derivation.clone(), target });
        }
        takeovers.retain(|_, takeover| *takeover != Takeover::default());
        let tables = takeovers.iter().map(|(id, takeover)| Ok((*id, takeover.to_table()?)));
        let tables = tables.collect::<Result<Vec<_>>>()?;
        // This file is there even if it is empty, so that the job's first checkpoint differs from the seed.
        let instructions = file::encode(tables.iter().map(|(id, table)| (*id, table)))?.concat();
        let has_state = self.fates.iter().any(|(index, fate)| {
            matches!((&self.new[*index].kind, fate), (NodeKind::Operator(_), Fate::Kept(..)))
        });
        let state = old.state.iter().filter(|_| has_state).cloned();
        let manifest = Manifest {
            format: FORMAT,
            checkpoint: CheckpointRef { generation: 0, attempt: 0, epoch: 0, last: false },
            ancestors: Vec::new(),
            operators: stateful(&graph)
                .map(|(id, name)| (OperatorKey(id), name.to_owned()))
                .collect(),
            state: state.chain([StatePlace::Inline(instructions.into())]).collect(),
            reserved: Vec::new(),
            sources,
            sinks: BTreeMap::new(),
            tables: BTreeMap::new(),
            query: Some(Arc::new(Outline::of(&graph))),
            ..old.clone()
        };
        Ok(Some(Seed { manifest, derived }))
    }
}

/// Describes a transfer of the state of the operator `old`.
fn takeover(old: &OperatorNode, transfer: &Transfer) -> Result<Takeover> {
    let mut takeover = Takeover::default();
    let (tables, has_copies): (&[&str], _) = match &old.spec {
        OperatorSpec::TopN(_) => (&["rows"], [true; 2]),
        OperatorSpec::ChangelogJoin(join) => {
            (&["left", "right"], join.inputs.map(|input| input == ChangelogMode::Retract))
        }
        _ => (&["left", "right"], [false; 2]),
    };
    match transfer {
        Transfer::Whole => {}
        Transfer::Aggregates(calls) => {
            let kept: Vec<_> = calls.iter().flatten().copied().collect();
            takeover.selections.extend(state_of_aggregates(old, &kept)?);
            takeover.new_aggregates =
                (0..calls.len()).filter(|call| calls[*call].is_none()).collect();
        }
        Transfer::Columns(ports) | Transfer::Rows(ports) => {
            for (port, (table, columns)) in tables.iter().zip(ports).enumerate() {
                let (table, rest) = ((*table).to_owned(), old.inputs[port].fields().len());
                takeover
                    .selections
                    .insert(table.clone(), ColumnSelection { columns: columns.clone(), rest });
                let input = StoredInput { table, port, has_copies: has_copies[port] };
                takeover.inputs.extend(matches!(transfer, Transfer::Rows(_)).then_some(input));
            }
        }
    }
    Ok(takeover)
}
