//! Decides which accounts of this machine may use a listener that asks for no credentials.
//!
//! A client acts with the file permissions of the node's process. So only the account that runs the
//! node and root are admitted. The kernel reports the owner of the client's socket.

mod socket_owner;

use std::io;

use tokio::net::TcpStream;

use self::socket_owner::owner_of;

const ROOT: u32 = 0;

/// The local accounts that a listener admits without credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LocalAccess {
    /// The account that runs this process, and root.
    #[default]
    Owner,
    /// Everyone who can connect.
    Everyone,
}

impl LocalAccess {
    /// The message for a client that is not admitted.
    pub const REFUSAL: &str = "permission denied: this node admits only the account that runs it \
                               and root; start it with --trust-local to admit every local account";

    /// Checks that the peer of an accepted connection is admitted.
    ///
    /// # Errors
    /// The reason for the log, if it is not.
    pub fn check(self, connection: &TcpStream) -> Result<(), String> {
        self.check_as(rustix::process::geteuid().as_raw(), connection)
    }

    /// Checks a connection as a process of the account `own` would.
    ///
    /// # Errors
    /// As [`check`](Self::check).
    pub fn check_as(self, own: u32, connection: &TcpStream) -> Result<(), String> {
        if self == Self::Everyone {
            return Ok(());
        }
        let owner = || owner_of(connection.peer_addr()?, connection.local_addr()?);
        check_owner(owner(), own)
    }
}

fn check_owner(peer: io::Result<Option<u32>>, own: u32) -> Result<(), String> {
    match peer {
        Ok(Some(uid)) if uid == own || uid == ROOT => Ok(()),
        Ok(Some(uid)) => Err(format!("it runs as user {uid}, and --trust-local is not set")),
        Ok(None) => Err("no process of this machine has its socket open".to_owned()),
        Err(error) => Err(format!("its account is unknown: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_and_root_are_admitted() {
        let is_admitted = |peer| check_owner(peer, 1000).is_ok();
        assert!(is_admitted(Ok(Some(1000))) && is_admitted(Ok(Some(ROOT))));
        assert!(!is_admitted(Ok(Some(1001))) && !is_admitted(Ok(None)));
        assert!(!is_admitted(Err(io::ErrorKind::NotFound.into())));
    }
}
