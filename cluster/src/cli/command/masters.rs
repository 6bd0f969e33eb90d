//! `rainstorm masters`: lists and changes the Raft group of masters, and backs up its metadata.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use arrow::error::ArrowError;
use bytes::Bytes;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::deadline::Connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_proto::masters::{
    AddRequest, DescribeReply, DescribeRequest, HandOverRequest, MasterStatus, RemoveRequest,
};
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::state::MemberRole;
use rainstorm_raft::wire;
use tonic::{Code, Status};
use uuid::Uuid;

use super::backup::save_system_files;
use super::bootstrap::{recover, restore};
use crate::cli::args::{Masters, MastersCommand};
use crate::cli::connect::connect_leader;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{Format, format_batch, write_pages};
use crate::cli::stderr::write_stderr;

/// How long a configuration change may wait for an earlier change, or for a learner to catch up.
const CHANGE_TIMEOUT: Duration = Duration::from_mins(1);
/// Delay between two attempts.
const CHANGE_INTERVAL: Duration = Duration::from_millis(200);

/// Runs `rainstorm masters` or one of its subcommands.
pub(crate) async fn masters(masters: &Masters, context: &Context) -> Result<()> {
    let reach = async |target| {
        let (channel, members) = connect_leader(target, context).await?;
        let client = MastersClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        Ok::<_, CliError>(Leader { client, members })
    };
    let work = async {
        let Some(command) = &masters.command else {
            return list(reach(&masters.target).await?, masters).await;
        };
        match command {
            MastersCommand::Add { name, target } => add(reach(target).await?, name).await,
            MastersCommand::Remove { name, target } => remove(reach(target).await?, name).await,
            MastersCommand::HandOver { target } => {
                let handed_over = reach(target).await?.client.hand_over(HandOverRequest {}).await;
                handed_over.map(drop).map_err(|status| CliError::status(&status))
            }
            MastersCommand::Recover { force, directory } => recover(&directory.data, *force),
            MastersCommand::Backup { file, force: false, .. } if file.exists() => {
                Err(CliError::new(format!(
                    "{} already exists: use --force to overwrite it",
                    file.display()
                )))
            }
            MastersCommand::Backup { file, target, .. } => {
                Box::pin(save_system_files(file, target, context)).await
            }
            MastersCommand::Restore { file, directory } => restore(file, &directory.data),
        }
    };
    context.interrupt.begin().or_interrupted(work).await
}

/// A connection to the leader, and the member list.
struct Leader {
    client: MastersClient<Connection>,
    members: Vec<MemberStatus>,
}

async fn list(Leader { mut client, members }: Leader, masters: &Masters) -> Result<()> {
    let reply = client.describe(DescribeRequest {}).await;
    let reply = reply.map_err(|status| CliError::status(&status))?.into_inner();
    let rows = table(&reply, &members);
    let rows = rows.map_err(|error| CliError::failed("cannot show masters", &error))?;
    write_pages(&format_batch(&rows, masters.format)?)?;
    let votes = reply.masters.iter().filter(|master| master.votes).count();
    if masters.format == Format::Table && votes == 1 && reply.masters.len() == 2 {
        write_stderr("only one of two masters votes; add a third to tolerate a failure\n");
    }
    let member = |master: &MasterStatus| members.iter().find(|it| it.uuid == text_of(&master.node));
    let is_alive = |master: &MasterStatus| member(master).is_some_and(MemberStatus::is_alive);
    let spare = reply.masters.iter().find(|master| !master.votes && is_alive(master));
    if masters.format == Format::Table
        && reply.masters.iter().any(|master| master.votes && !is_alive(master))
        && let Some(MemberStatus { name, .. }) = spare.and_then(member)
    {
        write_stderr(&format!(
            "a voter is down; if it is lost, replace it with `rainstorm masters add {name}`\n"
        ));
    }
    Ok(())
}

