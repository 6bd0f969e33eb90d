//! Managing users, their passwords, and TLS.

use std::fs;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt as _;
use rainstorm_planner::passwords::Passwords;
use rainstorm_testing::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error, NoTls};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::{
    TICKS, USERS, config_of, connect, denied, error_of, log_in, logged, restart, rows, start,
    with_users,
};
use crate::{program, run};

#[tokio::test]
async fn the_first_user_makes_passwords_necessary() {
    let cluster = start(Cluster::new(program), &[]).await;
    let owner = log_in(&cluster, "anyone").await;
    rows(&owner, USERS).await;
    for (user, password) in [("anyone", "x"), ("ada", "wes-hunter2")] {
        let error = error_of(connect(config_of(&cluster, user).password(password)).await, user);
        assert_eq!(*error.code(), SqlState::INVALID_PASSWORD);
        assert_eq!(error.message(), format!("password authentication failed for user \"{user}\""));
    }
    let cluster = restart(cluster).await;
    let ada = connect(config_of(&cluster, "ADA").password("ada-hunter2")).await.unwrap();
    assert_eq!(
        rows(&ada, "SHOW USERS").await,
        ["ada,admin", "rae,reader", "wes,writer", "win,writer"]
    );
    assert_eq!(ada.prepare("SHOW USERS").await.unwrap().columns().len(), 2);
    for (sql, words) in [
        ("CREATE USER Rae PASSWORD 'other'", "user 'rae' already exists"),
        ("CREATE USER bo PASSWORD ''", "the password is empty"),
        ("CREATE USER bo PASSWORD 'other' ROLE king", "expected CREATE USER name PASSWORD"),
        ("CREATE USER bo PASSWORD 'SCRAM-SHA-256$1:a'", "the verifier is malformed"),
        ("CREATE USER bo", "expected CREATE USER name PASSWORD"),
        ("ALTER USER bo ROLE admin", "there is no user 'bo'"),
        ("DROP USER bo", "there is no user 'bo'"),
        ("DROP USER ada", "a user cannot drop itself"),
        ("ALTER USER ada ROLE reader", "a user cannot change its own role"),
    ] {
        let error = error_of(ada.batch_execute(sql).await, sql);
        assert!(error.message().contains(words), "{sql}: {error}");
    }
    rows(&ada, "CREATE USER IF NOT EXISTS rae PASSWORD 'other'; DROP USER IF EXISTS bo").await;
    log_in(&cluster, "rae").await;
}

#[tokio::test]
async fn a_user_changes_only_its_own_password() {
    let cluster = with_users("").await;
    let rae = log_in(&cluster, "rae").await;
    let others = ["ALTER USER wes PASSWORD 'mine'", "ALTER USER rae ROLE admin", "SHOW USERS"];
    denied(&rae, "only admins may manage users", &others).await;
    // SASLprep turns the ligature into two letters.
    rows(&rae, "ALTER USER rae PASSWORD 'it''s ﬁne'").await;
    error_of(connect(&config_of(&cluster, "rae")).await, "the old password");
    connect(config_of(&cluster, "rae").password("it's fine")).await.unwrap();
    // The verifier of the example in RFC 7677.
    let verifier = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$\
                    WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:\
                    wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=";
    rows(&rae, &format!("ALTER USER rae PASSWORD '{verifier}'")).await;
    connect(config_of(&cluster, "rae").password("pencil")).await.unwrap();
}

#[tokio::test]
async fn failed_logins_are_logged_and_then_refused_for_a_while() {
    let cluster = with_users("").await;
    for _ in 0..5 {
        let error = error_of(connect(config_of(&cluster, "rae").password("typo")).await, "a typo");
        assert_eq!(*error.code(), SqlState::INVALID_PASSWORD);
    }
    let error = error_of(connect(&config_of(&cluster, "rae")).await, "the sixth login");
    assert!(error.message().starts_with("too many failed logins; try again in "), "{error}");
    log_in(&cluster, "wes").await;
    logged(&cluster, &["a login failed", "rae", "127.0.0.1", "is_blocked=true"]).await;
    let log = logged(&cluster, &["a user logged in", "user=wes", "port=postgres"]).await;
    assert!(!log.contains("typo") && !log.contains("hunter2"), "{log}");
}

