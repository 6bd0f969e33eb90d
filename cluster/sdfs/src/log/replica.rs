//! A node of the log, as the rest of the file store uses it.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;

use futures::future::BoxFuture;
use rainstorm_base::time::ClockRef;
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

/// What may wait for the thread.
const QUEUE: usize = 1024;

/// The way to the other nodes of the log. Nothing of it blocks.
pub(crate) trait Peers: Debug + Send + Sync {
    /// Sends a message, which may get lost.
    fn send(&self, to: Uuid, message: Message);

    /// Asks a node for all that it knows.
    fn fetch(&self, from: Uuid) -> BoxFuture<'static, Result<Image>>;
}

/// There are no others.
#[derive(Debug)]
pub(crate) struct Alone;

impl Peers for Alone {
    fn send(&self, _to: Uuid, _message: Message) {}

    fn fetch(&self, _from: Uuid) -> BoxFuture<'static, Result<Image>> {
        Box::pin(std::future::ready(Err(FsError::NotLeading)))
    }
}

/// Who leads and who decides, as far as a node knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lead {
    /// The node that leads.
    pub leader: Option<Uuid>,
    /// The term in which this node leads.
    pub own_term: Option<u64>,
    /// The nodes that decide,
    pub voters: BTreeSet<Uuid>,
    /// and those that only hear of it.
    pub learners: BTreeSet<Uuid>,
}

impl Lead {
    /// Tells whether nobody else has to agree, or to hear, of anything.
    pub fn is_alone(&self) -> bool {
        self.own_term.is_some() && self.voters.len() == 1 && self.learners.is_empty()
    }
}

/// Up to where the nodes have the log.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    pub term: Term,
    pub last: Index,
    /// Only a leader knows of others.
    pub(crate) reached: Vec<(Uuid, Index)>,
}

/// What is asked of the thread.
pub(super) enum Input {
    Change {
        request: Request,
        pins: Vec<Pins>,
        reply: Reply,
    },
    /// Answered when the table says all that was decided when it was asked.
    Read {
        reply: Reply,
    },
    Message(Uuid, Message),
    /// What [`Peers::fetch`] brought.
    Fetched(Result<Box<Image>>),
    Image(oneshot::Sender<Image>),
    Progress(oneshot::Sender<Progress>),
    /// All masters that are there.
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

/// Where a replica lives and who it is.
pub(crate) struct Config {
    pub(crate) stored: StoredLog,
    pub(crate) node: Uuid,
    pub(crate) clock: ClockRef,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) lead: watch::Sender<Lead>,
}

/// Hands requests to the thread.
#[derive(Debug)]
pub struct Replica {
    input: Option<mpsc::Sender<Input>>,
    thread: Option<JoinHandle<()>>,
    lead: watch::Receiver<Lead>,
    failure: Arc<OnceLock<FsError>>,
}

impl Replica {
    /// Goes on with what the disk knows. The runtime does what [`Peers`] take time for.
    ///
    /// # Errors
    /// `Failed` where the log cannot be written, `Io`.
    pub(crate) fn open(
        config: Config,
        references: Arc<References>,
        runtime: Handle,
    ) -> Result<(Self, Arc<Table>)> {
        let (input, queue) = mpsc::channel(QUEUE);
        let lead = config.lead.subscribe();
        let driver = Driver::open(config, references, runtime, input.downgrade())?;
        let (table, failure) = (Arc::clone(driver.table()), driver.failure());
        let thread = std::thread::Builder::new()
            .name("sdfs-log".into())
            .spawn(move || driver.run(queue))
            .map_err(FsError::io("start the log's thread"))?;
        Ok((Self { input: Some(input), thread: Some(thread), lead, failure }, table))
    }

