//! Large batch queries on the workers.
//!
//! The leader sends a query's logical plan to one worker. That worker creates the physical plan, and
//! `datafusion-distributed` divides it into *stages*, each of which runs as one *task* on some or all of
//! the query's workers. In the order in which a query meets them:
//!
//! - `sizing`: decides whether a query is large, and whether workers can run it
//! - `dispatch`: the leader's side of one attempt
//! - `service`: the gRPC service of a worker
//! - `stages`: divides a plan, if that is safe
//! - `participant`: the tasks of one query on one worker, and its channels to the others
//! - `codec`, `rows`: plans and rows on the wire
//! - `connections`, `error`: the connections to workers, and the failures that cross them
//!
//! The same service runs the leader's tasks, such as flushes, in `delegated`.

#![doc(hidden)]

mod codec;
mod connections;
mod delegated;
mod dispatch;
mod error;
mod participant;
mod rows;
mod service;
mod sizing;
mod stages;

pub use self::delegated::TaskRunner;
pub use self::dispatch::{Attempt, Dispatcher, QueryWorker};
pub use self::error::QueryError;
pub use self::service::QueryService;
pub use self::sizing::{LargeQuery, Size, encode_for_workers};
