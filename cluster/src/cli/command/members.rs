//! `rainstorm members`, `drain` and `maintenance`.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit};
use arrow::error::ArrowError;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::deadline::Connection;
use rainstorm_proto::client::{DrainMemberRequest, MaintainMemberRequest};
use rainstorm_proto::membership::membership_client::MembershipClient;
use rainstorm_proto::membership::{ListRequest, MemberStatus};
use rainstorm_proto::state::AdminState;
use rainstorm_sql_service::show::members::table_of_members;

use crate::cli::args::{Drain, Maintenance, Members};
use crate::cli::connect::{add_admin_states, connect_any, connect_running};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{Format, format_batch, write_pages, write_results, write_screen};

/// How often `--watch` polls the member list.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Lists the nodes of a cluster, once or whenever something changes.
pub(crate) async fn members(members: &Members, context: &Context) -> Result<()> {
    let mut operation = context.interrupt.begin();
    let mut node = operation.or_interrupted(connect_any(&members.target, context)).await?;
    if !members.watch {
        let list = operation.or_interrupted(list(&mut node, context)).await?;
        return write_pages(&text_of(&list, members.format)?);
    }
    let mut shown = Vec::new();
    loop {
        let next = tokio::select! {
            list = list(&mut node, context) => list?,
            () = operation.interrupted() => return Ok(()),
        };
        // Round-trip times change constantly, so they do not count as a change.
        let without_times = |list: &[MemberStatus]| -> Vec<_> {
            let timeless =
                |it: &MemberStatus| MemberStatus { rtt_ms: None, since_ms: 0, ..it.clone() };
            list.iter().map(timeless).collect()
        };
        if without_times(&next) != without_times(&shown) {
            let text = text_of(&next, members.format)?;
            match members.format {
                Format::Table => write_screen(&String::from_utf8_lossy(&text))?,
                _ => write_results(&text)?,
            }
            shown = next;
        }
        tokio::select! {
            () = SystemClock.sleep(WATCH_INTERVAL) => {}
            () = operation.interrupted() => return Ok(()),
        }
    }
}

async fn list(
    node: &mut MembershipClient<Connection>,
    context: &Context,
) -> Result<Vec<MemberStatus>> {
    let reply = node.list(ListRequest {}).await;
    let mut members = reply.map_err(|status| CliError::status(&status))?.into_inner().members;
    add_admin_states(&mut members, context).await;
    Ok(members)
}

fn text_of(members: &[MemberStatus], format: Format) -> Result<Vec<u8>> {
    let failed = |error: ArrowError| CliError::failed("cannot show members", &error);
    let rows = if format == Format::Table { brief(members) } else { table_of_members(members) };
    format_batch(&rows.map_err(failed)?, format)
}

/// Selects the columns that fit an 80-column terminal. A live node's administrative state replaces
/// its membership state.
fn brief(members: &[MemberStatus]) -> Result<RecordBatch, ArrowError> {
    let mut members = members.to_vec();
    for member in &mut members {
        if !member.admin_state.is_empty() && member.admin_state() != Some(AdminState::InService) {
            member.state = if member.is_alive() {
                member.admin_state.clone()
            } else {
                format!("{}, {}", member.state, member.admin_state)
            };
        }
    }
    let all = table_of_members(&members)?;
    let column = |name: &str| all.column_by_name(name).map(Arc::clone);
    let seconds = DataType::Timestamp(TimeUnit::Second, None);
    let mut columns: Vec<(&str, ArrayRef)> = Vec::new();
    for name in ["name", "state", "roles", "slots", "since", "address"] {
        let Some(values) = column(name) else { continue };
        columns.push((name, if name == "since" { cast(&values, &seconds)? } else { values }));
    }
    RecordBatch::try_from_iter(columns)
}

/// Moves all tasks off a node.
pub(crate) async fn drain(drain: &Drain, context: &Context) -> Result<()> {
    let moved = async {
        let mut client = connect_running(&drain.target, context).await?.client;
        let request = DrainMemberRequest { name: drain.node.clone() };
        client.drain_member(request).await.map_err(|status| CliError::status(&status))
    };
    let remaining = context.interrupt.begin().or_interrupted(moved).await?.into_inner().remaining;
    if remaining.is_empty() {
        return Ok(());
    }
    let jobs = remaining.join(", ");
    Err(CliError::new(format!("no other worker can take these jobs from {}: {jobs}", drain.node)))
}

/// Suspends failover for a node.
pub(crate) async fn maintenance(maintenance: &Maintenance, context: &Context) -> Result<()> {
    let maintain = async {
        let mut client = connect_running(&maintenance.target, context).await?.client;
        let duration_ms = maintenance.duration.as_millis() as u64;
        let request = MaintainMemberRequest { name: maintenance.node.clone(), duration_ms };
        client.maintain_member(request).await.map_err(|status| CliError::status(&status))
    };
    context.interrupt.begin().or_interrupted(maintain).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_fits_one_line_of_80_columns() {
        let member = |name: &str, roles: &[&str]| MemberStatus {
            name: name.into(),
            uuid: "00000000-0000-0000-0000-000000000001".into(),
            state: "unreachable".into(),
            incarnation: 3,
            roles: roles.iter().map(|role| (*role).to_owned()).collect(),
            slots: 4,
            rtt_ms: Some(0.25),
            since_ms: 978_307_200_000,
            address: "127.0.0.1:45600".into(),
            version: "0.1.0".into(),
            zone: "rack-1".into(),
            leading_term: 0,
            admin_state: "in-service".into(),
        };
        let members = [member("127.0.0.1-4600", &["master"]), member("worker-1", &["worker"])];
        let rows = brief(&members).unwrap();
        let text = crate::cli::output::format_with_width(&rows, Format::Table, 80);
        let text = String::from_utf8(text).unwrap();
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        assert!(text.contains("worker-1") && text.contains("unreachable"), "{text}");
        let drained = MemberStatus {
            state: "alive".into(),
            admin_state: "drained".into(),
            ..member("worker-1", &["worker"])
        };
        let text =
            crate::cli::output::format_with_width(&brief(&[drained]).unwrap(), Format::Table, 80);
        assert!(String::from_utf8(text).unwrap().contains(" drained "));
    }
}
