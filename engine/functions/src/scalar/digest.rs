//! SHA1, SHA2, SHA224, SHA256, SHA384 and SHA512. They return hexadecimal strings, as MD5 does and
//! as in Flink.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, StringViewBuilder, new_null_array};
use arrow::compute::cast;
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::{DataType, Field, Int64Type};
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::functions::crypto;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use sha1::{Digest, Sha1};

use super::datetime::conversion::TEXT;
use crate::udf::SimpleUdf;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let function = |name, body| {
        let takes: &[&[DataType]] = &[&[TEXT], &[DataType::Binary]];
        SimpleUdf::new(name, takes, |_| TEXT, body).udf()
    };
    let takes: &[&[DataType]] = &[&[TEXT, DataType::Int64], &[DataType::Binary, DataType::Int64]];
    let of_length = SimpleUdf::new("sha2", takes, |_| TEXT, sha2_of_length);
    vec![
        function("sha1", sha1_digits),
        function("sha224", sha2_digits::<224>),
        function("sha256", sha2_digits::<256>),
        function("sha384", sha2_digits::<384>),
        function("sha512", sha2_digits::<512>),
        of_length.udf(),
    ]
}

fn sha2_digits<const BITS: i64>(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    Ok(texts(&sha2(BITS, &args.args[0], args.number_rows)?))
}

/// SHA2 with a length that may vary by row. All digests of one length are computed together.
fn sha2_of_length(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let rows = args.number_rows;
    let lengths = args.args[1].to_array(rows)?;
    let lengths = lengths.as_primitive::<Int64Type>();
    let mut found: Vec<i64> = lengths.iter().flatten().collect();
    found.sort_unstable();
    found.dedup();
    let mut digests = new_null_array(&TEXT, rows);
    for bits in found {
        let of_length = texts(&sha2(bits, &args.args[0], rows)?);
        let is_of_length = lengths.iter().map(|length| Some(length == Some(bits))).collect();
        digests = zip(&is_of_length, &of_length, &digests)?;
    }
    Ok(digests)
}

fn sha2(bits: i64, values: &ColumnarValue, rows: usize) -> Result<ArrayRef> {
    let function = match bits {
        224 => crypto::sha224(),
        256 => crypto::sha256(),
        384 => crypto::sha384(),
        512 => crypto::sha512(),
        _ => return exec_err!("SHA2 length must be 224, 256, 384 or 512, not {bits}"),
    };
    let digests = function.invoke_with_args(ScalarFunctionArgs {
        args: vec![values.clone()],
        arg_fields: vec![Arc::new(Field::new("value", values.data_type(), true))],
        number_rows: rows,
        return_field: Arc::new(Field::new(function.name(), DataType::Binary, true)),
        config_options: Arc::default(),
    })?;
    Ok(cast(&digests.to_array(rows)?, &DataType::Binary)?)
}

fn sha1_digits(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let values = cast(&args.args[0].to_array(args.number_rows)?, &DataType::Binary)?;
    let digests = values.as_binary::<i32>().iter().map(|value| value.map(Sha1::digest));
    Ok(texts(&(Arc::new(digests.collect::<BinaryArray>()) as ArrayRef)))
}

/// Formats digests of equal length as hexadecimal strings.
fn texts(digests: &ArrayRef) -> ArrayRef {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut texts = StringViewBuilder::with_capacity(digests.len());
    let mut text = String::new();
    for digest in digests.as_binary::<i32>() {
        text.clear();
        for byte in digest.unwrap_or_default() {
            let (high, low) = (DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]);
            text.extend([char::from(high), char::from(low)]);
        }
        texts.append_option(digest.map(|_| &text));
    }
    Arc::new(texts.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::udf::testing::{call, text};

    #[test]
    fn digests_are_texts() {
        let digest = call(&functions(), "sha224", vec![text("")], 1).unwrap();
        let expected = "d14a028c2a3a2bc9476102bb288234c415a2b01f828ea62ac5b3e42f";
        assert_eq!(digest.as_string_view().value(0), expected);
        let digest = call(&functions(), "sha1", vec![text("abc")], 1).unwrap();
        let expected = "a9993e364706816aba3e25717850c26c9cd0d89d";
        assert_eq!(digest.as_string_view().value(0), expected);
    }
}
