//! Safe wrappers of the calls of librdkafka that the `rdkafka` crate lacks.
//!
//! They need unsafe code, which the other crates of the engine forbid.

mod epoch;
mod fetch;
mod token;

pub use self::epoch::{leader_epochs, message_leader_epoch, set_leader_epochs};
pub use self::fetch::{fetched_high_watermark, set_fetch_wait};
pub use self::token::set_token;
