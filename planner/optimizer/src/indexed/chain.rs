//! Analyzes a managed relation with the filters and projections above it.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::utils::{split_binary, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Expr, Like, LogicalPlan, Operator, TableScan, lit};
use rainstorm_core::connector::timeline::{ManagedScan, Reads};
use rainstorm_core::graph::QueryTable;
use rainstorm_functions::{EQUAL_FLOATS, EQUAL_NANS};

use super::Expression;
use super::expression::schema_of;
use super::plan::{ColumnBound, RowStep, TableRead};

/// A relation with its steps, and what its conditions say about its columns.
#[derive(Debug, Clone)]
pub(super) struct Chain {
    pub(super) read: TableRead,
    /// The key if there is one, and then the other indexes.
    pub(super) indexes: Vec<Vec<usize>>,
    /// The stored column that each column of the result is, if any.
    pub(super) origins: Vec<Option<usize>>,
    /// The values that a stored column may have. `None` stands for IS NULL.
    pub(super) values: Vec<(usize, Vec<Option<Expression>>)>,
    pub(super) bounds: Vec<(usize, ColumnBound)>,
}

impl Chain {
    /// Returns `None` for any other plan. With `reads_key`, the columns of the key are read in any case.
    pub(super) fn of(plan: &LogicalPlan, levels: usize, reads_key: bool) -> Option<Self> {
        let below = |input| Self::of(input, levels.checked_sub(1)?, reads_key);
        match plan {
            LogicalPlan::TableScan(scan) => Self::of_scan(scan, reads_key),
            LogicalPlan::SubqueryAlias(alias) => below(&alias.input),
            LogicalPlan::Filter(filter) => {
                below(&filter.input)?.filtered(&filter.predicate, filter.input.schema())
            }
            LogicalPlan::Projection(projection) => {
                let (chain, input) = (below(&projection.input)?, projection.input.schema());
                let exprs = projection.expr.iter().map(|expr| Expression::compile(expr, input));
                let origins =
                    projection.expr.iter().map(|expr| chain.origin(expr, input)).collect();
                Some(chain.projected(exprs.collect::<Option<_>>()?, origins, &projection.schema))
            }
            _ => None,
        }
    }

    fn of_scan(scan: &TableScan, reads_key: bool) -> Option<Self> {
        let spec = QueryTable::spec_of(&scan.source).filter(|spec| spec.prepare.is_empty())?;
        let ManagedScan { relation, reads, indexes, .. } =
            ManagedScan::of(&spec.options).ok()??;
        (reads == Reads::Rows && !relation.is_log).then_some(())?;
        let stored = |name: &str| {
            let (position, field) = relation.schema.fields().find(name)?;
            let declared = spec.table_schema.field_with_name(name).ok()?;
            (declared.data_type() == field.data_type()).then_some(position)
        };
        let returned = scan.projected_schema.fields().iter().map(|field| stored(field.name()));
        let returned: Vec<_> = returned.collect::<Option<_>>()?;
        let compared = scan.filters.iter().flat_map(Expr::column_refs).map(|it| stored(&it.name));
        let key = relation.key.iter().filter(|_| reads_key).chain(&returned).copied().map(Some);
        let columns: Vec<_> =
            compared.chain(key).collect::<Option<BTreeSet<_>>>()?.into_iter().collect();
        let schema = Arc::new(relation.schema.project(&columns).ok()?);
        let named = DFSchema::try_from_qualified_schema(scan.table_name.clone(), &schema).ok()?;
        let indexes = [relation.key.clone()].into_iter().chain(indexes).filter(|index| {
            let has_order = |column: &usize| is_ordered(relation.schema.field(*column).data_type());
            !index.is_empty() && index.iter().all(has_order)
        });
        let (indexes, output) = (indexes.collect(), Arc::clone(&schema));
        let origins = columns.iter().copied().map(Some).collect();
        let read =
            TableRead { relation, columns: columns.clone(), schema, steps: Vec::new(), output };
        let chain = Self { read, indexes, origins, values: Vec::new(), bounds: Vec::new() };
        let chain = scan.filters.iter().try_fold(chain, |chain, it| chain.filtered(it, &named))?;
        if returned == columns {
            return Some(chain);
        }
        let position =
            |column: &usize| Expression::column(columns.partition_point(|it| it < column));
        let exprs = returned.iter().map(position).collect();
        Some(chain.projected(
            exprs,
            returned.into_iter().map(Some).collect(),
            &scan.projected_schema,
        ))
    }

    fn projected(
        mut self,
        exprs: Vec<Expression>,
        origins: Vec<Option<usize>>,
        to: &DFSchema,
    ) -> Self {
        (self.origins, self.read.output) = (origins, schema_of(to));
        self.read.steps.push(RowStep::Project(exprs, Arc::clone(&self.read.output)));
        self
    }

    pub(super) fn filtered(mut self, predicate: &Expr, schema: &DFSchema) -> Option<Self> {
        self.read.steps.push(RowStep::Filter(Expression::compile(predicate, schema)?));
        for condition in split_conjunction(predicate) {
            match self.allowed_values(condition, schema) {
                Some(values) => self.values.push(values),
                None => self.bounds.extend(self.bounds_of(condition, schema).into_iter().flatten()),
            }
        }
        Some(self)
    }

