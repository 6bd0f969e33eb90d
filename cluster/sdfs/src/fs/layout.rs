//! Changes of the ring layout, which the leader proposes.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_macros::boxed;
use uuid::Uuid;

use super::Sdfs;
use crate::error::{FsError, Result};
use crate::metadata::command::{Operation, Request};
use crate::ring::layout::{Disk, Node, RingLayout, State};
use crate::ring::liveness::LivenessTracker;

/// The replication factor, if there are enough nodes.
const REPLICAS: usize = 3;

impl Sdfs {
    /// Commits a new ring layout if the membership calls for one. The leader calls this about twice
    /// a second, with the same tracker.
    #[boxed]
    pub async fn reconcile_layout(
        &self,
        liveness: &mut LivenessTracker,
        present: &BTreeMap<Uuid, Disk>,
        left: &BTreeSet<Uuid>,
        maintained: &BTreeSet<Uuid>,
    ) {
        // Starts the grace period with the term, rather than with the first garbage collection.
        self.knows_all_drafts();
        let mut layout = (*self.current_layout()).clone();
        if layout.number == 0 {
            layout = RingLayout::none(REPLICAS);
        }
        let now = self.clock().instant();
        let Some(next) =
            liveness.next(now, &layout, present, left, |node| maintained.contains(&node))
        else {
            return;
        };
        if let Err(error) = self.commit_layout(next).await {
            tracing::debug!(error = %error, "cannot change the ring layout");
        }
    }

    /// Commits a cluster's first ring layout, in which this node owns all chunks.
    ///
    /// # Errors
    /// `Invalid` if there already is a layout.
    #[boxed]
    pub async fn initialize_layout(&self) -> Result<()> {
        let node = Node { state: State::Active, disk: Disk { zone: "".into(), weight: 1 } };
        self.commit_layout(RingLayout {
            number: 1,
            replicas: REPLICAS,
            nodes: [(self.node(), node)].into(),
        })
        .await
    }

    /// Marks a node as leaving, so that its chunks move to other nodes.
    ///
    /// # Errors
    /// `Invalid` if it is not on the ring, or if its chunks or its vote cannot be replaced;
    /// `NotLeading`.
    pub(crate) async fn decommission(&self, node: Uuid) -> Result<()> {
        self.catch_up().await?;
        self.check_removable(node)?;
        let layout = self.current_layout();
        let next = layout.decommission(node);
        let next = next.map_err(|refusal| FsError::Invalid(refusal.to_string()))?;
        if next == *layout { Ok(()) } else { self.commit_layout(next).await }
    }

    async fn commit_layout(&self, layout: RingLayout) -> Result<()> {
        let (number, nodes) = (layout.number, layout.nodes.len());
        let operation = Operation::SetLayout(layout);
        self.submit(Request::new(operation), Vec::new()).await?;
        tracing::info!(epoch = number, nodes, "changed the ring layout");
        // Chunks may have to move.
        self.chunks().request_repair();
        Ok(())
    }
}
