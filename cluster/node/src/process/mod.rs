//! Starts, connects and stops the parts of a node.
//!
//! Embedded clusters, `rainstorm local` and clusters of several machines all consist of the same
//! nodes, with different roles. A master without seeds founds a cluster and becomes its leader.

mod admission;
mod bootstrap;
mod connectors;
mod copy_detection;
mod formats;
mod logging;
mod master_role;
mod seeds;
mod server;
mod storage;
mod worker_role;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use rainstorm_base::data_directory::{DataDirectory, Identity};
use rainstorm_base::time::ClockRef;
use rainstorm_core::Error;
use rainstorm_core::memory::buffer_bytes;
use rainstorm_http::{HttpConfig, HttpServer};
use rainstorm_macros::boxed;
use rainstorm_membership::{Contact, Gossip, GossipThread, Member, MembershipRef, find_cluster};
use rainstorm_net::dial::Caller;
use rainstorm_net::route::Route;
use rainstorm_pgwire::PostgresServer;
use rainstorm_sdfs as fs;
use rainstorm_sdfs::{Chunks, Sdfs};
use rainstorm_sql_service::Master;
use rainstorm_sql_service::service::leader::Leaders;
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

pub use self::bootstrap::bootstrap;
use self::logging::Logging;
use self::master_role::MasterRole;
use self::seeds::contact_seeds;
use self::server::{Listeners, bind_public, console_url, serve};
pub use self::storage::found_cluster;
use self::storage::{leave_raft_group, open_files, open_raft_log, remove_former_ids, store};
use self::worker_role::WorkerRole;
use crate::config::{ClientAccess, Config};
use crate::context::{self, Context};
use crate::error::StartError;
use crate::monitor::{self, Monitor};
use crate::registration::register_connectors;

/// How long a stopping node waits for other nodes to copy its chunks.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(20);

/// A node that runs in this process.
pub struct Node {
    context: Context,
    master_role: Option<MasterRole>,
    worker: Option<WorkerRole>,
    gossip: Arc<Gossip>,
    gossiping: JoinHandle<()>,
    _gossip_thread: GossipThread,
    stop: CancellationToken,
    serving: JoinHandle<()>,
    public: PublicServers,
    /// Contacts the seeds that are not members.
    seed_task: Option<AbortOnDropHandle<()>>,
    files: Option<Sdfs>,
    chunks: Chunks,
    /// Repairs and collects the chunks on this disk. On a master, `files` does that.
    _repair_task: Option<AbortOnDropHandle<()>>,
    log: Logging,
    data: DataDirectory,
}

/// The servers for clients without the cluster key.
#[derive(Default)]
struct PublicServers {
    postgres: Option<PostgresServer>,
    http: Option<HttpServer>,
    console_url: Option<String>,
}

impl Node {
    /// Opens the data directory and starts serving. Returns once the cluster has admitted the node,
    /// however long that takes.
    ///
    /// # Errors
    /// See [`StartError`].
    #[boxed]
    pub async fn start(config: Config) -> Result<Self, StartError> {
        Self::start_with(config, ClientAccess::default()).await
    }

    /// Starts a node as [`start`](Self::start) does, with other access for clients.
    ///
    /// # Errors
    /// See [`StartError`].
    #[boxed]
    pub async fn start_with(config: Config, access: ClientAccess) -> Result<Self, StartError> {
        let dialect = access.dialects().of_postgres_port();
        let postgres = bind_public(access.postgres, &access).await?;
        let http = bind_public(access.http, &access).await?;
        let console_url = http.as_ref().and_then(|listener| console_url(listener, &access));
        let start = Self::start_roles(config, &access, console_url.clone());
        let (mut node, parts) = Box::pin(start).await?;
        let ClientAccess { local, tls, mut allowed_hosts, allowed_origins, .. } = access;
        let Context { leader, clock, files, members, address, .. } = node.context.clone();
        allowed_hosts.extend(address.rsplit_once(':').map(|(host, _)| host.to_owned()));
        let config = HttpConfig {
            tls: tls.clone(),
            local,
            allowed_hosts,
            monitoring: monitor::http::routes(parts).into_axum_router(),
            leader: leader.clone(),
            members,
            files: Arc::clone(&files),
            clock: Arc::clone(&clock),
        };
        let own = node.master_role.as_ref().map(MasterRole::current);
        let replicas = own.as_ref().and_then(|_| node.context.replicas());
        let http = http.map(|listener| {
            HttpServer::start_with_replicas(listener, config, allowed_origins, replicas.clone())
        });
        let leaders =
            Leaders::new(leader, Arc::clone(&clock)).beside(own, files).with_replicas(replicas);
        let postgres = postgres.map(|listener| {
            PostgresServer::start_for(leaders, dialect, listener, local, tls, clock)
        });
        match postgres.transpose().and_then(|postgres| Ok((postgres, http.transpose()?))) {
            Ok((postgres, http)) => node.public = PublicServers { postgres, http, console_url },
            Err(error) => {
                node.stop().await;
                return Err(error.into());
            }
        }
        Ok(node)
    }

