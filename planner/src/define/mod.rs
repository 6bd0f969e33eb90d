//! Applies CREATE, ALTER and DROP to a session's catalogs.

mod alter;
mod captures;
mod comment;
mod constraints;
mod declarations;
mod dependents;
mod file;
mod from_query;
mod function;
pub(crate) mod indexes;
mod like;
mod log;
mod materialized;
mod migration;
mod rename;
pub(crate) mod sequences;
mod table;

use std::sync::Arc;

use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::resolve::{is_built_in, resolve_query};
use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_catalog::{Catalog, Relation, TableDefinition, ViewDefinition};
use rainstorm_core::connector::DIALECT;
use rainstorm_core::secret::{MASK, SecretKeys};
use rainstorm_functions::Registry;
use rainstorm_optimizer::query;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::syntax::{
    CreateFunction, CreateMode, CreateTable, CreateView, Drop, ObjectKind,
};
use sqlparser::ast::{Ident, Query};

pub(crate) use self::captures::spell_out_similar;
pub(crate) use self::comment::set_comment;
pub(crate) use self::declarations::{column_name, foreign_key_warnings, with_enum_columns};
pub(crate) use self::dependents::{Dependency, check_views_intact};
pub(crate) use self::from_query::{TableFromQuery, chosen_directory, is_managed};
use self::function::is_reserved;
pub(crate) use self::log::log_of;
pub(crate) use self::migration::{Migration, Origin};
pub(crate) use self::rename::{Renaming, with_query};

/// Executes CREATE statements. Each method returns a confirmation for the user.
pub(crate) struct Definer<'a> {
    pub(crate) functions: &'a Registry,
    /// Directory that relative paths are resolved against.
    pub(crate) base_directory: &'a str,
    /// Whether references to other objects are validated. They are not when a stored catalog is
    /// loaded, because a view may have outlived its tables.
    pub(crate) checked: bool,
}

