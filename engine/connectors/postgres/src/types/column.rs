//! Adapts the server's text of a value to the library that parses it.

use std::borrow::Cow;

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;
use rainstorm_core::Result;
use rainstorm_core::postgres::array;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::sql_type::SqlType;
use rainstorm_functions::floor_cast;
use rainstorm_functions::values::TextColumn;

use super::Form;
use crate::error::permanent;

/// Collects the values of a column.
pub(super) struct Column {
    values: TextColumn,
    data_type: DataType,
    pub(super) form: Option<Form>,
}

impl Column {
    pub(super) fn new(data_type: &DataType, form: Option<Form>) -> Self {
        // The server's `jsonb` and `uuid` are canonical, so they are read as text.
        let values =
            TextColumn::new(&SqlType::of_arrow(data_type), data_type, Semantics::default())
                .expect("the connector's columns are scalars or arrays of them");
        Self { values, data_type: data_type.clone(), form }
    }

    /// Returns whether [`push`](Self::push) takes a value.
    pub(super) fn fits(&self, text: &[u8]) -> bool {
        self.adapted(text).is_some_and(|text| self.values.takes(&text))
    }

    /// Appends a value, unless it does not fit.
    pub(super) fn push(&mut self, text: Option<&[u8]>) -> Option<()> {
        let Some(text) = text else { return self.values.push(None) };
        let text = self.adapted(text)?;
        self.values.push(Some(&text))
    }

    /// Takes the values. Times lose the digits that the column lacks.
    pub(super) fn finish(&mut self) -> Result<ArrayRef> {
        let values = self.values.finish();
        if *values.data_type() == self.data_type {
            return Ok(values);
        }
        floor_cast(&values, &self.data_type).map_err(permanent)
    }

    fn adapted<'a>(&self, text: &'a [u8]) -> Option<Cow<'a, str>> {
        let text = std::str::from_utf8(text).ok()?;
        let DataType::List(item) = &self.data_type else {
            return Some(self.adapted_scalar(text, &self.data_type));
        };
        let text = without_bounds(text);
        if matches!(self.form, None | Some(Form::Rounded)) && !item.data_type().is_integer() {
            return Some(text.into());
        }
        let element = |element: Option<String>| {
            let Some(element) = element else { return "NULL".to_owned() };
            let element = self.adapted_scalar(&element, item.data_type());
            array::quoted(&element).unwrap_or_else(|| element.into_owned())
        };
        let elements: Vec<_> = array::parse(text)?.into_iter().map(element).collect();
        Some(format!("{{{}}}", elements.join(",")).into())
    }

    fn adapted_scalar<'a>(&self, text: &'a str, data_type: &DataType) -> Cow<'a, str> {
        match (self.form, data_type) {
            (Some(Form::Trimmed), DataType::Utf8View) => text.trim_end_matches(' ').into(),
            // In any locale, the digits of `money` count its smallest units.
            (Some(Form::Money), DataType::Decimal128(_, scale)) => {
                let sign = if text.contains(['-', '(']) { "-" } else { "" };
                let units: String = text.chars().filter(char::is_ascii_digit).collect();
                format!("{sign}{units}e-{scale}").into()
            }
            // A `numeric` without a fraction fits an integer.
            _ if data_type.is_integer() => {
                text.trim_end_matches('0').strip_suffix('.').unwrap_or(text).into()
            }
            _ => text.into(),
        }
    }
}

/// Removes the bounds that precede an array whose subscripts do not begin at 1.
fn without_bounds(text: &str) -> &str {
    text.strip_prefix('[').and_then(|text| text.split_once('=')).map_or(text, |(_, array)| array)
}

/// Returns whether an array is malformed, or has an element that meets a condition.
pub(super) fn has_element(text: &[u8], condition: impl Fn(&[u8]) -> bool) -> bool {
    let elements =
        std::str::from_utf8(text).ok().and_then(|text| array::parse(without_bounds(text)));
    elements.is_none_or(|elements| elements.iter().flatten().any(|text| condition(text.as_bytes())))
}

