//! Adds prepared statements to a session, for a Parse message and for PREPARE.

use std::sync::{Arc, Mutex};

use rainstorm_planner::prepared::StatementText;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::sql_state;

use super::{Client, Prepared};
use crate::command::Command;
use crate::value::Type;

/// The most prepared statements of a session, and the most memory that they take.
const STATEMENTS_MAX: usize = 10_000;
pub(super) const STATEMENT_BYTES_MAX: usize = 64 << 20;

impl Client {
    pub(crate) fn check_name_is_free(&self, name: &str) -> Result<()> {
        if self.statements.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(StatementError::new(sql_state::DUPLICATE_STATEMENT, message));
        }
        Ok(())
    }

    /// Keeps a statement. `text_bytes` is the size of any text that it holds besides its SQL.
    pub(crate) fn add_statement(
        &mut self,
        name: String,
        command: Command,
        parameters: Vec<Type>,
        text_bytes: usize,
    ) -> Result<()> {
        let bytes = name.len() + text_bytes + size_of_val(&parameters[..]);
        let bytes = bytes + command.sql().map_or(0, StatementText::memory_bytes);
        let room = Arc::clone(&self.room).try_acquire_many_owned(bytes as u32).ok();
        if !name.is_empty() && (room.is_none() || self.statements.len() >= STATEMENTS_MAX) {
            let message = "this session has too many prepared statements";
            return Err(StatementError::new(sql_state::LIMIT_EXCEEDED, message)
                .with_hint("close some, or run DEALLOCATE ALL"));
        }
        let statement = Prepared { command, parameters, _room: room, described: Mutex::default() };
        self.statements.insert(name, Arc::new(statement));
        Ok(())
    }

    /// Completes the declared types of a command's parameters with inferred ones.
    pub(crate) async fn parameter_types(
        &mut self,
        command: &Command,
        mut types: Vec<Type>,
    ) -> Result<Vec<Type>> {
        let Some(sql) = command.sql() else { return Ok(types) };
        types.resize(types.len().max(sql.parameter_count()), Type::UNKNOWN);
        let inferred: Vec<_> = if types.contains(&Type::UNKNOWN) {
            let fields = self.session.parameter_types(sql).await?;
            fields.into_iter().map(|(number, field)| (number, Type::of_field(&field))).collect()
        } else {
            Vec::new()
        };
        for (number, inferred) in inferred {
            let declared = number.checked_sub(1).and_then(|index| types.get_mut(index));
            if let Some(declared) = declared.filter(|declared| **declared == Type::UNKNOWN) {
                *declared = inferred;
            }
        }
        Ok(types)
    }
}
