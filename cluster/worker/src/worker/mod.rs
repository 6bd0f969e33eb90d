//! The worker and its gRPC service.

mod publishing;
mod released;
mod service;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use rainstorm_core::{JobId, Result};
use rainstorm_macros::boxed;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::link::Duplex;
use rainstorm_proto::current::worker::worker_server::WorkerServer as CurrentServer;
use rainstorm_proto::monitor::TaskMeasures;
use rainstorm_proto::worker::notices_server::NoticesServer;
use rainstorm_proto::worker::outbox_server::OutboxServer;
use rainstorm_proto::worker::worker_server::WorkerServer;

pub use self::publishing::Publishing;
use crate::attempt::{Attempt, Shared};
use crate::config::WorkerConfig;
use crate::exchange::link::Link;
use crate::link::MasterLink;

/// Runs the tasks that the master deploys. Cheap to clone.
#[derive(Clone)]
pub struct Worker {
    shared: Arc<Shared>,
}

impl Worker {
    /// Creates a worker that reports to `master`.
    ///
    /// # Errors
    /// `Io` if its threads cannot be started.
    pub fn new(config: WorkerConfig, master: Arc<dyn MasterLink>) -> Result<Self> {
        Ok(Self { shared: Arc::new(Shared::new(config, master)?) })
    }

    /// Returns the worker's gRPC service.
    #[must_use]
    pub fn service(&self) -> WorkerServer<Self> {
        WorkerServer::new(self.clone())
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Like [`service`](Self::service), with the messages of this release.
    #[doc(hidden)]
    #[must_use]
    pub fn current_service(&self) -> CurrentServer<Self> {
        CurrentServer::new(self.clone())
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Receives the channels of a link that another worker has opened, until it is closed.
    #[doc(hidden)]
    pub fn serve_link(&self, connection: Box<dyn Duplex>) {
        let shared = Arc::clone(&self.shared);
        rainstorm_base::spawn(Link::serve(connection, move |header, lane| {
            shared.accept_lane(&header, lane);
        }));
    }

    /// Returns the gRPC service that receives the master's notices.
    #[must_use]
    pub fn notices_service(&self) -> NoticesServer<Self> {
        NoticesServer::new(self.clone())
    }

    /// Returns the gRPC service that publishes the outboxes of sinks.
    #[must_use]
    pub fn outbox_service(&self) -> OutboxServer<Publishing> {
        OutboxServer::new(Publishing::new(&self.shared))
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Returns the metrics of each local task, with the id of its job.
    pub fn measures(&self) -> Vec<(JobId, TaskMeasures)> {
        let of_attempt = |attempt: Arc<Attempt>| {
            std::iter::repeat(attempt.id().job.clone()).zip(attempt.measures())
        };
        self.shared.running().into_iter().flat_map(of_attempt).collect()
    }

    /// Stops all tasks, without snapshots, and returns when they have stopped.
    #[boxed]
    pub async fn shut_down(&self) {
        for attempt in self.shared.end_all() {
            attempt.stop().await;
        }
    }
}