#[tokio::test]
async fn dropped_and_demoted_users_lose_their_rights_in_open_sessions() {
    let cluster = with_users(TICKS).await;
    let (ada, wes) = (log_in(&cluster, "ada").await, log_in(&cluster, "wes").await);
    rows(&ada, "CREATE TEMPORARY VIEW pay AS SELECT * FROM 'staff.csv'").await;
    let prepared = ada.prepare("SELECT name FROM 'staff.csv'").await.unwrap();
    let mut running = pin!(ada.copy_out("COPY (SELECT n FROM ticks) TO STDOUT").await.unwrap());
    running.next().await.unwrap().unwrap();

    cluster.csv("ALTER USER ada ROLE reader; DROP USER wes").await;
    let error = loop {
        if let Err(error) = running.next().await.unwrap() {
            break error;
        }
    };
    assert_eq!(error.code(), Some(&SqlState::INSUFFICIENT_PRIVILEGE), "{error:?}");
    denied(&ada, "user 'ada' is a reader", &["SELECT * FROM pay"]).await;
    cluster.csv("ALTER USER ada ROLE writer").await;
    denied(&ada, "only admins may name a path", &["SELECT * FROM pay"]).await;
    assert_eq!(rows(&ada, "DROP VIEW pay; SELECT 1").await, ["1"]);
    let error = error_of(ada.query(&prepared, &[]).await, "the prepared query");
    assert_eq!(*error.code(), SqlState::INSUFFICIENT_PRIVILEGE);

    // A new user of the same name is another user.
    cluster.csv("CREATE USER wes PASSWORD 'other' ROLE admin").await;
    for sql in ["SELECT 1", "DISCARD ALL; SELECT 1", "SET TIME ZONE 'Asia/Tokyo'; SELECT 1"] {
        let error = error_of(wes.batch_execute(sql).await, sql);
        assert_eq!(error.message(), "user 'wes' has been dropped");
    }
}

#[tokio::test]
async fn passwords_are_neither_stored_nor_shown() {
    let cluster = with_users("").await;
    let script = "CREATE USER bo PASSWORD 'bo-hunter2';
        CREATE TABLE hole (n INT) WITH ('connector' = 'blackhole'); INSERT INTO hole VALUES (1);";
    fs::write(cluster.path("users.sql"), script).unwrap();
    let ran = cluster.run(["submit", "users.sql"]).await;
    assert!(ran.stderr.contains("a submitted script cannot manage users"), "{}", ran.stderr);
    for sql in [
        "CREATE USER bo PASSWORD 'hunter2' ROLE king",
        "CREATE USER bo PASWORD 'hunter2'",
        "CREATE USER bo PASSWORD hunter2",
        "CREATE USER bo PASSWORD \"hunter2\"",
        "CREATE USER bo IDENTIFIED BY 'hunter2'",
        "CREATE USER 'bo' PASSWORD 'hunter2'",
        "CREATE USER bo PASSWORD 'it's hunter2'",
        "CREATE OR REPLACE USER bo /* it's; new */ PASSWORD = 'hunter2'",
        "CREATE ROLE bo LOGIN PASSWORD 'hunter2'",
        "ALTER USER rae\n  PASSWORD -- new\n'hunter2",
        "ALTER USER rae PASSWORD 'hunter2'; SELECT nothing",
    ] {
        let ran = cluster.run(["sql", "-c", sql]).await;
        assert!(ran.code == Some(1) && !ran.stderr.contains("hunter2"), "{sql}: {}", ran.stderr);
        assert!(!Passwords::find(sql).masked().contains("hunter2"), "{sql}");
    }
    let in_history = Passwords::find("create user bo password 'a' role admin; SELECT 'b'").masked();
    assert_eq!(in_history, "create user bo password '******' role admin; SELECT 'b'");

    let log = logged(&cluster, &["DDL", "user rae created with the role reader"]).await;
    let stored = cluster.run(["fs", "cat", "/catalog/_users"]).await.stdout;
    assert!(stored.contains("SCRAM-SHA-256$4096:"), "{stored}");
    assert!(!log.contains("hunter2") && !stored.contains("hunter2"), "{log}{stored}");
    let read = "CREATE TEMPORARY TABLE t (line STRING) WITH ('connector' = 'filesystem',
        'path' = 'sdfs:///catalog/_users', 'format' = 'raw'); SELECT * FROM t";
    let ran = cluster.run(["sql", "-c", read]).await;
    assert!(ran.code == Some(1) && ran.stderr.contains("system data"), "{}", ran.stderr);
}

#[tokio::test]
async fn nobody_logs_in_while_the_users_have_a_newer_format() {
    let cluster = with_users("").await;
    fs::write(cluster.path("newer"), r#"{"version": 5}"#).unwrap();
    let ran = cluster.run(["fs", "put", "--force", "newer", "/catalog/_users"]).await;
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    let cluster = restart(cluster).await;
    let error = error_of(connect(&config_of(&cluster, "ada")).await, "the login");
    assert_eq!(*error.code(), SqlState::CANNOT_CONNECT_NOW);
    let ran = cluster.run(["sql", "-c", "CREATE USER bo PASSWORD 'other'"]).await;
    assert!(ran.stderr.contains("it has version 5 of the format 'users'"), "{}", ran.stderr);
}

/// Logs in over TLS, trusting only this certificate.
#[expect(deprecated, reason = "the program has only this provider")]
async fn login_with_tls(
    cluster: &Cluster,
    certificate: &CertificateDer<'static>,
    user: &str,
) -> Result<Client, Error> {
    let mut socket =
        TcpStream::connect(("127.0.0.1", cluster.postgres_ports("m")[0])).await.unwrap();
    let ssl_request = [8_u32, 80_877_103].map(u32::to_be_bytes).concat();
    socket.write_all(&ssl_request).await.unwrap();
    assert_eq!(socket.read_u8().await.unwrap(), b'S');
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone()).unwrap();
    let tls = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let tls = TlsConnector::from(Arc::new(tls.with_no_client_auth()));
    let stream = tls.connect("localhost".try_into().unwrap(), socket).await.unwrap();
    let (client, connection) = config_of(cluster, user).connect_raw(stream, NoTls).await?;
    rainstorm_base::spawn(connection);
    Ok(client)
}

