//! Reads the dialect and the time zone that CREATE VIEW pins.

use rainstorm_catalog::syntax::pin::{Pin, ZONE};
use rainstorm_core::connector::DIALECT;
use rainstorm_core::semantics::Dialect;

use crate::error::{SqlError, SqlErrorCode};
use crate::settings::Settings;
use crate::syntax::{CreateView, TableOption};

/// Reads the options of CREATE VIEW.
///
/// # Errors
/// `InvalidOption`, for an unknown option or an invalid value.
pub fn pin_of_options(options: &[TableOption]) -> Result<Pin, SqlError> {
    let mut pin = Pin::default();
    for TableOption { key, value, key_span, value_span } in options {
        let invalid = |span, message| SqlError::at(SqlErrorCode::InvalidOption, span, message);
        let takes =
            |what| invalid(*value_span, format!("option '{key}' takes {what}, not '{value}'"));
        if key == DIALECT {
            pin.dialect =
                Some(Dialect::named(value).ok_or_else(|| takes("default, flink or postgres"))?);
        } else if key == ZONE {
            pin.zone = Some(value.parse().map_err(|_| takes("a time zone"))?);
        } else {
            let message = format!("a view has no option '{key}', only {DIALECT} and {ZONE}");
            return Err(invalid(*key_span, message));
        }
    }
    Ok(pin)
}

impl CreateView {
    /// Returns whether its query is in PostgreSQL's dialect, in a session with these settings.
    pub fn is_postgres(&self, settings: &Settings) -> bool {
        Pin::of_query(&self.query).unwrap_or_default().within(settings.semantics()).dialect
            == Dialect::Postgres
    }
}
