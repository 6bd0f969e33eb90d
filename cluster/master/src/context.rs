//! The resources that a master gets from its node.

use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_base::time::ClockRef;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_jobs::record::JobRecords;
use rainstorm_membership::MembershipRef;
use rainstorm_net::dial::Caller;
use rainstorm_sdfs::Sdfs;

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
}
