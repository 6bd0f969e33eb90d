//! Runs a cluster of processes in a temporary directory.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::{Instant, MissedTickBehavior};

use crate::http::request;

/// Names another program to test, such as the build of a release.
const PROGRAM: &str = "COMPAT_PROGRAM";
/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_mins(4);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Nodes and their working directory. Each node's data directory is named after the node.
pub(crate) struct Cluster {
    nodes: Vec<Child>,
    /// The nodes' addresses, in the order they were started.
    pub(crate) addresses: Vec<String>,
    /// Whether the masters serve users.
    pub(crate) has_users: bool,
    /// Where the first master serves them, with `USER` in place of a name.
    user_url: Option<String>,
    directory: TempDir,
}

impl Cluster {
    /// Creates the working directory and starts no node.
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            nodes: Vec::new(),
            addresses: Vec::new(),
            has_users: false,
            user_url: None,
            directory,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the address at which the first master serves the HTTP API to users.
    pub(crate) fn http_address(&self) -> &str {
        self.user_url.as_ref().unwrap().split_once('@').unwrap().1
    }

    /// Prepares a command that uses the first node, if one runs. After a first word `@NAME`, it runs
    /// as that user, whose password is `NAME-password`.
    pub(crate) fn command(&self, arguments: &[impl AsRef<str>]) -> Command {
        let program = std::env::var_os(PROGRAM);
        let mut command =
            Command::new(program.unwrap_or_else(|| env!("CARGO_BIN_EXE_rainstorm").into()));
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("RAINSTORM_") {
                command.env_remove(name);
            }
        }
        command.envs(self.addresses.first().map(|address| ("RAINSTORM_MASTER", address)));
        let mut words = arguments.iter().map(AsRef::as_ref).peekable();
        if let Some(user) = words.next_if(|word| word.starts_with('@')).map(|word| &word[1..]) {
            command.env("RAINSTORM_MASTER", self.user_url.as_ref().unwrap().replace("USER", user));
            command.env("RAINSTORM_PASSWORD", format!("{user}-password"));
        }
        command.current_dir(self.path()).args(words);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.kill_on_drop(true);
        command
    }

    /// Starts a master or a worker, which joins the first node.
    pub(crate) async fn start(&mut self, role: &str, name: &str) {
        let mut command = self.command(&[role, "--name", name, "--data", name]);
        // The stored log lines get older every day.
        command.args(["--listen", "127.0.0.1:0", "--log-retention", "36500 d"]);
        if let Some(first) = self.addresses.first() {
            command.args(["--join", first]);
        }
        if role == "worker" {
            command.args(["--slots", "2"]);
        } else if self.has_users {
            command.args(["--http-listen", "127.0.0.1:0"]);
        }
        let errors = self.path().join(format!("{name}.stderr"));
        let mut node = command.stderr(File::create(&errors).unwrap()).spawn().unwrap();
        let mut lines = BufReader::new(node.stdout.as_mut().unwrap()).lines();
        let Some(line) = lines.next_line().await.unwrap() else {
            panic!("{role} {name} did not start: {}", fs::read_to_string(errors).unwrap());
        };
        self.addresses.push(line.split_whitespace().nth(1).unwrap().to_owned());
        self.nodes.push(node);
        if self.user_url.is_none() {
            let errors = fs::read_to_string(errors).unwrap();
            self.user_url =
                errors.split_whitespace().find(|it| it.contains("USER@")).map(Into::into);
        }
    }

    /// Runs a command and returns its output, or its error message. The words `POST PATH BODY
    /// HEADER…` are a request to the HTTP API instead.
    pub(crate) async fn attempt(&self, arguments: &[impl AsRef<str>]) -> Result<String, String> {
        let words: Vec<&str> = arguments.iter().map(AsRef::as_ref).collect();
        if let ["POST", path, body, headers @ ..] = words.as_slice() {
            let reply = request(self.http_address(), &format!("POST {path}"), headers, body).await;
            let failure = format!("POST {path}: {}: {}", reply.status, reply.body);
            return (reply.status == "200").then_some(reply.body).ok_or(failure);
        }
        let Output { status, stdout, stderr } = self.command(arguments).output().await.unwrap();
        if status.success() {
            return Ok(String::from_utf8(stdout).unwrap());
        }
        Err(format!(
            "rainstorm {}: {status}: {}",
            words.join(" "),
            String::from_utf8_lossy(&stderr)
        ))
    }

    /// Runs a command that must succeed.
    pub(crate) async fn run(&self, arguments: &[impl AsRef<str>]) -> String {
        self.attempt(arguments).await.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Lists the jobs without the test's own queries, which fail until a job has written their table.
    ///
    /// # Panics
    /// If a job has failed or is suspended.
    pub(crate) async fn jobs(&self) -> Result<Vec<Value>, String> {
        let mut jobs = json_lines(&self.attempt(&["jobs", "--format", "json"]).await?);
        jobs.retain(|job| !job["name"].as_str().unwrap().starts_with("query-"));
        for job in &jobs {
            assert!(job["state"] != "failed" && job["state"] != "suspended", "{job}");
        }
        Ok(jobs)
    }
}

/// Parses the output of `--format json`.
pub(crate) fn json_lines(output: &str) -> Vec<Value> {
    output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Repeats an attempt until it succeeds.
///
/// # Panics
/// With the last error, if the attempt keeps failing.
pub(crate) async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    let mut polls = tokio::time::interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        polls.tick().await;
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "{error}"),
        }
    }
}
