//! Writes values as the text that PostgreSQL reads.

use arrow::array::{Array, AsArray, ListArray, StringViewArray};
use arrow::datatypes::DataType;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::Result;

use crate::error::permanent;

/// Formats the values of one column.
pub(crate) struct TextEncoder<'a> {
    values: &'a dyn Array,
    format: Format<'a>,
    text: String,
}

enum Format<'a> {
    Text(&'a StringViewArray),
    /// Arrow's format after a prefix.
    Formatted(&'static str, ArrayFormatter<'a>),
    List(&'a ListArray, Box<TextEncoder<'a>>),
}

impl<'a> TextEncoder<'a> {
    pub(crate) fn new(values: &'a dyn Array) -> Result<Self> {
        const OPTIONS: FormatOptions<'_> = FormatOptions::new().with_display_error(false);
        let format = match values.data_type() {
            DataType::Utf8View => Format::Text(values.as_string_view()),
            DataType::List(_) => {
                let lists = values.as_list();
                Format::List(lists, Box::new(Self::new(lists.values())?))
            }
            other => {
                let prefix = if *other == DataType::Binary { "\\x" } else { "" };
                Format::Formatted(
                    prefix,
                    ArrayFormatter::try_new(values, &OPTIONS).map_err(permanent)?,
                )
            }
        };
        Ok(Self { values, format, text: String::new() })
    }

    pub(crate) fn is_text(&self) -> bool {
        matches!(self.format, Format::Text(_))
    }

    /// Returns the text of a value, unless it is NULL.
    pub(crate) fn get(&mut self, row: usize) -> Result<Option<&str>> {
        if self.values.is_null(row) {
            return Ok(None);
        }
        self.text.clear();
        match &mut self.format {
            Format::Text(values) => return Ok(Some(values.value(row))),
            Format::Formatted(prefix, values) => {
                self.text.push_str(prefix);
                values.value(row).write(&mut self.text).map_err(permanent)?;
            }
            Format::List(lists, items) => {
                self.text.push('{');
                for item in lists.offsets()[row]..lists.offsets()[row + 1] {
                    write_element(items.get(item as usize)?, &mut self.text);
                }
                self.text.push('}');
            }
        }
        Ok(Some(&self.text))
    }
}

/// Appends an element to the text of an array that has its opening brace.
pub(crate) fn write_element(element: Option<&str>, array: &mut String) {
    if !array.ends_with('{') {
        array.push(',');
    }
    let Some(element) = element else { return array.push_str("NULL") };
    array.push('"');
    for character in element.chars() {
        if matches!(character, '"' | '\\') {
            array.push('\\');
        }
        array.push(character);
    }
    array.push('"');
}
