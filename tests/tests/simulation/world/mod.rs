//! Everything around the cluster: time, randomness, threads, the network and the object store.

mod clock;
mod network;
mod scheduler;
mod store;
mod threads;

use std::any::Any;
use std::fmt::{self, Debug, Display};
use std::io::{self, Write as _};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use std::time::Duration;

use rainstorm_base::environment::{Environment, Protocol};
use rainstorm_base::sync::lock;
use rainstorm_base::time::Clock;
use rainstorm_core::memory::ProcessBudget;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::io::DuplexStream;
use tokio::runtime::Handle;
use uuid::Uuid;

pub(crate) use self::clock::{START, Time};
pub(crate) use self::network::{Incoming, Network};
pub(crate) use self::scheduler::Scheduler;
pub(crate) use self::store::Store;
use crate::model::Model;
use crate::settings::{Mistake, Settings};

/// The exit status of a run in which the cluster has broken a promise.
pub(crate) const VIOLATION_STATUS: i32 = 3;
const MEMORY_BYTES: usize = 4 << 30;

/// The state that all parts of a run share.
pub(crate) struct World {
    pub(crate) settings: Settings,
    pub(crate) time: Arc<Time>,
    pub(crate) network: Network,
    /// Runs the network and the store, which finish their work also if the caller is killed.
    background: Handle,
    random: Mutex<StdRng>,
    model: Mutex<Model>,
    memory: Arc<ProcessBudget>,
    /// Whether faults may make statements fail.
    pub(crate) has_faults: AtomicBool,
    /// Whether the store and the source's database fail now and then.
    pub(crate) has_outage: AtomicBool,
}

impl World {
    pub(crate) fn new(settings: Settings, time: Arc<Time>, background: Handle) -> Self {
        Self {
            random: Mutex::new(StdRng::seed_from_u64(settings.seed)),
            settings,
            time,
            network: Network::default(),
            background,
            model: Mutex::default(),
            memory: Arc::new(ProcessBudget::new(MEMORY_BYTES)),
            has_faults: AtomicBool::new(false),
            has_outage: AtomicBool::new(false),
        }
    }

    pub(crate) fn model(&self) -> MutexGuard<'_, Model> {
        lock(&self.model)
    }

    pub(crate) fn has_mistake(&self, mistake: Mistake) -> bool {
        self.settings.mistake == Some(mistake)
    }

    pub(crate) fn number(&self, range: Range<i64>) -> i64 {
        lock(&self.random).random_range(range)
    }

    pub(crate) fn chance(&self, probability: f64) -> bool {
        lock(&self.random).random_bool(probability)
    }

    pub(crate) fn pick<T: Clone>(&self, choices: &[T]) -> Option<T> {
        choices.choose(&mut *lock(&self.random)).cloned()
    }

    /// Draws one of the weighted kinds of actions or faults that the run includes.
    pub(crate) fn draw<T: Copy + Debug>(&self, kinds: &[(T, usize)]) -> Option<T> {
        let included = kinds.iter().filter(|(kind, _)| self.settings.includes(kind));
        let tickets: Vec<T> = included.flat_map(|&(kind, weight)| vec![kind; weight]).collect();
        self.pick(&tickets)
    }

    pub(crate) fn duration(&self, milliseconds: Range<i64>) -> Duration {
        Duration::from_millis(self.number(milliseconds) as u64)
    }

    pub(crate) async fn pause(&self, milliseconds: Range<i64>) {
        self.time.sleep(self.duration(milliseconds)).await;
    }

    /// Returns whether a call of the store or of the source's database is to fail.
    pub(crate) fn call_fails(&self) -> bool {
        self.has_outage.load(Relaxed) && self.chance(0.1)
    }

    /// Adds a line to the trace.
    pub(crate) fn trace(&self, subject: &str, event: impl Display) {
        let seconds = self.time.now().saturating_sub(START).as_secs_f64();
        print(&format!("{seconds:8.3} {subject}: {event}"));
    }

    /// Ends the run, because the cluster has broken a promise.
    pub(crate) fn fail(&self, subject: &str, violation: impl Display) -> ! {
        self.trace(subject, format_args!("VIOLATION: {violation}"));
        std::process::exit(VIOLATION_STATUS)
    }
}

pub(crate) fn print(line: &str) {
    writeln!(io::stdout(), "{line}").expect("the standard output is open");
}

impl Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

/// Presents the world to the product's code.
pub(crate) struct Surroundings(pub(crate) &'static World);

impl Environment for Surroundings {
    fn clock(&self) -> &dyn Clock {
        &*self.0.time
    }

    fn unique_id(&self) -> Uuid {
        uuid::Builder::from_random_bytes(lock(&self.0.random).random()).into_uuid()
    }

    fn start_thread(&'static self, stack_bytes: usize, work: Box<dyn FnOnce() + Send>) {
        rainstorm_base::spawn(threads::run(self, stack_bytes, work));
    }

    fn wait(&self, poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>) {
        threads::wait(poll);
    }

    fn connect(&self, address: &str, protocol: Protocol) -> io::Result<DuplexStream> {
        self.0.network.connect(self.0, address, protocol)
    }

    fn memory_budget(&self) -> &dyn Any {
        &self.0.memory
    }
}
