//! The columns that are being built, one for each node of the schema.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BooleanArray, Float64Array, Int64Array, ListArray, MapArray,
    StringViewBuilder, StructArray, UInt32Array,
};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer};
use arrow::compute::{CastOptions, cast_with_options, take};
use arrow::datatypes::{DataType, FieldRef, TimeUnit};

use super::KeyUse;
use super::times::TimestampParser;
use crate::Kind;
use crate::field::parse_column;

/// The values of a field. All rows begin as NULL, so a missing key costs nothing.
pub(super) struct Column<'a> {
    pub(super) field: &'a FieldRef,
    /// One bit for each row that has a value.
    valid: Vec<u64>,
    pub(super) values: Values<'a>,
    pub(super) keys: KeyUse,
    /// The kind of values that the column keeps, if it was inferred and may change others.
    pub(super) inferred: Option<Kind>,
}

/// The vectors are indexed by row. The ranges and indexes refer to other columns.
#[repr(u8)]
pub(super) enum Values<'a> {
    Integers(Vec<i64>),
    Doubles(Vec<f64>),
    Booleans(Vec<bool>),
    Timestamps(Vec<i64>, Box<TimestampParser>),
    /// The index of each row's string among those that were found. That of a NULL is out of range,
    /// which gives it an empty view: the size of a batch counts the views of NULLs too.
    Strings(Vec<u32>, Box<StringViewBuilder>),
    /// Numbers and strings that are parsed like CSV fields at the end.
    Deferred(Vec<&'a str>),
    /// The fields share the rows of the struct.
    Struct(Range<usize>),
    List(Items),
    /// Its items are structs of a key and a value.
    Map(Items),
}

/// The elements or entries of all rows.
pub(super) struct Items {
    pub(super) column: usize,
    pub(super) lengths: Vec<u32>,
    count: usize,
}

impl Column<'_> {
    #[inline]
    pub(super) fn is_valid(&self, row: usize) -> bool {
        self.valid[row / 64] & (1 << (row % 64)) != 0
    }

    #[inline]
    pub(super) fn set_valid(&mut self, row: usize) {
        self.valid[row / 64] |= 1 << (row % 64);
    }

    /// Returns `None` if a duplicate key has already filled the columns below this one.
    #[inline]
    pub(super) fn set_null(&mut self, row: usize) -> Option<()> {
        if self.is_valid(row) {
            self.valid[row / 64] ^= 1 << (row % 64);
            return (!self.field.data_type().is_nested()).then_some(());
        }
        Some(())
    }
}

/// The columns at all depths. The fields of a struct are adjacent.
pub(super) struct Columns<'a>(pub(super) Vec<Column<'a>>);

impl<'a> Columns<'a> {
    /// Creates `rows` NULLs for each field. Returns `None` if a type is not supported.
    pub(super) fn new(fields: &'a [FieldRef], rows: usize, is_inferred: bool) -> Option<Self> {
        let mut columns = Self(Vec::new());
        columns.add(fields)?.for_each(|column| columns.grow(column, rows));
        for column in columns.0.iter_mut().filter(|_| is_inferred) {
            column.inferred = Kind::of_column(column.field.data_type());
        }
        Some(columns)
    }

    fn add(&mut self, fields: &'a [FieldRef]) -> Option<Range<usize>> {
        let added = self.0.len()..self.0.len() + fields.len();
        self.0.extend(fields.iter().map(|field| Column {
            field,
            valid: Vec::new(),
            values: Values::Deferred(Vec::new()),
            keys: KeyUse::default(),
            inferred: None,
        }));
        for (index, field) in added.clone().zip(fields) {
            self.0[index].values = self.values_of(field.data_type())?;
        }
        Some(added)
    }

