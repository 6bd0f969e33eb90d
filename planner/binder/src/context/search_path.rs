//! Gives a schema to the names that have none.

use std::borrow::Cow;

use rainstorm_catalog::{PUBLIC, full_name};
use rainstorm_core::connector::view_errors;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest, unsupported};
use rainstorm_parser::parse::names::{Place, Qualified, each_name, qualified_text};
use rainstorm_parser::syntax::{CreateView, ParsedStatement, Statement, Subscribe};
use sqlparser::ast::Ident;

use super::Session;

/// Stands in the search path for the schema with the user's name.
const USER_SCHEMA: &str = "$user";

/// The schemas of a session's search path that exist.
pub struct SearchPath<'a> {
    session: &'a Session,
    schemas: Vec<&'a str>,
}

impl<'a> SearchPath<'a> {
    pub fn of(session: &'a Session, user: Option<&str>) -> Self {
        let names = session.settings.search_path();
        let names = names.filter_map(|name| if name == USER_SCHEMA { user } else { Some(name) });
        Self { session, schemas: names.filter_map(|name| session.catalog.schema(name)).collect() }
    }

    pub(crate) fn with_schemas(session: &'a Session, schemas: Vec<&'a str>) -> Self {
        Self { session, schemas }
    }

    /// Returns the schemas in which names are looked up. Release 0.2 ignored the path, so without any
    /// that is `public`.
    pub fn schemas(&self) -> &[&'a str] {
        if self.schemas.is_empty() { &[PUBLIC] } else { &self.schemas }
    }

    /// Returns whether a name without a schema always means an object in `public`.
    pub fn is_public(&self) -> bool {
        self.schemas == [PUBLIC]
    }

    /// Returns the full name for one without a schema. It is in the first schema if no object has it.
    pub fn find(&self, name: &str) -> String {
        if name.contains('.') || self.session.temporary.relation(name).is_some() {
            return name.to_owned();
        }
        let exists = |schema: &&&str| self.session.relation(&full_name(schema, name)).is_some();
        let schemas = self.schemas();
        match schemas.iter().find(exists) {
            None if rainstorm_parser::pg_schema::find_table(name).is_some() => name.to_owned(),
            found => self.name_in(found.unwrap_or(&schemas[0]), name),
        }
    }

    /// Returns the full name for the parts of one that may have a schema.
    pub fn full_name(&self, parts: &[String]) -> String {
        match parts {
            [.., schema, name] => full_name(schema, name),
            _ => self.find(&parts.concat()),
        }
    }

    fn name_in(&self, schema: &str, name: &str) -> String {
        if schema != PUBLIC {
            self.session.catalog.inherited().use_schema(schema);
        }
        full_name(schema, name)
    }

    /// Returns the full name of a table that a query reads without naming its schema.
    fn find_read(&self, name: &Ident, place: Place) -> Option<String> {
        let found = (name.quote_style != Some('\'')).then(|| self.find(&name.value))?;
        let is_exact = || self.session.relation(&found).is_some_and(|it| it.name() == found);
        (!matches!(place, Place::Read { must_be_exact: true, .. }) || is_exact()).then_some(found)
    }

    /// Returns the full name of a new object.
    fn place(
        &self,
        name: &Ident,
        is_qualified: bool,
        is_temporary: bool,
    ) -> Result<String, SqlError> {
        let is_qualified = is_qualified || self.session.catalog.split(&name.value).0 != PUBLIC;
        match name.value.split_once('.').filter(|_| is_qualified) {
            Some(_) if is_temporary => {
                Err(unsupported(name.span, "a temporary table or view cannot be in a schema"))
            }
            Some((schema, short)) => match self.session.catalog.schema(schema) {
                Some(schema) => Ok(self.name_in(schema, short)),
                None => Err(no_schema(self.session, &Ident::with_span(name.span, schema))),
            },
            None if is_qualified || is_temporary => Ok(name.value.clone()),
            None if self.schemas.is_empty() && self.session.settings.is_postgres() => {
                let message = "no schema has been selected to create in";
                let error = SqlError::at(SqlErrorCode::UnknownSchema, name.span, message);
                Err(error.with_help("no schema of the search_path exists"))
            }
            None => Ok(self.name_in(self.schemas()[0], &name.value)),
        }
    }

    /// Reads `SUBSCRIBE errors (name)` as release 0.3 did, if a table `errors` has that column.
    fn of_table_named_errors(&self, parsed: &ParsedStatement) -> Option<ParsedStatement> {
        let written = parsed.statement.subscription()?;
        let name = view_errors::view_name(&written.relation.value)?;
        let table = self.session.table(&self.find("errors"))?;
        table.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))?;
        let ident = |name| Ident::with_span(written.relation.span, name);
        let meant =
            Subscribe { relation: ident("errors"), columns: vec![ident(name)], ..written.clone() };
        Some(ParsedStatement { statement: Statement::subscribing(meant), ..parsed.clone() })
    }

    /// Returns a statement whose names do not depend on the search path.
    ///
    /// # Errors
    /// If it creates an object in a schema that does not exist.
    pub fn apply<'s>(
        &self,
        parsed: &'s ParsedStatement,
        qualified: &Qualified,
    ) -> Result<Cow<'s, ParsedStatement>, SqlErrors> {
        if let Some(subscription) = self.of_table_named_errors(parsed) {
            return Ok(Cow::Owned(self.apply(&subscription, qualified)?.into_owned()));
        }
        let creates = !matches!(parsed.statement, Statement::Query(_) | Statement::Insert(_));
        if self.is_public() && (qualified.is_empty() || !creates) {
            return Ok(Cow::Borrowed(parsed));
        }
        let (mut parsed, mut errors) = (parsed.clone(), Vec::new());
        each_name(&mut parsed.statement, &mut |name, place| {
            let full = match place {
                Place::New { is_temporary } => {
                    let placed = self.place(name, qualified.has(name), is_temporary);
                    placed.map_err(|error| errors.push(error)).ok()
                }
                _ if qualified.has(name) => None,
                _ => self.find_read(name, place),
            };
            if let Some(full) = full.filter(|full| *full != name.value) {
                *name = Ident::with_quote_and_span('`', name.span, full);
            }
        });
        SqlErrors::check(errors)?;
        if let Some(view) = created_view(&mut parsed.statement).filter(|_| !self.is_public()) {
            let is_postgres = view.is_postgres(&self.session.settings);
            let schema_of = |name: &Ident, place| {
                let full = self.find_read(name, place).filter(|full| *full != name.value)?;
                Some(self.session.catalog.split(&full).0.to_owned())
            };
            view.query_sql = qualified_text(&view.query_sql, is_postgres, schema_of)?;
        }
        Ok(Cow::Owned(parsed))
    }
}

pub(crate) fn created_view(statement: &mut Statement) -> Option<&mut CreateView> {
    match statement {
        Statement::CreateView(view) => Some(view),
        Statement::Materialized(command) => command.definition_mut(),
        _ => None,
    }
}

/// Returns the error for a schema that does not exist.
pub fn no_schema(session: &Session, name: &Ident) -> SqlError {
    let message = format!("there is no schema '{}'", name.value);
    let error = SqlError::at(SqlErrorCode::UnknownSchema, name.span, message);
    error.with_suggestion(suggest(&name.value, session.schema_names()))
}
