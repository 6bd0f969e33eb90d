//! The extended query protocol: prepared statements and their portals.
//!
//! A statement sees the catalog as it is when it runs.

use std::collections::HashMap;
use std::sync::Arc;

use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
    TARGET_TYPE_BYTE_STATEMENT as STATEMENT,
};
use rainstorm_planner::prepared::{StatementText, Value};
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::rows::Columns;
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;

use super::client::{Client, Following, Prepared, Started};
use super::command::Command;
use super::cursor::Layout;
use super::value::{Type, decode, is_binary};
use super::wire::violation;

/// The most portals of a session. Each may hold a running query.
const PORTALS_MAX: usize = 16;

/// The portals of a connection. The unnamed one has an empty name.
#[derive(Default)]
pub(super) struct Extended {
    portals: HashMap<String, Portal>,
}

/// A statement with the values of its parameters.
struct Portal {
    statement: Arc<Prepared>,
    values: Vec<Value>,
    /// The format codes of the result's columns.
    formats: Vec<i16>,
    started: Option<Started>,
}

impl Extended {
    pub(super) async fn parse(parse: Parse, client: &mut Client) -> Result<()> {
        let name = parse.name.unwrap_or_default();
        if name.is_empty() {
            client.statements.remove("");
        }
        client.check_name_is_free(&name)?;
        let mut commands = Command::parse_all(&parse.query)?;
        if commands.len() > 1 {
            let message = "a prepared statement cannot contain several statements";
            return Err(StatementError::new(sql_state::SYNTAX_ERROR, message));
        }
        let command = commands.pop().unwrap_or(Command::Empty);
        let declared =
            parse.type_oids.iter().map(|oid| Type::of_oid(*oid)).collect::<Result<_>>()?;
        let parameters = client.parameter_types(&command, declared).await?;
        client.add_statement(name, command, parameters, parse.query.len())?;
        client.out.send(&ParseComplete::new())
    }

    pub(super) fn bind(&mut self, bind: Bind, client: &mut Client) -> Result<()> {
        let statement = client.statement(&bind.statement_name.unwrap_or_default())?;
        let (given, wanted) = (bind.parameters.len(), statement.parameters.len());
        if given != wanted {
            return Err(violation(format!("the statement has {wanted} parameters, not {given}")));
        }
        let mut values = Vec::with_capacity(given);
        for (index, (bytes, of)) in bind.parameters.iter().zip(&statement.parameters).enumerate() {
            let is_binary = is_binary(&bind.parameter_format_codes, index, given)?;
            values.push(decode(*of, bytes.as_deref(), is_binary).ok_or_else(|| {
                let message = format!("parameter ${} is not a valid {of}", index + 1);
                let state =
                    if is_binary { sql_state::INVALID_BINARY } else { sql_state::INVALID_TEXT };
                StatementError::new(state, message)
            })?);
        }
        let name = bind.portal_name.unwrap_or_default();
        self.portals.remove(&name);
        if self.portals.len() >= PORTALS_MAX {
            let message = format!("a session can have at most {PORTALS_MAX} open portals");
            return Err(StatementError::new(sql_state::LIMIT_EXCEEDED, message));
        }
        let formats = bind.result_column_format_codes;
        self.portals.insert(name, Portal { statement, values, formats, started: None });
        client.out.send(&BindComplete::new())
    }

    pub(super) async fn describe(
        &mut self,
        describe: Describe,
        following: Following<'_>,
        client: &mut Client,
    ) -> Result<()> {
        let name = describe.name.unwrap_or_default();
        if describe.target_type == STATEMENT {
            let statement = client.statement(&name)?;
            let columns = columns_for_any_values(&statement, client).await?;
            let oids = statement.parameters.iter().map(|parameter| parameter.oid());
            client.out.send(&ParameterDescription::new(oids.collect()))?;
            statement.remember(columns.as_ref());
            return send_columns(columns.as_ref(), &[], client);
        }
        let Some(portal) = self.portals.get_mut(&name) else {
            // A cursor is a portal too.
            let columns = client.cursor_columns(&name)?;
            return send_columns(Some(&columns), &[], client);
        };
        let Portal { statement, values, formats, started } = portal;
        // A query changes nothing, so it can start now instead of being planned twice.
        if started.is_none() && matches!(&statement.command, Command::Sql(sql) if sql.is_query()) {
            *started = Some(client.start(&statement.command, values, following).await?);
        }
        let columns = match (started, &statement.command) {
            (Some(started), _) => client.columns_of(started)?,
            (None, Command::Sql(sql)) if Session::is_write_without_result(sql) => None,
            (None, command) => client.describe(command, values).await?,
        };
        statement.remember(columns.as_ref());
        send_columns(columns.as_ref(), formats, client)
    }

    pub(super) async fn execute(
        &mut self,
        execute: Execute,
        following: Following<'_>,
        client: &mut Client,
    ) -> Result<()> {
        let name = execute.name.unwrap_or_default();
        // The portal is dropped if its statement fails or is cancelled.
        let mut portal = self.portals.remove(&name).ok_or_else(|| {
            let message = format!("portal \"{name}\" does not exist");
            StatementError::new(sql_state::INVALID_CURSOR_NAME, message)
        })?;
        client.check_not_aborted(&portal.statement.command)?;
        let mut started = match portal.started.take() {
            Some(started) => started,
            None => client.start(&portal.statement.command, &portal.values, following).await?,
        };
        portal.statement.check(client.columns_of(&started)?.as_ref())?;
        let limit = u64::try_from(execute.max_rows).ok().filter(|rows| *rows > 0);
        client.finish(&mut started, &portal.formats, limit).await?;
        // A driver that reads a number of rows at a time may ask again after the last one.
        if limit.is_some() && matches!(started, Started::Rows(_) | Started::Fetch(..)) {
            self.portals.insert(name, Portal { started: Some(started), ..portal });
        }
        Ok(())
    }

    pub(super) fn close(&mut self, close: Close, client: &mut Client) -> Result<()> {
        let name = close.name.unwrap_or_default();
        if close.target_type == STATEMENT {
            client.statements.remove(&name);
        } else {
            self.portals.remove(&name);
        }
        client.out.send(&CloseComplete::new())
    }

    /// Closes the portals, unless a transaction keeps them open.
    pub(super) fn end_cycle(&mut self, client: &Client) {
        if !client.is_in_transaction() {
            self.portals.clear();
        }
    }
}

/// Returns the columns of a statement whose values are not known yet.
///
/// NULL is tried last: with it, the planner may remove an unbounded input, and some functions are
/// refused.
async fn columns_for_any_values(
    statement: &Prepared,
    client: &mut Client,
) -> Result<Option<Columns>> {
    let Prepared { command, parameters, .. } = statement;
    let values = |value_of: fn(Type) -> Value| {
        let mut values: Vec<_> = parameters.iter().copied().map(value_of).collect();
        for number in command.sql().into_iter().flat_map(StatementText::row_counts) {
            if let Some(Value::Scalar(_, count)) = values.get_mut(number - 1) {
                *count = Some("1".to_owned());
            }
        }
        values
    };
    match client.describe(command, &values(Type::sample)).await {
        Err(_) if !parameters.is_empty() => client.describe(command, &values(Type::null)).await,
        described => described,
    }
}

fn send_columns(columns: Option<&Columns>, formats: &[i16], client: &mut Client) -> Result<()> {
    match columns {
        Some(columns) => Layout::new(columns, formats)?.describe(columns, &mut client.out),
        None => client.out.send(&NoData::new()),
    }
}
