//! The resources that a master gets from its node.

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_jobs::record::JobRecords;
use rainstorm_membership::MembershipRef;
use rainstorm_net::dial::Caller;
use rainstorm_sdfs::Sdfs;
use rainstorm_sdfs::ring::layout::State;

/// How long running nodes may take to find a master that has restarted.
const REJOIN_WAIT: Duration = Duration::from_secs(10);

/// The resources of a node that a master uses. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Context {
    /// The node's listen address, as `HOST:PORT`.
    pub address: String,
    /// Identifies this start of the node in conditional writes.
    pub writer: String,
    /// Identifies the node in its requests.
    pub caller: Caller,
    /// The members of the cluster.
    pub members: MembershipRef,
    /// The node's clock.
    pub clock: ClockRef,
    /// SDFS, which also holds checkpoints and the catalog.
    pub files: Arc<dyn ObjectStore>,
    /// The file metadata, used to place tasks near their input.
    pub records: Option<Sdfs>,
    /// The storage and clock that connectors use.
    pub connectors: ConnectorContext,
}

impl Context {
    /// Returns the records of named scripts.
    pub fn job_records(&self) -> JobRecords {
        JobRecords::new(&self.files)
    }

    /// Returns whether every node is known to run a release after 0.2.
    ///
    /// The release of a node is unknown until this one has heard of it. A voter is awaited for ever,
    /// because it may become the leader. Any other node of the ring may have left permanently, so it
    /// is awaited only for [`REJOIN_WAIT`] after `since`.
    pub(crate) fn is_upgraded(&self, since: Instant) -> bool {
        let known: Vec<_> = self.members.list().into_iter().map(|node| node.uuid).collect();
        let mut awaited = Vec::new();
        if let Some(records) = &self.records {
            awaited.extend(records.lead().borrow().voters.iter().map(ToString::to_string));
            if self.clock.instant() < since + REJOIN_WAIT {
                let topology = records.chunks().topology();
                let nodes = topology.layout.nodes.iter();
                let active = nodes.filter(|(_, node)| node.state == State::Active);
                awaited.extend(active.map(|(id, _)| id.to_string()));
            }
        }
        !self.members.has_release("0.2") && awaited.iter().all(|node| known.contains(node))
    }
}
