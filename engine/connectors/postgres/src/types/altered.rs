//! Finds the values that a mirrored table takes in an altered form, so that VERIFY can report them.

use arrow::datatypes::{DataType, TimeUnit};
use rainstorm_core::connector::upstream::{Misfit, Subscription};

use super::column::has_element;
use super::decode::SHOWN_BYTES;

/// No float has more significant digits than this.
const PLACES_MAX: usize = 800;

/// Collects the altered values among the rows of one batch.
pub(crate) struct AlteredValues {
    columns: Vec<Checked>,
    rows: usize,
    found: Vec<Misfit>,
}

/// A column that can have altered values.
struct Checked {
    index: usize,
    is_list: bool,
    /// The type of its values or their elements, if that may lack digits.
    element: Option<DataType>,
}

fn element_of(data_type: &DataType) -> &DataType {
    if let DataType::List(item) = data_type { item.data_type() } else { data_type }
}

impl AlteredValues {
    pub(crate) fn new(subscription: &Subscription) -> Self {
        let fields = subscription.shape.columns.fields().iter().enumerate();
        let columns = fields.filter_map(|(index, field)| {
            let is_chosen = subscription.selection.types.get(field.name()).is_some();
            // An inferred type holds all digits, unless it is TIME.
            let has_digits_checked =
                is_chosen || matches!(element_of(field.data_type()), DataType::Time32(_));
            let element = has_digits_checked.then(|| element_of(field.data_type()).clone());
            let is_list = field.data_type().is_nested();
            (is_list || element.is_some()).then_some(Checked { index, is_list, element })
        });
        let columns = columns.collect();
        Self { columns, rows: 0, found: Vec::new() }
    }

    /// Checks the next row.
    pub(crate) fn push<'v>(&mut self, value: impl Fn(usize) -> Option<&'v [u8]>) {
        for column in &self.columns {
            if let Some(text) = value(column.index).filter(|text| column.alters(text)) {
                let value = String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES)]);
                self.found.push(Misfit {
                    row: self.rows,
                    column: column.index,
                    value: value.into(),
                    is_rounded: false,
                });
            }
        }
        self.rows += 1;
    }

    /// Takes the values of the batch, without those that are among its `misfits`.
    pub(crate) fn finish(&mut self, misfits: &[Misfit]) -> Vec<Misfit> {
        let place = |misfit: &Misfit| (misfit.row, misfit.column);
        self.rows = 0;
        self.found.retain(|value| misfits.binary_search_by_key(&place(value), place).is_err());
        std::mem::take(&mut self.found)
    }
}

impl Checked {
    /// Returns whether a value loses digits, or the bounds of its array.
    fn alters(&self, text: &[u8]) -> bool {
        match &self.element {
            _ if self.is_list && text.starts_with(b"[") => true,
            Some(data_type) if self.is_list => {
                has_element(text, |element| loses_digits(element, data_type))
            }
            Some(data_type) => loses_digits(text, data_type),
            None => false,
        }
    }
}

fn loses_digits(text: &[u8], data_type: &DataType) -> bool {
    match data_type {
        DataType::Time32(unit) | DataType::Timestamp(unit, _) => {
            let fraction = text.iter().skip_while(|byte| **byte != b'.').skip(1);
            let digits = fraction.take_while(|byte| byte.is_ascii_digit()).count();
            digits > 0 && *unit == TimeUnit::Second || digits > 3 && *unit == TimeUnit::Millisecond
        }
        DataType::Float32 => is_rounded::<f32>(text),
        DataType::Float64 => is_rounded::<f64>(text),
        _ => false,
    }
}

/// Returns whether the nearest float has other digits than a number, within the number's precision.
fn is_rounded<T: std::str::FromStr + std::fmt::LowerExp>(text: &[u8]) -> bool {
    let significant = |number: &str| {
        let mantissa = number.chars().take_while(|character| *character != 'e');
        mantissa.filter(char::is_ascii_digit).collect::<String>().trim_matches('0').to_owned()
    };
    let text = String::from_utf8_lossy(text);
    let digits = significant(&text);
    let places = digits.len().saturating_sub(1).min(PLACES_MAX);
    // The shortest text of a float is not always its rounded value.
    let spellings = |float: T| [format!("{float:e}"), format!("{float:.places$e}")];
    text.parse().is_ok_and(|float| spellings(float).iter().all(|own| significant(own) != digits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_altered_if_it_loses_digits_or_bounds() {
        let time = DataType::Time32(TimeUnit::Millisecond);
        let list = |item| DataType::new_list(item, true);
        for (text, data_type, expected) in [
            ("10:00:00.123", time.clone(), false),
            ("10:00:00.1234", time.clone(), true),
            ("2024-01-01 10:00:00.123+00", DataType::Timestamp(TimeUnit::Millisecond, None), false),
            ("2024-01-01 10:00:00.5", DataType::Timestamp(TimeUnit::Second, None), true),
            ("2024-01-01 10:00:00.123456", DataType::Timestamp(TimeUnit::Microsecond, None), false),
            ("-0.10", DataType::Float32, false),
            ("0", DataType::Float32, false),
            ("NaN", DataType::Float32, false),
            ("1e-60", DataType::Float32, true),
            ("0.123456789", DataType::Float32, true),
            ("0.123456789", DataType::Float64, false),
            ("5.684341886080802e-14", DataType::Float64, false),
            ("9007199254740993", DataType::Float64, true),
            ("{10:00:00.1,NULL}", list(time.clone()), false),
            ("{10:00:00.1,10:00:00.0001}", list(time), true),
            ("[0:1]={1,2}", list(DataType::Int32), true),
        ] {
            let element = Some(element_of(&data_type).clone());
            let column = Checked { index: 0, is_list: data_type.is_nested(), element };
            assert_eq!(column.alters(text.as_bytes()), expected, "{text} as {data_type}");
        }
    }
}
