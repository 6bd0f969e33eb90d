//! Connects to a running cluster, or starts an embedded one.

use std::path::Path;
use std::time::Duration;

use rainstorm_base::data_directory::{DataDirectory, Owner};
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::deadline::{Connection, with_deadlines};
use rainstorm_net::dial::{self, Caller};
use rainstorm_net::failure::is_connection_closed;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::route::{Route, leader_of};
use rainstorm_node::embedded::{self, Cluster};
use rainstorm_proto::client::ListAdminStatesRequest;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::current::projects::projects_client::ProjectsClient;
use rainstorm_proto::masters::DescribeRequest;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_proto::membership::membership_client::MembershipClient;
use rainstorm_proto::membership::{ListReply, ListRequest, MemberStatus};
use rainstorm_proto::session::sessions_client::SessionsClient;
use rainstorm_proto::session::statements_client::StatementsClient;
use rainstorm_proto::state::MemberRole;
use tonic::Code;

use super::args::{MemoryFlags, Target};
use super::context::Context;
use super::error::{CliError, Result};
use super::login::{ClientConnection, is_url, log_in, without_login};

/// How many times to look for the leader before giving up.
const LEADER_TRIES: usize = 20;
/// Delay between two attempts.
const LEADER_INTERVAL: Duration = Duration::from_millis(250);
/// How long a node may take to respond.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to a cluster's leader.
pub(crate) struct ClusterClient {
    pub(crate) client: ClientClient<ClientConnection>,
    pub(crate) sessions: SessionsClient<ClientConnection>,
    pub(crate) statements: StatementsClient<ClientConnection>,
    pub(crate) projects: ProjectsClient<ClientConnection>,
    /// The leader's address.
    pub(crate) address: String,
    /// The nodes to ask for the next leader.
    contacts: Vec<String>,
    /// The cluster, if it runs in this process.
    embedded: Option<Cluster>,
}

impl ClusterClient {
    /// Connects to the current leader.
    ///
    /// # Errors
    /// If no known node responds, or there is no leader.
    pub(crate) async fn reconnect(&mut self, context: &Context) -> Result<()> {
        // The last leader is asked last: it may accept connections and never answer.
        self.contacts.sort_by_key(|contact| *contact == self.address);
        let connection = connect_client(self.contacts.join(","), context).await?;
        *self = Self { embedded: self.embedded.take(), ..connection };
        Ok(())
    }

    /// Returns whether the cluster runs in this process.
    pub(crate) fn is_embedded(&self) -> bool {
        self.embedded.is_some()
    }

    /// Disconnects, and stops the cluster if it is embedded.
    pub(crate) async fn close(self) {
        drop((self.client, self.sessions, self.statements, self.projects));
        if let Some(cluster) = self.embedded {
            cluster.stop().await;
        }
    }
}

/// Connects to the cluster at `--master`, or starts an embedded cluster. Queries on an embedded
/// cluster may read standard input if `standard_input` is set.
///
/// # Errors
/// If the master does not respond, or another process holds the data directory.
pub(crate) async fn connect_or_start(
    target: &Target,
    standard_input: bool,
    context: &Context,
) -> Result<ClusterClient> {
    let work = try_connect_or_start(target, standard_input, context);
    context.interrupt.begin().or_interrupted(work).await
}

async fn try_connect_or_start(
    target: &Target,
    standard_input: bool,
    context: &Context,
) -> Result<ClusterClient> {
    if let Some(master) = &target.master {
        return connect_client(master.clone(), context).await;
    }
    if let Some(Owner { address: Some(address), .. }) = owner(&target.data)? {
        return Err(CliError::new(format!(
            "data directory {} is in use by the cluster at {address}: connect to it with \
             --master {address}, or choose another directory with --data DIR",
            target.data.display()
        )));
    }
    MemoryFlags::from_environment().map_err(CliError::new)?.apply(&target.data)?;
    let key = context.key.clone();
    let config =
        embedded::Config { standard_input, key, ..embedded::Config::new(target.data.clone()) };
    let cluster = Cluster::start_with(config, context.access.clone()).await;
    let cluster = cluster.map_err(|error| CliError::from_error(&error))?;
    let connection = connect_client(cluster.address(), context).await?;
    Ok(ClusterClient { embedded: Some(cluster), ..connection })
}

/// Connects to the leader, given a comma-separated list of any nodes of its cluster. Returns the
/// connection, the leader's address and the member list.
async fn find_leader(
    addresses: String,
    context: &Context,
) -> Result<(Connection, String, Vec<MemberStatus>)> {
    let mut tries = LEADER_TRIES;
    loop {
        tries -= 1;
        let (address, channel, known) = probe_any(&addresses, context).await?;
        let master = match other_leader(&known, &address) {
            Ok(None) => return Ok((channel, address, known.members)),
            Ok(Some(master)) => master.to_owned(),
            // With several masters, an election may be in progress.
            Err(error) if tries == 0 || masters(&known.members).count() < 2 => {
                return Err(quorum_error(&known.members, context).await.unwrap_or(error));
            }
            Err(_) => {
                SystemClock.sleep(LEADER_INTERVAL).await;
                continue;
            }
        };
        // A frozen process accepts connections but never responds.
        match tokio::time::timeout(LEADER_TIMEOUT, probe(&master, context)).await {
            Ok(Ok((channel, _))) => return Ok((channel, master, known.members)),
            Ok(Err(error)) if tries == 0 => return Err(error),
            Err(_) if tries == 0 => {
                return Err(CliError::new(format!("the master at {master} is not responding")));
            }
            _ => SystemClock.sleep(LEADER_INTERVAL).await,
        }
    }
}

