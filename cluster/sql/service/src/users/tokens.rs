//! Runs CREATE TOKEN, DROP TOKEN and SHOW TOKENS. Only the hash of a token is stored.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, StringArray, TimestampMillisecondArray};
use rainstorm_base::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_planner::users::{TokenAction, User};
use rainstorm_proto::client::execute_event::Event;
use ring::digest::{SHA256, digest};

use super::logged_name;
use super::scram::random;
use super::store::{Account, Accounts, Token, Users, unknown};
use crate::events::{Events, Stop, send, show};

/// Begins every token, so that secret scanners can recognize one.
pub(super) const PREFIX: &str = "rainstorm_";
/// The most tokens of one user that have not expired.
const TOKENS_MAX: usize = 200;
/// The column in which CREATE TOKEN returns the token.
pub(crate) const TOKEN_COLUMN: &str = "token";

/// Returns the hash under which a token is stored. A token is random, so it needs no salt.
pub(crate) fn hash_of(token: &str) -> String {
    hex::encode(digest(&SHA256, token.as_bytes()))
}

impl Users {
    /// Runs a statement of the user `by` on the tokens of `owner`, by default its own.
    pub(super) async fn manage_tokens(
        &self,
        action: TokenAction,
        (owner, by): (Option<String>, Option<&User>),
        now_ms: TimestampMs,
        events: &Events,
    ) -> Result<(), Stop> {
        let owner = owner.or_else(|| by.map(|user| user.name().to_owned()));
        let required = || {
            let message = "a token belongs to a user, and this session has none: add FOR user";
            owner.as_deref().ok_or_else(|| Error::Invalid(message.to_owned()))
        };
        let is_restricted = matches!(action, TokenAction::CreateRestricted { .. });
        let rows = match action {
            TokenAction::Create { name, lifetime }
            | TokenAction::CreateRestricted { name, lifetime } => {
                let owner = required()?;
                let token =
                    self.create_token(owner, &name, lifetime, is_restricted, now_ms).await?;
                let change = format!("token {name} of user {owner} created");
                tracing::info!(user = logged_name(by), change, "DDL");
                let token: ArrayRef = Arc::new(StringArray::from(vec![token]));
                RecordBatch::try_from_iter([(TOKEN_COLUMN, token)])
                    .map_err(|error| Error::compute("return a token", error))?
            }
            TokenAction::Drop { name, if_exists } => {
                let owner = required()?;
                let remove = |users: &mut Accounts| Ok(account(users, owner)?.tokens.remove(&name));
                let change = match self.update(remove).await? {
                    Some(_) => format!("token {name} of user {owner} dropped"),
                    None if if_exists => format!("token {name} does not exist"),
                    None => {
                        let message = format!("user '{owner}' has no token '{name}'");
                        return Err(Error::Invalid(message).into());
                    }
                };
                tracing::info!(user = logged_name(by), change, "DDL");
                return send(events, Event::Message(change)).await;
            }
            TokenAction::Show => {
                let mut accounts = self.accounts().await?;
                if let Some(owner) = &owner {
                    account(&mut accounts, owner)?;
                    accounts.retain(|name, _| name == owner);
                }
                token_rows(&accounts, now_ms)?
            }
        };
        show(events, rows.schema(), vec![rows]).await
    }

    async fn create_token(
        &self,
        owner: &str,
        name: &str,
        lifetime: Option<Duration>,
        is_restricted: bool,
        now_ms: TimestampMs,
    ) -> Result<String> {
        let token = format!("{PREFIX}{}", hex::encode([random()?, random()?].concat()));
        let expires_ms = lifetime.map(|it| now_ms + it.as_millis() as i64);
        let stored = Token { hash: hash_of(&token), created_ms: now_ms, expires_ms, is_restricted };
        let create = |users: &mut Accounts| {
            let tokens = &mut account(users, owner)?.tokens;
            tokens.retain(|_, token| token.is_valid(now_ms));
            let problem = if tokens.contains_key(name) {
                format!("already has a token '{name}'")
            } else if tokens.len() >= TOKENS_MAX {
                format!("has {TOKENS_MAX} tokens, which is the limit; drop one")
            } else {
                tokens.insert(name.to_owned(), stored);
                return Ok(token);
            };
            Err(Error::Invalid(format!("user '{owner}' {problem}")))
        };
        self.update(create).await
    }
}

fn account<'a>(users: &'a mut Accounts, name: &str) -> Result<&'a mut Account> {
    users.get_mut(name).ok_or_else(|| unknown(name))
}

/// Returns the result of SHOW TOKENS.
pub(crate) fn token_rows(accounts: &Accounts, now_ms: TimestampMs) -> Result<RecordBatch> {
    let all = accounts.iter().flat_map(|(user, it)| it.tokens.iter().map(move |it| (user, it)));
    let all: Vec<_> = all.filter(|(_, (_, token))| token.is_valid(now_ms)).collect();
    let times = |of: fn(&Token) -> Option<TimestampMs>| -> ArrayRef {
        Arc::new(all.iter().map(|(_, (_, it))| of(it)).collect::<TimestampMillisecondArray>())
    };
    let users: ArrayRef = Arc::new(StringArray::from_iter_values(all.iter().map(|it| it.0)));
    let names = Arc::new(StringArray::from_iter_values(all.iter().map(|(_, (name, _))| name)));
    let restricted: Vec<_> = all.iter().map(|(_, (_, token))| token.is_restricted).collect();
    RecordBatch::try_from_iter_with_nullable([
        ("user", users, false),
        ("name", names, false),
        ("created", times(|it| Some(it.created_ms)), false),
        ("expires", times(|it| it.expires_ms), true),
        ("restricted", Arc::new(BooleanArray::from(restricted)), false),
    ])
    .map_err(|error| Error::compute("list the tokens", error))
}
