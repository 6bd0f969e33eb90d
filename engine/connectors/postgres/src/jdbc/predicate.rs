//! Translates filters to SQL for the server.
//!
//! The server's types may compare differently from the declared ones. So a predicate only has to keep
//! all rows that its filter keeps, and the source applies the filter again.

use arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::TreeNode;
use datafusion::logical_expr::{Expr, Operator};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, Literal,
};

use crate::catalog::{RemoteColumn, RemoteTable};
use crate::types::{Family, TextEncoder};

/// The values of a statement. COPY takes no parameters, so they are set as settings of the session.
#[derive(Debug, Default, Clone)]
pub(super) struct Parameters(pub(super) Vec<String>);

impl Parameters {
    /// The statement that sets the values, which are its one parameter.
    pub(super) const SET: &str = "SELECT count(set_config('rainstorm.p' || n, v, false)) FROM unnest($1::text[]) WITH ORDINALITY t (v, n)";

    /// Adds a value, and returns the SQL that reads it with this type.
    pub(super) fn add(&mut self, value: String, type_name: &str) -> String {
        self.0.push(value);
        format!("current_setting('rainstorm.p{}')::{type_name}", self.0.len())
    }
}

/// Returns whether a filter only compares columns with constants.
pub(super) fn is_simple(filter: &Expr) -> bool {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    let is_other = |part: &Expr| {
        Ok(match part {
            Expr::BinaryExpr(binary) => {
                ![And, Or, Eq, NotEq, Lt, LtEq, Gt, GtEq].contains(&binary.op)
            }
            Expr::Cast(cast) => *cast.field.data_type() != DataType::Int64,
            Expr::Column(_)
            | Expr::Literal(..)
            | Expr::InList(_)
            | Expr::IsNull(_)
            | Expr::IsNotNull(_) => false,
            _ => true,
        })
    };
    filter.exists(is_other).is_ok_and(|has_other| !has_other)
}

/// Returns whether a value can be sent for comparison with a column of this family. If not, it
/// equals no value of that column.
pub(super) fn is_valid(text: &str, family: Family) -> bool {
    let fits = |(index, byte): (usize, u8)| match index {
        8 | 13 | 18 | 23 => byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    match family {
        Family::Uuid => text.len() == 36 && text.bytes().enumerate().all(fits),
        Family::Date | Family::Timestamp => {
            text.starts_with(|it: char| it.is_ascii_digit()) && !text.starts_with("0000")
        }
        _ => !text.contains('\0'),
    }
}

/// Translates the filters over one table.
pub(super) struct Translator<'a> {
    pub(super) table: &'a RemoteTable,
    pub(super) parameters: &'a mut Parameters,
}

impl Translator<'_> {
    /// Returns the predicate for a filter, unless it would keep all rows.
    pub(super) fn predicate(&mut self, filter: &PhysicalExprRef) -> Option<String> {
        if let Some(test) = filter.downcast_ref::<IsNullExpr>() {
            return Some(format!("{} IS NULL", self.column(test.arg())?.quoted()));
        }
        if let Some(test) = filter.downcast_ref::<IsNotNullExpr>() {
            // IS NOT NULL would also test the fields of a composite value.
            return Some(format!("num_nulls({}) = 0", self.column(test.arg())?.quoted()));
        }
        if let Some(list) = filter.downcast_ref::<InListExpr>().filter(|list| !list.negated()) {
            let equal =
                list.list().iter().map(|value| self.comparison(list.expr(), Operator::Eq, value));
            return Some(format!("({})", equal.collect::<Option<Vec<_>>>()?.join(" OR ")));
        }
        let binary = filter.downcast_ref::<BinaryExpr>()?;
        let (left, operator, right) = (binary.left(), *binary.op(), binary.right());
        if !operator.is_logic_operator() {
            return self
                .comparison(left, operator, right)
                .or_else(|| self.comparison(right, operator.swap()?, left));
        }
        match (self.predicate(left), self.predicate(right)) {
            (Some(left), Some(right)) => Some(format!("({left} {operator} {right})")),
            (left, right) => left.or(right).filter(|_| operator == Operator::And),
        }
    }

    fn column(&self, operand: &PhysicalExprRef) -> Option<RemoteColumn> {
        self.table.column(operand.downcast_ref::<Column>()?.name()).ok().cloned()
    }

    fn comparison(
        &mut self,
        operand: &PhysicalExprRef,
        operator: Operator,
        value: &PhysicalExprRef,
    ) -> Option<String> {
        let cast = operand.downcast_ref::<CastExpr>();
        let column = self.column(cast.map_or(operand, CastExpr::expr))?;
        let (family, name) = (column.remote_type.family(), column.quoted());
        let value: &ScalarValue = value.downcast_ref::<Literal>()?.value();
        // A declared type may have fewer digits, so the bound is widened by a margin.
        let (type_name, margin) = match (family, value.data_type()) {
            (Family::Integer, integer)
                if integer.is_signed_integer()
                    && cast.is_none_or(|_| column.type_name != "bigint") =>
            {
                ("int8", None)
            }
            _ if cast.is_some() => return None,
            (Family::Integer | Family::Numeric, DataType::Decimal128(..)) => ("numeric", Some("1")),
            (Family::Timestamp, DataType::Timestamp(..)) => ("timestamptz", Some("interval '1 s'")),
            (Family::Date, DataType::Date32) => ("date", None),
            (Family::Boolean, DataType::Boolean) => ("bool", None),
            (Family::Text, _) if operator == Operator::Eq => ("text", None),
            (Family::Uuid, _) if operator == Operator::Eq => ("uuid", None),
            _ => return None,
        };
        let value = value.to_array().ok()?;
        let text = TextEncoder::new(&value).ok()?.get(0).ok()??.to_owned();
        let value = is_valid(&text, family).then(|| self.parameters.add(text, type_name))?;
        match (operator, margin) {
            (_, None) => Some(format!("{name} {operator} {value}")),
            (Operator::Gt | Operator::GtEq, Some(margin)) => {
                Some(format!("{name} >= {value} - {margin}"))
            }
            (Operator::Lt | Operator::LtEq, Some(margin)) => {
                Some(format!("{name} <= {value} + {margin}"))
            }
            (Operator::Eq, Some(margin)) => {
                Some(format!("{name} BETWEEN {value} - {margin} AND {value} + {margin}"))
            }
            _ => None,
        }
    }
}
