//! A node's log: written to its disk, and kept in the cluster's files.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::log_target::EVENTS;
use rainstorm_base::time::SystemClock;
use rainstorm_engine::{Error, Result};
use rainstorm_logs as logs;
use rainstorm_logs::distributed::LogsOfNode;
use rainstorm_logs::{Config, Follower, Journal, Keeper, LogFiles, Queue, Writer};
use rainstorm_membership::{Health, Role};
use rainstorm_proto::logs::logs_server::LogsServer;
use tokio_util::task::AbortOnDropHandle;

use crate::context::Context;

/// Time between two times that new lines are put into the cluster's files: with the time that it takes,
/// less than a second.
const KEEP_INTERVAL: Duration = Duration::from_millis(750);
/// Times of these between two looks for old ones.
const KEEPS_BETWEEN_LOOKS: usize = 400;
/// How long the last lines may take to get there when a node ends.
const LAST_KEEP_TIMEOUT: Duration = Duration::from_millis(500);

/// What a node logs beside its own lines, and how much it keeps.
#[derive(Debug, Clone)]
pub struct LogConfig {
    /// Files of other services that it follows.
    pub files: Vec<LogFiles>,
    /// How long lines are kept; default 7 days. In the cluster's files the shortest of all nodes holds.
    pub kept_time: Duration,
    /// Compressed bytes on its disk, and again in the cluster's files; default 1 GiB. The oldest go first.
    pub kept_bytes: u64,
}

impl Default for LogConfig {
    fn default() -> Self {
        let Config { kept_bytes, kept_time, .. } = Config::default();
        Self { files: Vec::new(), kept_time, kept_bytes }
    }
}

/// What a node says, from its start on.
pub(super) struct Logging {
    journal: Arc<Journal>,
    /// Reads files of other services until it is dropped.
    follower: Follower,
    /// Writes until it is dropped.
    writer: Writer,
    /// Puts lines into the cluster's files.
    keeping: Option<AbortOnDropHandle<()>>,
}

impl Logging {
    /// Goes on with the log in a node's directory.
    ///
    /// # Errors
    /// `Io` where it cannot be read.
    pub(super) fn begin(
        data: &DataDirectory,
        (name, address): (&str, &str),
        config: &LogConfig,
    ) -> Result<Self> {
        let directory = data.path().join(logs::DIRECTORY);
        let failed = |error| Error::io(format!("open the log in {}", directory.display()), error);
        let LogConfig { files, kept_time, kept_bytes } = config.clone();
        let segment_bytes = Config::default().segment_bytes.min(kept_bytes as usize / 2);
        let config = Config { segment_bytes, kept_bytes, kept_time, ..Config::default() };
        let journal = Journal::open(&directory, config, SystemClock::now_us());
        let journal = Arc::new(journal.map_err(failed)?);
        let (queue, written) = (Queue::of_process(), Arc::clone(&journal));
        let now_us = SystemClock::now_us;
        let writer = Writer::start(Arc::clone(&queue), written, name.into(), now_us);
        let writer = writer.map_err(failed)?;
        let follower = Follower::start(files, &directory, queue, now_us).map_err(failed)?;
        let version = env!("CARGO_PKG_VERSION");
        tracing::info!(target: EVENTS, name, address, version, "node starts");
        Ok(Self { journal, follower, writer, keeping: None })
    }

    /// Returns the service that searches it.
    pub(super) fn service(&self, context: &Context) -> LogsServer<LogsOfNode> {
        let journal = Arc::clone(&self.journal);
        LogsOfNode { journal, node: context.identity.node_id }.service()
    }

    /// Puts lines into the cluster's files from now on.
    pub(super) fn keep(&mut self, context: &Context) {
        let keep = keep(self.keeper(context), self.journal.config(), context.clone());
        self.keeping = Some(AbortOnDropHandle::new(tokio::spawn(keep)));
    }

    fn keeper(&self, context: &Context) -> Keeper {
        let (journal, files) = (Arc::clone(&self.journal), Arc::clone(&context.files));
        Keeper::new(journal, files, context.identity.node_id)
    }

    /// Writes what has been said, also into the cluster's files while these can be reached.
    pub(super) async fn end(self, context: &Context) {
        tracing::info!(target: EVENTS, name = context.name, "node ends");
        let mut keeper = self.keeper(context);
        drop(self.keeping);
        let (follower, writer) = (self.follower, self.writer);
        // They wait for the disk.
        let _ = tokio::task::spawn_blocking(move || drop((follower, writer))).await;
        if outlives(context) && context.members.leader().is_some() {
            let _ = tokio::time::timeout(LAST_KEEP_TIMEOUT, keeper.keep()).await;
        }
    }
}

/// Tells whether the cluster's files are on other disks than the node's own.
fn outlives(context: &Context) -> bool {
    let members = context.members.members();
    members.iter().any(|(member, health)| {
        *health == Health::Alive
            && member.roles.contains(&Role::Master)
            && member.uuid != context.identity.node_id
    })
}

async fn keep(mut keeper: Keeper, config: Config, context: Context) {
    let (mut rounds, mut is_failing) = (0_usize, false);
    loop {
        context.clock.sleep(KEEP_INTERVAL).await;
        if !outlives(&context) {
            continue;
        }
        let mut kept = keeper.keep().await;
        if kept.is_ok() && (rounds.is_multiple_of(KEEPS_BETWEEN_LOOKS) || keeper.has_added_much()) {
            kept = keeper.remove_old(config, SystemClock::now_us()).await;
        }
        rounds += 1;
        // Said once: each line would be one more to keep.
        match kept {
            Ok(()) => is_failing = false,
            Err(error) if !is_failing => {
                is_failing = true;
                tracing::warn!(target: EVENTS, %error, "this log is on the node's own disk alone");
            }
            Err(_) => {}
        }
    }
}