    fn values_of(&mut self, data_type: &'a DataType) -> Option<Values<'a>> {
        use DataType as T;
        let mut items = |item| {
            let column = self.add(std::slice::from_ref(item))?.start;
            Some(Items { column, lengths: Vec::new(), count: 0 })
        };
        Some(match data_type {
            T::Int8 | T::Int16 | T::Int32 | T::Int64 => Values::Integers(Vec::new()),
            T::Float64 => Values::Doubles(Vec::new()),
            T::Boolean => Values::Booleans(Vec::new()),
            T::Timestamp(unit, _) => {
                Values::Timestamps(Vec::new(), Box::new(TimestampParser::new(*unit)))
            }
            T::Utf8View => Values::Strings(Vec::new(), Box::default()),
            T::Date32 | T::Time32(TimeUnit::Millisecond) | T::Binary => {
                Values::Deferred(Vec::new())
            }
            T::List(item) => Values::List(items(item)?),
            T::Map(entries, false) => Values::Map(items(entries)?),
            T::Struct(fields) => Values::Struct(self.add(fields)?),
            number if number.is_numeric() => Values::Deferred(Vec::new()),
            _ => return None,
        })
    }

    /// Appends NULLs to a column until it has at least `rows` rows.
    fn grow(&mut self, index: usize, rows: usize) {
        let Column { valid, values, .. } = &mut self.0[index];
        valid.resize(rows.div_ceil(64), 0);
        let rows = 64 * valid.len();
        match values {
            Values::Integers(values) | Values::Timestamps(values, _) => values.resize(rows, 0),
            Values::Doubles(values) => values.resize(rows, 0.0),
            Values::Booleans(values) => values.resize(rows, false),
            Values::Strings(indexes, _) => indexes.resize(rows, u32::MAX),
            Values::Deferred(texts) => texts.resize(rows, ""),
            Values::List(items) | Values::Map(items) => items.lengths.resize(rows, 0),
            Values::Struct(fields) => fields.clone().for_each(|field| self.grow(field, rows)),
        }
    }

    /// Appends a NULL to a row's list or map. Returns the column and the row of that item.
    #[inline]
    pub(super) fn add_item(&mut self, index: usize, row: usize) -> Option<(usize, usize)> {
        let (Values::List(items) | Values::Map(items)) = &mut self.0[index].values else {
            return None;
        };
        let (column, item) = (items.column, items.count);
        items.lengths[row] += 1;
        items.count += 1;
        if item == 64 * self.0[column].valid.len() {
            self.grow(column, (2 * item).max(1));
        }
        Some((column, item))
    }

    /// Takes the first `rows` rows of some fields. Returns `None` if a value does not fit its type.
    /// `absent` of the rows are NULL because their struct is.
    pub(super) fn finish(
        &mut self,
        fields: Range<usize>,
        rows: usize,
        absent: usize,
    ) -> Option<Vec<ArrayRef>> {
        let mut arrays = Vec::with_capacity(fields.len());
        for index in fields {
            let has_other_case = std::mem::take(&mut self.0[index].keys.has_other_case);
            let array = self.finish_column(index, rows)?;
            self.0[index].keys.has_other_case |= has_other_case && array.null_count() > absent;
            arrays.push(array);
        }
        Some(arrays)
    }

    fn finish_column(&mut self, index: usize, rows: usize) -> Option<ArrayRef> {
        let Column { field, valid, values, .. } = &mut self.0[index];
        let data_type = field.data_type();
        let valid: Buffer = valid.iter().map(|word| word.to_le()).collect();
        let valid = NullBuffer::new(BooleanBuffer::new(valid, 0, rows));
        let nulls = (valid.null_count() > 0).then(|| valid.clone());
        Some(match std::mem::replace(values, Values::Struct(0..0)) {
            Values::Integers(values) | Values::Timestamps(values, _) => {
                let numbers = Int64Array::new(first(values, rows).into(), nulls);
                let exact = CastOptions { safe: false, ..CastOptions::default() };
                cast_with_options(&numbers, data_type, &exact).ok()?
            }
            Values::Doubles(values) => {
                Arc::new(Float64Array::new(first(values, rows).into(), nulls))
            }
            Values::Booleans(values) => Arc::new(BooleanArray::new(values[..rows].into(), nulls)),
            Values::Strings(indexes, mut strings) => {
                let strings = strings.finish();
                if nulls.is_none() && strings.len() == rows {
                    return Some(Arc::new(strings));
                }
                take(&strings, &UInt32Array::new(first(indexes, rows).into(), nulls), None).ok()?
            }
            Values::Deferred(texts) => {
                let texts = valid.iter().zip(texts).map(|(is_valid, it)| is_valid.then_some(it));
                let mut fits = true;
                parse_column(data_type, texts, &mut |_, _| fits = false).filter(|_| fits)?
            }
            Values::Struct(parts) => {
                let DataType::Struct(fields) = data_type else { return None };
                let arrays = self.finish_parts(index, parts, rows, valid.null_count())?;
                Arc::new(
                    StructArray::try_new_with_length(fields.clone(), arrays, nulls, rows).ok()?,
                )
            }
            Values::List(items) | Values::Map(items) => {
                self.finish_items(index, &items, rows, nulls)?
            }
        })
    }

    /// Finishes the columns below one, which inherits their keys in another letter case.
    fn finish_parts(
        &mut self,
        index: usize,
        parts: Range<usize>,
        rows: usize,
        absent: usize,
    ) -> Option<Vec<ArrayRef>> {
        let arrays = self.finish(parts.clone(), rows, absent)?;
        self.0[index].keys.has_other_case |= self.0[parts].iter().any(|it| it.keys.has_other_case);
        Some(arrays)
    }

    fn finish_items(
        &mut self,
        index: usize,
        items: &Items,
        rows: usize,
        nulls: Option<NullBuffer>,
    ) -> Option<ArrayRef> {
        i32::try_from(items.count).ok()?;
        let lengths = items.lengths[..rows].iter().map(|length| *length as usize);
        let offsets = OffsetBuffer::from_lengths(lengths);
        let part = items.column..items.column + 1;
        let values = self.finish_parts(index, part, items.count, 0)?.pop()?;
        let item = Arc::clone(self.0[items.column].field);
        Some(if let DataType::Map(..) = self.0[index].field.data_type() {
            let entries = values.as_any().downcast_ref::<StructArray>()?.clone();
            Arc::new(MapArray::try_new(item, offsets, entries, nulls, false).ok()?)
        } else {
            Arc::new(ListArray::try_new(item, offsets, values, nulls).ok()?)
        })
    }
}

/// Keeps the first values, and frees the memory of the others.
fn first<T>(mut values: Vec<T>, count: usize) -> Vec<T> {
    values.truncate(count);
    values.shrink_to_fit();
    values
}
