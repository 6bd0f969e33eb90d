//! The prepared statements of a session.
//!
//! A client's copy of the session has them among its settings, so a new leader gets them too.

use super::Settings;

/// Precedes the name of a prepared statement in its key.
pub(super) const KEY_PREFIX: &str = "prepared statement ";

impl Settings {
    /// Returns a key and a value for each prepared statement, to be replayed with [`set`](Self::set).
    #[doc(hidden)]
    pub fn prepared_statements(&self) -> impl Iterator<Item = (String, String)> {
        self.prepared.iter().map(|(name, sql)| (format!("{KEY_PREFIX}{name}"), sql.clone()))
    }
}
