//! The temporary objects and settings of sessions, in the leader's memory.
//!
//! A client can keep a copy and restore it on another leader, through the `Sessions` service. If
//! there are too many sessions, the least recently used one is evicted, and its next statement
//! fails with an explanation.

use std::num::NonZero;
use std::sync::{Arc, Mutex};

use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_catalog::Catalog;
use rainstorm_core::{Error, Result};
use rainstorm_planner::settings::Settings;

/// The maximum number of sessions. Those that are closed, or only ran statements without state, do
/// not count.
const SESSIONS_MAX: NonZero<usize> = NonZero::new(10_000).expect("not zero");
/// The maximum number of evicted session names that are remembered.
const EVICTED_MAX: NonZero<usize> = NonZero::new(1_000_000).expect("not zero");

/// The state that a session keeps between its statements.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct SessionState {
    pub(crate) temporary: Catalog,
    pub(crate) settings: Settings,
}

impl SessionState {
    /// Returns the copy that a client keeps.
    pub(crate) fn copy(&self) -> rainstorm_proto::session::SessionState {
        let changed =
            self.settings.changed().map(|(key, value)| (key.to_owned(), value.to_owned()));
        rainstorm_proto::session::SessionState {
            temporary_objects: rainstorm_planner::to_script(&self.temporary),
            settings: changed.chain(self.settings.prepared_statements()).collect(),
        }
    }
}

/// All sessions of a master.
#[derive(Debug)]
pub(crate) struct Sessions(Mutex<Table>);

#[derive(Debug)]
struct Table {
    open: LruCache<String, Arc<SessionState>>,
    evicted: LruCache<String, ()>,
}

impl Default for Sessions {
    fn default() -> Self {
        Self::with_capacity(SESSIONS_MAX)
    }
}

impl Sessions {
    fn with_capacity(capacity: NonZero<usize>) -> Self {
        let (open, evicted) = (LruCache::sparse(capacity), LruCache::sparse(EVICTED_MAX));
        Self(Mutex::new(Table { open, evicted }))
    }

    /// Returns the state of a session, if it has any here.
    pub(crate) fn get(&self, name: &str) -> Option<Arc<SessionState>> {
        lock(&self.0).open.get(name).cloned()
    }

    /// Like [`begin`](Self::begin), but returns `None` for an evicted session, and leaves its error to that.
    pub(crate) fn get_or_new(&self, name: &str) -> Option<Arc<SessionState>> {
        let mut table = lock(&self.0);
        let open = table.open.get(name).cloned();
        open.or_else(|| (!table.evicted.contains(name)).then(Arc::default))
    }

    /// Returns the state that a statement of the session starts from.
    ///
    /// # Errors
    /// `Invalid`, once, if the session was evicted.
    pub(crate) fn begin(&self, name: &str) -> Result<Arc<SessionState>> {
        let mut table = lock(&self.0);
        if table.evicted.pop(name).is_some() {
            return Err(Error::Invalid(format!(
                "the statement was not run: this session lost its temporary objects and settings, \
                 because more than {} sessions were open; define them again",
                table.open.cap()
            )));
        }
        Ok(table.open.get(name).cloned().unwrap_or_default())
    }

    /// Sets the state of a session.
    pub(crate) fn put(&self, name: &str, state: SessionState) {
        let mut table = lock(&self.0);
        table.evicted.pop(name);
        if let Some((oldest, state)) = table.open.push(name.to_owned(), Arc::new(state))
            && oldest != name
            && *state != SessionState::default()
        {
            table.evicted.put(oldest, ());
        }
    }

    /// Returns a temporary table or view that uses a directory, in any session but `own`.
    pub(crate) fn user_of(&self, directory: &str, own: &str) -> Option<String> {
        let table = lock(&self.0);
        let mut others = table.open.iter().filter(|(name, _)| *name != own);
        others.find_map(|(_, state)| state.temporary.user_of(directory)).map(str::to_owned)
    }

    /// Discards a session.
    pub(crate) fn close(&self, name: &str) {
        let mut table = lock(&self.0);
        table.open.pop(name);
        table.evicted.pop(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_a_setting() -> SessionState {
        let mut state = SessionState::default();
        state.settings.set("parallelism.default", "3").unwrap();
        state
    }

    #[test]
    fn sessions_that_are_closed_or_have_no_state_evict_no_other() {
        let sessions = Sessions::with_capacity(NonZero::new(2).unwrap());
        sessions.put("prompt", with_a_setting());
        for number in 0..1001 {
            sessions.begin(&format!("stateless-{number}")).unwrap();
            sessions.put(&format!("closed-{number}"), with_a_setting());
            sessions.close(&format!("closed-{number}"));
        }
        assert_eq!(*sessions.begin("prompt").unwrap(), with_a_setting());
    }

    #[test]
    fn an_evicted_session_is_told_once_unless_it_is_restored() {
        let sessions = Sessions::with_capacity(NonZero::new(2).unwrap());
        for name in ["told", "restored", "third", "fourth"] {
            sessions.put(name, with_a_setting());
        }
        let error = sessions.begin("told").unwrap_err().to_string();
        assert!(error.contains("lost its temporary objects and settings"), "{error}");
        assert_eq!(*sessions.begin("told").unwrap(), SessionState::default());
        sessions.put("restored", with_a_setting());
        assert_eq!(*sessions.begin("restored").unwrap(), with_a_setting());
    }
}