impl Definer<'_> {
    fn context<'s>(&'s self, session: &'s Session) -> QueryContext<'s> {
        // Definitions are stored as SQL, so they cannot depend on a directory.
        QueryContext { session, functions: self.functions, base_directory: None }
    }

    /// Returns the session in which the SQL of a definition is read.
    fn session_of(&self, session: &Session, pin: Pin) -> Session {
        let mut own = session.with_semantics(pin.within(session.settings.semantics()));
        // Stored expressions have no calls of SQL functions, so such a name means the built-in one.
        for function in session.functions().filter(|_| !self.checked) {
            if is_built_in(self.functions, &function.name) {
                layer(&mut own, function.temporary).remove_exact_function(&function.name);
            }
        }
        own
    }

    pub(crate) fn create_table(
        &self,
        session: &mut Session,
        create: &CreateTable,
    ) -> Result<String, SqlErrors> {
        if let Some(message) = relation_exists(session, &create.name, create.mode, "table")? {
            return Ok(message);
        }
        let options: Vec<_> =
            create.options.iter().filter(|it| it.key == DIALECT).cloned().collect();
        let own = self.session_of(session, rainstorm_parser::parse::pin::pin_of_options(&options)?);
        let mut table = self.define_table(self.context(&own), create)?;
        let earlier = [Some(&create.name), create.like.as_ref()].into_iter().flatten();
        for earlier in earlier.filter(|_| self.checked).filter_map(|it| session.table(&it.value)) {
            log::check_reads_log(&table, earlier, create.name.span)?;
            if log::log_of(&table).is_some_and(|log| log::log_of(earlier) == Some(log)) {
                table.attributes.dropped_columns.clone_from(&earlier.attributes.dropped_columns);
            }
        }
        layer(session, create.mode.temporary).put_table(table);
        Ok(format!("table {} created", create.name.value))
    }

    pub(crate) fn create_view(
        &self,
        session: &mut Session,
        create: &CreateView,
    ) -> Result<String, SqlErrors> {
        if let Some(message) = relation_exists(session, &create.name, create.mode, "view")? {
            return Ok(message);
        }
        let base = self.checked.then_some(self.base_directory);
        let create = &rainstorm_binder::infer::with_absolute_paths(session, create, base);
        let own = self.session_of(session, Pin::of_query(&create.query).unwrap_or_default());
        let mut query = Query { settings: None, ..(*create.query).clone() };
        if self.checked {
            self.check_view(&own, create, &query)?;
        }
        let pin = Pin::of(own.settings.semantics());
        if pin != Pin::IMPLICIT {
            pin.attach(&mut query);
        }
        let view = ViewDefinition {
            name: create.name.value.clone(),
            columns: create.columns.iter().map(|name| name.value.clone()).collect(),
            query: query.into(),
            query_sql: create.query_sql.clone(),
            temporary: create.mode.temporary,
            comment: create.comment.clone(),
        };
        layer(session, create.mode.temporary).put_relation(Relation::View(Arc::new(view)));
        Ok(format!("view {} created", create.name.value))
    }

    /// Binds a view's query, so that its errors are reported at their positions in the script.
    fn check_view(
        &self,
        session: &Session,
        create: &CreateView,
        query: &Query,
    ) -> Result<(), SqlErrors> {
        let context = self.context(session);
        // OR REPLACE must not build a view on its old self.
        let mut without = session.clone();
        layer(&mut without, create.mode.temporary).remove_exact_relation(&create.name.value);
        let without = self.context(&without);
        let context = if create.mode.or_replace { without } else { context };
        let resolved = resolve_query(context, query)?;
        let schema = query::query_schema(context, &resolved)?;
        if create.columns.is_empty() || create.columns.len() == schema.fields().len() {
            return Ok(());
        }
        let message = format!(
            "view '{}' names {} columns, but its query has {}",
            create.name.value,
            create.columns.len(),
            schema.fields().len()
        );
        Err(SqlError::at(SqlErrorCode::InvalidStatement, create.name.span, message).into())
    }

    pub(crate) fn create_function(
        &self,
        session: &mut Session,
        create: &CreateFunction,
    ) -> Result<String, SqlErrors> {
        let name = &create.name;
        let layer_of = |session: &Session| {
            let known = if create.mode.temporary { &session.temporary } else { &session.catalog };
            known.function(&name.value).is_some_and(|known| known.name == name.value)
        };
        if layer_of(session) && !create.mode.or_replace {
            return exists(name, create.mode, "function").map_err(|mut errors| {
                errors.0.iter_mut().for_each(|error| error.code = SqlErrorCode::FunctionExists);
                errors
            });
        }
        let hides_built_in = create.python.is_some() && is_built_in(self.functions, &name.value);
        if self.checked && (is_reserved(&name.value) || hides_built_in) {
            let message = format!("'{}' is the name of a built-in function", name.value);
            return Err(SqlError::at(SqlErrorCode::Exists, name.span, message).into());
        }
        let (pin, body) = Pin::of_expr(&create.body).unwrap_or((Pin::default(), &create.body));
        // OR REPLACE must not build a function on its old self.
        let mut without = self.session_of(session, pin);
        if create.mode.or_replace {
            layer(&mut without, create.mode.temporary).remove_exact_function(&name.value);
        }
        let function = function::define_function(self.context(&without), create, body)?;
        layer(session, create.mode.temporary).put_function(Arc::new(function));
        Ok(format!("function {} created", name.value))
    }
}

/// Returns the warnings about the table that a statement has defined.
pub(crate) fn warnings(session: &Session, create: &CreateTable) -> Vec<String> {
    let layer = if create.mode.temporary { &session.temporary } else { &session.catalog };
    let Some(Relation::Table(table)) = layer.relation(&create.name.value) else {
        return Vec::new();
    };
    let like = create.like.as_ref().and_then(|like| session.table(&like.value));
    let shares_directory = |like: &&Arc<TableDefinition>| {
        like.name != table.name
            && chosen_directory(like).is_some_and(|it| chosen_directory(table) == Some(it))
    };
    let sharing = like.filter(shares_directory).map(|like| {
        format!(
            "table '{}' has the directory of '{}', so both have the same rows; for an empty table \
             of its own, add (EXCLUDING OPTIONS) after LIKE",
            table.name, like.name
        )
    });
    warnings_of(table)
        .into_iter()
        .chain(sharing)
        .chain(foreign_key_warnings(&create.options))
        .collect()
}

/// Returns the connector's warnings about a table.
pub(crate) fn warnings_of(table: &TableDefinition) -> Vec<String> {
    let warnings = table.implementation().into_iter().flat_map(|it| it.warnings(&table.options));
    let has_password = || Passwords::find(&table.to_sql()).masked().contains(MASK);
    let exposed =
        (!SecretKeys::installed().is_empty() && !table.temporary && has_password()).then(|| {
            "its password is stored without encryption; use CREATE SECRET and {{secret:NAME}}"
                .to_owned()
        });
    warnings.chain(exposed).map(|warning| format!("table '{}': {warning}", table.name)).collect()
}

