//! Answers the requests of one replica, and sends it the changes of the relations that it follows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::semantics::Dialect;
use rainstorm_core::{Error, Result};
use rainstorm_proto::current::replicas::{FollowReply, FollowRequest};
use rainstorm_timeline::{Feed, Timeline};
use tokio::sync::{mpsc, watch};
use tonic::Status;

use super::leases::Lease;
use crate::dialects::Dialects;
use crate::own_thread::on_own_thread;
use crate::planning::DefinitionChanges;
use crate::script::Scripts;
use crate::script::views::hand_over;
use crate::script::views::warnings::Lineage;

/// The shortest time between two replies that no request has asked for.
const INTERVAL: Duration = Duration::from_millis(1);

type Requests = BoxStream<'static, Result<FollowRequest, Status>>;
type Replies = mpsc::Sender<Result<FollowReply, Status>>;

/// The stream to one replica.
struct Feeding<'a> {
    scripts: &'a Scripts,
    timeline: Arc<Timeline>,
    feed: Feed,
    lease: Arc<Lease>,
    barriers: watch::Receiver<u64>,
    definitions: DefinitionChanges,
    /// Whether a change has been taken from `definitions` and not yet sent.
    has_new_definitions: bool,
    /// The facts that decide the warnings of each followed relation, by its URL. It is `None` unless the catalog lists it.
    listed: BTreeMap<String, Option<(Arc<TableDefinition>, Lineage)>>,
    /// The last reply, without its update.
    last: FollowReply,
}

impl Scripts {
    /// Feeds a replica until that closes its stream, or this master no longer leads.
    pub(crate) async fn feed_replica(
        &self,
        dialects: Dialects,
        mut requests: Requests,
        replies: &Replies,
    ) -> Result<()> {
        let timeline = self.timeline().await?;
        let clock = &self.node.clock;
        let (lease, barriers) = self.leases.add(clock.instant());
        let name = |dialect: Option<Dialect>| dialect.map_or("", Dialect::name).to_owned();
        let mut feeding = Feeding {
            scripts: self,
            feed: Feed::new(&timeline),
            timeline,
            lease,
            barriers,
            definitions: self.planner.definition_changes(),
            has_new_definitions: true,
            listed: BTreeMap::new(),
            last: FollowReply {
                dialect: name(dialects.all),
                postgres_dialect: name(dialects.postgres_port),
                ..FollowReply::default()
            },
        };
        let mut request = requests.next().await;
        loop {
            let is_answer = match request {
                Some(Ok(request)) => feeding.answer(request).await.map(|()| true)?,
                Some(Err(_)) => return Ok(()),
                None => false,
            };
            if let Some(reply) = feeding.reply(is_answer).await?
                && replies.send(Ok(reply)).await.is_err()
            {
                return Ok(());
            }
            let earliest = clock.instant() + if is_answer { Duration::ZERO } else { INTERVAL };
            let changed = async {
                clock.sleep_until(earliest).await;
                feeding.feed.changed().await
            };
            request = tokio::select! {
                biased;
                request = requests.next() => match request {
                    None => return Ok(()),
                    request => request,
                },
                _ = feeding.barriers.changed() => None,
                () = feeding.definitions.next() => {
                    feeding.has_new_definitions = true;
                    None
                }
                changed = changed => changed.map(|()| None)?,
            };
        }
    }
}

impl Feeding<'_> {
    async fn answer(&mut self, request: FollowRequest) -> Result<()> {
        let node = &self.scripts.node;
        if request.version != node.caller.version() {
            return Err(Error::Invalid("a replica must have the leader's version".to_owned()));
        }
        self.lease.pass(request.passed_barrier);
        self.feed.release(&request.released);
        for report in &request.statistics {
            self.scripts.statistics.add_report(report);
        }
        for url in &request.unfollowed {
            self.feed.unfollow(url);
        }
        for url in request.followed {
            if let Err(error) = Box::pin(self.follow(url)).await {
                tracing::debug!(%error, "the leader keeps the readers of a relation");
            }
        }
        if request.renews {
            self.lease.renew(node.clock.instant());
            self.timeline.confirm_now().await?;
        }
        Ok(())
    }

    async fn follow(&mut self, url: String) -> Result<()> {
        let snapshot = self.scripts.planner.catalog.snapshot().await?;
        let Some((table, lineage)) = listed(&snapshot.catalog, &url) else { return Ok(()) };
        let Some(relation) = table.managed() else { return Ok(()) };
        hand_over(&self.timeline, &table).await?;
        self.feed.follow(&relation).await?;
        self.listed.insert(url, Some((table, lineage)));
        Ok(())
    }

    /// Returns the next reply, unless it would neither answer a request nor have news.
    async fn reply(&mut self, is_answer: bool) -> Result<Option<FollowReply>> {
        // The barrier must be older than the update. The definitions and the warnings must be newer.
        let barrier = *self.barriers.borrow_and_update();
        let update = self.feed.update();
        let has_new_definitions = std::mem::take(&mut self.has_new_definitions)
            | self.definitions.take()
            | update.catalog.is_some();
        self.listed.retain(|url, _| self.feed.follows(url));
        if has_new_definitions {
            let snapshot = self.scripts.planner.catalog.snapshot().await?;
            for (url, known) in &mut self.listed {
                *known = listed(&snapshot.catalog, url);
            }
        }
        let doubtful = self.doubtful().await;
        let is_same = barrier == self.last.barrier && doubtful == self.last.doubtful;
        if is_same && update.is_empty() && !has_new_definitions && !is_answer {
            return Ok(None);
        }
        self.last.barrier = barrier;
        self.last.doubtful = doubtful;
        let update = if update.is_small() {
            update.encode()?
        } else {
            on_own_thread(async move { update.encode() }).await?
        };
        Ok(Some(FollowReply { is_answer, update, has_new_definitions, ..self.last.clone() }))
    }

    /// Returns the URLs of the relations whose readers would get a warning.
    async fn doubtful(&self) -> Vec<String> {
        let pipelines = &self.scripts.pipelines;
        let mut doubtful = Vec::new();
        for (url, known) in &self.listed {
            let is_plain = match known {
                None => false,
                Some((table, lineage)) if table.is_materialized_view() => {
                    let lineages = std::slice::from_ref(lineage);
                    pipelines.views.have_moved()
                        && pipelines.warning_of_errors(lineages, None).await.is_none()
                        && pipelines.staleness(lineage, None).await.is_none()
                }
                Some((table, _)) => pipelines.sources.fault_of(table).is_none(),
            };
            doubtful.extend((!is_plain).then(|| url.clone()));
        }
        doubtful
    }
}

/// Returns the table or the view that a catalog serves from a directory.
fn listed(catalog: &Catalog, url: &str) -> Option<(Arc<TableDefinition>, Lineage)> {
    let is_served = |table: &&Arc<TableDefinition>| {
        table.options.get("path").is_some_and(|path| path == url) && table.errors_of().is_none()
    };
    // A plain table may name the directory of a view or a source, whose warnings then count.
    let has_owner = |table: &&Arc<TableDefinition>| {
        table.is_materialized_view() || table.generation().is_some()
    };
    let table = catalog.tables().filter(is_served).max_by_key(has_owner)?;
    Some((Arc::clone(table), Lineage::of(catalog, &table.name)))
}
