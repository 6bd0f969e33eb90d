//! Measures the memory that batches use and retain.
//!
//! Arrow's own measure counts a buffer once for each array that shares it, which overstates the
//! size many times: the columns of a batch from another process are slices of one message, and the
//! slices of a large batch share its buffers.
//! See <https://github.com/apache/arrow-rs/issues/6363>.

use std::collections::hash_map::{Entry, HashMap};
use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, GenericByteViewArray, RecordBatch,
    downcast_primitive_array,
};
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow::datatypes::{ByteViewType, DataType};

/// Tracks the memory retained by a set of batches. Each allocation counts once and in full, however
/// many batches share it, as those of one Parquet row group share its dictionaries.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct BufferTracker {
    /// The number of uses of each allocation, by address.
    uses: HashMap<usize, usize>,
    bytes: usize,
}

#[doc(hidden)]
impl BufferTracker {
    pub fn add(&mut self, rows: &RecordBatch) {
        each_buffer(rows.columns(), &mut |buffer, _| {
            let uses = self.uses.entry(address(buffer)).or_default();
            self.bytes += if *uses == 0 { buffer.capacity() } else { 0 };
            *uses += 1;
        });
    }

    /// Removes a batch that was added.
    pub fn remove(&mut self, rows: &RecordBatch) {
        each_buffer(rows.columns(), &mut |buffer, _| match self.uses.entry(address(buffer)) {
            Entry::Occupied(uses) if *uses.get() == 1 => {
                uses.remove();
                self.bytes = self.bytes.saturating_sub(buffer.capacity());
            }
            entry => _ = entry.and_modify(|uses| *uses -= 1),
        });
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Returns the bytes that a batch retains. Each allocation that it uses counts once and in full.
#[must_use]
pub fn held_bytes(rows: &RecordBatch) -> usize {
    let mut buffers = BufferTracker::default();
    buffers.add(rows);
    buffers.bytes
}

/// Like [`held_bytes`], for one column.
pub(crate) fn retained_bytes(column: &ArrayRef) -> usize {
    let mut sizes = HashMap::new();
    each_buffer(std::slice::from_ref(column), &mut |buffer, _| {
        sizes.insert(address(buffer), buffer.capacity());
    });
    sizes.into_values().sum()
}

/// Returns the largest allocation that a column uses.
pub(crate) fn largest_buffer(column: &ArrayRef) -> Option<Buffer> {
    let mut largest: Option<Buffer> = None;
    each_buffer(std::slice::from_ref(column), &mut |buffer, _| {
        if largest.as_ref().is_none_or(|it| it.capacity() < buffer.capacity()) {
            largest = Some(buffer.clone());
        }
    });
    largest
}

/// Returns the size of a batch's own rows, ignoring the rest of any buffers that they slice. This
/// is the measure for rows in transit.
#[must_use]
pub fn row_bytes(rows: &RecordBatch) -> usize {
    rows.columns().iter().map(|column| array_bytes(column.as_ref())).sum()
}

/// Returns the bytes that only these batches retain. Buffers shared with an operator are already
/// counted in its state.
#[doc(hidden)]
pub fn own_bytes<'a>(batches: impl IntoIterator<Item = &'a RecordBatch>) -> usize {
    let mut others: HashMap<usize, isize> = HashMap::new();
    let mut bytes = 0;
    for column in batches.into_iter().flat_map(RecordBatch::columns) {
        if Arc::strong_count(column) > 1 {
            continue;
        }
        each_buffer(std::slice::from_ref(column), &mut |buffer, references| {
            let others = others.entry(address(buffer)).or_insert(buffer.strong_count() as isize);
            let was_shared = *others > 0;
            *others -= references as isize;
            bytes += if was_shared && *others <= 0 { buffer.capacity() } else { 0 };
        });
    }
    bytes
}

/// Returns the actual size of an allocation: allocators round up to a multiple of 16.
#[doc(hidden)]
pub const fn allocated_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of(16)
}

/// Limits the spare capacity of a vector, which counts against the memory budget.
#[doc(hidden)]
pub trait ReserveCompact {
    /// Reserves capacity for `len` elements. A large vector grows by a quarter instead of doubling.
    fn make_room(&mut self, len: usize);
}

