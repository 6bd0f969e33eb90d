//! Arrays and rows in a CSV field. As in Flink, their elements are scalars that a delimiter
//! separates, without quotes.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, StringViewBuilder, StructArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, Field, FieldRef, Fields};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::time::text::column_as_text;

use crate::ValueRules;
use crate::field::{parse_column, type_name};

/// Returns whether a value of a type is one field or element.
pub(crate) fn is_scalar(data_type: &DataType) -> bool {
    *data_type == DataType::Binary || type_name(data_type).is_some()
}

/// Returns whether a type is an array or a row of scalars that may be NULL.
pub(crate) fn is_flat(data_type: &DataType) -> bool {
    let is_scalar = |field: &FieldRef| field.is_nullable() && is_scalar(field.data_type());
    match data_type {
        DataType::List(item) => is_scalar(item),
        DataType::Struct(fields) => !fields.is_empty() && fields.iter().all(is_scalar),
        _ => false,
    }
}

/// How elements are separated, and how NULL is written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Elements<'a> {
    delimiter: char,
    null_literal: &'a str,
    empty_is_null: bool,
}

impl<'a> Elements<'a> {
    /// Returns `None` if the rules allow no arrays and rows.
    pub(crate) fn new(rules: ValueRules, null_literal: &'a str) -> Option<Self> {
        let delimiter = char::from(rules.element_delimiter?);
        Some(Self { delimiter, null_literal, empty_is_null: rules.empty_is_null })
    }

    /// Parses a column of arrays or rows. An invalid element becomes NULL, and its whole field is
    /// passed to `misfit` with its row. Returns `None` for other types.
    pub(super) fn parse(
        self,
        data_type: &DataType,
        fields: &[Option<&str>],
        misfit: &mut impl FnMut(usize, &str),
    ) -> Option<ArrayRef> {
        let mut misfit = |row: usize| misfit(row, fields[row].unwrap_or_default());
        match data_type {
            DataType::List(item) => self.parse_arrays(item, fields, &mut misfit),
            DataType::Struct(members) => self.parse_rows(members, fields, &mut misfit),
            _ => None,
        }
    }

    fn parse_arrays(
        self,
        item: &FieldRef,
        fields: &[Option<&str>],
        misfit: &mut dyn FnMut(usize),
    ) -> Option<ArrayRef> {
        let mut elements = Vec::with_capacity(fields.len());
        let offsets = OffsetBuffer::<i32>::from_lengths(fields.iter().map(|field| {
            let before = elements.len();
            if let Some(text) = field.filter(|text| !text.is_empty()) {
                elements.extend(text.split(self.delimiter).map(|text| self.value(text, item)));
            }
            elements.len() - before
        }));
        let row_of = |element: usize| offsets.partition_point(|end| *end as usize <= element) - 1;
        let values = parse_column(item.data_type(), elements.into_iter(), &mut |element, _| {
            misfit(row_of(element));
        })?;
        let nulls: NullBuffer = fields.iter().map(Option::is_some).collect();
        Some(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, Some(nulls)).ok()?))
    }

    fn parse_rows(
        self,
        members: &Fields,
        fields: &[Option<&str>],
        misfit: &mut dyn FnMut(usize),
    ) -> Option<ArrayRef> {
        let split = |(row, field): (usize, &Option<_>)| {
            let parts = field.filter(|text: &&str| !text.is_empty())?.split(self.delimiter);
            if parts.clone().count() != members.len() {
                misfit(row);
            }
            Some(parts)
        };
        let mut rows: Vec<_> = fields.iter().enumerate().map(split).collect();
        let nulls: NullBuffer = rows.iter().map(Option::is_some).collect();
        let column = |member: &FieldRef| {
            let texts = rows.iter_mut().map(|parts| self.value(parts.as_mut()?.next()?, member));
            parse_column(member.data_type(), texts, &mut |row, _| misfit(row))
        };
        let columns = members.iter().map(column).collect::<Option<Vec<_>>>()?;
        Some(Arc::new(StructArray::try_new(members.clone(), columns, Some(nulls)).ok()?))
    }

    fn value<'t>(self, text: &'t str, of: &Field) -> Option<&'t str> {
        let is_empty_string = text.is_empty() && !self.empty_is_null && of.data_type().is_string();
        (is_empty_string || text != self.null_literal).then_some(text)
    }

    /// Returns the strings of a column of arrays or rows. `as_written` converts their elements.
    ///
    /// # Errors
    /// An element contains the delimiter, so that it could not be read back.
    pub(super) fn join(
        self,
        column: &ArrayRef,
        name: &str,
        as_written: impl Fn(&ArrayRef) -> Result<ArrayRef, ArrowError>,
    ) -> Result<ArrayRef, ArrowError> {
        let list = column.as_list_opt::<i32>();
        let children = match list {
            Some(list) => std::slice::from_ref(list.values()),
            None => column.as_struct().columns(),
        };
        let children = children.iter().map(|child| column_as_text(&as_written(child)?));
        let children = children.collect::<Result<Vec<_>, _>>()?;
        let options = FormatOptions::new().with_null(self.null_literal);
        let formatters = children.iter().map(|child| ArrayFormatter::try_new(child, &options));
        let formatters = formatters.collect::<Result<Vec<_>, _>>()?;
        let (mut out, mut text) = (StringViewBuilder::with_capacity(column.len()), String::new());
        for row in 0..column.len() {
            if column.is_null(row) {
                out.append_null();
                continue;
            }
            let offsets = list.map(|list| &list.value_offsets()[row..]);
            let places = offsets.map_or(row..row + 1, |at| at[0] as usize..at[1] as usize);
            text.clear();
            for (place, formatter) in
                places.flat_map(|at| formatters.iter().map(move |it| (at, it)))
            {
                let start = text.len();
                write!(text, "{}", formatter.value(place))
                    .map_err(|_| unwritable(name, "is invalid"))?;
                if text[start..].contains(self.delimiter) {
                    return Err(unwritable(name, "contains the 'csv.array-element-delimiter'"));
                }
                text.push(self.delimiter);
            }
            text.pop();
            out.append_value(&text);
        }
        Ok(Arc::new(out.finish()))
    }
}

fn unwritable(column: &str, problem: &str) -> ArrowError {
    ArrowError::ComputeError(format!("an element of column '{column}' {problem}"))
}
