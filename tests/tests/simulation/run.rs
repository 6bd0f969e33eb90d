//! One run: rounds in which all clients act at once, and after which the cluster must catch up.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use rainstorm_base::environment;
use rainstorm_base::threads::PLAN_STACK_BYTES;
use tokio::task::JoinHandle;
use tracing_subscriber::EnvFilter;

use crate::ageing;
use crate::clients::writer::Writer;
use crate::clients::{Client, guest, migrations, reader, schema, source, subscriber, windows};
use crate::cluster::{Cluster, FAULTS, Fault};
use crate::connector::Database;
use crate::model::{Model, WRITERS};
use crate::settings::{Mistake, Settings};
use crate::world::{START, Scheduler, Store, Surroundings, Time, World};

const ROUNDS: usize = 4;
const SUBSCRIBERS: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    /// No statement may fail.
    Calm,
    Faults,
    /// A backup is taken while the clients act, and the cluster then returns to it.
    Restore,
}

const KINDS: [(Round, usize); 3] = [(Round::Calm, 1), (Round::Faults, 4), (Round::Restore, 1)];

/// Makes a run in this process, and writes its trace to the standard output.
pub(crate) fn run_and_exit(settings: Settings) -> ! {
    rainstorm_interposer::simulate(settings.seed, START);
    // The product catches panics, and would report them as errors, which faults excuse.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(1);
    }));
    if let Ok(filter) = EnvFilter::try_from_default_env() {
        tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).init();
    }
    // A new thread draws the keys of its hash tables from the seed.
    let thread = std::thread::Builder::new().stack_size(PLAN_STACK_BYTES);
    thread
        .spawn(|| Run::start(settings).finish())
        .expect("a thread starts")
        .join()
        .expect("no panic");
    std::process::exit(0)
}

struct Run {
    world: &'static World,
    cluster: Cluster,
    database: &'static Database,
}

impl Run {
    fn start(settings: Settings) -> Self {
        let time = Arc::new(Time::new());
        let mut scheduler = Scheduler::new(settings.seed, Arc::clone(&time));
        let world =
            &*Box::leak(Box::new(World::new(settings, time, scheduler.start("background"))));
        environment::enter(Box::leak(Box::new(Surroundings(world))));
        let database = &*Box::leak(Box::new(Database::new(world)));
        rainstorm_core::connector::register(database);
        Self { world, cluster: Cluster::start(world, scheduler), database }
    }

    fn finish(mut self) -> ! {
        if let Some(days) = self.world.settings.days {
            ageing::check(self.world, &mut self.cluster, days);
            std::process::exit(0)
        }
        let mut client = self.client("schema");
        self.cluster.finish("the schema exists", async move {
            schema::set_up(&mut client).await;
            guest::set_up(&mut client).await;
        });
        for _ in 0..ROUNDS {
            self.play(self.world.draw(&KINDS).unwrap_or(Round::Calm));
        }
        std::process::exit(0)
    }

    fn client(&self, name: &str) -> Client {
        Client::new(self.world, &self.cluster.leaders(), name)
    }

