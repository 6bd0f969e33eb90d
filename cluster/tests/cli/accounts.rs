//! Which accounts of this machine a cluster without a key admits.
//!
//! Only root can open a socket for another account. Without root, these tests check the decision for
//! a node that another account runs, and say that they do.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, fchown};

use rainstorm_net::local::LocalAccess;
use rainstorm_testing::Cluster;
use rustix::process::geteuid;
use tokio::io::{AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_postgres::NoTls;
use tokio_postgres::error::SqlState;

use crate::health::awaits;
use crate::monitor::get;
use crate::{program, rainstorm, run};

/// An account that is neither root nor the one that runs the tests.
fn other_account() -> u32 {
    if geteuid().as_raw() == 65_534 { 65_533 } else { 65_534 }
}

const POSTGRES: &[&str] = &["--pg-listen", "127.0.0.1:0"];

/// Returns an address that leads to `target` through sockets of the other account. It needs root.
async fn through_other_account(target: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, target) = (listener.local_addr().unwrap(), target.parse().unwrap());
    rainstorm_base::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let socket = TcpSocket::new_v4().unwrap();
            fchown(&socket, Some(other_account()), None).unwrap();
            let mut server = socket.connect(target).await.unwrap();
            rainstorm_base::spawn(
                async move { copy_bidirectional(&mut client, &mut server).await },
            );
        }
    });
    address.to_string()
}

/// Returns the addresses of the master `m` for gRPC and PostgreSQL as another account reaches them. Without
/// root, checks what `access` decides for a node of another account instead.
pub(crate) async fn as_other_account(
    cluster: &Cluster,
    access: LocalAccess,
) -> Option<[String; 2]> {
    if geteuid().is_root() {
        let postgres =
            through_other_account(&format!("127.0.0.1:{}", cluster.postgres_ports("m")[0])).await;
        return Some([through_other_account(cluster.address("m")).await, postgres]);
    }
    let note = b"note: not root, so only the decision about another account is checked\n";
    let mut stderr = tokio::io::stderr();
    stderr.write_all(note).await.unwrap();
    stderr.flush().await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (accepted, _) = listener.accept().await.unwrap();
    let reason = format!("it runs as user {}, and --trust-local is not set", geteuid().as_raw());
    let expected = if access == LocalAccess::Everyone { Ok(()) } else { Err(reason) };
    assert_eq!(access.check_as(other_account(), &accepted), expected);
    None
}

async fn show_tables(address: &str) -> Result<(), tokio_postgres::Error> {
    let url = format!("postgresql://anyone@{address}");
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
    rainstorm_base::spawn(connection);
    client.batch_execute("SHOW TABLES").await
}

#[tokio::test]
async fn another_account_gets_only_metrics_and_health_checks() {
    let mut cluster = Cluster::new(program);
    cluster.start_with("m", POSTGRES).await;
    let here = cluster.here();
    show_tables(&format!("127.0.0.1:{}", cluster.postgres_ports("m")[0])).await.unwrap();
    let ran = run(here, &["members", "--master", cluster.address("m")]).await;
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);

    let Some([grpc, postgres]) = as_other_account(&cluster, LocalAccess::Owner).await else {
        return;
    };
    for command in [
        &["sql", "-c", "SHOW TABLES"][..],
        &["jobs"],
        &["members"],
        &["masters"],
        &["logs"],
        &["fs", "ls"],
        &["worker", "--data", "stranger"],
    ] {
        let ran = run(here, &[command, &["--master", &grpc]].concat()).await;
        assert_eq!(ran.code, Some(1), "{command:?}: {}", ran.stderr);
        assert!(ran.stderr.contains("--trust-local"), "{command:?}: {}", ran.stderr);
    }
    let error = show_tables(&postgres).await.unwrap_err();
    assert_eq!(error.code(), Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION));
    assert!(error.as_db_error().unwrap().message().contains("--trust-local"), "{error:?}");
    assert!(get(&grpc, "/metrics").await.contains("rainstorm_"));
    awaits(&grpc, "/healthz", 200, "").await;
    awaits(&grpc, "/readyz", 200, "").await;
    crate::members::refused(here, &["--master", cluster.address("m")], &["another account"]).await;
}

#[tokio::test]
async fn trust_local_admits_every_account_wherever_it_is_set() {
    for (flags, variable, file, access) in [
        (&["--trust-local"][..], None, "", LocalAccess::Everyone),
        (&[], Some("true"), "", LocalAccess::Everyone),
        (&[], Some("1"), "", LocalAccess::Everyone),
        (&[], None, "trust-local = true", LocalAccess::Everyone),
        (&[], None, "[master]\ntrust-local = true", LocalAccess::Everyone),
        (&[], None, "[sql]\ntrust-local = true", LocalAccess::Owner),
        (&[], None, "trust-local = true\n[master]\ntrust-local = false", LocalAccess::Owner),
        (&[], Some("false"), "trust-local = true", LocalAccess::Owner),
    ] {
        let (mut cluster, case) = (Cluster::new(program), format!("{flags:?} {variable:?} {file}"));
        cluster.write("rainstorm.toml", file);
        cluster.variables.extend(variable.map(|value| ("RAINSTORM_TRUST_LOCAL", value)));
        cluster.start_with("m", &[POSTGRES, flags].concat()).await;
        let Some([grpc, postgres]) = as_other_account(&cluster, access).await else { continue };
        let ran = run(cluster.here(), &["jobs", "--master", &grpc]).await;
        let admitted = [ran.code == Some(0), show_tables(&postgres).await.is_ok()];
        assert_eq!(admitted, [access == LocalAccess::Everyone; 2], "{case}: {}", ran.stderr);
    }
}

#[tokio::test]
async fn config_shows_where_the_access_of_clients_is_set() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    fs::write(here.join("rainstorm.toml"), "[local]\ntrust-local = true").unwrap();
    let mut config = rainstorm(here, &["config", "--format", "csv"]);
    let shown = config.env("RAINSTORM_PG_LISTEN", "127.0.0.1:0").output().await.unwrap().stdout;
    let shown = String::from_utf8(shown).unwrap();
    for row in [
        "\ntrust-local,true,rainstorm.toml,local\n",
        "\ntrust-local,false,default,\"sql, ",
        "\npg-listen,127.0.0.1:0,RAINSTORM_PG_LISTEN,",
    ] {
        assert!(shown.contains(row), "{row}{shown}");
    }
}

#[tokio::test]
async fn each_master_of_local_serves_postgres_clients_on_a_port_of_its_own() {
    let mut cluster = Cluster::new(program);
    cluster.write("rainstorm.toml", "pg-listen = '127.0.0.1:0'");
    cluster.start_with("local", &["--masters", "3", "--workers", "1"]).await;
    let ports = cluster.postgres_ports("local");
    assert_eq!(ports.len(), 3);
    for port in ports {
        show_tables(&format!("127.0.0.1:{port}")).await.unwrap();
    }
    crate::interrupt(&cluster.running["local"]).await;
    cluster.running.remove("local").unwrap().wait().await.unwrap();
}

#[tokio::test]
async fn data_directories_are_private_to_their_owner() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    fs::create_dir(here.join("existing")).unwrap();
    fs::set_permissions(here.join("existing"), Permissions::from_mode(0o755)).unwrap();
    for data in ["new", "existing"] {
        let ran = run(here, &["sql", "--data", data, "-c", "SHOW TABLES"]).await;
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
        assert_eq!(fs::metadata(here.join(data)).unwrap().permissions().mode() & 0o777, 0o700);
    }
}
