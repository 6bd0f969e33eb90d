//! `rainstorm.sessions`, and the termination of sessions.

use std::process::Stdio;

use rainstorm_testing::{Cluster, eventually};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::{denied, error_of, log_in, rows, with_users};

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0);
    GRANT ALL ON t TO wes, win; CREATE USER nia PASSWORD 'nia-hunter2' ROLE none";
const BEGIN: &str = "SET 'table.sql-dialect' = 'postgres'; BEGIN";

/// Waits for the one row of some columns of the sessions that meet a condition.
async fn session(client: &Client, columns: &str, condition: &str) -> String {
    let query = format!("SELECT {columns} FROM rainstorm.sessions WHERE {condition}");
    eventually(&query, async || {
        <[String; 1]>::try_from(rows(client, &query).await).ok().map(|[row]| row)
    })
    .await
}

async fn id_of(client: &Client) -> String {
    rows(client, "SELECT pg_backend_pid()").await.concat()
}

async fn closed(client: &Client) {
    eventually("the connection is closed", async || client.is_closed().then_some(())).await;
}

/// Runs a statement over HTTP, and returns the whole response.
async fn post(cluster: &Cluster, token: &str, sql: &str) -> String {
    let url = &cluster.user_urls("m")[0];
    let address = url.rsplit('@').next().unwrap().trim_end_matches('/');
    let body = serde_json::json!({ "sql": sql }).to_string();
    let request = format!(
        "POST /api/v1/statements HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\n\
         Connection: close\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let (mut stream, mut response) = (TcpStream::connect(address).await.unwrap(), String::new());
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test]
async fn sessions_show_their_locks_to_their_users_and_can_be_terminated() {
    let cluster = with_users(TABLE).await;
    let ada = log_in(&cluster, "ada").await;
    an_idle_transaction_is_found_and_rolled_back(&cluster, &ada).await;
    the_command_line_and_http_are_terminated_too(&cluster, &ada).await;

    // A connection is listed before its first statement, and any user may end its own.
    let (nia, idle) = (log_in(&cluster, "nia").await, log_in(&cluster, "nia").await);
    let id = session(&nia, "session_id", "state = 'idle' AND statement IS NULL").await;
    rows(&nia, &format!("TERMINATE SESSION {id}")).await;
    closed(&idle).await;
    let unknown = error_of(nia.batch_execute("TERMINATE SESSION 0").await, "no session");
    assert_eq!(*unknown.code(), SqlState::UNDEFINED_OBJECT);
    rows(&nia, "ALTER USER nia PASSWORD 'nia-hunter2'").await;
    let statement = session(&ada, "statement", "user_name = 'nia'").await;
    assert!(statement.starts_with("ALTER USER") && !statement.contains("hunter2"), "{statement}");
    let copy = "CREATE TABLE copied AS SELECT statement FROM rainstorm.sessions";
    let in_job = error_of(log_in(&cluster, "wes").await.batch_execute(copy).await, copy);
    assert!(format!("{in_job:?}").contains("not by a job"), "{in_job:?}");
}

async fn an_idle_transaction_is_found_and_rolled_back(cluster: &Cluster, ada: &Client) {
    let (wes, win) = (log_in(cluster, "wes").await, log_in(cluster, "win").await);
    let holder = id_of(&wes).await;
    rows(&wes, &format!("{BEGIN}; UPDATE t SET n = 100")).await;
    let other = log_in(cluster, "win").await;
    let terminate = async {
        let columns = "user_name, protocol, statement, lock_mode, lock_table, blocked_by";
        let waiting = format!("win,postgres,UPDATE t SET n = n + 1,ROW,t,{holder}");
        for client in [ada, &other] {
            assert_eq!(session(client, columns, "state = 'waiting'").await, waiting);
        }
        let of_holder = format!("session_id = {holder}");
        assert_eq!(session(ada, "state", &of_holder).await, "idle in transaction");
        assert_eq!(
            rows(&other, "SELECT DISTINCT user_name FROM rainstorm.sessions").await,
            ["win"]
        );
        denied(&other, "only admins", &[&format!("TERMINATE SESSION {holder}")]).await;
        let call = format!("SELECT pg_terminate_backend({holder})");
        denied(&other, "only admins", &[&call]).await;
        assert_eq!(rows(ada, &call).await, ["t"]);
    };
    tokio::join!(rows(&win, "UPDATE t SET n = n + 1"), terminate);
    closed(&wes).await;
    assert_eq!(rows(ada, "SELECT n FROM t").await, ["1"]);
}

async fn the_command_line_and_http_are_terminated_too(cluster: &Cluster, ada: &Client) {
    let token = rows(ada, "CREATE TOKEN calls").await.concat();
    let mut prompt = cluster.command(["sql"]).stdin(Stdio::piped()).spawn().unwrap();
    let mut input = prompt.stdin.take().unwrap();
    input.write_all(format!("{BEGIN};\nDELETE FROM t; LOCK TABLE t;\n").as_bytes()).await.unwrap();
    let is_holder =
        "protocol = 'cli' AND state = 'idle in transaction' AND statement LIKE '%LOCK%'";
    let holder = session(ada, "session_id", is_holder).await;
    let terminate = async {
        let is_waiter =
            format!("protocol = 'http' AND lock_mode = 'ROW EXCLUSIVE' AND blocked_by = {holder}");
        let waiter = session(ada, "session_id", &is_waiter).await;
        rows(ada, &format!("TERMINATE SESSION {waiter}")).await;
    };
    let (response, ()) =
        tokio::join!(post(cluster, &token, "INSERT INTO t VALUES (2, 2)"), terminate);
    assert!(response.contains("57P01"), "{response}");
    cluster.sql(&format!("TERMINATE SESSION {holder}; UPDATE t SET n = n + 1")).await;
    input.write_all(b"COMMIT;\n").await.unwrap();
    drop(input);
    let stderr = String::from_utf8(prompt.wait_with_output().await.unwrap().stderr).unwrap();
    assert!(stderr.contains("the session has been terminated"), "{stderr}");
    assert_eq!(rows(ada, "SELECT id, n FROM t").await, ["1,2"]);
}
