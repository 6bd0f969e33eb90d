//! The administrative states of nodes: draining and maintenance.
//!
//! ```text
//! members/admin-states   the drained and maintained nodes, for the next leader
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::format::{Format, NewerFormat};
use rainstorm_base::time::{Clock, TimestampMs};
use rainstorm_core::Result;
use rainstorm_jobs::{Message, WorkerId, json};
use rainstorm_macros::boxed;
use rainstorm_membership::boot_of;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::state::AdminState;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::workers::Workers;
use crate::context::Context;
use crate::registry::jobs::Jobs;

const FORMAT: Format = Format::new("admin states", 1).with_field("format");
/// How long a drain waits for the tasks to move.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval at which a drain checks its progress.
const DRAIN_INTERVAL: Duration = Duration::from_millis(20);

/// The stored form of the nodes that accept no new tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AdminStates {
    #[serde(default)]
    format: u32,
    /// The drained incarnation of each node. A node accepts tasks again after it restarts.
    drained: BTreeMap<String, u64>,
    /// The end of each node's maintenance, by the wall clock, because monotonic time does not carry
    /// over to another leader.
    maintained: BTreeMap<String, TimestampMs>,
}

/// Refuses stored states that a newer release wrote.
async fn check_version(store: &dyn ObjectStore) -> Result<(), NewerFormat> {
    let stored = async { store.get(&path()).await?.bytes().await }.await;
    stored.map_or(Ok(()), |bytes| FORMAT.parse(bytes).map(drop))
}

fn path() -> Path {
    Path::from("members").join("admin-states")
}

impl AdminStates {
    /// Reads the states that the previous leader stored. An unreadable file is logged and ignored,
    /// because it must not prevent a master from leading.
    ///
    /// # Errors
    /// `Storage` if not even the file's metadata can be read.
    async fn read(store: &Arc<dyn ObjectStore>) -> Result<Option<Self>> {
        let error = match json::read::<Self>(&**store, &path(), FORMAT).await {
            Ok(states) => return Ok(states.map(|(states, _)| states)),
            Err(error) if store.head(&path()).await.is_err() => return Err(error),
            Err(error) => error.to_string(),
        };
        tracing::error!(
            path = %path(), error,
            "cannot read the admin states; drained nodes accept tasks again"
        );
        Ok(None)
    }

    /// Captures the current states of the workers. `boots` has the latest incarnation of each.
    fn of(workers: &Workers, boots: &BTreeMap<WorkerId, u64>, clock: &dyn Clock) -> Self {
        let (now, now_ms) = (clock.instant(), clock.now_ms());
        let name = |node: &WorkerId| node.as_str().to_owned();
        let drained = boots.iter().filter(|(node, boot)| workers.is_leaving(node, **boot));
        let until = |time: Duration| now_ms.saturating_add(time.as_millis() as TimestampMs);
        let maintained = workers.maintained();
        let maintained = maintained.iter().filter(|(_, until)| **until > now);
        Self {
            format: FORMAT.version(),
            drained: drained.map(|(node, boot)| (name(node), *boot)).collect(),
            maintained: maintained.map(|(node, end)| (name(node), until(end.since(now)))).collect(),
        }
    }

    /// Applies the states to the workers.
    fn apply(self, workers: &Workers, clock: &dyn Clock) {
        let (now, now_ms) = (clock.instant(), clock.now_ms());
        workers.leave(self.drained.into_iter().map(|(name, boot)| (WorkerId::new(&name), boot)));
        for (name, until) in self.maintained {
            let rest_ms = u64::try_from(until.saturating_sub(now_ms)).unwrap_or(0);
            workers.maintain(WorkerId::new(&name), now + Duration::from_millis(rest_ms));
        }
    }
}

/// Drains nodes and puts them into maintenance.
pub struct Admin {
    node: Context,
    workers: Workers,
    jobs: Arc<Jobs>,
    /// Held while the states are written.
    saving: Mutex<()>,
}

impl Admin {
    /// Restores the states that the previous leader stored.
    ///
    /// # Errors
    /// `Storage`.
    pub(crate) async fn open(node: &Context, workers: &Workers, jobs: &Arc<Jobs>) -> Result<Self> {
        if let Some(stored) = AdminStates::read(&node.files).await? {
            stored.apply(workers, &*node.clock);
        }
        let (node, workers, jobs) = (node.clone(), workers.clone(), Arc::clone(jobs));
        Ok(Self { node, workers, jobs, saving: Mutex::default() })
    }

