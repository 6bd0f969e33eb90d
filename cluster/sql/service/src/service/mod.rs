//! Sessions that return final answers, for protocols whose clients cannot consolidate changes.
//!
//! The service runs on any master and sends each statement to the leader. It keeps a copy of each
//! session, so a session survives a change of leader.
//!
//! - `session`: prepares and executes statements
//! - `repeat`: answers repeated statements in the leader's own process
//! - `attachment`: keeps a PostgreSQL connection listed until its session is terminated
//! - `implicit`: begins and ends the implicit transaction of a session
//! - `rows`, [`dropped_rows`]: turn the leader's events into an answer and its warnings
//! - `login`: gets the verifier of a user's password
//! - `leader`: the connection to the leader
//! - `error`: errors with their SQLSTATE

mod attachment;
mod client_state;
pub(crate) mod dropped_rows;
pub mod error;
mod implicit;
pub mod leader;
pub mod login;
mod repeat;
mod replicated;
mod requests;
pub mod rows;
pub mod session;
mod statement_kinds;
