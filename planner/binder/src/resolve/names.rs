//! Resolves identifiers to columns and to their nested fields.

use std::ops::ControlFlow;

use arrow::datatypes::{DataType, Fields};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest};
use rainstorm_parser::parse::call;
use rainstorm_parser::types::type_sql;
use rainstorm_parser::visit::{change_expressions, visit_expressions};
use sqlparser::ast::{AccessExpr, Expr, Ident, Spanned};
use sqlparser::tokenizer::Span;

use super::Resolver;
use super::desugar::comparison::rewrite_constant;
use super::expression::with_fields;
use super::scope::{Match, OutputColumn, Scope};

/// Qualifies a column that DataFusion would find ambiguous: one that USING has merged, or an outer
/// column whose name a further enclosing query has too.
pub(super) fn of_merged(name: &Ident, scope: &Scope<'_>) -> Option<Expr> {
    if matches!(scope.find(&name.value), Match::None) {
        return of_enclosing(name, scope);
    }
    if let Some(key) = scope.keys.iter().rfind(|key| key.name == name.value) {
        return key.value(scope, name.span);
    }
    let relation = scope.merged_from(&name.value)?.to_owned();
    let relation = Ident { value: relation, ..name.clone() };
    Some(Expr::CompoundIdentifier(vec![relation, name.clone()]))
}

/// Prepares the arguments of UNNEST, which DataFusion binds as references to an outer query. It finds no
/// nested fields there, and looks for a column in the enclosing query at the same time.
pub(super) fn qualify_lateral(arguments: &mut Vec<Expr>, scope: &Scope<'_>) {
    let is_query = |part: &Expr| match part {
        Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. } => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    if visit_expressions(arguments, is_query).is_break() {
        return;
    }
    change_expressions(arguments, |part| match part {
        Expr::Identifier(name) if scope.outer.is_some() => {
            if let Some(qualified) = of_enclosing(name, scope) {
                *part = qualified;
            }
        }
        Expr::CompoundIdentifier(names) if scope.relation(&names[0].value).is_some() => {
            outer_fields(part, 2, 1);
        }
        Expr::CompoundIdentifier(names) if scope.find(&names[0].value).one().is_some() => {
            outer_fields(part, 1, 1);
        }
        _ => {}
    });
}