    async fn start_roles(
        config: Config,
        access: &ClientAccess,
        console_url: Option<String>,
    ) -> Result<(Self, Monitor), StartError> {
        register_connectors();
        formats::check(&config.data)?;
        let mut data = storage::open_directory(&config).await?;
        let stored = config.master.then(|| open_raft_log(&mut data, &config)).transpose()?;
        // A master resumes the cluster of its data directory without waiting for other nodes.
        let belongs = config.master && data.identity().cluster_id.is_some();
        let (listeners, socket) = Listeners::bind(&config, access).await?;
        let address = listeners.address(&config)?;
        let name = config.name.clone().unwrap_or_else(|| context::default_name(&address));
        let mut log = Logging::start(&data, (&name, &address), &config.logs)?;
        let (identity, clock) = (data.identity(), Arc::clone(&config.clock));
        let caller = Caller::new(&name, identity.cluster_id, config.key.clone());
        let (known, seeds) = (identity.cluster_id.filter(|_| belongs), &config.join);
        let search = Box::pin(contact(known, &address, &config, (identity, &caller, &clock)));
        let Contact { cluster_id, master: first } = listeners.while_joining(search).await?;
        caller.join(cluster_id);
        let own = context::member(&name, &address, identity, &config);
        let (gossip_thread, gossip) = new_gossip(own, cluster_id, socket, &caller, &clock, access)?;
        let members = Arc::clone(&gossip) as MembershipRef;
        let leader = route_to_leader(Arc::clone(&members), &caller, &first)?;
        let files = files_config(&data, &members, &caller, &clock);
        let (files, chunks, repair_task) = open_files(stored, files, &leader).await?;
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
            limits: access.limits,
            dialects: access.dialects(),
        };
        let master_role =
            start_master_role(files.as_ref(), &context, &gossip, config.takes_up).await?;
        let worker = config.slots.map(|slots| WorkerRole::new(&context, slots)).transpose()?;
        log.start_archiving(&context);
        let parts = monitor(&context, &gossip, &chunks, (master_role.as_ref(), worker.as_ref()));
        let stop = CancellationToken::new();
        let serving = serve(parts.clone(), worker.as_ref(), &log, listeners, console_url, &stop)?;
        let node = Self {
            context,
            master_role,
            worker,
            gossiping: gossip_thread.run(&gossip),
            _gossip_thread: gossip_thread,
            gossip,
            stop,
            serving,
            public: PublicServers::default(),
            seed_task: None,
            files,
            chunks,
            _repair_task: repair_task,
            log,
            data,
        };
        let node = node.published()?;
        let node = if belongs { node } else { node.joined(cluster_id, &first, seeds).await? };
        Ok((node.contacting_seeds(config.join), parts))
    }

    /// Records a master's address in its data directory, where commands with `--data` find it.
    fn published(mut self) -> Result<Self, StartError> {
        if self.master_role.is_some() {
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

    /// Starts contacting the seeds. A master also has its former ids removed from the Raft group.
    fn contacting_seeds(mut self, named: Vec<String>) -> Self {
        let contacts = self.files.is_some().then(|| self.data.contacts());
        let contact_seeds =
            contact_seeds(Arc::clone(&self.gossip), self.context.clone(), named, contacts);
        let remove_former_ids = self.files.clone().map(|files| {
            let config = fs::Config::of(&self.data, Arc::clone(&self.context.clock));
            remove_former_ids(fs::StoredLog::former_nodes(&config), files, self.context.clone())
        });
        let both = async {
            tokio::join!(contact_seeds, OptionFuture::from(remove_former_ids));
        };
        self.seed_task = Some(AbortOnDropHandle::new(rainstorm_base::spawn(both)));
        self
    }

    /// Returns the node's address, as `HOST:PORT`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.context.address
    }

    /// Returns the address at which the node serves the PostgreSQL protocol, if it does.
    #[must_use]
    pub fn postgres_address(&self) -> Option<SocketAddr> {
        self.public.postgres.as_ref().map(PostgresServer::address)
    }

    /// Returns the address at which the node serves HTTP to users, if it does.
    #[must_use]
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.public.http.as_ref().map(HttpServer::address)
    }

    /// Returns the URL of the web console, if the node serves it.
    #[must_use]
    pub fn console_url(&self) -> Option<&str> {
        self.public.console_url.as_deref()
    }

    /// Returns the node's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.context.name
    }

    /// Returns the master, while this node is the leader.
    #[must_use]
    pub fn master(&self) -> Option<Arc<Master>> {
        self.master_role.as_ref().and_then(|master_role| master_role.current().borrow().clone())
    }

    /// Waits until the cluster rejects this node, and returns the reason.
    pub async fn refused(&self) -> StartError {
        let reason = self.gossip.refused().await;
        StartError::Refused { peer: self.context.address.clone(), reason }
    }

    /// Waits until the node has been decommissioned. It then has no chunks, tasks or vote, and
    /// should be stopped.
    pub async fn decommissioned(&self) {
        self.chunks.dismissed().await;
        self.drain().await;
        if let Some(files) = &self.files {
            leave_raft_group(files, &self.context).await;
        }
        tracing::warn!("this node has been decommissioned and is shutting down");
    }

    /// Moves this node's tasks to other workers, each job at a checkpoint taken for the move.
    /// Returns when that is done or has timed out.
    #[boxed]
    pub async fn drain(&self) {
        if let Some(worker) = &self.worker {
            worker.drain().await;
        }
    }

    /// Copies the chunks that only this node has to other nodes, within a time limit.
    #[boxed]
    pub async fn hand_over_files(&self) {
        let handed_over = self.chunks.hand_over();
        if let Ok(chunks) = tokio::time::timeout(HAND_OVER_TIMEOUT, handed_over).await {
            tracing::info!(chunks, "handed this node's chunks over to other nodes");
        } else {
            tracing::warn!("timed out handing over chunks; some may exist only on this node");
        }
    }

    /// Stops the jobs that this node leads, leaves the cluster, stops its tasks and releases the
    /// data directory.
    #[boxed]
    pub async fn stop(self) {
        drop((self.seed_task, self.public));
        if let Some(master_role) = self.master_role {
            master_role.stop(&self.context).await;
        }
        self.chunks.close();
        self.gossip.leave();
        if let Some(worker) = self.worker {
            worker.shut_down().await;
        }
        self.log.stop(&self.context).await;
        self.gossiping.abort();
        let _ = self.gossiping.await;
        self.stop.cancel();
        // This cuts the streams of other nodes that would not end by themselves.
        self.serving.abort();
        let _ = self.serving.await;
        if let Some(files) = self.files {
            files.replica().stop().await;
        }
        drop(self.data);
    }
}

