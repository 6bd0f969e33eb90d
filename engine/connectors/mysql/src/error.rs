//! Turns the errors of the server and the client into messages with a cause and a remedy.

use std::fmt::Display;
use std::io::ErrorKind;

use mysql_async::{DriverError, IoError, ServerError};
use rainstorm_core::{Error, Result};

/// The server's codes for the errors that callers tell apart.
pub(crate) mod code {
    pub(crate) const DATABASE_DENIED: u16 = 1044;
    pub(crate) const NO_DATABASE: u16 = 1049;
    pub(crate) const TABLE_DENIED: u16 = 1142;
    pub(crate) const NO_TABLE: u16 = 1146;
    pub(crate) const LOCK_TIMEOUT: u16 = 1205;
    pub(crate) const PRIVILEGE_MISSING: u16 = 1227;
}

/// Returns an error after which another attempt may succeed.
pub(crate) fn transient(message: impl Display) -> Error {
    Error::External { message: message.to_string(), is_transient: true }
}

/// Returns an error that lasts until someone acts.
pub(crate) fn permanent(message: impl Display) -> Error {
    Error::External { message: message.to_string(), is_transient: false }
}

pub(crate) fn is_transient(error: &Error) -> bool {
    matches!(error, Error::External { is_transient: true, .. })
}

/// Puts what was attempted in front of an error.
pub(crate) trait Context<T> {
    fn during(self, action: impl Display) -> Result<T>;
}

impl<T> Context<T> for Result<T> {
    fn during(self, action: impl Display) -> Result<T> {
        self.map_err(|error| match error {
            Error::External { message, is_transient } => {
                Error::External { message: format!("cannot {action}: {message}"), is_transient }
            }
            other => other,
        })
    }
}

/// Converts an error of the client library.
pub(crate) fn of_client(error: mysql_async::Error) -> Error {
    use DriverError::{ConnectionClosed, PacketOutOfOrder, UnexpectedPacket};
    use mysql_async::Error::{Driver, Io, Server};
    match error {
        Server(error) => of_server(&error),
        // A certificate that is refused, or an event that cannot be parsed.
        Io(IoError::Io(cause)) if cause.kind() == ErrorKind::InvalidData => permanent(cause),
        Io(IoError::Io(cause)) => transient(cause),
        Driver(ConnectionClosed) => transient("the server has closed the connection"),
        Driver(PacketOutOfOrder | UnexpectedPacket { .. }) => {
            transient("the server does not answer as MySQL does")
        }
        Driver(DriverError::NoClientSslFlagFromServer) => {
            permanent("the server has no TLS, which 'jdbc.properties.sslMode' requires")
        }
        other => permanent(other),
    }
}

fn of_server(ServerError { code, message, state }: &ServerError) -> Error {
    let remedy = match *code {
        1045 => "; check 'username' and 'password'",
        code::DATABASE_DENIED | code::TABLE_DENIED | code::PRIVILEGE_MISSING => {
            "; grant the privilege to the user"
        }
        code::LOCK_TIMEOUT => "; another session has locked the table",
        _ => "",
    };
    // Lack of resources, locks, interruptions, a table that is newer than the snapshot, a server in
    // offline mode, and timeouts. The class 08 has lost connections and shutdowns.
    let passing = [1040, 1041, 1135, 1203, 1205, 1213, 1226, 1317, 1412, 1615, 3024, 3032, 4031];
    let is_transient = passing.contains(code) || state.starts_with("08");
    Error::External { message: format!("{message}{remedy}"), is_transient }
}
