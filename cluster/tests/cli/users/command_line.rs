//! The command line as a user, at `--http-listen`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use rainstorm_testing::{Cluster, eventually};

use super::{TICKS, USERS, as_user, command_of, logged, with_users};
use crate::{Ran, interrupt, program, run};

#[track_caller]
fn fails(ran: &Ran, words: &str) {
    assert!(ran.code == Some(1) && ran.stderr.contains(words), "{words}: {}", ran.stderr);
}

#[track_caller]
fn succeeds(ran: Ran) -> String {
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    ran.stdout
}

#[tokio::test]
async fn a_user_runs_sql_with_its_role() {
    let cluster = with_users("").await;
    let sql = async |user, text| {
        command_of(&cluster, user, &["sql", "--format", "csv", "-c", text]).await
    };
    let own = "CREATE TABLE own AS SELECT 1 AS n; CREATE TEMPORARY VIEW v AS SELECT n FROM own; SELECT * FROM v";
    assert_eq!(succeeds(sql("wes", own).await), "n\n1\n");
    assert_eq!(succeeds(sql("rae", "SELECT * FROM own").await), "n\n1\n");
    assert_eq!(succeeds(sql("ada", "SELECT salary FROM 'staff.csv'").await), "salary\n7\n");
    fails(
        &sql("win", "CREATE VIEW kept AS SELECT 1 AS n; DROP TABLE own").await,
        "does not own 'own'",
    );
    fails(&sql("win", "SELECT * FROM kept").await, "there is no table or view 'kept'");
    fails(&sql("bo", "SELECT 1").await, "password authentication failed for user \"bo\"");
    for flags in [["-D", "role of the user=admin"], ["-D", "user of the script=ada"]] {
        let arguments = ["sql", "-D", "file='staff.csv'", "-c", "SELECT * FROM ${file}"];
        let ran = command_of(&cluster, "wes", &[&arguments[..], &flags].concat()).await;
        fails(&ran, "only admins may name a path");
    }
    for command in [&["fs", "rm", "/x"][..], &["logs"], &["members"], &["masters"]] {
        fails(&command_of(&cluster, "ada", command).await, "this command has no login");
    }
    fails(&command_of(&cluster, "ada", &["drain", "any"]).await, "needs the cluster key");
}

#[tokio::test]
async fn an_admin_reads_results_and_a_reader_exports_tables() {
    let result =
        "CREATE TABLE t WITH ('path' = 'sdfs:///out', 'format' = 'parquet') AS SELECT 1 AS n";
    let cluster = with_users(result).await;
    let files = async |user, line: &str| {
        command_of(&cluster, user, &line.split(' ').collect::<Vec<_>>()).await
    };
    assert_eq!(succeeds(files("ada", "fs cat /out").await), "n\n1\n");
    assert_eq!(succeeds(files("ada", "fs tail /out").await), "n\n1\n");
    succeeds(files("ada", "fs get -r /out copy").await);
    assert_eq!(cluster.sql("SELECT * FROM 'copy'").await, ["1"]);
    succeeds(files("ada", "fs export /out a.csv").await);
    succeeds(files("rae", "fs export t b.csv").await);
    for file in ["a.csv", "b.csv"] {
        assert_eq!(fs::read_to_string(cluster.path(file)).unwrap(), "n\n1\n");
    }
    fails(&files("rae", "fs export /out c.csv").await, "only admins may name a path");
    fails(&files("rae", "fs cat /out").await, "admin");
}