impl<T> ReserveCompact for Vec<T> {
    #[inline]
    fn make_room(&mut self, len: usize) {
        const LARGE_BYTES: usize = 1 << 20;
        if len > self.capacity() && len * size_of::<T>() > LARGE_BYTES {
            self.reserve_exact(len + len / 4 - self.len());
        }
    }
}

fn address(buffer: &Buffer) -> usize {
    buffer.data_ptr().addr().get()
}

/// Visits each buffer of `columns`, with the number of its references that belong to the column.
fn each_buffer(columns: &[ArrayRef], visit: &mut dyn FnMut(&Buffer, usize)) {
    for array in columns.iter().map(AsRef::as_ref) {
        // Avoids `to_data`, which clones every part of the array, for the common types.
        downcast_primitive_array!(
            array => visit(array.values().inner(), 1),
            DataType::Utf8View => each_buffer_of_views(array.as_string_view(), visit),
            DataType::BinaryView => each_buffer_of_views(array.as_binary_view(), visit),
            _ => {
                each_buffer_of_data(&array.to_data(), visit);
                continue;
            }
        );
        array.nulls().inspect(|nulls| visit(nulls.buffer(), 1));
    }
}

/// Arrays that were sliced or taken from each other share one list of buffers.
fn each_buffer_of_views<T: ByteViewType>(
    array: &GenericByteViewArray<T>,
    visit: &mut dyn FnMut(&Buffer, usize),
) {
    visit(array.views().inner(), 1);
    let (_, list, _) = array.clone().into_parts();
    let references = usize::from(Arc::strong_count(&list) == 2);
    list.iter().for_each(|buffer| visit(buffer, references));
}

fn each_buffer_of_data(data: &ArrayData, visit: &mut dyn FnMut(&Buffer, usize)) {
    // Two references: the array's and that of its `ArrayData`.
    data.buffers().iter().chain(data.nulls().map(NullBuffer::buffer)).for_each(|it| visit(it, 2));
    data.child_data().iter().for_each(|child| each_buffer_of_data(child, visit));
}

/// Returns the bytes that an array's own values take; see [`row_bytes`].
#[doc(hidden)]
pub fn array_bytes(array: &dyn Array) -> usize {
    let views = |used: usize| array.len() * size_of::<u128>() + used;
    let nulls = array.nulls().map_or(0, |nulls| nulls.len().div_ceil(8));
    match array.data_type() {
        DataType::Utf8View => nulls + views(array.as_string_view().total_buffer_bytes_used()),
        DataType::BinaryView => nulls + views(array.as_binary_view().total_buffer_bytes_used()),
        DataType::Struct(_) => {
            let columns = array.as_struct().columns();
            nulls + columns.iter().map(|column| array_bytes(column.as_ref())).sum::<usize>()
        }
        DataType::List(_) => {
            let list = array.as_list::<i32>();
            nulls + entry_bytes(list.offsets(), list.values())
        }
        DataType::Map(..) => {
            let map = array.as_map();
            nulls + entry_bytes(map.offsets(), map.entries())
        }
        fixed if let Some(width) = fixed.primitive_width() => nulls + array.len() * width,
        _ => {
            let data = array.to_data();
            data.get_slice_memory_size().unwrap_or_else(|_| array.get_array_memory_size())
        }
    }
}

/// Returns the bytes of the values between the first and the last of these offsets, and of the
/// offsets.
fn entry_bytes(offsets: &OffsetBuffer<i32>, values: &dyn Array) -> usize {
    let (first, last) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
    size_of_val(&**offsets) + array_bytes(values.slice(first, last - first).as_ref())
}

#[cfg(test)]
mod tests {
    use arrow::array::{
        Decimal128Array, Int32Array, Int64Array, Int64Builder, MapBuilder, StringViewArray,
    };

    use super::*;

    fn rows(columns: impl IntoIterator<Item = ArrayRef>) -> RecordBatch {
        let columns = columns.into_iter().enumerate();
        let columns = columns.map(|(index, column)| (format!("c{index}"), column));
        RecordBatch::try_from_iter(columns).expect("columns of one length")
    }

    fn numbers(count: i64) -> ArrayRef {
        Arc::new(Int64Array::from_iter_values(0..count))
    }

