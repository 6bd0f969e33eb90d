//! The SQL service and its protocol adapters, under their released paths.
//!
//! The code is in [`rainstorm_sql_service`], [`rainstorm_pgwire`] and [`rainstorm_http`].

pub use rainstorm_http::{HttpConfig, HttpServer};
pub use rainstorm_pgwire::PostgresServer;
pub use rainstorm_sql_service::*;
