//! The exchange between subtasks.
//!
//! - [`writer`], `scatter`: buffer a task's output, and order it by receiver
//! - [`channel`], `queues`: carry the rows of an edge from one worker's subtasks to another's
//! - `merger`: combines the watermarks and barriers of a channel's senders
//! - [`gate`], `gather`: read a task's channels, and join small parts
//! - [`wire`]: creates the channels of a job

pub(super) mod channel;
pub(super) mod gate;
mod gather;
mod merger;
mod queues;
mod scatter;
#[cfg(test)]
mod tests;
pub(super) mod wire;
pub(super) mod writer;