    /// Returns the stored column that an expression is.
    fn origin(&self, expr: &Expr, schema: &DFSchema) -> Option<usize> {
        match expr {
            Expr::Alias(alias) => self.origin(&alias.expr, schema),
            Expr::Column(column) => self.origins[schema.maybe_index_of_column(column)?],
            _ => None,
        }
    }

    /// Returns the stored column that has the equality and the order of an expression.
    pub(super) fn compared(&self, expr: &Expr, schema: &DFSchema) -> Option<usize> {
        match expr {
            Expr::ScalarFunction(call) if [EQUAL_FLOATS, EQUAL_NANS].contains(&call.name()) => {
                self.compared(call.args.first()?, schema)
            }
            Expr::Cast(cast) => self.compared(&cast.expr, schema).filter(|column| {
                let from = self.read.relation.schema.field(*column).data_type();
                keeps_order(from, cast.field.data_type())
            }),
            other => self.origin(other, schema),
        }
    }

    /// Matches a comparison of a column with a constant, and returns it with the column on the left.
    fn comparison(&self, expr: &Expr, schema: &DFSchema) -> Option<(usize, Operator, Expression)> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else { return None };
        match self.compared(left, schema) {
            Some(column) => Some((column, *op, Expression::constant(right)?)),
            None => Some((self.compared(right, schema)?, op.swap()?, Expression::constant(left)?)),
        }
    }

    fn allowed_values(
        &self,
        condition: &Expr,
        schema: &DFSchema,
    ) -> Option<(usize, Vec<Option<Expression>>)> {
        let truth = |value: bool| vec![Expression::constant(&lit(value))];
        match condition {
            Expr::IsTrue(inner) => self.allowed_values(inner, schema),
            Expr::IsNull(column) => Some((self.compared(column, schema)?, vec![None])),
            Expr::Column(_) => Some((self.origin(condition, schema)?, truth(true))),
            Expr::Not(column) => Some((self.origin(column, schema)?, truth(false))),
            Expr::InList(InList { expr, list, negated: false }) => {
                let column = self.compared(expr, schema)?;
                let values = list.iter().map(|item| Expression::constant(item).map(Some));
                Some((column, values.collect::<Option<_>>()?))
            }
            Expr::BinaryExpr(BinaryExpr { op: Operator::Or, .. }) => {
                let mut parts = split_binary(condition, Operator::Or).into_iter();
                let (column, mut all) = self.allowed_values(parts.next()?, schema)?;
                for part in parts {
                    all.extend(self.allowed_values(part, schema).filter(|it| it.0 == column)?.1);
                }
                Some((column, all))
            }
            _ => {
                let (column, op, value) = self.comparison(condition, schema)?;
                (op == Operator::Eq).then(|| (column, vec![Some(value)]))
            }
        }
    }

    fn bounds_of(&self, condition: &Expr, schema: &DFSchema) -> Option<Vec<(usize, ColumnBound)>> {
        if let Expr::Like(like) = condition {
            let column = self.origin(&like.expr, schema)?;
            return Some(prefix_bounds(like)?.into_iter().map(|bound| (column, bound)).collect());
        }
        let (column, op, value) = self.comparison(condition, schema)?;
        let is_lower = matches!(op, Operator::Gt | Operator::GtEq);
        (is_lower || matches!(op, Operator::Lt | Operator::LtEq)).then_some(())?;
        // An index has one zero, and a comparison may have two.
        let is_inclusive = matches!(op, Operator::GtEq | Operator::LtEq)
            || self.read.relation.schema.field(column).data_type().is_floating();
        Some(vec![(column, ColumnBound { value, is_lower, is_inclusive })])
    }
}

/// Returns the bounds of the strings that begin like a pattern.
fn prefix_bounds(like: &Like) -> Option<Vec<ColumnBound>> {
    let pattern = like.pattern.as_literal()?.try_as_str()??;
    let prefix = pattern.split(['%', '_', like.escape_char.unwrap_or('\\')]).next()?;
    let last = prefix.chars().next_back().filter(|_| !like.negated && !like.case_insensitive)?;
    let stem = &prefix[..prefix.len() - last.len_utf8()];
    let after = char::from_u32(u32::from(last) + 1).map(|next| format!("{stem}{next}"));
    let bound = |text: String, is_lower: bool| {
        let value = Expression::constant(&lit(ScalarValue::Utf8View(Some(text))))?;
        Some(ColumnBound { value, is_lower, is_inclusive: is_lower })
    };
    let bounds = [bound(prefix.to_owned(), true), after.and_then(|after| bound(after, false))];
    Some(bounds.into_iter().flatten().collect())
}

/// Returns whether an index has the values of a type in the order of SQL.
pub(super) fn is_ordered(data_type: &DataType) -> bool {
    !data_type.is_nested() && !matches!(data_type, DataType::Interval(_))
}

/// Returns whether a cast gives different values different results, in the same order.
fn keeps_order(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Timestamp(unit, zone), DataType::Timestamp(finer, other)) => {
            unit <= finer && zone == other
        }
        (DataType::Decimal128(_, scale), DataType::Decimal128(_, greater)) => scale <= greater,
        (DataType::Float32, DataType::Float64) => true,
        _ if from.is_signed_integer() => {
            to.is_signed_integer() && from.primitive_width() <= to.primitive_width()
        }
        _ => from.is_string() && to.is_string(),
    }
}
