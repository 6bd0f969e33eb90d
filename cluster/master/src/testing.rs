//! Test support: a coordinator without a node, and fake workers that record their commands.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use object_store::ObjectStore;
use object_store::memory::InMemory;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::Storage;
use rainstorm_membership::{Event, Health, Member, Membership, NodeId, Role};
use rainstorm_net::dial::Caller;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::worker as wire;
use rainstorm_proto::worker::notices_server::{Notices, NoticesServer};
use rainstorm_proto::worker::results_event::Event as Row;
use rainstorm_proto::worker::worker_server::{self, WorkerServer};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

use crate::context::Context;
use crate::coordinator::Coordinator;

/// How a fake worker replies to a command.
#[derive(Debug, Clone)]
pub(crate) enum Answer {
    Refuse(Status),
    /// It never replies.
    Hang,
}

/// A worker that records commands and runs nothing.
#[derive(Debug, Clone, Default)]
pub(crate) struct FakeWorker {
    asked: Arc<Mutex<Vec<String>>>,
    answers: Arc<Mutex<BTreeMap<&'static str, Answer>>>,
    /// The split positions that it was deployed with.
    pub(crate) positions: Arc<Mutex<Vec<String>>>,
    /// Its result rows, and whether an end marker follows them.
    pub(crate) rows: Arc<Mutex<(Vec<&'static str>, bool)>>,
}

impl FakeWorker {
    /// Changes its reply to a command.
    pub(crate) fn answer(&self, command: &'static str, answer: Answer) {
        self.answers.lock().unwrap().insert(command, answer);
    }

    /// Waits for the command `last`, and returns it with those received since the previous call.
    pub(crate) async fn asked(&self, last: &str) -> Vec<String> {
        loop {
            {
                let mut asked = self.asked.lock().unwrap();
                if let Some(place) = asked.iter().position(|it| it == last) {
                    return asked.drain(..=place).collect();
                }
            }
            SystemClock.sleep(std::time::Duration::from_millis(1)).await;
        }
    }

    async fn take(&self, command: &'static str, more: &str) -> Result<(), Status> {
        self.asked.lock().unwrap().push(format!("{command}{more}"));
        let answer = self.answers.lock().unwrap().get(command).cloned();
        match answer {
            None => Ok(()),
            Some(Answer::Refuse(status)) => Err(status),
            Some(Answer::Hang) => std::future::pending().await,
        }
    }

    /// Serves the worker, and returns its address.
    pub(crate) async fn serve(&self) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = tonic::transport::Server::builder()
            .add_service(WorkerServer::new(self.clone()))
            .add_service(NoticesServer::new(self.clone()));
        rainstorm_base::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        address
    }
}

fn number_of(attempt: Option<wire::Attempt>) -> u32 {
    attempt.map_or(0, |attempt| attempt.attempt)
}

#[tonic::async_trait]
impl Notices for FakeWorker {
    async fn checkpoint_committed(
        &self,
        request: Request<wire::CheckpointCommittedRequest>,
    ) -> Result<Response<wire::CheckpointCommittedReply>, Status> {
        self.take("committed", &format!(" {}", request.into_inner().epoch)).await?;
        Ok(Response::new(wire::CheckpointCommittedReply {}))
    }
}

#[tonic::async_trait]
impl worker_server::Worker for FakeWorker {
    type ResultsStream = BoxStream<'static, Result<wire::ResultsEvent, Status>>;
    type ExchangeStream = BoxStream<'static, Result<wire::ExchangeReply, Status>>;

    async fn deploy(
        &self,
        request: Request<wire::DeployRequest>,
    ) -> Result<Response<wire::DeployReply>, Status> {
        let wire::DeployRequest { attempt, splits, .. } = request.into_inner();
        let splits = splits.into_iter().flat_map(|task| task.splits);
        *self.positions.lock().unwrap() = splits.map(|split| split.position).collect();
        self.take("deploy", &format!(" {}", number_of(attempt))).await?;
        Ok(Response::new(wire::DeployReply {}))
    }

    async fn start(
        &self,
        _: Request<wire::StartRequest>,
    ) -> Result<Response<wire::StartReply>, Status> {
        self.take("start", "").await?;
        Ok(Response::new(wire::StartReply {}))
    }

    async fn adopt(
        &self,
        _: Request<wire::AdoptRequest>,
    ) -> Result<Response<wire::AdoptReply>, Status> {
        Err(Status::not_found("it runs nothing"))
    }

