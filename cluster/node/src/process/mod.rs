//! A node: one process of a cluster, with its directory, its listener and what it does.
//!
//! Embedded clusters, those of `rainstorm local` and those of several machines are made of the same
//! nodes with other roles. One that joins nobody leads, and keeps the cluster's files.

mod files;
mod formats;
mod leading;
mod logging;
mod meeting;
mod original;
mod server;
mod working;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use rainstorm_base::data_directory::{DataDirectory, Identity, IdentityError};
use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_engine::Error;
use rainstorm_membership::{Contact, Gossip, MembershipRef, find_cluster};
use rainstorm_net::dial::Caller;
use rainstorm_net::key::ClusterKey;
use rainstorm_net::route::Route;
use rainstorm_sdfs as fs;
use rainstorm_sdfs::{Chunks, Sdfs};
use rainstorm_sql::Master;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

pub use self::files::found_cluster;
use self::files::{open_files, read_log, resign, retire, store};
use self::leading::Leading;
pub use self::logging::LogConfig;
use self::logging::Logging;
use self::meeting::meet;
use self::server::{Listeners, serve};
use self::working::Working;
use crate::context::{self, Context};
use crate::monitor::Monitor;

/// How long other nodes may take to get chunks from one that is to end.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(20);

/// What a node is started with.
#[derive(Debug, Clone)]
pub struct Config {
    /// Directory of its data. One process at a time.
    pub data: PathBuf,
    /// What it is called, unique in the cluster; default: where it listens.
    pub name: Option<String>,
    /// Where it listens; port 0 takes any free one.
    pub listen: SocketAddr,
    /// Where it serves metrics and health as well, without the cluster's key.
    pub metrics_listen: Option<SocketAddr>,
    /// `HOST:PORT` where others find it, if that is not where it listens.
    pub advertise: Option<String>,
    /// What it shares a fate with, such as a rack.
    pub zone: Option<String>,
    /// Its share of the chunks in comparison with others; default 1. With 0 it owns none.
    pub weight: u8,
    /// The cluster's key. Without one only this machine is to reach the node.
    pub key: Option<ClusterKey>,
    /// Whether it is one of the masters, which keep the cluster's files and of which one leads.
    pub master: bool,
    /// Whether submitted scripts go on here that had not ended with the last master.
    pub takes_up: bool,
    /// `HOST:PORT` of nodes of the cluster, of which one has to answer. A master without any goes on with the
    /// cluster of its directory, or begins one.
    pub join: Vec<String>,
    /// Tasks of a stage that it runs at a time, at least 1; without it none.
    pub slots: Option<usize>,
    /// Whether a query may read the standard input of this process.
    pub standard_input: bool,
    /// What it logs beside its own lines, and how much it keeps.
    pub logs: LogConfig,
    /// The clocks that it goes by: those of the machine, but in tests.
    pub clock: ClockRef,
}

impl Config {
    /// Makes the configuration of a master that leads a cluster of its own, which only this machine reaches,
    /// and that runs no tasks.
    #[must_use]
    pub fn new(data: PathBuf, listen: SocketAddr) -> Self {
        Self {
            data,
            name: None,
            listen,
            metrics_listen: None,
            advertise: None,
            zone: None,
            weight: 1,
            key: None,
            master: true,
            takes_up: false,
            join: Vec::new(),
            slots: None,
            standard_input: false,
            logs: LogConfig::default(),
            clock: Arc::new(SystemClock),
        }
    }
}

/// What can keep a node from starting. Nothing has been started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is in use, damaged or cannot be read.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The files cannot be opened.
    #[error(transparent)]
    Files(#[from] fs::FsError),
    /// A master's log is damaged or gone, and no other master is known that could have it.
    #[error(
        "this master has lost its log: name another master with --join, or see `rainstorm masters restore`"
    )]
    LogLost(#[source] fs::FsError),
    /// The directory of a master is not where it was written. Somebody has to say whether it is the
    /// newest.
    #[error(
        "data directory {0} is a copy, and a master must not forget what it has promised. If it was moved here as it \
         was last used, remove {0}/original. If it is older, or the original is still used, empty it and --join"
    )]
    Copied(String),
    /// The cluster does not take the node in: it is of another cluster or version, or another node
    /// has its name. Something has to be changed.
    #[error("the node at {peer} refuses this one: {reason}")]
    Refused {
        /// `HOST:PORT`.
        peer: String,
        /// What it said.
        reason: String,
    },
    /// Anything else: the address is in use, or a file has a newer format.
    #[error(transparent)]
    Other(#[from] Error),
}

