//! Expands `*` to the columns of a FROM clause, in the order that SQL defines.

use rainstorm_parser::parse::call;
use sqlparser::ast::{Expr, Ident, JoinConstraint, JoinOperator, ObjectNamePart, SelectItem};
use sqlparser::tokenizer::Span;

use super::relation::constraint;
use super::scope::{RelationScope, Scope};

/// A column that `*` expands to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StarColumn {
    /// The index of the column's relation in the scope. A key of FULL JOIN … USING has several, and
    /// its value is the first that is not NULL.
    pub(super) relations: Vec<usize>,
    pub(super) name: String,
}

impl StarColumn {
    /// Returns the column's expression, or `None` if one of its relations has no name.
    pub(super) fn value(&self, scope: &Scope<'_>, span: Span) -> Option<Expr> {
        let columns =
            self.relations.iter().map(|index| named(&scope.relations[*index], &self.name, span));
        let mut columns = columns.collect::<Option<Vec<_>>>()?;
        if columns.len() == 1 { columns.pop() } else { Some(call("coalesce", columns, span)) }
    }

    fn item(&self, scope: &Scope<'_>, span: Span) -> Option<SelectItem> {
        let expr = self.value(scope, span)?;
        Some(match self.relations.len() {
            1 => SelectItem::UnnamedExpr(expr),
            _ => SelectItem::ExprWithAlias { expr, alias: Ident::with_quote('`', &self.name) },
        })
    }
}

/// Returns all columns of the relation at `index` in its scope.
pub(super) fn of_relation(index: usize, relation: &RelationScope) -> Vec<StarColumn> {
    let names = relation.columns.shown_names();
    names.map(|name| StarColumn { relations: vec![index], name: name.to_owned() }).collect()
}

/// Returns the columns of a join. Those that USING or NATURAL merges come first, and are taken from
/// the preserved sides. A semi or anti join has the columns of only one side.
pub(super) fn of_join(
    operator: &mut JoinOperator,
    left: Vec<StarColumn>,
    mut right: Vec<StarColumn>,
) -> Vec<StarColumn> {
    let merged = merged(operator, &left, &right);
    match operator {
        JoinOperator::Semi(_)
        | JoinOperator::LeftSemi(_)
        | JoinOperator::Anti(_)
        | JoinOperator::LeftAnti(_) => return left,
        JoinOperator::RightSemi(_) | JoinOperator::RightAnti(_) => return right,
        _ => {}
    }
    let (mut columns, rest): (Vec<_>, Vec<_>) =
        left.into_iter().partition(|column| merged.contains(&column.name));
    columns.sort_by_key(|column| merged.iter().position(|name| *name == column.name));
    for key in &mut columns {
        let Some(other) = right.iter().find(|column| column.name == key.name) else { continue };
        match operator {
            JoinOperator::Right(_) | JoinOperator::RightOuter(_) => key.clone_from(other),
            JoinOperator::FullOuter(_) => key.relations.extend(&other.relations),
            _ => {}
        }
    }
    right.retain(|column| !merged.contains(&column.name));
    columns.extend(rest);
    columns.extend(right);
    columns
}

/// Returns the names of the columns that a join merges: in the written order for USING, and in the
/// order of the left side for NATURAL.
pub(super) fn merged(
    operator: &mut JoinOperator,
    left: &[StarColumn],
    right: &[StarColumn],
) -> Vec<String> {
    let in_both = |name: &str| {
        let has = |side: &[StarColumn]| side.iter().any(|column| column.name == name);
        has(left) && has(right)
    };
    match constraint(operator) {
        Some(JoinConstraint::Using(names)) => names
            .iter()
            .filter_map(|name| match name.0.as_slice() {
                [ObjectNamePart::Identifier(name)] => Some(name.value.clone()),
                _ => None,
            })
            .filter(|name| in_both(name))
            .collect(),
        Some(JoinConstraint::Natural) => {
            left.iter().map(|column| column.name.clone()).filter(|name| in_both(name)).collect()
        }
        _ => Vec::new(),
    }
}

/// Expands `*` over several relations, or over one with hidden columns. Returns `None` if only binding
/// knows all their columns.
pub(super) fn written_out(span: Span, scope: &Scope<'_>) -> Option<Vec<SelectItem>> {
    if let [only] = &scope.relations[..]
        && only.columns.has_hidden()
    {
        let name = |name| Expr::Identifier(Ident::with_quote_and_span('`', span, name));
        return Some(only.columns.shown_names().map(name).map(SelectItem::UnnamedExpr).collect());
    }
    if scope.relations.len() < 2 || !scope.is_known() {
        return None;
    }
    scope.shown.iter().map(|column| column.item(scope, span)).collect()
}

/// Expands `relation.*`. Returns `None` if only binding knows all its columns.
pub(super) fn of_one(relation: &RelationScope, span: Span) -> Option<Vec<SelectItem>> {
    if relation.columns.open {
        return None;
    }
    relation
        .columns
        .shown_names()
        .map(|name| named(relation, name, span).map(SelectItem::UnnamedExpr))
        .collect()
}

fn named(relation: &RelationScope, name: &str, span: Span) -> Option<Expr> {
    let exactly = |name: &str| Ident { value: name.to_owned(), quote_style: Some('`'), span };
    let names = vec![exactly(relation.qualifier.as_ref()?), exactly(name)];
    Some(Expr::CompoundIdentifier(names))
}