#[tokio::test]
async fn off_loopback_tls_and_passwords_are_required() {
    let cluster = Cluster::new(program);
    let here = cluster.here();
    let [own, other] =
        [(); 2].map(|()| rcgen::generate_simple_self_signed(["localhost".into()]).unwrap());
    fs::write(here.join("own.crt"), own.cert.pem()).unwrap();
    fs::write(here.join("own.key"), own.signing_key.serialize_pem()).unwrap();
    fs::write(here.join("other.key"), other.signing_key.serialize_pem()).unwrap();
    let public = ["--pg-listen", "0.0.0.0:0", "--trust-local"];
    let with =
        |chain, key| [&public[..], &["--tls-cert-file", chain, "--tls-key-file", key]].concat();
    for (flags, words) in [
        (public.to_vec(), "without TLS: add --tls-cert-file"),
        (vec!["--http-listen", "0.0.0.0:0"], "without TLS: add --tls-cert-file"),
        (vec!["--tls-cert-file", "own.crt"], "require each other"),
        (with("own.key", "own.key"), "cannot use own.key as a TLS certificate"),
        (with("own.crt", "other.key"), "cannot use other.key as the key"),
    ] {
        for command in ["master", "local"] {
            let ran =
                run(here, &[&[command, "--listen", "127.0.0.1:0"], &flags[..]].concat()).await;
            assert!(ran.code == Some(1) && ran.stderr.contains(words), "{flags:?}: {}", ran.stderr);
        }
    }

    let cluster = start(cluster, &with("own.crt", "own.key")).await;
    let error = error_of(login_with_tls(&cluster, own.cert.der(), "rae").await, "no user");
    assert_eq!(*error.code(), SqlState::INVALID_PASSWORD);
    cluster.csv(USERS).await;
    let error = error_of(connect(&config_of(&cluster, "rae")).await, "a login without TLS");
    assert!(error.message().contains("requires TLS"), "{error}");
    let rae = login_with_tls(&cluster, own.cert.der(), "rae").await.unwrap();
    assert_eq!(rows(&rae, "SELECT repeat('x', 3000000)").await[0].len(), 3_000_000);

    // A new certificate takes effect once its key is there too, and open sessions continue.
    fs::write(cluster.here().join("own.crt"), other.cert.pem()).unwrap();
    login_with_tls(&cluster, own.cert.der(), "rae").await.unwrap();
    logged(&cluster, &["the previous TLS certificate stays in use", "own.key"]).await;
    fs::write(cluster.here().join("own.key"), other.signing_key.serialize_pem()).unwrap();
    login_with_tls(&cluster, other.cert.der(), "rae").await.unwrap();
    assert_eq!(rows(&rae, "SELECT 1").await, ["1"]);
}

#[tokio::test]
async fn a_malformed_login_gets_an_error_and_no_session() {
    let cluster = with_users("").await;
    let framed =
        |kind: &[u8], body: &[u8]| [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat();
    let first = |text: &[u8]| {
        framed(b"p", &[b"SCRAM-SHA-256\0", &(text.len() as u32).to_be_bytes()[..], text].concat())
    };
    for (sent, state) in [
        (framed(b"Q", b"SELECT 1\0"), "C08P01"),
        (framed(b"p", b"rae-hunter2\0"), "C08P01"),
        (b"p\x7f\xff\xff\xff".to_vec(), "C08P01"),
        (b"p\0\0\0\0".to_vec(), "C08P01"),
        (first(b"p=tls-server-end-point,,n=,r=a"), "C08P01"),
        (first("né".as_bytes()), "C08P01"),
        ([first(b"n,,n=,r=a"), framed(b"p", b"c=biws,r=a,p=")].concat(), "C28P01"),
    ] {
        let mut socket =
            TcpStream::connect(("127.0.0.1", cluster.postgres_ports("m")[0])).await.unwrap();
        socket.write_all(&[framed(b"", b"\0\x03\0\0user\0rae\0\0"), sent].concat()).await.unwrap();
        let mut answer = Vec::new();
        // The socket is reset after the answer if the server has left some bytes unread.
        drop(socket.read_to_end(&mut answer).await);
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.contains("SFATAL") && answer.contains(state), "{answer:?}");
    }
    log_in(&cluster, "rae").await;
}
