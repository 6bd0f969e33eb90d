//! Finds, for the parts of a query, the ids under which a checkpoint holds their state.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_core::OperatorId;
use rainstorm_core::graph::JobGraph;

use super::{Outline, Part};
use crate::checkpoint::manifest::{Manifest, OperatorKey};
use crate::checkpoint::migration;

/// Maps the ids of `graph` to those of the checkpoint. Parts that the checkpoint lacks are left
/// out.
pub(crate) fn stored_ids(
    graph: &JobGraph,
    manifest: &Manifest,
) -> BTreeMap<OperatorId, OperatorId> {
    let Some(before) = &manifest.query else { return migration::stored_ids(graph, manifest) };
    let now = Outline::of(graph);
    let (mut matches, mut taken) = (BTreeMap::new(), BTreeSet::new());
    let keys: [fn(&Part) -> OperatorKey; 2] = [|part| part.structure, |part| part.by_names];
    for key in keys {
        let stored: BTreeMap<_, _> = before.0.iter().map(|part| (key(part), part.id.0)).collect();
        for part in &now.0 {
            if let Some(id) = stored.get(&key(part))
                && !matches.contains_key(&part.id.0)
                && taken.insert(*id)
            {
                matches.insert(part.id.0, *id);
            }
        }
    }
    matches
}
