//! The users: one JSON object in SDFS, which no table can reach, cached by the leader.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_base::time::{ClockRef, TimestampMs};
use rainstorm_core::{Error, Result};
use rainstorm_planner::users::{ROLE, Role, SUBMITTER, USER, User, name_of};
use rainstorm_proto::client::{ExecuteRequest, Failed};
use rainstorm_proto::session::{GetLoginRequest, Login};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};

use super::log::AccessLog;
use super::scram::{Verifier, random};
use crate::events::Stop;
use crate::sql_state;

const PATH: &str = "catalog/_users";
/// Version 2 has tokens, version 3 restricted ones, and version 4 the role `none`. The lowest version
/// that suffices is written.
const FORMAT: Format = Format::new("users", 4);

/// The users by their names.
pub(crate) type Accounts = BTreeMap<String, Account>;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Account {
    /// The name and a random id.
    pub(super) identity: String,
    pub(super) role: String,
    pub(super) verifier: String,
    /// By their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) tokens: BTreeMap<String, Token>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Token {
    pub(super) hash: String,
    pub(super) created_ms: TimestampMs,
    pub(super) expires_ms: Option<TimestampMs>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_restricted: bool,
}

impl Token {
    pub(super) fn is_valid(&self, now_ms: TimestampMs) -> bool {
        self.expires_ms.is_none_or(|expires_ms| now_ms < expires_ms)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct File {
    version: u32,
    /// The secret from which the salts of unknown users are derived.
    decoy_secret: String,
    users: Accounts,
    /// `None` if the object does not exist.
    #[serde(skip)]
    stored: Option<UpdateVersion>,
    /// Derived from `users` when first needed.
    #[serde(skip)]
    for_planner: OnceLock<rainstorm_planner::Accounts>,
}

impl File {
    fn for_planner(&self) -> rainstorm_planner::Accounts {
        let users = self
            .users
            .values()
            .filter_map(|it| Some((it.identity.clone(), Role::named(&it.role)?)));
        self.for_planner.get_or_init(|| users.collect()).clone()
    }

    fn role_of(&self, identity: &str) -> Option<Role> {
        let account = self.users.get(name_of(identity)).filter(|it| it.identity == identity)?;
        Role::named(&account.role)
    }
}

/// Reads and changes the users.
pub(crate) struct Users {
    store: Arc<dyn ObjectStore>,
    pub(super) clock: ClockRef,
    /// Logs the statements that are refused.
    pub(crate) log: AccessLog,
    /// `None` if the stored version is unknown.
    cached: watch::Sender<Option<Arc<File>>>,
    changes: watch::Sender<()>,
    /// Held while the object is read or written.
    io: Mutex<()>,
}

impl Users {
    pub(crate) fn new(store: Arc<dyn ObjectStore>, clock: ClockRef) -> Self {
        let log = AccessLog::new(Arc::clone(&clock));
        Self {
            store,
            clock,
            log,
            cached: watch::Sender::new(None),
            changes: watch::Sender::default(),
            io: Mutex::default(),
        }
    }

    /// Returns the user who has a token, or what is needed to check the password of a client.
    pub(crate) async fn login(&self, request: &GetLoginRequest) -> Result<Login> {
        let (file, name) = (self.current().await?, request.user.to_ascii_lowercase());
        let now_ms = self.clock.now_ms();
        let is_meant = |token: &&Token| {
            token.hash == request.token_hash
                && token.is_valid(now_ms)
                && (request.accepts_restricted || !token.is_restricted)
        };
        let (account, is_restricted) = if request.token_hash.is_empty() {
            (file.users.get(&name), false)
        } else {
            let mut accounts = file.users.values();
            let found = accounts.find_map(|it| Some((it, it.tokens.values().find(is_meant)?)));
            found.map_or((None, false), |(account, token)| (Some(account), token.is_restricted))
        };
        let decoy = Verifier::decoy(&file.decoy_secret, &name).to_string();
        let (identity, role, verifier) = account
            .map_or((String::new(), String::new(), decoy), |it| {
                (it.identity.clone(), it.role.clone(), it.verifier.clone())
            });
        let has_users = !file.users.is_empty();
        Ok(Login { has_users, identity, verifier, role, is_restricted, is_unreadable: false })
    }

    /// Returns a request with the present role of its user, or refuses it if the user was dropped.
    /// A script that `is_resumed` was authorized when it was submitted, so it loses its user.
    pub(crate) async fn with_role<'a>(
        &self,
        request: &'a ExecuteRequest,
        is_resumed: bool,
    ) -> Result<Cow<'a, ExecuteRequest>, Stop> {
        let Some(identity) = request.variables.get(USER) else { return Ok(Cow::Borrowed(request)) };
        let mut request = request.clone();
        if is_resumed {
            request.variables.remove(USER);
            request.variables.insert(SUBMITTER.to_owned(), name_of(identity).to_owned());
        } else {
            let role = self.required_role(identity).await?;
            request.variables.insert(ROLE.to_owned(), role.name().to_owned());
        }
        Ok(Cow::Owned(request))
    }

    /// Returns the user of a request with its present role, or refuses a user who was dropped.
    pub(crate) async fn sender_of(&self, request: &ExecuteRequest) -> Result<Option<User>, Stop> {
        let Some(identity) = request.variables.get(USER) else { return Ok(None) };
        let role = self.required_role(identity).await?;
        let variables = [(USER, identity.as_str()), (ROLE, role.name())];
        Ok(User::of(&variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()))
    }

    async fn required_role(&self, identity: &str) -> Result<Role, Stop> {
        self.role_of(identity).await?.ok_or_else(|| Stop::Failed(dropped(identity)))
    }

