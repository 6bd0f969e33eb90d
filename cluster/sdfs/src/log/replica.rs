//! The handle through which the rest of SDFS uses the Raft thread.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::JoinHandle;

use futures::future::BoxFuture;
use rainstorm_base::sync::lock;
use rainstorm_base::time::ClockRef;
use rainstorm_macros::boxed;
use rainstorm_raft::{Index, Message, Term};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};
use uuid::Uuid;

use super::driver::Driver;
use super::image::Image;
use super::stored::StoredLog;
use crate::chunks::references::{Pins, References};
use crate::error::{FsError, Result};
use crate::metadata::command::Request;
use crate::metadata::table::Table;

/// The capacity of the thread's input queue.
const QUEUE: usize = 1024;

/// The transport to the other Raft nodes. Its methods never block.
pub(crate) trait Peers: Debug + Send + Sync {
    /// Sends a message, which may get lost.
    fn send(&self, to: Uuid, message: Message);

    /// Fetches a snapshot from a node.
    fn fetch(&self, from: Uuid) -> BoxFuture<'static, Result<Image>>;
}

/// The transport of a standalone master.
#[derive(Debug)]
pub(crate) struct Alone;

impl Peers for Alone {
    fn send(&self, _to: Uuid, _message: Message) {}

    fn fetch(&self, _from: Uuid) -> BoxFuture<'static, Result<Image>> {
        Box::pin(std::future::ready(Err(FsError::NotLeading)))
    }
}

/// The Raft leader and configuration, as one master sees them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lead {
    /// The leader, if one is known.
    pub leader: Option<Uuid>,
    /// The current term, if this node is the leader.
    pub own_term: Option<u64>,
    /// The masters that vote.
    pub voters: BTreeSet<Uuid>,
    /// The masters that receive the log but do not vote.
    pub learners: BTreeSet<Uuid>,
}

impl Lead {
    /// Returns whether this node is the leader and the only master.
    pub fn is_alone(&self) -> bool {
        self.own_term.is_some() && self.voters.len() == 1 && self.learners.is_empty()
    }
}

/// The replication progress of the Raft log.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    pub term: Term,
    pub last: Index,
    /// The match index of each follower. Only a leader knows them.
    pub(crate) reached: Vec<(Uuid, Index)>,
}

/// A request, with the pins that protect its chunks until it is applied.
pub(super) struct Change {
    pub(super) request: Request,
    pub(super) pins: Vec<Pins>,
    pub(super) reply: Reply,
}

/// An input to the Raft thread.
pub(super) enum Input {
    /// Requests that share a write to the disk.
    Changes(Vec<Change>),
    /// Answered once all entries that were committed at the time of the request are applied.
    Read {
        reply: Reply,
    },
    Message(Uuid, Message),
    /// The result of [`Peers::fetch`].
    Fetched(Result<Box<Image>>),
    Image(oneshot::Sender<Image>),
    Progress(oneshot::Sender<Progress>),
    /// Carries the masters that are present.
    ReconcileVoters(BTreeSet<Uuid>),
    Add {
        node: Uuid,
        present: BTreeSet<Uuid>,
        reply: Reply,
    },
    Remove {
        node: Uuid,
        reply: Reply,
    },
    HandOver,
    Fail(FsError),
    Stop,
}

pub(super) type Reply = oneshot::Sender<Result<()>>;

/// The arguments for starting a replica.
pub(crate) struct Config {
    pub(crate) stored: StoredLog,
    pub(crate) node: Uuid,
    pub(crate) clock: ClockRef,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) lead: watch::Sender<Lead>,
}

/// A handle to the Raft thread of a master.
#[derive(Debug)]
pub struct Replica {
    input: mpsc::Sender<Input>,
    /// The thread until it is closed, and a place in the queue that is reserved for stopping it.
    thread: Mutex<Option<(JoinHandle<()>, mpsc::OwnedPermit<Input>)>>,
    lead: watch::Receiver<Lead>,
    failure: Arc<OnceLock<FsError>>,
}

impl Replica {
    /// Starts the Raft thread from a stored log. `runtime` runs the futures of [`Peers`].
    ///
    /// # Errors
    /// `Failed` if the log cannot be written, `Io`.
    pub(crate) fn open(
        config: Config,
        references: Arc<References>,
        runtime: Handle,
    ) -> Result<(Self, Arc<Table>)> {
        let (input, queue) = mpsc::channel(QUEUE);
        let stop = input.clone().try_reserve_owned().expect("the queue is empty");
        let lead = config.lead.subscribe();
        let driver = Driver::open(config, references, runtime, input.downgrade())?;
        let (table, failure) = (Arc::clone(driver.table()), driver.failure());
        let thread = std::thread::Builder::new()
            .name("sdfs-log".into())
            .spawn(move || driver.run(queue))
            .map_err(FsError::io("start the log's thread"))?;
        Ok((Self { input, thread: Mutex::new(Some((thread, stop))), lead, failure }, table))
    }