    /// Has a request done and returns once that is durable. `pins` keep its chunks until then.
    ///
    /// # Errors
    /// `NotFound`, `AlreadyExists`, `Precondition`; `NotLeading` and `Unsettled` where another node decides;
    /// `Io` and `Failed` where the log cannot be written.
    pub(crate) async fn submit(&self, request: Request, pins: Vec<Pins>) -> Result<()> {
        self.ask(|reply| Input::Change { request, pins, reply }).await?
    }

    /// Returns once the table says all that has been decided until now.
    ///
    /// # Errors
    /// `NotLeading` where nobody knows, `Failed`.
    pub(crate) async fn catch_up(&self) -> Result<()> {
        if self.lead.borrow().is_alone() {
            return Ok(());
        }
        self.ask(|reply| Input::Read { reply }).await?
    }

    /// Returns who leads, now and after each change.
    pub(crate) fn lead(&self) -> watch::Receiver<Lead> {
        self.lead.clone()
    }

    /// Returns why the log takes no more writes until the node restarts, if that is so.
    pub fn failure(&self) -> Option<&FsError> {
        self.failure.get()
    }

    /// Takes what another node says.
    pub(crate) async fn handle_message(&self, from: Uuid, message: Message) {
        if let Some(input) = &self.input {
            // Messages may get lost.
            let _ = input.send(Input::Message(from, message)).await;
        }
    }

    /// Stops taking part in the log, because this release cannot read what the leader sends.
    pub(crate) async fn fail(&self, error: FsError) {
        if let Some(input) = &self.input {
            // The thread has ended otherwise.
            let _ = input.send(Input::Fail(error)).await;
        }
    }

    /// Returns all that this node knows.
    pub(crate) async fn image(&self) -> Result<Image> {
        self.ask(Input::Image).await
    }

    pub async fn progress(&self) -> Result<Progress> {
        self.ask(Input::Progress).await
    }

    /// Lets those decide that are there, if this node leads.
    pub async fn reconcile_voters(&self, present: BTreeSet<Uuid>) {
        if let Some(input) = &self.input {
            // There will be another time.
            let _ = input.send(Input::ReconcileVoters(present)).await;
        }
    }

    /// Has a learner vote, in the place of a voter that is not `present` where they would be too many.
    ///
    /// # Errors
    /// `Invalid` where there is no such voter; others may pass.
    pub(crate) async fn add(&self, node: Uuid, present: BTreeSet<Uuid>) -> Result<()> {
        self.ask(|reply| Input::Add { node, present, reply }).await?
    }

    /// Takes a node out of the log, which does not forget it.
    ///
    /// # Errors
    /// `NotLeading`; `Invalid` where that is not possible now.
    pub(crate) async fn remove(&self, node: Uuid) -> Result<()> {
        self.ask(|reply| Input::Remove { node, reply }).await?
    }

    /// Has another node lead, if there is one that can.
    pub async fn hand_over(&self) {
        if let Some(input) = &self.input {
            // Who leads is told by `lead`.
            let _ = input.send(Input::HandOver).await;
        }
    }

    /// Ends the node's part in the log, and waits for a snapshot that is being written.
    pub async fn stop(&self) {
        if let Some(input) = &self.input
            && input.send(Input::Stop).await.is_ok()
        {
            input.closed().await;
        }
    }

    async fn ask<T>(&self, input: impl FnOnce(oneshot::Sender<T>) -> Input) -> Result<T> {
        // The node is stopping, and another one may answer.
        let gone = || FsError::Unsettled;
        let queue = self.input.as_ref().ok_or_else(gone)?;
        let (reply, replied) = oneshot::channel();
        queue.send(input(reply)).await.map_err(|_| gone())?;
        replied.await.map_err(|_| gone())
    }
}

impl Drop for Replica {
    /// Waits for what was handed over, so that the directory is quiet afterwards.
    fn drop(&mut self) {
        self.input = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
impl Replica {
    pub async fn tend(&self, p: BTreeSet<Uuid>) {
        Self::reconcile_voters(self, p).await
    }
}
