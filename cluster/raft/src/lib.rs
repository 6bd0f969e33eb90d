//! The Raft consensus algorithm, as a state machine without I/O.
//!
//! It follows "In Search of an Understandable Consensus Algorithm" (Ongaro and Ousterhout, 2014),
//! with pre-vote, ReadIndex reads, learners and single-server configuration changes. A change waits
//! until an entry of the leader's own term is committed (Ongaro's correction of 2015).
//!
//! The driver feeds in events ([`Raft::handle_message`], [`Raft::handle_timeout`]) and requests
//! ([`Raft::propose`], [`Raft::read`]). It then takes a [`Ready`], performs its steps in order,
//! calls [`Raft::on_persisted`], and repeats until the [`Ready`] is empty. All pending entries thus
//! share one disk write, and the leader writes in parallel with its followers.
//!
//! - `message`: entries, configurations and messages
//! - `log`: the entries in memory
//! - `node`: [`Raft`], with one file per role
//! - `reconfiguration`: the policy that chooses the voters
//! - [`wire`]: conversion to and from protobuf
//! - [`simulation`]: a seeded cluster with faults, for the tests of this crate and of SDFS
//!
//! ```
//! use rainstorm_base::time::Instant;
//! use rainstorm_raft::{Config, Content, Group, HardState, PersistentState, Position, Raft};
//!
//! let (node, now) = (uuid::Uuid::from_u128(1), Instant::from_millis(0));
//! let blank = PersistentState {
//!     hard_state: HardState::default(),
//!     base: Position::default(),
//!     group: Group::of(node),
//!     entries: Vec::new(),
//! };
//! let mut raft = Raft::new(Config::default(), node, blank, now, 0);
//! raft.propose(vec!["rain".into()]);
//! assert!(raft.take_ready().committed.is_empty()); // A driver persists the entries here.
//! raft.on_persisted(now);
//! assert_eq!(raft.take_ready().committed[1].content, Content::Command("rain".into()));
//! ```

mod log;
mod message;
mod node;
mod reconfiguration;
pub mod simulation;
pub mod wire;

pub use message::{Content, Entry, Group, Index, Kind, Message, Position, Term};
pub use node::{ChangeError, Config, HardState, PersistentState, Raft, Ready};
