//! The exchange between subtasks: channels, the input gate and the partitioning writer.

pub(super) mod channel;
pub(super) mod gate;
mod gather;
mod scatter;
pub(super) mod wire;
pub(super) mod writer;