    /// Returns the present role of a user, or `None` if the user was dropped.
    pub(crate) async fn role_of(&self, identity: &str) -> Result<Option<Role>> {
        Ok(self.current().await?.role_of(identity))
    }

    /// Waits until a user is dropped or demoted, and returns the failure of its running statements.
    pub(crate) async fn revoked(&self, identity: &str) -> Failed {
        let (mut changes, mut highest) = (self.cached.subscribe(), Role::None);
        let reason = loop {
            match self.role_of(identity).await {
                Ok(Some(role)) if role >= highest => highest = role,
                Ok(Some(Role::None)) => break "its user has lost its role".to_owned(),
                Ok(Some(role)) => break format!("its user has become a {}", role.name()),
                Ok(None) => return dropped(identity),
                Err(_) => break "the role of its user cannot be read".to_owned(),
            }
            // The sender lives in `self`.
            let _ = changes.changed().await;
        };
        let message = format!("the statement was cancelled: {reason}");
        Failed { message, sql_state: sql_state::PERMISSION_DENIED.to_owned(), ..Failed::default() }
    }

    /// Returns what the planner knows of the users.
    pub(crate) async fn for_planner(&self) -> Result<rainstorm_planner::Accounts> {
        Ok(self.current().await?.for_planner())
    }

    /// Like [`for_planner`](Self::for_planner), but returns no users rather than read them.
    pub(crate) fn if_cached(&self) -> rainstorm_planner::Accounts {
        self.cached.borrow().as_ref().map_or_default(|file| file.for_planner())
    }

    /// Returns a receiver that is notified at each later change.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Reads the users again on a replica.
    pub(crate) async fn reload(&self) -> Result<()> {
        self.read().await?;
        self.changes.send_replace(());
        Ok(())
    }

    pub(super) async fn accounts(&self) -> Result<Accounts> {
        Ok(self.current().await?.users.clone())
    }

    /// Stores the result of a change, unless it fails or changes nothing.
    pub(super) async fn update<T>(
        &self,
        change: impl FnOnce(&mut Accounts) -> Result<T>,
    ) -> Result<T> {
        let _io = self.io.lock().await;
        let before = self.load().await?;
        let mut file = File { for_planner: OnceLock::new(), ..(*before).clone() };
        let result = change(&mut file.users)?;
        if file.users == before.users {
            return Ok(result);
        }
        let tokens = file.users.values().flat_map(|account| account.tokens.values());
        file.version = tokens.map(|it| if it.is_restricted { 3 } else { 2 }).max().unwrap_or(1);
        if file.users.values().any(|account| account.role == Role::None.name()) {
            file.version = 4;
        }
        if file.decoy_secret.is_empty() {
            file.decoy_secret = hex::encode(random()?);
        }
        let body = serde_json::to_vec(&file).map_err(|error| Error::Internal(error.to_string()))?;
        let mode = file.stored.take().map_or(PutMode::Create, PutMode::Update);
        // A write that fails or is abandoned may have taken effect.
        self.cached.send_replace(None);
        self.changes.send_replace(());
        let path = Path::from(PATH);
        let put = self.store.put_opts(&path, body.into(), mode.into());
        // Access can be revoked on a full disk.
        let logins = |it: &File| it.users.values().map(|user| 1 + user.tokens.len()).sum::<usize>();
        let written = if logins(&file) < logins(&before) {
            rainstorm_sdfs::using_reserve(put).await
        } else {
            put.await
        };
        let stored = written.map(|version| {
            file.stored = Some(version.into());
            self.cached.send_replace(Some(Arc::new(file)));
        });
        self.changes.send_replace(());
        stored.map(|()| result).map_err(|error| Error::storage("store the users", error))
    }

    async fn current(&self) -> Result<Arc<File>> {
        let cached = self.cached.borrow().clone();
        if let Some(file) = cached {
            return Ok(file);
        }
        let _io = self.io.lock().await;
        self.load().await
    }

    /// Returns the cached file, or reads it. The caller holds `io`.
    async fn load(&self) -> Result<Arc<File>> {
        let cached = self.cached.borrow().clone();
        if let Some(file) = cached {
            return Ok(file);
        }
        self.read().await
    }

    async fn read(&self) -> Result<Arc<File>> {
        let failed = |error| Error::storage("read the users", error);
        let file = Arc::new(match self.store.get(&Path::from(PATH)).await {
            Err(object_store::Error::NotFound { .. }) => File::default(),
            found => {
                let found = found.map_err(failed)?;
                let (e_tag, version) = (found.meta.e_tag.clone(), found.meta.version.clone());
                let file = decode(&found.bytes().await.map_err(failed)?)?;
                File { stored: Some(UpdateVersion { e_tag, version }), ..file }
            }
        });
        self.cached.send_replace(Some(Arc::clone(&file)));
        Ok(file)
    }
}

/// No error quotes the file, which has the verifiers.
fn decode(bytes: &[u8]) -> Result<File> {
    let refused =
        |reason| Error::Invalid(format!("cannot read the users (sdfs:///{PATH}): {reason}"));
    let file = FORMAT.parse(bytes).map_err(|newer| refused(newer.to_string()))?;
    serde_json::from_value(file).map_err(|_| {
        refused(
            "it is damaged; remove it with `rainstorm fs rm --force`, and create them again".into(),
        )
    })
}

pub(super) fn unknown(name: &str) -> Error {
    Error::Invalid(format!("there is no user '{name}'"))
}

fn dropped(identity: &str) -> Failed {
    let message = format!("user '{}' has been dropped", name_of(identity));
    Failed { message, sql_state: sql_state::INVALID_AUTHORIZATION.to_owned(), ..Failed::default() }
}