/// Returns a row for each master.
fn table(reply: &DescribeReply, members: &[MemberStatus]) -> Result<RecordBatch, ArrowError> {
    let by_uuid: BTreeMap<&str, &MemberStatus> =
        members.iter().map(|member| (&*member.uuid, member)).collect();
    let uuids: Vec<String> = reply.masters.iter().map(|master| text_of(&master.node)).collect();
    let member = |uuid: &String| by_uuid.get(&**uuid);
    let names = uuids.iter().map(|uuid| member(uuid).map_or(&**uuid, |member| &member.name));
    let states = uuids.iter().map(|uuid| member(uuid).map_or("unknown", |member| &member.state));
    let roles = reply.masters.iter().map(|master| match master {
        master if master.node == reply.leader => "leader",
        master if master.votes => "voter",
        _ => "learner",
    });
    let terms = reply.masters.iter().map(|_| reply.term);
    let indexes = reply.masters.iter().map(|master| master.index);
    let lags = reply.masters.iter().map(|master| Some(reply.last.saturating_sub(master.index?)));
    RecordBatch::try_from_iter([
        ("name", Arc::new(StringArray::from_iter_values(names)) as ArrayRef),
        ("role", Arc::new(StringArray::from_iter_values(roles))),
        ("state", Arc::new(StringArray::from_iter_values(states))),
        ("term", Arc::new(UInt64Array::from_iter_values(terms))),
        ("index", Arc::new(indexes.collect::<UInt64Array>())),
        ("lag", Arc::new(lags.collect::<UInt64Array>())),
    ])
}

fn text_of(node: &Bytes) -> String {
    Uuid::from_slice(node).map_or_default(|node| node.to_string())
}

/// Removes a master that is permanently lost.
async fn remove(Leader { mut client, members }: Leader, name: &str) -> Result<()> {
    let reply = client.describe(DescribeRequest {}).await;
    let reply = reply.map_err(|status| CliError::status(&status))?.into_inner();
    let masters: Vec<String> = reply.masters.iter().map(|master| text_of(&master.node)).collect();
    let is_meant = |member: &&MemberStatus| {
        (member.name == name || member.uuid == name) && masters.contains(&member.uuid)
    };
    // If a new master has reused the name of a lost one, choose the lost one.
    let found = members.iter().filter(is_meant).min_by_key(|member| member.is_alive());
    let uuid = found.map_or(name, |member| &member.uuid);
    let node = Uuid::parse_str(uuid).map_err(|_| {
        CliError::new(format!("master {name} does not exist; see `rainstorm masters`"))
    })?;
    if found.is_some_and(MemberStatus::is_alive) {
        return Err(CliError::new(format!(
            "master {name} is running: stop it first, or it will rejoin"
        )));
    }
    change(async || client.remove(RemoveRequest { node: wire::bytes(node) }).await).await?;
    // The leader makes a second change, so that the number of voters is odd again.
    change(async || {
        let masters = client.describe(DescribeRequest {}).await?.into_inner().masters;
        let is_odd = masters.iter().filter(|master| master.votes).count() % 2 == 1;
        is_odd
            .then_some(())
            .ok_or_else(|| Status::unavailable("the number of voters is still even"))
    })
    .await
}

/// Promotes a running master to a voter.
async fn add(Leader { mut client, members }: Leader, name: &str) -> Result<()> {
    let is_meant = |member: &&MemberStatus| {
        (member.name == name || member.uuid == name)
            && member.is_alive()
            && member.has_role(MemberRole::Master)
    };
    let node = members.iter().find(is_meant).and_then(|member| member.uuid.parse().ok());
    let none = format!("no master {name} is running: start it with `rainstorm master --join`");
    let node = node.ok_or(CliError::new(none))?;
    change(async || client.add(AddRequest { node: wire::bytes(node) }).await).await
}

/// Retries a configuration change until the leader is ready for it.
async fn change<T>(mut ask: impl AsyncFnMut() -> Result<T, Status>) -> Result<()> {
    let deadline = SystemClock.instant() + CHANGE_TIMEOUT;
    loop {
        match ask().await {
            Ok(_) => return Ok(()),
            Err(status) if status.code() != Code::Unavailable => {
                return Err(CliError::status(&status));
            }
            Err(status) if SystemClock.instant() > deadline => {
                return Err(CliError::new(status.message()));
            }
            Err(_) => SystemClock.sleep(CHANGE_INTERVAL).await,
        }
    }
}
