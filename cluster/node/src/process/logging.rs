//! A node's log, which is written to its disk and archived in SDFS.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::log_target::EVENTS;
use rainstorm_base::time::SystemClock;
use rainstorm_core::{Error, Result};
use rainstorm_logs as logs;
use rainstorm_logs::distributed::LogService;
use rainstorm_logs::{Archiver, Config, Follower, Journal, Queue, Writer};
use rainstorm_membership::{Health, Role};
use rainstorm_proto::logs::logs_server::LogsServer;
use tokio_util::task::AbortOnDropHandle;

use crate::config::LogConfig;
use crate::context::Context;

/// The interval at which new lines are archived. Including the write, a line is archived within a
/// second.
const ARCHIVE_INTERVAL: Duration = Duration::from_millis(750);
/// The number of such rounds between deletions of expired lines.
const ROUNDS_PER_CLEANUP: usize = 400;
/// How long a stopping node waits for its last lines to be archived.
const FINAL_ARCHIVE_TIMEOUT: Duration = Duration::from_millis(500);

/// The tasks that write and archive a node's log.
pub(super) struct Logging {
    journal: Arc<Journal>,
    /// Reads files of other services until it is dropped.
    follower: Follower,
    /// Writes until it is dropped.
    writer: Writer,
    /// Archives lines in SDFS.
    archiving: Option<AbortOnDropHandle<()>>,
}

impl Logging {
    /// Opens the log in a node's data directory and starts appending to it.
    ///
    /// # Errors
    /// `Io` if it cannot be read.
    pub(super) fn start(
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
        let (queue, written) = (Queue::global(), Arc::clone(&journal));
        let now_us = SystemClock::now_us;
        let writer = Writer::start(Arc::clone(&queue), written, name.into(), now_us);
        let writer = writer.map_err(failed)?;
        let follower = Follower::start(files, &directory, queue, now_us).map_err(failed)?;
        let version = env!("CARGO_PKG_VERSION");
        tracing::info!(target: EVENTS, name, address, version, "node starts");
        Ok(Self { journal, follower, writer, archiving: None })
    }

    /// Returns the service that searches the log.
    pub(super) fn service(&self, context: &Context) -> LogsServer<LogService> {
        let journal = Arc::clone(&self.journal);
        LogService { journal, node: context.identity.node_id }.service()
    }

    /// Starts archiving lines in SDFS.
    pub(super) fn start_archiving(&mut self, context: &Context) {
        let archive = archive(self.archiver(context), self.journal.config(), context.clone());
        self.archiving = Some(AbortOnDropHandle::new(rainstorm_base::spawn(archive)));
    }

    fn archiver(&self, context: &Context) -> Archiver {
        let (journal, files) = (Arc::clone(&self.journal), Arc::clone(&context.files));
        Archiver::new(journal, files, context.identity.node_id)
    }

    /// Flushes the log, and archives its last lines if SDFS is reachable.
    pub(super) async fn stop(self, context: &Context) {
        tracing::info!(target: EVENTS, name = context.name, "node ends");
        let mut archiver = self.archiver(context);
        drop(self.archiving);
        let (follower, writer) = (self.follower, self.writer);
        // Dropping them blocks on the disk.
        let _ = tokio::task::spawn_blocking(move || drop((follower, writer))).await;
        if has_other_master(context) && context.members.leader().is_some() {
            let _ = tokio::time::timeout(FINAL_ARCHIVE_TIMEOUT, archiver.upload()).await;
        }
    }
}

/// Returns whether another master is alive, so that the archive would outlive this node.
fn has_other_master(context: &Context) -> bool {
    let members = context.members.members();
    members.iter().any(|(member, health)| {
        *health == Health::Alive
            && member.roles.contains(&Role::Master)
            && member.uuid != context.identity.node_id
    })
}

async fn archive(mut archiver: Archiver, config: Config, context: Context) {
    let (mut rounds, mut is_failing) = (0_usize, false);
    loop {
        context.clock.sleep(ARCHIVE_INTERVAL).await;
        if !has_other_master(&context) {
            continue;
        }
        let mut result = archiver.upload().await;
        if result.is_ok() && (rounds.is_multiple_of(ROUNDS_PER_CLEANUP) || archiver.needs_cleanup())
        {
            result = archiver.remove_old(config, SystemClock::now_us()).await;
        }
        rounds += 1;
        // Logged once, because each warning is another line to archive.
        match result {
            Ok(()) => is_failing = false,
            Err(error) if !is_failing => {
                is_failing = true;
                tracing::warn!(
                    target: EVENTS, %error,
                    "cannot archive the log; it is only on this node's disk"
                );
            }
            Err(_) => {}
        }
    }
}
