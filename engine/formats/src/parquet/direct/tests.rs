//! Compares the fast path, and scans that use it, with the `parquet` crate's reader.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use arrow::array::{AsArray, BooleanArray, Int64Array};
use arrow::buffer::NullBuffer;
use arrow::compute::{cast, concat_batches, filter_record_batch};
use arrow::datatypes::{Field, Int64Type, TimeUnit};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{binary, col, lit};
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::arrow::{ArrowWriter, ProjectionMask};
use parquet::basic::Encoding;
use parquet::file::metadata::ParquetMetaDataWriter;
use parquet::file::properties::{WriterProperties, WriterPropertiesBuilder, WriterVersion};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, subsequence};

use super::*;
use crate::parquet::columns::as_read;
use crate::{ParquetFile, Predicate};

/// The leaves of [`table`] that are supported: all but the list.
const LEAVES: [usize; 9] = [0, 2, 3, 4, 5, 6, 7, 8, 9];

/// A xorshift generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % limit
    }

    /// Returns runs of bits. Their lengths differ from call to call.
    fn bits(&mut self, rows: usize) -> BooleanBuffer {
        let limits = [(); 2].map(|()| [1, 2, 10, 200, 5000][self.below(5) as usize]);
        let (mut bits, mut bit) = (Vec::new(), self.below(2) == 0);
        while bits.len() < rows {
            bits.resize(bits.len() + 1 + self.below(limits[usize::from(bit)]) as usize, bit);
            bit = !bit;
        }
        bits[..rows].into()
    }

    fn column(&mut self, rows: usize, data_type: &DataType, is_nullable: bool) -> ArrayRef {
        let nulls = is_nullable.then(|| NullBuffer::new(self.bits(rows)));
        if let DataType::Struct(fields) = data_type {
            let columns =
                fields.iter().map(|it| self.column(rows, it.data_type(), it.is_nullable()));
            return Arc::new(StructArray::new(fields.clone(), columns.collect(), nulls));
        }
        let limit = [1, 3, 300, 1 << 30][self.below(4) as usize];
        let numbers =
            Int64Array::new((0..rows).map(|_| self.below(limit) as i64 - 1).collect(), nulls);
        if *data_type != DataType::Utf8View {
            return cast(&numbers, data_type).unwrap();
        }
        let text = |number: i64| format!("é{number}").repeat(number.rem_euclid(5) as usize);
        Arc::new(numbers.iter().map(|it| it.map(text)).collect::<arrow::array::StringViewArray>())
    }
}

/// Has optional and required leaves in optional and required structs.
fn table(random: &mut Random, rows: usize) -> RecordBatch {
    use DataType as T;
    let time = T::Timestamp(TimeUnit::Microsecond, Some("UTC".into()));
    let required = vec![Field::new("f", T::Float32, false), Field::new("t", time, true)];
    let inner = vec![Field::new("s", T::Utf8View, true), Field::new("i", T::Int32, false)];
    let outer = vec![
        Field::new_struct("required", required, false),
        Field::new("d", T::Float64, true),
        Field::new_struct("inner", inner, true),
        Field::new("s", T::Utf8View, false),
    ];
    let fields = vec![
        Field::new("key", T::Int64, true),
        Field::new("list", T::new_list(T::Int64, true), true),
        Field::new_struct("outer", outer, true),
        Field::new("s", T::Utf8View, true),
        Field::new("n", T::Int64, false),
    ];
    random.column(rows, &T::Struct(fields.into()), false).as_struct().into()
}

/// Small pages of both versions, and dictionaries that are missing, overflow or hold all values.
fn properties(random: &mut Random) -> WriterPropertiesBuilder {
    let versions = [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0];
    WriterProperties::builder()
        .set_writer_version(versions[random.below(2) as usize])
        .set_encoding(Encoding::PLAIN)
        .set_dictionary_enabled(random.below(4) > 0)
        .set_dictionary_page_size_limit([200, 1 << 20][random.below(2) as usize])
        .set_write_batch_size(1 + random.below(100) as usize)
        .set_data_page_row_count_limit(20 + random.below(500) as usize)
}

fn written(rows: &RecordBatch, properties: WriterPropertiesBuilder) -> Bytes {
    let mut writer =
        ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties.build())).unwrap();
    writer.write(rows).unwrap();
    writer.into_inner().unwrap().into()
}

