//! The settings that a session has only for the time of one script.

use rainstorm_base::pool::PoolSlots;
use rainstorm_core::ErrorKind;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_jobs::Failure;
use rainstorm_master::nodes::workers::Workers;
use rainstorm_planner::context::Session;
use rainstorm_planner::settings::{PARALLELISM_MAX, TimelineUse};

/// The setting for the number of tasks per operator.
const PARALLELISM: &str = "parallelism.default";

/// Returns the number of slots that one job can use. A large pool has more than the greatest parallelism.
pub(crate) fn usable_slots(workers: &Workers) -> PoolSlots {
    let mut slots = workers.slots_by_pool();
    slots.0.values_mut().for_each(|slots| *slots = (*slots).min(PARALLELISM_MAX as usize));
    slots
}

/// Resets the parallelism if it is the number of slots, which is the script's default and not the
/// session's choice. Returns whether it was.
pub(super) fn reset_default_parallelism(session: &mut Session, slots: usize) -> bool {
    let is_default = session.settings.parallelism() == Some(slots);
    if is_default {
        let _ = session.settings.reset(PARALLELISM);
    }
    is_default
}

/// Resets what belongs to one script and not to its session, such as the version of a restored job.
/// Returns whether the script has kept the implied parallelism.
pub(super) fn reset_script_state(session: &mut Session) -> bool {
    let is_implied = session.settings.is_parallelism_implied();
    session.settings.fix_semantics_version(SemanticsVersion::CURRENT);
    session.settings.use_timeline(TimelineUse::None);
    session.settings.imply_parallelism(false);
    session.settings.follow_slots(None);
    session.client = rainstorm_planner::pg_catalog::Client::default();
    is_implied
}

/// Uses the number of slots in the session's pool as the parallelism if the session has none. Returns that number.
pub(super) fn default_parallelism(
    session: &mut Session,
    slots: &PoolSlots,
) -> Result<usize, Failure> {
    let is_implied = session.settings.parallelism().is_none();
    let own_slots = slots.of(&session.settings.pool());
    session.settings.follow_slots(Some(slots.clone()));
    if is_implied {
        let set = session.settings.set(PARALLELISM, &own_slots.to_string());
        set.map_err(|invalid| Failure::new(ErrorKind::Bug, invalid.message))?;
    }
    session.settings.imply_parallelism(is_implied);
    Ok(own_slots)
}

/// Applies the settings of a restored job. One that this release no longer knows is ignored.
pub(super) fn restore<'a>(
    session: &mut Session,
    saved: impl Iterator<Item = (&'a String, &'a String)>,
) {
    for (key, value) in saved {
        let _ = session.settings.set(key, value);
    }
}

/// Resets the settings that belong to a restored job, and not to the session.
pub(super) fn reset_restored<'a>(
    session: &mut Session,
    saved: impl Iterator<Item = (&'a String, &'a String)>,
) {
    for (key, value) in saved {
        if session.settings.get(key).is_ok_and(|now| now == value) {
            let _ = session.settings.reset(key);
        }
    }
}
