//! A server for one test, and the connections to it.

use std::path::Path;

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;
use tokio_postgres::{Client, NoTls};

use super::raw::Raw;
use crate::rainstorm;

/// A process that serves PostgreSQL clients.
pub(super) struct Server {
    pub(super) process: Child,
    /// The address of the master.
    pub(super) address: String,
    pub(super) port: u16,
    _directory: Option<TempDir>,
}

impl Server {
    /// Starts a cluster with one worker.
    pub(super) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    pub(super) async fn start_with(options: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let arguments = [&["local", "--workers", "1", "--slots", "8"], options].concat();
        let server = Self::spawn(directory.path(), &arguments).await;
        Self { _directory: Some(directory), ..server }
    }

    /// Starts `local` or `master`.
    #[expect(clippy::print_stderr, reason = "a test that fails shows what the server said")]
    pub(super) async fn spawn(directory: &Path, arguments: &[&str]) -> Self {
        let mut command = rainstorm(directory, arguments);
        let mut process = command.args(["--pg-listen", "127.0.0.1:0"]).spawn().unwrap();
        let mut errors = BufReader::new(process.stderr.take().unwrap()).lines();
        let mut told = String::new();
        let port = loop {
            let Some(line) = errors.next_line().await.unwrap() else { panic!("{told}") };
            if let Some((_, rest)) = line.split_once("psql -h 127.0.0.1 -p ") {
                break rest.split(' ').next().unwrap().parse().unwrap();
            }
            told += &line;
        };
        tokio::spawn(async move {
            while let Ok(Some(line)) = errors.next_line().await {
                eprintln!("{line}");
            }
        });
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let address = lines.next_line().await.unwrap().unwrap().replace("master ", "");
        Self { process, address, port, _directory: None }
    }

    pub(super) async fn raw(&self) -> Raw {
        Raw::connect(self.port, &[]).await
    }

    pub(super) async fn driver(&self) -> Client {
        let target = format!("host=127.0.0.1 port={} user=test", self.port);
        let (client, connection) = tokio_postgres::connect(&target, NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    }

    /// Waits until this many jobs are running.
    pub(super) async fn running_jobs(&self, count: usize) {
        let mut raw = self.raw().await;
        let is_running = |row: &&String| row.contains("|running|");
        while raw.rows("SHOW JOBS").await.iter().filter(is_running).count() != count {}
    }
}
