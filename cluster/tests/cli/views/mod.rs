//! Materialized views, tables without a connector, and SUBSCRIBE.

mod failures;
mod purge;
mod queries;
mod statements;
mod subscribe;

use std::path::Path;
use std::time::Duration;

use rainstorm_engine::time::{Clock as _, SystemClock};
use tempfile::TempDir;
use tokio::process::Child;

use crate::clusters::serving;
use crate::{Ran, run};

/// How long a view may take to show a change.
const TIMEOUT: Duration = Duration::from_secs(90);
/// A freshness that keeps the tests short.
const FRESH: &str = "FRESHNESS = INTERVAL '0.2' SECOND";

/// A cluster, and the commands that run against it.
struct Cluster {
    directory: TempDir,
    address: String,
    processes: Vec<Child>,
}

impl Cluster {
    /// Starts a master and a worker with two slots.
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (master, address) =
            serving(directory.path(), &["master", "--listen", "127.0.0.1:0"]).await;
        let mut cluster = Self { directory, address, processes: vec![master] };
        cluster.add_worker("w").await;
        cluster
    }

    async fn add_worker(&mut self, name: &str) {
        let arguments = ["worker", "--slots", "2", "--data", name, "--join", &self.address];
        self.processes.push(serving(self.here(), &arguments).await.0);
    }

    fn here(&self) -> &Path {
        self.directory.path()
    }

    async fn run(&self, arguments: &[&str]) -> Ran {
        run(self.here(), &[arguments, &["--master", &self.address]].concat()).await
    }

    async fn attempt(&self, text: &str) -> Ran {
        self.run(&["sql", "--format", "csv", "-c", text]).await
    }

    /// Runs statements that must succeed, and returns their sorted rows without the header.
    async fn sql(&self, text: &str) -> Vec<String> {
        let ran = self.attempt(text).await;
        assert_eq!(ran.code, Some(0), "{text}: {}", ran.stderr);
        rows_of(&ran)
    }

    async fn refuses(&self, text: &str, reason: &str) {
        let ran = self.attempt(text).await;
        assert!(ran.code == Some(1) && ran.stderr.contains(reason), "{text}: {}", ran.stderr);
    }

    /// Waits until a query returns these rows, which are sorted.
    async fn shows<S: AsRef<str> + std::fmt::Debug>(&self, query: &str, rows: &[S]) {
        let mut last = String::new();
        let shown = async {
            loop {
                let ran = self.attempt(query).await;
                if ran.code == Some(0) && rows_of(&ran).iter().eq(rows.iter().map(AsRef::as_ref)) {
                    return;
                }
                last = ran.stdout + &ran.stderr;
                SystemClock.sleep(Duration::from_millis(100)).await;
            }
        };
        if tokio::time::timeout(TIMEOUT, shown).await.is_err() {
            let views = self.attempt("SELECT * FROM rainstorm.materialized_views").await.stdout;
            panic!("{query}: expected {rows:?}, got\n{last}\n{views}");
        }
    }

    async fn files(&self, directory: &str) -> String {
        self.run(&["fs", "ls", "-r", directory]).await.stdout
    }
}

fn rows_of(ran: &Ran) -> Vec<String> {
    let mut rows: Vec<_> = ran.stdout.lines().skip(1).map(str::to_owned).collect();
    rows.sort();
    rows
}