    async fn trigger_checkpoint(
        &self,
        request: Request<wire::TriggerCheckpointRequest>,
    ) -> Result<Response<wire::TriggerCheckpointReply>, Status> {
        self.take("trigger", &format!(" {}", request.into_inner().epoch)).await?;
        Ok(Response::new(wire::TriggerCheckpointReply {}))
    }

    async fn end_sources(
        &self,
        request: Request<wire::EndSourcesRequest>,
    ) -> Result<Response<wire::EndSourcesReply>, Status> {
        self.take("end", &format!(" {:?}", request.into_inner().stages)).await?;
        Ok(Response::new(wire::EndSourcesReply {}))
    }

    async fn cancel(
        &self,
        _: Request<wire::CancelRequest>,
    ) -> Result<Response<wire::CancelReply>, Status> {
        self.take("cancel", "").await?;
        Ok(Response::new(wire::CancelReply {}))
    }

    async fn results(
        &self,
        _: Request<wire::ResultsRequest>,
    ) -> Result<Response<Self::ResultsStream>, Status> {
        self.take("results", "").await?;
        let (rows, ends) = self.rows.lock().unwrap().clone();
        let rows = rows.into_iter().map(|row| Row::Rows(row.into()));
        let end = ends.then_some(Row::End(wire::results_event::End {}));
        let events = rows.chain(end).map(|event| Ok(wire::ResultsEvent { event: Some(event) }));
        Ok(Response::new(stream::iter(events.collect::<Vec<_>>()).boxed()))
    }

    async fn exchange(
        &self,
        _: Request<Streaming<wire::ExchangeRequest>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        Err(Status::unimplemented("it has no channels"))
    }
}

/// A membership that the test controls.
#[derive(Debug, Default)]
pub(crate) struct FakeMembers {
    members: Mutex<Vec<Member>>,
    subscribers: Mutex<rainstorm_membership::Subscribers>,
}

impl FakeMembers {
    /// Adds a worker with one slot.
    pub(crate) fn join(&self, name: &str, boot: u64, address: &str) {
        let member = Member {
            id: NodeId::new(name),
            uuid: Uuid::nil(),
            incarnation: boot,
            address: address.into(),
            slots: 1,
            roles: vec![Role::Worker],
            zone: "".into(),
            weight: 1,
            version: "".into(),
            leading_term: 0,
        };
        self.members.lock().unwrap().push(member.clone());
        self.tell(&Event::Joined(member));
    }

    /// Declares a worker dead.
    pub(crate) fn die(&self, name: &str) {
        let id = NodeId::new(name);
        self.members.lock().unwrap().retain(|member| member.id != id);
        self.tell(&Event::Dead(id));
    }

    fn tell(&self, event: &Event) {
        self.subscribers.lock().unwrap().tell(event);
    }
}

impl Membership for FakeMembers {
    fn members(&self) -> Vec<(Member, Health)> {
        let members = self.members.lock().unwrap();
        members.iter().map(|member| (member.clone(), Health::Alive)).collect()
    }

    fn leader(&self) -> Option<Arc<str>> {
        None
    }

    fn list(&self) -> Vec<MemberStatus> {
        let members = self.members.lock().unwrap();
        let status = |member: &Member| MemberStatus {
            name: member.id.as_str().to_owned(),
            incarnation: member.incarnation * 1_000_000,
            ..MemberStatus::default()
        };
        members.iter().map(status).collect()
    }

    fn subscribe(&self) -> (Vec<(Member, Health)>, mpsc::UnboundedReceiver<Event>) {
        let receiver = self.subscribers.lock().unwrap().add();
        (self.members(), receiver)
    }
}

/// Opens a coordinator with these members and this store.
pub(crate) async fn master(
    members: &Arc<FakeMembers>,
    files: &Arc<dyn ObjectStore>,
) -> Coordinator {
    let storage = Storage::new([("sdfs".to_owned(), Arc::clone(files))]);
    let context = Context {
        records: None,
        address: "127.0.0.1:1".into(),
        writer: "m".into(),
        caller: Caller::default(),
        members: Arc::clone(members) as _,
        clock: Arc::new(SystemClock),
        files: Arc::clone(files),
        connectors: ConnectorContext { storage, clock: Arc::new(SystemClock) },
    };
    Coordinator::open(context, 1).await.unwrap()
}

/// Creates an empty store.
pub(crate) fn files() -> Arc<dyn ObjectStore> {
    Arc::new(InMemory::new())
}
