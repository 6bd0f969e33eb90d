//! Builds the contexts that a node hands to its master and its worker.

use std::path::Path;
use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::{LocalStore, Storage};
use rainstorm_jobs::location::CheckpointFiles;
use rainstorm_sql_service::Replicas;
use rainstorm_sql_service::{SharedIndexes, timeline_link};

use crate::context::Context;
use crate::monitor::ClusterTables;

impl Context {
    /// Returns the context of connectors: the stores for `sdfs://` and `file://`, the system tables,
    /// the link to the timeline and the clock.
    ///
    /// # Errors
    /// `Io` if this machine's root directory cannot be opened.
    pub(super) fn connectors(&self) -> Result<ConnectorContext> {
        let local: Arc<dyn ObjectStore> = Arc::new(LocalStore::open(Path::new("/"))?);
        let files = Arc::clone(&self.files);
        let storage = Storage::new([("sdfs".to_owned(), files), ("file".to_owned(), local)]);
        let storage = if self.standard_input { storage.with_standard_input() } else { storage };
        let storage = storage.with_system(Arc::new(ClusterTables(self.clone())));
        let timeline = timeline_link(self.leader.clone(), Arc::clone(&self.clock));
        let storage = storage.with_extension(timeline).with_extension(SharedIndexes::default());
        Ok(ConnectorContext { storage, clock: Arc::clone(&self.clock) })
    }

    /// Returns SDFS together with the checkpoint directories on S3.
    pub(super) fn checkpoint_files(&self, connectors: &ConnectorContext) -> Arc<dyn ObjectStore> {
        Arc::new(CheckpointFiles::new(Arc::clone(&self.files), connectors.storage.clone()))
    }

    /// Returns what serves reads on this master while another one leads. Without it, the leader serves them.
    pub(super) fn replicas(&self) -> Option<Replicas> {
        Some(Replicas::new(self.for_master().ok()?, self.leader.clone(), self.limits))
    }

    /// Returns the part of the context that a master uses.
    ///
    /// # Errors
    /// As [`connectors`](Self::connectors).
    pub(super) fn for_master(&self) -> Result<rainstorm_master::context::Context> {
        let connectors = self.connectors()?;
        Ok(rainstorm_master::context::Context {
            address: self.address.clone(),
            writer: self.writer(),
            caller: self.caller.clone(),
            members: Arc::clone(&self.members),
            clock: Arc::clone(&self.clock),
            files: self.checkpoint_files(&connectors),
            records: self.records.clone(),
            connectors,
        })
    }
}
