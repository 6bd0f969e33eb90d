//! Records: what is known of each path. What the log says is done here.

pub(crate) mod command;
pub(crate) mod history;
#[cfg(test)]
mod linearizability;
pub(crate) mod map;
pub(crate) mod recent;
pub(crate) mod record;
pub(crate) mod table;
mod writer;
