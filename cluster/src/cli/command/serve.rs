//! `rainstorm master`, `worker` and `key`.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use rainstorm_base::data_directory::IdentityError;
use rainstorm_core::semantics::Dialect;
use rainstorm_net::key::ClusterKey;
use rainstorm_net::local::LocalAccess;
use rainstorm_net::tls::ServerTls;
use rainstorm_node::{ClientAccess, Config, Node, StartError, bootstrap};
use tokio::sync::oneshot;

use crate::cli::args::{Master, PublicListener, Worker};
use crate::cli::connect::check_address;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::interrupt::Operation;
use crate::cli::output::write_results;
use crate::cli::stderr::write_stderr;

/// Runs a master until it is stopped.
pub(crate) async fn master(arguments: Master, context: &Context) -> Result<()> {
    let Master {
        data,
        name,
        join,
        bootstrap_expect,
        listen,
        public,
        advertise,
        zone,
        weight,
        metrics_listen,
        logs,
        memory,
        end_with_stdin,
        stderr_format: _,
    } = arguments;
    memory.apply(&data)?;
    check_listen(listen, advertise.as_deref(), context)?;
    join.iter().try_for_each(|address| check_address(address))?;
    let mut operation = context.interrupt.begin();
    let key = context.key.clone();
    let config = Config {
        name,
        advertise,
        zone,
        weight,
        key,
        join,
        metrics_listen,
        logs: logs.config(),
        ..Config::new(data, listen)
    };
    let access = access_of(&public, context)?;
    let start = async {
        if let Some(expected) = bootstrap_expect {
            check_expected(expected, &config.join)?;
            Box::pin(bootstrap(&config, &access)).await.map_err(|it| CliError::from_error(&it))?;
        }
        start_master(config, access).await
    };
    let node = operation.or_interrupted(Box::pin(start)).await?;
    write_results(format!("master {}\n", node.address()).as_bytes())?;
    let refused = tokio::select! {
        end = wait_for_end(&mut operation, end_with_stdin) => {
            write_stderr("stopping\n");
            if end == StopReason::Signal {
                node.hand_over_files().await;
            }
            None
        }
        () = node.decommissioned() => None,
        refused = node.refused() => Some(refused),
    };
    node.stop().await;
    refused.map_or(Ok(()), |refused| Err(CliError::from_error(&refused)))
}

/// Checks that `--join` names exactly the masters of `--bootstrap-expect`. With more addresses, two
/// groups could each be complete.
fn check_expected(expected: u32, join: &[String]) -> Result<()> {
    let named = join.iter().collect::<BTreeSet<_>>().len();
    if named == expected as usize {
        return Ok(());
    }
    Err(CliError::new(format!(
        "--bootstrap-expect {expected} needs the addresses of all {expected} masters in --join, \
         this one included, but it has {named}"
    )))
}

/// Returns how clients without the cluster key reach a master.
///
/// # Errors
/// If the files for TLS cannot be used.
pub(crate) fn access_of(public: &PublicListener, context: &Context) -> Result<ClientAccess> {
    let tls = match (&public.tls_cert_file, &public.tls_key_file) {
        (Some(certificate), Some(key)) => {
            Some(ServerTls::read(certificate, key).map_err(|error| CliError::from_error(&error))?)
        }
        (None, None) => None,
        _ => return Err(CliError::new("--tls-cert-file and --tls-key-file require each other")),
    };
    let mut access = context.access.clone();
    access.limits = public.limits.limits();
    for origin in &public.http_allow_origin {
        access.allowed_origins.push(origin.parse().map_err(CliError::new)?);
    }
    access.dialect = public.dialect.as_deref().and_then(Dialect::named);
    access.postgres_dialect = public.pg_dialect.as_deref().and_then(Dialect::named);
    Ok(access
        .with_postgres(public.pg_listen)
        .with_http(public.http_listen)
        .with_allowed_hosts(public.allowed_hosts.clone())
        .with_tls(tls))
}

