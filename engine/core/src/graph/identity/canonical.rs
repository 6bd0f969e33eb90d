//! The canonical form of expressions, types and constants, from which operator ids are hashed.
//!
//! Checkpoints depend on every character written here. Nothing comes from a `Display` or `Debug`
//! implementation of DataFusion or Arrow, or from the wording of our messages, so these may change
//! freely.

use arrow::array::{Array, ArrayData, AsArray};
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
    let mut text = format!("{} ", data_type(&constant.data_type()));
    if let Ok(array) = constant.to_array() {
        write_value(&array, 0, &mut text);
    }
    text
}

/// Writes one value of an array. Numbers and times are their little-endian bytes.
fn write_value(array: &dyn Array, row: usize, text: &mut String) {
    match array.data_type() {
        DataType::Null => text.push_str("null"),
        _ if array.is_null(row) => text.push_str("null"),
        DataType::Boolean => text.push_str(&array.as_boolean().value(row).to_string()),
        DataType::Utf8 => text.push_str(&quoted(array.as_string::<i32>().value(row))),
        DataType::LargeUtf8 => text.push_str(&quoted(array.as_string::<i64>().value(row))),
        DataType::Utf8View => text.push_str(&quoted(array.as_string_view().value(row))),
        DataType::Binary => write_hex(array.as_binary::<i32>().value(row), text),
        DataType::LargeBinary => write_hex(array.as_binary::<i64>().value(row), text),
        DataType::BinaryView => write_hex(array.as_binary_view().value(row), text),
        DataType::List(_) => write_items(&array.as_list::<i32>().value(row), text),
        DataType::LargeList(_) => write_items(&array.as_list::<i64>().value(row), text),
        DataType::FixedSizeList(..) => write_items(&array.as_fixed_size_list().value(row), text),
        DataType::Map(..) => write_items(&array.as_map().value(row), text),
        DataType::Struct(_) => {
            let fields = array.as_struct().columns();
            write_list(fields.len(), text, |field, text| write_value(&fields[field], row, text));
        }
        _ => write_primitive(&array.to_data(), row, text),
    }
}

/// Writes all values of an array. A constant series can have millions.
fn write_items(items: &dyn Array, text: &mut String) {
    let primitives = items.data_type().is_primitive().then(|| items.to_data());
    write_list(items.len(), text, |row, text| match &primitives {
        Some(data) if data.is_valid(row) => write_primitive(data, row, text),
        _ => write_value(items, row, text),
    });
}

fn write_list(count: usize, text: &mut String, write: impl Fn(usize, &mut String)) {
    text.push('[');
    for index in 0..count {
        if index > 0 {
            text.push(',');
        }
        write(index, text);
    }
    text.push(']');
}

fn write_primitive(data: &ArrayData, row: usize, text: &mut String) {
    let width = data.data_type().primitive_width().unwrap_or(0);
    let start = (data.offset() + row) * width;
    let bytes = data.buffers().first().and_then(|it| it.get(start..start + width));
    write_hex(bytes.unwrap_or_default(), text);
}

/// Prefixes a string with its length, so that no string can imitate the syntax around it.
fn quoted(text: &str) -> String {
    format!("{}'{text}", text.len())
}

fn write_hex(bytes: &[u8], text: &mut String) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    for byte in bytes {
        text.push(char::from(DIGITS[usize::from(byte >> 4)]));
        text.push(char::from(DIGITS[usize::from(byte & 15)]));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ListArray, StructArray};
    use arrow::datatypes::{Int16Type, Schema};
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

    #[test]
    fn lists_of_numbers_keep_their_nulls_and_offsets() {
        let rows = [vec![Some(1)], vec![Some(0x1ab), None, Some(-2)], vec![]].map(Some);
        let lists = ListArray::from_iter_primitive::<Int16Type, _, _>(rows);
        let list = |row| Arc::new(lists.slice(row, 1));
        assert_eq!(constant(&ScalarValue::List(list(1))), "array[int16] [ab01,null,feff]");
        let row = StructArray::try_from(vec![("a", list(0) as _), ("b", list(2) as _)]).unwrap();
        assert_eq!(
            constant(&ScalarValue::Struct(Arc::new(row))),
            "row[1'a:array[int16],1'b:array[int16]] [[0100],[]]"
        );
    }
}
