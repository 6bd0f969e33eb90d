//! The life of a replica: it exchanges requests and updates with one leader, until that fails or nobody reads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::stream;
use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::{Error, Result};
use rainstorm_master::nodes::workers::Workers;
use rainstorm_net::dial;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::current::replicas::replicas_client::ReplicasClient;
use rainstorm_proto::current::replicas::{FollowReply, FollowRequest};
use rainstorm_timeline::{CatalogHead, ReplicaTimeline, Update};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use super::requests::{Requests, lost};
use super::{Replica, Serving, Slot, Starter};
use crate::dialects::Dialects;
use crate::limits::{Limit, Work};
use crate::own_thread::on_own_thread;
use crate::planning::ScriptPlanner;
use crate::script::plans::Plans;
use crate::script::replicas::LEASE;
use crate::subscription::Routers;

/// How often the lease is renewed.
const RENEWAL: Duration = Duration::from_millis(500);
/// A relation, or the whole replica, is given up after this time without a reader.
const UNUSED: Duration = Duration::from_mins(1);
/// The pause after a replica has failed, and after the leader has refused it.
const RETRY: Duration = Duration::from_millis(250);
const RETRY_REFUSED: Duration = Duration::from_secs(10);
/// A larger update is decoded outside the threads that serve requests.
const SMALL_BYTES: usize = 64 << 10;

/// The stream to the leader.
struct Link {
    /// Holds at most one request.
    sender: mpsc::UnboundedSender<FollowRequest>,
    replies: Streaming<FollowReply>,
    /// The request that awaits its answer: when it was sent, and whether it renews the lease.
    unanswered: Option<(Instant, bool)>,
    catalog: Option<CatalogHead>,
    barrier: u64,
}

impl Starter {
    /// Runs a replica of the leader at an address, and then allows the next one.
    pub(super) async fn run(self: Arc<Self>, leader: Arc<str>) {
        let stopped = self.stopped.child_token();
        let ended = tokio::select! {
            biased;
            () = stopped.cancelled() => Ok(()),
            () = self.route.moved(&leader) => Ok(()),
            ended = Box::pin(self.replicate(&leader, &stopped)) => ended,
        };
        stopped.cancel();
        if let Err(error) = ended {
            tracing::debug!(%error, "this master leaves its reads to the leader for now");
            self.slot.send_replace(Slot::Paused);
            let pause = if matches!(error, Error::Invalid(_)) { RETRY_REFUSED } else { RETRY };
            tokio::select! {
                () = self.node.clock.sleep(pause) => {}
                () = self.route.moved(&leader) => {}
            }
        }
        self.slot.send_replace(Slot::Empty);
    }

    async fn replicate(&self, leader: &Arc<str>, stopped: &CancellationToken) -> Result<()> {
        let node = &self.node;
        let sent = node.clock.instant();
        let mut link = self.connect(leader).await?;
        let mut first = link.replies.message().await.map_err(failed)?.ok_or_else(lost)?;
        let update = decode(&mut first).await?;
        link.catalog.clone_from(&update.catalog);
        let requests = Arc::new(Requests::new(stopped));
        let upstream = Arc::clone(&requests) as _;
        let replica = Arc::new(Replica {
            node: node.clone(),
            leader: Arc::clone(leader),
            dialects: Dialects {
                all: Dialect::named(&first.dialect),
                postgres_port: Dialect::named(&first.postgres_dialect),
            },
            relations: ReplicaTimeline::new(
                update,
                &node.files,
                &node.connectors,
                upstream,
                stopped,
            ),
            planner: ScriptPlanner::without_timeline(node, &Workers::new(node)),
            plans: Plans::default(),
            statistics: crate::statistics::Statistics::default(),
            plannings: Limit::new(Work::Planning, self.limits, &node.clock),
            routers: Routers::default(),
            turns: Arc::default(),
            requests,
            serving: Mutex::new(Serving {
                lease_end: sent + LEASE,
                is_reloading: false,
                reloads: 0,
                doubtful: Vec::new(),
                wanted: BTreeMap::new(),
                last_use: sent,
            }),
            runtime: self.runtime.clone(),
            stopped: stopped.clone(),
        });
        link.pass(first.barrier, &replica);
        link.send_if_wanted(&replica);
        replica.reload(link.catalog.as_ref()).await?;
        self.slot.send_replace(Slot::Running(Arc::clone(&replica)));
        tokio::select! {
            failed = Box::pin(link.exchange(&replica)) => failed,
            () = Box::pin(replica.renew_while_used()) => Ok(()),
        }
    }

