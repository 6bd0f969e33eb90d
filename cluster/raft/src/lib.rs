//! A log that several nodes keep, of which any minority may be gone: Raft.
//!
//! After "In Search of an Understandable Consensus Algorithm" (Ongaro, Ousterhout 2014), with preliminary
//! votes, reads that are confirmed by a round, and nodes that are taken in and out one at a time, and never
//! before an entry of the leader's own term is decided (Ongaro's correction of 2015).
//!
//! A state machine without I/O. It is told the time and what has come ([`Raft::handle_message`],
//! [`Raft::handle_timeout`]) and what is wanted of it ([`Raft::propose`], [`Raft::read`]); then whoever
//! drives it takes its [`Ready`], does that in its order, says when it is [saved](Raft::on_persisted), and takes
//! work again until there is none. So all that has come meanwhile shares one write to the disk, and a
//! leader's disk and those of the others write at the same time.

mod log;
mod message;
mod node;
mod reconfiguration;
pub mod simulation;
pub mod wire;

pub use message::{Content, Entry, Group, Index, Kind, Message, Position, Term};
pub use node::{ChangeError, Config, HardState, PersistentState, Raft, Ready};
