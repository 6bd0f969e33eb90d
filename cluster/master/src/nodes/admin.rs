//! What people have asked of nodes: that they are drained, or that their silence is borne for a while.
//!
//! ```text
//! members/admin-states   who gets nothing new, as the next master reads it
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::format::{Format, NewerFormat};
use rainstorm_base::time::{Clock, TimestampMs};
use rainstorm_engine::Result;
use rainstorm_jobs::{Message, WorkerId, json};
use rainstorm_membership::boot_of;
use rainstorm_proto::membership::MemberStatus;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::workers::Workers;
use crate::context::Context;
use crate::registry::jobs::Jobs;

/// The version of the layout.
const VERSION: u32 = 1;
const FORMAT: Format = Format::new("admin states", VERSION);
/// How long a worker that leaves waits for its tasks to move.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Time between two looks whether they have.
const DRAIN_INTERVAL: Duration = Duration::from_millis(20);

/// Nodes that get nothing new.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AdminStates {
    #[serde(default)]
    format: u32,
    /// Which start of each node is drained: the next one takes tasks again.
    drained: BTreeMap<String, u64>,
    /// Until when the silence of each node is borne, by the wall clock: no other lasts from one master to the
    /// next.
    maintained: BTreeMap<String, TimestampMs>,
}

/// The only field that every version has.
#[derive(Deserialize)]
struct Versioned {
    #[serde(default)]
    format: u32,
}

/// Refuses stored states that a newer release wrote.
async fn check_version(store: &dyn ObjectStore) -> Result<(), NewerFormat> {
    match json::read::<Versioned>(store, &path(), u16::MAX).await {
        Ok(Some((Versioned { format }, _))) => FORMAT.check(format),
        _ => Ok(()),
    }
}

fn path() -> Path {
    Path::from("members").join("admin-states")
}

impl AdminStates {
    /// Reads what the last master has written. What cannot be understood is named in the log and left out: it
    /// must not keep a master from leading.
    ///
    /// # Errors
    /// `Storage` if not even the file's metadata can be read.
    async fn read(store: &Arc<dyn ObjectStore>) -> Result<Option<Self>> {
        let error = match check_version(&**store).await {
            Err(newer) => newer.to_string(),
            Ok(()) => match json::read::<Self>(&**store, &path(), u16::MAX).await {
                Ok(states) => return Ok(states.map(|(states, _)| states)),
                Err(error) if store.head(&path()).await.is_err() => return Err(error),
                Err(error) => error.to_string(),
            },
        };
        tracing::error!(path = %path(), error, "nodes that were drained get tasks again");
        Ok(None)
    }

    /// Returns what is asked of the workers now, of those that `boots` has with their last start.
    fn of(workers: &Workers, boots: &BTreeMap<WorkerId, u64>, clock: &dyn Clock) -> Self {
        let (now, now_ms) = (clock.instant(), clock.now_ms());
        let name = |node: &WorkerId| node.as_str().to_owned();
        let drained = boots.iter().filter(|(node, boot)| workers.is_leaving(node, **boot));
        let until = |time: Duration| now_ms.saturating_add(time.as_millis() as TimestampMs);
        let maintained = workers.maintained();
        let maintained = maintained.iter().filter(|(_, until)| **until > now);
        Self {
            format: VERSION,
            drained: drained.map(|(node, boot)| (name(node), *boot)).collect(),
            maintained: maintained.map(|(node, end)| (name(node), until(end.since(now)))).collect(),
        }
    }

    /// Asks the same of the workers.
    fn apply(self, workers: &Workers, clock: &dyn Clock) {
        let (now, now_ms) = (clock.instant(), clock.now_ms());
        workers.leave(self.drained.into_iter().map(|(name, boot)| (WorkerId::new(&name), boot)));
        for (name, until) in self.maintained {
            let rest_ms = u64::try_from(until.saturating_sub(now_ms)).unwrap_or(0);
            workers.maintain(WorkerId::new(&name), now + Duration::from_millis(rest_ms));
        }
    }
}

/// Takes nodes out of service.
pub struct Admin {
    node: Context,
    workers: Workers,
    jobs: Arc<Jobs>,
    /// Held while the states are written.
    keeping: Mutex<()>,
}

impl Admin {
    /// Asks of the workers what the last master has asked of them.
    ///
    /// # Errors
    /// `Storage`.
    pub(crate) async fn open(node: &Context, workers: &Workers, jobs: &Arc<Jobs>) -> Result<Self> {
        if let Some(asked) = AdminStates::read(&node.files).await? {
            asked.apply(workers, &*node.clock);
        }
        let (node, workers, jobs) = (node.clone(), workers.clone(), Arc::clone(jobs));
        Ok(Self { node, workers, jobs, keeping: Mutex::default() })
    }

    /// Tells whether another worker could take the tasks of this one.
    pub fn can_spare(&self, worker: &WorkerId) -> bool {
        self.workers.slots(&BTreeMap::new()).iter().any(|other| other.worker != *worker)
    }

    /// Has the jobs on a worker go on with others, gives it nothing new, and returns the names of those that
    /// are still there after a while.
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
        tokio::join!(move_away, self.keep());
        self.jobs.on(worker).iter().map(|job| job.id.as_str().to_owned()).collect()
    }

    /// Bears a node's silence for a while, and gives it nothing new meanwhile.
    pub async fn maintain(&self, node: WorkerId, duration: Duration) {
        self.workers.maintain(node, self.node.clock.instant() + duration);
        self.keep().await;
    }

    /// Lists all nodes, with what people have asked of each.
    pub fn members(&self) -> Vec<MemberStatus> {
        let mut members = self.node.members.list();
        for member in &mut members {
            member.admin_state = self.admin_state(member).to_owned();
        }
        members
    }

    fn admin_state(&self, member: &MemberStatus) -> &'static str {
        let node = WorkerId::new(&member.name);
        if self.workers.is_maintained(&node) {
            "maintenance"
        } else if !self.workers.is_leaving(&node, boot_of(member.incarnation)) {
            "in-service"
        } else if self.jobs.on(&node).is_empty() {
            "drained"
        } else {
            "draining"
        }
    }

    /// Writes down what is asked of nodes, for the next master.
    async fn keep(&self) {
        // What is written last is what is asked last.
        let _one_at_a_time = self.keeping.lock().await;
        let members = self.node.members.list().into_iter();
        let boots = members.map(|it| (WorkerId::new(&it.name), boot_of(it.incarnation))).collect();
        let states = AdminStates::of(&self.workers, &boots, &*self.node.clock);
        let files = &*self.node.files;
        let written = match check_version(files).await {
            Ok(()) => json::write(files, &path(), &states).await.map_err(|it| it.to_string()),
            Err(newer) => Err(newer.to_string()),
        };
        if let Err(error) = written {
            tracing::warn!(error, "the next master will not know which nodes get nothing new");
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
        // One that starts anew is another one.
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
