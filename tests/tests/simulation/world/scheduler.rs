//! Runs all simulated processes on the current thread.
//!
//! Each process is a Tokio runtime without threads. The scheduler picks a process that has work, and
//! runs it until it is idle. Once all are idle, the clock jumps to the next deadline.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Notify;

use super::Time;

/// Tokio does not reveal when its own timers are due, so every process gets a turn at this interval.
const TIMER_INTERVAL: Duration = Duration::from_millis(100);

struct Process {
    runtime: Runtime,
    /// Notified when the runtime has no task left to run.
    idle: Arc<Notify>,
    is_frozen: bool,
    must_check_timers: bool,
}

impl Process {
    fn is_ready(&self) -> bool {
        let has_woken_tasks = self.runtime.metrics().global_queue_depth() > 0;
        !self.is_frozen && (self.must_check_timers || has_woken_tasks)
    }

    fn run_until_idle(&mut self) {
        self.must_check_timers = false;
        self.runtime.block_on(async {
            // This makes the runtime fire its timers.
            tokio::task::yield_now().await;
            self.idle.notified().await;
        });
    }
}

pub(crate) struct Scheduler {
    processes: BTreeMap<String, Process>,
    time: Arc<Time>,
    random: StdRng,
    next_timer_check: Duration,
}

impl Scheduler {
    pub(crate) fn new(seed: u64, time: Arc<Time>) -> Self {
        let random = StdRng::seed_from_u64(!seed);
        Self { processes: BTreeMap::new(), next_timer_check: time.now(), time, random }
    }

    /// Starts a process without tasks.
    pub(crate) fn start(&mut self, name: &str) -> Handle {
        let idle = Arc::new(Notify::new());
        let parked = Arc::clone(&idle);
        let mut builder = Builder::new_current_thread();
        builder.enable_time().on_thread_park(move || parked.notify_waiters());
        let runtime = builder.build().expect("a runtime without threads starts");
        let handle = runtime.handle().clone();
        let process = Process { runtime, idle, is_frozen: false, must_check_timers: false };
        self.processes.insert(name.to_owned(), process);
        handle
    }

    /// Drops all tasks of a process, which closes its connections.
    pub(crate) fn kill(&mut self, name: &str) {
        self.processes.remove(name);
    }

    pub(crate) fn set_frozen(&mut self, name: &str, is_frozen: bool) {
        self.processes.get_mut(name).expect("the process runs").is_frozen = is_frozen;
    }

    /// Lets time pass in which no process runs.
    pub(crate) fn skip(&mut self, time: Duration) {
        self.time.skip(time);
        self.next_timer_check = self.time.now();
    }

    /// Counts the tasks of all processes.
    pub(crate) fn tasks(&self) -> usize {
        self.processes.values().map(|process| process.runtime.metrics().num_alive_tasks()).sum()
    }

    pub(crate) fn run_for(&mut self, time: Duration) {
        self.run_until(time, || false);
    }

    /// Runs until a condition holds. Returns false if `timeout` passes first.
    pub(crate) fn run_until(&mut self, timeout: Duration, condition: impl Fn() -> bool) -> bool {
        let deadline = self.time.now() + timeout;
        while !condition() {
            if self.run_one() {
                continue;
            }
            if self.time.now() >= deadline {
                return false;
            }
            self.time.advance(deadline.min(self.next_timer_check));
            if self.time.now() >= self.next_timer_check {
                self.next_timer_check += TIMER_INTERVAL;
                self.processes.values_mut().for_each(|process| process.must_check_timers = true);
            }
        }
        true
    }

    /// Gives a turn to a random process that has work. Returns false if there is none.
    fn run_one(&mut self) -> bool {
        let processes = self.processes.values().enumerate();
        let ready: Vec<_> = processes.filter(|(_, process)| process.is_ready()).collect();
        let Some(&(index, _)) = ready.choose(&mut self.random) else { return false };
        self.processes.values_mut().nth(index).expect("a listed process").run_until_idle();
        true
    }
}
