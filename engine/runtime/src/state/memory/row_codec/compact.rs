//! An order-preserving row encoding without padding. Arrow's pads a string to a multiple of 32 bytes.
//!
//! | value | bytes |
//! | --- | --- |
//! | NULL | 0x00 if NULLs sort first, otherwise 0xFF |
//! | number | a byte for its sign and length, then its significant bytes, big-endian |
//! | string | each byte plus 2, then 0x01; UTF-8 has no byte above 0xF4 |
//!
//! In descending order, the bits of a number or of an encoded string are inverted.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, LargeStringArray, StringViewArray};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow::compute::SortOptions;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

use super::lanes::Storage;
use super::{CodecField, Result};

const STRING_END: u8 = 1;
const STRING_SHIFT: u8 = 2;

pub(crate) struct CompactRows {
    fields: Vec<Field>,
    bytes: Vec<u8>,
    /// Where each row starts, and then where the last one ends.
    offsets: Vec<usize>,
}

struct Field {
    data_type: DataType,
    /// `None` for a string.
    storage: Option<Storage>,
    marks: Marks,
}

/// How the order of a column shows in its bytes.
#[derive(Clone, Copy)]
struct Marks {
    null: u8,
    /// All ones in descending order, and otherwise zero.
    inverted: i8,
}

impl Marks {
    fn new(order: SortOptions) -> Self {
        let null = if order.nulls_first { 0 } else { u8::MAX };
        Self { null, inverted: -i8::from(order.descending) }
    }
}

/// A string column or a lane that is being encoded.
enum Input<'a> {
    Numbers(ScalarBuffer<i64>),
    Strings(&'a StringViewArray),
}

/// A string column or a lane that is being decoded.
struct Output {
    is_string: bool,
    marks: Marks,
    /// The numbers, or the offsets of the strings.
    values: Vec<i64>,
    /// The strings, still encoded.
    text: Vec<u8>,
    null_rows: Vec<usize>,
}

impl CompactRows {
    /// Returns `None` if a type is not supported.
    pub(super) fn new(fields: &[CodecField]) -> Option<Self> {
        let field = |(data_type, order): &CodecField| {
            let is_string = *data_type == DataType::Utf8View;
            let storage = if is_string { None } else { Some(Storage::of(data_type)?) };
            Some(Field { data_type: data_type.clone(), storage, marks: Marks::new(*order) })
        };
        let fields = fields.iter().map(field).collect::<Option<_>>()?;
        Some(Self { fields, bytes: Vec::new(), offsets: Vec::new() })
    }

    #[inline]
    pub(super) fn row(&self, index: usize) -> &[u8] {
        &self.bytes[self.offsets[index]..self.offsets[index + 1]]
    }

    pub(super) fn encode(&mut self, columns: &[ArrayRef], selected: Option<&[u32]>) -> Result<()> {
        let expected = self.fields.iter().map(|field| &field.data_type);
        if !expected.eq(columns.iter().map(Array::data_type)) {
            return Err(ArrowError::InvalidArgumentError("unexpected column types".to_owned()));
        }
        let mut inputs = Vec::new();
        for (field, column) in self.fields.iter().zip(columns) {
            let nulls = column.nulls().filter(|nulls| nulls.null_count() > 0);
            let lanes = match field.storage {
                Some(storage) => storage.split(column).into_iter().map(Input::Numbers).collect(),
                None => vec![Input::Strings(column.as_string_view())],
            };
            inputs.extend(lanes.into_iter().map(|lane| (lane, nulls, field.marks)));
        }
        let count = selected.map_or(columns.first().map_or(0, Array::len), <[u32]>::len);
        let (bytes, offsets) = (&mut self.bytes, &mut self.offsets);
        bytes.clear();
        offsets.clear();
        offsets.push(0);
        for index in 0..count {
            let row = selected.map_or(index, |rows| rows[index] as usize);
            for (input, nulls, marks) in &inputs {
                match input {
                    _ if nulls.is_some_and(|nulls| nulls.is_null(row)) => bytes.push(marks.null),
                    Input::Numbers(all) => put_number(all[row] ^ i64::from(marks.inverted), bytes),
                    Input::Strings(all) => put_string(all.value(row), marks.inverted as u8, bytes),
                }
            }
            offsets.push(bytes.len());
        }
        Ok(())
    }

