//! Gives a table or view another name or schema, and writes that into the definitions that use it.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::{
    Catalog, MaterializedView, Mention, Namespace, Relation, SequenceDefinition, TABLE_OPTIONS,
    TableDefinition, ViewDefinition, full_name,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::parse::names::{Place, renamed_text, with_object_names};
use rainstorm_parser::parse::parse_script_in;
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::{CreateMode, Statement};
use sqlparser::ast::{Ident, Query};
use sqlparser::tokenizer::Span;

use super::{Definer, layer, relation_exists};

/// Returns a view with another text.
pub(crate) fn with_query(
    view: &ViewDefinition,
    query_sql: String,
) -> Result<ViewDefinition, SqlErrors> {
    let query = parsed_query(&query_sql, view.is_postgres())?;
    let query = Query { settings: view.query.settings.clone(), ..query }.into();
    Ok(ViewDefinition { query, query_sql, ..view.clone() })
}

pub(super) fn parsed_query(sql: &str, is_postgres: bool) -> Result<Query, SqlErrors> {
    match parse_script_in(sql, is_postgres)?.pop().map(|parsed| parsed.statement) {
        Some(Statement::Query(query)) => Ok(*query),
        _ => Err(unsupported(Span::empty(), "its text is not a plain query").into()),
    }
}

/// The change of one name.
pub(crate) struct Renaming {
    /// The session before the change.
    before: Session,
    is_temporary: bool,
    pub(crate) from: String,
    pub(crate) to: String,
    /// The schema in `to`, which need not exist yet.
    schema: String,
    short: String,
}

impl Renaming {
    pub(crate) fn new(session: &Session, relation: &Relation, schema: &str, name: &str) -> Self {
        Self {
            before: session.clone(),
            is_temporary: relation.is_temporary(),
            from: relation.name().to_owned(),
            to: full_name(schema, name),
            schema: schema.to_owned(),
            short: name.to_owned(),
        }
    }

    /// Returns whether a name in a definition means the renamed object. Shared definitions are not
    /// changed for a temporary object, which only one session sees.
    fn is_meant(&self, name: &str, in_temporary: bool) -> bool {
        let found = if in_temporary {
            self.before.relation(name)
        } else {
            self.before.catalog.relation(name)
        };
        found.is_some_and(|it| it.name() == self.from && it.is_temporary() == self.is_temporary)
    }

    fn text(&self, sql: &str, is_postgres: bool, in_temporary: bool) -> Result<String, SqlErrors> {
        let is_meant = |name: &Ident, place| {
            let must_be_exact = matches!(place, Place::Read { must_be_exact: true, .. });
            self.is_meant(&name.value, in_temporary) && (!must_be_exact || name.value == self.from)
        };
        let names = [self.before.catalog.split(&self.from), (&self.schema, &self.short)];
        renamed_text(sql, is_postgres, is_meant, names)
    }

    /// Returns a definition as it is after the change.
    pub(crate) fn definition(&self, relation: &Relation) -> Result<Relation, SqlErrors> {
        let is_renamed =
            relation.name() == self.from && relation.is_temporary() == self.is_temporary;
        let name = if is_renamed { self.to.clone() } else { relation.name().to_owned() };
        let mut table = match (relation, relation.table()) {
            (Relation::View(view), _) => {
                return Ok(Relation::View(Arc::new(ViewDefinition { name, ..self.view(view)? })));
            }
            (Relation::Sequence(own), _) => {
                let mut own = SequenceDefinition { name, ..(**own).clone() };
                if let Some((owner, _)) = &mut own.sequence.owned_by
                    && self.is_meant(owner, own.temporary)
                {
                    owner.clone_from(&self.to);
                }
                return Ok(Relation::Sequence(Arc::new(own)));
            }
            (_, Some(table)) => self.with_input_renamed(table)?,
            (other, None) => return Ok(other.with_name(name)),
        };
        for key in TABLE_OPTIONS {
            if let Some(target) =
                table.options.get_mut(key).filter(|it| self.is_meant(it, table.temporary))
            {
                target.clone_from(&self.to);
            }
        }
        if is_renamed && rainstorm_optimizer::query::is_writable(&table) {
            table.pin_defaults();
        }
        self.apply_to_declarations(&mut table);
        Ok(Arc::new(TableDefinition { name, ..table }).into())
    }

    /// Changes the query of a materialized view or a sink. Any other table is returned as it is.
    fn with_input_renamed(
        &self,
        table: &Arc<TableDefinition>,
    ) -> Result<TableDefinition, SqlErrors> {
        let view = MaterializedView::of(table);
        let Some(view) = view.filter(|view| view.record.relations.contains(&self.from)) else {
            return Ok(TableDefinition::clone(table));
        };
        let is_postgres = Settings::is_postgres_view(&view.record.settings);
        let rewrite = |sql: &str| self.text(sql, is_postgres, false);
        Ok(Arc::unwrap_or_clone(view.with_renamed_input((&self.from, &self.to), rewrite)?.table))
    }

