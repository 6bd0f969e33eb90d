//! Stands in for gossip and Raft: all nodes have the same list of members, which the faults change.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_membership::{Event, Health, Member, Membership, NodeId, Subscribers};
use rainstorm_proto::membership::MemberStatus;
use tokio::sync::mpsc::UnboundedReceiver;

#[derive(Debug, Default)]
pub(super) struct Members {
    active: Mutex<BTreeMap<NodeId, (Member, Health)>>,
    subscribers: Mutex<Subscribers>,
}

impl Members {
    pub(super) fn announce(&self, event: &Event) {
        let mut active = lock(&self.active);
        match event {
            Event::Joined(member) => {
                active.insert(member.id.clone(), (member.clone(), Health::Alive));
            }
            Event::Left(id) | Event::Dead(id) => {
                active.remove(id);
            }
            Event::Unreachable(id) => active.get_mut(id).expect("a member").1 = Health::Unreachable,
            Event::Reachable(id) => active.get_mut(id).expect("a member").1 = Health::Alive,
        }
        lock(&self.subscribers).tell(event);
    }

    pub(super) fn subscribers(&self) -> usize {
        lock(&self.subscribers).count()
    }

    pub(super) fn set_leading_term(&self, id: &NodeId, term: u64) {
        if let Some((member, _)) = lock(&self.active).get_mut(id) {
            member.leading_term = term;
        }
    }
}

impl Membership for Members {
    fn members(&self) -> Vec<(Member, Health)> {
        lock(&self.active).values().cloned().collect()
    }

    fn leader(&self) -> Option<Arc<str>> {
        let active = lock(&self.active);
        let leading = active.values().filter(|(member, _)| member.leading_term > 0);
        let (leader, _) = leading.max_by_key(|(member, _)| member.leading_term)?;
        Some(Arc::clone(&leader.address))
    }

    fn list(&self) -> Vec<MemberStatus> {
        let status = |(member, _): (Member, Health)| MemberStatus {
            name: member.id.to_string(),
            uuid: member.uuid.to_string(),
            state: "alive".to_owned(),
            incarnation: member.incarnation,
            roles: member.roles.iter().map(|role| format!("{role:?}").to_lowercase()).collect(),
            slots: member.slots as u32,
            address: member.address.to_string(),
            version: member.version.to_string(),
            leading_term: member.leading_term,
            ..MemberStatus::default()
        };
        self.members().into_iter().map(status).collect()
    }

    fn subscribe(&self) -> (Vec<(Member, Health)>, UnboundedReceiver<Event>) {
        let events = lock(&self.subscribers).add();
        (self.members(), events)
    }
}
