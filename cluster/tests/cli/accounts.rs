//! Which accounts of this machine a cluster without a key admits.
//!
//! Only root can open a socket for another account. Without root, these tests check the decision for
//! a node that another account runs, and say that they do.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, fchown};
use std::path::Path;

use rainstorm_net::local::LocalAccess;
use rustix::process::geteuid;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines, copy_bidirectional};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::process::{Child, ChildStdout, Command};
use tokio_postgres::NoTls;
use tokio_postgres::error::SqlState;
use tokio_util::task::AbortOnDropHandle;

use crate::health::awaits;
use crate::monitor::get;
use crate::{rainstorm, run};

/// An account that is neither root nor the one that runs the tests.
fn other_account() -> u32 {
    if geteuid().as_raw() == 65_534 { 65_533 } else { 65_534 }
}

/// A running `local` or `master` that serves the PostgreSQL protocol.
pub(crate) struct Served {
    pub(crate) child: Child,
    pub(crate) address: String,
    /// The port of each master for PostgreSQL clients.
    pub(crate) ports: Vec<u16>,
    /// The URL of each master for users, if it has one, with `USER` in place of the name.
    pub(crate) urls: Vec<String>,
    /// `local` stops if its output is closed before it has written all addresses.
    _stdout: Lines<BufReader<ChildStdout>>,
    _stderr: AbortOnDropHandle<()>,
}

impl Served {
    pub(crate) async fn start(command: &mut Command, masters: usize) -> Self {
        let mut child = command.spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap()).lines();
        let (mut ports, mut urls, mut said) = (Vec::new(), Vec::new(), String::new());
        while ports.len() < masters {
            let line = stderr.next_line().await.unwrap().expect(&said);
            let port = line.split_once(" -p ").and_then(|(_, rest)| rest.split(' ').next());
            ports.extend(port.map(|port| port.parse::<u16>().unwrap()));
            urls.extend(line.split_once(" --master ").map(|(_, url)| url.to_owned()));
            said += &line;
        }
        let mut stdout = BufReader::new(child.stdout.take().unwrap()).lines();
        let line = stdout.next_line().await.unwrap().unwrap();
        let rest = tokio::spawn(async move { while let Ok(Some(_)) = stderr.next_line().await {} });
        let address = line.strip_prefix("master ").unwrap().to_owned();
        Self { child, address, ports, urls, _stdout: stdout, _stderr: AbortOnDropHandle::new(rest) }
    }
}

fn master(directory: &Path) -> Command {
    rainstorm(directory, &["master", "--listen", "127.0.0.1:0", "--pg-listen", "127.0.0.1:0"])
}

/// Returns an address that leads to `target` through sockets of the other account. It needs root.
async fn through_other_account(target: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, target) = (listener.local_addr().unwrap(), target.parse().unwrap());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let socket = TcpSocket::new_v4().unwrap();
            fchown(&socket, Some(other_account()), None).unwrap();
            let mut server = socket.connect(target).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    address.to_string()
}

/// Returns the addresses of a node for gRPC and PostgreSQL as another account reaches them. Without
/// root, checks what `access` decides for a node of another account instead.
pub(crate) async fn as_other_account(node: &Served, access: LocalAccess) -> Option<[String; 2]> {
    if geteuid().is_root() {
        let postgres = through_other_account(&format!("127.0.0.1:{}", node.ports[0])).await;
        return Some([through_other_account(&node.address).await, postgres]);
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
    tokio::spawn(connection);
    client.batch_execute("SHOW TABLES").await
}

#[tokio::test]
async fn another_account_gets_only_metrics_and_health_checks() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let node = Served::start(&mut master(here), 1).await;
    show_tables(&format!("127.0.0.1:{}", node.ports[0])).await.unwrap();
    let ran = run(here, &["members", "--master", &node.address]).await;
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);

    let Some([grpc, postgres]) = as_other_account(&node, LocalAccess::Owner).await else { return };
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
    crate::members::refused(here, &["--master", &node.address], &["another account"]).await;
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
        let directory = tempfile::tempdir().unwrap();
        let (here, case) = (directory.path(), format!("{flags:?} {variable:?} {file}"));
        fs::write(here.join("rainstorm.toml"), file).unwrap();
        let variable = variable.map(|value| ("RAINSTORM_TRUST_LOCAL", value));
        let node = Served::start(master(here).args(flags).envs(variable), 1).await;
        let Some([grpc, postgres]) = as_other_account(&node, access).await else { continue };
        let ran = run(here, &["jobs", "--master", &grpc]).await;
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
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("rainstorm.toml"), "pg-listen = '127.0.0.1:0'").unwrap();
    let mut local = rainstorm(directory.path(), &["local", "--masters", "3", "--workers", "1"]);
    let mut cluster = Served::start(&mut local, 3).await;
    for port in &cluster.ports {
        show_tables(&format!("127.0.0.1:{port}")).await.unwrap();
    }
    crate::interrupt(&cluster.child).await;
    cluster.child.wait().await.unwrap();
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
