//! Full state exchange (push-pull) between two nodes over gRPC. A node also joins this way.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::ClockRef;
use rainstorm_macros::boxed;
use rainstorm_net::dial::{self, Caller};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::refusals;
use rainstorm_proto::current::convert;
use rainstorm_proto::current::membership::membership_client::MembershipClient;
use rainstorm_proto::current::membership::membership_server::Membership as MembershipService;
use rainstorm_proto::current::membership::{
    ExchangeReply, ExchangeRequest, ListReply, ListRequest,
};
use rainstorm_proto::membership as released;
use tokio::net::TcpStream;
use tonic::{Code, Request, Response, Status};
use uuid::Uuid;

use super::pools::Pools;
use super::{Gossip, codec};
use crate::member::{Member, Membership as _, Role};
use crate::release;
use crate::swim::{Claim, Refusal, Update};

/// How long an exchange may take.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a new node may take to accept a connection.
const REACH_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two attempts to find or join a cluster.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A cluster that a joining node has found.
#[derive(Debug, Clone)]
pub struct Contact {
    /// The cluster's id.
    pub cluster_id: Uuid,
    /// `HOST:PORT` of its master.
    pub master: Arc<str>,
}

/// Asks the nodes at `addresses` in turn for their cluster id and a master, until one answers.
///
/// # Errors
/// The address of a node that rejects this one, and its reason.
#[boxed]
pub async fn find_cluster(
    addresses: &[String],
    cluster_id: Option<Uuid>,
    caller: &Caller,
    clock: &ClockRef,
) -> Result<Contact, (String, String)> {
    let mut warned = false;
    loop {
        for address in addresses {
            let found = exchange(address, cluster_id, Vec::new(), caller, &Pools::default()).await;
            let reason = match found {
                Ok((cluster_id, updates)) => match master_of(&updates) {
                    Some(master) => return Ok(Contact { cluster_id, master }),
                    None => "it does not know of a live master".to_owned(),
                },
                Err(status)
                    if matches!(
                        status.code(),
                        Code::FailedPrecondition | Code::PermissionDenied
                    ) =>
                {
                    return Err((address.clone(), status.message().to_owned()));
                }
                Err(status) => match dial::key_mismatch(&status) {
                    Some(trouble) => return Err((address.clone(), trouble.to_owned())),
                    None => status.message().to_owned(),
                },
            };
            if !warned {
                tracing::warn!(peer = address, error = reason, "no cluster found yet; retrying");
            }
        }
        warned = true;
        clock.sleep(RETRY_INTERVAL).await;
    }
}

/// Returns the address of a live master.
fn master_of(updates: &[Arc<Update>]) -> Option<Arc<str>> {
    let alive = updates.iter().filter(|update| update.claim == Claim::Alive);
    let mut members = alive.filter_map(|update| update.member.as_ref());
    let master = members.find(|member| member.roles.contains(&Role::Master));
    master.map(|member| Arc::clone(&member.address))
}

/// Sends `known` to the node at `address`, and returns that node's cluster id and state.
///
/// # Errors
/// Connection errors, or `FAILED_PRECONDITION` if it rejects this node.
pub(crate) async fn exchange(
    address: &str,
    cluster_id: Option<Uuid>,
    known: Vec<Arc<Update>>,
    caller: &Caller,
    pools: &Pools,
) -> Result<(Uuid, Vec<Arc<Update>>), Status> {
    let channel = dial::connection(address, caller)
        .map_err(|error| Status::failed_precondition(format!("'{address}': {error}")))?;
    let mut client = MembershipClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let request = ExchangeRequest {
        cluster_id: cluster_id.map_or_default(codec::bytes),
        version: caller.version().to_owned(),
        updates: known.iter().map(|update| codec::update_to_wire(update, pools)).collect(),
    };
    let mut request = Request::new(request);
    request.set_timeout(TIMEOUT);
    let explain = |status: Status| {
        release::explain_refusal(status.message()).map_or(status, Status::failed_precondition)
    };
    let reply = client.exchange(request).await.map_err(explain)?;
    let ExchangeReply { cluster_id, updates } = reply.into_inner();
    let cluster_id = codec::id(&cluster_id)
        .ok_or_else(|| Status::failed_precondition("its reply has no cluster id"))?;
    let updates = updates.into_iter().filter_map(|update| codec::update_from_wire(update, pools));
    Ok((cluster_id, updates.collect()))
}

