//! What sinks need of a client: a producer with transactions, the settings of topics, and a reader
//! for the topic that holds their progress.

mod admin;
mod log_reader;
mod producer;
mod reports;

use std::time::Duration;

pub(crate) use self::admin::Admin;
pub(crate) use self::log_reader::{Changes, LogReader};
pub(crate) use self::producer::{Outgoing, Producer, ProducerMode};

/// How long a single request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
