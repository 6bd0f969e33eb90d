//! Users, as PostgreSQL clients and the command line see them.

mod command_line;
mod grants;
mod limits;
mod logins;
mod owners;
mod rights;
mod routes;
mod sessions;

use std::path::Path;

use rainstorm_testing::{Cluster, eventually};
use tokio::process::Command;
use tokio_postgres::error::{DbError, SqlState};
use tokio_postgres::{Client, Config, Error, NoTls, SimpleQueryMessage};

use crate::{Ran, program, rainstorm};

/// The users of [`with_users`]. Each password is the name followed by `-hunter2`.
const USERS: &str = "CREATE USER ada PASSWORD 'ada-hunter2' ROLE admin;
    CREATE USER wes WITH ROLE writer PASSWORD 'wes-hunter2';
    CREATE USER win PASSWORD 'win-hunter2' ROLE writer;
    CREATE USER rae PASSWORD 'rae-hunter2';";
/// An unbounded table of the admins.
const TICKS: &str =
    "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');";

/// Starts the master `m`, which serves users, and a worker.
async fn start(mut cluster: Cluster, flags: &[&str]) -> Cluster {
    cluster.variables =
        vec![("RAINSTORM_PG_LISTEN", "127.0.0.1:0"), ("RAINSTORM_HTTP_LISTEN", "127.0.0.1:0")];
    cluster.start_with("m", flags).await;
    cluster.start_with("w", &["--slots", "2"]).await;
    cluster
}

/// Starts a cluster with [`USERS`], in which the owner has run `sql`.
async fn with_users(sql: &str) -> Cluster {
    let cluster = start(Cluster::new(program), &[]).await;
    cluster.write("staff.csv", "name,salary\nann,7\n");
    cluster.csv(&format!("{USERS}{sql}")).await;
    cluster
}

async fn restart(mut cluster: Cluster) -> Cluster {
    cluster.kill("m").await;
    cluster.kill("w").await;
    start(cluster, &[]).await
}

/// Runs the program as a user.
async fn command_of(cluster: &Cluster, user: &str, arguments: &[&str]) -> Ran {
    let url = cluster.user_urls("m")[0].replace("USER", user);
    as_user(cluster.here(), user, &url).args(arguments).output().await.unwrap().into()
}

/// Waits until a line of the log has all of these words, and returns the whole log.
async fn logged(cluster: &Cluster, words: &[&str]) -> String {
    eventually(&format!("a line with {words:?}"), async || {
        let log = cluster.run(["logs"]).await.stdout;
        let is_there = log.lines().any(|line| words.iter().all(|word| line.contains(word)));
        is_there.then_some(log)
    })
    .await
}

fn config_of(cluster: &Cluster, user: &str) -> Config {
    let mut config = Config::new();
    config.host("127.0.0.1").port(cluster.postgres_ports("m")[0]).user(user);
    config.password(format!("{user}-hunter2"));
    config
}

async fn log_in(cluster: &Cluster, user: &str) -> Client {
    connect(&config_of(cluster, user)).await.unwrap()
}

fn as_user(directory: &Path, user: &str, url: &str) -> Command {
    let mut command = rainstorm(directory, &[]);
    command.env("RAINSTORM_MASTER", url).env("RAINSTORM_PASSWORD", format!("{user}-hunter2"));
    command
}

async fn connect(config: &Config) -> Result<Client, Error> {
    let (client, connection) = config.connect(NoTls).await?;
    rainstorm_base::spawn(connection);
    Ok(client)
}

/// Runs statements that must succeed, and returns their rows as lines of values.
async fn rows(client: &Client, sql: &str) -> Vec<String> {
    let messages = client.simple_query(sql).await.unwrap_or_else(|it| panic!("{sql}: {it:?}"));
    let line = |message: &SimpleQueryMessage| {
        let SimpleQueryMessage::Row(row) = message else { return None };
        let values: Vec<_> = (0..row.len()).map(|it| row.get(it).unwrap_or("NULL")).collect();
        Some(values.join(","))
    };
    messages.iter().filter_map(line).collect()
}

#[track_caller]
fn error_of<T>(result: Result<T, Error>, what: &str) -> DbError {
    let Err(error) = result else { panic!("{what} succeeded") };
    error.as_db_error().unwrap_or_else(|| panic!("{what}: {error:?}")).clone()
}

/// Checks that each statement is refused for lack of rights, with a message that has these words.
async fn denied(client: &Client, words: &str, statements: &[&str]) {
    for sql in statements {
        let error = error_of(client.batch_execute(sql).await, sql);
        assert_eq!(*error.code(), SqlState::INSUFFICIENT_PRIVILEGE, "{sql}: {error}");
        assert!(error.message().contains(words), "{sql}: {error}");
    }
}