#[tokio::test]
async fn a_writer_submits_cancels_and_restores_only_its_own_jobs() {
    let cluster = with_users(TICKS).await;
    let script = "CREATE TABLE hole (n INT) WITH ('connector' = 'blackhole');
        INSERT INTO hole SELECT n FROM ticks;";
    fs::write(cluster.path("copy.sql"), script).unwrap();
    fails(&command_of(&cluster, "rae", &["submit", "copy.sql"]).await, "user 'rae' is a reader");
    succeeds(command_of(&cluster, "wes", &["submit", "copy.sql"]).await);
    let savepoint = eventually("a savepoint", async || {
        let ran = cluster.run(["savepoint", "copy"]).await;
        (ran.code == Some(0)).then_some(ran.stdout)
    })
    .await;
    assert!(succeeds(command_of(&cluster, "rae", &["jobs"]).await).contains("copy"));
    fails(&command_of(&cluster, "win", &["cancel", "copy"]).await, "does not own job copy");
    succeeds(command_of(&cluster, "wes", &["cancel", "copy"]).await);
    for (flags, words) in [
        (&["--restore"][..], "does not own job copy"),
        (&["--fresh"], "does not own job copy"),
        (&["--name", "mine", "--from", savepoint.trim()], "only admins may name the place"),
        (&["--name", "mine", "--set", "s3.region=x"], "only admins may set 's3.region'"),
    ] {
        fails(
            &command_of(&cluster, "win", &[&["submit", "copy.sql"], flags].concat()).await,
            words,
        );
    }
    succeeds(command_of(&cluster, "wes", &["submit", "copy.sql", "--restore"]).await);
    succeeds(command_of(&cluster, "ada", &["cancel", "copy"]).await);
}

#[tokio::test]
async fn wrong_passwords_are_limited_and_none_is_sent_in_the_clear() {
    let cluster = with_users("").await;
    let (here, url) = (cluster.here(), cluster.user_urls("m")[0].replace("USER", "rae"));
    let jobs = async |user, url: &str| {
        Ran::from(as_user(here, user, url).arg("jobs").output().await.unwrap())
    };
    for _ in 0..5 {
        fails(&jobs("typo", &url).await, "password authentication failed");
    }
    fails(&jobs("rae", &url).await, "too many failed logins");
    logged(&cluster, &["a login failed", "rae", "is_blocked=true"]).await;

    fails(&jobs("rae", &url.replace("127.0.0.1", "0.0.0.0")).await, "use https://");
    fails(&jobs("rae", &url.replace("rae@", "")).await, "expected https://USER@HOST:PORT");
    let ran = jobs("rae", &url.replace("rae@", "rae:hunter2@")).await;
    fails(&ran, "put the password into RAINSTORM_PASSWORD");
    assert!(!ran.stderr.contains("hunter2"), "{}", ran.stderr);
    let mut without = as_user(here, "rae", &url);
    let ran = without.env_remove("RAINSTORM_PASSWORD").arg("jobs").output().await.unwrap();
    fails(&ran.into(), "set RAINSTORM_PASSWORD");
}

#[tokio::test]
async fn every_master_of_a_cluster_with_a_key_serves_users_over_tls() {
    let mut cluster = Cluster::new(program);
    let here = &cluster.here().to_owned();
    let [own, other] =
        [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".into()]).unwrap());
    fs::write(here.join("own.crt"), own.cert.pem()).unwrap();
    fs::write(here.join("own.key"), own.signing_key.serialize_pem()).unwrap();
    fs::write(here.join("other.crt"), other.cert.pem()).unwrap();
    fs::write(here.join("cluster.key"), run(here, &["key"]).await.stdout).unwrap();
    fs::set_permissions(here.join("cluster.key"), Permissions::from_mode(0o600)).unwrap();
    let file = "[local]\npg-listen = '127.0.0.1:0'\nhttp-listen = '127.0.0.1:0'
        tls-cert-file = 'own.crt'\ntls-key-file = 'own.key'";
    fs::write(here.join("rainstorm.toml"), file).unwrap();
    let key = ["--cluster-key-file", "cluster.key"];
    cluster.start_with("local", &["--masters", "3", "--workers", "1", key[0], key[1]]).await;
    cluster.output(&["sql", key[0], key[1], "-c", USERS]).await;
    let urls = cluster.user_urls("local");

    let select = async |url: &str, trusted| {
        let mut command = as_user(here, "rae", &url.replace("USER", "rae"));
        command.env("SSL_CERT_FILE", trusted).env_remove("SSL_CERT_DIR");
        Ran::from(
            command.args(["sql", "--format", "csv", "-c", "SELECT 1 AS n"]).output().await.unwrap(),
        )
    };
    assert_eq!(urls.len(), 3);
    for url in &urls {
        assert_eq!(succeeds(select(url, "own.crt").await), "n\n1\n");
    }
    fails(&select(&urls[0], "other.crt").await, "invalid peer certificate");
    assert_eq!(select(&urls[0].replace("https", "http"), "own.crt").await.code, Some(1));
    interrupt(&cluster.running["local"]).await;
    cluster.running.remove("local").unwrap().wait().await.unwrap();
}
