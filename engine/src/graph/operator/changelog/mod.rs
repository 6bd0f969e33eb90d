//! The specs of the operators that convert between changelogs and upserts.

pub(super) mod drop_update_before;
pub(super) mod normalize;
