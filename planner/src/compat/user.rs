//! Users, their roles, and the statements that manage them.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_parser::users as own;
#[doc(inline)]
pub use rainstorm_parser::users::{Password, ROLE, STAGED_FILE, USER, name_of};

/// What a user may do. Each role includes the ones before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Queries the objects of the catalog.
    #[default]
    Reader,
    /// Also creates objects and jobs, and changes its own.
    Writer,
    /// Does everything, with the permissions of the nodes.
    Admin,
}

impl Role {
    /// Returns the name in lower case.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Reader => own::Role::Reader.name(),
            Self::Writer => own::Role::Writer.name(),
            Self::Admin => own::Role::Admin.name(),
        }
    }

    /// Finds one of these roles by its name, ignoring case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::of(own::Role::named(name)?)
    }

    fn of(role: own::Role) -> Option<Self> {
        match role {
            own::Role::None => None,
            own::Role::Reader => Some(Self::Reader),
            own::Role::Writer => Some(Self::Writer),
            own::Role::Admin => Some(Self::Admin),
        }
    }
}

/// The user for whom a script runs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct User {
    /// `NAME:ID`. The id tells the user from earlier users of the same name.
    pub identity: String,
    /// The role when the script was planned. It is `Reader` for the role `none`, although the planner lets
    /// such a user do only what has been granted.
    pub role: Role,
}

impl User {
    /// Returns the user that the variables of a script name.
    #[must_use]
    pub fn of(variables: &BTreeMap<String, String>) -> Option<Self> {
        let own::User { identity, role, .. } = own::User::of(variables)?;
        Some(Self { identity, role: Role::of(role).unwrap_or_default() })
    }

    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        name_of(&self.identity)
    }

    /// Returns the owner of what the user creates. It is `None` for the admins, who own together.
    #[must_use]
    pub fn as_owner(&self) -> Option<&str> {
        (self.role != Role::Admin).then_some(&self.identity)
    }
}

/// A statement about the cluster's users. Names are in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserCommand {
    /// CREATE USER.
    Create {
        /// The name.
        name: String,
        /// PASSWORD.
        password: Password,
        /// ROLE.
        role: Role,
        /// IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// ALTER USER.
    Alter {
        /// The name.
        name: String,
        /// The new password, if it changes.
        password: Option<Password>,
        /// The new role, if it changes.
        role: Option<Role>,
    },
    /// DROP USER.
    Drop {
        /// The name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// SHOW USERS.
    Show,
    /// A statement about API tokens.
    Token {
        /// What it does.
        action: TokenAction,
        /// FOR: the user whose tokens it concerns, if that is not the script's.
        user: Option<String>,
    },
}

impl UserCommand {
    /// Returns `None` for the role `none` and for a restricted token, which it cannot express.
    pub(super) fn of(command: own::UserCommand) -> Option<Self> {
        Some(match command {
            own::UserCommand::Create { name, password, role, if_not_exists } => {
                Self::Create { name, password, role: Role::of(role)?, if_not_exists }
            }
            own::UserCommand::Alter { name, password, role: Some(role) } => {
                Self::Alter { name, password, role: Some(Role::of(role)?) }
            }
            own::UserCommand::Alter { name, password, role: None } => {
                Self::Alter { name, password, role: None }
            }
            own::UserCommand::Drop { name, if_exists } => Self::Drop { name, if_exists },
            own::UserCommand::Show => Self::Show,
            own::UserCommand::Token { action, user } => {
                Self::Token { action: TokenAction::of(action)?, user }
            }
        })
    }
}

/// What a statement does with the API tokens of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TokenAction {
    /// CREATE TOKEN.
    Create {
        /// The token's name.
        name: String,
        /// EXPIRES IN.
        lifetime: Option<Duration>,
    },
    /// DROP TOKEN.
    Drop {
        /// The token's name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// SHOW TOKENS.
    Show,
}

impl TokenAction {
    fn of(action: own::TokenAction) -> Option<Self> {
        Some(match action {
            own::TokenAction::Create { name, lifetime } => Self::Create { name, lifetime },
            own::TokenAction::CreateRestricted { .. } => return None,
            own::TokenAction::Drop { name, if_exists } => Self::Drop { name, if_exists },
            own::TokenAction::Show => Self::Show,
        })
    }
}
