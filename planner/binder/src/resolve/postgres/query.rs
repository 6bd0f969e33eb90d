//! PostgreSQL's rules for whole clauses: the order of NULL, and the types of VALUES, of set
//! operations and of assigned values.

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::parse::{call, cast, custom_type, snippet};
use sqlparser::ast::{
    Expr, FunctionArgumentClause, FunctionArguments, GroupByExpr, Ident, LimitClause, OrderBy,
    OrderByExpr, OrderByKind, Query, Select, SelectItem, SetExpr, Spanned as _, TableFactor, Value,
    Values,
};

use super::characters::{match_padding, pad};
use super::select::value_of;
use super::template::{literal, number, string, taken};
use crate::resolve::Resolver;
use crate::resolve::scope::{Columns, Scope};
use crate::resolve::types::{Target, named_type};
use rainstorm_core::sql_type::SqlType;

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
            if may_be_float(expr) && named_type(&data_type.to_string()).leaf().is_decimal() =>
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

    /// Translates VALUES, and returns the types of its columns.
    pub(in crate::resolve) fn translate_values(
        &mut self,
        values: &mut Values,
        targets: &[Option<Target>],
        scope: &Scope<'_>,
    ) -> Vec<SqlType> {
        let width = values.rows.iter().map(|row| row.content.len()).max().unwrap_or(0);
        let column = |index: usize| {
            let cells = values.rows.iter_mut().filter_map(|row| row.content.get_mut(index));
            let mut cells: Vec<_> = cells.map(|cell| (self.translate(cell, scope), cell)).collect();
            if let Some(Some(target)) = targets.get(index) {
                // The common type of a float and an exact number would be a float.
                let is_mixed = cells.iter().any(|(kind, _)| !kind.leaf().is_float());
                for (kind, cell) in &mut cells {
                    if is_mixed && self.round_floats(cell, kind, &target.sql_type) {
                        **cell = cast(taken(cell), custom_type(target.sql()));
                    } else {
                        self.assign(cell, kind, target);
                    }
                }
                return SqlType::Other;
            }
            let common = SqlType::common(cells.iter().map(|(kind, _)| kind));
            for (kind, cell) in &mut cells {
                self.give_type(cell, kind, &common);
                match_padding(cell, kind, &common);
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
            let common = SqlType::common([&column.kind, &other.kind]);
            for (side, kind) in [(&mut *left, &column.kind), (&mut *right, &other.kind)] {
                self.change_literals(side, index, &|resolver, literal| {
                    resolver.give_type(literal, kind, &common);
                });
                if *common.leaf() == SqlType::Bpchar(None) {
                    self.change_values(side, index, &|_, value| pad(value, kind));
                }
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
        self.change_values(body, index, &|resolver, value| {
            if string(value).is_some() {
                let written = value.clone();
                change(resolver, value);
                if *value != written {
                    resolver.names(value, &Scope::default());
                }
            }
        });
    }

    /// Changes the expressions of a column of a resolved query, unless they come from `*`.
    fn change_values(
        &mut self,
        body: &mut SetExpr,
        index: usize,
        change: &dyn Fn(&mut Self, &mut Expr),
    ) {
        match body {
            SetExpr::Query(query) => self.change_values(&mut query.body, index, change),
            SetExpr::SetOperation { left, right, .. } => {
                self.change_values(left, index, change);
                self.change_values(right, index, change);
            }
            SetExpr::Select(select) => {
                let is_value = |item: &&mut SelectItem| value_of(item).is_some();
                match select.projection.iter_mut().take_while(is_value).nth(index) {
                    Some(SelectItem::ExprWithAlias { expr, .. }) => change(self, expr),
                    Some(item) => {
                        let SelectItem::UnnamedExpr(expr) = item else { return };
                        let name = match &*expr {
                            Expr::Identifier(name) => Some(name.clone()),
                            Expr::CompoundIdentifier(names) => names.last().cloned(),
                            _ => None,
                        };
                        change(self, expr);
                        if let Some(alias) = name.filter(|_| matches!(expr, Expr::Function(_))) {
                            *item = SelectItem::ExprWithAlias { expr: taken(expr), alias };
                        }
                    }
                    None => {}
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
                Some(target) if column.kind == SqlType::Untyped => {
                    self.change_literals(&mut query.body, index, &|resolver, it| {
                        resolver.assign(it, &SqlType::Untyped, target);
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
    pub(in crate::resolve) fn assign(&mut self, value: &mut Expr, from: &SqlType, target: &Target) {
        let (to, is_literal) =
            (&target.sql_type, *from == SqlType::Untyped && string(value).is_some());
        if *from == SqlType::Untyped && !is_literal {
            return;
        }
        let is_written = target.is_of_sink && *from == SqlType::Interval;
        let is_new = is_written || to.is_logical() || (is_literal && to.element().is_some());
        let rounds = to.leaf().is_integer() && (from.leaf().is_decimal() || from.leaf().is_float());
        let drops_time = *to == SqlType::Date && from.is_timestamp();
        let prints = to.is_text() && !to.is_enum() && !from.is_text() && *from != SqlType::Other;
        let is_corrected = self.is_postgres() && self.version() >= SemanticsVersion::V4;
        if self.round_floats(value, from, to) {
            return;
        }
        if is_corrected && from.is_decimal() && to.is_float() {
            self.convert(value, from, to);
        } else if is_literal && self.is_postgres() && to.is_timestamp() {
            self.cast(value, from, target);
        } else if is_new || self.is_postgres() && (is_literal || rounds || drops_time || prints) {
            match value {
                // Unlike a cast, an assignment cuts no string.
                Expr::Array(_) => {
                    let sql_type = to
                        .clone()
                        .map_leaf(|leaf| if leaf.is_text() { SqlType::Text } else { leaf });
                    self.cast(value, from, &Target { sql_type, ..target.clone() });
                }
                _ => self.convert(value, from, to),
            }
        }
        if *from.leaf() == SqlType::Bpchar(None) {
            match_padding(value, from, to);
        }
        // From version 5 on, the plan applies the length.
        let is_limited =
            self.is_postgres() && !self.has_exact_types() && target.is_managed && to.is_text();
        let text = string(value).filter(|_| !crate::samples::are_wanted());
        let fits = |length| text.is_some_and(|text| text.chars().count() as u64 <= length);
        if let Some(length) = to.length().filter(|length| is_limited && !fits(*length)) {
            *value = self.filled("postgres_fit($0, $1)", &[taken(value), number(length)]);
        }
    }
}
