//! What a master node does for the others: it takes part in the log, and leads jobs while it leads that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_engine::{ErrorKind, Result};
use rainstorm_membership::{Gossip, Health, Member, Role};
use rainstorm_proto::membership::MemberStatus;
use rainstorm_sdfs::ring::epoch::Disk;
use rainstorm_sdfs::ring::watch::Watch;
use rainstorm_sdfs::{FsError, Sdfs};
use rainstorm_sql as master;
use rainstorm_sql::Master;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use crate::context::Context;

/// Time between two looks at which masters there are.
const TEND_INTERVAL: Duration = Duration::from_millis(500);
/// Looks without a leader after which something is said.
const LOOKS_WITHOUT_LEADER: usize = 10;
/// Time between two tries to open the master.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long another master may take to take the lead of one that leaves.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);

/// A node's part in the log, and the master that runs in it while it leads.
pub(super) struct Leading {
    files: Sdfs,
    current: watch::Sender<Option<Arc<Master>>>,
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl Leading {
    /// Begins with the master, if the node leads already, as it does where there is no other.
    ///
    /// # Errors
    /// If the list of jobs cannot be read.
    pub(super) async fn begin(
        files: Sdfs,
        context: Context,
        gossip: Arc<Gossip>,
        takes_up: bool,
    ) -> Result<Self> {
        let current = watch::Sender::new(None);
        let mut led = files.lead().borrow().own_term;
        if let Some(term) = led {
            match open(&context, term, takes_up).await {
                // Its files may be on nodes that join once this one serves.
                Err(error) if takes_up && error.kind() == ErrorKind::Retry => led = None,
                opened => {
                    current.send_replace(Some(opened?));
                    gossip.leads(term);
                }
            }
        }
        let follow = follow(files.clone(), context.clone(), gossip, takes_up, current.clone(), led);
        let tasks = vec![
            tokio::spawn(follow),
            tokio::spawn(tend(files.clone(), context, current.subscribe())),
        ];
        let tasks = tasks.into_iter().map(AbortOnDropHandle::new).collect();
        Ok(Self { files, current, tasks })
    }

    /// Returns the master that runs here, now and after each change.
    pub(super) fn current(&self) -> master::Current {
        self.current.subscribe()
    }

    /// Lets another master lead and adopt what was submitted. Stops all other jobs.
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
        // Whoever leads next is none of this node.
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

async fn open(context: &Context, term: u64, takes_up: bool) -> Result<Arc<Master>> {
    let master = Arc::new(Master::open(context.for_master()?, term).await?);
    if takes_up {
        master.take_up_submitted();
    }
    Ok(master)
}

/// Opens a master whenever the node begins to lead, and lets it go when it does not any more.
async fn follow(
    files: Sdfs,
    context: Context,
    gossip: Arc<Gossip>,
    takes_up: bool,
    current: watch::Sender<Option<Arc<Master>>>,
    mut led: Option<u64>,
) {
    let mut lead = files.lead();
    loop {
        let term = lead.borrow_and_update().own_term;
        if led.is_some() && term != led {
            gossip.leads(0);
            if let Some(master) = current.send_replace(None) {
                tracing::info!("another master leads");
                master.resign();
            }
            led = None;
        }
        let Some(term) = term.filter(|_| led.is_none()) else {
            if lead.changed().await.is_err() {
                return;
            }
            continue;
        };
        match open(&context, term, takes_up).await {
            Ok(master) => {
                tracing::info!(term, "this master leads");
                current.send_replace(Some(master));
                gossip.leads(term);
                led = Some(term);
            }
            Err(error) => {
                let cause = std::error::Error::source(&error).map(ToString::to_string);
                tracing::warn!(error = %error, cause, "this master cannot lead yet");
                context.clock.sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Has those masters decide that are there, and those nodes have chunks.
async fn tend(files: Sdfs, context: Context, current: master::Current) {
    let (mut without_leader, mut watch) = (0, Watch::default());
    loop {
        context.clock.sleep(TEND_INTERVAL).await;
        let members = context.members.members().into_iter();
        let alive = members.filter(|(_, health)| *health == Health::Alive);
        let alive: Vec<Member> = alive.map(|(member, _)| member).collect();
        let masters = alive.iter().filter(|member| member.roles.contains(&Role::Master));
        let mut present: BTreeSet<_> = masters.map(|member| member.uuid).collect();
        present.retain(|node| !files.chunks().layout().epoch.is_leaving(*node));
        let lead = files.lead().borrow().clone();
        without_leader = if lead.leader.is_none() { without_leader + 1 } else { 0 };
        if without_leader == LOOKS_WITHOUT_LEADER {
            let error = files.name_the_missing(FsError::NotLeading);
            tracing::warn!(%error, "no master leads: most of those that vote have to be there");
        }
        if lead.voters.len() > 1 {
            let files = files.clone();
            let _ = tokio::task::spawn_blocking(move || files.keep_names()).await;
        }
        let leads_others = lead.own_term.is_some() && !(lead.is_alone() && present.len() == 1);
        if leads_others {
            files.replica().tend(present).await;
        }
        if lead.own_term.is_some() {
            let disk =
                |member: &Member| Disk { zone: Arc::clone(&member.zone), weight: member.weight };
            let disks = alive.iter().map(|member| (member.uuid, disk(member))).collect();
            let master = current.borrow().clone();
            let listed = master.map_or_else(|| context.members.list(), |master| master.members());
            let left = those(&listed, |member| member.state == "left");
            let maintained = those(&listed, |member| member.admin_state == "maintenance");
            files.tend_epoch(&mut watch, &disks, &left, &maintained).await;
        } else {
            watch = Watch::default();
        }
    }
}

fn those(members: &[MemberStatus], are: impl Fn(&&MemberStatus) -> bool) -> BTreeSet<Uuid> {
    members.iter().filter(are).filter_map(|member| member.uuid.parse().ok()).collect()
}
