//! The settings of PostgreSQL that drivers send and read.
//!
//! Some of them stand for settings of the session. The others are either fixed, or are stored and
//! have no effect.

use std::borrow::Cow;
use std::collections::BTreeMap;

use pgwire::messages::startup::ParameterStatus;
use rainstorm_core::time::Zone;
use rainstorm_planner::prepared::parse_boolean;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::session::{SEARCH_PATH, Session};
use rainstorm_sql_service::sql_state;

use super::wire::{Writer, c_string};

pub(super) const TIME_ZONE: &str = "TimeZone";
pub(super) const ISOLATION: &str = "transaction_isolation";
const READ_ONLY: &str = "transaction_read_only";
const DEFAULT_READ_ONLY: &str = "default_transaction_read_only";
const ZONE_KEY: &str = "table.local-time-zone";

/// What SET does.
#[derive(Clone, Copy)]
enum Effect {
    /// It changes this setting of the session.
    Alias(&'static str),
    /// Like `Alias`. In a dialect without transactions, it also accepts values that the session refuses.
    Lenient(&'static str),
    /// It succeeds only if the value begins with one of these, ignoring case.
    Fixed(&'static [&'static str]),
    Stored,
}

use Effect::{Alias, Fixed, Lenient, Stored};

/// Each setting's name, default and effect. Clients are told the first [`REPORTED`] of them.
const KNOWN: [(&str, &str, Effect); 29] = [
    ("application_name", "", Stored),
    ("client_encoding", "UTF8", Fixed(&["utf8", "utf-8", "'utf-8'", "unicode", "sql_ascii"])),
    ("DateStyle", "ISO, MDY", Fixed(&["iso"])),
    ("integer_datetimes", "on", Fixed(&[])),
    ("IntervalStyle", "postgres", Fixed(&["postgres"])),
    ("server_encoding", "UTF8", Fixed(&[])),
    ("server_version", concat!("15.0 (Rainstorm ", env!("CARGO_PKG_VERSION"), ")"), Fixed(&[])),
    ("standard_conforming_strings", "on", Fixed(&["on", "true"])),
    (TIME_ZONE, "UTC", Alias(ZONE_KEY)),
    ("bytea_output", "hex", Fixed(&["hex"])),
    ("check_function_bodies", "on", Stored),
    ("client_min_messages", "notice", Stored),
    ("default_table_access_method", "heap", Fixed(&["heap"])),
    ("default_tablespace", "", Stored),
    ("default_transaction_isolation", "read committed", Lenient("transaction.isolation")),
    (DEFAULT_READ_ONLY, "off", Alias("transaction.read-only")),
    ("extra_float_digits", "1", Stored),
    ("idle_in_transaction_session_timeout", "10min", Lenient("transaction.idle-timeout")),
    ("jit", "off", Stored),
    ("lock_timeout", "0", Lenient("transaction.lock-timeout")),
    ("max_identifier_length", "63", Fixed(&[])),
    ("row_security", "on", Stored),
    (SEARCH_PATH, "public", Alias(SEARCH_PATH)),
    ("server_version_num", "150000", Fixed(&[])),
    ("statement_timeout", "0", Alias("statement-timeout")),
    ("synchronize_seqscans", "off", Stored),
    ("xmloption", "content", Stored),
    (ISOLATION, "read committed", Stored),
    (READ_ONLY, "off", Fixed(&["off", "false"])),
];
const REPORTED: usize = 9;

/// Returns the usual spelling of a setting's name, if it is one of PostgreSQL's.
pub(super) fn known(name: &str) -> Option<&'static str> {
    find(name).map(|(name, ..)| name)
}

/// Returns the value that a setting has unless it is set.
pub(super) fn default_of(name: &str) -> Option<&'static str> {
    find(name).map(|(_, default, _)| default)
}

fn find(name: &str) -> Option<(&'static str, &'static str, Effect)> {
    KNOWN.into_iter().find(|(known, ..)| known.eq_ignore_ascii_case(name))
}

/// The settings of one client.
#[derive(Default)]
pub(super) struct Settings {
    /// The name under which it has connected, in lower case.
    pub(super) user: String,
    /// The number by which it cancels its statements.
    pub(super) backend: i32,
    /// The values from the startup message, which RESET returns to.
    defaults: BTreeMap<String, String>,
    stored: BTreeMap<&'static str, String>,
    /// The values that the client was last told.
    reported: [Option<String>; REPORTED],
}

impl Settings {
    pub(super) fn get(&self, session: &Session, name: &str) -> String {
        find(name).map(|known| self.value(session, known).into_owned()).unwrap_or_default()
    }

