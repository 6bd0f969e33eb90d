//! PostgreSQL's rules for whole clauses: the order of NULL, and the types of VALUES, of set
//! operations and of assigned values.

use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::parse::{call, cast, custom_type, snippet};
use rainstorm_parser::types::declared_length;
use sqlparser::ast::{
    Expr, FunctionArgumentClause, FunctionArguments, GroupByExpr, Ident, LimitClause, OrderBy,
    OrderByExpr, OrderByKind, Query, Select, SelectItem, SetExpr, Spanned as _, TableFactor, Value,
    Values,
};

use super::template::{literal, number, string, taken};
use crate::resolve::Resolver;
use crate::resolve::kind::Kind;
use crate::resolve::scope::{Columns, Scope};

/// A column that a value is assigned to.
#[derive(Debug, Clone)]
pub struct Target {
    kind: Kind,
    declared: String,
    /// The length that its values must not exceed. Other systems check their own tables.
    length: Option<u64>,
}

impl Target {
    pub fn of(table: &TableDefinition, column: &Column) -> Self {
        let of_enum = table.enum_type_of(&column.name).map(|name| Kind::Enum(name.into()));
        let kind = of_enum.unwrap_or_else(|| Kind::of_column(&column.declared, &column.data_type));
        let length = declared_length(&column.declared)
            .filter(|_| kind.is_text() && table.managed().is_some());
        Self { kind, declared: column.declared.clone(), length }
    }
}

/// Sorts NULL as the greatest value, unless the key says where it goes.
pub(super) fn nulls_last(key: &mut OrderByExpr) {
    key.options.nulls_first.get_or_insert(key.options.asc == Some(false));
}

/// Makes a plain SELECT of one column return the array of its values. Returns `None` for any other.
pub(super) fn aggregate_as_array(select: &mut Select, order: Option<OrderByKind>) -> Option<()> {
    let is_grouped =
        !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    let [SelectItem::UnnamedExpr(value) | SelectItem::ExprWithAlias { expr: value, .. }] =
        &mut select.projection[..]
    else {
        return None;
    };
    let mut aggregate = call("array_agg", vec![value.clone()], value.span());
    if let (Expr::Function(call), Some(OrderByKind::Expressions(mut keys))) =
        (&mut aggregate, order)
        && let FunctionArguments::List(list) = &mut call.args
    {
        keys.iter_mut()
            .filter(|key| key.expr == number(1))
            .for_each(|key| key.expr = value.clone());
        list.clauses.push(FunctionArgumentClause::OrderBy(keys));
    }
    *value = aggregate;
    (!is_grouped && select.distinct.is_none()).then_some(())
}

/// Hides a cell's cast to a decimal in a call, if its operand may be a float. The search for the
/// column's type would take it for one of DataFusion's, and remove it.
fn keep_cast(cell: &mut Expr) {
    let may_be_float = |value: &Expr| match literal(value) {
        Some(Value::Number(digits, _)) => digits.contains(['e', 'E']),
        other => other.is_none(),
    };
    match cell {
        Expr::Nested(inner) => keep_cast(inner),
        Expr::Cast { expr, data_type, .. }
            if may_be_float(expr) && Kind::named(&data_type.to_string()).leaf().is_decimal() =>
        {
            let span = cell.span();
            *cell = call("coalesce", vec![taken(cell)], span);
        }
        _ => {}
    }
}