/// Asks a live master why there is no quorum.
async fn quorum_error(members: &[MemberStatus], context: &Context) -> Option<CliError> {
    let master = masters(members).find(|master| master.is_alive())?;
    let mut client = MastersClient::new(open_channel(&master.address, context).await.ok()?);
    let reply = tokio::time::timeout(LEADER_TIMEOUT, client.describe(DescribeRequest {})).await;
    let trouble = reply.ok()?.ok()?.into_inner().trouble;
    let advice = "start them, or see `rainstorm masters recover` if they are lost";
    (!trouble.is_empty()).then(|| CliError::new(format!("{trouble}; {advice}")))
}

fn masters(members: &[MemberStatus]) -> impl Iterator<Item = &MemberStatus> {
    members.iter().filter(|member| member.has_role(MemberRole::Master))
}

/// Connects to the leader. Also returns the member list.
///
/// # Errors
/// As [`connect_running`].
pub(crate) async fn connect_leader(
    target: &Target,
    context: &Context,
) -> Result<(Connection, Vec<MemberStatus>)> {
    let address = contact_address(target.master.as_deref(), &target.data)?;
    let (channel, _, members) = find_leader(address, context).await?;
    Ok((channel, members))
}

async fn connect_client(address: String, context: &Context) -> Result<ClusterClient> {
    let mut contacts: Vec<_> = address.split(',').map(|it| it.trim().to_owned()).collect();
    // Any master passes the calls of a user on to the leader.
    let (channel, leader) = if is_url(&address) {
        log_in(&contacts).await?
    } else {
        let (channel, leader, members) = find_leader(address, context).await?;
        contacts.extend(masters(&members).map(|master| master.address.clone()));
        (without_login(channel), leader)
    };
    contacts.sort_unstable();
    contacts.dedup();
    let sessions =
        SessionsClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let statements =
        StatementsClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let projects =
        ProjectsClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let client = ClientClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
    Ok(ClusterClient {
        client,
        sessions,
        statements,
        projects,
        address: leader,
        contacts,
        embedded: None,
    })
}

/// Returns the leader's address, or `None` if the node that sent `known` is the leader.
fn other_leader<'a>(known: &'a ListReply, address: &str) -> Result<Option<&'a str>> {
    match leader_of(&known.members) {
        Some(leader) if leader.name == known.name => return Ok(None),
        Some(leader) => return Ok(Some(&leader.address)),
        None => {}
    }
    if let [only] = masters(&known.members).collect::<Vec<_>>()[..]
        && only.is_alive()
    {
        let text = "is not the leader yet: it may be waiting for storage nodes; see its log";
        return Err(CliError::new(format!("master {} {text}", only.name)));
    }
    let state = |master: &MemberStatus| format!("{} is {}", master.name, master.state);
    let states: Vec<_> = masters(&known.members).map(state).collect();
    Err(CliError::new(format!(
        "{address} knows of no leader; an election needs a quorum of the masters: {}",
        states.join(", ")
    )))
}

/// Connects to the leader of the cluster at `--master`, or of the cluster that holds the data
/// directory.
///
/// # Errors
/// If no cluster is running, or it does not respond.
pub(crate) async fn connect_running(target: &Target, context: &Context) -> Result<ClusterClient> {
    connect_client(contact_address(target.master.as_deref(), &target.data)?, context).await
}

/// Returns a route that follows the leader, given a comma-separated list of any nodes.
///
/// # Errors
/// As [`connect_running`].
pub(crate) async fn route(addresses: &str, context: &Context) -> Result<Route> {
    let (channel, leader, members) = find_leader(addresses.to_owned(), context).await?;
    let masters: Vec<_> = masters(&members).map(|master| master.address.clone()).collect();
    let caller = Caller::for_client(context.key.clone());
    if masters.len() < 2 {
        return Ok(Route::with_connection(&leader, channel, caller));
    }
    let route = Route::to_masters(masters, caller, &leader);
    route.map_err(|error| CliError::failed(format!("cannot reach {leader}"), &error))
}

/// Fills in each member's administrative state, which only the leader knows. The states stay empty
/// if the leader does not respond in time.
pub(crate) async fn add_admin_states(members: &mut [MemberStatus], context: &Context) {
    let caller = Caller::for_client(context.key.clone());
    let leader = leader_of(members).and_then(|it| dial::connection(&it.address, &caller).ok());
    let Some(leader) = leader else { return };
    let mut client = ClientClient::new(leader);
    let asked = client.list_admin_states(ListAdminStatesRequest {});
    let Ok(Ok(reply)) = tokio::time::timeout(LEADER_TIMEOUT, asked).await else { return };
    let mut states = reply.into_inner().states;
    for member in members {
        member.admin_state = states.remove(&member.name).unwrap_or_default();
    }
}