    #[test]
    fn a_buffer_counts_once_however_many_columns_share_it() {
        let all = numbers(10_000);
        let one = held_bytes(&rows([Arc::clone(&all)]));
        assert!((80_000..90_000).contains(&one), "{one}");
        let parts = (0..10).map(|part| all.slice(part * 1000, 1000));
        assert_eq!(held_bytes(&rows(parts)), one);
    }

    #[test]
    fn a_buffer_counts_once_until_the_last_batch_is_gone_that_shares_it() {
        let all = rows([numbers(10_000)]);
        let parts = [all.slice(0, 10), all.slice(10, 10)];
        let mut buffers = BufferTracker::default();
        for part in &parts {
            buffers.add(part);
        }
        for part in &parts {
            assert_eq!(buffers.bytes(), held_bytes(&all));
            buffers.remove(part);
        }
        assert_eq!(buffers.bytes(), 0);
    }

    #[test]
    fn what_somebody_else_keeps_is_not_own() {
        let all = rows([numbers(1000)]);
        assert!((8000..9000).contains(&own_bytes([&all])), "{}", own_bytes([&all]));
        let part = all.slice(0, 10);
        assert_eq!(own_bytes([&part]), 0);
        assert_eq!(own_bytes([&part, &all]), held_bytes(&all));
        let text: ArrayRef = Arc::new(StringViewArray::from_iter_values(
            (0..1000).map(|n| format!("a text that is too long for a view: {n}")),
        ));
        let text = rows([text]);
        assert_eq!(own_bytes([&text.slice(0, 1000)]), 0);
        assert_eq!(own_bytes([&text.clone()]), 0);
        let copy = arrow::compute::concat_batches(&text.schema(), [&text, &text]).unwrap();
        let views = 2000 * size_of::<u128>();
        let own = own_bytes([&copy]);
        assert!((views..views + 2000).contains(&own), "{own} of {}", held_bytes(&copy));
        drop(text);
        assert!(own_bytes([&copy]) > views + 36_000);
    }

    #[test]
    fn a_slice_of_maps_takes_what_its_own_entries_take() {
        let mut maps = MapBuilder::new(None, Int64Builder::new(), Int64Builder::new());
        for row in 0..1000 {
            for key in 0..10 {
                maps.keys().append_value(key);
                maps.values().append_value(row);
            }
            maps.append(true).expect("as many values as keys");
        }
        let all: ArrayRef = Arc::new(maps.finish());
        let entry = 2 * size_of::<i64>();
        let offsets = |rows: usize| (rows + 1) * size_of::<i32>();
        assert_eq!(row_bytes(&rows([Arc::clone(&all)])), 10_000 * entry + offsets(1000));
        assert_eq!(row_bytes(&rows([all.slice(500, 10)])), 100 * entry + offsets(10));
    }

    #[test]
    fn values_of_fixed_width_take_what_arrow_says() {
        let some = (0..100).map(|n| (n % 3 > 0).then_some(n));
        let columns: [ArrayRef; 3] = [
            numbers(100),
            Arc::new(some.collect::<Int32Array>()),
            Arc::new(Decimal128Array::from_value(1, 100)),
        ];
        for column in columns.iter().map(|column| column.slice(3, 50)) {
            let expected = column.to_data().get_slice_memory_size().expect("is known");
            assert_eq!(array_bytes(column.as_ref()), expected, "{}", column.data_type());
            let mut whole = 0;
            each_buffer_of_data(&column.to_data(), &mut |buffer, _| whole += buffer.capacity());
            assert_eq!(held_bytes(&rows([column])), whole);
        }
    }

    #[test]
    fn slices_take_together_what_the_whole_takes() {
        let texts = (0..10_000).map(|n| format!("a text that is too long for a view: {n}"));
        let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(texts));
        let all = rows([numbers(10_000), texts]);
        let whole = row_bytes(&all);
        let slices: usize = (0..10).map(|part| row_bytes(&all.slice(part * 1000, 1000))).sum();
        assert!(whole > 10_000 * (8 + 16 + 36), "{whole}");
        assert_eq!(slices, whole);
        assert!(held_bytes(&all.slice(0, 10)) > whole, "what is kept alive is all of it");
    }
}
