//! Compares the clocks of the nodes with that of the leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use futures::future::join_all;
use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_net::dial::connection;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_sql_service::Current;

use super::tables::ask;
use crate::context::Context;

/// The table of the `Monitor` service that has a node's time.
pub(super) const CLOCK_TABLE: &str = "clock";
/// How often the leader looks for new nodes, and how often it measures the others.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const MEASURE_INTERVAL: Duration = Duration::from_secs(10);
/// A larger skew is logged, at most once in this interval for each node.
const WARNING_MS: i64 = 1000;
const WARNING_INTERVAL: Duration = Duration::from_mins(10);
/// A slower answer says too little about a clock.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// The last measurement of each node, by its name. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Skews(Arc<Mutex<BTreeMap<String, Measurement>>>);

#[derive(Default)]
struct Measurement {
    /// How far the node's clock is ahead, if it has answered.
    skew_ms: Option<i64>,
    /// The start of the node that was measured.
    incarnation: u64,
    next: Option<Instant>,
    next_warning: Option<Instant>,
}

impl Skews {
    /// Returns how far the clock of each node is ahead, if that is known.
    pub(super) fn list(&self) -> BTreeMap<String, i64> {
        let all = lock(&self.0);
        all.iter().filter_map(|(node, last)| Some((node.clone(), last.skew_ms?))).collect()
    }

    /// Measures the other nodes whenever this one is the leader.
    pub(crate) async fn measure(self, node: Context, mut current: Current) {
        while current.wait_for(Option::is_some).await.is_ok() {
            while current.borrow().is_some() {
                let mut members = node.members.list();
                members.retain(|member| !member.is_gone());
                lock(&self.0).retain(|name, _| members.iter().any(|member| member.name == *name));
                members.retain(|member| self.is_due(member, node.clock.instant()));
                join_all(members.iter().map(|member| self.update(&node, member))).await;
                node.clock.sleep(ROUND_INTERVAL).await;
            }
            lock(&self.0).clear();
        }
    }

    fn is_due(&self, member: &MemberStatus, now: Instant) -> bool {
        lock(&self.0)
            .get(&member.name)
            .is_none_or(|last| last.incarnation != member.incarnation || last.next <= Some(now))
    }

    async fn update(&self, node: &Context, member: &MemberStatus) {
        let skew_ms = if member.name == node.name { Some(0) } else { skew_of(node, member).await };
        let (now, mut all) = (node.clock.instant(), lock(&self.0));
        let last = all.entry(member.name.clone()).or_default();
        last.skew_ms = skew_ms;
        last.incarnation = member.incarnation;
        last.next = Some(now + MEASURE_INTERVAL);
        if let Some(skew_ms) = skew_ms.filter(|ms| ms.abs() > WARNING_MS)
            && last.next_warning <= Some(now)
        {
            last.next_warning = Some(now + WARNING_INTERVAL);
            let direction = if skew_ms > 0 { "ahead of" } else { "behind" };
            tracing::warn!(
                "clock skew: the clock of node {} is {:.1} s {direction} the leader's; synchronize \
                 the clocks, for example with NTP",
                member.name,
                skew_ms.abs() as f64 / 1e3
            );
        }
    }
}

/// Asks a node for its time. The result is off by at most half of the round trip.
async fn skew_of(node: &Context, member: &MemberStatus) -> Option<i64> {
    let connection = connection(&member.address, &node.caller).ok()?;
    // The first call also connects, which would count as the way there.
    ask(&member.name, connection.clone(), CLOCK_TABLE).await.ok()?;
    let (sent_ms, sent) = (node.clock.now_ms(), node.clock.instant());
    let rows = ask(&member.name, connection, CLOCK_TABLE).await.ok()?;
    let round_trip = node.clock.instant().since(sent);
    let times = rows.first()?.column_by_name("now_ms")?.as_primitive_opt::<Int64Type>()?;
    let skew_ms = times.values().first()? - sent_ms - round_trip.as_millis() as i64 / 2;
    (round_trip <= ROUND_TRIP_MAX).then_some(skew_ms)
}
