//! One connection to each worker, for all queries.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rainstorm_base::sync::lock;
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::{Caller, result_connection};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::current::queries::queries_client::QueriesClient;
use rainstorm_proto::worker::Peer;
use tonic::Status;

use crate::error::QueryError;

/// A worker of a query.
#[derive(Debug, Clone)]
pub(crate) struct Remote {
    pub(crate) name: String,
    pub(crate) client: QueriesClient<Connection>,
}

impl Remote {
    /// Describes a call that has failed. A worker reports the errors of a query in its replies instead.
    pub(crate) fn lost(&self, status: &Status) -> QueryError {
        QueryError::lost(&self.name, status.message())
    }
}

#[derive(Debug)]
pub(crate) struct Connections {
    caller: Caller,
    /// The address and the connection of each worker, by its name.
    open: Mutex<BTreeMap<String, (String, Connection)>>,
}

impl Connections {
    pub(crate) fn new(caller: Caller) -> Self {
        Self { caller, open: Mutex::default() }
    }

    /// Returns the clients of workers. The current runtime drives new connections, so it must not be that of
    /// a query.
    pub(crate) fn to(&self, peers: &[Peer]) -> Result<Vec<Remote>, QueryError> {
        let mut open = lock(&self.open);
        let mut remote = |Peer { worker_id, address }: &Peer| {
            let connection = match open.get(worker_id) {
                Some((known, connection)) if known == address => connection.clone(),
                _ => result_connection(address, &self.caller)
                    .map_err(|error| QueryError::lost(worker_id, error.to_string()))?,
            };
            open.insert(worker_id.clone(), (address.clone(), connection.clone()));
            let client = QueriesClient::new(connection)
                .max_decoding_message_size(MAX_MESSAGE_BYTES)
                .max_encoding_message_size(MAX_MESSAGE_BYTES);
            Ok(Remote { name: worker_id.clone(), client })
        };
        peers.iter().map(&mut remote).collect()
    }
}
