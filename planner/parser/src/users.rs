//! Users, their roles, and the statements that manage them.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use rainstorm_core::secret::MASK;

/// The variable of a script that holds the [identity](User::identity) of its user. SQL cannot name
/// it. A script without it has the rights of an admin.
pub const USER: &str = "user of the script";
/// The variable that holds the name of that user's role. Without it, the user is a reader.
pub const ROLE: &str = "role of the user";
/// The variable that is set if that user has logged in with a restricted token.
pub const RESTRICTED: &str = "restriction of the user";
/// The variable that holds the name of the user who submitted a resumed script, for its search path.
pub const SUBMITTER: &str = "submitter of the script";
/// The variable that holds the URL of a file with the user's own rows. The script may name it.
pub const STAGED_FILE: &str = "file of the user";

/// What a user may do. Each role includes the ones before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Does only what has been granted.
    None,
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
            Self::None => "none",
            Self::Reader => "reader",
            Self::Writer => "writer",
            Self::Admin => "admin",
        }
    }

    /// Finds a role by its name, ignoring case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let roles = [Self::None, Self::Reader, Self::Writer, Self::Admin];
        roles.into_iter().find(|role| role.name().eq_ignore_ascii_case(name))
    }
}

/// The user for whom a script runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// `NAME:ID`. The id tells the user from earlier users of the same name.
    pub identity: String,
    /// The role when the script was planned.
    pub role: Role,
    /// The value of [`STAGED_FILE`].
    pub staged_file: Option<String>,
}

impl User {
    /// Returns the user that the variables of a script name.
    #[must_use]
    pub fn of(variables: &BTreeMap<String, String>) -> Option<Self> {
        let role = variables.get(ROLE).and_then(|name| Role::named(name)).unwrap_or_default();
        let staged_file = variables.get(STAGED_FILE).cloned();
        Some(Self { identity: variables.get(USER)?.clone(), role, staged_file })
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

/// Returns the name in an [identity](User::identity).
#[must_use]
pub fn name_of(identity: &str) -> &str {
    identity.split_once(':').map_or(identity, |(name, _)| name)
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
    /// CREATE TOKEN … RESTRICTED.
    CreateRestricted {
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

/// A password or its verifier, which `Debug` does not print.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MASK)
    }
}