/// Starts the thread for gossip, and creates the membership that will run on it.
fn new_gossip(
    own: Member,
    cluster_id: Uuid,
    socket: UdpSocket,
    caller: &Caller,
    clock: &ClockRef,
    access: &ClientAccess,
) -> Result<(GossipThread, Arc<Gossip>), Error> {
    let (thread, socket) =
        GossipThread::start(socket).map_err(|error| Error::io("start the gossip thread", error))?;
    let gossip = Gossip::new(own, cluster_id, socket, caller.clone(), clock.clone());
    Ok((thread, Arc::new(gossip.in_pool(access.pool.clone()))))
}

fn files_config(
    data: &DataDirectory,
    members: &MembershipRef,
    caller: &Caller,
    clock: &ClockRef,
) -> fs::Config {
    let masters = fs::Masters { members: members.clone(), caller: caller.clone() };
    let mut config = fs::Config { masters: Some(masters), ..fs::Config::of(data, clock.clone()) };
    config.cache_bytes = buffer_bytes(config.cache_bytes);
    config
}

fn monitor(
    context: &Context,
    gossip: &Arc<Gossip>,
    chunks: &Chunks,
    (master, worker): (Option<&MasterRole>, Option<&WorkerRole>),
) -> Monitor {
    Monitor {
        node: context.clone(),
        gossip: Arc::clone(gossip),
        chunks: chunks.clone(),
        files: context.records.clone(),
        current: master.map(MasterRole::current),
        worker: worker.map(WorkerRole::worker),
        skews: master.map_or_default(MasterRole::skews),
    }
}

/// Returns a route that follows the leader, and leads to `first` until gossip names one.
fn route_to_leader(members: MembershipRef, caller: &Caller, first: &str) -> Result<Route, Error> {
    Route::to_leader(move || members.leader(), caller.clone(), first)
        .map_err(|error| Error::Invalid(format!("address {first}: {error}")))
}

/// Starts the master role if the node has file metadata.
async fn start_master_role(
    files: Option<&Sdfs>,
    context: &Context,
    gossip: &Arc<Gossip>,
    resumes_jobs: bool,
) -> Result<Option<MasterRole>, Error> {
    let Some(files) = files.cloned() else { return Ok(None) };
    MasterRole::start(files, context.clone(), Arc::clone(gossip), resumes_jobs).await.map(Some)
}

/// Returns the cluster that the node already belongs to, or finds the one to join through the
/// seeds.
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
