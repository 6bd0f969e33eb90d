//! The service from which the other masters get what they need to serve reads.

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use rainstorm_core::ErrorKind;
use rainstorm_macros::boxed;
use rainstorm_proto::current::replicas::replicas_server::Replicas;
use rainstorm_proto::current::replicas::{FollowReply, FollowRequest, PostReply, PostRequest};
use tokio::sync::mpsc;
use tonic::{Code, Request, Response, Status, Streaming};

use super::{Current, leader};
use crate::ingest::remote::Sender;

/// Implements the `Replicas` service on the leader.
pub struct ReplicaApi(pub(crate) Current);

#[boxed]
#[tonic::async_trait]
impl Replicas for ReplicaApi {
    type FollowStream = BoxStream<'static, Result<FollowReply, Status>>;
    type PostStream = BoxStream<'static, Result<PostReply, Status>>;

    async fn post(
        &self,
        request: Request<Streaming<PostRequest>>,
    ) -> Result<Response<Self::PostStream>, Status> {
        let master = leader(&self.0)?;
        let ingest = std::sync::Arc::clone(&master.ingest);
        let version = master.scripts.node.caller.version().to_owned();
        let stopped = master.scripts.pipelines.stopped.clone();
        let (replies, mut receiver) = mpsc::unbounded_channel();
        let sender = Sender { requests: request.into_inner().boxed(), replies: replies.clone() };
        rainstorm_base::spawn(async move {
            let serve = Box::pin(ingest.append_remote(sender, &version));
            if stopped.run_until_cancelled(serve).await == Some(None) {
                drop(replies.send(Ok(PostReply { step: None })));
            }
        });
        Ok(Response::new(stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()))
    }

    async fn follow(
        &self,
        request: Request<Streaming<FollowRequest>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let master = leader(&self.0)?;
        let scripts = std::sync::Arc::clone(&master.scripts);
        let dialects = master.dialects;
        let (replies, mut receiver) = mpsc::channel(1);
        let requests = request.into_inner().boxed();
        master.scripts.pipelines.spawn(async move {
            if let Err(error) = Box::pin(scripts.feed_replica(dialects, requests, &replies)).await {
                let is_refusal = error.kind() == ErrorKind::Invalid;
                let code = if is_refusal { Code::FailedPrecondition } else { Code::Unavailable };
                drop(replies.send(Err(Status::new(code, error.to_string()))).await);
            }
        });
        Ok(Response::new(stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()))
    }
}
