//! Reads the manifests of earlier releases. [`rainstorm_runtime::migration`] handles their operator
//! ids and state.
//!
//! | format | release | lacks |
//! | --- | --- | --- |
//! | 1 | single-node | ancestors, the tables written, the outline of the query, the semantics |
//! | 2 | 0.1.0 | the outline of the query, the semantics |
//! | 3 | builds before 0.2.0 | the semantics |
//! | 4 | 0.2.0 | the choices of the planner, which made none |

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_core::OperatorId;
use rainstorm_core::graph::JobGraph;
use rainstorm_runtime::migration::{release_0_1_0, single_node};

use crate::checkpoint::manifest::{Ancestor, Manifest};
use crate::checkpoint::outline::{Outline, Part, Role, table_title};

const SINGLE_NODE_FORMAT: u16 = 1;

/// Fills in what the manifest's format lacks.
pub(crate) fn upgrade(mut manifest: Manifest) -> Manifest {
    if manifest.format == SINGLE_NODE_FORMAT {
        // INSERT OVERWRITE staged files under the checkpoint number alone, which is read as
        // generation 0. The files of this checkpoint itself are staged again when its commit is
        // repeated.
        let epoch = manifest.checkpoint.epoch.saturating_sub(1);
        manifest.ancestors = vec![Ancestor { generation: 0, epoch }];
    }
    manifest
}

/// Maps the ids of `graph` to those that the release of the manifest gave to the same nodes.
pub(crate) fn stored_ids(
    graph: &JobGraph,
    manifest: &Manifest,
) -> BTreeMap<OperatorId, OperatorId> {
    let nodes = graph.dataflow();
    let stored: BTreeSet<_> = outline(manifest).0.iter().map(|part| part.id.0).collect();
    let ids = if manifest.format == SINGLE_NODE_FORMAT {
        single_node::ids(&nodes, &stored)
    } else {
        release_0_1_0::ids(&nodes, &stored)
    };
    let pairs = nodes.iter().zip(ids).filter(|(node, _)| node.is_checkpointed());
    pairs.map(|(node, id)| (node.id(), id)).collect()
}

/// Reconstructs what it can of the outline of a manifest that has none.
pub(crate) fn outline(manifest: &Manifest) -> Outline {
    let sources = (manifest.sources.iter())
        .map(|(id, source)| Part::bare(*id, Role::Source, table_title(&source.table)));
    let operators = (manifest.operators.iter())
        .map(|(id, name)| Part::bare(*id, Role::Operator(name.clone()), format!("a {name}")));
    let sinks = (manifest.tables.iter())
        .map(|(id, table)| Part::bare(*id, Role::Sink(None), table_title(table)));
    Outline(sources.chain(operators).chain(sinks).collect())
}
