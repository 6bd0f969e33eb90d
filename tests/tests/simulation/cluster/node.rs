//! The main tasks of masters and workers. They connect the real parts as `rainstorm-node` does.

use std::io;
use std::sync::Arc;

use futures::stream;
use object_store::ObjectStore;
use rainstorm_base::environment::Protocol;
use rainstorm_base::time::ClockRef;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::Storage;
use rainstorm_jobs::codec;
use rainstorm_master::context::Context;
use rainstorm_membership::{Member, Membership as _};
use rainstorm_net::dial::Caller;
use rainstorm_net::link::Links;
use rainstorm_net::refusals::Refusals;
use rainstorm_net::route::Route;
use rainstorm_queries::QueryService;
use rainstorm_sql_service::{self as sql, Master};
use rainstorm_worker::{GrpcMaster, Worker, WorkerConfig};
use tokio::io::DuplexStream;
use tokio::sync::{oneshot, watch};
use tonic::transport::Server;
use tonic::transport::server::Router;

use super::membership::Members;
use crate::world::{Incoming, World};

/// What a node is started with.
pub(super) struct Node {
    pub(super) world: &'static World,
    pub(super) member: Member,
    pub(super) members: Arc<Members>,
    pub(super) files: Arc<dyn ObjectStore>,
}

/// Returns a route that follows the leader.
pub(super) fn route_to_leader(members: &Arc<Members>, caller: Caller) -> Route {
    let members = Arc::clone(members);
    Route::to_leader(move || members.leader(), caller, "nobody:1").expect("a valid address")
}

impl Node {
    /// Leads in `term` until it is `deposed`, and then refuses all calls.
    pub(super) async fn run_master(self, term: u64, deposed: oneshot::Receiver<()>) {
        let (publish, current) = watch::channel(None);
        let services = rainstorm_net::listen::tuned(Server::builder())
            .add_service(sql::client_service(current.clone()))
            .add_service(sql::session_service(current.clone()))
            .add_service(sql::statement_service(current.clone()))
            .add_service(sql::current_worker_service(current.clone()))
            .add_service(sql::alignment_service(current.clone()))
            .add_service(sql::timeline_service(current.clone()))
            .add_service(sql::user_service(current.clone()))
            .add_service(sql::replica_service(current));
        rainstorm_base::spawn(serve(services, self.listen(), drop));
        let context = self.context();
        let master = loop {
            match Box::pin(Master::open(context.clone(), term)).await {
                Ok(master) => break Arc::new(master),
                Err(error) => self.world.trace(self.member.id.as_str(), error),
            }
            self.world.pause(400..600).await;
        };
        master.resume_submitted();
        publish.send_replace(Some(Arc::clone(&master)));
        self.members.set_leading_term(&self.member.id, term);
        // Dropping the sender deposes the master too.
        let _ = deposed.await;
        self.members.set_leading_term(&self.member.id, 0);
        publish.send_replace(None);
        master.resign();
    }

    pub(super) async fn run_worker(self) {
        let leader = route_to_leader(&self.members, self.caller());
        let config = WorkerConfig {
            id: self.member.id.to_string(),
            slots: self.member.slots,
            state: Arc::clone(&self.files),
            connectors: self.connectors(&leader),
            functions: codec::functions(&self.clock()),
            caller: self.caller(),
        };
        let WorkerConfig { connectors, functions, caller, slots, .. } = config.clone();
        let worker = Worker::new(config, Arc::new(GrpcMaster::new(leader))).expect("a worker");
        let services = rainstorm_net::listen::tuned(Server::builder())
            .add_service(worker.current_service())
            .add_service(worker.notices_service())
            .add_service(worker.outbox_service())
            .add_service(QueryService::server(
                connectors,
                functions,
                caller,
                slots,
                rainstorm_sql_service::WORKER_TASKS,
            ));
        let links = Links {
            own: self.caller(),
            refusals: Refusals::new(self.clock()),
            serve: move |link| worker.serve_link(link),
        };
        let accept = move |link| drop(rainstorm_base::spawn(links.clone().accept(Box::new(link))));
        serve(services, self.listen(), accept).await;
    }

    /// Returns what serves the reads of a master that never leads. The current runtime runs that.
    pub(super) fn replicas(&self) -> sql::Replicas {
        let leader = route_to_leader(&self.members, self.caller());
        sql::Replicas::new(self.context(), leader, sql::QueryLimits::default())
    }

    fn context(&self) -> Context {
        Context {
            address: self.member.address.to_string(),
            writer: format!("{}-{}", self.member.uuid, self.member.incarnation),
            caller: self.caller(),
            members: Arc::clone(&self.members) as _,
            clock: self.clock(),
            files: Arc::clone(&self.files),
            records: None,
            connectors: self.connectors(&route_to_leader(&self.members, self.caller())),
        }
    }

    fn listen(&self) -> Incoming {
        self.world.network.listen(&self.member.address)
    }

    fn caller(&self) -> Caller {
        Caller::new(self.member.id.as_str(), None, None)
    }

    fn clock(&self) -> ClockRef {
        Arc::clone(&self.world.time) as _
    }

    fn connectors(&self, leader: &Route) -> ConnectorContext {
        let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&self.files))]);
        let storage = storage.with_extension(sql::timeline_link(leader.clone(), self.clock()));
        let busy_rows = if self.world.settings.seed.is_multiple_of(2) { usize::MAX } else { 1 };
        let storage = storage.with_extension(sql::BusyLogRows(busy_rows));
        ConnectorContext { storage, clock: self.clock() }
    }
}

async fn serve(services: Router, mut incoming: Incoming, accept_link: impl Fn(DuplexStream)) {
    let connections = stream::poll_fn(move |context| {
        loop {
            match std::task::ready!(incoming.poll_recv(context)) {
                Some((Protocol::Link, link)) => accept_link(link),
                other => return other.map(|(_, stream)| io::Result::Ok(stream)).into(),
            }
        }
    });
    Box::pin(services.serve_with_incoming(connections)).await.expect("the server runs");
}
