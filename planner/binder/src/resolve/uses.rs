//! Finds the edits that keep the meaning of a query's text when a table's column gets a name.
//!
//! ```text
//! author renamed to writer:  SELECT author FROM notes  =>  SELECT writer AS author FROM notes
//! name added to notes:       SELECT name FROM notes, users  =>  SELECT users.name FROM notes, users
//! ```

use std::collections::BTreeSet;

use rainstorm_catalog::TableDefinition;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::parse::names::{ColumnEdit, SelectedColumn};
use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, OrderBy, OrderByKind, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, Spanned as _,
};
use sqlparser::tokenizer::{Location, Span};

use super::Resolver;
use super::scope::{Columns, Match, OutputColumn, RelationScope, Scope};
use crate::context::QueryContext;

/// A name that a column of a table is about to get.
#[derive(Debug, Clone)]
pub struct NewName {
    /// The exact name of the table.
    pub table: String,
    /// The present name of the column, unless the column is new.
    pub from: Option<String>,
    pub to: String,
}

/// The edits that have been found so far.
pub(super) struct Edits {
    change: NewName,
    found: Vec<ColumnEdit>,
    /// The position of the SELECT that names the columns of the result.
    outermost: Option<Location>,
    /// The names that are whole keys of ORDER BY or DISTINCT ON. They mean a selected column first.
    keys: BTreeSet<Location>,
    /// The positions that the columns of a `*` get when it is written out.
    stars: BTreeSet<Location>,
}

/// Returns the edits after which a query means the same with a new name.
///
/// # Errors
/// If the query has an unknown name.
pub fn edits_for(
    context: QueryContext<'_>,
    query: &Query,
    change: &NewName,
) -> Result<Vec<ColumnEdit>, SqlErrors> {
    let outermost = first_select(&query.body).map(|select| select.select_token.0.span.start);
    let edits = Edits {
        change: change.clone(),
        found: Vec::new(),
        outermost,
        keys: BTreeSet::new(),
        stars: BTreeSet::new(),
    };
    let mut resolver = Resolver { edits: Some(edits), ..Resolver::new(context) };
    resolver.query(&mut query.clone(), None);
    let found = resolver.edits.take().map_or_default(|edits| edits.found);
    resolver.finish(found)
}

fn first_select(body: &SetExpr) -> Option<&Select> {
    match body {
        SetExpr::Select(select) => Some(select),
        SetExpr::Query(query) => first_select(&query.body),
        SetExpr::SetOperation { left, .. } => first_select(left),
        _ => None,
    }
}

impl Edits {
    /// Marks the renamed column among those of a table.
    pub(super) fn mark(&self, table: &TableDefinition, columns: &mut Columns) {
        for column in columns.list.iter_mut().filter(|_| table.name == self.change.table) {
            column.is_renamed = self.change.from.as_ref() == Some(&column.name);
        }
    }

    /// Returns the number of edits, to tell later whether a part of the query has got any.
    pub(super) fn count(&self) -> usize {
        self.found.len()
    }