/// Rewrites the footer so that every column chunk claims to be plain.
fn without_listed_encodings(file: &Bytes) -> Bytes {
    let mut builder = metadata(file).metadata().as_ref().clone().into_builder();
    for mut group in builder.take_row_groups() {
        for column in group.columns_mut() {
            let plain = column.clone().into_builder().set_encodings(vec![Encoding::PLAIN]);
            *column = plain.build().unwrap();
        }
        builder = builder.add_row_group(group);
    }
    let mut out = file.to_vec();
    ParquetMetaDataWriter::new(&mut out, &builder.build()).finish().unwrap();
    out.into()
}

fn metadata(file: &Bytes) -> ArrowReaderMetadata {
    let stored = ArrowReaderMetadata::load(file, ArrowReaderOptions::new()).unwrap();
    let schema = as_read(stored.schema(), stored.parquet_schema(), TimeUnit::Millisecond);
    let options = ArrowReaderOptions::new().with_schema(schema);
    ArrowReaderMetadata::try_new(Arc::clone(stored.metadata()), options).unwrap()
}

/// Reads a file of one batch with the crate's reader.
fn expected(file: &Bytes, leaves: &[usize]) -> Option<RecordBatch> {
    let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(file.clone(), metadata(file));
    let mask = ProjectionMask::leaves(builder.parquet_schema(), leaves.iter().copied());
    builder.with_projection(mask).with_batch_size(usize::MAX).build().ok()?.next()?.ok()
}

fn decoder(file: &Bytes, leaves: &[usize]) -> Option<GroupDecoder> {
    let metadata = metadata(file);
    let layout = Layout::new(metadata.schema(), metadata.parquet_schema(), leaves)?;
    let group = metadata.metadata().row_group(0);
    GroupDecoder::new(&Arc::new(layout), group, |leaf| {
        let (start, length) = group.column(leaf).byte_range();
        Some(file.slice(start as usize..(start + length) as usize))
    })
}

fn filtered(rows: &RecordBatch, selected: BooleanBuffer) -> RecordBatch {
    filter_record_batch(rows, &BooleanArray::new(selected, None)).unwrap()
}