/// Connects to the node at `--master`, or to the node that holds the data directory. The node need
/// not be a master.
///
/// # Errors
/// As [`connect_running`].
pub(crate) async fn connect_any(
    target: &Target,
    context: &Context,
) -> Result<MembershipClient<Connection>> {
    let address = contact_address(target.master.as_deref(), &target.data)?;
    let (_, channel, _) = probe_any(&address, context).await?;
    Ok(membership(channel))
}

fn contact_address(master: Option<&str>, data: &Path) -> Result<String> {
    if let Some(master) = master {
        return Ok(master.to_owned());
    }
    match owner(data)? {
        Some(Owner { address: Some(address), .. }) => Ok(address),
        Some(owner) => Err(CliError::new(format!(
            "{owner} holds {} but cannot be reached yet",
            data.display()
        ))),
        None => Err(not_running(data)),
    }
}

/// Returns the error for a command that needs a running cluster.
pub(crate) fn not_running(data: &Path) -> CliError {
    CliError::new(format!(
        "no cluster is running on {}: specify one with --master HOST:PORT or --data DIR",
        data.display()
    ))
}

/// Returns the process that holds a data directory.
pub(crate) fn owner(data: &Path) -> Result<Option<Owner>> {
    DataDirectory::owner(data).map_err(|error| CliError::from_error(&error))
}

/// Checks that an address is well formed.
///
/// # Errors
/// If it is not HOST:PORT.
pub(crate) fn check_address(address: &str) -> Result<()> {
    if is_url(address) {
        let text =
            "this command has no login: give it the HOST:PORT of a node, and the cluster key";
        return Err(CliError::new(text));
    }
    let invalid = || CliError::new(format!("invalid address '{address}': expected HOST:PORT"));
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    if host.is_empty() {
        return Err(invalid());
    }
    match port.parse::<u16>() {
        Ok(1..) => Ok(()),
        _ => Err(CliError::new(format!(
            "invalid port '{port}' in '{address}': expected 1 to {}",
            u16::MAX
        ))),
    }
}

async fn open_channel(address: &str, context: &Context) -> Result<Connection> {
    check_address(address)?;
    let endpoint = dial::endpoint(address, &Caller::for_client(context.key.clone()))
        .map_err(|_| CliError::new(format!("invalid address '{address}': expected HOST:PORT")))?;
    endpoint.connect().await.map(with_deadlines).map_err(|error| {
        let message = format!("cannot reach a node at {address}");
        match dial::key_mismatch(&error) {
            Some(trouble) => CliError::new(format!("{message}: {trouble}")),
            None => CliError::failed(message, &error),
        }
    })
}

/// Connects to the first node in a comma-separated list that responds.
async fn probe_any(addresses: &str, context: &Context) -> Result<(String, Connection, ListReply)> {
    let mut others = addresses.split(',').map(str::trim).peekable();
    loop {
        let address = others.next().unwrap_or_default();
        let probed = probe(address, context);
        if others.peek().is_none() {
            let (channel, known) = probed.await?;
            return Ok((address.to_owned(), channel, known));
        }
        // Only the last node's error is reported.
        if let Ok(Ok((channel, known))) = tokio::time::timeout(LEADER_TIMEOUT, probed).await {
            return Ok((address.to_owned(), channel, known));
        }
    }
}

/// Connects to a node and fetches its member list, which also proves that it is a Rainstorm node.
async fn probe(address: &str, context: &Context) -> Result<(Connection, ListReply)> {
    let channel = open_channel(address, context).await?;
    match membership(channel.clone()).list(ListRequest {}).await {
        Ok(known) => Ok((channel, known.into_inner())),
        Err(status) if context.key.is_none() && is_connection_closed(&status) => {
            let text = "it closed the connection; if the cluster has a key, pass it with \
                        --cluster-key-file";
            Err(CliError::new(format!("cannot reach a node at {address}: {text}")))
        }
        Err(status) if status.code() == Code::Unimplemented => Err(CliError::new(format!(
            "the server at {address} is not a Rainstorm node of a compatible version"
        ))),
        Err(status) => Err(CliError::status(&status)),
    }
}

fn membership(channel: Connection) -> MembershipClient<Connection> {
    MembershipClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_a_host_and_a_port() {
        let message = |address| match check_address(address) {
            Ok(()) => String::new(),
            Err(CliError::Failed { message, .. }) => message,
            Err(other) => panic!("{other:?}"),
        };
        for address in ["localhost:4600", "127.0.0.1:1", "[::1]:65535"] {
            assert_eq!(message(address), "");
        }
        assert_eq!(
            message("localhost:99999"),
            "invalid port '99999' in 'localhost:99999': expected 1 to 65535"
        );
        assert!(message("localhost:").contains("invalid port"));
        assert!(message("localhost").contains("expected HOST:PORT"));
    }
}
