//! The lookup sources that the operators of a task ask.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use rainstorm_core::connector::lookup::LookupSource;
use rainstorm_core::connector::{self, ConnectorContext};
use rainstorm_core::graph::{OperatorSpec, Stage};
use rainstorm_core::{Error, Result};

/// The source of each external lookup join, by the operator's index in its chain.
pub(super) struct Lookups(BTreeMap<usize, Box<dyn LookupSource>>);

impl Lookups {
    pub(super) fn open(stage: &Stage, context: &ConnectorContext) -> Result<Self> {
        let mut sources = BTreeMap::new();
        for (index, node) in stage.chain.iter().enumerate() {
            if let OperatorSpec::ExternalLookupJoin(join) = &node.spec {
                let source =
                    connector::lookup_source(&join.table.source(), &join.table_keys(), context);
                sources.insert(index, source?);
            }
        }
        Ok(Self(sources))
    }

    pub(super) async fn look_up(
        &mut self,
        index: usize,
        keys: &RecordBatch,
    ) -> Result<Option<Vec<RecordBatch>>> {
        let missing = || Error::Internal(format!("operator {index} has no table to look up"));
        self.0.get_mut(&index).ok_or_else(missing)?.look_up(keys).await
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.values().map(|source| source.memory_bytes()).sum()
    }
}
