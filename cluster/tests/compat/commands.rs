//! Runs commands in the form in which the corpus records them.

use rainstorm_testing::{Cluster, ended};
use serde_json::Value;
use tokio::process::Command;

use crate::http::request;

/// Returns this build, or the program that `COMPAT_PROGRAM` names, such as that of a release.
pub(crate) fn program() -> Command {
    let program = std::env::var_os("COMPAT_PROGRAM");
    Command::new(program.unwrap_or_else(|| env!("CARGO_BIN_EXE_rainstorm").into()))
}

/// Starts a node. If the cluster `has_users`, its masters serve them.
pub(crate) async fn start(cluster: &mut Cluster, name: &str, has_users: bool) {
    // The stored log lines get older every day.
    let mut flags = vec!["--log-retention", "36500 d"];
    if name.starts_with('w') {
        flags.extend(["--slots", "2"]);
    } else if has_users {
        flags.extend(["--http-listen", "127.0.0.1:0"]);
    }
    cluster.start_with(name, &flags).await;
}

/// Returns the address at which the first master serves the HTTP API to users.
pub(crate) fn http_address(cluster: &Cluster) -> String {
    cluster.user_urls("m1")[0].split_once('@').unwrap().1.to_owned()
}

/// Runs a command and returns its output, or its error message.
///
/// After a first word `@NAME`, the command runs as that user, whose password is `NAME-password`.
/// The words `POST PATH BODY HEADER…` are a request to the HTTP API instead.
pub(crate) async fn attempt(
    cluster: &Cluster,
    arguments: &[impl AsRef<str>],
) -> Result<String, String> {
    let words: Vec<&str> = arguments.iter().map(AsRef::as_ref).collect();
    if let ["POST", path, body, headers @ ..] = words.as_slice() {
        let reply = request(&http_address(cluster), &format!("POST {path}"), headers, body).await;
        let failure = format!("POST {path}: {}: {}", reply.status, reply.body);
        return (reply.status == "200").then_some(reply.body).ok_or(failure);
    }
    let user = words[0].strip_prefix('@');
    let mut command = cluster.command(&words[usize::from(user.is_some())..]);
    if let Some(user) = user {
        command.env("RAINSTORM_MASTER", cluster.user_urls("m1")[0].replace("USER", user));
        command.env("RAINSTORM_PASSWORD", format!("{user}-password"));
    }
    ended(command.spawn().unwrap()).await.success().map_err(|error| format!("{words:?}: {error}"))
}

/// Lists the jobs without the test's own queries, which fail until a job has written their table,
/// and without that of the view `failing`, whose error an item stores.
///
/// # Panics
/// If a job has failed or is suspended.
pub(crate) async fn jobs(cluster: &Cluster) -> Result<Vec<Value>, String> {
    let mut jobs = json_lines(&attempt(cluster, &["jobs", "--format", "json"]).await?);
    let may_fail = |name: &str| name.starts_with("query-") || name.starts_with("view-failing-");
    jobs.retain(|job| !may_fail(job["name"].as_str().unwrap()));
    for job in &jobs {
        assert!(job["state"] != "failed" && job["state"] != "suspended", "{job}");
    }
    Ok(jobs)
}

/// Parses the output of `--format json`.
pub(crate) fn json_lines(output: &str) -> Vec<Value> {
    output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}
