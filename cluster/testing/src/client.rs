//! Runs commands and SQL against a cluster.

use std::ffi::OsStr;
use std::fmt::Debug;

use object_store::ObjectStoreExt as _;
use rainstorm_sdfs::RemoteStore;
use tokio::process::{Child, Command};

use crate::cluster::Cluster;
use crate::process::{Ran, ended};
use crate::wait::{eventually, retry};

impl Cluster {
    /// Prepares a command that uses the running masters, if there are any.
    pub fn command(&self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
        let (mut command, masters) = (self.process(arguments), self.masters());
        if !masters.is_empty() {
            command.env("RAINSTORM_MASTER", masters);
        }
        command
    }

    /// Starts a [`command`](Self::command).
    pub fn spawn(&self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Child {
        self.command(arguments).spawn().unwrap()
    }

    /// Runs a [`command`](Self::command) to its end.
    pub async fn run(&self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Ran {
        ended(self.spawn(arguments)).await
    }

    /// Runs a command that must succeed, and returns its output.
    pub async fn output(&self, arguments: &[&str]) -> String {
        self.run(arguments).await.success().unwrap_or_else(|error| panic!("{arguments:?}: {error}"))
    }

    /// Runs SQL as the file `script.sql`, and returns its output.
    ///
    /// # Errors
    /// All output, if the script fails.
    pub async fn script(&self, text: &str, flags: &[&str]) -> Result<String, String> {
        self.write("script.sql", text);
        self.run(["run", "script.sql"].iter().chain(flags)).await.success()
    }

    /// Runs statements in a new session, with CSV output.
    pub async fn attempt(&self, text: &str) -> Ran {
        self.run(["sql", "--format", "csv", "-c", text]).await
    }

    /// Runs statements that must succeed, and returns their CSV output.
    pub async fn csv(&self, text: &str) -> String {
        self.output(&["sql", "--format", "csv", "-c", text]).await
    }

    /// Runs statements that must succeed, and returns their sorted rows.
    pub async fn sql(&self, text: &str) -> Vec<String> {
        let ran = self.attempt(text).await;
        assert_eq!(ran.code, Some(0), "{text}: {}", ran.stderr);
        ran.rows()
    }

    /// Runs statements that must fail for this reason.
    pub async fn refuses(&self, text: &str, reason: &str) {
        let ran = self.attempt(text).await;
        assert!(ran.code == Some(1) && ran.stderr.contains(reason), "{text}: {}", ran.stderr);
    }

    /// Waits until a query returns these sorted rows.
    pub async fn shows(&self, query: &str, rows: &[impl AsRef<str> + Debug]) {
        retry(async || {
            let ran = self.attempt(query).await;
            let is_equal = ran.rows().iter().eq(rows.iter().map(AsRef::as_ref));
            let error = format!("{query}: expected {rows:?}, got\n{}{}", ran.stdout, ran.stderr);
            (ran.code == Some(0) && is_equal).then_some(()).ok_or(error)
        })
        .await;
    }

    /// Runs a line of words that names its own `--master` or `--data`.
    pub async fn run_line(&self, line: &str) -> Ran {
        ended(self.process(line.split(' ')).spawn().unwrap()).await
    }

    /// Runs [a line](Self::run_line) that must succeed, and returns its output.
    pub async fn succeeds(&self, line: &str) -> String {
        self.run_line(line).await.success().unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// Runs [a line](Self::run_line) that must fail with these words.
    pub async fn fails(&self, line: &str, words: &str) {
        let ran = self.run_line(line).await;
        assert!(ran.code == Some(1) && ran.stderr.contains(words), "{line}: {}", ran.stderr);
    }

    /// Returns the rows that a command such as `masters` lists, or none if it fails.
    pub async fn rows(&self, line: &str) -> Vec<Vec<String>> {
        let words = line.split(' ').chain(["--format", "csv"]);
        let listed = self.run(words).await.stdout;
        listed.lines().skip(1).map(|row| row.split(',').map(str::to_owned).collect()).collect()
    }

    /// Waits until exactly these masters vote, and all are alive and have caught up. Returns the
    /// leader.
    pub async fn settle(&self, voters: &[&str]) -> String {
        eventually(&format!("{voters:?} vote"), async || {
            let mut rows = self.rows("masters").await;
            rows.retain(|row| row[1] != "learner");
            rows.sort();
            let found = rows.iter().map(|row| {
                (&*row[0], &*row[2], row[4] != "0" && row[5].parse().is_ok_and(|lag: u64| lag < 4))
            });
            let is_settled = found.eq(voters.iter().map(|name| (*name, "alive", true)));
            rows.iter().find(|row| is_settled && row[1] == "leader").map(|row| row[0].clone())
        })
        .await
    }

    /// Starts nodes, and waits until all running nodes are on the ring.
    pub async fn grow(&mut self, names: &[&str]) {
        for name in names {
            self.start(name).await;
        }
        eventually("all are on the ring", async || {
            let active = self.rows("ring").await.iter().filter(|row| row[1] == "active").count();
            (active == self.running.len()).then_some(())
        })
        .await;
    }

    /// Returns a client of SDFS that uses the masters that run now.
    pub fn store(&self) -> RemoteStore {
        let masters = self.masters().split(',').map(str::to_owned).collect();
        RemoteStore::of_masters(masters, None).unwrap()
    }

    /// Writes a file to SDFS whose content is its name, repeated.
    pub async fn put(&self, name: &str, times: usize) {
        self.store().put(&name.into(), name.repeat(times).into()).await.unwrap();
    }

    /// Checks that a master serves a file that [`put`](Self::put) wrote.
    pub async fn check(&self, master: &str, name: &str, times: usize) {
        let store = RemoteStore::of_masters(vec![self.address(master).to_owned()], None).unwrap();
        let found = store.get(&name.into()).await.unwrap().bytes().await.unwrap();
        assert!(found == name.repeat(times), "{name} at {master}");
    }
}
