//! The failures that report a lost worker.
//!
//! [`Failure`] is a stable type with no field for the worker. These failures are therefore built
//! and recognised only here, so that no other code depends on their wording.

use rainstorm_core::ErrorKind;

use super::message::{Failure, WorkerId};

/// Returns the failure of a job whose tasks ran on a worker that has been lost.
#[must_use]
pub fn tasks_lost(worker: &WorkerId, address: Option<&str>) -> Failure {
    let place = address.map_or_default(|address| format!(" at {address}"));
    unavailable(format!("worker {worker}{place} was lost while running the job's tasks"))
}

/// Returns the failure of a query whose last rows were on a worker that has been lost.
#[must_use]
pub fn rows_lost(worker: &WorkerId) -> Failure {
    unavailable(format!("worker {worker} was lost before sending all result rows"))
}

/// Returns the failure of a command that did not reach a worker.
#[must_use]
pub fn unreachable(worker: &WorkerId) -> Failure {
    unavailable(format!("worker {worker} is gone or cannot be reached"))
}

/// Returns whether `failure` is one of the above for `worker`, without an address.
#[must_use]
pub fn reports(failure: &Failure, worker: &WorkerId) -> bool {
    let all = [tasks_lost(worker, None), rows_lost(worker), unreachable(worker)];
    all.iter().any(|loss| loss.message == failure.message)
}

fn unavailable(message: String) -> Failure {
    Failure::new(ErrorKind::Unavailable, message)
}
