//! Lists the members, the masters and the ring.

use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use futures::future::join_all;
use rainstorm_net::dial;
use rainstorm_planner::users::Role;
use rainstorm_proto::chunks;
use rainstorm_proto::chunks::chunks_client::ChunksClient;
use rainstorm_proto::client::ListAdminStatesRequest;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_proto::masters::{DescribeRequest, EpochRequest, MasterStatus};
use rainstorm_proto::membership::MemberStatus;
use rainstorm_sdfs::layout_from_wire;
use rainstorm_sdfs::ring::layout::State as RingState;
use rainstorm_sdfs::ring::placement::Placement;
use serde_json::json;
use uuid::Uuid;

use super::{Api, Json, unless_empty};
use crate::error::{ApiError, Code, Result};
use crate::login::Principal;

/// How long a node may take to report its disk.
const DISK_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn members(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
) -> Result<Json> {
    principal.require(Role::Admin)?;
    let call = api.leaders.call(async |leader| {
        ClientClient::new(leader).list_admin_states(ListAdminStatesRequest {}).await
    });
    let states = call.await??.into_inner().states;
    let member = |it: &MemberStatus| {
        json!({
            "name": it.name,
            "uuid": it.uuid,
            "state": it.state,
            "admin_state": states.get(&it.name),
            "roles": it.roles,
            "slots": it.slots,
            "address": it.address,
            "zone": unless_empty(&it.zone),
            "pool": rainstorm_sql_service::show::members::pool_of(it, &*api.members),
            "version": it.version,
            "since_ms": it.since_ms,
            "rtt_ms": it.rtt_ms,
        })
    };
    Ok(Json(json!({ "members": api.members.list().iter().map(member).collect::<Vec<_>>() })))
}

pub(super) async fn masters(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
) -> Result<Json> {
    principal.require(Role::Admin)?;
    let call =
        api.leaders.call(async |it| MastersClient::new(it).describe(DescribeRequest {}).await);
    let (group, members) = (call.await??.into_inner(), api.members.list());
    let master = |it: &MasterStatus| {
        let uuid = Uuid::from_slice(&it.node).unwrap_or_default();
        let member = member_of(&members, uuid);
        let follower = if it.votes { "voter" } else { "learner" };
        json!({
            "name": member.map_or_else(|| uuid.to_string(), |it| it.name.clone()),
            "role": if it.node == group.leader { "leader" } else { follower },
            "state": member.map_or("gone", |it| &it.state),
            "lag": it.index.map(|index| group.last.saturating_sub(index)),
        })
    };
    let masters: Vec<_> = group.masters.iter().map(master).collect();
    Ok(Json(json!({ "term": group.term, "index": group.last, "masters": masters })))
}

pub(super) async fn ring(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
) -> Result<Json> {
    principal.require(Role::Admin)?;
    let call = api.leaders.call(async |it| MastersClient::new(it).epoch(EpochRequest {}).await);
    let malformed = || ApiError::new(Code::Internal, "the leader sent a malformed ring layout");
    let layout = layout_from_wire(call.await??.into_inner()).ok_or_else(malformed)?;
    let (placement, members) = (Placement::new(&layout), api.members.list());
    let disks = join_all(layout.nodes.keys().map(|it| api.disk(member_of(&members, *it)))).await;
    let shares = placement.shares();
    let nodes = layout.nodes.iter().zip(disks).map(|((uuid, node), disk)| {
        let member = member_of(&members, *uuid);
        let state = match node.state {
            // The ring marks a node as down only after a while.
            RingState::Active if !member.is_some_and(MemberStatus::is_alive) => {
                member.map_or("gone", |it| &it.state)
            }
            RingState::Active => "active",
            RingState::Down => "down",
            RingState::Leaving => "leaving",
        };
        json!({
            "name": member.map_or_else(|| uuid.to_string(), |it| it.name.clone()),
            "uuid": uuid.to_string(),
            "state": state,
            "zone": unless_empty(&node.disk.zone),
            "share": shares.get(uuid).copied().unwrap_or(0.0),
            "points": placement.positions(*uuid),
            "chunks": disk.as_ref().map(|it| it.chunks),
            "bytes": disk.as_ref().map(|it| it.bytes),
            "free_bytes": disk.as_ref().map(|it| it.available_bytes),
        })
    });
    Ok(Json(json!({ "replicas": layout.replicas, "nodes": nodes.collect::<Vec<_>>() })))
}

/// Finds a node. One that has restarted is listed once for each start.
fn member_of(members: &[MemberStatus], uuid: Uuid) -> Option<&MemberStatus> {
    let uuid = uuid.to_string();
    members.iter().filter(|member| member.uuid == uuid).max_by_key(|member| member.is_alive())
}

impl Api {
    /// Returns the statistics of a node's disk, or `None` if the node does not answer.
    async fn disk(&self, member: Option<&MemberStatus>) -> Option<chunks::DescribeReply> {
        let address = &member.filter(|it| it.is_alive())?.address;
        let mut client = ChunksClient::new(dial::connection(address, &self.caller).ok()?);
        let ask = async { Ok(client.describe(chunks::DescribeRequest {}).await?.into_inner()) };
        self.within(DISK_TIMEOUT, ask).await.ok()
    }
}
