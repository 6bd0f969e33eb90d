//! Finds or starts the cluster that a command talks to.

use std::path::Path;
use std::time::Duration;

use rainstorm_base::data_directory::{DataDirectory, Owner};
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::deadline::{Connection, limited};
use rainstorm_net::dial::{self, Caller};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::route::{Route, leader_of};
use rainstorm_node::embedded::{self, Cluster};
use rainstorm_proto::client::ListAdminStatesRequest;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::masters::DescribeRequest;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_proto::membership::membership_client::MembershipClient;
use rainstorm_proto::membership::{ListReply, ListRequest, MemberStatus};
use rainstorm_proto::session::sessions_client::SessionsClient;
use tonic::Code;

use super::Context;
use super::args::{MemoryLimit, Target};
use super::error::{CliError, Result, breaks_off};

/// How often a master that leads is looked for, beside the node that was named.
const LEADER_TRIES: usize = 20;
/// Time between two tries.
const LEADER_INTERVAL: Duration = Duration::from_millis(250);
/// How long it may take to answer.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// A cluster that answers.
pub(crate) struct Reached {
    pub(crate) client: ClientClient<Connection>,
    pub(crate) sessions: SessionsClient<Connection>,
    /// Where its master listens, for messages.
    pub(crate) address: String,
    /// The nodes that are asked for the next leader.
    contacts: Vec<String>,
    /// The cluster in this process, if it is here.
    embedded: Option<Cluster>,
}

impl Reached {
    /// Connects to the current leader.
    ///
    /// # Errors
    /// If no known node answers, or none leads.
    pub(crate) async fn reconnect(&mut self, context: &Context) -> Result<()> {
        // The last leader is asked last: it may accept connections and never answer.
        self.contacts.sort_by_key(|contact| *contact == self.address);
        let reached = reach(self.contacts.join(","), context).await?;
        *self = Self { embedded: self.embedded.take(), ..reached };
        Ok(())
    }

    /// Stops the cluster if it is in this process.
    pub(crate) async fn close(self) {
        drop((self.client, self.sessions));
        if let Some(cluster) = self.embedded {
            cluster.stop().await;
        }
    }
}

/// Connects to the master that was named, or starts a cluster in this process, whose queries may read
/// its standard input where nobody else does.
///
/// # Errors
/// Where the master does not answer, or another process holds the data directory.
pub(crate) async fn reach_or_start(
    target: &Target,
    standard_input: bool,
    context: &Context,
) -> Result<Reached> {
    let reach = reach_or_start_at_leisure(target, standard_input, context);
    context.interrupt.begin().or_interrupted(reach).await
}

async fn reach_or_start_at_leisure(
    target: &Target,
    standard_input: bool,
    context: &Context,
) -> Result<Reached> {
    if let Some(master) = &target.master {
        return reach(master.clone(), context).await;
    }
    if let Some(Owner { address: Some(address), .. }) = owner(&target.data)? {
        return Err(CliError::new(format!(
            "data directory {} is in use by the cluster at {address}: use it with \
             --master {address}, or another directory with --data DIR",
            target.data.display()
        )));
    }
    MemoryLimit::from_environment().map_err(CliError::new)?.apply();
    let key = context.key.clone();
    let config =
        embedded::Config { standard_input, key, ..embedded::Config::new(target.data.clone()) };
    let cluster = Cluster::start(config).await.map_err(|error| CliError::from_error(&error))?;
    let reached = reach(cluster.address(), context).await?;
    Ok(Reached { embedded: Some(cluster), ..reached })
}

/// Connects to the master that leads the cluster which the node at an address is of. Returns with it where
/// that is, and all nodes.
async fn lead(
    addresses: String,
    context: &Context,
) -> Result<(Connection, String, Vec<MemberStatus>)> {
    let mut tries = LEADER_TRIES;
    loop {
        tries -= 1;
        let (address, channel, known) = meet_any(&addresses, context).await?;
        let master = match master_beside(&known, &address) {
            Ok(None) => return Ok((channel, address, known.members)),
            Ok(Some(master)) => master.to_owned(),
            // Another one may be about to.
            Err(error) if tries == 0 || masters(&known.members).count() < 2 => {
                return Err(lack_of_majority(&known.members, context).await.unwrap_or(error));
            }
            Err(_) => {
                SystemClock.sleep(LEADER_INTERVAL).await;
                continue;
            }
        };
        // One that stands still takes connections and does not answer.
        match tokio::time::timeout(LEADER_TIMEOUT, meet(&master, context)).await {
            Ok(Ok((channel, _))) => return Ok((channel, master, known.members)),
            Ok(Err(error)) if tries == 0 => return Err(error),
            Err(_) if tries == 0 => {
                return Err(CliError::new(format!("the master at {master} does not answer")));
            }
            _ => SystemClock.sleep(LEADER_INTERVAL).await,
        }
    }
}

