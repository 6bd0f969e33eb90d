//! Whether a node is healthy, and whether it can serve requests.

use std::time::Duration;

use object_store::ObjectStoreExt as _;
use rainstorm_proto::client::ListAdminStatesRequest;
use rainstorm_proto::client::client_client::ClientClient;

use super::Monitor;

/// Just below the default probe timeout of Kubernetes, which is one second.
const READY_TIMEOUT: Duration = Duration::from_millis(900);

impl Monitor {
    /// Checks this node's own storage. Other nodes do not matter: restarting this node would not
    /// repair them.
    ///
    /// # Errors
    /// A description of the failure.
    pub(super) async fn check_health(&self) -> Result<(), String> {
        if let Some(error) = self.files.as_ref().and_then(|files| files.replica().failure()) {
            return Err(format!("the Raft log has failed: {error}"));
        }
        let chunks = self.chunks.check_writable().await;
        chunks.map_err(|error| format!("the chunk store has failed: {}", error.with_cause()))
    }

    /// Checks that the node is healthy and that a leader answers it. Gossip is not enough for that,
    /// since an isolated node suspects no other node.
    ///
    /// # Errors
    /// Why the node is not ready.
    pub(super) async fn check_ready(&self) -> Result<(), String> {
        self.check_health().await?;
        let both = async { tokio::join!(self.has_quorum(), self.leader_serves()) };
        match tokio::time::timeout(READY_TIMEOUT, both).await {
            Ok((true, true)) => Ok(()),
            Ok((true, false)) => Err("the leading master does not serve requests yet".to_owned()),
            _ => Err("there is no leader".to_owned()),
        }
    }

    /// Reads file metadata, which a quorum of the masters has to confirm.
    async fn has_quorum(&self) -> bool {
        let found = self.node.files.head(&"_ready".into()).await;
        matches!(found, Ok(_) | Err(object_store::Error::NotFound { .. }))
    }

    /// Sends a client request. The Raft leader rejects these until it has loaded its state.
    async fn leader_serves(&self) -> bool {
        let mut leader = ClientClient::new(self.node.leader.get().1);
        self.leader().is_some() || leader.list_admin_states(ListAdminStatesRequest {}).await.is_ok()
    }
}
