//! Contacts the [`Seeds`] of a node that are not members, for as long as the node runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rainstorm_base::data_directory::Contacts;
use rainstorm_membership::{Gossip, Member, Seeds};
use tonic::Code;

use crate::context::Context;

/// The interval between rounds.
const CONTACT_INTERVAL: Duration = Duration::from_secs(1);

/// Connects the node to every partition of its cluster that a seed belongs to. A master also stores
/// the addresses of the other masters in `contacts`, for its next start.
pub(super) async fn contact_seeds(
    gossip: Arc<Gossip>,
    context: Context,
    named: Vec<String>,
    contacts: Option<Contacts>,
) {
    let mut seeds = Seeds::new(named, contacts.as_ref().map_or_default(Contacts::read));
    let mut has_met_others = false;
    // The last refusal of each seed, so that it is logged once.
    let mut refusals = BTreeMap::new();
    loop {
        let missing = seeds.missing(&members(&context));
        let answers = join_all(missing.iter().map(|address| gossip.meet_seed(address))).await;
        let members = members(&context);
        has_met_others |= members.len() > 1;
        for (address, answer) in missing.into_iter().zip(answers) {
            let reason = match answer {
                Ok(node) => {
                    seeds.answered(address, node);
                    continue;
                }
                Err(status) if status.code() == Code::FailedPrecondition => {
                    status.message().to_owned()
                }
                Err(_) => continue,
            };
            // Another cluster may have taken over the address of a seed. That must not stop a node
            // that has found its own cluster, or that only remembers the address.
            if !has_met_others && seeds.is_named(&address) {
                return gossip.refuse(format!("{address} says: {reason}"));
            }
            if refusals.get(&address) != Some(&reason) {
                tracing::warn!(peer = address, error = reason, "a seed refuses this node");
                refusals.insert(address, reason);
            }
        }
        if let Some((contacts, records)) = contacts.as_ref().zip(context.records.as_ref()) {
            let voters = records.lead().borrow().voters.clone();
            if let Some(addresses) = seeds.remember(context.identity.node_id, &members, &voters) {
                contacts.write(addresses);
            }
        }
        context.clock.sleep(CONTACT_INTERVAL).await;
    }
}

fn members(context: &Context) -> Vec<Member> {
    context.members.members().into_iter().map(|(member, _)| member).collect()
}
