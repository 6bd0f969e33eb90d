//! A test cluster of processes, with fault injection.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use object_store::ObjectStoreExt as _;
use rainstorm_cluster::fs::RemoteStore;
use rainstorm_engine::time::{Clock as _, SystemClock};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;

use crate::proxy::Proxy;
use crate::{Ran, rainstorm, run};

/// Nodes, each with a data directory of its name. Names that start with `w` are workers, and the
/// others masters.
pub(crate) struct Quorum {
    pub(crate) running: BTreeMap<String, Child>,
    /// Of all that were ever started.
    addresses: BTreeMap<String, String>,
    directory: TempDir,
}

/// Waits until something is found, and fails where that is taken to be never.
pub(crate) async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let looking = async {
        loop {
            match look().await {
                Some(found) => return found,
                None => SystemClock.sleep(Duration::from_millis(100)).await,
            }
        }
    };
    tokio::time::timeout(Duration::from_mins(2), looking).await.expect(what)
}

fn role(name: &str) -> &'static str {
    if name.starts_with('w') { "worker" } else { "master" }
}

impl Quorum {
    pub(crate) fn new() -> Self {
        Self {
            running: BTreeMap::new(),
            addresses: BTreeMap::new(),
            directory: tempfile::tempdir().unwrap(),
        }
    }

    /// Starts a, b and c, and waits until all vote.
    pub(crate) async fn of_three() -> Self {
        let mut quorum = Self::new();
        for name in ["a", "b", "c"] {
            quorum.start(name).await;
        }
        quorum.settle(&["a", "b", "c"]).await;
        quorum
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn address(&self, name: &str) -> &str {
        &self.addresses[name]
    }

    /// Starts a master, where it listened before if it did. It joins those that run.
    pub(crate) async fn start(&mut self, name: &str) {
        let listen = self.addresses.get(name).map_or("127.0.0.1:0", String::as_str).to_owned();
        self.start_with(name, &["--listen", &listen]).await;
    }

    pub(crate) async fn start_behind(&mut self, name: &str, proxy: &Proxy) {
        let (back, front) = (proxy.back.to_string(), proxy.front.to_string());
        self.start_with(name, &["--listen", &back, "--advertise", &front]).await;
    }

    pub(crate) async fn start_with(&mut self, name: &str, arguments: &[&str]) {
        let masters = self.masters();
        let join = if self.running.is_empty() { Vec::new() } else { vec!["--join", &*masters] };
        let (child, address) = self.spawn(name, &[arguments, &join].concat()).await;
        self.addresses.insert(name.to_owned(), address);
        self.running.insert(name.to_owned(), child);
    }

    /// Starts a node and returns it with its address once it serves.
    pub(crate) async fn spawn(&self, name: &str, arguments: &[&str]) -> (Child, String) {
        let mut command =
            rainstorm(self.directory.path(), &[role(name), "--name", name, "--data", name]);
        command.args(arguments).stderr(File::create(self.path(&format!("{name}.stderr"))).unwrap());
        // Its port may have been given to a connection meanwhile.
        let (child, line) = eventually("a master starts", async || {
            let mut child = command.spawn().unwrap();
            let line = BufReader::new(child.stdout.take()?).lines().next_line().await.unwrap();
            assert!(line.is_some() || self.said(name).contains("listen on"), "{}", self.said(name));
            Some((child, line?))
        })
        .await;
        (child, line.replace(role(name), "").trim().to_owned())
    }

    pub(crate) async fn kill(&mut self, name: &str) {
        self.running.remove(name).unwrap().kill().await.unwrap();
    }

    /// Returns the warnings and errors of a master since its start.
    pub(crate) fn said(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(&format!("{name}.stderr"))).unwrap()
    }

    /// Returns the addresses of the masters that run, as `--master` takes them.
    pub(crate) fn masters(&self) -> String {
        self.running
            .keys()
            .filter(|name| role(name) == "master")
            .map(|name| &*self.addresses[name])
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Runs a command line of words without spaces.
    pub(crate) async fn run(&self, line: &str) -> Ran {
        run(self.directory.path(), &line.split(' ').collect::<Vec<_>>()).await
    }

    /// Runs a command line that has to succeed, and returns what it prints.
    pub(crate) async fn succeeds(&self, line: &str) -> String {
        let ran = self.run(line).await;
        assert_eq!(ran.code, Some(0), "{line}: {}", ran.stderr);
        ran.stdout
    }

    /// Runs a command line that has to fail with some words.
    pub(crate) async fn fails(&self, line: &str, words: &str) {
        let ran = self.run(line).await;
        assert!(ran.code == Some(1) && ran.stderr.contains(words), "{line}: {}", ran.stderr);
    }

    /// Waits until just these vote, are alive and lack at most what is on its way. Returns which of them leads.
    pub(crate) async fn settle(&self, voters: &[&str]) -> String {
        eventually(&format!("{voters:?} vote"), async || {
            let listed =
                self.run(&format!("masters --format csv --master {}", self.masters())).await.stdout;
            let rows = listed.lines().skip(1).map(|row| row.split(',').collect::<Vec<_>>());
            let mut rows: Vec<_> = rows.filter(|row| row[1] != "learner").collect();
            rows.sort();
            let found = rows.iter().map(|row| {
                (row[0], row[2], row[4] != "0" && row[5].parse().is_ok_and(|lag: u64| lag < 4))
            });
            let is_settled = found.eq(voters.iter().map(|name| (*name, "alive", true)));
            rows.iter().find(|row| is_settled && row[1] == "leader").map(|row| row[0].to_owned())
        })
        .await
    }

    /// Returns the rows that a command lists.
    pub(crate) async fn rows(&self, command: &str) -> Vec<Vec<String>> {
        let listed = self.run(&format!("{command} --format csv --master {}", self.masters())).await;
        listed
            .stdout
            .lines()
            .skip(1)
            .map(|row| row.split(',').map(str::to_owned).collect())
            .collect()
    }

    /// Starts nodes, and waits until all that run are on the ring.
    pub(crate) async fn grow(&mut self, names: &[&str]) {
        for name in names {
            self.start(name).await;
        }
        eventually("all are on the ring", async || {
            let active = self.rows("ring").await.iter().filter(|row| row[1] == "active").count();
            (active == self.running.len()).then_some(())
        })
        .await;
    }

    /// Returns the files, by whichever leads of those that run now.
    pub(crate) fn store(&self) -> RemoteStore {
        RemoteStore::of_masters(self.masters().split(',').map(str::to_owned).collect(), None)
            .unwrap()
    }

    /// Writes a file whose content is its name, so many times.
    pub(crate) async fn put(&self, name: &str, times: usize) {
        self.store().put(&name.into(), name.repeat(times).into()).await.unwrap();
    }

    /// Checks that a master itself has what [`put`](Self::put) wrote.
    pub(crate) async fn check(&self, master: &str, name: &str, times: usize) {
        let store = RemoteStore::of_masters(vec![self.addresses[master].clone()], None).unwrap();
        let found = store.get(&name.into()).await.unwrap().bytes().await.unwrap();
        assert!(found == name.repeat(times), "{name} at {master}");
    }
}

impl Drop for Quorum {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for name in self.addresses.keys() {
                let _ = std::io::Write::write_fmt(
                    &mut std::io::stderr(),
                    format_args!("{name} said:\n{}", self.said(name)),
                );
            }
        }
    }
}
