//! Asks the leader how a client logs in.

use rainstorm_macros::boxed;
use rainstorm_planner::prepared::{StatementText, Value};
use rainstorm_planner::users::Role;
use rainstorm_proto::session::users_client::UsersClient;
use rainstorm_proto::session::{GetLoginRequest, Login};

use super::error::{Result, StatementError};
use super::leader::Leaders;
use super::session::Session;
use super::session::{LEADER_INTERVAL, LEADER_TIMEOUT};
use crate::sql_state;
use crate::users::tokens::hash_of;

/// Waits for a leader, and returns the login of a user.
#[boxed]
pub async fn login_of(leaders: &Leaders, user: &str) -> Result<Login> {
    ask(leaders, GetLoginRequest { user: user.to_owned(), ..GetLoginRequest::default() }).await
}

impl Session {
    /// Returns whether the session has only the privileges that were granted to its user.
    #[doc(hidden)]
    #[boxed]
    pub async fn is_restricted(&self) -> Result<bool> {
        let Some(user) = &self.leaders.user else { return Ok(false) };
        Ok(Role::named(&login_of(&self.leaders, user.name()).await?.role) <= Some(Role::None))
    }

    /// Fails if the user may no longer run a query. Its tables need not exist any more.
    #[doc(hidden)]
    #[boxed]
    pub async fn check_privileges(
        &mut self,
        query: &StatementText,
        values: &[Value],
    ) -> Result<()> {
        match Box::pin(self.describe(query, values)).await {
            Err(error) if error.state == sql_state::PERMISSION_DENIED => Err(error),
            _ => Ok(()),
        }
    }
}

/// Waits for a leader, and returns the login of the user who has a token.
#[boxed]
pub async fn login_of_token(leaders: &Leaders, token: &str) -> Result<Login> {
    let (user, token_hash) = (String::new(), hash_of(token));
    ask(leaders, GetLoginRequest { user, token_hash, accepts_restricted: true }).await
}

async fn ask(leaders: &Leaders, request: GetLoginRequest) -> Result<Login> {
    let attempts = async {
        loop {
            let leader = leaders.current()?;
            let mut client = UsersClient::new(leader.connection.clone());
            match leader.call(client.get_login(request.clone())).await {
                Ok(reply) => return Ok::<_, StatementError>(reply.into_inner()),
                Err(_) => leaders.clock.sleep(LEADER_INTERVAL).await,
            }
        }
    };
    let reason = tokio::select! {
        biased;
        login = attempts => match login? {
            login if login.is_unreadable => "the users cannot be read; see the log".to_owned(),
            login => return Ok(login),
        },
        () = leaders.clock.sleep(LEADER_TIMEOUT) => {
            format!("no leader answered within {LEADER_TIMEOUT:?}")
        }
    };
    Err(StatementError::new(sql_state::CANNOT_CONNECT_NOW, format!("cannot log in: {reason}")))
}
