//! The canonical form of expressions, types and constants, from which operator ids are hashed.
//!
//! Checkpoints depend on every character written here. Nothing comes from a `Display` or `Debug`
//! implementation of DataFusion or Arrow, or from the wording of our messages, so these may change
//! freely.

use std::fmt::Write as _;

use arrow::array::{Array, AsArray};
use arrow::datatypes::{DataType, Field, IntervalUnit, SchemaRef, TimeUnit};
use datafusion::common::{JoinType, ScalarValue};
use datafusion::logical_expr::{Operator, WindowFrame, WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, LikeExpr,
    Literal, NegativeExpr, NotExpr, TryCastExpr,
};
use datafusion::physical_expr::{PhysicalExprRef, ScalarFunctionExpr};

use crate::graph::explain::terse;
use crate::wording::function_names::STAGED;

/// Writes an expression over the concatenated columns of `inputs`, which are referred to by name.
pub fn expression(expr: &PhysicalExprRef, inputs: &[SchemaRef]) -> String {
    let mut text = String::new();
    write_expression(expr, inputs, &mut text);
    text
}

pub(crate) fn expressions(exprs: &[PhysicalExprRef], inputs: &[SchemaRef]) -> String {
    terse(exprs.iter().map(|expr| expression(expr, inputs)))
}

pub(crate) fn optional(expr: Option<&PhysicalExprRef>, inputs: &[SchemaRef]) -> String {
    expr.map_or_default(|expr| expression(expr, inputs))
}

fn write_expression(expr: &PhysicalExprRef, inputs: &[SchemaRef], text: &mut String) {
    if let Some(column) = expr.downcast_ref::<Column>() {
        let field = inputs.iter().flat_map(|input| input.fields()).nth(column.index());
        return text.push_str(&quoted(field.map_or(column.name(), |field| field.name())));
    }
    if let Some(literal) = expr.downcast_ref::<Literal>() {
        return text.push_str(&constant(literal.value()));
    }
    text.push_str(&operation(expr));
    text.push('(');
    let mut children = expr.children();
    if expr.downcast_ref::<ScalarFunctionExpr>().is_some_and(|call| call.name() == STAGED) {
        // Its steps are DataFusion's messages. The description before them has a hash of the SQL.
        children.remove(1);
    }
    for child in children {
        write_expression(child, inputs, text);
        text.push(',');
    }
    text.push(')');
}

/// Names what an expression does with its children.
fn operation(expr: &PhysicalExprRef) -> String {
    if let Some(call) = expr.downcast_ref::<ScalarFunctionExpr>() {
        format!("call {} {}", call.name(), data_type(call.return_type()))
    } else if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        operator(*binary.op()).to_owned()
    } else if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        format!("cast {}", data_type(cast.cast_type()))
    } else if let Some(cast) = expr.downcast_ref::<TryCastExpr>() {
        format!("try-cast {}", data_type(cast.cast_type()))
    } else if let Some(case) = expr.downcast_ref::<CaseExpr>() {
        format!("case {} {}", case.expr().is_some(), case.else_expr().is_some())
    } else if let Some(list) = expr.downcast_ref::<InListExpr>() {
        format!("in {}", list.negated())
    } else if let Some(like) = expr.downcast_ref::<LikeExpr>() {
        format!("like {} {}", like.negated(), like.case_insensitive())
    } else if expr.is::<IsNullExpr>() {
        "is-null".to_owned()
    } else if expr.is::<IsNotNullExpr>() {
        "is-not-null".to_owned()
    } else if expr.is::<NotExpr>() {
        "not".to_owned()
    } else if expr.is::<NegativeExpr>() {
        "negative".to_owned()
    } else {
        "other".to_owned()
    }
}

fn operator(operator: Operator) -> &'static str {
    match operator {
        Operator::Eq => "=",
        Operator::NotEq => "<>",
        Operator::Lt => "<",
        Operator::LtEq => "<=",
        Operator::Gt => ">",
        Operator::GtEq => ">=",
        Operator::Plus => "+",
        Operator::Minus => "-",
        Operator::Multiply => "*",
        Operator::Divide => "/",
        Operator::Modulo => "%",
        Operator::And => "and",
        Operator::Or => "or",
        Operator::IsDistinctFrom => "is-distinct",
        Operator::IsNotDistinctFrom => "is-not-distinct",
        Operator::RegexMatch => "~",
        Operator::RegexIMatch => "~*",
        Operator::RegexNotMatch => "!~",
        Operator::RegexNotIMatch => "!~*",
        Operator::LikeMatch => "~~",
        Operator::ILikeMatch => "~~*",
        Operator::NotLikeMatch => "!~~",
        Operator::NotILikeMatch => "!~~*",
        Operator::BitwiseAnd => "&",
        Operator::BitwiseOr => "|",
        Operator::BitwiseXor => "^",
        Operator::BitwiseShiftRight => ">>",
        Operator::BitwiseShiftLeft => "<<",
        Operator::StringConcat => "||",
        // DataFusion parses the others but cannot evaluate them.
        _ => "other",
    }
}

pub(crate) fn join_type(kind: JoinType) -> String {
    let name = match kind {
        JoinType::Inner => "inner",
        JoinType::Left => "left",
        JoinType::Right => "right",
        JoinType::Full => "full",
        JoinType::LeftSemi => "left-semi",
        JoinType::RightSemi => "right-semi",
        JoinType::LeftAnti => "left-anti",
        JoinType::RightAnti => "right-anti",
        JoinType::LeftMark => "left-mark",
        JoinType::RightMark => "right-mark",
    };
    name.to_owned()
}

