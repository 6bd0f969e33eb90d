//! Runs PREPARE, EXECUTE and DEALLOCATE on the statements that the extended protocol has too.

use bytes::BytesMut;
use rainstorm_planner::error::SqlErrors;
use rainstorm_planner::prepared::{Execute, NamedCommand, Prepare, StatementText, Value};
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::rows::Columns;
use rainstorm_sql_service::sql_state;

use super::{Client, Following, Prepared, Started};
use crate::command::Command;
use crate::value::{Encoder, Style, Type, decode};

impl Client {
    pub(super) async fn start_named(
        &mut self,
        command: &NamedCommand,
        values: &[Value],
        following: Following<'_>,
    ) -> Result<Started> {
        let tag = match command {
            NamedCommand::Prepare(prepare) => self.prepare(prepare).await.map(|()| "PREPARE")?,
            NamedCommand::Execute(execute) => {
                let (command, values) = self.executed(execute, values).await?;
                return Box::pin(self.start(&command, &values, following))
                    .await
                    .map_err(without_position);
            }
            NamedCommand::Deallocate(None) => {
                self.statements.retain(|name, _| name.is_empty());
                "DEALLOCATE ALL"
            }
            NamedCommand::Deallocate(Some(name)) => {
                self.statement(name)?;
                self.statements.remove(name);
                "DEALLOCATE"
            }
        };
        Ok(Started::Done(tag.to_owned()))
    }

    /// Returns the columns that EXECUTE would return.
    pub(super) async fn describe_execute(
        &mut self,
        execute: &Execute,
        values: &[Value],
    ) -> Result<Option<Columns>> {
        let (command, values) = self.executed(execute, values).await?;
        Box::pin(self.describe(&command, &values)).await.map_err(without_position)
    }

    async fn prepare(&mut self, Prepare { name, types, statement }: &Prepare) -> Result<()> {
        self.check_name_is_free(name)?;
        let mut declared = Vec::new();
        if !types.is_empty() {
            let nulls = select(types.iter().map(|name| format!("CAST(NULL AS {name})")))?;
            let columns = self.session.describe(&nulls, &[]).await.map_err(without_position)?;
            let fields = columns.iter().flat_map(|columns| columns.schema.fields());
            declared.extend(fields.map(|field| Type::of_field(field)));
        }
        let command = Command::Sql(statement.clone());
        let parameters = self.parameter_types(&command, declared).await?;
        let nulls: Vec<_> = parameters.iter().copied().map(Type::null).collect();
        // Other errors may depend on the arguments, or on the privileges at the time of EXECUTE.
        let lasting =
            [sql_state::SYNTAX_ERROR, sql_state::UNDEFINED_COLUMN, sql_state::UNDEFINED_TABLE];
        match Box::pin(self.describe(&command, &nulls)).await {
            Err(error) if lasting.contains(&error.state.as_str()) => Err(error),
            _ => self.add_statement(name.clone(), command, parameters, 0),
        }
    }

    /// Returns the command that EXECUTE runs, with the values of its parameters.
    async fn executed(
        &mut self,
        execute: &Execute,
        values: &[Value],
    ) -> Result<(Command, Vec<Value>)> {
        let prepared = self.statement(&execute.name)?;
        let Prepared { command: Command::Sql(sql), parameters, .. } = &*prepared else {
            return Err(StatementError::unsupported("EXECUTE of this kind of statement"));
        };
        execute.check_count(parameters.len()).map_err(SqlErrors::from)?;
        let arguments = self.evaluate(&execute.arguments, parameters, values).await;
        let sql = match &execute.explain {
            Some(explain) => only_statement(&format!("{explain} {}", sql.text()))?,
            None => sql.clone(),
        };
        Ok((Command::Sql(sql), arguments.map_err(without_position)?))
    }

    /// Evaluates each argument once, and reads its text as if a driver had sent it.
    async fn evaluate(
        &mut self,
        arguments: &[String],
        parameters: &[Type],
        values: &[Value],
    ) -> Result<Vec<Value>> {
        if arguments.is_empty() {
            return Ok(Vec::new());
        }
        let converted =
            arguments.iter().zip(parameters).map(|(sql, of)| of.null().conversion_of(sql));
        let execution = self.session.execute(&select(converted)?, values).await?;
        let mut cursor = self.rows_of(execution).await?;
        let row = cursor.next_rows(1, &mut self.out).await?;
        let has_more = cursor.next_rows(1, &mut self.out).await?.is_some();
        let row = row.filter(|_| !has_more).ok_or_else(|| {
            StatementError::unsupported("a set-returning function in an argument of EXECUTE")
        })?;
        let value = |(index, of): (usize, &Type)| {
            let own = Type::of_field(cursor.columns.schema.field(index));
            let encoder = Encoder::new(
                row.column(index),
                own,
                false,
                Style { zone: cursor.columns.zone, has_iso_intervals: false },
            )?;
            let mut text = BytesMut::new();
            let is_value = encoder.write(0, &mut text);
            decode(*of, is_value.then_some(&text[..]), false).ok_or_else(|| {
                let message = format!("parameter ${} is not a valid {of}", index + 1);
                StatementError::new(sql_state::INVALID_TEXT, message)
            })
        };
        parameters.iter().enumerate().map(value).collect()
    }
}

fn select(expressions: impl Iterator<Item = String>) -> Result<StatementText> {
    let items = expressions.zip(1..).map(|(sql, number)| format!("{sql} AS parameter_{number}"));
    only_statement(&format!("SELECT {}", items.collect::<Vec<_>>().join(", ")))
}

fn only_statement(sql: &str) -> Result<StatementText> {
    let [statement] = <[_; 1]>::try_from(StatementText::split(sql)?).map_err(|_| {
        StatementError::new(sql_state::SYNTAX_ERROR, "expected exactly one statement")
    })?;
    Ok(statement)
}

/// Removes a position that refers to another text than the one that the client has just sent.
fn without_position(error: StatementError) -> StatementError {
    StatementError { position: None, ..error }
}