    /// Submits a request, and returns once it is committed and applied. `pins` protect its chunks
    /// until then.
    ///
    /// # Errors
    /// `NotFound`, `AlreadyExists` or `Precondition` from the request; `NotLeading` or `Unsettled`
    /// if this node is not or no longer the leader; `Io` or `Failed` if the log cannot be written.
    pub(crate) async fn submit(&self, request: Request, pins: Vec<Pins>) -> Result<()> {
        self.ask(|reply| Input::Changes(vec![Change { request, pins, reply }])).await?
    }

    /// Submits requests without chunks together, and returns the outcome of each.
    pub(crate) async fn submit_all(&self, requests: Vec<Request>) -> Vec<Result<()>> {
        let with_reply = |request| {
            let (reply, replied) = oneshot::channel();
            (Change { request, pins: Vec::new(), reply }, replied)
        };
        let (changes, replies): (Vec<_>, Vec<_>) = requests.into_iter().map(with_reply).unzip();
        // If the thread has ended, the changes are dropped, which closes their replies.
        let _ = self.input.send(Input::Changes(changes)).await;
        let outcomes = futures::future::join_all(replies).await;
        outcomes.into_iter().map(|outcome| outcome.unwrap_or(Err(FsError::Unsettled))).collect()
    }

    /// Waits until all entries committed so far are applied here, which makes a read linearizable.
    ///
    /// # Errors
    /// `NotLeading` if there is no leader, `Failed`.
    pub(crate) async fn catch_up(&self) -> Result<()> {
        if self.lead.borrow().is_alone() {
            return Ok(());
        }
        self.ask(|reply| Input::Read { reply }).await?
    }

    /// Returns a watch of the Raft leader and configuration.
    pub(crate) fn lead(&self) -> watch::Receiver<Lead> {
        self.lead.clone()
    }

    /// Returns the error, if any, after which the log rejects writes until the node restarts.
    pub fn failure(&self) -> Option<&FsError> {
        self.failure.get()
    }

    /// Handles a message from another node.
    pub(crate) async fn handle_message(&self, from: Uuid, message: Message) {
        // Messages may get lost.
        let _ = self.input.send(Input::Message(from, message)).await;
    }

    /// Stops taking part in the log, because this release cannot read what the leader sends.
    pub(crate) async fn fail(&self, error: FsError) {
        // This fails only if the thread has ended.
        let _ = self.input.send(Input::Fail(error)).await;
    }

    /// Returns this node's complete state, for a snapshot.
    pub(crate) async fn image(&self) -> Result<Image> {
        self.ask(Input::Image).await
    }

    #[boxed]
    pub async fn progress(&self) -> Result<Progress> {
        self.ask(Input::Progress).await
    }

    /// On the leader, takes one step towards making the `present` masters the voters.
    #[boxed]
    pub async fn reconcile_voters(&self, present: BTreeSet<Uuid>) {
        // A later call retries.
        let _ = self.input.send(Input::ReconcileVoters(present)).await;
    }

    /// Promotes a learner. If there would be too many voters, it replaces one that is not
    /// `present`.
    ///
    /// # Errors
    /// `Invalid` if no voter can be replaced. Other errors may be transient.
    pub(crate) async fn add(&self, node: Uuid, present: BTreeSet<Uuid>) -> Result<()> {
        self.ask(|reply| Input::Add { node, present, reply }).await?
    }

    /// Removes a master from the Raft configuration. If it is still present, it returns as a
    /// learner.
    ///
    /// # Errors
    /// `NotLeading`, or `Invalid` if it cannot be removed now.
    pub(crate) async fn remove(&self, node: Uuid) -> Result<()> {
        self.ask(|reply| Input::Remove { node, reply }).await?
    }

    /// Transfers leadership to another voter, if there is one.
    #[boxed]
    pub async fn hand_over(&self) {
        // Callers observe the result through `lead`.
        let _ = self.input.send(Input::HandOver).await;
    }

    /// Stops the Raft thread, and waits for a snapshot that is being written.
    #[boxed]
    pub async fn stop(&self) {
        if self.input.send(Input::Stop).await.is_ok() {
            self.input.closed().await;
        }
    }

    /// Stops the Raft thread and blocks until it has ended, so that nothing writes to the directory
    /// afterwards.
    pub(crate) fn close(&self) {
        if let Some((thread, stop)) = lock(&self.thread).take() {
            stop.send(Input::Stop);
            let _ = thread.join();
        }
    }

    async fn ask<T>(&self, input: impl FnOnce(oneshot::Sender<T>) -> Input) -> Result<T> {
        // The node is stopping, and another master may answer a retry.
        let gone = || FsError::Unsettled;
        let (reply, replied) = oneshot::channel();
        self.input.send(input(reply)).await.map_err(|_| gone())?;
        replied.await.map_err(|_| gone())
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.close();
    }
}
