//! Sends a subscriber its rows and changes from the replica.
//!
//! The leader still admits and lists the subscription, warns it and ends it. If the relation is replaced, the
//! replica sends the last changes, and the leader continues with the successor.

use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use rainstorm_core::time::Zone;
use rainstorm_planner::Needs;
use rainstorm_planner::steps::{Step, Subscription};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteEvent, ExecuteRequest};
use rainstorm_timeline::{Definition, Follower};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::requests::lost;
use super::{PATIENCE, Replica};
use crate::events::{Events, Stop, send};
use crate::own_thread::on_new_thread;
use crate::script::replicas::SERVED_VARIABLE;
use crate::session::floors::Floor;
use crate::session::state::SessionState;
use crate::subscription::{Position, ServingMaster, Subscriber};

/// The capacity of a subscriber's queue of events.
const QUEUED_EVENTS: usize = 16;

type Reply = Result<ExecuteEvent, Status>;
type Replies = BoxStream<'static, Reply>;

/// A subscription that a replica can serve, if the leader agrees.
pub(crate) struct Offer {
    replica: Arc<Replica>,
    subscription: Subscription,
    relation: Arc<Definition>,
    zone: Zone,
    /// The identity of its user, and the privileges that it relies on.
    user: Option<String>,
    needs: Needs,
    /// Keeps the relation on the replica.
    interest: Follower,
}

impl Replica {
    /// Plans a SUBSCRIBE. If the replica can serve it, the request tells the leader so.
    pub(crate) async fn offer(
        self: &Arc<Self>,
        request: &mut ExecuteRequest,
        state: &SessionState,
    ) -> Option<Offer> {
        let session = self.open_session(&request.session, state);
        let user = self.planner.users.sender_of(request).await.ok()?;
        let permit = self.plannings.admit(user.as_ref()).ok()?;
        let mut planned = self.planner.plan(request, None).await.ok()?;
        drop((session, permit));
        let Some(Step::Subscribe(subscription)) = planned.steps.pop() else { return None };
        let relation = subscription.view.managed().filter(|relation| !relation.is_log)?;
        // Only the leader has the history.
        subscription.options.as_of.is_none().then_some(())?;
        let follow = async {
            self.want(std::slice::from_ref(&relation));
            self.requests.catch_up(false).await.ok()?;
            self.relations.has(relation.url()).then_some(())?;
            Some(self.relations.timeline.follow(&relation, true).await.ok()?.1)
        };
        let interest = self.briefly(PATIENCE, follow).await?;
        request.variables.insert(SERVED_VARIABLE.to_owned(), relation.url().to_owned());
        Some(Offer {
            replica: Arc::clone(self),
            subscription: *subscription,
            relation,
            zone: planned.step_semantics.last()?.zone,
            user: user.map(|user| user.identity),
            needs: planned.needs,
            interest,
        })
    }
}

impl Offer {
    /// Returns the events for the client, given those of the leader. Dropping them ends the subscription.
    pub(crate) fn start(self, from_leader: Replies, floor: Floor) -> Replies {
        let (events, mut receiver) = mpsc::channel(QUEUED_EVENTS);
        let runtime = self.replica.runtime.clone();
        rainstorm_base::spawn_on(&runtime, async move {
            tokio::select! {
                biased;
                () = events.closed() => {}
                () = Box::pin(self.run(from_leader, floor, &events)) => {}
            }
        });
        stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()
    }

    async fn run(self, mut from_leader: Replies, floor: Floor, events: &Events) {
        let mut next = after_warnings(&mut from_leader, events).await;
        if let Some(Ok(ExecuteEvent { event: Some(Event::Complete(_)) })) = next {
            next = Box::pin(self.serve_beside(&mut from_leader, floor, events)).await;
        } else {
            drop(self);
        }
        while let Some(reply) = next {
            let is_last =
                matches!(reply, Err(_) | Ok(ExecuteEvent { event: Some(Event::Failed(_)) }));
            if events.send(reply).await.is_err() || is_last {
                return;
            }
            next = from_leader.next().await;
        }
    }