impl Resolver<'_> {
    /// Translates ORDER BY, LIMIT and OFFSET, apart from the expressions of the keys.
    pub(in crate::resolve) fn translate_clauses(&self, query: &mut Query) {
        if !self.is_postgres() {
            return;
        }
        if let Some(OrderBy { kind: OrderByKind::Expressions(keys), .. }) = &mut query.order_by {
            keys.iter_mut().for_each(nulls_last);
        }
        if let Some(LimitClause::LimitOffset { limit, offset, .. }) = &mut query.limit_clause {
            limit.take_if(|limit| limit.to_string() == "NULL");
            for count in limit.iter_mut().chain(offset.as_mut().map(|offset| &mut offset.value)) {
                let value = if let Expr::Cast { expr, .. } = &*count { expr } else { &*count };
                if let Ok(rows) =
                    string(value).map_or_else(|| value.to_string(), str::to_owned).parse::<u64>()
                {
                    *count = number(rows);
                }
            }
        }
    }

    /// Translates VALUES, and returns the kinds of its columns.
    pub(in crate::resolve) fn translate_values(
        &mut self,
        values: &mut Values,
        targets: &[Option<Target>],
        scope: &Scope<'_>,
    ) -> Vec<Kind> {
        let width = values.rows.iter().map(|row| row.content.len()).max().unwrap_or(0);
        let column = |index: usize| {
            let cells = values.rows.iter_mut().filter_map(|row| row.content.get_mut(index));
            let mut cells: Vec<_> = cells.map(|cell| (self.translate(cell, scope), cell)).collect();
            if let Some(Some(target)) = targets.get(index) {
                // The common type of a float and an exact number would be a float.
                let is_mixed = cells.iter().any(|(kind, _)| !kind.leaf().is_float());
                for (kind, cell) in &mut cells {
                    if is_mixed && self.round_floats(cell, kind, &target.kind) {
                        **cell = cast(taken(cell), custom_type(target.declared.clone()));
                    } else {
                        self.assign(cell, kind, target);
                    }
                }
                return Kind::Other;
            }
            let common = Kind::common(cells.iter().map(|(kind, _)| kind));
            for (kind, cell) in &mut cells {
                self.give_type(cell, kind, &common);
            }
            common.settled()
        };
        let kinds = (0..width).map(column).collect();
        if values.rows.len() > 1 && self.version() >= SemanticsVersion::V4 {
            values.rows.iter_mut().flat_map(|row| &mut row.content).for_each(keep_cast);
        }
        kinds
    }

    /// Gives the literals on each side of a set operation the type of the other side.
    pub(in crate::resolve) fn unify_sides(
        &mut self,
        [left, right]: [&mut SetExpr; 2],
        columns: &mut Columns,
        others: &Columns,
    ) {
        for (index, (column, other)) in columns.list.iter_mut().zip(&others.list).enumerate() {
            let common = Kind::common([&column.kind, &other.kind]);
            for (side, kind) in [(&mut *left, &column.kind), (&mut *right, &other.kind)] {
                self.change_literals(side, index, &|resolver, literal| {
                    resolver.give_type(literal, kind, &common);
                });
            }
            column.kind = common;
        }
    }

    /// Changes the string literals in a column of a resolved query.
    fn change_literals(
        &mut self,
        body: &mut SetExpr,
        index: usize,
        change: &dyn Fn(&mut Self, &mut Expr),
    ) {
        match body {
            SetExpr::Query(query) => self.change_literals(&mut query.body, index, change),
            SetExpr::SetOperation { left, right, .. } => {
                self.change_literals(left, index, change);
                self.change_literals(right, index, change);
            }
            SetExpr::Select(select) => {
                let mut values = select.projection.iter_mut().map_while(|item| match item {
                    SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
                        Some(expr)
                    }
                    _ => None,
                });
                if let Some(value) = values.nth(index).filter(|value| string(value).is_some()) {
                    let written = value.clone();
                    change(self, value);
                    if *value != written {
                        self.names(value, &Scope::default());
                    }
                }
            }
            _ => {}
        }
    }

    /// Converts the columns of a resolved query for those that they are assigned to.
    pub(in crate::resolve) fn assign_columns(
        &mut self,
        query: &mut Query,
        columns: &Columns,
        targets: &[Option<Target>],
    ) {
        if columns.open || matches!(*query.body, SetExpr::Values(_)) {
            return;
        }
        let (mut items, mut is_changed) = (Vec::new(), false);
        for (index, column) in columns.list.iter().enumerate() {
            let name = Ident::with_quote('`', &column.name);
            let mut expr = Expr::Identifier(name.clone());
            match targets.get(index).and_then(Option::as_ref) {
                Some(target) if column.kind == Kind::Untyped => {
                    self.change_literals(&mut query.body, index, &|resolver, it| {
                        resolver.assign(it, &Kind::Untyped, target);
                    });
                }
                Some(target) => self.assign(&mut expr, &column.kind, target),
                None => {}
            }
            is_changed |= !matches!(expr, Expr::Identifier(_));
            items.push(SelectItem::ExprWithAlias { expr, alias: name });
        }
        let mut outer =
            is_changed.then(|| snippet::query("SELECT 1 FROM (SELECT 1) AS `assigned row`"));
        if let Some(outer) = &mut outer
            && let SetExpr::Select(select) = &mut *outer.body
            && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
        {
            self.names(&mut items, &Scope::open());
            std::mem::swap(query, subquery);
            select.projection = items;
            std::mem::swap(query, outer);
        }
    }

    /// Converts a value for its column, where the assignment of the default dialect would differ.
    pub(in crate::resolve) fn assign(&mut self, value: &mut Expr, from: &Kind, target: &Target) {
        let (to, is_literal) = (&target.kind, *from == Kind::Untyped && string(value).is_some());
        if *from == Kind::Untyped && !is_literal {
            return;
        }
        let is_new = to.is_logical() || (is_literal && to.element().is_some());
        let rounds = to.leaf().is_integer() && (from.leaf().is_decimal() || from.leaf().is_float());
        let drops_time = *to == Kind::Date && matches!(from, Kind::Timestamp | Kind::Instant);
        let prints = to.is_text() && !to.is_enum() && !from.is_text() && *from != Kind::Other;
        let is_corrected = self.is_postgres() && self.version() >= SemanticsVersion::V4;
        if self.round_floats(value, from, to) {
            return;
        }
        if is_corrected && from.is_decimal() && to.is_float() {
            self.convert(value, from, to);
        } else if is_literal && self.is_postgres() && matches!(to, Kind::Timestamp | Kind::Instant)
        {
            self.cast(value, from, &target.declared);
        } else if is_new || self.is_postgres() && (is_literal || rounds || drops_time || prints) {
            match value {
                Expr::Array(_) => drop(self.cast(value, from, &target.declared)),
                _ => self.convert(value, from, to),
            }
        }
        let text = string(value).filter(|_| !crate::samples::are_wanted());
        let fits = |length| text.is_some_and(|text| text.chars().count() as u64 <= length);
        if let Some(length) = target.length.filter(|length| self.is_postgres() && !fits(*length)) {
            *value = self.filled("postgres_fit($0, $1)", &[taken(value), number(length)]);
        }
    }
}
