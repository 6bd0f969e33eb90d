//! The status of members, for display.

use std::time::Duration;

use rainstorm_base::time::{Instant, TimestampMs};
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::state::{MemberRole, MemberState};

use crate::member::{Member, Role};
use crate::swim::{Claim, Incarnation, Known, Swim};

/// The time that a live node needs at most to refute a suspicion.
const REFUTATION_TIME: Duration = Duration::from_millis(500);

/// Lists all known nodes, sorted by name.
pub(crate) fn members(swim: &Swim, now: Instant, now_ms: TimestampMs) -> Vec<MemberStatus> {
    let at = |since| now_ms - now.since(since).as_millis() as i64;
    let own =
        of_member(swim.own(), swim.incarnation(), MemberState::Alive, at(swim.started()), None);
    let others = swim.others().map(|known| {
        let Known { member, incarnation, claim, since, round_trip } = known;
        of_member(member, incarnation, state(claim, now.since(since)), at(since), round_trip)
    });
    let mut members: Vec<_> = std::iter::once(own).chain(others).collect();
    members.sort_by(|one, other| one.name.cmp(&other.name));
    members
}

/// Returns the displayed state of a node whose claim is `time` old.
fn state(claim: Claim, time: Duration) -> MemberState {
    match claim {
        Claim::Alive => MemberState::Alive,
        Claim::Suspect if time < REFUTATION_TIME => MemberState::Suspect,
        Claim::Suspect => MemberState::Unreachable,
        Claim::Dead => MemberState::Dead,
        Claim::Left => MemberState::Left,
    }
}

fn of_member(
    member: &Member,
    incarnation: Incarnation,
    state: MemberState,
    since_ms: TimestampMs,
    round_trip: Option<Duration>,
) -> MemberStatus {
    let role = |role: &Role| match role {
        Role::Master => MemberRole::Master.name().to_owned(),
        Role::Worker => MemberRole::Worker.name().to_owned(),
    };
    MemberStatus {
        name: member.id.as_str().to_owned(),
        uuid: member.uuid.to_string(),
        state: state.name().to_owned(),
        incarnation: incarnation.number(),
        roles: member.roles.iter().map(role).collect(),
        slots: member.slots as u32,
        rtt_ms: round_trip.map(|time| time.as_micros() as f64 / 1000.0),
        since_ms,
        address: member.address.to_string(),
        version: member.version.to_string(),
        zone: member.zone.to_string(),
        leading_term: member.leading_term,
        admin_state: String::new(),
    }
}
