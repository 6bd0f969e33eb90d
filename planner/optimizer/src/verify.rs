//! The plan of a VERIFY.

use std::sync::Arc;

use rainstorm_core::graph::{BatchQuery, SinkSpec};

/// A VERIFY.
#[derive(Debug)]
pub struct Verify {
    /// The name of the source, the view or the sink.
    pub name: String,
    /// REPAIR.
    pub repairs: bool,
    /// DELETE EXTRA ROWS: the repair of a sink also deletes rows that others may need.
    pub deletes_extra_rows: bool,
    /// How it is verified.
    pub method: Method,
}

/// How an object is verified.
#[derive(Debug)]
pub enum Method {
    /// The source with this id is compared with its database.
    Source(String),
    /// Two queries are compared.
    Rows(Box<RowCheck>),
    /// It cannot be verified, for this reason.
    None(String),
}

/// Two queries that must have the same rows at one timestamp. Their rows are sorted by `exact` and then by
/// `floats`, ascending and with NULL first.
#[derive(Debug)]
pub struct RowCheck {
    /// The id of the view or the sink.
    pub view: String,
    /// The rows that it should have, and those that it has, with the types in which they are compared. For a
    /// sink, the first query has the declared types, and the server sorts its rows once they have the form of
    /// the second. If the sink has documents, the second query only says how they are sorted.
    pub queries: [Arc<BatchQuery>; 2],
    /// The columns that must be equal. The key of a sink comes first.
    pub exact: Vec<usize>,
    /// The columns that must be close.
    pub floats: Vec<usize>,
    /// The number of columns in that key.
    pub key_length: usize,
    /// The sources of a view whose watermarks fire its windows. If there are any, the first query must be
    /// planned again once their watermark is known.
    pub timed_sources: Vec<rainstorm_core::OperatorId>,
    /// Why the rows may rightly differ, if they may.
    pub doubt: Option<String>,
    /// Writes to the table of a sink.
    pub sink: Option<SinkSpec>,
    /// The memory that the queries may use together.
    pub memory_budget_bytes: usize,
    /// Where the queries run if they are large.
    pub placement: rainstorm_parser::settings::Placement,
}
