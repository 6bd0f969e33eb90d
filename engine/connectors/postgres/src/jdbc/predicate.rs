//! Translates filters to SQL for the server.
//!
//! The server's types may compare differently from the declared ones. So a predicate only has to keep
//! all rows that its filter keeps, and the source applies the filter again.

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, Operator};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, Literal,
};
use rainstorm_core::traverse::Traverse as _;

use crate::catalog::{RemoteColumn, RemoteTable};
use crate::types::{Family, TextEncoder, write_element};

/// The server estimates how many rows pass a comparison only if it reads the value from its setting,
/// but then it reads and converts the value again for each row. So only this many values are read
/// that way, and the others once.
const ESTIMATED_VALUES: usize = 4;
/// A longer IN list is sent as an array, which the server can hash.
const SHORT_LIST: usize = 4;

/// The values of a statement. COPY takes no parameters, so they are set as settings of the
/// transaction.
#[derive(Debug, Default, Clone)]
pub(super) struct Parameters(pub(super) Vec<String>);

impl Parameters {
    /// The statement that sets the values, which are its one parameter.
    pub(super) const SET: &str = "SELECT count(set_config('rainstorm.p' || n, v, true)) FROM unnest($1::text[]) WITH ORDINALITY t (v, n)";

    /// Adds a value, and returns the SQL that reads it with this type.
    pub(super) fn add(&mut self, value: String, type_name: &str) -> String {
        let read = self.setting(value, type_name);
        if self.0.len() <= ESTIMATED_VALUES { read } else { format!("(SELECT {read})") }
    }

    /// Adds the text of an array, and returns the SQL that reads it as an argument of `unnest`.
    pub(super) fn add_array(&mut self, array: String, element_type: &str) -> String {
        self.setting(array, &format!("{element_type}[]"))
    }

    fn setting(&mut self, value: String, type_name: &str) -> String {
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

/// Returns the SQL of a column's value as it is declared, and the type to compare it with. Where
/// that is the plain column, the server can use an index.
pub(super) fn as_declared(column: &RemoteColumn, declared: &DataType) -> (String, &'static str) {
    let (name, modifier) = (column.quoted(), column.type_id.1);
    let truncated = |unit: &TimeUnit, type_name| match unit {
        TimeUnit::Second => (format!("date_trunc('second', {name})"), type_name),
        TimeUnit::Millisecond if !(0..=3).contains(&modifier) => {
            (format!("date_trunc('milliseconds', {name})"), type_name)
        }
        _ => (name.clone(), type_name),
    };
    match (declared, column.remote_type.family()) {
        (DataType::Utf8View, Family::Text) => (name, "text"),
        (DataType::Utf8View, Family::Uuid) => (name, "uuid"),
        (DataType::Utf8View, _) if column.type_name.starts_with("character(") => (name, "bpchar"),
        (DataType::Utf8View, _) => (format!("format('%s', {name})"), "text"),
        (DataType::Float32, _) => (format!("{name}::text::float4"), "float4"),
        (DataType::Float64, _) => (format!("{name}::text::float8"), "float8"),
        (DataType::Decimal128(_, scale), Family::Numeric)
            if modifier < 0 || (modifier - 4) & 0xffff > i32::from(*scale) =>
        {
            (format!("round({name}, {scale})"), "numeric")
        }
        (DataType::Decimal128(..), _) => (name, "numeric"),
        (DataType::Timestamp(unit, _), _) => truncated(unit, "timestamptz"),
        (DataType::Time32(unit) | DataType::Time64(unit), _) => truncated(unit, "interval"),
        (DataType::Date32, _) => (name, "date"),
        (DataType::Boolean, _) => (name, "bool"),
        (DataType::Binary, _) => (name, "bytea"),
        _ => (name, "int8"),
    }
}

fn constant(operand: &PhysicalExprRef) -> Option<&ScalarValue> {
    operand.downcast_ref::<Literal>().map(Literal::value)
}

/// Returns the text of a value, if it can be sent for comparison with a column.
fn text_of(value: &ScalarValue, column: &RemoteColumn) -> Option<String> {
    let value = value.to_array().ok()?;
    let text = TextEncoder::new(&value).ok()?.get(0).ok()??.to_owned();
    is_valid(&text, column.remote_type.family()).then_some(text)
}

/// A column that is compared with constants.
struct Compared {
    column: RemoteColumn,
    /// The type of the constants on the server.
    type_name: &'static str,
    /// By how much a bound is widened, because the declared type may have fewer digits.
    margin: Option<&'static str>,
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
            return self.membership(list);
        }
        let binary = filter.downcast_ref::<BinaryExpr>()?;
        let (left, operator, right) = (binary.left(), *binary.op(), binary.right());
        if !operator.is_logic_operator() {
            return match constant(right) {
                Some(value) => self.comparison(left, operator, value),
                None => self.comparison(right, operator.swap()?, constant(left)?),
            };
        }
        match (self.predicate(left), self.predicate(right)) {
            (Some(left), Some(right)) => Some(format!("({left} {operator} {right})")),
            (left, right) => left.or(right).filter(|_| operator == Operator::And),
        }
    }

    fn column(&self, operand: &PhysicalExprRef) -> Option<RemoteColumn> {
        self.table.column(operand.downcast_ref::<Column>()?.name()).ok().cloned()
    }

    /// Returns the predicate for an IN list.
    fn membership(&mut self, list: &InListExpr) -> Option<String> {
        let operand = list.expr();
        let mut values = list.list().iter().map(constant).collect::<Option<Vec<_>>>()?;
        values.retain(|value| !value.is_null());
        let first = *values.first()?;
        if values.len() <= SHORT_LIST {
            let equal = values.iter().map(|value| self.comparison(operand, Operator::Eq, value));
            return Some(format!("({})", equal.collect::<Option<Vec<_>>>()?.join(" OR ")));
        }
        let Compared { column, type_name, margin } = self.compared(operand, Operator::Eq, first)?;
        let mut array = "{".to_owned();
        for value in &values {
            write_element(Some(&text_of(value, &column)?), &mut array);
        }
        let array = self.parameters.add_array(array + "}", type_name);
        if margin.is_none() {
            return Some(format!("{} IN (SELECT unnest({array}))", column.quoted()));
        }
        // The declared value may be an expression, for which only the bounds can use an index.
        let (declared, _) = as_declared(&column, &first.data_type());
        let lowest = values.iter().copied().fold(first, |a, b| if b < a { b } else { a });
        let highest = values.iter().copied().fold(first, |a, b| if b > a { b } else { a });
        let lower = self.comparison(operand, Operator::GtEq, lowest)?;
        let upper = self.comparison(operand, Operator::LtEq, highest)?;
        Some(format!(
            "({lower} AND {upper} AND {declared}::{type_name} IN (SELECT unnest({array})))"
        ))
    }

    /// Returns how the server compares an operand with values like this one, if it can.
    fn compared(
        &self,
        operand: &PhysicalExprRef,
        operator: Operator,
        value: &ScalarValue,
    ) -> Option<Compared> {
        let cast = operand.downcast_ref::<CastExpr>();
        let column = self.column(cast.map_or(operand, CastExpr::expr))?;
        let family = column.remote_type.family();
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
        Some(Compared { column, type_name, margin })
    }

    fn comparison(
        &mut self,
        operand: &PhysicalExprRef,
        operator: Operator,
        value: &ScalarValue,
    ) -> Option<String> {
        let Compared { column, type_name, margin } = self.compared(operand, operator, value)?;
        let (name, value) =
            (column.quoted(), self.parameters.add(text_of(value, &column)?, type_name));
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