/// Returns a notice if the table's name is taken and IF NOT EXISTS makes the statement a no-op.
///
/// # Errors
/// `Exists` if the name is taken and the statement does not allow that.
pub(crate) fn is_taken(
    session: &Session,
    create: &CreateTable,
) -> Result<Option<String>, SqlErrors> {
    relation_exists(session, &create.name, create.mode, "table")
}

/// Returns whether the session has a table or view of this name that is not inherited.
pub(crate) fn is_own(session: &Session, name: &str) -> bool {
    [&session.temporary, &session.catalog].iter().any(|layer| layer.relation(name).is_some())
}

/// Drops a table, view or function.
pub(crate) fn drop(session: &mut Session, drop: &Drop) -> Result<String, SqlErrors> {
    let name = &drop.name.value;
    let (kind, code) = match drop.kind {
        ObjectKind::Table => ("table", SqlErrorCode::UnknownTable),
        ObjectKind::View => ("view", SqlErrorCode::UnknownTable),
        ObjectKind::Function => ("function", SqlErrorCode::UnknownFunction),
    };
    let mut layers = vec![&mut session.temporary];
    if !drop.temporary {
        layers.push(&mut session.catalog);
    }
    // An exact match comes before one in another case.
    layers.sort_by_key(|layer| layer.exact_relation(name).is_none());
    if layers.into_iter().any(|layer| drop_from(layer, drop.kind, name)) {
        return Ok(format!("{kind} {name} dropped"));
    }
    if drop.if_exists {
        return Ok(format!("{kind} {name} does not exist"));
    }
    let is_other_kind = session.settings.is_postgres()
        && drop.kind != ObjectKind::Function
        && !drop.temporary
        && is_own(session, name);
    let code = if is_other_kind { SqlErrorCode::WrongKind } else { code };
    let error = SqlError::at(code, drop.name.span, format!("there is no {kind} '{name}'"));
    let inherited = session.catalog.inherited().catalog();
    if inherited.is_some_and(|catalog| drop_from(&mut catalog.clone(), drop.kind, name)) {
        let hint = "a script drops only its own definitions: use `rainstorm sql` for the catalog";
        return Err(error.with_help(hint).into());
    }
    let known = session.relation_names();
    let functions = session.functions().map(|function| function.name.as_str());
    let suggestion = match drop.kind {
        ObjectKind::Function => suggest(name, functions),
        ObjectKind::Table | ObjectKind::View => suggest(name, known),
    };
    let suggestion = suggestion.filter(|known| known != name);
    Err(error.with_suggestion(suggestion).into())
}

fn drop_from(layer: &mut Catalog, kind: ObjectKind, name: &str) -> bool {
    let fits = match (kind, layer.relation(name)) {
        (ObjectKind::Function, _) => {
            return layer.remove_function(name).is_some() || layer.remove_unreadable(kind, name);
        }
        (ObjectKind::Table, Some(relation)) => relation.table().is_some(),
        (ObjectKind::View, Some(relation)) => matches!(relation, Relation::View(_)),
        (_, None) => return layer.remove_unreadable(kind, name),
    };
    fits && layer.remove_relation(name).is_some()
}

pub(crate) fn layer(session: &mut Session, temporary: bool) -> &mut Catalog {
    if temporary { &mut session.temporary } else { &mut session.catalog }
}

/// Returns whether the name is taken and IF NOT EXISTS makes the statement a no-op.
pub(crate) fn relation_exists(
    session: &Session,
    name: &Ident,
    mode: CreateMode,
    kind: &str,
) -> Result<Option<String>, SqlErrors> {
    let layer = if mode.temporary { &session.temporary } else { &session.catalog };
    dependents::check_not_unreadable(layer, name)?;
    let Some(known) = layer.relation(&name.value).filter(|known| known.name() == name.value) else {
        return Ok(None);
    };
    let known = known.kind().name();
    if mode.or_replace && known == kind {
        return Ok(None);
    }
    exists(name, mode, known).map(Some)
}

/// Reports that a name is taken: as a notice with IF NOT EXISTS, and otherwise as an error.
fn exists(name: &Ident, mode: CreateMode, kind: &str) -> Result<String, SqlErrors> {
    let message = format!("{kind} '{}' already exists", name.value);
    if mode.if_not_exists {
        return Ok(message);
    }
    Err(SqlError::at(SqlErrorCode::Exists, name.span, message).into())
}