pub(crate) fn frame(frame: &WindowFrame) -> String {
    let bound = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::Preceding(distance) => format!("preceding {}", constant(distance)),
        WindowFrameBound::CurrentRow => "current".to_owned(),
        WindowFrameBound::Following(distance) => format!("following {}", constant(distance)),
    };
    let units = match frame.units {
        WindowFrameUnits::Rows => "rows",
        WindowFrameUnits::Range => "range",
        WindowFrameUnits::Groups => "groups",
    };
    format!("{units} {} {}", bound(&frame.start_bound), bound(&frame.end_bound))
}

/// Writes a type. Nullability and the physical layout of strings and lists are left out.
#[must_use]
pub fn data_type(kind: &DataType) -> String {
    let bits = || kind.primitive_width().unwrap_or(0) * 8;
    let field =
        |field: &Field| format!("{}:{}", quoted(field.name()), data_type(field.data_type()));
    match kind {
        DataType::Null => "null".to_owned(),
        DataType::Boolean => "boolean".to_owned(),
        _ if kind.is_signed_integer() => format!("int{}", bits()),
        _ if kind.is_unsigned_integer() => format!("uint{}", bits()),
        _ if kind.is_floating() => format!("float{}", bits()),
        DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
            format!("decimal{}[{precision},{scale}]", bits())
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => "string".to_owned(),
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView => "bytes".to_owned(),
        DataType::Date32 | DataType::Date64 => format!("date{}", bits()),
        DataType::Time32(unit) | DataType::Time64(unit) => format!("time[{}]", digits(*unit)),
        DataType::Timestamp(unit, zone) => {
            format!("timestamp[{},{}]", digits(*unit), zone.as_deref().unwrap_or_default())
        }
        DataType::Duration(unit) => format!("duration[{}]", digits(*unit)),
        DataType::Interval(IntervalUnit::YearMonth) => "months".to_owned(),
        DataType::Interval(_) => format!("interval{}", bits()),
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            format!("array[{}]", data_type(item.data_type()))
        }
        DataType::Struct(fields) => format!("row[{}]", terse(fields.iter().map(|it| field(it)))),
        DataType::Map(entries, _) => match entries.data_type() {
            DataType::Struct(entry) => {
                format!("map[{}]", terse(entry.iter().map(|it| data_type(it.data_type()))))
            }
            _ => "map".to_owned(),
        },
        DataType::Dictionary(_, values) => data_type(values),
        _ => "other".to_owned(),
    }
}

fn digits(unit: TimeUnit) -> u8 {
    match unit {
        TimeUnit::Second => 0,
        TimeUnit::Millisecond => 3,
        TimeUnit::Microsecond => 6,
        TimeUnit::Nanosecond => 9,
    }
}

fn constant(constant: &ScalarValue) -> String {
    let written = constant.to_array().map_or_default(|array| value(&array, 0));
    format!("{} {written}", data_type(&constant.data_type()))
}

/// Writes one value of an array. Numbers and times are their little-endian bytes.
fn value(array: &dyn Array, row: usize) -> String {
    let all =
        |items: &dyn Array| format!("[{}]", terse((0..items.len()).map(|item| value(items, item))));
    match array.data_type() {
        DataType::Null => "null".to_owned(),
        _ if array.is_null(row) => "null".to_owned(),
        DataType::Boolean => array.as_boolean().value(row).to_string(),
        DataType::Utf8 => quoted(array.as_string::<i32>().value(row)),
        DataType::LargeUtf8 => quoted(array.as_string::<i64>().value(row)),
        DataType::Utf8View => quoted(array.as_string_view().value(row)),
        DataType::Binary => hex(array.as_binary::<i32>().value(row)),
        DataType::LargeBinary => hex(array.as_binary::<i64>().value(row)),
        DataType::BinaryView => hex(array.as_binary_view().value(row)),
        DataType::List(_) => all(&array.as_list::<i32>().value(row)),
        DataType::LargeList(_) => all(&array.as_list::<i64>().value(row)),
        DataType::FixedSizeList(..) => all(&array.as_fixed_size_list().value(row)),
        DataType::Map(..) => all(&array.as_map().value(row)),
        DataType::Struct(_) => {
            let fields = array.as_struct().columns().iter();
            format!("[{}]", terse(fields.map(|field| value(field, row))))
        }
        kind => {
            let (data, width) = (array.to_data(), kind.primitive_width().unwrap_or(0));
            let start = (data.offset() + row) * width;
            let bytes = data.buffers().first().and_then(|it| it.get(start..start + width));
            hex(bytes.unwrap_or_default())
        }
    }
}

/// Prefixes a string with its length, so that no string can imitate the syntax around it.
fn quoted(text: &str) -> String {
    format!("{}'{text}", text.len())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::datatypes::Schema;
    use datafusion::physical_expr::expressions::lit;

    use super::*;

    #[test]
    fn columns_are_named_by_the_schema_and_constants_by_their_bytes() {
        let schema = Arc::new(Schema::new(vec![Field::new("price", DataType::Int64, true)]));
        let column = Arc::new(Column::new("whatever DataFusion prints", 0));
        let sum: PhysicalExprRef = Arc::new(BinaryExpr::new(column, Operator::Plus, lit(258_i64)));
        assert_eq!(expression(&sum, &[schema]), "+(5'price,int64 0201000000000000,)");
    }

    #[test]
    fn nested_constants_are_written_in_full() {
        let list = |last: &str| {
            let items = [ScalarValue::new_utf8view("a"), ScalarValue::new_utf8view(last)];
            constant(&ScalarValue::List(ScalarValue::new_list_nullable(
                &items,
                &DataType::Utf8View,
            )))
        };
        assert_eq!(list("b"), "array[string] [1'a,1'b]");
        assert_eq!(constant(&ScalarValue::Int32(None)), "int32 null");
    }
}
