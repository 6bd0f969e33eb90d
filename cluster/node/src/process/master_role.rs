//! The master role of a node: it takes part in Raft, and runs a [`Master`] while it is the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::{ErrorKind, Result};
use rainstorm_membership::{Gossip, Health, Member, Role};
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::state::{AdminState, MemberState};
use rainstorm_sdfs::ring::layout::Disk;
use rainstorm_sdfs::ring::liveness::LivenessTracker;
use rainstorm_sdfs::{FsError, Sdfs};
use rainstorm_sql_service::{Current, Master};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use crate::context::Context;
use crate::monitor::Skews;

/// The interval at which the Raft group and the ring layout are reconciled with the membership.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(500);
/// The number of such rounds without a leader after which a warning is logged.
const ROUNDS_WITHOUT_LEADER: usize = 10;
/// The interval between attempts to open the master.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a stopping leader waits for the transfer of leadership.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);

/// A node's Raft replica, and the master that it runs while it is the leader.
pub(super) struct MasterRole {
    files: Sdfs,
    current: watch::Sender<Option<Arc<Master>>>,
    skews: Skews,
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl MasterRole {
    /// Starts the role. If the node is already the leader, as a sole master is, also opens the
    /// master.
    ///
    /// # Errors
    /// If the list of jobs cannot be read.
    pub(super) async fn start(
        files: Sdfs,
        context: Context,
        gossip: Arc<Gossip>,
        resumes_jobs: bool,
    ) -> Result<Self> {
        let current = watch::Sender::new(None);
        let mut open_term = files.lead().borrow().own_term;
        if let Some(term) = open_term {
            match open(&context, term, resumes_jobs).await {
                // The master's files may be on nodes that can join only once this one serves.
                Err(error) if resumes_jobs && error.kind() == ErrorKind::Retry => open_term = None,
                opened => {
                    current.send_replace(Some(opened?));
                    gossip.leads(term);
                }
            }
        }
        let follow_leadership = follow_leadership(
            files.clone(),
            context.clone(),
            gossip,
            resumes_jobs,
            current.clone(),
            open_term,
        );
        let skews = Skews::default();
        let tasks = vec![
            rainstorm_base::spawn(skews.clone().measure(context.clone(), current.subscribe())),
            rainstorm_base::spawn(follow_leadership),
            rainstorm_base::spawn(reconcile(files.clone(), context, current.subscribe())),
        ];
        let tasks = tasks.into_iter().map(AbortOnDropHandle::new).collect();
        Ok(Self { files, current, skews, tasks })
    }

    /// Returns a receiver of this node's master, which is `None` unless the node is the leader.
    pub(super) fn current(&self) -> Current {
        self.current.subscribe()
    }

    /// Returns the skews of the other nodes' clocks, which it measures while it is the leader.
    pub(super) fn skews(&self) -> Skews {
        self.skews.clone()
    }

    /// Transfers leadership, so that another master adopts the submitted jobs. Cancels all other
    /// jobs.
    pub(super) async fn stop(mut self, context: &Context) {
        let master = self.current.borrow().clone();
        let mut lead = self.files.lead();
        let has_others = lead.borrow().voters.len() > 1;
        if let Some(master) = master {
            if has_others {
                master.resign();
            }
            master.cancel_jobs().await;
        }
        // This node must not open a master again.
        self.tasks.clear();
        if has_others && lead.borrow().own_term.is_some() {
            self.files.replica().hand_over().await;
            let handed_over = lead.wait_for(|lead| lead.own_term.is_none());
            tokio::select! {
                _ = handed_over => {}
                () = context.clock.sleep(HAND_OVER_TIMEOUT) => {}
            }
        }
    }
}

async fn open(context: &Context, term: u64, resumes_jobs: bool) -> Result<Arc<Master>> {
    let master = Master::open_with_limits(context.for_master()?, term, context.limits);
    let master = Arc::new(master.await?.with_dialects(context.dialects));
    if resumes_jobs {
        master.resume_submitted();
    } else {
        master.delete_needless_files(true);
    }
    Ok(master)
}

/// Opens a master when the node becomes the leader, and resigns it when the node steps down.
async fn follow_leadership(
    files: Sdfs,
    context: Context,
    gossip: Arc<Gossip>,
    resumes_jobs: bool,
    current: watch::Sender<Option<Arc<Master>>>,
    mut open_term: Option<u64>,
) {
    let mut lead = files.lead();
    loop {
        let term = lead.borrow_and_update().own_term;
        if open_term.is_some() && term != open_term {
            gossip.leads(0);
            if let Some(master) = current.send_replace(None) {
                tracing::info!("another master leads");
                master.resign();
            }
            open_term = None;
        }
        let Some(term) = term.filter(|_| open_term.is_none()) else {
            if lead.changed().await.is_err() {
                return;
            }
            continue;
        };
        match open(&context, term, resumes_jobs).await {
            Ok(master) => {
                tracing::info!(term, "this master leads");
                current.send_replace(Some(master));
                gossip.leads(term);
                open_term = Some(term);
            }
            Err(error) => {
                let cause = std::error::Error::source(&error).map(ToString::to_string);
                tracing::warn!(error = %error, cause, "this master cannot lead yet");
                context.clock.sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Reconciles the Raft group with the masters that are alive, and the ring layout with the nodes
/// that are alive.
async fn reconcile(files: Sdfs, context: Context, current: Current) {
    let (mut without_leader, mut liveness) = (0, LivenessTracker::default());
    loop {
        context.clock.sleep(RECONCILE_INTERVAL).await;
        let members = context.members.members().into_iter();
        let alive = members.filter(|(_, health)| *health == Health::Alive);
        let alive: Vec<Member> = alive.map(|(member, _)| member).collect();
        let masters = alive.iter().filter(|member| member.roles.contains(&Role::Master));
        let mut present: BTreeSet<_> = masters.map(|member| member.uuid).collect();
        present.retain(|node| !files.chunks().topology().layout.is_leaving(*node));
        let lead = files.lead().borrow().clone();
        without_leader = if lead.leader.is_none() { without_leader + 1 } else { 0 };
        if without_leader == ROUNDS_WITHOUT_LEADER {
            let error = files.explain_lost_quorum(FsError::NotLeading);
            tracing::warn!(%error, "there is no leader: a quorum of the voters must be reachable");
        }
        if lead.voters.len() > 1 {
            let files = files.clone();
            let _ = tokio::task::spawn_blocking(move || files.save_voter_names()).await;
        }
        let leads_others = lead.own_term.is_some() && !(lead.is_alone() && present.len() == 1);
        if leads_others {
            files.replica().reconcile_voters(present).await;
        }
        if lead.own_term.is_some() {
            let disk =
                |member: &Member| Disk { zone: Arc::clone(&member.zone), weight: member.weight };
            let disks = alive.iter().map(|member| (member.uuid, disk(member))).collect();
            let master = current.borrow().clone();
            let listed = master.map_or_else(|| context.members.list(), |master| master.members());
            let left = uuids_of(&listed, |member| member.state() == Some(MemberState::Left));
            let maintained =
                uuids_of(&listed, |member| member.admin_state() == Some(AdminState::Maintenance));
            files.reconcile_layout(&mut liveness, &disks, &left, &maintained).await;
        } else {
            liveness = LivenessTracker::default();
        }
    }
}

fn uuids_of(
    members: &[MemberStatus],
    predicate: impl Fn(&&MemberStatus) -> bool,
) -> BTreeSet<Uuid> {
    members.iter().filter(predicate).filter_map(|member| member.uuid.parse().ok()).collect()
}