/// Asks a master that runs which others it misses.
async fn lack_of_majority(members: &[MemberStatus], context: &Context) -> Option<CliError> {
    let master = masters(members).find(|master| master.state == "alive")?;
    let mut client = MastersClient::new(connect(&master.address, context).await.ok()?);
    let reply = tokio::time::timeout(LEADER_TIMEOUT, client.describe(DescribeRequest {})).await;
    let trouble = reply.ok()?.ok()?.into_inner().trouble;
    let advice = "start them, or see `rainstorm masters recover` if they are lost";
    (!trouble.is_empty()).then(|| CliError::new(format!("{trouble}; {advice}")))
}

fn masters(members: &[MemberStatus]) -> impl Iterator<Item = &MemberStatus> {
    members.iter().filter(|member| member.roles.iter().any(|role| role == "master"))
}

/// Connects to the master that leads, and returns all nodes with it.
///
/// # Errors
/// As [`reach_running`].
pub(crate) async fn reach_leader(
    target: &Target,
    context: &Context,
) -> Result<(Connection, Vec<MemberStatus>)> {
    let address = running(target.master.as_deref(), &target.data)?;
    let (channel, _, members) = lead(address, context).await?;
    Ok((channel, members))
}

async fn reach(address: String, context: &Context) -> Result<Reached> {
    let mut contacts: Vec<_> = address.split(',').map(|it| it.trim().to_owned()).collect();
    let (channel, leader, members) = lead(address, context).await?;
    contacts.extend(masters(&members).map(|master| master.address.clone()));
    contacts.sort_unstable();
    contacts.dedup();
    let sessions =
        SessionsClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let client = ClientClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
    Ok(Reached { client, sessions, address: leader, contacts, embedded: None })
}

/// Returns where the master is that leads, unless that is the node at an address itself.
fn master_beside<'a>(known: &'a ListReply, address: &str) -> Result<Option<&'a str>> {
    match leader_of(&known.members) {
        Some(leader) if leader.name == known.name => return Ok(None),
        Some(leader) => return Ok(Some(&leader.address)),
        None => {}
    }
    if let [only] = masters(&known.members).collect::<Vec<_>>()[..]
        && only.state == "alive"
    {
        let text =
            "does not lead yet: it may wait for the nodes that have its files, as its log says";
        return Err(CliError::new(format!("master {} {text}", only.name)));
    }
    let state = |master: &MemberStatus| format!("{} is {}", master.name, master.state);
    let states: Vec<_> = masters(&known.members).map(state).collect();
    Err(CliError::new(format!(
        "{address} knows no master that leads, for which most masters have to be there: {}",
        states.join(", ")
    )))
}

/// Connects to the master that was named, or to the one that holds the data directory. Any other node knows
/// where it is.
///
/// # Errors
/// Where there is none, or it does not answer.
pub(crate) async fn reach_running(target: &Target, context: &Context) -> Result<Reached> {
    reach(running(target.master.as_deref(), &target.data)?, context).await
}

/// Returns the way to the master that leads the cluster which the node at an address is of.
///
/// # Errors
/// As [`reach_running`].
pub(crate) async fn route(addresses: &str, context: &Context) -> Result<Route> {
    let (channel, leader, members) = lead(addresses.to_owned(), context).await?;
    let masters: Vec<_> = masters(&members).map(|master| master.address.clone()).collect();
    let caller = Caller::of_command(context.key.clone());
    if masters.len() < 2 {
        return Ok(Route::of(&leader, channel, caller));
    }
    let route = Route::to_one_of(masters, caller, &leader);
    route.map_err(|error| CliError::failed(format!("reach {leader}"), &error))
}

