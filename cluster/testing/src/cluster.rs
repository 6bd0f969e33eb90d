//! Starts and kills the nodes of a cluster.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::process::{Program, address_of, command};
use crate::proxy::Proxy;
use crate::wait::eventually;

/// A temporary directory and the nodes that run in it. Dropping the cluster kills them.
///
/// The name of a node determines its command. `local` is `rainstorm local`, with the default data
/// directory. A name that starts with `w` is a worker, and any other is a master. Their data
/// directories are named after them.
pub struct Cluster {
    /// The running nodes by name.
    pub running: BTreeMap<String, Child>,
    /// Environment variables for all processes that are started from now on.
    pub variables: Vec<(&'static str, &'static str)>,
    /// The addresses of all nodes that were ever started.
    addresses: BTreeMap<String, String>,
    program: Program,
    directory: TempDir,
}

fn is_worker(name: &str) -> bool {
    name.starts_with('w')
}

impl Cluster {
    /// Creates the directory and starts no node.
    pub fn new(program: Program) -> Self {
        Self {
            running: BTreeMap::new(),
            variables: Vec::new(),
            addresses: BTreeMap::new(),
            program,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    /// Starts `rainstorm local` with these flags.
    pub async fn local(program: Program, flags: &[&str]) -> Self {
        let mut cluster = Self::new(program);
        cluster.start_with("local", flags).await;
        cluster
    }

    /// Starts the master `m` and the worker `w`. Both get `flags`.
    pub async fn with_worker(program: Program, slots: &str, flags: &[&str]) -> Self {
        let mut cluster = Self::new(program);
        cluster.start_with("m", flags).await;
        cluster.start_with("w", &[&["--slots", slots], flags].concat()).await;
        cluster
    }

    /// Starts the masters `a`, `b` and `c`, and waits until all vote.
    pub async fn of_three(program: Program) -> Self {
        let mut cluster = Self::new(program);
        for name in ["a", "b", "c"] {
            cluster.start(name).await;
        }
        cluster.settle(&["a", "b", "c"]).await;
        cluster
    }

    /// Returns the working directory of all processes.
    pub fn here(&self) -> &Path {
        self.directory.path()
    }

    /// Returns a path in the working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.here().join(name)
    }

    /// Writes a file in the working directory.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// Returns the address that a node had when it last ran.
    pub fn address(&self, name: &str) -> &str {
        &self.addresses[name]
    }

    /// Returns the addresses of the running masters, as `--master` takes them.
    pub fn masters(&self) -> String {
        let masters = self.running.keys().filter(|name| !is_worker(name));
        masters.map(|name| self.address(name)).collect::<Vec<_>>().join(",")
    }

    /// Prepares a process that is not told about any master.
    pub(crate) fn process(&self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
        let mut command = command(self.program, self.here(), arguments);
        command.envs(self.variables.iter().copied());
        command
    }

    /// Starts a node that joins the running masters. A restarted node keeps its address.
    pub async fn start(&mut self, name: &str) {
        self.start_with(name, &[]).await;
    }

    /// Starts a node that the others reach through a proxy.
    pub async fn start_behind(&mut self, name: &str, proxy: &Proxy) {
        let (back, front) = (proxy.back.to_string(), proxy.front.to_string());
        self.start_with(name, &["--listen", &back, "--advertise", &front]).await;
    }

    /// Starts a node as [`start`](Self::start) does, with further flags.
    pub async fn start_with(&mut self, name: &str, flags: &[&str]) {
        let (masters, mut flags) = (self.masters(), flags.to_vec());
        if !flags.contains(&"--listen") {
            let listen = self.addresses.get(name).map_or("127.0.0.1:0", String::as_str);
            flags.extend(["--listen", listen]);
        }
        if !masters.is_empty() {
            flags.extend(["--join", &masters]);
        }
        let (child, address) = self.spawn_node(name, &flags).await;
        self.addresses.insert(name.to_owned(), address);
        self.running.insert(name.to_owned(), child);
    }

    /// Starts a node with exactly these flags. Returns it with its address once it serves.
    pub async fn spawn_node(&self, name: &str, flags: &[&str]) -> (Child, String) {
        let role = if is_worker(name) { "worker" } else { "master" };
        let mut command = match name {
            "local" => self.process([name]),
            _ => self.process([role, "--name", name, "--data", name]),
        };
        command.args(flags).stderr(File::create(self.path(&format!("{name}.stderr"))).unwrap());
        // An outgoing connection may have taken the port while the node was down.
        eventually("a node starts", async || {
            let mut child = command.spawn().unwrap();
            let (address, said) = (address_of(&mut child).await, self.said(name));
            assert!(address.is_some() || said.contains("listen on"), "{name}: {said}");
            Some((child, address?))
        })
        .await
    }

    /// Kills a node with SIGKILL.
    pub async fn kill(&mut self, name: &str) {
        self.running.remove(name).unwrap().kill().await.unwrap();
    }

    /// Returns what a node has written to standard error since it last started.
    pub fn said(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(&format!("{name}.stderr"))).unwrap()).into()
    }

    /// Returns the port for PostgreSQL clients of a master, or of each master of `local`.
    pub fn postgres_ports(&self, name: &str) -> Vec<u16> {
        self.words_after(name, " -p ").iter().map(|port| port.parse().unwrap()).collect()
    }

    /// Returns the URL for users of a master, or of each master of `local`. The user is `USER`.
    pub fn user_urls(&self, name: &str) -> Vec<String> {
        self.words_after(name, "connect with: rainstorm --master ")
    }

    fn words_after(&self, name: &str, prefix: &str) -> Vec<String> {
        let first_word = |rest: &str| rest.split_whitespace().next().map(str::to_owned);
        self.said(name).split(prefix).skip(1).filter_map(first_word).collect()
    }
}

impl Drop for Cluster {
    #[expect(clippy::print_stderr, reason = "a failed test shows the messages of its nodes")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            for name in self.addresses.keys() {
                eprintln!("{name} said:\n{}", self.said(name));
            }
        }
    }
}