    /// Changes the foreign keys, the enum columns and the defaults of a table.
    fn apply_to_declarations(&self, table: &mut TableDefinition) {
        let is_temporary = table.temporary;
        let names = table.attributes.declarations.mentioned_mut();
        names
            .filter(|name| self.is_meant(name, is_temporary))
            .for_each(|name| name.clone_from(&self.to));
        let quote = rainstorm_parser::pg_schema::quote;
        let names = if is_temporary && self.before.temporary.exact_relation(&self.from).is_some() {
            [quote(&self.from), quote(&self.short)]
        } else {
            let old = rainstorm_binder::resolve::sequence_name(&self.before.catalog, &self.from);
            [old, format!("{}.{}", quote(&self.schema), quote(&self.short))]
        };
        let [old, new] =
            names.map(|name| format!("nextval({})", rainstorm_catalog::text_sql(&name)));
        table.constraints.defaults.values_mut().for_each(|sql| *sql = sql.replace(&old, &new));
    }

    fn view(&self, view: &ViewDefinition) -> Result<ViewDefinition, SqlErrors> {
        let mut query_sql = self.text(&view.query_sql, view.is_postgres(), view.temporary)?;
        if view.objects().iter().any(|name| self.is_meant(name, false)) {
            query_sql = with_object_names(&query_sql, view.is_postgres(), &mut |used| {
                let is_meant = self.is_meant(&used.full_name()?, false);
                is_meant.then(|| [self.schema.clone(), self.short.clone()])
            })?;
        }
        with_query(view, query_sql)
    }

    /// Changes the definitions of one catalog.
    fn apply_in(&self, catalog: &mut Catalog, is_temporary: bool) -> Result<(), SqlErrors> {
        let is_meant = |mention: &Mention| {
            mention.namespace == Namespace::Relation && self.is_meant(&mention.name, is_temporary)
        };
        let uses = |space, name: &&str| catalog.mentions(space, name).iter().any(is_meant);
        let mut functions = catalog.mentioning(Namespace::Function, &self.from).into_iter();
        if let Some(function) = functions.find(|name| uses(Namespace::Function, name)) {
            let message = format!("cannot rename '{}': function '{function}' reads it", self.from);
            let error = SqlError::at(SqlErrorCode::HasDependents, Span::empty(), message);
            return Err(error
                .with_help("drop the function, and create it again afterwards")
                .into());
        }
        let has_type = |view: &&Arc<TableDefinition>| {
            view.is_materialized_view()
                && view.attributes.declarations.mentioned().any(|name| *name == self.from)
        };
        let is_type = matches!(self.before.relation(&self.from), Some(Relation::Enum(_)));
        let views =
            if is_type { catalog.views_using(Namespace::Relation, &self.from) } else { Vec::new() };
        let user = views
            .iter()
            .map(|view| &view.table)
            .chain(catalog.tables().filter(|_| is_type).filter(has_type))
            .next();
        if let Some(view) = user {
            let message = format!(
                "cannot rename type '{}': materialized view '{}' uses it",
                self.from, view.name
            );
            return Err(SqlError::at(SqlErrorCode::HasDependents, Span::empty(), message).into());
        }
        let mut names = catalog.mentioning(Namespace::Relation, &self.from);
        names.retain(|name| uses(Namespace::Relation, name) && *name != self.from);
        names.extend((is_temporary == self.is_temporary).then_some(self.from.as_str()));
        let relations: Vec<_> =
            names.iter().filter_map(|name| catalog.exact_relation(name)).cloned().collect();
        for relation in relations {
            let changed = self.definition(&relation).map_err(|it| it.of_view(relation.name()))?;
            catalog.replace_relation(relation.name(), changed);
        }
        Ok(())
    }

    /// Changes the definitions of a session.
    pub(crate) fn apply(&self, session: &mut Session) -> Result<(), SqlErrors> {
        [true, false].into_iter().try_for_each(|it| self.apply_in(layer(session, it), it))
    }
}

impl Definer<'_> {
    /// Renames a table or view, unless the new name is taken or would break a view.
    pub(crate) fn rename(
        &self,
        session: &mut Session,
        renaming: &Renaming,
        span: Span,
    ) -> Result<(), SqlErrors> {
        // The new name must neither hide another object nor be hidden.
        for temporary in [true, false] {
            let mode = CreateMode { temporary, ..CreateMode::default() };
            relation_exists(session, &Ident::with_span(span, &renaming.to), mode, "")?;
        }
        let mut after = session.clone();
        super::spell_out_similar(&mut after, &renaming.to)?;
        renaming.apply(&mut after)?;
        self.check_views([session, &after], &[&renaming.from, &renaming.to], span)?;
        *session = after;
        Ok(())
    }
}
