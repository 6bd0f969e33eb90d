//! Finds where the names and positions in a query get their values, so that two catalogs can be compared.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, OrderBy, OrderByKind, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind, Value, Visit,
};
use sqlparser::tokenizer::Location;

use super::Resolver;
use super::scope::{Columns, Scope};
use crate::context::QueryContext;

/// An unqualified name that means a column.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Use {
    at: Location,
    /// As it is written.
    name: String,
    /// How many queries enclose it within the one that has the column.
    level: usize,
    /// The position of the column's relation in FROM, unless it is an alias in the SELECT list.
    relation: Option<usize>,
}

/// Where a column of a SELECT or a relation is.
#[derive(PartialEq, Eq)]
enum Place {
    /// An item of the SELECT list.
    Item,
    /// A column of a `*`, from the relation at this position in FROM.
    Star(usize),
    /// The index, where ordinals or aliases count the columns.
    Index(usize),
}

/// The sources of the values in a query.
#[derive(Default)]
pub struct Sources {
    uses: BTreeSet<Use>,
    /// By the position of a clause and the name of a column.
    places: BTreeMap<(Location, String), Place>,
    /// The names for which a column of the input takes precedence over an alias.
    prefer_input: BTreeSet<Location>,
}

impl Sources {
    /// Returns a name that has another source in the same query under another catalog.
    pub fn difference<'a>(&'a self, other: &'a Self) -> Option<&'a str> {
        let used = self.uses.symmetric_difference(&other.uses).map(|used| &used.name);
        let moved = self
            .places
            .iter()
            .filter(|(key, own)| other.places.get(key).is_some_and(|place| place != *own));
        used.chain(moved.map(|((_, name), _)| name)).map(String::as_str).next()
    }

    /// Notes a SELECT whose FROM clause has been resolved.
    pub(super) fn note_select(
        &mut self,
        select: &Select,
        order_by: Option<&OrderBy>,
        scope: &Scope<'_>,
        is_postgres: bool,
    ) {
        self.prefer_input.extend(names_in(&select.group_by).into_iter().map(|(at, _)| at));
        let computed = sort_keys(order_by).filter(|key| !matches!(key, Expr::Identifier(_)));
        let computed = computed.filter(|_| is_postgres).flat_map(names_in);
        self.prefer_input.extend(computed.map(|(at, _)| at));
        // A column of a `*` keeps its name, and an item of that name gets a number.
        let at = select.select_token.0.span.start;
        let starred = select.projection.iter().flat_map(|item| starred(item, scope));
        let items = select.projection.iter().filter_map(item_name).map(|name| (name, Place::Item));
        for (name, place) in starred.chain(items) {
            self.places.entry((at, name.to_owned())).or_insert(place);
        }
    }

    /// Notes the keys of a SELECT that are the numbers of its columns.
    pub(super) fn note_ordinals(
        &mut self,
        select: &Select,
        order_by: Option<&OrderBy>,
        columns: &Columns,
    ) {
        let groups =
            if let GroupByExpr::Expressions(keys, _) = &select.group_by { &keys[..] } else { &[] };
        let distinct =
            if let Some(Distinct::On(keys)) = &select.distinct { &keys[..] } else { &[] };
        for key in sort_keys(order_by).chain(groups).chain(distinct) {
            if let Expr::Value(literal) = key
                && let Value::Number(digits, _) = &literal.value
                && let Ok(count) = digits.parse()
            {
                self.note_counted(literal.span.start, columns, count);
            }
        }
    }

    /// Notes that a clause depends on the positions of the first `count` columns.
    pub(super) fn note_counted(&mut self, at: Location, columns: &Columns, count: usize) {
        for (index, name) in columns.names().enumerate() {
            self.places.entry((at, name.to_owned())).or_insert(Place::Index(index.min(count)));
        }
    }

    /// Notes a name that `owner` has, which is `level` queries up.
    pub(super) fn note(&mut self, name: &Ident, column: &str, level: usize, owner: &Scope<'_>) {
        let at = name.span.start;
        let may_be_input = owner.aliases.exact(column).is_none() || self.prefer_input.contains(&at);
        let mut relations = owner.relations.iter().filter(|_| may_be_input);
        let relation = relations.position(|relation| relation.columns.exact(column).is_some());
        self.uses.insert(Use { at, name: name.value.clone(), level, relation });
    }
}

fn sort_keys(order_by: Option<&OrderBy>) -> impl Iterator<Item = &Expr> {
    let keys = order_by.into_iter().flat_map(|order_by| match &order_by.kind {
        OrderByKind::Expressions(keys) => &keys[..],
        OrderByKind::All(_) => &[],
    });
    keys.map(|key| &key.expr)
}

/// Returns the columns of an item that is a `*`.
fn starred<'s>(item: &SelectItem, scope: &'s Scope<'_>) -> Vec<(&'s str, Place)> {
    let relations = scope.relations.iter().enumerate().filter(|(_, relation)| match item {
        SelectItem::Wildcard(_) => true,
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
            let named = name.0.last().and_then(|part| scope.relation(&part.as_ident()?.value));
            named.is_some_and(|named| std::ptr::eq(named, *relation))
        }
        _ => false,
    });
    let columns = relations.flat_map(|(position, relation)| {
        relation.columns.shown_names().map(move |name| (name, Place::Star(position)))
    });
    columns.collect()
}

fn item_name(item: &SelectItem) -> Option<&str> {
    match item {
        SelectItem::ExprWithAlias { alias: name, .. }
        | SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some(&name.value),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(names)) => Some(&names.last()?.value),
        _ => None,
    }
}

/// Returns the position of each unqualified name, and the name in lower case.
fn names_in(node: &impl Visit) -> BTreeSet<(Location, String)> {
    let mut names = BTreeSet::new();
    let _ = visit_expressions(node, |expr| {
        if let Expr::Identifier(name) = expr {
            names.insert((name.span.start, name.value.to_lowercase()));
        }
        ControlFlow::<()>::Continue(())
    });
    names
}

/// Returns the sources of the values in a query.
///
/// # Errors
/// If it has an unknown name.
pub fn sources_of(context: QueryContext<'_>, query: &Query) -> Result<Sources, SqlErrors> {
    let mut resolver = Resolver { sources: Some(Sources::default()), ..Resolver::new(context) };
    resolver.query(&mut query.clone(), None);
    let (mut sources, written) = (resolver.sources.take().unwrap_or_default(), names_in(query));
    // Name resolution also generates names.
    sources.uses.retain(|used| written.contains(&(used.at, used.name.to_lowercase())));
    resolver.finish(sources)
}
