//! Resolves the tables, subqueries, table functions and joins of a FROM clause.

use rainstorm_catalog::{Relation, TableDefinition, ViewDefinition};
use rainstorm_parser::error::{SqlError, SqlErrorCode, counted, suggest};
use rainstorm_parser::hint;
use rainstorm_parser::parse::names::window_function;
use sqlparser::ast::{
    Expr, Ident, JoinConstraint, JoinOperator, ObjectName, ObjectNamePart, Query, Spanned,
    TableAlias, TableAliasColumnDef, TableFactor, TableVersion, TableWithJoins,
};
use sqlparser::tokenizer::Span;

use super::aliases::{name_apart, name_elements, name_subquery};
use super::desugar::{using, whole_row};
use super::flink_functions::refuse_table_function;
use super::names::qualify_lateral;
use super::scope::{Columns, RelationScope, Scope};
use super::star::{self, StarColumn};
use super::{MAX_VIEW_DEPTH, Resolver, check_expanded_size};
use crate::context::QueryContext;
use crate::inspect::free_name;
use crate::table_options::check_hint;
use crate::{infer, privileges};

impl Resolver<'_> {
    /// Resolves a table and its joins, and returns the columns that `*` expands to.
    pub(super) fn table_with_joins(
        &mut self,
        table: &mut TableWithJoins,
        scope: &mut Scope<'_>,
    ) -> Vec<StarColumn> {
        let first = scope.relations.len();
        let mut shown = self.table_factor(&mut table.relation, scope);
        for join in &mut table.joins {
            let left = first..scope.relations.len();
            let right = self.table_factor(&mut join.relation, scope);

            if let Some(constraint) = constraint(&mut join.join_operator) {
                self.join_constraint(constraint, scope);
            }
            if let JoinOperator::AsOf { match_condition, .. } = &mut join.join_operator {
                self.expressions(match_condition, scope);
            }
            shown = self.joined(join, shown, right, scope);
            if self.corrects_relations() {
                whole_row::note_padding(join, left, scope);
            }
        }
        if !table.joins.is_empty() {
            let joined = table.joins.iter_mut().map(|join| &mut join.relation);
            for (factor, number) in std::iter::once(&mut table.relation).chain(joined).zip(1..) {
                name_subquery(factor, number);
            }
        }
        shown
    }

    fn join_constraint(&mut self, constraint: &mut JoinConstraint, scope: &mut Scope<'_>) {
        match constraint {
            JoinConstraint::On(expr) => {
                self.clause(expr, scope);
                self.reject_aggregates(expr, "ON");
            }
            JoinConstraint::Using(names) => {
                scope.merged = true;
                for name in names {
                    if let [ObjectNamePart::Identifier(name)] = name.0.as_mut_slice() {
                        self.identifier(name, scope);
                    }
                }
            }
            JoinConstraint::Natural => scope.merged = true,
            JoinConstraint::None => {}
        }
    }

    /// Resolves a relation, adds its columns to the scope, and returns those that `*` expands to.
    pub(super) fn table_factor(
        &mut self,
        factor: &mut TableFactor,
        scope: &mut Scope<'_>,
    ) -> Vec<StarColumn> {
        let span = factor.span();
        self.errors_in_from(factor);
        self.python_rows(factor).into_iter().for_each(|rows| *factor = rows);
        let is_pattern = matches!(factor, TableFactor::MatchRecognize { .. });
        if !is_pattern && !matches!(factor, TableFactor::NestedJoin { .. }) {
            self.prepare_rows(factor, scope);
        }
        let returned = self.function_in_from(factor, scope);
        let is_function = returned.is_some();
        let is_refused = refuse_table_function(factor).is_some();
        let matches = if is_pattern { self.match_recognize(factor) } else { Columns::open() };
        let (qualifier, columns, alias) = match factor {
            TableFactor::Table { name, alias, args: None, version, with_hints, .. } => {
                self.travel(name, version, with_hints);
                if let Some(TableVersion::ForSystemTimeAsOf(expr)) = version {
                    self.expressions(expr, scope);
                }
                self.default_alias(name, alias);
                let (qualifier, columns) = self.named_relation(name, with_hints);
                (qualifier, columns, alias)
            }
            TableFactor::Table { name, alias, args: Some(args), .. } => {
                let columns = window_function(name).map(|_| self.window_function(&mut args.args));
                (None, columns.unwrap_or_else(Columns::open), alias)
            }
            TableFactor::TableFunction { expr: Expr::Function(function), alias } if !is_refused => {
                (None, self.table_function(function), alias)
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                (None, self.query(subquery, lateral.then_some(&*scope).or(scope.outer)), alias)
            }
            TableFactor::NestedJoin { table_with_joins: joins, alias: None } => {
                return self.table_with_joins(joins, scope);
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                (None, self.named_join(table_with_joins, scope, span), alias)
            }
            TableFactor::UNNEST { array_exprs, alias, with_ordinality, .. } => {
                let types = array_exprs.iter_mut().map(|it| self.typed_expression(it, scope));
                name_elements(&types.collect::<Vec<_>>(), *with_ordinality, alias);
                qualify_lateral(array_exprs, scope);
                (None, returned.unwrap_or_else(Columns::open), alias)
            }
            TableFactor::MatchRecognize { alias, .. } => (None, matches, alias),
            TableFactor::Pivot { table, alias, .. } | TableFactor::Unpivot { table, alias, .. } => {
                self.table_factor(table, &mut Scope { outer: scope.outer, ..Scope::default() });
                (None, Columns::open(), alias)
            }
            TableFactor::TableFunction { alias, .. } | TableFactor::Function { alias, .. } => {
                (None, Columns::open(), alias)
            }
            TableFactor::JsonTable { .. }
            | TableFactor::OpenJsonTable { .. }
            | TableFactor::XmlTable { .. }
            | TableFactor::SemanticView { .. } => (None, Columns::open(), &mut None),
        };
        let table_oid = qualifier.as_ref().and_then(|name| self.table_oid(name));
        let mut columns = self.settled(columns, alias.as_mut());
        if let Some(alias) = alias.as_mut().filter(|_| is_function) {
            name_apart(&mut columns, alias);
        }
        let mut relation = self.aliased(qualifier, columns, alias.as_ref());
        self.rename_if_hiding(&mut relation, alias, scope);
        self.add_to_scope(RelationScope { is_function, table_oid, ..relation }, scope, span)
    }

    /// Resolves the inside of `(joins) AS name`, and returns its columns.
    fn named_join(
        &mut self,
        tables: &mut TableWithJoins,
        scope: &Scope<'_>,
        span: Span,
    ) -> Columns {
        let mut inner = Scope { outer: scope.outer, ..Scope::default() };
        self.table_with_joins(tables, &mut inner);
        self.errors.extend((!inner.keys.is_empty()).then(|| using::unsupported_using(span)));
        whole_row::add_nested_markers(tables, &inner, self.context.functions);
        let mut columns = Columns::default();
        inner.relations.iter().for_each(|relation| columns.extend(&relation.columns));
        columns
    }

    /// Renames a relation that has the name of an outer one which a WITH query can read. Binding
    /// copies that query to where it is used, and its references would then mean this relation.
    fn rename_if_hiding(
        &self,
        relation: &mut RelationScope,
        alias: &mut Option<TableAlias>,
        scope: &Scope<'_>,
    ) {
        let Some(name) = relation.qualifier.clone() else { return };
        let mut outer = scope.chain().skip(1).filter_map(|scope| scope.relation(&name));
        if !self.corrects_relations() || !outer.any(|outer| outer.is_seen_by_with.get()) {
            return;
        }
        let is_taken = |name: &str| scope.chain().any(|scope| scope.relation(name).is_some());
        let new_name = free_name(format!("inner {name}"), is_taken);
        let columns = alias.take().map_or_else(Vec::new, |alias| alias.columns);
        let quoted = Ident::with_quote('`', &new_name);
        *alias = Some(TableAlias { explicit: true, name: quoted, columns, at: None });
        (relation.written_name, relation.qualifier) = (Some(name), Some(new_name));
    }

    /// Prepares the columns of a query or a table for an enclosing query, and completes their alias.
    fn settled(&self, mut columns: Columns, alias: Option<&mut TableAlias>) -> Columns {
        for column in &mut columns.list {
            (column.kind, column.repeated_name) =
                (std::mem::take(&mut column.kind).settled(), None);
        }
        if let Some(alias) = alias.filter(|it| self.is_postgres() && !it.columns.is_empty()) {
            // The other columns keep their names.
            let others =
                columns.names().skip(alias.columns.len()).map(|name| Ident::with_quote('`', name));
            alias.columns.extend(others.map(|name| TableAliasColumnDef { name, data_type: None }));
        }
        columns
    }

    fn add_to_scope(
        &mut self,
        relation: RelationScope,
        scope: &mut Scope<'_>,
        span: Span,
    ) -> Vec<StarColumn> {
        if let Some(name) = relation.name()
            && scope.relations.iter().any(|other| other.name() == Some(name))
        {
            let message = format!("table name '{name}' is used twice in this query");
            let error = SqlError::at(SqlErrorCode::Ambiguous, span, message);
            self.errors.push(error.with_help("rename one of them with AS"));
        }
        let shown = star::of_relation(scope.relations.len(), &relation);
        scope.relations.push(relation);
        shown
    }

    /// Applies an alias, including its column names if it has any.
    pub(super) fn aliased(
        &mut self,
        qualifier: Option<String>,
        columns: Columns,
        alias: Option<&TableAlias>,
    ) -> RelationScope {
        let Some(alias) = alias else {
            return RelationScope { qualifier, columns, ..RelationScope::default() };
        };
        let (has, names) = (columns.list.len(), alias.columns.len());
        if let Some(sources) = &mut self.sources {
            sources.note_counted(alias.name.span.start, &columns, names);
        }
        if names > 0 && names != has && !columns.open {
            let message =
                format!("the table has {}, but its alias names {names}", counted(has, "column"));
            self.errors.push(SqlError::at(SqlErrorCode::Type, alias.span(), message));
        }
        RelationScope {
            qualifier: Some(alias.name.value.clone()),
            columns: columns.renamed(alias.columns.iter().map(|column| &column.name)),
            ..RelationScope::default()
        }
    }

    /// Resolves the name of a table, view or WITH query; returns its qualifier and columns.
    fn named_relation(
        &mut self,
        name: &mut ObjectName,
        hints: &mut [Expr],
    ) -> (Option<String>, Columns) {
        if let [ObjectNamePart::Identifier(ident)] = name.0.as_mut_slice() {
            let columns = self.relation(ident, hints);
            return (Some(ident.value.clone()), columns);
        }
        let text = name.to_string();
        let first = name.0.first().and_then(ObjectNamePart::as_ident);
        let span = first.map_or_else(Span::empty, |ident| ident.span);
        self.no_relation(&text, span);
        (name.0.last().and_then(ObjectNamePart::as_ident).map(|i| i.value.clone()), Columns::open())
    }

    /// Gives a path or a table of PostgreSQL's catalog its default alias.
    fn default_alias(&self, name: &ObjectName, alias: &mut Option<TableAlias>) {
        if let [ObjectNamePart::Identifier(name)] = name.0.as_slice()
            && rainstorm_parser::pg_schema::find_table(&name.value).is_some()
        {
            let name = Ident::with_quote_and_span(
                '`',
                name.span,
                rainstorm_catalog::short_name(&name.value),
            );
            alias.get_or_insert(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
        }
        if let [ObjectNamePart::Identifier(path)] = name.0.as_slice()
            && infer::is_path(self.context.session, path)
            && self.common(&path.value, None).is_none()
        {
            let name =
                Ident::with_quote_and_span('`', path.span, infer::default_alias(&path.value));
            alias.get_or_insert(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
        }
    }

    /// Resolves a name that the catalog does not have. A path becomes the name of its table.
    fn path(&mut self, name: &mut Ident, hints: &mut [Expr]) -> Columns {
        let table = match self.undeclared_table(name, &hint::options(hints)) {
            Ok(table) => table.or_else(|| infer::registered(&name.value)),
            Err(errors) => {
                self.errors.extend(errors.0);
                return Columns::open();
            }
        };
        let Some(table) = table else {
            self.unknown_table(name);
            return Columns::open();
        };
        *name = Ident::with_quote_and_span('`', name.span, &table.name);
        self.table_hints(&table, hints);
        super::file_columns::of_path(&table)
    }

    pub(super) fn no_relation(&mut self, name: &str, span: Span) {
        let message = format!("there is no table or view '{name}'");
        self.errors.push(SqlError::at(SqlErrorCode::UnknownTable, span, message));
    }

    /// Resolves a relation's name in place, checks its hints, and returns its columns.
    pub(super) fn relation(&mut self, name: &mut Ident, hints: &mut [Expr]) -> Columns {
        let session = self.context.session;
        let found = session.relation(&name.value);
        if let Some((cte, columns)) = self.common(&name.value, found) {
            name.value = cte;
            self.no_hints(hints, &format!("'{}' is a WITH query", name.value));
            return columns;
        }
        let Some(relation) = found else { return self.path(name, hints) };
        relation.name().clone_into(&mut name.value);
        if let Some(Err(denied)) = (self.view_depth == 0).then(|| privileges::check_read(relation))
        {
            self.errors.push(denied.or_at(name.span));
            return Columns::open();
        }
        match relation {
            Relation::Enum(_) | Relation::Source(_) => {
                let message = format!("'{}' is a {}", name.value, relation.kind().name());
                self.errors.push(SqlError::at(SqlErrorCode::WrongKind, name.span, message));
            }
            Relation::Sink(_) => {
                let message = format!("'{}' is a sink, which cannot be read", name.value);
                self.errors.push(SqlError::at(SqlErrorCode::InvalidStatement, name.span, message));
            }
            Relation::Sequence(_) => {
                self.errors.extend(session.client.on_leader(&name.value, name.span).err());
            }
            Relation::Table(table) if rainstorm_parser::pg_schema::table_oid(table).is_some() => {
                self.errors.extend(session.client.on_leader(&table.name, name.span).err());
            }
            Relation::Errors(errors) => self.table_hints(&errors.table, hints),
            Relation::Table(table) => self.table_hints(table, hints),
            Relation::View(view) => self.no_hints(hints, &format!("'{}' is a view", view.name)),
        }
        self.relation_columns(relation)
    }

    /// Finds the WITH query that a name refers to. `found` is the catalog's match for the name; if
    /// that is exact, it takes precedence over a case-insensitive match.
    fn common(&self, name: &str, found: Option<&Relation>) -> Option<(String, Columns)> {
        let mut ctes = self.ctes.iter().rev();
        let exact = ctes.clone().find(|(cte, _)| cte == name);
        let folded = found.is_none_or(|relation| relation.name() != name);
        let folded = || ctes.find(|(cte, _)| folded && cte.eq_ignore_ascii_case(name));
        exact.or_else(folded).cloned()
    }

    fn table_hints(&mut self, table: &TableDefinition, hints: &mut [Expr]) {
        if hints.is_empty() {
            return;
        }
        let mut options = hint::options(hints);
        match check_hint(self.context, table, &mut options) {
            Ok(()) => hints.clone_from_slice(&hint::of_options(options)),
            Err(errors) => self.errors.extend(errors.0),
        }
    }

    fn no_hints(&mut self, hints: &[Expr], what: &str) {
        let Some(first) = hints.first() else { return };
        let message = format!("{what}, but an OPTIONS hint applies only to a table");
        let error = SqlError::at(SqlErrorCode::InvalidStatement, first.span(), message);
        self.errors.push(error.with_help("put the hint after a table name inside its query"));
    }

    fn relation_columns(&mut self, relation: &Relation) -> Columns {
        match relation {
            Relation::Table(table) => {
                let mut columns = Columns::of_table(table).under(self.version());
                self.edits.iter().for_each(|edits| edits.mark(table, &mut columns));
                columns
            }
            Relation::View(view) => self.view_columns(view),
            Relation::Errors(errors) => Columns::of_table(&errors.table).under(self.version()),
            Relation::Sequence(sequence) => Columns::of_table(&sequence.state_table()),
            Relation::Sink(_) | Relation::Source(_) | Relation::Enum(_) => Columns::open(),
        }
    }

    /// Returns a view's columns. Errors inside the view are reported when it is bound.
    pub(super) fn view_columns(&mut self, view: &ViewDefinition) -> Columns {
        let is_too_large = || check_expanded_size(self.context.session, &view.query).is_err();
        if self.view_depth >= MAX_VIEW_DEPTH || self.view_depth == 0 && is_too_large() {
            return Columns::open();
        }
        let own = self.context.session.for_view(view);
        let session = own.as_ref().unwrap_or(self.context.session);
        let outer = session.settings.semantics();
        let semantics = view.pin().within(outer);
        let pinned = (semantics != outer).then(|| session.with_semantics(semantics));
        let mut inner = Resolver::new(QueryContext {
            session: pinned.as_ref().unwrap_or(session),
            ..self.context
        });
        inner.view_depth = self.view_depth + 1;
        let mut query: Query = (*view.query).clone();
        let mut columns = inner.query(&mut query, None);
        for (index, name) in view.columns.iter().enumerate() {
            if let Some(column) = columns.list.get_mut(index) {
                column.name.clone_from(name);
            }
        }
        columns
    }

    /// Finds the columns of `t.*`.
    pub(super) fn qualified_wildcard<'s>(
        &mut self,
        name: &mut ObjectName,
        scope: &'s Scope<'_>,
    ) -> Option<&'s Columns> {
        let [ObjectNamePart::Identifier(ident)] = name.0.as_mut_slice() else { return None };
        let found = scope.chain().find_map(|scope| scope.relation(&ident.value));
        if let Some(relation) = found {
            ident.value.clone_from(relation.qualifier.as_ref()?);
            return Some(&relation.columns);
        }
        let known = scope.relations.iter().filter_map(|r| r.qualifier.as_deref());
        let message = format!("there is no table '{}' in this query", ident.value);
        let error = SqlError::at(SqlErrorCode::UnknownTable, ident.span, message);
        self.errors.push(error.with_suggestion(suggest(&ident.value, known)));
        None
    }
}

/// Returns the ON, USING or NATURAL constraint of a join.
pub fn constraint(operator: &mut JoinOperator) -> Option<&mut JoinConstraint> {
    match operator {
        JoinOperator::Join(constraint)
        | JoinOperator::Inner(constraint)
        | JoinOperator::Left(constraint)
        | JoinOperator::LeftOuter(constraint)
        | JoinOperator::Right(constraint)
        | JoinOperator::RightOuter(constraint)
        | JoinOperator::FullOuter(constraint)
        | JoinOperator::CrossJoin(constraint)
        | JoinOperator::Semi(constraint)
        | JoinOperator::LeftSemi(constraint)
        | JoinOperator::RightSemi(constraint)
        | JoinOperator::Anti(constraint)
        | JoinOperator::LeftAnti(constraint)
        | JoinOperator::RightAnti(constraint)
        | JoinOperator::StraightJoin(constraint)
        | JoinOperator::AsOf { constraint, .. } => Some(constraint),
        JoinOperator::CrossApply
        | JoinOperator::OuterApply
        | JoinOperator::ArrayJoin
        | JoinOperator::LeftArrayJoin
        | JoinOperator::InnerArrayJoin => None,
    }
}
