//! Plans SET and RESET.

use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::settings::{DIALECT, InvalidSetting, ROLE_SETTING, SetOutcome, TimelineUse};
use rainstorm_parser::syntax::Statement;
use rainstorm_parser::transaction;
use sqlparser::ast::Ident;

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    /// A job has one value for each setting, so a change starts a new job.
    pub(super) fn set(&mut self, statement: &Statement) -> Result<(), SqlErrors> {
        let refused = |key: &Ident, error: InvalidSetting| SqlError::from(error).or_at(key.span);
        let mut settings = self.session.settings.clone();
        let step = match statement {
            Statement::Set { key, .. } if key.value == transaction::SETTING => {
                let message = "only BEGIN opens a transaction";
                return Err(SqlError::at(SqlErrorCode::InvalidSetting, key.span, message).into());
            }
            Statement::Set { key, value } => {
                match settings.set(&key.value, value).map_err(|error| refused(key, error))? {
                    SetOutcome::Holds(message) => Step::Done { message },
                    SetOutcome::MakesNoDifference(message) => Step::Warning { message },
                }
            }
            Statement::Reset(Some(key)) => {
                settings.reset(&key.value).map_err(|error| refused(key, error))?;
                Step::Done { message: format!("{} reset", key.value) }
            }
            _ => {
                settings.reset_all();
                Step::Done { message: "all settings reset".to_owned() }
            }
        };
        if matches!(statement, Statement::Set { key, .. } if key.value.eq_ignore_ascii_case(ROLE_SETTING))
        {
            self.current_user(&settings)?;
        }
        if !settings.list().eq(self.session.settings.list()) {
            self.flush()?;
        }
        if settings.reads() != self.session.settings.reads() {
            self.push(Step::Reading(settings.reads()));
        }
        // The next request of a session gets its dialect again, but a script continues without it.
        if matches!(statement, Statement::Reset(None))
            && settings.timeline() != TimelineUse::Writes
            && settings.get(DIALECT).ok() != self.session.settings.get(DIALECT).ok()
        {
            self.push(Step::Warning {
                message: "after RESET, the script continues in the dialect 'default'".to_owned(),
            });
        }
        self.session.settings = settings;
        self.push(step);
        Ok(())
    }
}