/// Asks the master that leads, as one of these nodes does, what people have asked of each of them. What it does not
/// say soon enough stays unknown.
pub(crate) async fn add_admin_states(members: &mut [MemberStatus], context: &Context) {
    let caller = Caller::of_command(context.key.clone());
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

/// Connects to the node that was named, whatever it does, or to the one that holds the data directory.
///
/// # Errors
/// As [`reach_running`].
pub(crate) async fn reach_any(
    target: &Target,
    context: &Context,
) -> Result<MembershipClient<Connection>> {
    let address = running(target.master.as_deref(), &target.data)?;
    let (_, channel, _) = meet_any(&address, context).await?;
    Ok(membership(channel))
}

fn running(master: Option<&str>, data: &Path) -> Result<String> {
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

/// Says that a command needs a cluster, and none holds its data directory.
pub(crate) fn not_running(data: &Path) -> CliError {
    CliError::new(format!(
        "no cluster is running on {}: name one with --master HOST:PORT or --data DIR",
        data.display()
    ))
}

/// Tells who holds a data directory.
pub(crate) fn owner(data: &Path) -> Result<Option<Owner>> {
    DataDirectory::owner(data).map_err(|error| CliError::from_error(&error))
}

/// Refuses what is no address of a master.
///
/// # Errors
/// Where it is not HOST:PORT.
pub(crate) fn check_address(address: &str) -> Result<()> {
    let unlike = || CliError::new(format!("'{address}' is not an address such as HOST:PORT"));
    let (host, port) = address.rsplit_once(':').ok_or_else(unlike)?;
    if host.is_empty() {
        return Err(unlike());
    }
    match port.parse::<u16>() {
        Ok(1..) => Ok(()),
        _ => Err(CliError::new(format!(
            "bad port '{port}' in '{address}': ports go from 1 to {}",
            u16::MAX
        ))),
    }
}

async fn connect(address: &str, context: &Context) -> Result<Connection> {
    check_address(address)?;
    let endpoint = dial::endpoint(address, &Caller::of_command(context.key.clone()))
        .map_err(|_| CliError::new(format!("'{address}' is not an address such as HOST:PORT")))?;
    endpoint.connect().await.map(limited).map_err(|error| {
        let message = format!("cannot reach a node at {address}");
        match dial::key_trouble(&error) {
            Some(trouble) => CliError::new(format!("{message}: {trouble}")),
            None => CliError::failed(message, &error),
        }
    })
}

/// Connects to the first of some nodes that answers.
async fn meet_any(addresses: &str, context: &Context) -> Result<(String, Connection, ListReply)> {
    let mut others = addresses.split(',').map(str::trim).peekable();
    loop {
        let address = others.next().unwrap_or_default();
        let met = meet(address, context);
        if others.peek().is_none() {
            let (channel, known) = met.await?;
            return Ok((address.to_owned(), channel, known));
        }
        // Errors are told of the last one.
        if let Ok(Ok((channel, known))) = tokio::time::timeout(LEADER_TIMEOUT, met).await {
            return Ok((address.to_owned(), channel, known));
        }
    }
}

/// Connects to a node and asks whom it knows: whoever accepts connections may still be none.
async fn meet(address: &str, context: &Context) -> Result<(Connection, ListReply)> {
    let channel = connect(address, context).await?;
    match membership(channel.clone()).list(ListRequest {}).await {
        Ok(known) => Ok((channel, known.into_inner())),
        Err(status) if context.key.is_none() && breaks_off(&status) => {
            let text = "it breaks the connection off, as one does whose cluster has a key: give that with \
                        --cluster-key-file";
            Err(CliError::new(format!("cannot reach a node at {address}: {text}")))
        }
        Err(status) if status.code() == Code::Unimplemented => {
            Err(CliError::new(format!("what listens at {address} is no node of this version")))
        }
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
        let told = |address| match check_address(address) {
            Ok(()) => String::new(),
            Err(CliError::Failed { message, .. }) => message,
            Err(other) => panic!("{other:?}"),
        };
        for address in ["localhost:4600", "127.0.0.1:1", "[::1]:65535"] {
            assert_eq!(told(address), "");
        }
        assert_eq!(
            told("localhost:99999"),
            "bad port '99999' in 'localhost:99999': ports go from 1 to 65535"
        );
        assert!(told("localhost:").contains("bad port"));
        assert!(told("localhost").contains("not an address such as HOST:PORT"));
    }
}