    /// Notes a name without a qualifier. `owner` is the level of `scope` in which it was found.
    pub(super) fn note_bare(
        &mut self,
        name: &Ident,
        column: &OutputColumn,
        owner: &Scope<'_>,
        scope: &Scope<'_>,
    ) {
        if owner.aliases.exact(&column.name).is_some() && self.keys.contains(&name.span.start) {
            return;
        }
        let input = owner
            .relations
            .iter()
            .find_map(|relation| Some((relation, relation.columns.exact(&column.name)?)));
        let Some((relation, input)) = input else { return };
        let new = &self.change.to;
        let is_taken = |scope: &Scope<'_>| {
            let mut names = scope
                .relations
                .iter()
                .flat_map(|relation| relation.columns.names())
                .chain(scope.aliases.names());
            names.any(|name| name.eq_ignore_ascii_case(new))
        };
        let qualifier = relation.name().map(str::to_owned);
        let (to, qualifier) = if input.is_renamed {
            (Some(new.clone()), qualifier.filter(|_| scope.chain().any(is_taken)))
        } else if input.name.eq_ignore_ascii_case(new) && owner.merged_from(&input.name).is_none() {
            (None, qualifier)
        } else {
            return;
        };
        self.found.push(ColumnEdit::Name {
            at: name.span,
            from: input.name.clone(),
            qualifier,
            to,
        });
    }

    /// Notes a name that follows its relation.
    pub(super) fn note_qualified(&mut self, name: &Ident, column: &OutputColumn) {
        if column.is_renamed {
            let to = Some(self.change.to.clone());
            self.found.push(ColumnEdit::Name {
                at: name.span,
                from: column.name.clone(),
                qualifier: None,
                to,
            });
        }
    }

    /// Returns whether an item is the renamed column, written out for a `*`. Its edit then has the star's position.
    pub(super) fn is_from_star(&self, count: usize, name: &str) -> bool {
        matches!(&self.found[count..], [ColumnEdit::Name { at, from, to: Some(_), .. }]
            if from == name && self.stars.contains(&at.start))
    }

    /// Makes an item without an alias keep its name, if it has got an edit since there were `count`.
    pub(super) fn note_item(&mut self, select: Span, count: usize, name: &str) {
        let renamed = self.found[count..].iter().find_map(|edit| match edit {
            ColumnEdit::Name { at, from, .. }
                if name.to_lowercase().contains(&from.to_lowercase()) =>
            {
                Some(*at)
            }
            _ => None,
        });
        let is_only_qualified = matches!(&self.found[count..], [ColumnEdit::Name { from, to: None, .. }] if from == name);
        if let Some(within) =
            renamed.filter(|at| !is_only_qualified && !self.stars.contains(&at.start))
        {
            self.found.push(ColumnEdit::Alias { select, within, name: name.to_owned() });
        }
    }

    /// Notes the keys and the stars of a SELECT whose FROM clause has been resolved.
    pub(super) fn note_select(
        &mut self,
        select: &Select,
        order_by: Option<&OrderBy>,
        scope: &Scope<'_>,
    ) {
        let sorted = order_by.iter().flat_map(|order_by| match &order_by.kind {
            OrderByKind::Expressions(keys) => &keys[..],
            OrderByKind::All(_) => &[],
        });
        let distinct =
            if let Some(Distinct::On(keys)) = &select.distinct { &keys[..] } else { &[] };
        for key in sorted.map(|key| &key.expr).chain(distinct) {
            if let Expr::Identifier(name) = key {
                self.keys.insert(name.span.start);
            }
        }
        self.stars.extend(select.projection.iter().filter_map(|item| match item {
            SelectItem::Wildcard(options) => Some(options.wildcard_token.0.span.start),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                Some(name.span().start)
            }
            _ => None,
        }));
        self.note_groups(select, scope);
        if self.outermost == Some(select.select_token.0.span.start) {
            let stars = select.projection.iter().filter_map(|item| self.expanded(item, scope));
            self.found.extend(stars.collect::<Vec<_>>());
        }
    }

    /// Replaces an alias in GROUP BY with its position, if a column of the input would take precedence.
    fn note_groups(&mut self, select: &Select, scope: &Scope<'_>) {
        let GroupByExpr::Expressions(groups, _) = &select.group_by else { return };
        let is_new = |name: &Ident| name.value.eq_ignore_ascii_case(&self.change.to);
        let mut items = select.projection.iter().map_while(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } => Some(is_new(alias)),
            SelectItem::UnnamedExpr(_) => Some(false),
            _ => None,
        });
        let Some(index) = items.position(|has_name| has_name) else { return };
        for group in groups {
            if let Expr::Identifier(name) = group
                && is_new(name)
                && matches!(scope.find(&name.value), Match::None)
            {
                self.found.push(ColumnEdit::Position { at: name.span, number: index + 1 });
            }
        }
    }

    /// Lists the columns of a `*` that has the renamed one.
    fn expanded(&self, item: &SelectItem, scope: &Scope<'_>) -> Option<ColumnEdit> {
        let (options, shown): (_, Vec<(&RelationScope, &str)>) = match item {
            SelectItem::Wildcard(options) => {
                let shown = scope
                    .shown
                    .iter()
                    .map(|column| (&scope.relations[column.relations[0]], &*column.name));
                (options, shown.collect())
            }
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(name),
                options,
            ) => {
                let relation = scope.relation(&name.0.last()?.as_ident()?.value)?;
                (options, relation.columns.shown_names().map(|name| (relation, name)).collect())
            }
            _ => return None,
        };
        let selected = |(relation, name): (&RelationScope, &str)| SelectedColumn {
            qualifier: relation.name().filter(|_| scope.relations.len() > 1).map(str::to_owned),
            name: name.to_owned(),
            renamed_to: relation
                .columns
                .exact(name)
                .filter(|column| column.is_renamed)
                .map(|_| self.change.to.clone()),
        };
        let columns: Vec<_> = shown.into_iter().map(selected).collect();
        let has_renamed = columns.iter().any(|column| column.renamed_to.is_some());
        has_renamed.then_some(ColumnEdit::Star { at: options.wildcard_token.0.span, columns })
    }
}
