//! Plans the statements about external catalogs.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_binder::infer;
use rainstorm_binder::resolve::resolve_result;
use rainstorm_binder::table_options::{absolute_url, check_unmasked};
use rainstorm_catalog::{Column, ExternalCatalog, Namespace, TableDefinition};
use rainstorm_core::connector::{OptionSubject, connectors, named};
use rainstorm_optimizer::query;
use rainstorm_optimizer::query::BoundInsert;
use rainstorm_optimizer::steps::{PipelineStep, Step};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::syntax::{CreateMode, CreateTable, ExternalCommand, Insert, TableOption};
use rainstorm_parser::types::{identifier_sql, text_sql};
use sqlparser::ast::{Ident, Query};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use super::materialized::has_dependent;
use crate::define::{self, Dependency};
use crate::show::text_rows;

impl ScriptPlanner<'_> {
    pub(super) fn external_command(
        &mut self,
        name: &Ident,
        command: &ExternalCommand,
    ) -> Result<(), SqlErrors> {
        let done =
            |outcome: &str| Step::Done { message: format!("catalog {} {outcome}", name.value) };
        let step = match (self.session.external_catalog(&name.value), command) {
            (Some(_), ExternalCommand::Create { if_not_exists: true, .. }) => {
                done("already exists")
            }
            (_, ExternalCommand::Create { options, .. }) => {
                self.create_catalog(name, options).map(|()| done("created"))?
            }
            (None, ExternalCommand::Drop { if_exists: true, .. }) => done("does not exist"),
            (None, _) => {
                let message = format!("there is no catalog '{}'", name.value);
                return Err(SqlError::at(SqlErrorCode::UnknownSchema, name.span, message).into());
            }
            (Some(catalog), ExternalCommand::Set(options)) => {
                self.alter_catalog(catalog, options, name.span).map(|()| done("altered"))?
            }
            (Some(catalog), ExternalCommand::Drop { cascades, .. }) => {
                self.drop_catalog(&catalog, *cascades, name.span).map(|()| done("dropped"))?
            }
            (Some(catalog), ExternalCommand::ShowCreate) => {
                Step::Rows(text_rows(["sql"], [[sql_of(catalog)]]))
            }
            (Some(catalog), ExternalCommand::List(database)) => {
                let names = infer::list_catalog(&catalog, database.as_deref());
                let mut names = names.map_err(|error| error.or_at(name.span))?;
                let prefix = format!("{}.{}.", catalog.name, database.as_deref().unwrap_or(""));
                names.extend(self.steps.iter().filter_map(|timed| {
                    let Step::Pipeline(PipelineStep::CreateExternal { table, .. }) = &timed.step
                    else {
                        return None;
                    };
                    table.name.strip_prefix(&prefix).map(str::to_owned)
                }));
                names.sort_unstable();
                names.dedup();
                let table = |name| [name, "table".to_owned(), catalog.connector.clone()];
                Step::Rows(match database {
                    Some(_) => {
                        text_rows(["name", "kind", "connector"], names.into_iter().map(table))
                    }
                    None => text_rows(["database name"], names.into_iter().map(|name| [name])),
                })
            }
            (Some(_), ExternalCommand::CreateDatabase(database)) => Step::Done {
                message: format!(
                    "database {}.{database} is created with its first table",
                    name.value
                ),
            },
            (Some(_), ExternalCommand::CreateTable { table, order, query }) => {
                return self.create_external(table, order, query.as_deref());
            }
        };
        self.push(step);
        Ok(())
    }

    /// As with tables, a script's own catalog hides a shared one.
    fn create_catalog(&mut self, name: &Ident, options: &[TableOption]) -> Result<(), SqlErrors> {
        let holder = Ident::with_span(name.span, ExternalCatalog::holder_name(&name.value));
        if define::is_own(&self.session, &holder.value)
            || self.session.external_catalog(&name.value).is_none()
        {
            self.check_new_schema(name)?;
        }
        define::relation_exists(&self.session, &holder, CreateMode::default(), "catalog")?;
        let catalog = ExternalCatalog {
            name: name.value.clone(),
            connector: String::new(),
            options: BTreeMap::new(),
            known: BTreeMap::new(),
        };
        self.put_catalog(catalog, options, name.span)
    }

    fn alter_catalog(
        &mut self,
        catalog: ExternalCatalog,
        options: &[TableOption],
        span: Span,
    ) -> Result<(), SqlErrors> {
        self.own_holder(&catalog, span)?;
        let connector = named(&catalog.connector);
        self.put_catalog(catalog, options, span)?;
        let is_fixed =
            |option: &&TableOption| !connector.is_some_and(|it| it.is_for_connection(&option.key));
        if let Some(TableOption { key, key_span, .. }) = options.iter().find(is_fixed) {
            let message =
                format!("ALTER CATALOG changes the address and the login, but not '{key}'");
            let error = SqlError::at(SqlErrorCode::InvalidOption, *key_span, message);
            return Err(error.with_help("drop the catalog, and create it again").into());
        }
        Ok(())
    }

    /// Validates a catalog with further options, and stores it.
    fn put_catalog(
        &mut self,
        mut catalog: ExternalCatalog,
        options: &[TableOption],
        span: Span,
    ) -> Result<(), SqlErrors> {
        check_unmasked(options)?;
        let invalid = |key: &str, message: String| {
            let option = options.iter().find(|option| option.key == key);
            SqlError::at(
                SqlErrorCode::InvalidOption,
                option.map_or(span, |it| it.key_span),
                message,
            )
        };
        catalog.options.extend(options.iter().map(|it| (it.key.clone(), it.value.clone())));
        catalog.connector =
            catalog.options.remove(ExternalCatalog::TYPE).unwrap_or(catalog.connector);
        let Some((connector, kind)) =
            named(&catalog.connector).and_then(|it| Some((it, it.catalog()?)))
        else {
            let types = connectors().into_iter().filter(|it| it.catalog().is_some());
            let types: Vec<_> = types.map(|it| text_sql(it.name())).collect();
            let message =
                format!("a catalog without 'type' = {} is not supported", types.join(" or "));
            return Err(SqlError {
                code: SqlErrorCode::Unsupported,
                ..invalid(ExternalCatalog::TYPE, message)
            }
            .into());
        };
        let directory = connector.option_roles().directory_option(&catalog.options);
        if let Some(path) = directory.and_then(|key| catalog.options.get_mut(key)) {
            *path = absolute_url(path, self.base_directory);
        }
        kind.check(&catalog.options).map_err(|error| {
            let key = match &error.subject {
                OptionSubject::UnknownKey(key) | OptionSubject::Value(key) => key,
                _ => "",
            };
            invalid(key, error.message).with_suggestion(error.suggestion.as_deref())
        })?;
        self.session.catalog.put_relation(catalog.holder());
        Ok(())
    }

    /// Returns the name of the table that holds a catalog, unless the script has only inherited it.
    fn own_holder(&self, catalog: &ExternalCatalog, span: Span) -> Result<String, SqlError> {
        let holder = ExternalCatalog::holder_name(&catalog.name);
        if self.session.catalog.exact_table(&holder).is_some() {
            return Ok(holder);
        }
        let message = format!("catalog '{}' belongs to the cluster", catalog.name);
        let help = "a script changes only its own definitions: use `rainstorm sql`";
        Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message).with_help(help))
    }

    fn drop_catalog(
        &mut self,
        catalog: &ExternalCatalog,
        cascades: bool,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let holder = self.own_holder(catalog, span)?;
        let dependents =
            self.definer(true).dependents(&self.session, Dependency::Relation(&holder));
        if let Some(dependent) = dependents.first().filter(|_| !cascades) {
            return Err(has_dependent(&catalog.name, dependent, span).into());
        }
        for dependent in &dependents {
            self.drop_cascading(dependent);
        }
        self.session.catalog.remove_exact_relation(&holder);
        Ok(())
    }

    /// Plans CREATE TABLE in an external catalog. The session gets no definition.
    fn create_external(
        &mut self,
        create: &CreateTable,
        order: &[Ident],
        query: Option<&Query>,
    ) -> Result<(), SqlErrors> {
        let create = self.in_external_catalog(create, query.is_some())?;
        self.flush()?;
        let Some(query) = query else {
            let table = self.definer(true).define_table(self.context(), &create)?;
            return self.push_external(Arc::new(table), &create);
        };
        let (source, labels) = resolve_result(self.context(), query)?;
        let schema = query::labelled(&*query::query_schema(self.context(), &source)?, &labels);
        let mut session = self.session.clone();
        let new =
            self.definer(true).create_table_as(&mut session, &create, order, &schema, None)?;
        let insert = Insert {
            table: create.name.clone(),
            options: Vec::new(),
            columns: new.columns,
            partition: Vec::new(),
            overwrite: false,
            source: Box::new(source),
        };
        let bound = BoundInsert::bind_into(self.context(), &insert, &new.table)?;
        self.push_external(new.table, &create)?;
        self.insert(vec![bound])?;
        self.flush()
    }

    /// Returns a CREATE TABLE with the options that its name implies.
    fn in_external_catalog(
        &self,
        create: &CreateTable,
        has_query: bool,
    ) -> Result<CreateTable, SqlError> {
        let (mode, span) = (create.mode, create.name.span);
        let found = self.session.external_table(&create.name.value);
        let (_, table) = found.ok_or_else(|| not_external("this name", span))?;
        let clauses = [
            (mode.temporary, "TEMPORARY"),
            (mode.or_replace, "OR REPLACE"),
            (mode.if_not_exists && has_query, "IF NOT EXISTS with AS"),
            (create.like.is_some(), "LIKE"),
            (create.watermark.is_some(), "WATERMARK"),
        ];
        if let Some((_, clause)) = clauses.into_iter().find(|(is_used, _)| *is_used) {
            return Err(not_external(clause, span));
        }
        let mut create = create.clone();
        for (key, value) in
            table.options.into_iter().chain([("connector".to_owned(), table.connector)])
        {
            if let Some(other) = create.options.iter().find(|it| it.key == key && it.value != value)
            {
                return Err(not_external(&format!("another '{key}'"), other.key_span));
            }
            create.options.push(TableOption { key, value, key_span: span, value_span: span });
        }
        Ok(create)
    }

    fn push_external(
        &mut self,
        table: Arc<TableDefinition>,
        create: &CreateTable,
    ) -> Result<(), SqlErrors> {
        if table.columns.iter().any(Column::is_computed) || !table.constraints.defaults.is_empty() {
            return Err(not_external("a computed column or a DEFAULT", create.name.span).into());
        }
        if table.comment.is_some() || table.columns.iter().any(|column| column.comment.is_some()) {
            let message = "comments are not stored in an external catalog".to_owned();
            self.push(Step::Warning { message });
        }
        infer::note_written(&table);
        let if_not_exists = create.mode.if_not_exists;
        self.push(Step::Pipeline(PipelineStep::CreateExternal { table, if_not_exists }));
        Ok(())
    }

    /// Refuses a new table or view whose name would hide a table of an external catalog.
    pub(super) fn check_external_names(&self, before: &Session) -> Result<(), SqlError> {
        for (now, before) in self.session.layers().zip(before.layers()).take(2) {
            for (namespace, name, _) in now.changes_since(before) {
                if namespace == Namespace::Relation
                    && now.exact_relation(&name).is_some()
                    && let Some((catalog, _)) = self.session.external_table(&name)
                {
                    let message =
                        format!("'{name}' would seem to be in catalog '{}'", catalog.name);
                    return Err(SqlError::at(
                        SqlErrorCode::InvalidStatement,
                        Span::empty(),
                        message,
                    ));
                }
            }
        }
        Ok(())
    }
}

fn not_external(clause: &str, span: Span) -> SqlError {
    unsupported(span, format!("{clause} is not supported for a table of an external catalog"))
        .with_help("define a table with 'connector', 'catalog-name' and 'catalog-database'")
}

/// Returns the statement that creates a catalog, without its secrets.
fn sql_of(ExternalCatalog { name, connector, options, .. }: ExternalCatalog) -> String {
    let options = [(ExternalCatalog::TYPE.to_owned(), connector)].into_iter().chain(options);
    let options: Vec<_> = options
        .map(|(key, value)| format!("  {} = {}", text_sql(&key), text_sql(&value)))
        .collect();
    let sql =
        format!("CREATE CATALOG {} WITH (\n{}\n)", identifier_sql(&name), options.join(",\n"));
    Passwords::find(&sql).masked()
}
