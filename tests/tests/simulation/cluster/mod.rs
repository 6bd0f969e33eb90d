//! A leader, two other masters and one to four workers, and the faults that strike them.
//!
//! A failover starts a new master. The other two only serve reads.

mod membership;
mod node;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_membership::{Event, Member, Membership as _, NodeId, Role};
use rainstorm_net::dial::Caller;
use rainstorm_sql_service::Replicas;
use rainstorm_sql_service::backup::Outside;
use rainstorm_sql_service::service::leader::Leaders;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use uuid::Uuid;

use self::membership::Members;
use self::node::{Node, route_to_leader};
use crate::settings::Mistake;
use crate::world::{Scheduler, Store, World};

const WORKERS: [&str; 4] = ["worker-1", "worker-2", "worker-3", "worker-4"];
const READING_MASTERS: [&str; 2] = ["reading-1", "reading-2"];
const SLOTS: usize = 2;
/// The simulated time after which waiting for the cluster fails the run.
const PATIENCE: Duration = Duration::from_mins(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    KillLeader,
    /// The leader stops for a while, and then continues without knowing of its successor.
    FreezeLeader,
    /// The leader learns at once that it has lost its term.
    DeposeLeader,
    /// Another master hears nothing from the leader for a while, and its clients keep reading.
    CutOffMaster,
    KillWorker,
    FreezeWorker,
    /// A worker joins, or one leaves permanently.
    ResizeCluster,
    CutConnections,
    /// The store and the source's database are slow, and fail some calls.
    Outage,
}

pub(crate) const FAULTS: [(Fault, usize); 9] = [
    (Fault::KillLeader, 3),
    (Fault::FreezeLeader, 3),
    (Fault::DeposeLeader, 1),
    (Fault::CutOffMaster, 3),
    (Fault::KillWorker, 2),
    (Fault::FreezeWorker, 1),
    (Fault::ResizeCluster, 2),
    (Fault::CutConnections, 2),
    (Fault::Outage, 3),
];

pub(crate) struct Cluster {
    world: &'static World,
    pub(crate) scheduler: Scheduler,
    pub(crate) store: Store,
    members: Arc<Members>,
    /// The process of the clients.
    pub(crate) clients: Handle,
    /// The handle of each of the `READING_MASTERS`.
    replicas: Vec<Replicas>,
    term: u64,
    /// How many of the `WORKERS` are members.
    workers: usize,
    /// The number of nodes that have been started, which serves as their incarnation.
    starts: u64,
    /// Dropping it tells the leader that it has lost its term.
    leadership: Option<oneshot::Sender<()>>,
}

impl Cluster {
    pub(crate) fn start(world: &'static World, mut scheduler: Scheduler) -> Self {
        let mut cluster = Self {
            world,
            clients: scheduler.start("clients"),
            scheduler,
            store: Store::new(world),
            members: Arc::default(),
            replicas: Vec::new(),
            term: 0,
            workers: world.pick(&[1, 2, 2, 3]).expect("a number"),
            starts: 0,
            leadership: None,
        };
        cluster.start_nodes();
        cluster
    }

    /// Returns the connection through which a client reaches the leader. Two in three also read from another master.
    pub(crate) fn leaders(&self) -> Arc<Leaders> {
        let _entered = self.clients.enter();
        let route = route_to_leader(&self.members, Caller::default());
        let replicas = self.replicas.get(self.world.number(0..3) as usize).cloned();
        Arc::new(Leaders::new(route, Arc::clone(&self.world.time) as _).with_replicas(replicas))
    }

    pub(crate) fn wait_until(&mut self, expectation: &str, condition: impl Fn() -> bool) {
        if !self.scheduler.run_until(PATIENCE, condition) {
            self.world.fail("cluster", format_args!("waited {PATIENCE:?} until {expectation}"));
        }
    }