/// Scans the rows of a range whose key is below a limit. Checks the position after each batch.
async fn check_scan(rows: &RecordBatch, file: Bytes, range: Range<usize>, limit: Option<i64>) {
    let rows = rows.project(&[0, 2, 3, 4]).unwrap();
    let (store, schema) = (Arc::new(InMemory::new()), rows.schema());
    store.put(&"t".into(), file.into()).await.unwrap();
    let meta = store.head(&"t".into()).await.unwrap();
    let predicate = limit.map(|limit| {
        let expr = binary(col("key", &schema).unwrap(), Operator::Lt, lit(limit), &schema);
        Predicate::new(expr.unwrap(), &schema).unwrap()
    });
    let file = ParquetFile::open(store, meta, "t", &schema, predicate).await.unwrap();
    let mut reader = Arc::new(file).rows(range.start as u64..range.end as u64).unwrap();
    let matching = |range: Range<usize>| {
        let rows = rows.slice(range.start, range.len());
        let keys = rows.column(0).as_primitive::<Int64Type>().iter();
        filtered(
            &rows,
            keys.map(|key| limit.is_none_or(|it| key.is_some_and(|key| key < it))).collect(),
        )
    };
    let (mut batches, mut row) = (Vec::new(), range.start);
    while let Some(batch) = reader.read().await.unwrap() {
        let before = std::mem::replace(&mut row, reader.next_row() as usize);
        assert_eq!(batch.num_rows(), matching(before..row).num_rows());
        batches.push(batch);
    }
    assert_eq!(concat_batches(&schema, &batches).unwrap(), matching(range));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn rows_are_those_of_the_crate(
        seed in 1_u64..,
        batches in vec(1..400_usize, 1..5),
        leaves in subsequence(LEAVES.to_vec(), 1..=LEAVES.len()),
    ) {
        let mut random = Random(seed);
        let rows = table(&mut random, batches.iter().sum());
        let file = written(&rows, properties(&mut random));
        let (all, mut decoder) = (expected(&file, &leaves).unwrap(), decoder(&file, &leaves).unwrap());
        let mut row = 0;
        for count in batches {
            let selected = match random.below(3) {
                0 => None,
                1 => Some(random.bits(count + 3).slice(3, count)),
                _ => rows.column(2).nulls().map(|nulls| nulls.inner().slice(row, count)),
            };
            let found = decoder.read(count, selected.as_ref()).unwrap();
            let selected = selected.unwrap_or_else(|| BooleanBuffer::new_set(count));
            if let Some(strings) = found.column_by_name("s").map(AsArray::as_string_view) {
                let mut views = strings.iter().zip(strings.views());
                prop_assert!(views.all(|(string, view)| string.is_some() || *view == 0));
            }
            prop_assert_eq!(found, filtered(&all.slice(row, count), selected));
            row += count;
        }
    }

    #[test]
    fn damaged_pages_give_no_other_rows_than_the_crate(
        seed in 1_u64..,
        leaf in prop::sample::select(LEAVES.to_vec()),
        changes in vec((any::<Index>(), 0..8_u8), 10),
    ) {
        let mut random = Random(seed);
        let file = written(&table(&mut random, 100), properties(&mut random));
        let (start, length) = metadata(&file).metadata().row_group(0).column(leaf).byte_range();
        for (at, bit) in changes {
            let mut damaged = file.to_vec();
            damaged[start as usize + at.index(length as usize)] ^= 1_u8 << bit;
            let damaged = Bytes::from(damaged);
            if let Some(found) = decoder(&damaged, &[leaf]).and_then(|mut it| it.read(100, None)) {
                // The crate panics on some damage.
                let all = catch_unwind(AssertUnwindSafe(|| expected(&damaged, &[leaf])));
                prop_assert_eq!(Some(found), all.ok().flatten());
            }
        }
    }

    #[test]
    fn scans_return_the_matching_rows_and_their_positions(
        seed in 1_u64..,
        range in (prop_oneof![Just(0), 0..300_usize], prop_oneof![Just(900), 300..900_usize]),
        limit in prop::option::of(prop_oneof![-1..6_i64, Just(1 << 29)]),
    ) {
        let mut random = Random(seed);
        let rows = table(&mut random, 900);
        let group = Some(100 + random.below(900) as usize);
        let mut properties = properties(&mut random).set_max_row_group_row_count(group);
        if random.below(8) == 0 {
            properties = properties.set_column_encoding("n".into(), Encoding::DELTA_BINARY_PACKED);
        }
        let scan = check_scan(&rows, written(&rows, properties), range.0..range.1, limit);
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(scan);
    }
}

#[tokio::test]
async fn row_groups_of_many_batches_are_scanned() {
    let rows = table(&mut Random(7), 30_000);
    let mut columns = rows.columns().to_vec();
    columns[0] = Arc::new(Int64Array::from_iter_values((0..30_000).map(|row| row % 100)));
    let rows = RecordBatch::try_new(rows.schema(), columns).unwrap();
    let file = written(&rows, WriterProperties::builder());
    for limit in [None, Some(1), Some(2), Some(90)] {
        check_scan(&rows, file.clone(), 0..30_000, limit).await;
    }
}

#[tokio::test]
async fn the_crate_continues_where_the_fast_path_gives_up() {
    let rows = table(&mut Random(7), 20_000);
    let mut columns = rows.columns().to_vec();
    columns[0] = Arc::new(Int64Array::from_iter_values((0..20_000).map(|row| row % 100)));
    columns[4] = Arc::new(Int64Array::from_iter_values(0..20_000));
    let rows = RecordBatch::try_new(rows.schema(), columns).unwrap();
    // The dictionary overflows after the first batch.
    let properties = WriterProperties::builder()
        .set_column_dictionary_page_size_limit("n".into(), 8 * 12_000)
        .set_column_encoding("n".into(), Encoding::DELTA_BINARY_PACKED);
    let file = written(&rows, properties);
    let file = without_listed_encodings(&file);
    let mut decoder = decoder(&file, &[9]).unwrap();
    assert!(decoder.read(10_000, None).is_some() && decoder.read(10_000, None).is_none());
    for limit in [None, Some(90)] {
        check_scan(&rows, file.clone(), 0..20_000, limit).await;
    }
}

#[test]
fn lists_are_left_to_the_crate() {
    let file = written(&table(&mut Random(1), 10), WriterProperties::builder());
    assert!(decoder(&file, &[0, 1]).is_none());
    assert!(decoder(&file, &[0, 2]).is_some());
}