    fn play(&mut self, round: Round) {
        let world = self.world;
        world.trace("round", format_args!("{round:?}"));
        world.has_faults.store(round == Round::Faults, Relaxed);
        let must_stop = &*Box::leak(Box::new(AtomicBool::new(false)));
        let writes_have_ended = &*Box::leak(Box::new(AtomicBool::new(false)));
        let actors = self.start_actors(must_stop);
        let subscribers: Vec<_> = (0..SUBSCRIBERS)
            .map(|number| {
                let mut client = self.client(&format!("subscriber-{number}"));
                self.spawn(async move { subscriber::follow(&mut client, writes_have_ended).await })
            })
            .collect();
        self.cluster.run_for(500..2500);
        let backup = (round == Round::Restore).then(|| self.back_up());
        for _ in 0..if round == Round::Faults { world.number(1..4) } else { 0 } {
            self.inject_fault();
            self.cluster.run_for(0..2000);
        }
        self.cluster.run_for(500..1500);
        must_stop.store(true, Relaxed);
        self.cluster
            .wait_until("all statements end", || actors.iter().all(JoinHandle::is_finished));
        self.check_everything();
        writes_have_ended.store(true, Relaxed);
        let have_ended = || subscribers.iter().all(JoinHandle::is_finished);
        self.cluster.wait_until("the subscribers have all changes", have_ended);
        if let Some((store, model)) = backup {
            self.restore(store, model);
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.cluster.clients.spawn(Box::pin(task))
    }

    /// Starts the clients that run one statement after another until they `must_stop`.
    fn start_actors(&self, must_stop: &'static AtomicBool) -> Vec<JoinHandle<()>> {
        let Self { world, database, .. } = *self;
        let continues_after = move |milliseconds| async move {
            world.pause(milliseconds).await;
            !must_stop.load(Relaxed)
        };
        let mut actors = Vec::from(WRITERS.map(|author| {
            let mut writer = Writer::new(self.client(&format!("writer-{author}")), author);
            self.spawn(async move {
                while continues_after(0..800).await {
                    writer.act().await;
                }
            })
        }));
        let mut client = self.client("reader");
        actors.push(self.spawn(async move {
            while continues_after(0..1500).await {
                reader::read_at_random(&mut client).await;
            }
        }));
        let mut client = self.client("poller");
        actors.push(self.spawn(async move {
            while continues_after(0..500).await {
                reader::poll(&mut client).await;
            }
        }));
        let mut admin = self.client("admin");
        let user = self.client("guest");
        actors.push(self.spawn(async move {
            while continues_after(0..3000).await {
                guest::grant_and_revoke(&mut admin, &user).await;
            }
        }));
        let mut client = self.client("windows");
        actors.push(self.spawn(async move {
            while continues_after(0..2500).await {
                windows::append_at_random(&mut client).await;
            }
        }));
        let mut client = self.client("source");
        actors.push(self.spawn(async move {
            while continues_after(0..2500).await {
                source::commit_at_random(&mut client, database).await;
            }
        }));
        let mut client = self.client("schema");
        actors.push(self.spawn(async move {
            while continues_after(0..2000).await {
                schema::change_at_random(&mut client).await;
            }
        }));
        actors
    }

    fn inject_fault(&mut self) {
        let fault = match self.world.settings.mistake {
            // These mistakes have no effect without their fault.
            Some(Mistake::StoreLosesWrites) => Some(Fault::KillLeader),
            Some(Mistake::StoreIgnoresConditions) => Some(Fault::FreezeLeader),
            _ => self.world.draw(&FAULTS),
        };
        if let Some(fault) = fault {
            self.cluster.inject(fault);
        }
    }

    /// Waits until all relations and sinks have all writes.
    fn check_everything(&mut self) {
        let Self { world, database, .. } = *self;
        let mut client = self.client("checker");
        let read = async move {
            reader::read_everything(&mut client).await;
            windows::check(&mut client).await;
            let Some(rows) = schema::check_migrations(&mut client).await else { return };
            while !database.has_rows(migrations::SINK, &rows) {
                world.pause(200..1000).await;
            }
        };
        self.cluster.finish("all relations can be read", read);
        self.cluster.wait_until("the sinks have all changes", || database.has_all_changes());
    }

    fn back_up(&mut self) -> (Store, Model) {
        let world = self.world;
        self.cluster.wait_until("the schema is at rest", || !world.model().is_changing_schema);
        world.trace("round", "backup");
        (self.cluster.store.backup(), world.model().clone())
    }

    fn restore(&mut self, store: Store, model: Model) {
        self.world.has_faults.store(true, Relaxed);
        self.world.model().restore(model);
        self.cluster.restore(store);
        let mut client = self.client("restorer");
        let writers = WRITERS.map(|author| Writer::new(self.client("restorer"), author));
        self.cluster.finish("the restored cluster works", async move {
            schema::drop_sinks(&mut client).await;
            for mut writer in writers {
                writer.resolve_doubt().await;
            }
            source::await_mirror(&mut client).await;
        });
        self.check_everything();
    }
}
