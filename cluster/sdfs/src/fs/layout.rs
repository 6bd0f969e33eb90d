//! Epochs: who has chunks, as the leader proposes it.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::Sdfs;
use crate::error::{FsError, Result};
use crate::metadata::command::{Operation, Request};
use crate::ring::layout::{Disk, Node, RingLayout, State};
use crate::ring::liveness::LivenessTracker;

/// How many nodes have each chunk, where there are as many.
const REPLICAS: usize = 3;

impl Sdfs {
    /// Has the masters agree on who has chunks, where that follows from who is there. Called about twice a
    /// second by the one that leads, with the same watch.
    pub async fn reconcile_layout(
        &self,
        liveness: &mut LivenessTracker,
        present: &BTreeMap<Uuid, Disk>,
        left: &BTreeSet<Uuid>,
        maintained: &BTreeSet<Uuid>,
    ) {
        // So that its wait begins with the term, and not with the first garbage.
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
            tracing::debug!(error = %error, "the epoch stays for now");
        }
    }

    /// Begins the first epoch of a cluster, in which this node has all chunks.
    ///
    /// # Errors
    /// `Invalid` where there has been one.
    pub async fn initialize_layout(&self) -> Result<()> {
        let node = Node { state: State::Active, disk: Disk { zone: "".into(), weight: 1 } };
        self.commit_layout(RingLayout {
            number: 1,
            replicas: REPLICAS,
            nodes: [(self.node(), node)].into(),
        })
        .await
    }

    /// Has a node own nothing any more, so that it gives its chunks to others.
    ///
    /// # Errors
    /// `Invalid` where it has none, or no other node could take them, or its vote; `NotLeading`.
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
        tracing::info!(epoch = number, nodes, "other nodes have chunks from now on");
        // Chunks may have to move.
        self.chunks().request_repair();
        Ok(())
    }
}

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
impl Sdfs {
    pub async fn tend_epoch(
        &self,
        a: &mut LivenessTracker,
        b: &BTreeMap<Uuid, Disk>,
        c: &BTreeSet<Uuid>,
        d: &BTreeSet<Uuid>,
    ) {
        Self::reconcile_layout(self, a, b, c, d).await
    }
    pub async fn begin_first_epoch(&self) -> Result<()> {
        Self::initialize_layout(self).await
    }
    pub fn name_the_missing(&self, e: FsError) -> FsError {
        Self::explain_lost_quorum(self, e)
    }
    pub fn keep_names(&self) {
        Self::save_voter_names(self)
    }
    pub fn homes(&self, p: &str) -> Vec<Uuid> {
        Self::preferred_nodes(self, p)
    }
}
