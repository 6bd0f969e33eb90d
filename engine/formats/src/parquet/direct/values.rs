//! Collects the values of a leaf column for one batch, from plain and dictionary-encoded pages.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, StringArray, StringViewArray, UInt32Array, make_array,
};
use arrow::buffer::{Buffer, OffsetBuffer};
use arrow::compute::{concat, take};
use arrow::datatypes::{ArrowNativeType, DataType};
use bytes::{Buf, Bytes};
use parquet::basic::Type;

use super::placement::Placement;
use super::runs::Indexes;

/// The values of a page that have not been read yet.
pub(super) enum Encoded {
    Plain(Bytes),
    Dictionary(Indexes),
}

/// The dictionary of a column chunk, and the values of the current batch.
pub(super) enum Values {
    /// Numbers are held as their bits.
    Narrow(Numbers<u32>),
    Wide(Numbers<u64>),
    Strings(Box<Strings>),
}

impl Values {
    /// Returns `None` unless the stored values are already those of the Arrow type.
    pub(super) fn new(stored: Type, data_type: &DataType) -> Option<Self> {
        use DataType as T;
        Some(match (stored, data_type) {
            (Type::INT32, T::Int32 | T::Date32 | T::Time32(_)) | (Type::FLOAT, T::Float32) => {
                Self::Narrow(Numbers::default())
            }
            (Type::INT64, T::Int64 | T::Timestamp(..) | T::Time64(_))
            | (Type::DOUBLE, T::Float64) => Self::Wide(Numbers::default()),
            (Type::BYTE_ARRAY, T::Utf8View) => Self::Strings(Box::default()),
            _ => return None,
        })
    }

    pub(super) fn set_dictionary(&mut self, mut page: Bytes, count: usize) -> Option<()> {
        match self {
            Self::Narrow(it) => {
                plain_numbers(&mut page, count, u32::from_le_bytes, &mut it.dictionary)?;
            }
            Self::Wide(it) => {
                plain_numbers(&mut page, count, u64::from_le_bytes, &mut it.dictionary)?;
            }
            Self::Strings(it) => {
                let mut entries = PlainStrings::default();
                entries.append(&mut page, count)?;
                it.dictionary = Some(entries.finish()?);
            }
        }
        page.is_empty().then_some(())
    }

    /// Reads the next `count` values of a page.
    pub(super) fn append(&mut self, page: &mut Encoded, count: usize) -> Option<()> {
        match self {
            Self::Narrow(numbers) => numbers.append(page, count, u32::from_le_bytes),
            Self::Wide(numbers) => numbers.append(page, count, u64::from_le_bytes),
            Self::Strings(strings) => strings.append(page, count),
        }
    }

    /// Ends the batch.
    pub(super) fn finish(&mut self, data_type: &DataType, rows: Placement<'_>) -> Option<ArrayRef> {
        match self {
            Self::Narrow(numbers) => numbers.finish(data_type, rows),
            Self::Wide(numbers) => numbers.finish(data_type, rows),
            Self::Strings(strings) => strings.finish(rows),
        }
    }
}

#[derive(Default)]
pub(super) struct Numbers<T> {
    dictionary: Vec<T>,
    values: Vec<T>,
}

impl<T: ArrowNativeType> Numbers<T> {
    fn append<const N: usize>(
        &mut self,
        page: &mut Encoded,
        count: usize,
        parse: impl Fn([u8; N]) -> T,
    ) -> Option<()> {
        let (entries, values) = (self.dictionary.as_slice(), &mut self.values);
        values.reserve_exact(count);
        match page {
            Encoded::Plain(page) => plain_numbers(page, count, parse, values),
            Encoded::Dictionary(page) => page.read(count, entries.len(), |at| entries[at], values),
        }
    }

