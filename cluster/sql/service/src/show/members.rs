//! `SHOW MEMBERS`.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, Float64Array, RecordBatch, StringArray, TimestampMillisecondArray, UInt32Array,
    UInt64Array,
};
use arrow::error::ArrowError;
use rainstorm_membership::{Membership, boot_of};
use rainstorm_proto::membership::MemberStatus;

/// Returns a row per member.
///
/// # Errors
/// If the columns are inconsistent, which would be a bug.
pub fn table_of_members(members: &[MemberStatus]) -> Result<RecordBatch, ArrowError> {
    let text = |of: fn(&MemberStatus) -> String| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(members.iter().map(of)))
    };
    let incarnations = members.iter().map(|member| member.incarnation);
    let slots = members.iter().map(|member| member.slots);
    let round_trips = members.iter().map(|member| member.rtt_ms);
    let since = members.iter().map(|member| member.since_ms);
    let admin_states =
        members.iter().map(|member| Some(&*member.admin_state).filter(|it| !it.is_empty()));
    RecordBatch::try_from_iter([
        ("name", text(|member| member.name.clone())),
        ("state", text(|member| member.state.clone())),
        ("roles", text(|member| member.roles.join(","))),
        ("slots", Arc::new(UInt32Array::from_iter_values(slots)) as ArrayRef),
        ("rtt_ms", Arc::new(round_trips.collect::<Float64Array>())),
        ("since", Arc::new(TimestampMillisecondArray::from_iter_values(since))),
        ("address", text(|member| member.address.clone())),
        ("incarnation", Arc::new(UInt64Array::from_iter_values(incarnations))),
        ("uuid", text(|member| member.uuid.clone())),
        ("version", text(|member| member.version.clone())),
        ("zone", text(|member| member.zone.clone())),
        ("admin_state", Arc::new(admin_states.collect::<StringArray>())),
    ])
}

/// Returns the pool of a member, or `None` if it is no worker.
#[doc(hidden)]
pub fn pool_of(member: &MemberStatus, membership: &dyn Membership) -> Option<String> {
    let pool = membership.pool_of(member.uuid.parse().ok()?, boot_of(member.incarnation));
    (member.slots > 0).then(|| pool.to_string())
}

/// Appends the column `pool` to the rows of `members`. It is NULL for a node that is no worker.
///
/// # Errors
/// As [`table_of_members`].
#[doc(hidden)]
pub fn with_pools(
    rows: &RecordBatch,
    members: &[MemberStatus],
    membership: Option<&dyn Membership>,
) -> Result<RecordBatch, ArrowError> {
    let pool = |member| pool_of(member, membership?);
    let pools: ArrayRef = Arc::new(members.iter().map(pool).collect::<StringArray>());
    let fields = rows.schema_ref().fields().iter().zip(rows.columns());
    let columns = fields
        .map(|(field, column)| (field.name().as_str(), Arc::clone(column), field.is_nullable()));
    RecordBatch::try_from_iter_with_nullable(columns.chain([("pool", pools, true)]))
}
