//! Keeps a session alive across changes of leader.
//!
//! The client saves a copy of the session's state after each statement. Before the next statement
//! it makes sure that it talks to the leader, and that the leader has the session. A statement is
//! sent only once, so none runs twice.

use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_planner::passwords::Passwords;
use rainstorm_proto::session::{
    CloseSessionRequest, GetSessionRequest, OpenSessionReply, OpenSessionRequest, SessionState,
};
use tokio::time::timeout;
use tonic::Code;

use crate::cli::connect::ClusterClient;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::stderr::write_stderr;

/// How long the leader may take to answer before another one is looked for.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a statement waits for a leader.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// Time between two attempts to reconnect.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(250);
/// How long the program waits for the leader when it closes the session.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// A statement that changes a session contains one of these, or a variable that does.
const CHANGING_WORDS: [&str; 8] =
    ["set", "create", "drop", "begin", "start", "prepare", "deallocate", "${"];

/// The client's copy of its session.
pub(super) struct SavedSession {
    name: String,
    state: Option<SessionState>,
    /// Statements that may have changed the session since `state` was saved.
    unsaved: Vec<String>,
}

impl SavedSession {
    pub(super) fn new(name: String) -> Self {
        Self { name, state: None, unsaved: Vec::new() }
    }

    /// Makes sure that `connection` is to the leader, and that the leader has the session.
    ///
    /// # Errors
    /// If no leader answers in time, or a part of the session is lost.
    pub(super) async fn resume(
        &mut self,
        connection: &mut ClusterClient,
        context: &Context,
    ) -> Result<()> {
        let reply = match self.open(connection).await {
            Some(reply) => reply,
            None => self.reconnect(connection, context).await?,
        };
        if !reply.created {
            return Ok(());
        }
        let unsaved = self.unsaved.drain(..);
        let unsaved = unsaved.map(|text| format!("any change to the session by: {}", text.trim()));
        let lost: Vec<_> = reply.lost.into_iter().chain(unsaved).collect();
        if lost.is_empty() {
            return Ok(());
        }
        Err(CliError::new(format!(
            "the statement was not run: the session was restored after a change of leader, but it \
             lost {}",
            lost.join("; ")
        )))
    }

    /// Returns `None` if the master does not answer or does not lead.
    async fn open(&self, connection: &mut ClusterClient) -> Option<OpenSessionReply> {
        let request = OpenSessionRequest { session: self.name.clone(), state: self.state.clone() };
        match timeout(ANSWER_TIMEOUT, connection.sessions.open_session(request)).await.ok()? {
            Ok(reply) => Some(reply.into_inner()),
            // An older master keeps sessions by itself.
            Err(status) if status.code() == Code::Unimplemented => {
                Some(OpenSessionReply::default())
            }
            // The statement reports it. Reconnecting would only add failed logins.
            Err(status) if status.code() == Code::Unauthenticated => {
                Some(OpenSessionReply::default())
            }
            Err(_) => None,
        }
    }

    async fn reconnect(
        &self,
        connection: &mut ClusterClient,
        context: &Context,
    ) -> Result<OpenSessionReply> {
        let lost = connection.address.clone();
        write_stderr(&format!("note: lost the master at {lost}; reconnecting\n"));
        let mut causes = Vec::new();
        let attempts = async {
            loop {
                match connection.reconnect(context).await {
                    Ok(()) => match self.open(connection).await {
                        Some(reply) => return reply,
                        None => causes.clear(),
                    },
                    Err(CliError::Failed { message, .. }) => causes = vec![message],
                    Err(_) => {}
                }
                SystemClock.sleep(RECONNECT_INTERVAL).await;
            }
        };
        let Ok(reply) = timeout(RECONNECT_TIMEOUT, attempts).await else {
            let message = format!(
                "the statement was not run: lost the master at {lost}, and no leader answered \
                 within {RECONNECT_TIMEOUT:?}"
            );
            return Err(CliError::Failed { message, causes });
        };
        write_stderr(&format!("note: reconnected to the master at {}\n", connection.address));
        Ok(reply)
    }

    /// Saves the session after `statement` was sent. Returns whether the leader answered.
    pub(super) async fn save(&mut self, connection: &mut ClusterClient, statement: &str) -> bool {
        let lowercase = statement.to_lowercase();
        if CHANGING_WORDS.iter().any(|word| lowercase.contains(word)) {
            self.unsaved.push(Passwords::find(statement).masked());
        }
        let request = GetSessionRequest { session: self.name.clone() };
        match timeout(ANSWER_TIMEOUT, connection.sessions.get_session(request)).await {
            Ok(Ok(state)) => self.state = Some(state.into_inner()),
            Ok(Err(status)) if status.code() == Code::Unimplemented => {}
            _ => return false,
        }
        self.unsaved.clear();
        true
    }

    /// Frees the session on the leader. If that fails, the leader evicts it eventually.
    pub(super) async fn close(self, connection: &mut ClusterClient) {
        let request = CloseSessionRequest { session: self.name };
        let _ = timeout(CLOSE_TIMEOUT, connection.sessions.close_session(request)).await;
    }
}