    pub(super) fn decode(&self, rows: &[&[u8]]) -> Result<Vec<ArrayRef>> {
        let lanes = |field: &Field| field.storage.map_or(1, Storage::lanes);
        let each_lane = self.fields.iter().flat_map(|it| std::iter::repeat_n(it, lanes(it)));
        let mut outputs: Vec<_> = each_lane.map(|field| Output::new(field, rows.len())).collect();
        let malformed = || ArrowError::InvalidArgumentError("a row is malformed".to_owned());
        for (row, bytes) in rows.iter().enumerate() {
            let mut rest = *bytes;
            for output in &mut outputs {
                rest = output.take(row, rest).ok_or_else(malformed)?;
            }
        }
        let mut outputs = outputs.into_iter();
        let column = |field: &Field| {
            let first = outputs.next().ok_or_else(malformed)?;
            let nulls = first.nulls(rows.len());
            let Some(storage) = field.storage else { return first.into_strings(nulls) };
            let all = [first].into_iter().chain(outputs.by_ref().take(storage.lanes() - 1));
            storage.join(&field.data_type, all.map(|lane| lane.values).collect(), nulls)
        };
        self.fields.iter().map(column).collect()
    }
}

#[inline]
fn put_number(value: i64, bytes: &mut Vec<u8>) {
    let sign = value >> 63;
    let length = (value ^ sign).cast_unsigned().bit_width().div_ceil(8);
    let mut encoded = [(0x80 + length as u8) ^ sign as u8; 9];
    encoded[1..].copy_from_slice(&value.unbounded_shl(64 - 8 * length).to_be_bytes());
    // A copy of fixed size needs no call.
    bytes.extend_from_slice(&encoded);
    bytes.truncate(bytes.len() - 8 + length as usize);
}

#[inline]
fn put_string(value: &str, inverted: u8, bytes: &mut Vec<u8>) {
    let encoded = |byte: &u8| byte.wrapping_add(STRING_SHIFT) ^ inverted;
    let (chunks, rest) = value.as_bytes().as_chunks::<16>();
    for chunk in chunks {
        bytes.extend_from_slice(&chunk.each_ref().map(encoded));
    }
    // The last 16 bytes overlap those before, which is faster than a loop over the rest.
    match value.as_bytes().last_chunk::<16>() {
        Some(last) => {
            bytes.truncate(bytes.len() + rest.len() - 16);
            bytes.extend_from_slice(&last.each_ref().map(encoded));
        }
        None => bytes.extend(rest.iter().map(encoded)),
    }
    bytes.push(STRING_END ^ inverted);
}

impl Output {
    fn new(field: &Field, rows: usize) -> Self {
        let is_string = field.storage.is_none();
        let mut values = Vec::with_capacity(rows + usize::from(is_string));
        values.extend(is_string.then_some(0));
        Self { is_string, marks: field.marks, values, text: Vec::new(), null_rows: Vec::new() }
    }

    /// Reads the value at the start of `bytes`, and returns the bytes after it.
    #[inline]
    fn take<'a>(&mut self, row: usize, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (first, rest) = bytes.split_first()?;
        if *first == self.marks.null {
            self.null_rows.push(row);
            self.values.push(self.text.len() as i64);
            return Some(rest);
        }
        if self.is_string {
            let end = memchr::memchr(STRING_END ^ self.marks.inverted as u8, bytes)?;
            self.text.extend_from_slice(&bytes[..end]);
            self.values.push(self.text.len() as i64);
            return bytes.get(end + 1..);
        }
        let sign = i64::from(!*first as i8 >> 7);
        let length = usize::from((first ^ sign as u8) & 0x7f);
        let (digits, after) = rest.split_at_checked(length)?;
        let value = match rest.first_chunk() {
            Some(word) => {
                let bits = 8 * length as u32;
                let low = u64::from_be_bytes(*word).unbounded_shr(64_u32.checked_sub(bits)?);
                sign.unbounded_shl(bits) | low as i64
            }
            None => digits.iter().fold(sign, |value, byte| value << 8 | i64::from(*byte)),
        };
        self.values.push(value ^ i64::from(self.marks.inverted));
        Some(after)
    }

    fn nulls(&self, rows: usize) -> Option<NullBuffer> {
        let mut null_rows = self.null_rows.iter().peekable();
        null_rows.peek()?;
        let valid = BooleanBuffer::collect_bool(rows, |row| null_rows.next_if_eq(&&row).is_none());
        Some(NullBuffer::new(valid))
    }

    fn into_strings(mut self, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let inverted = self.marks.inverted as u8;
        for byte in &mut self.text {
            *byte = (*byte ^ inverted).wrapping_sub(STRING_SHIFT);
        }
        // An operator that stores the column would retain the spare capacity.
        self.text.shrink_to_fit();
        let offsets = OffsetBuffer::new(self.values.into());
        let strings = LargeStringArray::try_new(offsets, Buffer::from_vec(self.text), nulls)?;
        Ok(Arc::new(StringViewArray::from(&strings)))
    }
}