    /// Serves the subscription while the leader stands by. Returns the next event for the client.
    async fn serve_beside(
        self,
        from_leader: &mut Replies,
        floor: Floor,
        events: &Events,
    ) -> Option<Reply> {
        let stopped = self.replica.stopped.clone();
        let taken_over = CancellationToken::new();
        let serve = self.serve_while_permitted(floor, events.clone(), taken_over.clone());
        let mut local = Box::pin(on_new_thread(async move { Ok(Box::pin(serve).await) }));
        let mut next = None;
        let ended = tokio::select! {
            biased;
            () = stopped.cancelled() => Err(lost().into()),
            reply = after_warnings(from_leader, events) => {
                if !matches!(reply, Some(Ok(ExecuteEvent { event: Some(Event::Rows(_) | Event::Complete(_)) }))) {
                    return reply;
                }
                next = reply;
                taken_over.cancel();
                local.await.unwrap_or_else(|error| Err(error.into()))
            }
            ended = &mut local => ended.unwrap_or_else(|error| Err(error.into())),
        };
        match ended {
            Ok(()) => next,
            // Clients resume after this error, as they do when the leader is lost.
            Err(_) if stopped.is_cancelled() => Some(Err(Status::unavailable(lost().to_string()))),
            Err(stop) => {
                Some(Ok(ExecuteEvent { event: Some(Event::Failed(stop.into_failure()?)) }))
            }
        }
    }

    /// The replica gets new definitions before any later row, so no row follows a REVOKE.
    async fn serve_while_permitted(
        self,
        floor: Floor,
        events: Events,
        taken_over: CancellationToken,
    ) -> Result<(), Stop> {
        let replica = Arc::clone(&self.replica);
        let planner = &replica.planner;
        let user = self.user.clone();
        let needs = self.needs.clone();
        let demoted = async { Some(planner.users.revoked(user.as_deref()?).await) };
        tokio::select! {
            biased;
            Some(failed) = demoted => Err(Stop::Failed(failed)),
            revoked = planner.until_revoked(&needs, user.as_deref(), None), if !needs.is_empty() => revoked,
            ended = Box::pin(self.serve(floor, events, &taken_over)) => ended,
        }
    }

    async fn serve(
        self,
        floor: Floor,
        events: Events,
        taken_over: &CancellationToken,
    ) -> Result<(), Stop> {
        let Self { replica, subscription, relation, zone, user, interest, .. } = self;
        let timeline = &replica.relations.timeline;
        // The leader has waited for the session's writes.
        replica.requests.catch_up(false).await?;
        let (snapshot, follower) = timeline.follow(&relation, true).await?;
        drop(interest);
        floor.raise(snapshot.changed);
        let snapshot = subscription.options.has_snapshot.then_some(snapshot);
        let origin = timeline.origin(&relation)?;
        let context = replica.node.connectors.clone();
        let turns = (Arc::clone(&replica.turns), user);
        let mut subscriber = Subscriber::new(subscription, relation, zone, context, events, turns);
        subscriber.origin = origin;
        let master = ServingMaster {
            timeline,
            catalog: &replica.planner.catalog,
            routers: &replica.routers,
            taken_over: Some(taken_over),
        };
        let at = follower.frontier();
        let checkpoint = follower.checkpoint().unwrap_or_default();
        subscriber.follow(master, snapshot, Position::new(follower, at, checkpoint)).await
    }
}

/// Passes on the leader's warnings, and returns its next other event.
async fn after_warnings(from_leader: &mut Replies, events: &Events) -> Option<Reply> {
    loop {
        match from_leader.next().await? {
            Ok(ExecuteEvent { event: Some(warning @ Event::Warning(_)) }) => {
                send(events, warning).await.ok()?;
            }
            other => return Some(other),
        }
    }
}
