//! The limits on queries and subscriptions, which keep one user from stopping the others.

use rainstorm_testing::{Cluster, eventually};
use tokio_postgres::Client;

use super::{TICKS, USERS, command_of, error_of, log_in, logged, rows, start};
use crate::program;

const SUBSCRIBE: &str = "SUBSCRIBE v";
const UNBOUNDED: &str = "SELECT n FROM ticks";
/// Its input ends after hours.
const BOUNDED: &str = "SELECT n FROM slow";
const OBJECTS: &str = "CREATE TABLE t (k INT); INSERT INTO t VALUES (1);
    CREATE MATERIALIZED VIEW v AS SELECT k, COUNT(*) AS n FROM t GROUP BY k;
    CREATE TABLE slow (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1',
      'number-of-rows' = '100000');";

/// Opens a cursor and leaves it idle.
async fn hold(client: &Client, cursor: &str, query: &str) {
    rows(client, &format!("BEGIN; DECLARE {cursor} CURSOR FOR {query}")).await;
}

async fn refused(cluster: &Cluster, user: &str, query: &str, words: &str) {
    let sql = format!("BEGIN; DECLARE c CURSOR FOR {query}");
    let error = error_of(log_in(cluster, user).await.batch_execute(&sql).await, &sql);
    assert!(error.message().contains(words), "{user}: {query}: {error}");
}

#[tokio::test]
async fn queries_and_subscriptions_are_limited_apart_for_each_user_with_room_for_admins() {
    let limits = "--subscription-limit=4 --user-subscription-limit=2 --query-limit=3 \
                  --user-query-limit=1";
    let flags: Vec<_> = limits.split(' ').collect();
    let cluster = start(Cluster::new(program), &flags).await;
    cluster.csv(&format!("{USERS}{TICKS}{OBJECTS}")).await;
    let (ada, rae, wes) = (
        log_in(&cluster, "ada").await,
        log_in(&cluster, "rae").await,
        log_in(&cluster, "wes").await,
    );

    hold(&rae, "one", SUBSCRIBE).await;
    hold(&rae, "two", UNBOUNDED).await;
    let own =
        "2 are open for user 'rae', which is the limit for one user (--user-subscription-limit";
    refused(&cluster, "rae", SUBSCRIBE, own).await;
    refused(&cluster, "rae", UNBOUNDED, own).await;
    let ran = command_of(&cluster, "rae", &["sql", "-c", SUBSCRIBE]).await;
    assert!(ran.stderr.contains(own), "{}", ran.stderr);
    logged(&cluster, &["a request was refused", "user=rae", "too many subscriptions"]).await;
    hold(&wes, "one", SUBSCRIBE).await;
    let reserved = "only admins may use the rest of the 4 (--subscription-limit";
    refused(&cluster, "win", SUBSCRIBE, reserved).await;
    hold(&ada, "one", SUBSCRIBE).await;
    refused(&cluster, "ada", SUBSCRIBE, "4 are open, which is the limit (--subscription-limit")
        .await;

    hold(&rae, "three", BOUNDED).await;
    refused(&cluster, "rae", BOUNDED, "(--user-query-limit").await;
    refused(&cluster, "rae", "SELECT * FROM v", "(--user-query-limit").await;
    hold(&wes, "two", BOUNDED).await;
    refused(&cluster, "win", BOUNDED, "only admins may use the rest of the 3 (--query-limit").await;
    assert_eq!(rows(&ada, "SELECT COUNT(*) FROM t").await, ["1"]);

    // A writer finds its own queries by its name, and stops them.
    let own = eventually("both are listed", async || {
        let mut jobs = rows(&ada, "SHOW JOBS").await;
        jobs.retain(|job| job.contains(",running,") && job.ends_with(",wes"));
        (jobs.len() == 2).then_some(jobs)
    })
    .await;
    for job in &own {
        let id = job.split(',').next().unwrap();
        rows(&wes, &format!("STOP JOB '{id}'; DROP JOB '{id}'")).await;
    }
    rows(&ada, "CLOSE one").await;
    let win = log_in(&cluster, "win").await;
    for query in [SUBSCRIBE, BOUNDED] {
        let sql = format!("ROLLBACK; BEGIN; DECLARE c CURSOR FOR {query}");
        eventually("a place is free", async || win.batch_execute(&sql).await.ok()).await;
    }
}
