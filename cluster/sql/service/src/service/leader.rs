//! The connection over which the sessions of a master reach the leader.

use std::sync::{Arc, Mutex};

use futures::FutureExt as _;
use object_store::ObjectStore;
use rainstorm_base::sync::lock;
use rainstorm_base::time::ClockRef;
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial;
use rainstorm_net::route::Route;
use rainstorm_proto::session::ingest_client::IngestClient;
use rainstorm_proto::session::{AppendReply, AppendRequest};
use tonic::Status;

use super::error::{Result, StatementError};
use crate::grpc::Current;
use crate::replica::Replicas;
use crate::script::Scripts;
use crate::sql_state;
use crate::users::Identity;

/// Finds the leader. Its connection is not that of the node, so results that clients leave unread
/// cannot delay the node's own calls.
#[derive(Clone)]
pub struct Leaders {
    route: Route,
    pub(super) clock: ClockRef,
    last: Arc<Mutex<Option<Leader>>>,
    /// The user for whom its sessions run, unless they run for the owner.
    pub(super) user: Option<Identity>,
    /// The master of this process, if its sessions may bypass the connection while it leads.
    own: Option<Current>,
    pub(super) files: Option<Arc<dyn ObjectStore>>,
    /// Serves some reads while another master leads.
    pub(super) replicas: Option<Replicas>,
}

/// The master that was the leader when a statement began.
#[derive(Clone)]
pub(super) struct Leader {
    route: Route,
    address: Arc<str>,
    pub(super) connection: Connection,
}

impl Leaders {
    pub fn new(route: Route, clock: ClockRef) -> Self {
        Self {
            route,
            clock,
            last: Arc::default(),
            user: None,
            own: None,
            files: None,
            replicas: None,
        }
    }

    /// Lets sessions call the master of this process directly, and write to SDFS.
    #[must_use]
    pub fn beside(self, own: Option<Current>, files: Arc<dyn ObjectStore>) -> Self {
        Self { own, files: Some(files), ..self }
    }

    /// Lets sessions read from the replica of this process.
    #[must_use]
    pub fn with_replicas(self, replicas: Option<Replicas>) -> Self {
        Self { replicas, ..self }
    }

    /// Returns the SQL service of this process, if it is the leader.
    pub(super) fn local(&self) -> Option<Arc<Scripts>> {
        self.own.as_ref()?.borrow().as_ref().map(|master| Arc::clone(&master.scripts))
    }

    /// Returns a copy whose sessions have the rights of a user.
    #[must_use]
    pub fn for_user(&self, identity: Identity) -> Self {
        Self { user: Some(identity), ..self.clone() }
    }

    /// Returns the connection to the master that is thought to lead, for calls that are passed on.
    pub fn connection(&self) -> Result<Connection> {
        Ok(self.current()?.connection)
    }

    /// Returns the leader's reply to a call, unless another master becomes the leader first.
    pub async fn call<T, F: Future<Output = Result<T, Status>>>(
        &self,
        call: impl FnOnce(Connection) -> F,
    ) -> Result<Result<T, Status>> {
        let leader = self.current()?;
        leader.call(call(leader.connection.clone()).map(Ok)).await
    }

    /// Stores the rows that have been posted to a table, like a [`call`](Self::call).
    pub async fn append(&self, request: AppendRequest) -> Result<Result<AppendReply, Status>> {
        let append = async |leader: Connection| {
            if let Some(replicas) = &self.replicas
                && let Some(reply) = Box::pin(replicas.post(leader.clone(), &request)).await
            {
                return reply;
            }
            Ok(IngestClient::new(leader).append(request).await?.into_inner())
        };
        self.call(append).await
    }

    /// Returns the master that is thought to lead.
    pub(super) fn current(&self) -> Result<Leader> {
        let (address, _) = self.route.get();
        let mut last = lock(&self.last);
        if let Some(leader) = last.as_ref().filter(|leader| leader.address == address) {
            return Ok(leader.clone());
        }
        let connection = dial::result_connection(&address, self.route.caller());
        let invalid = |_| format!("the leader has the invalid address {address}");
        let connection = connection
            .map_err(invalid)
            .map_err(|message| StatementError::new(sql_state::CONNECTION_FAILURE, message))?;
        Ok(last.insert(Leader { route: self.route.clone(), address, connection }).clone())
    }
}

impl Leader {
    /// Returns whether it is still thought to lead.
    pub(super) fn is_current(&self) -> bool {
        self.route.get().0 == self.address
    }

    /// Awaits a call, unless another master becomes the leader first.
    pub(super) async fn call<T>(&self, call: impl Future<Output = Result<T, Status>>) -> Result<T> {
        let cause = tokio::select! {
            biased;
            reply = call => match reply {
                Ok(reply) => return Ok(reply),
                Err(status) => status.message().to_owned(),
            },
            () = self.route.moved(&self.address) => "another master has become the leader".to_owned(),
        };
        Err(self.lost(cause))
    }

    /// Returns the error of a statement whose outcome the leader has not reported.
    pub(super) fn lost(&self, cause: String) -> StatementError {
        let message = format!("lost the leader at {} during the statement", self.address);
        let error = StatementError::new(sql_state::RESOLUTION_UNKNOWN, message);
        StatementError { detail: Some(cause), ..error }
            .with_hint("run a query again; a write may or may not have taken effect")
    }
}
