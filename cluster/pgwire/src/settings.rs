//! A connection's values of the settings of PostgreSQL, which the planner lists.

use rainstorm_planner::pg_catalog::settings::Effect::{Alias, Fixed, Lenient, Stored};
use rainstorm_planner::pg_catalog::settings::{
    self, DEFAULT_READ_ONLY, KNOWN, Known, REPORTED, STREAM_RESULTS, VARIABLE_PREFIX, ZONE_KEY,
    find, opposite_offset,
};
pub(super) use rainstorm_planner::pg_catalog::settings::{ISOLATION, TIME_ZONE};
use std::borrow::Cow;
use std::collections::BTreeMap;

use pgwire::messages::startup::ParameterStatus;
use rainstorm_core::time::Zone;
use rainstorm_planner::prepared::{StatementText, parse_boolean};
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;

use super::wire::{Writer, c_string};

/// The setting of SET ROLE.
const ROLE: &str = "role";

/// Returns the usual spelling of a setting's name, if it is one of PostgreSQL's.
pub(super) fn known(name: &str) -> Option<&'static str> {
    find(name).map(|(name, ..)| name)
}

/// The settings of one client.
#[derive(Default)]
pub(super) struct Settings {
    /// The values from the startup message, which RESET returns to.
    defaults: BTreeMap<String, String>,
    stored: BTreeMap<&'static str, String>,
    /// The values that the client was last told.
    reported: [Option<String>; REPORTED],
}

impl Settings {
    pub(super) fn get(&self, session: &Session, name: &str) -> String {
        find(name).map_or_default(|known| self.value(session, known).into_owned())
    }

    fn value<'a>(&'a self, session: &'a Session, known: Known) -> Cow<'a, str> {
        settings::value(known, &self.stored, &|key| session.setting(key))
    }

    /// Returns whether unbounded results are sent as their rows arrive.
    pub(super) fn streams_results(&self) -> bool {
        self.stored.get(STREAM_RESULTS).is_some_and(|value| value == "on")
    }

    /// Refuses an unbounded COPY of `pg_dump`, which would wait for its end.
    pub(super) fn check_unbounded_copy(&self) -> Result<()> {
        if !settings::is_dump(&self.stored) {
            return Ok(());
        }
        let error =
            StatementError::new(sql_state::FEATURE_NOT_SUPPORTED, "the table's rows have no end");
        Err(error.with_hint("leave them out with --exclude-table-data or --exclude-table"))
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

    pub(super) fn has_iso_intervals(session: &Session) -> bool {
        let style = session.setting(rainstorm_planner::settings::INTERVAL_STYLE);
        style.is_some_and(|style| style.eq_ignore_ascii_case("iso_8601"))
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
            // The planner checks that the user may have the role.
            (Alias(_), Some(role)) if name == ROLE => {
                for statement in
                    StatementText::split(&format!("SET '{ROLE}' = '{}'", role.replace('\'', "''")))?
                {
                    Box::pin(session.execute(&statement, &[]))
                        .await
                        .map_err(|error| StatementError { position: None, ..error })?;
                }
            }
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
            (Stored, Some(value)) if name == STREAM_RESULTS => {
                let is_on = parse_boolean(value).ok_or_else(|| {
                    let message = format!("{name} must be on or off, not '{value}'");
                    StatementError::new(sql_state::INVALID_PARAMETER_VALUE, message)
                })?;
                self.stored.insert(name, if is_on { "on" } else { "off" }.to_owned());
            }
            (Stored, Some(value)) => drop(self.stored.insert(name, value.to_owned())),
            (Fixed(_) | Stored, _) => drop(self.stored.remove(name)),
        }
        session.set_variable(
            format!("{VARIABLE_PREFIX}{name}"),
            self.stored.get(name).map(String::as_str),
        );
        Ok(())
    }

    /// Gives a new session the settings of the startup message, without its role if it `keeps_role`.
    pub(super) async fn reset_all(
        &mut self,
        session: &mut Session,
        keeps_role: bool,
    ) -> Result<()> {
        for name in std::mem::take(&mut self.stored).keys() {
            session.set_variable(format!("{VARIABLE_PREFIX}{name}"), None);
        }
        for (name, value) in self.defaults.clone() {
            if !(keeps_role && name == ROLE) {
                self.set(session, &name, Some(&value)).await?;
            }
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
    match name.parse::<f64>() {
        Ok(hours) if hours.is_finite() => {
            let (sign, minutes) =
                (if hours < 0.0 { '-' } else { '+' }, (hours.abs() * 60.0).round() as u32);
            if minutes % 60 == 0 {
                format!("{sign}{}", minutes / 60)
            } else {
                format!("GMT{sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
        }
        _ => opposite_offset(name).unwrap_or_else(|| name.to_owned()),
    }
}
