//! Epochs: who has chunks, as the leader proposes it.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::Sdfs;
use crate::error::{FsError, Result};
use crate::metadata::command::{Operation, Request};
use crate::ring::layout::{Disk, Epoch, Node, State};
use crate::ring::liveness::Watch;

/// How many nodes have each chunk, where there are as many.
const REPLICAS: usize = 3;

impl Sdfs {
    /// Has the masters agree on who has chunks, where that follows from who is there. Called about twice a
    /// second by the one that leads, with the same watch.
    pub async fn tend_epoch(
        &self,
        watch: &mut Watch,
        present: &BTreeMap<Uuid, Disk>,
        left: &BTreeSet<Uuid>,
        maintained: &BTreeSet<Uuid>,
    ) {
        // So that its wait begins with the term, and not with the first garbage.
        self.knows_all_drafts();
        let mut epoch = (*self.epoch_now()).clone();
        if epoch.number == 0 {
            epoch = Epoch::none(REPLICAS);
        }
        let now = self.clock().instant();
        let Some(next) = watch.next(now, &epoch, present, left, |node| maintained.contains(&node))
        else {
            return;
        };
        if let Err(error) = self.begin_epoch(next).await {
            tracing::debug!(error = %error, "the epoch stays for now");
        }
    }

    /// Begins the first epoch of a cluster, in which this node has all chunks.
    ///
    /// # Errors
    /// `Invalid` where there has been one.
    pub async fn begin_first_epoch(&self) -> Result<()> {
        let node = Node { state: State::Active, disk: Disk { zone: "".into(), weight: 1 } };
        self.begin_epoch(Epoch {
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
        self.check_dispensable(node)?;
        let epoch = self.epoch_now();
        let next = epoch.decommission(node);
        let next = next.map_err(|refusal| FsError::Invalid(refusal.to_string()))?;
        if next == *epoch { Ok(()) } else { self.begin_epoch(next).await }
    }

    async fn begin_epoch(&self, epoch: Epoch) -> Result<()> {
        let (number, nodes) = (epoch.number, epoch.nodes.len());
        let operation = Operation::Epoch(epoch);
        self.submit(Request::new(operation), Vec::new()).await?;
        tracing::info!(epoch = number, nodes, "other nodes have chunks from now on");
        // Chunks may have to move.
        self.chunks().ring_bell();
        Ok(())
    }
}
