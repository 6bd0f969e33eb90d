//! Plans the statements about schemas, and those that rename or move a table or view.

use rainstorm_binder::context::no_schema;
use rainstorm_catalog::{Namespace, PUBLIC, Relation, SYSTEM_SCHEMAS};
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::settings::SEARCH_PATH;
use rainstorm_parser::syntax::{CatalogCommand, Destination, Statement, TableName};
use rainstorm_parser::users::User;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define::{self, Renaming};

fn invalid(name: &Ident, message: String) -> SqlError {
    SqlError::at(SqlErrorCode::InvalidStatement, name.span, message)
}

impl ScriptPlanner<'_> {
    pub(super) fn catalog_command(
        &mut self,
        command: &CatalogCommand,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let message = match command {
            CatalogCommand::CreateSchema { name, if_not_exists, owner } => {
                self.create_schema(name, *if_not_exists, owner.as_ref())?
            }
            CatalogCommand::DropSchema { name, if_exists: true, .. }
                if self.session.catalog.schema(&name.value).is_none() =>
            {
                format!("schema {} does not exist", name.value)
            }
            CatalogCommand::DropSchema { name, cascades, .. } => {
                self.drop_schema(name, *cascades, span)?
            }
            CatalogCommand::RenameSchema { name, to } => self.rename_schema(name, to)?,
            CatalogCommand::Move { relation, kind, to } => {
                self.move_relation(relation, *kind, to)?
            }
            CatalogCommand::External(name, command) => return self.external_command(name, command),
            CatalogCommand::Named(sql) => return self.named_command(sql, span),
            CatalogCommand::Use(name) => self.use_schema(name)?,
            CatalogCommand::ShowIn(what, schema) => return self.show(*what, Some(schema)),
            CatalogCommand::Show(listing) => return self.list(listing),
            CatalogCommand::SetOwner { object, owner } => return self.set_owner(object, owner),
            CatalogCommand::CreateRole { name, if_not_exists } => {
                self.create_role(name, *if_not_exists)?
            }
            CatalogCommand::DropRole { name, if_exists } => self.drop_role(name, *if_exists)?,
            CatalogCommand::Grant(grant) => return self.grant(grant),
        };
        self.push(Step::Done { message });
        Ok(())
    }

    /// Returns the exact name of a schema.
    pub(super) fn schema(&self, name: &Ident) -> Result<String, SqlError> {
        let found = self.session.catalog.schema(&name.value).map(str::to_owned);
        found.ok_or_else(|| no_schema(&self.session, name))
    }

    /// Returns the exact name of a schema that the script may rename or drop.
    fn own_schema(&self, name: &Ident) -> Result<String, SqlError> {
        let schema = self.schema(name)?;
        if schema == PUBLIC {
            return Err(invalid(name, "the schema public cannot be renamed or dropped".to_owned()));
        }
        if self.session.catalog.id(Namespace::Schema, &schema).is_none() {
            let help = "a script changes only its own definitions: use `rainstorm sql`";
            return Err(
                invalid(name, format!("schema '{schema}' belongs to the catalog")).with_help(help)
            );
        }
        let mut unreadable = self.session.catalog.unreadable();
        match unreadable.find(|it| self.session.catalog.split(&it.name).0 == schema) {
            Some(it) => {
                Err(invalid(name, format!("the definition of '{}' could not be loaded", it.name)))
            }
            None => Ok(schema),
        }
    }

    /// Checks the name of a new schema. External catalogs share these names.
    pub(super) fn check_new_schema(&self, name: &Ident) -> Result<(), SqlError> {
        let (catalog, folded) = (&self.session.catalog, name.value.to_ascii_lowercase());
        if let Some(known) = catalog.schema(&name.value) {
            let message = format!("schema '{known}' already exists");
            return Err(SqlError::at(SqlErrorCode::SchemaExists, name.span, message));
        }
        if let Some(known) = self.session.external_catalog(&name.value) {
            let message = format!("catalog '{}' already exists", known.name);
            return Err(SqlError::at(SqlErrorCode::Exists, name.span, message));
        }
        if SYSTEM_SCHEMAS.contains(&&*folded)
            || folded.starts_with("pg_")
            || folded == "default_catalog"
        {
            return Err(invalid(name, format!("the schema name '{}' is reserved", name.value)));
        }
        if folded.is_empty()
            || folded.contains(['.', '/', ',', '"', '\'', '`', '$'])
            || folded.trim() != folded
        {
            let message =
                "the name of a schema cannot be empty, or contain quotes, '.', '/', ',' or '$'";
            return Err(invalid(name, message.to_owned()));
        }
        match self.session.layers().find_map(|layer| layer.name_beginning(&format!("{folded}."))) {
            Some(other) => Err(invalid(name, format!("'{other}' would seem to be in that schema"))
                .with_help("rename that table or view first")),
            None => Ok(()),
        }
    }

    pub(super) fn create_schema(
        &mut self,
        name: &Ident,
        if_not_exists: bool,
        owner: Option<&Ident>,
    ) -> Result<String, SqlErrors> {
        match self.check_new_schema(name) {
            Err(error) if if_not_exists && error.code == SqlErrorCode::SchemaExists => {
                self.session.catalog.inherited().use_schema(&self.schema(name)?);
                return Ok(error.message);
            }
            checked => checked?,
        }
        let owner = match owner {
            Some(owner) => self.owner(owner)?,
            None => self.user.as_ref().and_then(User::as_owner).map(str::to_owned),
        };
        self.session.catalog.put_schema(&name.value);
        self.session.catalog.change_access(Namespace::Schema, &name.value, |it| it.owner = owner);
        Ok(format!("schema {} created", name.value))
    }

    fn drop_schema(
        &mut self,
        name: &Ident,
        cascades: bool,
        span: Span,
    ) -> Result<String, SqlErrors> {
        let schema = self.own_schema(name)?;
        if self.session.catalog.source_named(&schema).is_some() {
            let message = format!("cannot drop schema '{schema}': it belongs to a source");
            let error = SqlError::at(SqlErrorCode::HasDependents, name.span, message);
            return Err(error.with_help("use DROP SOURCE").into());
        }
        self.flush()?;
        self.check_reached(span)?;
        let mut used_by_columns = Vec::new();
        for relation in self.session.catalog.relations_in(&schema) {
            if !cascades {
                let message = format!("cannot drop schema '{schema}': it contains '{relation}'");
                let error = SqlError::at(SqlErrorCode::HasDependents, name.span, message);
                return Err(error
                    .with_help("drop its tables and views first, or add CASCADE")
                    .into());
            }
            let Some(relation) = self.session.catalog.exact_relation(&relation).cloned() else {
                continue;
            };
            let before = self.session.catalog.clone();
            self.drop_cascading(&relation);
            if let Relation::Table(table) = &relation
                && !table.is_materialized_view()
            {
                self.warn_if_left(table, &before);
            }
            if matches!(relation, Relation::Sequence(_) | Relation::Enum(_)) {
                used_by_columns.push(relation);
            }
        }
        for object in &used_by_columns {
            self.release_from_tables(object, true, name)?;
        }
        self.session.catalog.remove_exact(Namespace::Schema, &schema);
        Ok(format!("schema {schema} dropped"))
    }

    fn rename_schema(&mut self, name: &Ident, to: &Ident) -> Result<String, SqlErrors> {
        let schema = self.own_schema(name)?;
        self.check_new_schema(to)?;
        for name in self.session.catalog.relations_in(&schema) {
            let Some(relation) = self.session.catalog.exact_relation(&name) else { continue };
            let renaming = Renaming::new(
                &self.session,
                relation,
                &to.value,
                self.session.catalog.split(&name).1,
            );
            renaming.apply(&mut self.session)?;
            self.rename_in_steps(&renaming)?;
        }
        self.session.catalog.rename_schema(&schema, &to.value);
        Ok(format!("schema {schema} renamed to {}", to.value))
    }

    fn use_schema(&mut self, name: &Ident) -> Result<String, SqlErrors> {
        let value = self.schema(name)?;
        self.session.catalog.inherited().use_schema(&value);
        if value == PUBLIC {
            self.set(&Statement::Reset(Some(Ident::new(SEARCH_PATH))))?;
        } else {
            self.set(&Statement::Set { key: Ident::new(SEARCH_PATH), value })?;
        }
        self.steps.pop();
        Ok(format!("using {}", name.value))
    }

    fn move_relation(
        &mut self,
        name: &TableName,
        kind: Option<&str>,
        to: &Destination,
    ) -> Result<String, SqlErrors> {
        let TableName { name, if_exists } = name;
        let is_own = define::is_own(&self.session, &name.value);
        if let (Destination::Name(to), false) = (to, is_own)
            && let Some(message) = self.rename_part(name, to)?
        {
            return Ok(message);
        }
        if *if_exists && !is_own {
            return Ok(format!("{} {} does not exist", kind.unwrap_or("table"), name.value));
        }
        let relation = self.relation(name)?;
        let found = relation.kind().name();
        if kind.is_some_and(|kind| kind != found) {
            return Err(invalid(name, format!("'{}' is a {found}", relation.name())).into());
        }
        if !is_own {
            let message =
                format!("a script cannot rename '{}', a {found} of the catalog", relation.name());
            return Err(invalid(name, message).with_help("use `rainstorm sql`").into());
        }
        let (schema, short) = self.session.catalog.split(relation.name());
        let (span, schema, short) = match to {
            Destination::Schema(to) => (to.span, self.schema(to)?, short),
            // A plain identifier may contain a period.
            Destination::Name(to) => match self.session.catalog.split(&to.value) {
                (PUBLIC, short) => (to.span, schema.to_owned(), short),
                (named, short) => (to.span, named.to_owned(), short),
            },
        };
        if relation.is_temporary() && schema != PUBLIC {
            return Err(unsupported(span, "a temporary table or view cannot be in a schema").into());
        }
        self.session.catalog.inherited().use_schema(&schema);
        let renaming = Renaming::new(&self.session, relation, &schema, short);
        self.definer(true).rename(&mut self.session, &renaming, span)?;
        self.rename_in_steps(&renaming)?;
        Ok(format!("{found} {} renamed to {}", renaming.from, renaming.to))
    }

    /// The catalog is stored before any step runs, so the earlier steps must find their views by the
    /// new name.
    fn rename_in_steps(&mut self, renaming: &Renaming) -> Result<(), SqlErrors> {
        for timed in &mut self.steps {
            if let Step::View(step) = &mut timed.step
                && step.name == renaming.from
            {
                step.name.clone_from(&renaming.to);
            }
        }
        for stored in self.unbuilt.values_mut() {
            if let Some(renamed) = renaming.definition(&stored.clone().into())?.table() {
                *stored = renamed.clone();
            }
        }
        Ok(())
    }
}
