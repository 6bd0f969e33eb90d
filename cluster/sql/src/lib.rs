//! The master: plans scripts and runs their jobs on the workers.
//!
//! Each part is given what it works with, and knows none that stands above it here:
//!
//! - `client`, `session_service`, `service`: what clients ask, and what workers tell
//! - `take_up`, `suspended`: resume the scripts of earlier leaders, or suspend them
//! - `script`: runs the steps of a script, unless `admission` refuses it
//! - `batch`, `show_jobs`, `analyze`: steps that are answered without a job
//! - `rescale`: gives running jobs another number of tasks
//! - `admin`: which nodes people have drained, or have under maintenance
//! - `driver`, `lane`: perform what a [`JobManager`](rainstorm_jobs::JobManager) wants done
//! - `job`, `jobs`, `past_jobs`, `attempts`: which jobs there are and how they are doing, and which there were
//! - `submitted`, `scale`: what was asked for
//! - `plan_script`: plans in the `sessions` and the `catalog`, on the threads of `planning`
//! - `statements`: limits, lists and stops planning and batch queries
//! - `workers`, `absence`: where workers are, and which of them a job has lost
//! - `events`, `convert`: to and from the wire

mod batch;
mod catalog;
mod events;
mod grpc;
mod job_names;
mod plan_script;
mod planning;
mod rescale;
mod script;
mod sessions;
pub mod show;
mod statements;
#[cfg(test)]
mod testing;

use std::sync::Arc;

use rainstorm_engine::Error;
use rainstorm_master::context::Context;
use rainstorm_master::coordinator::Coordinator;
use rainstorm_master::service::WorkerFacing;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::client::client_server::ClientServer;
use rainstorm_proto::master::master_server::MasterServer;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::session::sessions_server::SessionsServer;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use self::batch::BatchQueries;
use self::grpc::client::ClientFacing;
use self::grpc::sessions::SessionFacing;
use self::plan_script::ScriptPlanner;
use self::rescale::Rescaler;
use self::script::Scripts;
use self::statements::Statements;

/// The master of a cluster, as a part of a node.
pub struct Master {
    coordinator: Coordinator,
    scripts: Arc<Scripts>,
    /// Cancelled when it leads no more, and is to take up no further script.
    leads: CancellationToken,
}

/// The master of a node, while that leads.
pub type Current = watch::Receiver<Option<Arc<Master>>>;

/// Returns what a node does for clients while it leads.
pub fn client_service(current: Current) -> ClientServer<ClientFacing> {
    ClientServer::new(ClientFacing(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns the service for the sessions of clients.
pub fn session_service(current: Current) -> SessionsServer<SessionFacing> {
    SessionsServer::new(SessionFacing(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns what a node does for workers while it leads.
pub fn worker_service(current: Current) -> MasterServer<WorkerFacing> {
    MasterServer::new(WorkerFacing::new(move || Ok(leading(&current)?.coordinator.clone())))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Finds the master that leads, if it is here.
fn leading(current: &Current) -> Result<Arc<Master>, Status> {
    current.borrow().clone().ok_or_else(|| Status::unavailable("this master does not lead"))
}

impl Master {
    /// Begins to watch the workers, in a term that no master before led in.
    ///
    /// # Errors
    /// If the records of earlier masters cannot be read.
    pub async fn open(node: Context, term: u64) -> Result<Self, Error> {
        let coordinator = Coordinator::open(node, term).await?;
        let Coordinator { node, jobs, workers, admin, runner } = coordinator.clone();
        let statements = Arc::new(Statements::new(&node.clock, &jobs));
        let planner = Arc::new(ScriptPlanner::new(&node, &workers));
        let scripts = Arc::new(Scripts {
            batch: BatchQueries::new(node.connectors.clone(), &statements),
            statements,
            runner,
            rescaler: Rescaler::new(&node.clock, &workers, &jobs),
            planner,
            admin,
            jobs,
            node,
        });
        Ok(Self { coordinator, scripts, leads: CancellationToken::new() })
    }

    /// Goes on with the scripts that were submitted to the last master and had not ended with it.
    pub fn take_up_submitted(&self) {
        let take_up = script::resume::take_up(Arc::clone(&self.scripts));
        tokio::spawn(self.leads.clone().run_until_cancelled_owned(take_up));
    }

    /// Lists all jobs with their tasks, newest first.
    pub fn jobs(&self) -> Vec<rainstorm_proto::client::Job> {
        self.coordinator.jobs.list_with_tasks()
    }

    /// Lists all nodes, with what people have asked of each.
    pub fn members(&self) -> Vec<MemberStatus> {
        self.coordinator.admin.members()
    }

    /// Returns when all jobs have ended, one way or another.
    pub async fn jobs_ended(&self) {
        self.coordinator.jobs.all_ended().await;
    }

    /// Leaves the tasks of submitted scripts running for the next master, and stops all other jobs.
    pub fn resign(&self) {
        self.leads.cancel();
        self.coordinator.jobs.resign();
    }

    /// Stops all jobs and returns when they have stopped. Submitted scripts go on with the next master.
    pub async fn cancel_jobs(&self) {
        self.leads.cancel();
        self.coordinator.jobs.suspend_all().await;
    }
}