/// Starts a master that resumes submitted jobs whenever it becomes the leader.
///
/// # Errors
/// If the node fails to start.
pub(crate) async fn start_master(config: Config, mut access: ClientAccess) -> Result<Node> {
    let config = Config { takes_up: true, ..config };
    let scheme = if access.tls.is_some() { "https" } else { "http" };
    let is_named = access.http.is_some();
    if !is_named && access.postgres.is_none() && config.key.is_some() {
        // With a key, --trust-local applies only to listeners that the user has asked for.
        access.local = LocalAccess::Owner;
    }
    access.http.get_or_insert(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
    let node = Node::start_with(config, access).await;
    let node = node.map_err(|error| CliError::from_error(&error))?;
    if let Some(url) = node.console_url() {
        write_stderr(&format!("console: {url}\n"));
    }
    // Clients cannot connect to 0.0.0.0.
    let advertised = node.address().rsplit_once(':').map_or("localhost", |(host, _)| host);
    let advertised = advertised.trim_matches(['[', ']']);
    let host = |at: SocketAddr| {
        if at.ip().is_unspecified() { advertised.to_owned() } else { at.ip().to_string() }
    };
    if let Some(address) = node.http_address().filter(|_| is_named) {
        let (host, port) = (host(address), address.port());
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        write_stderr(&format!("connect with: rainstorm --master {scheme}://USER@{host}:{port}\n"));
    }
    if let Some(address) = node.postgres_address() {
        write_stderr(&format!("connect with: psql -h {} -p {}\n", host(address), address.port()));
    }
    Ok(node)
}

/// Runs a worker until it is stopped.
pub(crate) async fn worker(arguments: Worker, context: &Context) -> Result<()> {
    check_listen(arguments.listen, arguments.advertise.as_deref(), context)?;
    arguments.join.iter().try_for_each(|address| check_address(address))?;
    let mut operation = context.interrupt.begin();
    let end_with_stdin = arguments.end_with_stdin;
    let node = operation.or_interrupted(join(arguments, context)).await?;
    write_results(format!("worker {}\n", node.address()).as_bytes())?;
    let refused = tokio::select! {
        end = wait_for_end(&mut operation, end_with_stdin) => {
            if end == StopReason::Signal {
                write_stderr("moving tasks to other workers; interrupt again to exit now\n");
                node.drain().await;
                node.hand_over_files().await;
            }
            None
        }
        () = node.decommissioned() => None,
        refused = node.refused() => Some(refused),
    };
    node.stop().await;
    refused.map_or(Ok(()), |refused| Err(CliError::from_error(&refused)))
}

/// Starts a worker in its `--data` directory, or in the first unused default directory.
async fn join(arguments: Worker, context: &Context) -> Result<Node> {
    let mut numbered = (1..).map(|number| Path::new(DATA).join(format!("worker-{number}")));
    let slots = arguments.slots.map_or_else(num_cores, |slots| slots as usize);
    loop {
        let data = arguments.data.clone().or_else(|| numbered.next()).unwrap_or_default();
        arguments.memory.apply(&data)?;
        let config = Config {
            name: arguments.name.clone(),
            advertise: arguments.advertise.clone(),
            zone: arguments.zone.clone(),
            weight: arguments.weight,
            key: context.key.clone(),
            master: false,
            join: arguments.join.clone(),
            slots: Some(slots),
            metrics_listen: arguments.metrics_listen,
            logs: arguments.logs.config(),
            ..Config::new(data, arguments.listen)
        };
        let mut access = context.access.clone();
        access.pool = arguments.pool.clone();
        match Node::start_with(config, access).await {
            Err(StartError::Identity(IdentityError::InUse { .. })) if arguments.data.is_none() => {}
            started => return started.map_err(|error| CliError::from_error(&error)),
        }
    }
}

/// The default data directory.
const DATA: &str = "./rainstorm-data";

/// Returns how many cores this process may use.
pub(crate) fn num_cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Validates the listen and advertised addresses.
///
/// # Errors
/// If a non-loopback address is used without a cluster key, or a wildcard address without
/// `--advertise`.
pub(crate) fn check_listen(
    listen: SocketAddr,
    advertise: Option<&str>,
    context: &Context,
) -> Result<()> {
    advertise.map_or(Ok(()), check_address)?;
    if !listen.ip().is_loopback() && context.key.is_none() {
        return Err(CliError::new(format!(
            "refusing to listen on {listen}: without a cluster key (--cluster-key-file, see \
             `rainstorm key`) only loopback addresses such as 127.0.0.1:{} are allowed",
            listen.port()
        )));
    }
    if listen.ip().is_unspecified() && advertise.is_none() {
        return Err(CliError::new(format!(
            "other nodes cannot connect to the wildcard address {listen}: add --advertise HOST:PORT"
        )));
    }
    Ok(())
}

/// Generates a cluster key and prints it.
pub(crate) fn key() -> Result<()> {
    let key = ClusterKey::generate().map_err(|error| CliError::from_error(&error))?;
    write_results(format!("{key}\n").as_bytes())
}

/// Why a node stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StopReason {
    /// It received SIGINT or SIGTERM.
    Signal,
    /// Its parent process closed standard input.
    ParentExited,
}

/// Waits for a signal, or for the end of standard input if `end_with_stdin` is set.
async fn wait_for_end(operation: &mut Operation, end_with_stdin: bool) -> StopReason {
    tokio::select! {
        () = operation.interrupted() => StopReason::Signal,
        () = stdin_ended(), if end_with_stdin => StopReason::ParentExited,
    }
}

/// Waits until standard input closes, which means that the parent process has died or wants this
/// process to exit.
pub(crate) async fn stdin_ended() {
    let (ended, has_ended) = oneshot::channel();
    // A thread of its own: reading standard input cannot be cancelled.
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
        let _ = ended.send(());
    });
    let _ = has_ended.await;
}