    /// Returns whether another worker could take the tasks of this one.
    pub fn can_spare(&self, worker: &WorkerId) -> bool {
        self.workers.has_substitute(worker)
    }

    /// Moves a worker's jobs to other workers, and places no new tasks on it. Returns the ids of
    /// the jobs that are still on it after the timeout.
    #[boxed]
    pub async fn drain(&self, worker: &WorkerId) -> Vec<String> {
        self.workers.leaves(worker);
        for job in self.jobs.on(worker) {
            job.send(Message::WorkerLeaves(worker.clone()));
        }
        let clock = &self.node.clock;
        let deadline = clock.instant() + DRAIN_TIMEOUT;
        let move_away = async {
            while !self.jobs.on(worker).is_empty() && clock.instant() < deadline {
                clock.sleep(DRAIN_INTERVAL).await;
            }
        };
        tokio::join!(move_away, self.save());
        self.jobs.on(worker).iter().map(|job| job.id.as_str().to_owned()).collect()
    }

    /// Suspends failover for a node, and places no new tasks on it, for `duration`.
    #[boxed]
    pub async fn maintain(&self, node: WorkerId, duration: Duration) {
        self.workers.maintain(node, self.node.clock.instant() + duration);
        self.save().await;
    }

    /// Lists all nodes with their administrative states.
    pub fn members(&self) -> Vec<MemberStatus> {
        let mut members = self.node.members.list();
        for member in &mut members {
            member.admin_state = self.admin_state(member).into();
        }
        members
    }

    fn admin_state(&self, member: &MemberStatus) -> AdminState {
        let node = WorkerId::new(&member.name);
        if self.workers.is_maintained(&node) {
            AdminState::Maintenance
        } else if !self.workers.is_leaving(&node, boot_of(member.incarnation)) {
            AdminState::InService
        } else if self.jobs.on(&node).is_empty() {
            AdminState::Drained
        } else {
            AdminState::Draining
        }
    }

    /// Stores the states for the next leader.
    async fn save(&self) {
        // The lock ensures that the newest states are written last.
        let _one_at_a_time = self.saving.lock().await;
        let members = self.node.members.list().into_iter();
        let boots = members.map(|it| (WorkerId::new(&it.name), boot_of(it.incarnation))).collect();
        let states = AdminStates::of(&self.workers, &boots, &*self.node.clock);
        let files = &*self.node.files;
        let written = match check_version(files).await {
            Ok(()) => json::write(files, &path(), &states).await.map_err(|it| it.to_string()),
            Err(newer) => Err(newer.to_string()),
        };
        if let Err(error) = written {
            tracing::warn!(
                error,
                "cannot store the admin states; the next leader will not know them"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeMembers, files, master};

    #[tokio::test]
    async fn the_next_master_knows_what_was_asked_of_nodes() {
        let (members, files) = (Arc::new(FakeMembers::default()), files());
        let join = |name| members.join(name, 3, "127.0.0.1:1");
        ["drained", "maintained", "works"].into_iter().for_each(join);
        let first = master(&members, &files).await.admin;
        assert_eq!(first.drain(&WorkerId::new("drained")).await, Vec::<String>::new());
        first.maintain(WorkerId::new("maintained"), Duration::from_hours(1)).await;
        let next = master(&members, &files).await.admin;
        for admin in [first, next] {
            let slots = admin.workers.slots(&BTreeMap::new());
            let taking: Vec<_> = slots.iter().map(|slots| slots.worker.as_str()).collect();
            assert_eq!(taking, ["works"]);
            let states = admin.members().into_iter().map(|it| it.admin_state);
            assert_eq!(states.collect::<Vec<_>>(), ["drained", "maintenance", "in-service"]);
        }
        // A restart ends the drain.
        members.die("drained");
        members.join("drained", 4, "127.0.0.1:1");
        assert_eq!(master(&members, &files).await.admin.members()[2].admin_state, "in-service");
    }

    #[tokio::test]
    async fn unreadable_states_do_not_block_a_master_and_newer_ones_are_not_overwritten() {
        for (stored, is_kept) in [("{", false), (r#"{"format": 2, "other": []}"#, true)] {
            let (members, files) = (Arc::new(FakeMembers::default()), files());
            files.put(&path(), stored.into()).await.unwrap();
            let admin = master(&members, &files).await.admin;
            admin.maintain(WorkerId::new("node"), Duration::from_hours(1)).await;
            let found = files.get(&path()).await.unwrap().bytes().await.unwrap();
            assert_eq!(found == stored, is_kept, "{stored}");
        }
    }
}