    /// Opens a stream with the first request. Its connection is its own, so that no result delays a renewal.
    async fn connect(&self, leader: &str) -> Result<Link> {
        let caller = &self.node.caller;
        let connection = dial::result_connection(leader, caller).map_err(|_| lost())?;
        let (sender, mut requests) = mpsc::unbounded_channel();
        let version = caller.version().to_owned();
        drop(sender.send(FollowRequest { version, renews: true, ..FollowRequest::default() }));
        let mut client =
            ReplicasClient::new(connection).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let requests = stream::poll_fn(move |context| requests.poll_recv(context));
        let replies = client.follow(requests).await.map_err(failed)?.into_inner();
        Ok(Link { sender, replies, unanswered: None, catalog: None, barrier: 0 })
    }
}

impl Link {
    async fn exchange(&mut self, replica: &Replica) -> Result<()> {
        loop {
            self.send_if_wanted(replica);
            tokio::select! {
                biased;
                reply = self.replies.message() => {
                    self.apply(reply.map_err(failed)?.ok_or_else(lost)?, replica).await?;
                }
                () = replica.requests.wanted.notified() => {}
            }
        }
    }

    fn send_if_wanted(&mut self, replica: &Replica) {
        if self.unanswered.is_none()
            && let Some(request) = replica.requests.take()
        {
            self.unanswered = Some((replica.node.clock.instant(), request.renews));
            let version = replica.node.caller.version().to_owned();
            // The stream of replies reports a lost connection.
            drop(self.sender.send(FollowRequest { version, ..request }));
        }
    }

    /// Tells the leader that the replica serves nothing from before a barrier.
    fn pass(&mut self, barrier: u64, replica: &Replica) {
        if std::mem::replace(&mut self.barrier, barrier) != barrier {
            replica.requests.add(|request| request.passed_barrier = barrier);
        }
    }

    async fn apply(&mut self, mut reply: FollowReply, replica: &Replica) -> Result<()> {
        let update = decode(&mut reply).await?;
        let answered = self.unanswered.take_if(|_| reply.is_answer);
        if reply.has_new_definitions {
            {
                let mut serving = lock(&replica.serving);
                serving.is_reloading = true;
                serving.reloads += 1;
            }
            // The leader need not wait, because no query is answered meanwhile.
            self.pass(reply.barrier, replica);
            self.send_if_wanted(replica);
            self.catalog = update.catalog.clone().or(self.catalog.take());
            Box::pin(replica.reload(self.catalog.as_ref())).await?;
        }
        // A reader checks this after it has read, so it must not lag behind the rows.
        lock(&replica.serving).doubtful.extend(reply.doubtful.iter().cloned());
        replica.relations.apply(update);
        {
            let mut serving = lock(&replica.serving);
            serving.doubtful = reply.doubtful;
            serving.is_reloading = false;
            if let Some((sent, true)) = answered {
                serving.lease_end = sent + LEASE;
            }
        }
        if answered.is_some() {
            replica.requests.note_answer();
        }
        self.pass(reply.barrier, replica);
        Ok(())
    }
}

impl Replica {
    async fn reload(&self, catalog: Option<&CatalogHead>) -> Result<()> {
        self.planner.users.reload().await?;
        self.planner.catalog.reload(catalog).await
    }

    /// Renews the lease and gives up what nobody reads, until that is everything.
    async fn renew_while_used(&self) {
        let clock = &self.node.clock;
        loop {
            clock.sleep(RENEWAL).await;
            let now = clock.instant();
            let is_unused = |url: &String, wanted: &mut Instant| {
                let is_recent = now < *wanted + UNUSED && self.relations.has(url);
                !(is_recent || now < *wanted + RENEWAL || self.relations.has_subscriber(url))
            };
            {
                let mut serving = lock(&self.serving);
                let unused = serving.wanted.extract_if(.., is_unused).map(|(url, _)| url);
                let unused: Vec<_> = unused.collect();
                if serving.wanted.is_empty() && now >= serving.last_use + UNUSED {
                    return;
                }
                self.requests.add(|request| {
                    request.renews = true;
                    request.unfollowed.extend(unused);
                    request.statistics.extend(self.statistics.take_report());
                    request.released.extend(self.relations.take_released());
                });
            }
            // A relation that has been removed meanwhile needs no merge.
            drop(self.relations.maintain().await);
        }
    }
}

async fn decode(reply: &mut FollowReply) -> Result<Update> {
    let bytes = std::mem::take(&mut reply.update);
    if bytes.len() <= SMALL_BYTES {
        return Update::decode(&bytes);
    }
    on_own_thread(async move { Update::decode(&bytes) }).await
}

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
fn failed(status: Status) -> Error {
    let message = status.message().to_owned();
    match status.code() {
        tonic::Code::Unimplemented | tonic::Code::FailedPrecondition => Error::Invalid(message),
        _ => Error::External { message, is_transient: true },
    }
}