    fn finish(&mut self, data_type: &DataType, rows: Placement<'_>) -> Option<ArrayRef> {
        let (values, nulls) = rows.place(std::mem::take(&mut self.values), T::default());
        let data = ArrayData::builder(data_type.clone()).len(values.len()).nulls(nulls);
        Some(make_array(data.add_buffer(Buffer::from_vec(values)).build().ok()?))
    }
}

fn plain_numbers<T, const N: usize>(
    page: &mut Bytes,
    count: usize,
    parse: impl Fn([u8; N]) -> T,
    out: &mut Vec<T>,
) -> Option<()> {
    out.extend(page.as_chunks().0.get(..count)?.iter().map(|bytes| parse(*bytes)));
    page.advance(count * N);
    Some(())
}

#[derive(Default)]
pub(super) struct Strings {
    dictionary: Option<StringViewArray>,
    /// The values from dictionary-encoded pages, which precede the plain ones.
    indexes: Vec<u32>,
    plain: PlainStrings,
}

impl Strings {
    fn append(&mut self, page: &mut Encoded, count: usize) -> Option<()> {
        match page {
            Encoded::Plain(page) => self.plain.append(page, count),
            Encoded::Dictionary(page) if self.plain.offsets.is_empty() => {
                let entries = self.dictionary.as_ref()?.len();
                self.indexes.reserve_exact(count);
                page.read(count, entries, |at| at as u32, &mut self.indexes)
            }
            Encoded::Dictionary(_) => None,
        }
    }

    fn finish(&mut self, rows: Placement<'_>) -> Option<ArrayRef> {
        let plain = std::mem::take(&mut self.plain).finish()?;
        let (mut indexes, count) = (std::mem::take(&mut self.indexes), plain.len());
        let entries: ArrayRef = match self.dictionary.as_ref().filter(|_| !indexes.is_empty()) {
            None if rows.is_identity(count) => return Some(Arc::new(plain)),
            None => Arc::new(plain),
            Some(dictionary) if count == 0 => Arc::new(dictionary.clone()),
            Some(dictionary) => concat(&[dictionary, &plain]).ok()?,
        };
        let end = u32::try_from(entries.len()).ok()?;
        indexes.extend(end - count as u32..end);
        // An index out of range gives a NULL an empty view. The size of a batch counts its view too.
        let (indexes, nulls) = rows.place(indexes, u32::MAX);
        take(&entries, &UInt32Array::new(indexes.into(), nulls), None).ok()
    }
}

/// Strings without the lengths between them, so that they can be validated as one text.
#[derive(Default)]
struct PlainStrings {
    text: Vec<u8>,
    /// Empty until there is a string.
    offsets: Vec<i32>,
}

impl PlainStrings {
    fn append(&mut self, page: &mut Bytes, count: usize) -> Option<()> {
        // Checked first, because `count` may be damaged.
        (count <= page.len() / 4).then_some(())?;
        self.offsets.reserve(count + 1);
        if self.offsets.is_empty() {
            self.offsets.push(0);
        }
        let (mut rest, mut end) = (&**page, self.text.len());
        let first = self.offsets.len() - 1;
        for _ in 0..count {
            let (length, after) = rest.split_first_chunk()?;
            let length = u32::from_le_bytes(*length) as usize;
            (rest, end) = (after.get(length..)?, end + length);
            self.offsets.push(i32::try_from(end).ok()?);
        }
        self.text.reserve_exact(end - self.text.len());
        let mut at = 0;
        for range in self.offsets[first..].windows(2) {
            let start = at + 4;
            at = start + (range[1] - range[0]) as usize;
            self.text.extend_from_slice(&page[start..at]);
        }
        page.advance(at);
        Some(())
    }

    fn finish(self) -> Option<StringViewArray> {
        if self.offsets.is_empty() {
            return Some(StringViewArray::new_null(0));
        }
        let offsets = OffsetBuffer::new(self.offsets.into());
        let strings = StringArray::try_new(offsets, Buffer::from_vec(self.text), None).ok()?;
        Some(StringViewArray::from(&strings))
    }
}