/// Rewrites an array literal with an outer column to a call. DataFusion does not look for outer
/// columns inside brackets.
pub(super) fn call_for_outer_elements(expr: &mut Expr, scope: &Scope<'_>) {
    let Expr::Array(array) = expr else { return };
    let is_outer = |part: &Expr| {
        if scope.is_outer(part) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    if scope.outer.is_some() && visit_expressions(&array.elem, is_outer).is_break() {
        let span = array.span();
        *expr = call("make_array", std::mem::take(&mut array.elem), span);
    }
}

/// Qualifies an ambiguous column of any level, unless the name of its relation is hidden.
fn of_enclosing(name: &Ident, scope: &Scope<'_>) -> Option<Expr> {
    let has_column = |scope: &&Scope<'_>| !matches!(scope.find(&name.value), Match::None);
    let mut owners = scope.chain().filter(has_column);
    let owner = owners.next().filter(|owner| owner.aliases.exact(&name.value).is_none())?;
    let qualified = of_merged(name, owner).or_else(|| {
        owners.next()?;
        let mut relations = owner.relations.iter();
        let relation = relations.find(|relation| relation.columns.exact(&name.value).is_some())?;
        let qualifier = Ident { value: relation.qualifier.clone()?, ..name.clone() };
        Some(Expr::CompoundIdentifier(vec![qualifier, name.clone()]))
    })?;
    let is_hidden = |part: &Expr| {
        let Expr::CompoundIdentifier(names) = part else { return ControlFlow::Continue(()) };
        let hides = |scope: &Scope<'_>| {
            let first = &names[0].value;
            scope.is_open() || scope.relation(first).is_some() || scope.find(first).one().is_some()
        };
        let mut inner = scope.chain().take_while(|scope| !has_column(scope));
        if inner.any(hides) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    visit_expressions(&qualified, is_hidden).is_continue().then_some(qualified)
}

impl Resolver<'_> {
    /// Resolves a translated expression, and returns its type if it is a column or a field.
    pub(super) fn typed_expression(
        &mut self,
        expr: &mut Expr,
        scope: &Scope<'_>,
    ) -> Option<DataType> {
        rewrite_constant(expr, scope);
        match expr {
            Expr::Identifier(name) => {
                let found = self.identifier(name, scope)?;
                if let Some(qualified) = of_merged(name, scope) {
                    *expr = qualified;
                }
                found.data_type
            }
            Expr::CompoundIdentifier(_) => self.compound_identifier(expr, scope),
            _ => {
                self.names(expr, scope);
                None
            }
        }
    }

    /// Resolves a column in place.
    pub(super) fn identifier(
        &mut self,
        name: &mut Ident,
        scope: &Scope<'_>,
    ) -> Option<OutputColumn> {
        for (level, owner) in scope.chain().enumerate() {
            match owner.find(&name.value) {
                Match::One(column) => {
                    self.check_level(level, name);
                    self.edits
                        .iter_mut()
                        .for_each(|edits| edits.note_bare(name, column, owner, scope));
                    if let Some(sources) = &mut self.sources {
                        sources.note(name, &column.name, level, owner);
                    }
                    name.value.clone_from(&column.name);
                    return Some(column.clone());
                }
                Match::Several(names) => {
                    let message = format!("column '{}' is ambiguous", name.value);
                    let error = SqlError::at(SqlErrorCode::Ambiguous, name.span, message);
                    self.errors.push(error.with_help(format!("write {}", names.join(" or "))));
                    return None;
                }
                Match::None if owner.is_open() => return None,
                Match::None => {}
            }
        }
        // Unnamed columns are named after their expression, in a spelling that binding knows.
        if !name.value.contains('(') {
            let message = format!("there is no column '{}'", name.value);
            self.unknown_column(name.span, message, &name.value, scope.column_names());
            if name.quote_style == Some('"')
                && let Some(error) = self.errors.last_mut()
            {
                let help = format!("string literals use single quotes: '{}'", name.value);
                error.help.get_or_insert(help);
            }
        }
        None
    }

    /// Resolves `relation.column.field…` or `column.field…` in place, and returns its type. A
    /// relation, even one of an outer query, takes precedence over a column that lacks the field.
    pub(super) fn compound_identifier(
        &mut self,
        expr: &mut Expr,
        scope: &Scope<'_>,
    ) -> Option<DataType> {
        if super::file_columns::join_name(expr, scope) {
            return self.typed_expression(expr, scope);
        }
        let Expr::CompoundIdentifier(names) = expr else { return None };
        let is_marked = names[0].value.is_empty();
        if is_marked {
            return None;
        }
        let mut column = None;
        for (level, scope) in scope.chain().enumerate() {
            if scope.relation(&names[0].value).is_some() {
                return self.of_relation(expr, scope, level, column.is_some());
            }
            match scope.find(&names[0].value) {
                Match::One(found) if column.is_none() => {
                    column = Some((level, found));
                    if has_field(found, &names[1]) {
                        break;
                    }
                }
                _ if scope.is_open() => return None,
                _ => {}
            }
        }
        if let Some((level, found)) = column {
            self.check_level(level, &names[0]);
            self.edits.iter_mut().for_each(|edits| edits.note_qualified(&names[0], found));
            names[0].value.clone_from(&found.name);
            let found = self.fields(&found.name, found.data_type.clone()?, &mut names[1..]);
            outer_fields(expr, 1, level);
            return found;
        }
        let first = &names[0];
        let mut known = scope.column_names();
        known.extend(scope.relations.iter().filter_map(|relation| relation.qualifier.as_deref()));
        let message = format!("there is no table or column '{}' in this query", first.value);
        self.unknown_column(first.span, message, &first.value, known);
        None
    }

    /// Resolves the rest of a name that starts with a relation `level` queries up. `is_column`
    /// indicates whether an inner query has a column with the relation's name.
    fn of_relation(
        &mut self,
        expr: &mut Expr,
        scope: &Scope<'_>,
        level: usize,
        is_column: bool,
    ) -> Option<DataType> {
        let Expr::CompoundIdentifier(names) = expr else { return None };
        let [first, column, fields @ ..] = names.as_mut_slice() else { return None };
        let relation = scope.relation(&first.value)?;
        if let Some(qualifier) = &relation.qualifier {
            first.value.clone_from(qualifier);
        }
        let Some(found) = relation.columns.find(&column.value).one() else {
            if relation.marker().is_some_and(|marker| marker == column.value) {
                relation.needs_marker.set(true);
                if is_column {
                    mark_relation(expr);
                }
                return None;
            }
            if !relation.columns.open {
                let message = format!("'{first}' has no column '{}'", column.value);
                let names = relation.columns.names().collect();
                self.unknown_column(column.span, message, &column.value, names);
            }
            return None;
        };
        self.check_level(level, column);
        self.edits.iter_mut().for_each(|edits| edits.note_qualified(column, found));
        column.value.clone_from(&found.name);
        let found = found.data_type.clone();
        let found = match found {
            Some(found) => self.fields(&column.value.clone(), found, fields),
            None => None,
        };
        outer_fields(expr, 2, level);
        if is_column {
            mark_relation(expr);
        }
        found
    }

    /// Rejects a reference to a query beyond the directly enclosing one, before version 4.
    fn check_level(&mut self, level: usize, name: &Ident) {
        if level > 1 && !self.corrects_relations() {
            let message = format!(
                "a reference to '{}' more than one query level up is not supported",
                name.value
            );
            let error = SqlError::at(SqlErrorCode::Unsupported, name.span, message);
            self.errors.push(error.with_help("use joins"));
        }
    }

    /// Returns whether whole rows and outer references follow version 4 of SQL semantics.
    pub(super) fn corrects_relations(&self) -> bool {
        self.context.semantics().version >= SemanticsVersion::V4
    }

    /// Rejects `column IN (SELECT …)` in a subquery if the column belongs to the outer query, before
    /// version 4.
    pub(super) fn no_outer_operand(&mut self, operand: &Expr, scope: &Scope<'_>) {
        if self.corrects_relations() {
            return;
        }
        let found = visit_expressions(operand, |part| {
            let name = match part {
                Expr::Identifier(name) => name,
                Expr::CompoundIdentifier(names) => &names[0],
                Expr::Subquery(_) | Expr::Exists { .. } => return ControlFlow::Break(None),
                _ => return ControlFlow::Continue(()),
            };
            let is_known = |scope: &Scope<'_>| {
                let is_open = scope.is_open();
                is_open || !matches!(scope.find(&name.value), Match::None)
            };
            let is_inner = is_known(scope) || scope.relation(&name.value).is_some();
            let is_outer = scope.outer.is_some() && !is_inner;
            if is_outer { ControlFlow::Break(Some(part.span())) } else { ControlFlow::Continue(()) }
        });
        if let ControlFlow::Break(Some(span)) = found {
            let message =
                "IN with a column of the outer query as its left operand is not supported";
            let error = SqlError::at(SqlErrorCode::Unsupported, span, message);
            self.errors.push(error.with_help("move the predicate to the outer query"));
        }
    }

    /// Resolves the fields of a column in place and returns the last one's type.
    fn fields(&mut self, column: &str, of: DataType, names: &mut [Ident]) -> Option<DataType> {
        let [first, rest @ ..] = names else { return Some(of) };
        let DataType::Struct(fields) = &of else {
            let message = format!(
                "'{column}' is of type {} and has no field '{}'",
                type_sql(&of),
                first.value
            );
            self.errors.push(SqlError::at(SqlErrorCode::Type, first.span, message));
            return None;
        };
        let Some((name, data_type)) = find_field(fields, &first.value) else {
            let message = format!("'{column}' has no field '{}'", first.value);
            let known = fields.iter().map(|field| field.name().as_str()).collect();
            self.unknown_column(first.span, message, &first.value, known);
            return None;
        };
        first.value = name;
        self.fields(&first.value.clone(), data_type, rest)
    }

    fn unknown_column(&mut self, span: Span, message: String, name: &str, known: Vec<&str>) {
        let error = SqlError::at(SqlErrorCode::UnknownColumn, span, message);
        self.errors.push(error.with_suggestion(suggest(name, known)));
    }
}

