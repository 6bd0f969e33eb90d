//! Decides what the reconciler of a build does next. A sink has builds, as a view does.
//!
//! A *step* begins with [`Event::Woken`]. The [`Machine`] answers each event with one [`Effect`], and the
//! driver answers that effect with the next event. The step ends with a [`Wait`], or when the build has
//! been removed. Facts that are expensive to gather are asked for by effects of their own.
//!
//! ```text
//! Woken ─┬─ Reconfigure ─ Inspect ─┬─ CheckBacklog ─ Serve      the job runs
//!        │                         ├─ Move                      … and is one of release 0.2
//!        │                         ├─ ReadStored ─┬─ Start      it does not run
//!        │                         │              ├─ Serve      it has finished
//!        │                         │              └─ SuspendSink
//!        │                         └─ CheckHistory ─ Rebuild or Stop    an input is lost
//!        ├─ Stop ─ Retire or Remove
//!        └─ DiscardDraft
//! ```

mod machine;
mod messages;
mod retry;
mod state;
#[cfg(test)]
mod tests;

pub use self::machine::{ERROR_PAUSE, MOVE_PAUSE, Machine};
pub use self::messages::{
    Backlog, Effect, EndedJob, Event, Inspection, Job, Kind, Output, Progress, Role, Served,
    Stored, View, Wait,
};
pub use self::state::{Failure, State, Tick};
