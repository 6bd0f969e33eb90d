//! A change of leader under a session.

use super::SLOW;
use super::server::Server;
use crate::clusters::serving;
use crate::masters::roles;

#[tokio::test]
async fn a_query_fails_with_its_leader_and_the_session_survives() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let mut masters: Vec<(&str, Server)> = Vec::new();
    for name in ["a", "b", "c"] {
        let mut arguments =
            vec!["master", "--name", name, "--data", name, "--listen", "127.0.0.1:0"];
        arguments.extend(masters.first().into_iter().flat_map(|(_, it)| ["--join", &it.address]));
        let master = Server::spawn(here, &arguments).await;
        masters.push((name, master));
    }
    let leader = roles(here, &masters[2].1.address, &["leader", "voter", "voter"]).await.remove(0);
    masters.sort_by_key(|(name, _)| *name == leader);
    let (_worker, _) =
        serving(here, &["worker", "--join", &masters[0].1.address, "--data", "w"]).await;

    let (mut busy, mut idle) = (masters[0].1.raw().await, masters[1].1.raw().await);
    idle.rows("SET TIME ZONE 'Asia/Tokyo'; CREATE TEMPORARY VIEW v AS SELECT '${X}' AS s").await;
    busy.start(SLOW).await;
    busy.until("row 1").await;
    masters[2].1.process.kill().await.unwrap();

    assert_eq!(busy.replies().await, ["error 08007", "ready I"]);
    assert!(busy.error[&'M'].starts_with("lost the leader"), "{:?}", busy.error);
    let hour = "SELECT s, HOUR(TIMESTAMP_LTZ '2024-01-01 00:00:00Z') FROM v";
    assert_eq!(idle.rows(hour).await, ["${X}|9"]);
    assert_eq!(busy.rows("SELECT n FROM slow LIMIT 1").await, ["1"]);
}
