//! Lets masters that have the same command line create exactly one cluster.
//!
//! A master without data serves only the `Bootstrap` service, and asks all addresses of `--join`.
//! The master at the lowest address founds the cluster once every address has answered. The others
//! join as soon as any address belongs to a cluster. Only one process can be at that address, and a
//! master with data never answers, so no second cluster can be founded.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rainstorm_core::Error;
use rainstorm_macros::boxed;
use rainstorm_net::dial::{self, Caller};
use rainstorm_proto::membership::bootstrap_client::BootstrapClient;
use rainstorm_proto::membership::bootstrap_server::{Bootstrap, BootstrapServer};
use rainstorm_proto::membership::{CandidateReply, CandidateRequest};
use rainstorm_sdfs::{self as fs, StoredLog};
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};

use super::formats;
use super::server::Listeners;
use super::storage::{found_cluster, open_directory};
use crate::config::{ClientAccess, Config};
use crate::error::StartError;

/// The pause between two rounds of questions.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long a master may take to answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns once the master has founded a cluster together with those of `config.join`, or can join
/// theirs. It returns at once if its directory has data. [`Node::start`](crate::Node::start) then
/// starts it.
///
/// # Errors
/// If the data directory or the address is in use, or the masters were started differently.
#[boxed]
pub async fn bootstrap(config: &Config, access: &ClientAccess) -> Result<(), StartError> {
    formats::check(&config.data)?;
    let mut data = open_directory(config).await?;
    let files = fs::Config::of(&data, Arc::clone(&config.clock));
    let has_log = || StoredLog::open_or_join(&files).map(|log| !log.is_blank());
    if data.identity().cluster_id.is_some() || (StoredLog::exists(&files) && has_log()?) {
        return Ok(());
    }
    let masters = Vec::from_iter(config.join.iter().cloned().collect::<BTreeSet<_>>());
    let own = CandidateReply { node: data.identity().node_id.to_string(), masters };
    let routes = Routes::new(BootstrapServer::new(Candidate(own.clone())));
    let (listeners, _gossip) = Listeners::bind(config, access).await?;
    if listeners.serve_during(routes, config, await_role(&own, config)).await?? == Role::Founder {
        found_cluster(&mut data, &files)?;
        tracing::info!("all masters have answered; this master founds the cluster");
    }
    Ok(())
}

struct Candidate(CandidateReply);

#[boxed]
#[tonic::async_trait]
impl Bootstrap for Candidate {
    async fn describe(
        &self,
        _: Request<CandidateRequest>,
    ) -> Result<Response<CandidateReply>, Status> {
        Ok(Response::new(self.0.clone()))
    }
}

#[derive(Debug, Clone, PartialEq)]
enum Answer {
    /// The master has no data.
    Candidate(CandidateReply),
    /// The node does not have the service, so it belongs to a cluster.
    Member,
    /// The node did not answer, for this reason.
    Silent(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Founder,
    Joiner,
}

async fn await_role(own: &CandidateReply, config: &Config) -> Result<Role, Error> {
    let (caller, mut reported) = (Caller::for_client(config.key.clone()), Vec::new());
    loop {
        let answers = join_all(own.masters.iter().map(|address| ask(address, &caller))).await;
        if let Some(role) = decide(own, &answers).map_err(Error::Invalid)? {
            return Ok(role);
        }
        for (peer, answer) in own.masters.iter().zip(answers) {
            if let Answer::Silent(error) = answer
                && !reported.contains(&(peer, error.clone()))
            {
                tracing::warn!(peer, error, "waiting for this master before a cluster is founded");
                reported.push((peer, error));
            }
        }
        config.clock.sleep(INTERVAL).await;
    }
}

/// Asks over a new connection, so that only a master that is still waiting can answer.
async fn ask(address: &str, caller: &Caller) -> Answer {
    let mut client = match dial::connection(address, caller) {
        Ok(connection) => BootstrapClient::new(connection),
        Err(error) => return Answer::Silent(error.to_string()),
    };
    match tokio::time::timeout(TIMEOUT, client.describe(CandidateRequest {})).await {
        Ok(Ok(reply)) => Answer::Candidate(reply.into_inner()),
        Ok(Err(status)) if status.code() == Code::Unimplemented => Answer::Member,
        Ok(Err(status)) => {
            Answer::Silent(dial::key_mismatch(&status).unwrap_or(status.message()).to_owned())
        }
        Err(_) => Answer::Silent(format!("no answer within {TIMEOUT:?}")),
    }
}

/// Decides from the answers of `own.masters`, or returns `None` if the master must ask again.
fn decide(own: &CandidateReply, answers: &[Answer]) -> Result<Option<Role>, String> {
    if answers.contains(&Answer::Member) {
        return Ok(Some(Role::Joiner));
    }
    let mut nodes = Vec::new();
    for (address, answer) in own.masters.iter().zip(answers) {
        let Answer::Candidate(other) = answer else { continue };
        if other.masters != own.masters {
            let list = other.masters.join(",");
            return Err(format!(
                "the master at {address} has --join {list}; all need the same list"
            ));
        }
        if nodes.contains(&&other.node) {
            return Err(format!("--join names the master at {address} twice"));
        }
        nodes.push(&other.node);
    }
    Ok((nodes.len() == own.masters.len() && nodes.first() == Some(&&own.node))
        .then_some(Role::Founder))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(node: &str) -> CandidateReply {
        CandidateReply { node: node.into(), masters: ["a:1", "b:1", "c:1"].map(Into::into).into() }
    }

    fn candidate(node: &str) -> Answer {
        Answer::Candidate(reply(node))
    }

    #[test]
    fn only_the_first_master_founds_and_only_if_all_are_candidates() {
        let with_third = |third| [candidate("z"), candidate("y"), third];
        let roles = |third: Answer| {
            ["z", "y"].map(|it| decide(&reply(it), &with_third(third.clone())).unwrap())
        };
        assert_eq!(roles(candidate("x")), [Some(Role::Founder), None]);
        assert_eq!(roles(Answer::Silent(String::new())), [None, None]);
        assert_eq!(roles(Answer::Member), [Some(Role::Joiner); 2]);
    }

    #[test]
    fn different_lists_and_aliases_are_refused() {
        let other =
            Answer::Candidate(CandidateReply { node: "x".into(), masters: vec!["c:1".into()] });
        for (third, problem) in [(other, "the same list"), (candidate("z"), "twice")] {
            let error = decide(&reply("z"), &[candidate("z"), candidate("y"), third]).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }
}
