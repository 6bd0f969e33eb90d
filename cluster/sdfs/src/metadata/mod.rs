//! Records: what is known of each path. What the log says is done here.

mod apply;
pub(crate) mod command;
pub(crate) mod deduplication;
pub(crate) mod history;
pub(crate) mod map;
pub(crate) mod record;
pub(crate) mod table;
#[cfg(test)]
mod tests;
