//! The gRPC service that plans and applies projects on the leader.

use std::future::ready;
use std::sync::Arc;

use futures::stream::{self, BoxStream, StreamExt as _};
use rainstorm_macros::boxed;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::client::ExecuteEvent;
use rainstorm_proto::client::execute_event::Event as StatementEvent;
use rainstorm_proto::current::projects::project_event::Event;
use rainstorm_proto::current::projects::projects_server::{Projects, ProjectsServer};
use rainstorm_proto::current::projects::{Failure, Outcome, ProjectEvent, ProjectRequest};
use rainstorm_sql_service::dialects::DIALECT;
use rainstorm_sql_service::{Current, ProjectHost};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::apply::apply;
use crate::declaration::Project;
use crate::plan::{Owners, Plan};
use crate::problem::{Problems, Result};
use crate::{MIRROR_SUFFIX, TEST_SUFFIX};

/// The capacity of the queue of events for a client.
const QUEUED_EVENTS: usize = 16;
const NAME_BYTES_MAX: usize = 100;

/// Returns the service for the master of a node.
pub fn project_service(current: Current) -> ProjectsServer<ProjectApi> {
    ProjectsServer::new(ProjectApi(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Plans and applies projects while its node is the leader.
pub struct ProjectApi(Current);

#[boxed]
#[tonic::async_trait]
impl Projects for ProjectApi {
    type RunStream = BoxStream<'static, std::result::Result<ProjectEvent, Status>>;

    async fn run(
        &self,
        request: Request<ProjectRequest>,
    ) -> std::result::Result<Response<Self::RunStream>, Status> {
        let master = self.0.borrow().clone();
        let master = master.ok_or_else(|| Status::unavailable("this master is not the leader"))?;
        let (events, received) = mpsc::channel(QUEUED_EVENTS);
        let host = master.project_host(events);
        // The task notices that its caller is gone, and so is never dropped within a commit.
        let task =
            rainstorm_base::spawn(
                async move { Box::pin(serve(&host, request.into_inner())).await },
            );
        let last = async move {
            match task.await.map_err(|error| Status::internal(error.to_string()))? {
                Ok(outcome) => Ok(Event::Outcome(outcome)),
                Err(Problems(problems)) => Ok(Event::Failure(Failure { problems })),
            }
        };
        let events = ReceiverStream::new(received)
            .filter_map(|event| ready(event.ok().and_then(forwarded).map(Ok)));
        let events = events
            .chain(stream::once(last))
            .map(|event| event.map(|event| ProjectEvent { event: Some(event) }));
        Ok(Response::new(events.boxed()))
    }
}

fn forwarded(event: ExecuteEvent) -> Option<Event> {
    match event.event? {
        StatementEvent::Message(text) => Some(Event::Progress(text)),
        StatementEvent::Warning(text) => Some(Event::Warning(text)),
        StatementEvent::Progress(build) => Some(Event::Build(build)),
        _ => None,
    }
}

async fn serve(host: &ProjectHost, mut request: ProjectRequest) -> Result<Outcome> {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_".contains(character);
    if !(1..=NAME_BYTES_MAX).contains(&request.name.len()) || !request.name.chars().all(is_plain) {
        let problem = Problems::new(format!("'{}' cannot be the name of a project", request.name));
        return Err(problem.with_help("give --name, with letters, digits, '-' and '_'"));
    }
    if let Some(dialect) = host.dialect() {
        request.settings.entry(DIALECT.to_owned()).or_insert_with(|| dialect.name().to_owned());
    }
    let read = move |_: &_| {
        Project::read(request, |file| {
            ![TEST_SUFFIX, MIRROR_SUFFIX].iter().any(|end| file.name.ends_with(end))
        })
    };
    let project = Arc::new(host.plan(read).await??);
    if project.request.applies {
        return Box::pin(apply(host, &project)).await;
    }
    let owners = Arc::new(Owners::read(host, &project).await?);
    Ok(Box::pin(Plan::make(host, &project, &owners)).await?.outcome(&project))
}