/// Extracts the column from `relation.column['key']`, which parses as a field access on `relation`.
pub(super) fn column_of_relation(root: &mut Expr, chain: &mut Vec<AccessExpr>, scope: &Scope<'_>) {
    let Expr::Identifier(first) = root else { return };
    let Some(AccessExpr::Dot(Expr::Identifier(column))) = chain.first() else { return };
    for scope in scope.chain() {
        if scope.relation(&first.value).is_some() {
            let names = vec![first.clone(), column.clone()];
            chain.remove(0);
            *root = Expr::CompoundIdentifier(names);
            return;
        }
        let found = scope.find(&first.value).one();
        let is_column = found.is_some_and(|found| has_field(found, column));
        if is_column || scope.is_open() {
            return;
        }
    }
}

/// Returns whether a column is known to have a field.
fn has_field(column: &OutputColumn, name: &Ident) -> bool {
    match &column.data_type {
        Some(DataType::Struct(fields)) => find_field(fields, &name.value).is_some(),
        _ => false,
    }
}

/// Rewrites the nested fields of an outer reference as field accesses, because DataFusion resolves
/// only the columns of an outer query. The first `count` names identify the column.
fn outer_fields(expr: &mut Expr, count: usize, level: usize) {
    let Expr::CompoundIdentifier(names) = expr else { return };
    if level == 0 || names.len() <= count {
        return;
    }
    let fields = names.split_off(count);
    let column = match names.as_slice() {
        [name] => Expr::Identifier(name.clone()),
        _ => Expr::CompoundIdentifier(std::mem::take(names)),
    };
    *expr = with_fields(column, &fields);
}

/// Marks the first part of a name as a relation, by prefixing an empty schema. DataFusion would
/// treat `name.column` as a field access if the inner query has a column `name`. It matches a
/// relation that has no schema with any schema.
fn mark_relation(expr: &mut Expr) {
    match expr {
        Expr::CompoundIdentifier(names) => names.insert(0, Ident::with_quote('`', "")),
        Expr::CompoundFieldAccess { root, .. } => mark_relation(root),
        _ => {}
    }
}

pub(super) fn find_field(fields: &Fields, name: &str) -> Option<(String, DataType)> {
    let exact = fields.iter().find(|field| field.name() == name);
    let field = exact.or_else(|| fields.iter().find(|f| f.name().eq_ignore_ascii_case(name)))?;
    Some((field.name().clone(), field.data_type().clone()))
}
