//! Plans PREPARE, EXECUTE and DEALLOCATE.
//!
//! A session keeps only the text of PREPARE. EXECUTE binds its arguments in that text, and plans the
//! result with the definitions, settings and rights of that moment.

use arrow::datatypes::Field;
use rainstorm_optimizer::query;
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::parse;
use rainstorm_parser::parse::names::Qualified;
use rainstorm_parser::prepared::{Execute, NamedCommand, Prepare, StatementText, Value, ValueType};
use rainstorm_parser::syntax::{CatalogCommand, Statement};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;

/// The most prepared statements of a session. Its client keeps a copy of them all.
const STATEMENTS_MAX: usize = 1000;

/// Returns whether a statement is PREPARE, EXECUTE or DEALLOCATE.
pub(super) fn is_named(statement: &Statement) -> bool {
    matches!(statement, Statement::Catalog(command) if matches!(**command, CatalogCommand::Named(_)))
}

impl ScriptPlanner<'_> {
    pub(super) fn named_command(&mut self, sql: &str, span: Span) -> Result<(), SqlErrors> {
        let planned = parse_command(sql).and_then(|command| match command {
            NamedCommand::Prepare(prepare) => self.prepare(prepare, sql),
            NamedCommand::Execute(execute) => self.execute(&execute),
            NamedCommand::Deallocate(name) => self.deallocate(name),
        });
        // The positions refer to other texts than the script.
        let moved = |error: SqlError| SqlError { line: 0, column: 0, ..error }.or_at(span);
        planned.map_err(|errors| SqlErrors(errors.0.into_iter().map(moved).collect()))
    }

    fn prepare(&mut self, prepare: Prepare, sql: &str) -> Result<(), SqlErrors> {
        let known = &self.session.settings.prepared;
        if known.contains_key(&prepare.name) {
            let message = format!("prepared statement \"{}\" already exists", prepare.name);
            return Err(SqlError::at(SqlErrorCode::Exists, Span::empty(), message).into());
        }
        if known.len() >= STATEMENTS_MAX {
            let message =
                format!("a session can have at most {STATEMENTS_MAX} prepared statements");
            return Err(invalid(message).with_help("remove some with DEALLOCATE").into());
        }
        self.check_names(&prepare)?;
        self.session.settings.prepared.insert(prepare.name, sql.to_owned());
        self.push(Step::Done { message: "PREPARE".to_owned() });
        Ok(())
    }

    /// Reports the errors of a statement that depend neither on its arguments nor on privileges.
    fn check_names(&self, prepare: &Prepare) -> Result<(), SqlErrors> {
        use SqlErrorCode::{Parse, UnknownColumn, UnknownTable};
        let bound = prepare.statement.bind(&self.parameters(prepare)?);
        let mut trial = ScriptPlanner::new(self.planner, self.session.clone(), self.base_directory);
        trial.user.clone_from(&self.user);
        trial.user_schema.clone_from(&self.user_schema);
        let planned = bound.and_then(|bound| trial.plan_text(&bound.text));
        let mut errors = planned.err().map_or_default(|errors| errors.0);
        errors.retain(|error| matches!(error.code, Parse | UnknownColumn | UnknownTable));
        SqlErrors::check(errors)
    }

    fn execute(&mut self, execute: &Execute) -> Result<(), SqlErrors> {
        let name = &execute.name;
        let sql = self.session.settings.prepared.get(name).ok_or_else(|| unknown(name))?;
        let NamedCommand::Prepare(prepare) = parse_command(sql)? else {
            return Err(unknown(name).into());
        };
        let parameters = self.parameters(&prepare)?;
        execute.check_count(parameters.len())?;
        let values = parameters.iter().zip(&execute.arguments);
        let values = values.map(|(parameter, argument)| self.value_of(argument, parameter));
        let bound = prepare.statement.bind(&values.collect::<Result<Vec<_>, _>>()?)?;
        let explain = execute.explain.as_deref().unwrap_or_default();
        self.plan_text(&format!("{explain} {}", bound.text))
    }

    fn deallocate(&mut self, name: Option<String>) -> Result<(), SqlErrors> {
        let known = &mut self.session.settings.prepared;
        match name {
            Some(name) => drop(known.remove(&name).ok_or_else(|| unknown(&name))?),
            None => known.clear(),
        }
        self.push(Step::Done { message: "DEALLOCATE".to_owned() });
        Ok(())
    }

    fn plan_text(&mut self, sql: &str) -> Result<(), SqlErrors> {
        let is_postgres = self.context().is_postgres();
        for (parsed, qualified) in
            parse::parse_annotated(sql, is_postgres, false, Qualified::among)?
        {
            self.with_full_names(&parsed, &qualified, Self::authorized_statement)?;
        }
        Ok(())
    }

    /// Returns a NULL of the declared or inferred type of each parameter.
    fn parameters(&self, prepare: &Prepare) -> Result<Vec<Value>, SqlErrors> {
        let mut parameters = Vec::new();
        for name in &prepare.types {
            let null = query::evaluate_sql(self.context(), &format!("CAST(NULL AS {name})"))?;
            parameters.push(Value::null_of(null.data_type()).ok_or_else(|| {
                unsupported(Span::empty(), format!("a parameter of type {name} is not supported"))
            })?);
        }
        let count = prepare.statement.parameter_count();
        if parameters.len() < count {
            let inferred = self.parameter_fields(prepare.statement.text());
            let types = (parameters.len() + 1..=count).map(|number| {
                let known = inferred.get(&number).map(Field::data_type).and_then(Value::null_of);
                known.unwrap_or(Value::Scalar(ValueType::Unknown, None))
            });
            parameters.extend(types);
        }
        Ok(parameters)
    }

    /// Evaluates an argument. If nothing determines the type of its parameter, it keeps its own.
    fn value_of(&self, argument: &str, parameter: &Value) -> Result<Value, SqlErrors> {
        let result = query::evaluate_sql(self.context(), &parameter.conversion_of(argument))?;
        let mismatch = || {
            let message = format!("{argument} does not have the type of its parameter");
            SqlError::at(SqlErrorCode::Type, Span::empty(), message)
        };
        let typed = match parameter {
            Value::Scalar(ValueType::Unknown, _) => Value::null_of(result.data_type()),
            known => Some(known.clone()),
        };
        Ok(typed.and_then(|typed| typed.with_first_of(&result).ok()).ok_or_else(mismatch)?)
    }
}

fn parse_command(sql: &str) -> Result<NamedCommand, SqlErrors> {
    let statement = StatementText::split(sql)?.pop();
    let command = statement.as_ref().map(NamedCommand::parse).transpose()?.flatten();
    Ok(command.ok_or_else(|| invalid("expected PREPARE, EXECUTE or DEALLOCATE".to_owned()))?)
}

fn unknown(name: &str) -> SqlError {
    invalid(format!("prepared statement \"{name}\" does not exist"))
}

fn invalid(message: String) -> SqlError {
    SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message)
}