/// Refuses nodes of incompatible versions and of other clusters.
fn check_origin(request: &ExchangeRequest, cluster_id: Uuid, version: &str) -> Result<(), Status> {
    if let Err(why) = release::check(&request.version, version) {
        return Err(Status::failed_precondition(format!(
            "it is of version {}, the cluster of version {version}; {why}",
            if request.version.is_empty() { "0.0" } else { &request.version }
        )));
    }
    match codec::id(&request.cluster_id) {
        Some(other) if other != cluster_id => Err(Status::failed_precondition(format!(
            "its data directory belongs to cluster {other}, and this is cluster {cluster_id}; give \
             it another one with --data DIR"
        ))),
        _ => Ok(()),
    }
}

/// Rejects a node that is not reachable at its advertised address.
async fn reach(address: &str) -> Result<(), Status> {
    let found = tokio::time::timeout(REACH_TIMEOUT, TcpStream::connect(address)).await;
    let reason = match found {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {REACH_TIMEOUT:?}"),
    };
    Err(Status::failed_precondition(format!(
        "it cannot be reached at {address} ({reason}); set a reachable address with --advertise"
    )))
}

/// Returns the name and the address of the node that sends a request.
fn sender_of(request: &Request<ExchangeRequest>) -> (String, String) {
    // The first update describes the sender.
    let own = request.get_ref().updates.first().and_then(|update| update.member.as_ref());
    match own {
        Some(member) => (member.name.clone(), member.address.clone()),
        None => refusals::sender_of(request),
    }
}

/// The gRPC service for state exchanges and member listings.
pub struct ExchangeService(pub(crate) Arc<Gossip>);

impl ExchangeService {
    /// Refuses a new member whose version is incompatible with any other member. This node may be
    /// adjacent to both.
    fn check_against_members(&self, new: &Member) -> Result<(), Status> {
        for (member, _) in self.0.members().iter().filter(|(it, _)| it.uuid != new.uuid) {
            release::check(&new.version, &member.version).map_err(|why| {
                Status::failed_precondition(format!(
                    "it is of version {}, member {} of version {}; {why}",
                    new.version, member.id, member.version
                ))
            })?;
        }
        Ok(())
    }

    /// Admits the sender, merges its state, and returns this node's state.
    async fn answer(&self, request: ExchangeRequest) -> Result<ExchangeReply, Status> {
        let cluster_id = self.0.cluster_id();
        check_origin(&request, cluster_id, self.0.version())?;
        let pools = &self.0.pools;
        let known: Option<Vec<_>> = request
            .updates
            .into_iter()
            .map(|update| codec::update_from_wire(update, pools))
            .collect();
        let known = known.ok_or_else(|| Status::invalid_argument("malformed membership update"))?;
        // The first update describes the sender.
        if let Some(member) = known.first().and_then(|update| update.member.as_ref())
            && !self.0.has(member)
        {
            self.check_against_members(member)?;
            reach(&member.address).await?;
        }
        let updates = self.0.exchanged(known).map_err(|refusal| match refusal {
            Refusal::NameMayBeFree { .. } | Refusal::DirectoryMayBeFree { .. } => {
                Status::unavailable(refusal.to_string())
            }
            _ => Status::failed_precondition(refusal.to_string()),
        })?;
        let updates = updates.iter().map(|update| codec::update_to_wire(update, pools)).collect();
        Ok(ExchangeReply { cluster_id: codec::bytes(cluster_id), updates })
    }
}

#[tonic::async_trait]
impl MembershipService for ExchangeService {
    async fn exchange(
        &self,
        request: Request<ExchangeRequest>,
    ) -> Result<Response<ExchangeReply>, Status> {
        let (name, address) = sender_of(&request);
        let answer = self.answer(request.into_inner()).await;
        // Other errors may be transient.
        if let Err(status) = &answer
            && status.code() == Code::FailedPrecondition
        {
            self.0.refusals().record(&name, &address, status.message());
        }
        answer.map(Response::new)
    }

    async fn list(&self, _: Request<ListRequest>) -> Result<Response<ListReply>, Status> {
        let members = self.0.list();
        Ok(Response::new(ListReply { name: self.0.name(), members }))
    }
}

#[tonic::async_trait]
impl released::membership_server::Membership for ExchangeService {
    async fn exchange(
        &self,
        request: Request<released::ExchangeRequest>,
    ) -> Result<Response<released::ExchangeReply>, Status> {
        let malformed = |error: prost::DecodeError| Status::internal(error.to_string());
        let current = convert(request.get_ref()).map_err(malformed)?;
        let reply = MembershipService::exchange(self, request.map(|_| current)).await?;
        convert(reply.get_ref()).map(Response::new).map_err(malformed)
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListReply>, Status> {
        MembershipService::list(self, request).await
    }
}
