//! Memory accounting for the values that expressions generate.
//!
//! One call can turn a small batch into gigabytes, so its result is counted before it is built.
//! DataFusion calls functions without any context, so the budget belongs to the current thread.
//!
//! | stage of a value | counted by |
//! | --- | --- |
//! | it is about to be built | [`charge`], or a [`Tally`] of the code that builds it |
//! | it is a part of an expression | [`evaluate`], which takes fewer rows at a time if necessary |
//! | it is a result on its way to the next operator | `results` |
//! | it is in an operator's state | that operator |

mod expression;
mod results;

use std::cell::RefCell;
use std::sync::Arc;
use std::thread::LocalKey;

#[doc(hidden)]
pub use self::expression::{
    WIDE_LITERAL_BYTES, charge, charge_literals, counting, evaluate, is_variable, is_wide_literal,
};
pub(super) use self::results::WideResults;
use super::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use crate::{Error, Result};

/// The name of the memory consumer.
const HOLDER: &str = "Expression evaluation";
/// Up to this size, values are not charged. Ordinary batches therefore take no lock.
const FREE_BYTES: usize = 4 << 20;
/// The copies of a constant that the phases of the planner hold at once.
const CONSTANT_COPIES: usize = 8;

thread_local! {
    static ACCOUNT: RefCell<Option<Account>> = const { RefCell::new(None) };
}

/// What the current thread charges values to.
#[derive(Default)]
struct Account {
    /// `None` if only the limit of the process applies.
    budget: Option<Arc<MemoryBudget>>,
    refusal: Option<Error>,
    constants: Tally,
}

/// Runs `work` with a value in a thread-local slot, and returns that value as `work` leaves it.
fn with_slot<V, T>(
    slot: &'static LocalKey<RefCell<Option<V>>>,
    value: V,
    work: impl FnOnce() -> T,
) -> (T, Option<V>) {
    /// Restores the slot, also after a panic.
    struct Restore<V: 'static>(&'static LocalKey<RefCell<Option<V>>>, Option<V>);

    impl<V> Drop for Restore<V> {
        fn drop(&mut self) {
            self.0.set(self.1.take());
        }
    }

    let _outer = Restore(slot, slot.replace(Some(value)));
    (work(), slot.take())
}

/// Runs `work`, and charges the values that it generates to `budget`, or else to the process.
///
/// # Errors
/// `Memory` or `ProcessMemory` if a value did not fit, even if `work` took that for a fault of one
/// row and continued.
pub fn charging_to<T>(budget: Option<&Arc<MemoryBudget>>, work: impl FnOnce() -> T) -> Result<T> {
    let account = Account { budget: budget.cloned(), ..Account::default() };
    let (done, account) = with_slot(&ACCOUNT, account, work);
    budget.inspect(|budget| budget.release_results());
    account.and_then(|account| account.refusal).map_or(Ok(done), Err)
}

/// Reserves memory for a plan with this many bytes of constants, until [`charging_to`] returns.
///
/// # Errors
/// `ProcessMemory` if there is no room.
pub fn reserve_constants(bytes: usize) -> Result<()> {
    let taken = ACCOUNT.with_borrow_mut(|it| Some(std::mem::take(&mut it.as_mut()?.constants)));
    let Some(mut constants) = taken else { return Ok(()) };
    let reserved = constants.add((CONSTANT_COPIES * bytes).saturating_sub(constants.bytes));
    ACCOUNT.with_borrow_mut(|account| account.as_mut().map(|it| it.constants = constants));
    reserved
}

fn current_budget() -> Option<Arc<MemoryBudget>> {
    ACCOUNT.with_borrow(|account| account.as_ref()?.budget.clone())
}

/// Makes [`charging_to`] fail with this error, and returns it.
fn refused(error: Error) -> Error {
    ACCOUNT.with_borrow_mut(|account| account.as_mut().map(|it| it.refusal = Some(error.clone())));
    error
}

/// Bytes that count against the current thread's budget until this value is dropped.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Tally {
    bytes: usize,
    reservation: Option<Reservation>,
}

#[doc(hidden)]
impl Tally {
    /// Adds bytes that are about to be allocated.
    ///
    /// # Errors
    /// `Memory` or `ProcessMemory` if there is no room.
    pub fn add(&mut self, bytes: usize) -> Result<()> {
        self.try_add(bytes).map_err(refused)
    }

    /// Releases all bytes.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Like [`add`](Self::add), for a caller that can do with less memory.
    fn try_add(&mut self, bytes: usize) -> Result<()> {
        self.bytes = self.bytes.saturating_add(bytes);
        let reserved = self.reservation.as_ref().map_or(0, |it| it.holding.1);
        if self.bytes <= reserved.saturating_add(FREE_BYTES) {
            return Ok(());
        }
        let reservation = if let Some(reservation) = &mut self.reservation {
            reservation
        } else {
            let of_process = || Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT));
            self.reservation.insert(current_budget().unwrap_or_else(of_process).hold(HOLDER, 0)?)
        };
        check_room(&reservation.budget, reserved, self.bytes)?;
        reservation.resize(self.bytes)
    }
}

/// Refuses a large reservation before it is recorded. A budget records what it refuses, and other
/// jobs would find it full at that moment.
fn check_room(budget: &MemoryBudget, reserved: usize, wanted: usize) -> Result<()> {
    let (added, job_bytes) = (wanted - reserved, budget.held_bytes());
    let operator = || format!("{HOLDER} (others {} bytes)", job_bytes.saturating_sub(reserved));
    if job_bytes.saturating_add(added) > budget.limit_bytes {
        let budget_bytes = budget.limit_bytes;
        return Err(Error::Memory { operator: operator(), held_bytes: wanted, budget_bytes });
    }
    let Some(process) = &budget.process else { return Ok(()) };
    let (process_bytes, limit_bytes) = (process.held_bytes(), process.limit_bytes());
    // A small job has some grace beyond the limit.
    if added <= limit_bytes / 16 || process_bytes.saturating_add(added) <= limit_bytes {
        return Ok(());
    }
    Err(Error::ProcessMemory {
        operator: operator(),
        held_bytes: wanted,
        other_jobs_bytes: process_bytes.saturating_sub(job_bytes),
        limit_bytes,
    })
}

#[cfg(test)]
mod tests;
