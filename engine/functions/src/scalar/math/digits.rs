//! BIN, HEX and UNHEX.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryBuilder, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use crate::udf::{SimpleUdf, Strings};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    use DataType::{Binary, Int64, Utf8View};
    vec![
        SimpleUdf::strict("bin", &[&[Int64]], |_| Utf8View, bin).udf(),
        SimpleUdf::strict("hex", &[&[Int64], &[Utf8View], &[Binary]], |_| Utf8View, hex).udf(),
        SimpleUdf::strict("unhex", &[&[Utf8View]], |_| Binary, unhex).udf(),
    ]
}

fn bin(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let numbers = args.args[0].to_array(args.number_rows)?;
    Ok(written(numbers.as_primitive::<Int64Type>().iter(), |it, text| write!(text, "{it:b}")))
}

fn hex(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let values = args.args[0].to_array(args.number_rows)?;
    if let Some(numbers) = values.as_primitive_opt::<Int64Type>() {
        return Ok(written(numbers.iter(), |number, text| write!(text, "{number:X}")));
    }
    let bytes = cast(&values, &DataType::BinaryView)?;
    Ok(written(bytes.as_binary_view().iter(), |bytes, text| {
        bytes.iter().try_for_each(|byte| write!(text, "{byte:02X}"))
    }))
}

fn written<T>(
    values: impl Iterator<Item = Option<T>>,
    write: impl Fn(T, &mut String) -> std::fmt::Result,
) -> ArrayRef {
    let (mut texts, mut text) = (StringViewBuilder::new(), String::new());
    for value in values {
        text.clear();
        let result = value.and_then(|value| write(value, &mut text).ok());
        texts.append_option(result.map(|()| &text));
    }
    Arc::new(texts.finish())
}

/// As Flink documents it, the first of an odd number of digits becomes a zero byte.
fn unhex(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let texts = Strings::new(args, 0)?;
    let (mut results, mut bytes) = (BinaryBuilder::new(), Vec::new());
    for row in 0..args.number_rows {
        let text = texts.get(row).filter(|text| text.bytes().all(|it| it.is_ascii_hexdigit()));
        let decoded = text.and_then(|text| {
            let odd = text.len() % 2;
            bytes.clear();
            bytes.resize(text.len().div_ceil(2), 0);
            hex::decode_to_slice(&text[odd..], &mut bytes[odd..]).ok()
        });
        results.append_option(decoded.map(|()| &bytes));
    }
    Ok(Arc::new(results.finish()))
}
