//! What the parts of a node have in common.

use std::path::Path;
use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_base::data_directory::Identity;
use rainstorm_base::time::ClockRef;
use rainstorm_engine::Result;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::storage::{LocalStore, Storage};
use rainstorm_membership::{Member, MembershipRef, NodeId, Role};
use rainstorm_net::dial::Caller;
use rainstorm_net::route::Route;
use rainstorm_sdfs::Sdfs;

use crate::Config;
use crate::monitor::ClusterTables;

/// Who a node is, and what its parts work with. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    /// What it is called, unique in the cluster.
    pub(crate) name: String,
    /// Where it listens, as `HOST:PORT`.
    pub(crate) address: String,
    pub(crate) identity: Identity,
    /// What it says of itself to others.
    pub(crate) caller: Caller,
    /// Who else is there.
    pub(crate) members: MembershipRef,
    /// The way to the master that leads.
    pub(crate) leader: Route,
    pub(crate) clock: ClockRef,
    /// The cluster's files, where checkpoints and the catalog are, too.
    pub(crate) files: Arc<dyn ObjectStore>,
    /// Their records, where it is a master.
    pub(crate) records: Option<Sdfs>,
    /// Whether a query may read the standard input of this process.
    pub(crate) standard_input: bool,
}

impl Context {
    /// Returns what connectors work with: the files of `sdfs://`, those of `file://`, the clock.
    ///
    /// # Errors
    /// `Io` where this machine's root directory cannot be opened.
    pub(crate) fn connectors(&self) -> Result<ConnectorContext> {
        let local: Arc<dyn ObjectStore> = Arc::new(LocalStore::open(Path::new("/"))?);
        let files = Arc::clone(&self.files);
        let storage = Storage::new([("sdfs".to_owned(), files), ("file".to_owned(), local)]);
        let storage = if self.standard_input { storage.with_standard_input() } else { storage };
        let storage = storage.with_system(Arc::new(ClusterTables(self.clone())));
        Ok(ConnectorContext { storage, clock: Arc::clone(&self.clock) })
    }

    /// Returns the part of the context that a master uses.
    ///
    /// # Errors
    /// As [`connectors`](Self::connectors).
    pub(crate) fn for_master(&self) -> Result<rainstorm_master::context::Context> {
        Ok(rainstorm_master::context::Context {
            address: self.address.clone(),
            writer: self.writer(),
            caller: self.caller.clone(),
            members: Arc::clone(&self.members),
            clock: Arc::clone(&self.clock),
            files: Arc::clone(&self.files),
            records: self.records.clone(),
            connectors: self.connectors()?,
        })
    }

    /// Returns a name that no other start of a node writes under.
    pub(crate) fn writer(&self) -> String {
        format!("{}-{}", self.identity.node_id, self.identity.boot)
    }
}

/// Returns the name of a node that was given none: it can be part of a path.
pub(crate) fn default_name(address: &str) -> String {
    address.replace(':', "-")
}

/// Returns what a node tells the others about itself.
pub(crate) fn member(name: &str, address: &str, identity: Identity, config: &Config) -> Member {
    let Config { master, slots, zone, .. } = config;
    let roles = [master.then_some(Role::Master), slots.map(|_| Role::Worker)];
    Member {
        id: NodeId::new(name),
        uuid: identity.node_id,
        incarnation: identity.boot,
        address: address.into(),
        slots: slots.unwrap_or(0),
        roles: roles.into_iter().flatten().collect(),
        zone: zone.as_deref().unwrap_or_default().into(),
        weight: config.weight,
        version: env!("CARGO_PKG_VERSION").into(),
        leading_term: 0,
    }
}