/// A node that runs in this process.
pub struct Node {
    context: Context,
    leading: Option<Leading>,
    worker: Option<Working>,
    gossip: Arc<Gossip>,
    gossiping: JoinHandle<()>,
    stop: CancellationToken,
    serving: JoinHandle<()>,
    /// Contacts the seeds that are not members.
    meeting: Option<AbortOnDropHandle<()>>,
    files: Option<Sdfs>,
    chunks: Chunks,
    /// Keeps the chunks on its disk in order, if it is none.
    _tidying: Option<AbortOnDropHandle<()>>,
    log: Logging,
    data: DataDirectory,
}

impl Node {
    /// Opens the data directory and begins to serve. The node has been taken in by its cluster when this
    /// returns, however long that takes.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(config: Config) -> Result<Self, StartError> {
        formats::check(&config.data)?;
        let mut data = DataDirectory::open(&config.data)?;
        let clock = Arc::clone(&config.clock);
        let stored = config.master.then(|| read_log(&mut data, &config)).transpose()?;
        // A master goes on with the cluster of its directory, whoever else is there yet.
        let belongs = config.master && data.identity().cluster_id.is_some();
        let (listeners, socket) = Listeners::bind(&config).await?;
        let address = listeners.address(&config)?;
        let name = config.name.clone().unwrap_or_else(|| context::default_name(&address));
        let mut log = Logging::begin(&data, (&name, &address), &config.logs)?;
        let identity = data.identity();
        let caller = Caller::new(&name, identity.cluster_id, config.key.clone());
        let known = identity.cluster_id.filter(|_| belongs);
        let look = Box::pin(contact(known, &address, &config, (identity, &caller, &clock)));
        let Contact { cluster_id, master: first } = listeners.while_joining(look).await?;
        caller.join(cluster_id);
        let own = context::member(&name, &address, identity, &config);
        let gossip = Arc::new(Gossip::new(own, cluster_id, socket, caller.clone(), clock.clone()));
        let members = Arc::clone(&gossip) as MembershipRef;
        let known = Arc::clone(&members);
        let leader = Route::to_leader(move || known.leader(), caller.clone(), &first);
        let leader = leader.map_err(|error| Error::Invalid(format!("address {first}: {error}")))?;
        let masters = fs::Masters { members: members.clone(), caller: caller.clone() };
        let files = fs::Config { masters: Some(masters), ..fs::Config::of(&data, clock.clone()) };
        let (files, chunks, tidying) = open_files(stored, files, &leader).await?;
        let context = Context {
            name,
            identity: data.identity(),
            records: files.clone(),
            files: store(files.as_ref(), &leader, &chunks),
            caller,
            address,
            members,
            leader,
            clock,
            standard_input: config.standard_input,
        };
        let leading = leading(files.as_ref(), &context, &gossip, config.takes_up).await?;
        let worker = config.slots.map(|slots| Working::new(&context, slots)).transpose()?;
        let stop = CancellationToken::new();
        log.keep(&context);
        let parts = Monitor {
            node: context.clone(),
            gossip: Arc::clone(&gossip),
            chunks: chunks.clone(),
            files: files.clone(),
            current: leading.as_ref().map(Leading::current),
            worker: worker.as_ref().map(Working::worker),
        };
        let serving = serve(parts, &log, listeners, stop.clone())?;
        let node = Self {
            context,
            leading,
            worker,
            gossiping: tokio::spawn(Arc::clone(&gossip).run()),
            gossip,
            stop,
            serving,
            meeting: None,
            files,
            chunks,
            _tidying: tidying,
            log,
            data,
        };
        let node = node.published()?;
        let node =
            if belongs { node } else { node.joined(cluster_id, &first, &config.join).await? };
        Ok(node.meeting_seeds(config.join))
    }

    /// Says in its directory where it is, if it is a master: commands that are given that find the cluster.
    fn published(mut self) -> Result<Self, StartError> {
        if self.leading.is_some() {
            self.data.publish_address(&self.context.address)?;
        }
        Ok(self)
    }

    /// Becomes a member through the node at `first`, or else through a seed.
    async fn joined(
        mut self,
        cluster_id: Uuid,
        first: &str,
        seeds: &[String],
    ) -> Result<Self, StartError> {
        if let Err(reason) = self.gossip.join(first, seeds).await {
            self.stop().await;
            return Err(StartError::Refused { peer: first.to_owned(), reason });
        }
        self.data.join_cluster(cluster_id)?;
        Ok(self)
    }

    /// Contacts the seeds from now on. A master also has its former ids removed from the voters.
    fn meeting_seeds(mut self, named: Vec<String>) -> Self {
        let contacts = self.files.is_some().then(|| self.data.contacts());
        let meet = meet(Arc::clone(&self.gossip), self.context.clone(), named, contacts);
        let retire = self.files.clone().map(|files| {
            let config = fs::Config::of(&self.data, Arc::clone(&self.context.clock));
            retire(fs::StoredLog::former_nodes(&config), files, self.context.clone())
        });
        let both = async {
            tokio::join!(meet, OptionFuture::from(retire));
        };
        self.meeting = Some(AbortOnDropHandle::new(tokio::spawn(both)));
        self
    }

    /// Returns where it listens, as `HOST:PORT`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.context.address
    }

    /// Returns what it is called.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.context.name
    }

    /// Returns the master that runs in it, while it leads.
    #[must_use]
    pub fn master(&self) -> Option<Arc<Master>> {
        self.leading.as_ref().and_then(|leading| leading.current().borrow().clone())
    }

    /// Returns once the node has no place in the cluster any more, and why.
    pub async fn refused(&self) -> StartError {
        let reason = self.gossip.refused().await;
        StartError::Refused { peer: self.context.address.clone(), reason }
    }

    /// Returns once the node has been decommissioned: it has no chunks, no tasks and no vote, and is to be stopped.
    pub async fn decommissioned(&self) {
        self.chunks.dismissed().await;
        self.drain().await;
        if let Some(files) = &self.files {
            resign(files, &self.context).await;
        }
        tracing::warn!("this node has been decommissioned, and ends");
    }

    /// Has the tasks that it runs for others move to other workers, each job at a checkpoint taken for it.
    /// Returns once that is done or has taken too long.
    pub async fn drain(&self) {
        if let Some(worker) = &self.worker {
            worker.drain().await;
        }
    }

    /// Has other nodes keep what only this one has of the cluster's files, unless that takes too long.
    pub async fn hand_over_files(&self) {
        let handed_over = self.chunks.hand_over();
        if let Ok(chunks) = tokio::time::timeout(HAND_OVER_TIMEOUT, handed_over).await {
            tracing::info!(chunks, "other nodes have what this one had of files");
        } else {
            tracing::warn!("other nodes may lack what this one has of files");
        }
    }

    /// Stops all jobs that it leads, leaves the cluster, stops its tasks, and gives the data directory
    /// free.
    pub async fn stop(self) {
        drop(self.meeting);
        if let Some(leading) = self.leading {
            leading.stop(&self.context).await;
        }
        self.chunks.close();
        self.gossip.leave();
        if let Some(worker) = self.worker {
            worker.shut_down().await;
        }
        self.log.end(&self.context).await;
        self.gossiping.abort();
        self.stop.cancel();
        // Streams of others that do not end by themselves are cut.
        self.serving.abort();
        let _ = self.serving.await;
        if let Some(files) = self.files {
            files.replica().stop().await;
        }
        drop(self.data);
    }
}

/// Begins with what a node with these files does as a master.
async fn leading(
    files: Option<&Sdfs>,
    context: &Context,
    gossip: &Arc<Gossip>,
    takes_up: bool,
) -> Result<Option<Leading>, Error> {
    let Some(files) = files.cloned() else { return Ok(None) };
    Leading::begin(files, context.clone(), Arc::clone(gossip), takes_up).await.map(Some)
}

/// Returns the cluster that a node is known to belong to, or the one that it is to join.
async fn contact(
    known: Option<Uuid>,
    address: &str,
    config: &Config,
    (identity, caller, clock): (Identity, &Caller, &ClockRef),
) -> Result<Contact, StartError> {
    match known {
        Some(cluster_id) => Ok(Contact { cluster_id, master: address.into() }),
        None => find_cluster(&config.join, identity.cluster_id, caller, clock)
            .await
            .map_err(|(peer, reason)| StartError::Refused { peer, reason }),
    }
}