    /// Runs the cluster until a task of the clients has finished.
    pub(crate) fn finish<T: Send + 'static>(
        &mut self,
        expectation: &str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let task = self.clients.spawn(Box::pin(task));
        self.wait_until(expectation, || task.is_finished());
        task.now_or_never().expect("it has finished").expect("a panic ends the process")
    }

    pub(crate) fn run_for(&mut self, milliseconds: Range<i64>) {
        self.scheduler.run_for(self.world.duration(milliseconds));
    }

    /// Returns the number of channels that are kept for the events of the membership.
    pub(crate) fn member_subscribers(&self) -> usize {
        self.members.subscribers()
    }

    /// Injects a fault, and returns once a leader and all workers are members again.
    pub(crate) fn inject(&mut self, fault: Fault) {
        self.world.trace("fault", format_args!("{fault:?}"));
        let leader = self.leader();
        let worker = self.world.pick(self.workers()).expect("there are workers");
        match fault {
            Fault::KillLeader => {
                self.scheduler.kill(&leader);
                if self.world.has_mistake(Mistake::StoreLosesWrites) {
                    self.store.lose_last_files();
                }
                self.run_for(0..1500);
                self.elect();
                self.remove(&leader);
            }
            Fault::FreezeLeader => self.freeze_leader(&leader),
            Fault::DeposeLeader => {
                self.leadership = None;
                self.run_for(0..200);
                self.elect();
                self.run_for(0..1000);
                self.remove(&leader);
            }
            Fault::CutOffMaster => self.cut_off_master(),
            Fault::KillWorker => {
                self.scheduler.kill(worker);
                self.run_for(0..1000);
                // A worker that restarts quickly is never declared dead.
                if self.world.chance(0.5) {
                    self.remove(worker);
                    self.run_for(0..3000);
                }
                self.start_worker(worker);
            }
            Fault::FreezeWorker => {
                self.scheduler.set_frozen(worker, true);
                self.run_for(0..1000);
                self.members.announce(&Event::Unreachable(NodeId::new(worker)));
                self.run_for(0..4000);
                self.scheduler.set_frozen(worker, false);
                self.members.announce(&Event::Reachable(NodeId::new(worker)));
            }
            Fault::ResizeCluster => self.resize(),
            Fault::CutConnections => self.world.network.cut_connections(self.world),
            Fault::Outage => {
                self.world.has_outage.store(true, Relaxed);
                self.run_for(200..3000);
                self.world.has_outage.store(false, Relaxed);
            }
        }
        self.world.trace("fault", "over");
    }

    /// Replaces all nodes by a cluster that starts from a backup.
    pub(crate) fn restore(&mut self, backup: Store) {
        self.world.trace("fault", "Restore");
        self.remove(&self.leader());
        for node in self.workers().iter().chain(&READING_MASTERS) {
            self.remove(node);
        }
        self.store = backup.clone();
        let detach = async move { Outside::of(Arc::new(backup)).await?.detach(false).await };
        if let Err(error) = self.finish("the backup is restored", detach) {
            self.world.fail("restore", error);
        }
        self.start_nodes();
    }

    fn freeze_leader(&mut self, leader: &str) {
        self.scheduler.set_frozen(leader, true);
        self.run_for(300..1500);
        let leadership = self.leadership.take();
        self.elect();
        self.run_for(0..1500);
        self.world.trace("fault", "the former leader continues");
        self.scheduler.set_frozen(leader, false);
        self.run_for(0..1500);
        drop(leadership);
        self.run_for(0..500);
        self.remove(leader);
    }

    /// The statements of its clients run in their own process, and so still find its last state.
    fn cut_off_master(&mut self) {
        let master = self.world.pick(&READING_MASTERS).expect("there are masters");
        self.scheduler.set_frozen(master, true);
        self.run_for(500..5000);
        self.scheduler.set_frozen(master, false);
    }

    fn resize(&mut self) {
        if self.workers == 1 || self.workers < WORKERS.len() && self.world.chance(0.5) {
            self.start_worker(WORKERS[self.workers]);
            self.workers += 1;
        } else {
            self.workers -= 1;
            self.scheduler.kill(WORKERS[self.workers]);
            self.members.announce(&Event::Left(NodeId::new(WORKERS[self.workers])));
        }
    }

    fn workers(&self) -> &'static [&'static str] {
        &WORKERS[..self.workers]
    }

    fn leader(&self) -> String {
        format!("master-{}", self.term)
    }

    fn start_nodes(&mut self) {
        for worker in self.workers() {
            self.start_worker(worker);
        }
        self.replicas.clear();
        for name in READING_MASTERS {
            let node = self.join(name, Role::Master);
            let process = self.scheduler.start(name);
            let _entered = process.enter();
            self.replicas.push(node.replicas());
        }
        self.elect();
    }

    fn elect(&mut self) {
        self.term += 1;
        let name = self.leader();
        let node = self.join(&name, Role::Master);
        let address = Arc::clone(&node.member.address);
        let (leadership, deposed) = oneshot::channel();
        self.leadership = Some(leadership);
        self.scheduler.start(&name).spawn(Box::pin(node.run_master(self.term, deposed)));
        let members = Arc::clone(&self.members);
        self.wait_until("a master leads", || members.leader().as_ref() == Some(&address));
        self.world.trace(&name, "leads");
    }

    fn start_worker(&mut self, name: &str) {
        let node = self.join(name, Role::Worker);
        self.scheduler.start(name).spawn(Box::pin(node.run_worker()));
    }

    fn join(&mut self, name: &str, role: Role) -> Node {
        self.starts += 1;
        let member = Member {
            id: NodeId::new(name),
            uuid: Uuid::from_u128(name.bytes().fold(0, |id, byte| id << 8 | u128::from(byte))),
            incarnation: self.starts,
            address: format!("{name}:1").into(),
            slots: if role == Role::Worker { SLOTS } else { 0 },
            roles: vec![role],
            zone: "".into(),
            weight: 1,
            version: env!("CARGO_PKG_VERSION").into(),
            leading_term: 0,
        };
        self.members.announce(&Event::Joined(member.clone()));
        let files = Arc::new(self.store.clone());
        Node { world: self.world, member, members: Arc::clone(&self.members), files }
    }

    fn remove(&mut self, name: &str) {
        self.scheduler.kill(name);
        self.members.announce(&Event::Dead(NodeId::new(name)));
    }
}
