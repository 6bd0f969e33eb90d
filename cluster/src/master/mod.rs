//! The master: plans scripts and runs their jobs on the workers.
//!
//! In the order in which a script meets them:
//!
//! - `client`: takes requests
//! - `sessions`: the shared catalog, settings and temporary objects
//! - `planning`: threads on which queries are planned
//! - `admission`: refuses scripts that could not run as they are meant to
//! - `script`, `alongside`, `events`: runs the steps of a script, and tells the client
//! - `submitted`, `attempts`, `adoption`: what goes on with the next master
//! - `show_jobs`, `analyze`: answers about jobs
//! - `job`, `jobs`, `past_jobs`: which jobs there are and how they are doing, and which there were
//! - `absence`: which workers a job has lost
//! - `admin_states`: which nodes people have drained, or have under maintenance
//! - `driver`, `lane`, `tables`: perform what a [`JobManager`](crate::job::JobManager) wants done
//! - `rescale`: gives running jobs another number of tasks
//! - `workers`, `service`: where workers are, and what they tell
//! - `convert`: to and from the wire

mod absence;
mod admin_states;
mod admission;
mod adoption;
mod alongside;
mod analyze;
mod attempts;
mod client;
mod convert;
mod driver;
mod events;
mod job;
mod job_names;
mod jobs;
mod lane;
mod past_jobs;
mod plan_script;
mod planning;
mod rescale;
mod run_record;
mod script;
mod service;
mod sessions;
mod show_jobs;
mod submitted;
mod tables;
#[cfg(test)]
mod testbed;
mod workers;

use std::sync::Arc;

use rainstorm_engine::Error;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_planner::Planner;
use rainstorm_proto::client::client_server::ClientServer;
use rainstorm_proto::master::master_server::MasterServer;
use rainstorm_proto::membership::MemberStatus;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use self::admin_states::AdminStates;
use self::client::ClientFacing;
use self::jobs::Jobs;
use self::planning::Planning;
use self::service::WorkerFacing;
use self::sessions::Sessions;
use self::workers::Workers;
use crate::exchange::MAX_MESSAGE_BYTES;
use crate::node::Context;

/// What the parts of a master have in common.
struct Shared {
    node: Context,
    connectors: ConnectorContext,
    planner: Planner,
    planning: Planning,
    sessions: Sessions,
    workers: Workers,
    jobs: Jobs,
    /// Held while the states that people have asked of nodes are written.
    keeping_admin_states: Mutex<()>,
}

/// The master of a cluster, as a part of a [`Node`](crate::node::Node).
pub struct Master {
    shared: Arc<Shared>,
    /// Cancelled when it leads no more, and is to take up no further script.
    leads: CancellationToken,
}

/// The master of a node, while that leads.
pub(crate) type Current = watch::Receiver<Option<Arc<Master>>>;

/// Returns what a node does for clients while it leads.
pub(crate) fn client_service(current: Current) -> ClientServer<ClientFacing> {
    ClientServer::new(ClientFacing(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns what a node does for workers while it leads.
pub(crate) fn worker_service(current: Current) -> MasterServer<WorkerFacing> {
    MasterServer::new(WorkerFacing(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Finds the master that leads, if it is here.
fn leading(current: &Current) -> Result<Arc<Shared>, Status> {
    let master = current.borrow().as_ref().map(|master| Arc::clone(&master.shared));
    master.ok_or_else(|| Status::unavailable("this master does not lead"))
}

impl Master {
    /// Reads the catalog and begins to watch the workers, in a term that no master before led in.
    ///
    /// # Errors
    /// Where the catalog cannot be read.
    pub(crate) async fn open(node: Context, term: u64) -> Result<Self, Error> {
        let planner = Planner::new(&node.clock);
        let sessions = Sessions::open(Arc::clone(&node.files), &planner).await?;
        let jobs = Jobs::after(past_jobs::list(&node.files).await?, term);
        let (members, clock) = (Arc::clone(&node.members), Arc::clone(&node.clock));
        let workers = Workers::new(members, node.caller.clone(), Arc::clone(&clock));
        if let Some(asked) = AdminStates::read(&node.files).await? {
            asked.apply(&workers, &*clock);
        }
        let shared = Shared {
            connectors: node.connectors()?,
            workers,
            node,
            planner,
            planning: Planning::start()?,
            sessions,
            jobs,
            keeping_admin_states: Mutex::default(),
        };
        Ok(Self { shared: Arc::new(shared), leads: CancellationToken::new() })
    }

    /// Goes on with the scripts that were submitted to the last master and had not ended with it.
    pub fn take_up_submitted(&self) {
        let take_up = submitted::take_up(Arc::clone(&self.shared));
        tokio::spawn(self.leads.clone().run_until_cancelled_owned(take_up));
    }

    /// Lists all jobs with their tasks, newest first.
    pub(crate) fn jobs(&self) -> Vec<rainstorm_proto::client::Job> {
        self.shared.jobs.list_with_tasks()
    }

    /// Lists all nodes, with what people have asked of each.
    pub(crate) fn members(&self) -> Vec<MemberStatus> {
        self.shared.members()
    }

    /// Returns when all jobs have ended, one way or another.
    pub async fn jobs_ended(&self) {
        self.shared.jobs.all_ended().await;
    }

    /// Leaves the tasks of submitted scripts running for the next master, and stops all other jobs.
    pub(crate) fn resign(&self) {
        self.leads.cancel();
        self.shared.jobs.resign();
    }

    /// Stops all jobs and returns when they have stopped. Submitted scripts go on with the next master.
    pub async fn cancel_jobs(&self) {
        self.leads.cancel();
        self.shared.jobs.suspend_all().await;
    }
}