    fn value<'a>(
        &'a self,
        session: &'a Session,
        (name, default, effect): (&'static str, &'static str, Effect),
    ) -> Cow<'a, str> {
        let stored = || self.stored.get(name).map(String::as_str);
        let value = match effect {
            _ if name == ISOLATION && session.is_postgres() => {
                let open = session.transaction().map(|open| open.isolation.name());
                open.or(session.setting("transaction.isolation"))
            }
            _ if name == READ_ONLY || name == DEFAULT_READ_ONLY => {
                let open = session.transaction().filter(|_| name == READ_ONLY);
                let by_default =
                    || session.setting("transaction.read-only").and_then(parse_boolean);
                open.map(|open| open.is_read_only)
                    .or_else(by_default)
                    .filter(|it| *it)
                    .map(|_| "on")
            }
            Alias(key) => session.setting(key),
            Lenient(key) => stored().or(session.setting(key)),
            Fixed(_) | Stored => stored(),
        };
        let value = value.unwrap_or(default);
        let opposite = if name == TIME_ZONE { opposite_offset(value) } else { None };
        opposite.map_or(Cow::Borrowed(value), Cow::Owned)
    }

    /// Returns the value that restores a setting, which is `None` if it has not been set.
    pub(super) fn explicit(&self, session: &Session, name: &str) -> Option<String> {
        let is_set = match find(name)?.2 {
            Alias(key) | Lenient(key) => session.setting(key).is_some(),
            Fixed(_) | Stored => self.stored.contains_key(name),
        };
        is_set.then(|| self.get(session, name))
    }

    pub(super) fn zone(session: &Session) -> Zone {
        session.setting(ZONE_KEY).and_then(|name| name.parse().ok()).unwrap_or_default()
    }

    /// Returns the name and the value of every setting.
    pub(super) fn all(&self, session: &Session) -> Vec<(&'static str, String)> {
        KNOWN.iter().map(|(name, ..)| (*name, self.get(session, name))).collect()
    }

    /// Applies a setting of the startup message, which may also be one of Rainstorm's.
    pub(super) async fn set_default(
        &mut self,
        session: &mut Session,
        name: &str,
        value: &str,
    ) -> Result<()> {
        self.defaults.insert(known(name).unwrap_or(name).to_owned(), value.to_owned());
        self.set(session, name, Some(value)).await
    }

    /// Changes a setting, or resets it if `value` is `None`.
    pub(super) async fn set(
        &mut self,
        session: &mut Session,
        name: &str,
        value: Option<&str>,
    ) -> Result<()> {
        let Some((name, default, effect)) = find(name) else {
            return session.set(name, value).await;
        };
        let value = value.or(self.defaults.get(name).map(String::as_str));
        match (effect, value) {
            (Alias(key), value) if name == TIME_ZONE => {
                session.set(key, value.map(zone_name).as_deref()).await?;
            }
            (Alias(key), Some(value)) if name == DEFAULT_READ_ONLY => {
                let value =
                    parse_boolean(value).map_or(value, |on| if on { "true" } else { "false" });
                session.set(key, Some(value)).await?;
            }
            (Alias(key), value) => session.set(key, value).await?,
            (Lenient(key), value) => match (session.set(key, value).await, value) {
                (Err(_), Some(value)) if !session.is_postgres() => {
                    drop(self.stored.insert(name, value.to_owned()));
                }
                (outcome, _) => outcome.map(|()| drop(self.stored.remove(name)))?,
            },
            (Stored, Some(_)) if name == ISOLATION && session.is_postgres() => {
                let error = StatementError::unsupported("SET transaction_isolation");
                return Err(error.with_hint("use SET TRANSACTION ISOLATION LEVEL"));
            }
            (Fixed(allowed), Some(value))
                if !allowed.iter().any(|it| value.to_ascii_lowercase().starts_with(it)) =>
            {
                let message = format!("{name} is always '{default}', and cannot be '{value}'");
                return Err(StatementError::new(sql_state::INVALID_PARAMETER_VALUE, message));
            }
            (Stored, Some(value)) => drop(self.stored.insert(name, value.to_owned())),
            (Fixed(_) | Stored, _) => drop(self.stored.remove(name)),
        }
        Ok(())
    }

    /// Gives a new session the settings of the startup message.
    pub(super) async fn reset_all(&mut self, session: &mut Session) -> Result<()> {
        self.stored.clear();
        for (name, value) in self.defaults.clone() {
            self.set(session, &name, Some(&value)).await?;
        }
        Ok(())
    }

    /// Tells the client the values that it does not know yet.
    pub(super) fn report(&mut self, session: &Session, out: &mut Writer) -> Result<()> {
        for (index, known) in KNOWN[..REPORTED].iter().enumerate() {
            let value = self.value(session, *known);
            if self.reported[index].as_deref() != Some(&*value) {
                out.send(&ParameterStatus::new(known.0.to_owned(), c_string(&value)))?;
                self.reported[index] = Some(value.into_owned());
            }
        }
        Ok(())
    }
}

/// Converts the name of a zone. In PostgreSQL, `GMT+05:00` and `+05:00` lie west of Greenwich, but a
/// number counts the hours to the east.
fn zone_name(name: &str) -> String {
    match name.parse::<i8>() {
        Ok(hours) => format!("{hours:+}"),
        Err(_) => opposite_offset(name).unwrap_or_else(|| name.to_owned()),
    }
}

/// Returns the name of a fixed offset with the other sign, or `None` for a region.
fn opposite_offset(name: &str) -> Option<String> {
    let name = name.to_ascii_uppercase();
    let offset = ["GMT", "UTC", "UT"].iter().find_map(|prefix| name.strip_prefix(prefix));
    match offset.unwrap_or(&name).split_at_checked(1)? {
        ("+", hours) => Some(format!("GMT-{hours}")),
        ("-", hours) => Some(format!("GMT+{hours}")),
        _ => None,
    }
}
