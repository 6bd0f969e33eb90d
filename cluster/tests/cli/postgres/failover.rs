//! A change of leader under a session.

use rainstorm_testing::Cluster;

use super::SLOW;
use super::raw::Raw;
use crate::program;

#[tokio::test]
async fn a_query_fails_with_its_leader_and_the_session_survives() {
    let (mut cluster, mut masters) = (Cluster::new(program), ["a", "b", "c"]);
    for name in masters {
        cluster.start_with(name, &["--pg-listen", "127.0.0.1:0"]).await;
    }
    let leader = cluster.settle(&masters).await;
    masters.sort_by_key(|name| *name == leader);
    cluster.start("w").await;

    let connect = async |name| Raw::connect(cluster.postgres_ports(name)[0], &[]).await;
    let (mut busy, mut idle) = (connect(masters[0]).await, connect(masters[1]).await);
    idle.rows("SET TIME ZONE 'Asia/Tokyo'; CREATE TEMPORARY VIEW v AS SELECT '${X}' AS s").await;
    let mut locking = connect(masters[1]).await;
    locking.rows("CREATE SEQUENCE ids; SELECT pg_advisory_lock(1)").await;
    assert_eq!(locking.rows("SELECT nextval('ids')").await, ["1"]);
    busy.start(SLOW).await;
    busy.until("row 1").await;
    cluster.kill(&leader).await;

    assert_eq!(busy.replies().await, ["error 08007", "ready I"]);
    assert!(busy.error[&'M'].starts_with("lost the leader"), "{:?}", busy.error);
    let hour = "SELECT s, HOUR(TIMESTAMP_LTZ '2024-01-01 00:00:00Z') FROM v";
    assert_eq!(idle.rows(hour).await, ["${X}|9"]);
    assert_eq!(busy.rows("SELECT n FROM slow LIMIT 1").await, ["1"]);
    assert_eq!(locking.query("SELECT 1").await, ["fatal 57P01"]);
    assert_eq!(idle.rows("SELECT pg_try_advisory_lock(1), nextval('ids')").await, ["t|2"]);
}