/// Returns whether a value is a `numeric`, or has one, with more places than its column.
pub(super) fn is_rounded(text: &[u8], data_type: &DataType) -> bool {
    match data_type {
        DataType::Decimal128(_, scale) => {
            let fraction = text.iter().skip_while(|byte| **byte != b'.').skip(1);
            fraction.skip(*scale as usize).any(|digit| *digit != b'0')
        }
        DataType::List(item) if matches!(item.data_type(), DataType::Decimal128(..)) => {
            has_element(text, |element| is_rounded(element, item.data_type()))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::TimeUnit;
    use arrow::util::display::array_value_to_string;

    use super::*;

    fn stored(text: &str, data_type: &DataType, form: Option<Form>) -> Option<String> {
        let mut column = Column::new(data_type, form);
        let pushed = column.push(Some(text.as_bytes()));
        assert_eq!(pushed.is_some(), column.fits(text.as_bytes()), "{text}");
        let values = column.finish().unwrap();
        assert_eq!((values.len(), values.data_type()), (pushed.iter().count(), data_type));
        pushed.map(|()| array_value_to_string(&values, 0).unwrap())
    }

    #[test]
    fn values_are_exact_or_do_not_fit() {
        let price = DataType::Decimal128(4, 2);
        let millis = DataType::Timestamp(TimeUnit::Millisecond, None);
        let time = DataType::Time32(TimeUnit::Millisecond);
        let interval = SqlType::Interval.arrow();
        let texts = SqlType::Text.array().arrow();
        let cases = [
            ("-9223372036854775808", &DataType::Int64, Some("-9223372036854775808")),
            ("9223372036854775808", &DataType::Int64, None),
            ("700", &DataType::Int32, Some("700")),
            ("70.00", &DataType::Int32, Some("70")),
            ("7.01", &DataType::Int32, None),
            ("{7.0,NULL}", &SqlType::Int.array().arrow(), Some("[7, ]")),
            ("1e+300", &DataType::Float32, None),
            ("-Infinity", &DataType::Float32, Some("-inf")),
            ("-1.005", &price, Some("-1.01")),
            ("99.995", &price, None),
            ("NaN", &price, None),
            ("1969-12-31", &DataType::Date32, Some("1969-12-31")),
            ("12345-01-02", &DataType::Date32, Some("+12345-01-02")),
            ("0044-03-15 BC", &DataType::Date32, None),
            ("23:59:59.9999", &time, Some("23:59:59.999")),
            ("24:00:00", &time, None),
            ("1969-12-31 23:59:59.9995+00", &millis, Some("1969-12-31T23:59:59.999")),
            ("0001-01-01 00:00:00 BC", &millis, None),
            ("infinity", &millis, None),
            (
                "-1 years -1 mons +3 days -00:00:01.5",
                &interval,
                Some("-13 mons 3 days -1.500000000 secs"),
            ),
            ("-2 days +100:00:00", &interval, Some("-2 days 100 hours")),
            ("2562047:00:00.000001", &interval, Some("2562047 hours 0.000001000 secs")),
            ("2562048:00:00", &interval, None),
            ("infinity", &interval, None),
            (r#"{a,"",NULL,"NULL","x,\"}\\"}"#, &texts, Some(r#"[a, , , NULL, x,"}\]"#)),
            ("[0:1]={1,2}", &texts, Some("[1, 2]")),
            ("{}", &texts, Some("[]")),
            ("{{1},{2}}", &texts, None),
        ];
        for (text, data_type, expected) in cases {
            assert_eq!(stored(text, data_type, None).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn money_is_read_in_any_locale() {
        let read = |text| stored(text, &DataType::Decimal128(19, 2), Some(Form::Money)).unwrap();
        assert_eq!(
            ["$1,234.56", "-1.234,56 €", "($0.07)"].map(read),
            ["1234.56", "-1234.56", "-0.07"]
        );
    }

    #[test]
    fn the_elements_of_an_array_lose_their_padding() {
        let read =
            stored(r#"{"a ","NULL ","  "}"#, &SqlType::Text.array().arrow(), Some(Form::Trimmed));
        assert_eq!(read.unwrap(), "[a, NULL, ]");
    }
}
