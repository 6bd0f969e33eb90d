//! A mock master with scripted responses.

use std::pin::Pin;
use std::sync::{Arc, Mutex};

use arrow::array::{Int8Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use futures::stream::{self, Stream, StreamExt};
use rainstorm_proto::client as proto;
use rainstorm_proto::client::client_server::{Client, ClientServer};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::membership::membership_server::{Membership, MembershipServer};
use rainstorm_proto::membership::{
    ExchangeReply, ExchangeRequest, ListReply, ListRequest, MemberStatus,
};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

type Events = Pin<Box<dyn Stream<Item = Result<proto::ExecuteEvent, Status>> + Send>>;

/// What a response does after its events.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Then {
    End,
    /// More may come, but does not.
    Wait,
    /// The last event is repeated for ever.
    Repeat,
}

pub(crate) struct FakeMaster {
    events: Vec<Event>,
    then: Then,
    /// Cancelling takes for ever.
    stuck: bool,
    seen: Arc<Seen>,
}

/// The requests that the master received.
#[derive(Default)]
pub(crate) struct Seen {
    pub(crate) requests: Mutex<Vec<proto::ExecuteRequest>>,
    pub(crate) cancelled: Mutex<Vec<String>>,
}

/// Starts a master that answers every request with `events`; returns its address.
pub(crate) async fn start(events: Vec<Event>, then: Then, stuck: bool) -> (String, Arc<Seen>) {
    let seen = Arc::new(Seen::default());
    let master = FakeMaster { events, then, stuck, seen: Arc::clone(&seen) };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tonic::transport::Server::builder()
        .add_service(MembershipServer::new(Alone))
        .add_service(ClientServer::new(master));
    rainstorm_base::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    (address, seen)
}

/// A node that knows no other members.
pub(crate) struct Alone;

#[tonic::async_trait]
impl Membership for Alone {
    async fn exchange(
        &self,
        _: Request<ExchangeRequest>,
    ) -> Result<Response<ExchangeReply>, Status> {
        Err(Status::unavailable("it stays alone"))
    }

    async fn list(&self, _: Request<ListRequest>) -> Result<Response<ListReply>, Status> {
        let own = MemberStatus {
            name: "fake".into(),
            state: "alive".into(),
            leading_term: 1,
            roles: vec!["master".into()],
            ..MemberStatus::default()
        };
        Ok(Response::new(ListReply { name: "fake".into(), members: vec![own] }))
    }
}

#[tonic::async_trait]
impl Client for FakeMaster {
    type ExecuteStream = Events;

    async fn execute(
        &self,
        request: Request<proto::ExecuteRequest>,
    ) -> Result<Response<Events>, Status> {
        self.seen.requests.lock().unwrap().push(request.into_inner());
        let event = |event| Ok(proto::ExecuteEvent { event: Some(event) });
        let first = stream::iter(self.events.clone()).map(event);
        let rest: Events = match self.then {
            Then::End => stream::empty().boxed(),
            Then::Wait => stream::pending().boxed(),
            Then::Repeat => stream::repeat(self.events.last().unwrap().clone()).map(event).boxed(),
        };
        Ok(Response::new(first.chain(rest).boxed()))
    }

    async fn list_jobs(
        &self,
        _: Request<proto::ListJobsRequest>,
    ) -> Result<Response<proto::ListJobsReply>, Status> {
        let job = proto::Job {
            id: "copy-1".into(),
            name: "copy".into(),
            state: "running".into(),
            started_ms: 978_307_200_000,
            rows_in: 5,
            ..proto::Job::default()
        };
        Ok(Response::new(proto::ListJobsReply { jobs: vec![job], left_out: 0 }))
    }

    async fn savepoint(
        &self,
        _: Request<proto::SavepointRequest>,
    ) -> Result<Response<proto::SavepointReply>, Status> {
        Err(Status::not_found("there is no job"))
    }

    async fn remove_savepoint(
        &self,
        _: Request<proto::RemoveSavepointRequest>,
    ) -> Result<Response<proto::RemoveSavepointReply>, Status> {
        Err(Status::not_found("there is no savepoint"))
    }

    async fn remove_jobs(
        &self,
        _: Request<proto::RemoveJobsRequest>,
    ) -> Result<Response<proto::RemoveJobsReply>, Status> {
        Err(Status::not_found("there is no job"))
    }

    async fn drain_member(
        &self,
        _: Request<proto::DrainMemberRequest>,
    ) -> Result<Response<proto::DrainMemberReply>, Status> {
        Err(Status::not_found("there is no node"))
    }

    async fn list_admin_states(
        &self,
        _: Request<proto::ListAdminStatesRequest>,
    ) -> Result<Response<proto::ListAdminStatesReply>, Status> {
        Err(Status::unimplemented("nobody asks for it"))
    }

    async fn maintain_member(
        &self,
        _: Request<proto::MaintainMemberRequest>,
    ) -> Result<Response<proto::MaintainMemberReply>, Status> {
        Err(Status::not_found("there is no node"))
    }

    async fn cancel_job(
        &self,
        request: Request<proto::CancelJobRequest>,
    ) -> Result<Response<proto::CancelJobReply>, Status> {
        let job_id = request.into_inner().job_id;
        if job_id == "unknown" {
            return Err(Status::not_found("job unknown does not exist"));
        }
        self.seen.cancelled.lock().unwrap().push(job_id);
        if self.stuck {
            std::future::pending::<()>().await;
        }
        Ok(Response::new(proto::CancelJobReply {}))
    }
}

pub(crate) fn job_started() -> Event {
    let (job_id, bounded) = ("job-1".into(), true);
    Event::JobStarted(proto::JobStarted { job_id, bounded, ..proto::JobStarted::default() })
}

/// Announces rows of a table's columns.
pub(crate) fn rows_started(
    rows: &RecordBatch,
    retracts: bool,
    bounded: bool,
) -> proto::RowsStarted {
    let schema = rows.schema();
    proto::RowsStarted {
        schema: ipc(&schema, &[]),
        visible: schema.fields().len() as u32,
        retracts,
        bounded,
        ..proto::RowsStarted::default()
    }
}

/// Gives rows, with their weights where there are any.
pub(crate) fn rows(rows: &RecordBatch, weights: Option<Vec<i8>>) -> Event {
    let rows = match weights {
        None => rows.clone(),
        Some(weights) => {
            let weight = Arc::new(Field::new("__weight", DataType::Int8, false));
            let fields = rows.schema().fields().iter().cloned().chain([weight]).collect::<Vec<_>>();
            let weights = Arc::new(Int8Array::from(weights)) as _;
            let columns = rows.columns().iter().cloned().chain([weights]).collect();
            RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).unwrap()
        }
    };
    Event::Rows(proto::Rows { batches: ipc(&rows.schema(), std::slice::from_ref(&rows)) })
}

fn ipc(schema: &SchemaRef, batches: &[RecordBatch]) -> bytes::Bytes {
    let mut writer = StreamWriter::try_new(Vec::new(), schema).unwrap();
    for batch in batches {
        writer.write(batch).unwrap();
    }
    writer.finish().unwrap();
    writer.into_inner().unwrap().into()
}
