//! Clusters with a secret key.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::members::refused;
use crate::{Ran, run, serving};

/// Makes a key in a file.
async fn key(directory: &Path, name: &str) {
    let text = run(directory, &["key"]).await.stdout;
    std::fs::write(directory.join(name), text).unwrap();
    std::fs::set_permissions(directory.join(name), Permissions::from_mode(0o600)).unwrap();
}

#[tokio::test]
async fn a_key_file_that_others_can_read_gets_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    key(here, "own.key").await;
    let warning = "warning: other accounts can read the cluster key own.key; run chmod 600 on it\n";
    for (mode, expected) in [(0o600, ""), (0o400, ""), (0o640, warning), (0o604, warning)] {
        std::fs::set_permissions(here.join("own.key"), Permissions::from_mode(mode)).unwrap();
        let ran = run(here, &["config", "--cluster-key-file", "own.key"]).await;
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), expected), "{mode:o}");
    }
}

#[tokio::test]
async fn nodes_and_users_of_a_cluster_have_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    key(here, "own.key").await;
    key(here, "other.key").await;
    let own = ["--cluster-key-file", "own.key"];
    let listen = ["--listen", "0.0.0.0:0"];
    let ran = run(here, &["master", own[0], own[1], listen[0], listen[1]]).await;
    assert!(ran.stderr.contains("--advertise"), "{}", ran.stderr);

    let (_master, address) =
        serving(here, &["master", own[0], own[1], "--listen", "127.0.0.1:0"]).await;
    let (_worker, _) = serving(here, &["worker", "--join", &address, own[0], own[1]]).await;
    let count = ["sql", "--master", &address, "--format", "csv", "-c"];
    let sum = "SELECT SUM(n) AS s FROM (VALUES (1), (2)) AS t (n)";
    let ran = run(here, &[&count[..], &[sum, own[0], own[1]]].concat()).await;
    assert_eq!(ran.stdout, "s\n3\n", "{}", ran.stderr);
    let ran = run(here, &["members", own[0], own[1], "--format", "csv"]).await;
    assert_eq!(ran.stdout.matches(",alive,").count(), 2, "{}", ran.stdout);

    let other = ["--cluster-key-file", "other.key"];
    for (flags, told) in
        [(&other[..], "it has a different cluster key"), (&[], "--cluster-key-file")]
    {
        for command in [&["members", "--master", &address][..], &["worker", "--join", &address]] {
            let Ran { code, stderr, .. } = run(here, &[command, flags].concat()).await;
            assert_eq!(code, Some(1), "{stderr}");
            assert!(stderr.contains(told), "{stderr}");
        }
    }
    for reason in ["it has a different cluster key", "it has no cluster key"] {
        refused(here, &own, &["127.0.0.1", reason]).await;
    }
    std::fs::write(here.join("none.key"), "abc").unwrap();
    let ran = run(here, &["members", "--cluster-key-file", "none.key"]).await;
    assert!(ran.stderr.contains("none.key does not contain a cluster key"), "{}", ran.stderr);
}
