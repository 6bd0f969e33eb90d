//! Skips row groups and pages that cannot match a predicate, using minimum and maximum values, null
//! counts and Bloom filters.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, UInt64Array};
use arrow::datatypes::{DataType, Field};
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::{Column, ScalarValue};
use datafusion::datasource::physical_plan::parquet::BloomFilterStatistics;
use datafusion::physical_expr::utils::split_conjunction;
use datafusion::physical_optimizer::pruning::{PruningPredicate, PruningPredicateBuilder};
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, RowSelection};
use parquet::arrow::async_reader::{AsyncFileReader, ParquetRecordBatchStreamBuilder};
use parquet::basic::Type;
use parquet::errors::Result as ParquetResult;

use super::columns::adapt;
use super::predicate::Predicate;

/// Returns the ranges of rows that may match a predicate, in order.
pub(crate) async fn candidates<F: AsyncFileReader + Clone + Send + Unpin + 'static>(
    file: &F,
    metadata: &ArrowReaderMetadata,
    predicate: &Predicate,
) -> ParquetResult<Vec<Range<u64>>> {
    let parts = split_conjunction(&predicate.expr).into_iter().filter_map(|part| {
        let builder =
            PruningPredicateBuilder::new().with_file_schema(Arc::clone(&predicate.schema));
        builder.build(Arc::clone(part))
    });
    let parts: Vec<_> = parts.collect();
    let mut rows: Vec<Range<u64>> = Vec::new();
    let mut begin = 0;
    for (group, found) in metadata.metadata().row_groups().iter().enumerate() {
        let end = begin + found.num_rows() as u64;
        let statistics = Statistics { metadata, predicate, group, of_pages: None };
        if parts.iter().all(|part| may_be_met(part, &statistics))
            && !lacks_values(file, metadata, predicate, group, &parts).await?
        {
            for page in pages(&parts, &statistics, found.num_rows() as usize) {
                let page = begin + page.start as u64..begin + page.end as u64;
                match rows.last_mut() {
                    Some(last) if last.end == page.start => last.end = page.end,
                    _ => rows.push(page),
                }
            }
        }
        begin = end;
    }
    Ok(rows)
}

/// Returns whether the statistics allow any row to match a predicate.
fn may_be_met(part: &PruningPredicate, statistics: &impl PruningStatistics) -> bool {
    part.prune(statistics).map_or(true, |kept| kept.contains(&true))
}

/// Returns the rows of a row group whose pages may match all conjuncts, relative to its first row.
fn pages(
    parts: &[Arc<PruningPredicate>],
    statistics: &Statistics<'_>,
    rows: usize,
) -> Vec<Range<usize>> {
    let mut selection = RowSelection::from_consecutive_ranges(std::iter::once(0..rows), rows);
    for part in parts {
        let Some(column) = part.required_columns().single_column() else { continue };
        let Some(firsts) = statistics.first_rows(column.name()) else { continue };
        let statistics = Statistics { of_pages: Some(firsts.len()), ..*statistics };
        let Ok(kept) = part.prune(&statistics) else { continue };
        let ends = firsts[1..].iter().copied().chain([rows]);
        let pages = firsts.iter().copied().zip(ends).map(|(first, end)| first..end);
        let kept = pages.zip(kept).filter(|(_, kept)| *kept).map(|(page, _)| page);
        let kept = RowSelection::from_consecutive_ranges(kept, rows);
        selection = selection.intersection(&kept);
    }
    let mut next = 0;
    let mut ranges = Vec::new();
    for part in selection.iter() {
        let range = next..next + part.row_count;
        next = range.end;
        if !part.skip {
            ranges.push(range);
        }
    }
    ranges
}

/// Returns whether the Bloom filters of a row group rule out a conjunct.
async fn lacks_values<F: AsyncFileReader + Clone + Send + Unpin + 'static>(
    file: &F,
    metadata: &ArrowReaderMetadata,
    predicate: &Predicate,
    group: usize,
    parts: &[Arc<PruningPredicate>],
) -> ParquetResult<bool> {
    let statistics = Statistics { metadata, predicate, group, of_pages: None };
    let mut filters = BloomFilterStatistics::new();
    let mut has_filters = false;
    for name in parts.iter().flat_map(|part| part.literal_columns()) {
        let Some(converter) = statistics.converter(&name) else { continue };
        let found = converter.arrow_field().data_type();
        let Some(leaf) = converter.parquet_column_index() else { continue };
        let wanted = predicate.schema.field_with_name(&name).map(Field::data_type);
        // A value is hashed in the file's type.
        let is_same =
            |wanted: &DataType| wanted == found || found.is_string() && wanted.is_string();
        let column = metadata.metadata().row_group(group).column(leaf);
        if column.bloom_filter_offset().is_none() || !wanted.is_ok_and(is_same) {
            continue;
        }
        let mut file =
            ParquetRecordBatchStreamBuilder::new_with_metadata(file.clone(), metadata.clone());
        if let Some(filter) = file.get_row_group_column_bloom_filter(group, leaf).await? {
            let length = column.column_descr().type_length();
            filters.insert(name, filter, column.column_type(), length);
            has_filters = true;
        }
    }
    Ok(has_filters && !parts.iter().all(|part| may_be_met(part, &filters)))
}

/// The statistics of a row group or of its pages.
#[derive(Clone, Copy)]
struct Statistics<'a> {
    metadata: &'a ArrowReaderMetadata,
    predicate: &'a Predicate,
    group: usize,
    /// The number of pages for page statistics; `None` for row group statistics.
    of_pages: Option<usize>,
}

#[derive(Clone, Copy)]
enum Bound {
    Least,
    Greatest,
}

impl<'a> Statistics<'a> {
    /// Returns the statistics converter for a column, if its sort order is known.
    fn converter(&self, name: &str) -> Option<StatisticsConverter<'a>> {
        let (found, file) = (self.metadata.schema().as_ref(), self.metadata.parquet_schema());
        let converter = StatisticsConverter::try_new(name, found, file).ok()?;
        let leaf = converter.parquet_column_index()?;
        let wanted = self.predicate.schema.field_with_name(name).ok()?;
        let is_ordered = keeps_order(converter.arrow_field().data_type(), wanted.data_type())
            && file.column(leaf).physical_type() != Type::INT96;
        is_ordered.then(|| converter.with_missing_null_counts_as_zero(false))
    }

    /// Returns the first row of each page of a column, if the file has a page index.
    fn first_rows(&self, name: &str) -> Option<Vec<usize>> {
        let leaf = self.converter(name)?.parquet_column_index()?;
        self.metadata.metadata().column_index()?;
        let pages = self.metadata.metadata().offset_index()?.get(self.group)?.get(leaf)?;
        let rows = self.metadata.metadata().row_group(self.group).num_rows() as usize;
        let firsts = pages.page_locations().iter().map(|page| page.first_row_index as usize);
        let firsts: Vec<usize> = firsts.collect();
        // The file's index is untrusted.
        let is_sound = firsts.first() == Some(&0)
            && firsts.last().is_some_and(|last| *last < rows)
            && firsts.is_sorted_by(|one, next| one < next);
        is_sound.then_some(firsts)
    }

    fn bound(&self, column: &Column, bound: Bound) -> Option<ArrayRef> {
        let converter = self.converter(&column.name)?;
        let metadata = self.metadata.metadata();
        let found = if self.of_pages.is_some() {
            let (columns, offsets) = (metadata.column_index()?, metadata.offset_index()?);
            match bound {
                Bound::Least => converter.data_page_mins(columns, offsets, [&self.group]),
                Bound::Greatest => converter.data_page_maxes(columns, offsets, [&self.group]),
            }
        } else {
            let group = metadata.row_group(self.group);
            let statistics = group.column(converter.parquet_column_index()?).statistics()?;
            if statistics.is_min_max_deprecated() {
                // The sort order of these statistics is unknown.
                return None;
            }
            match bound {
                Bound::Least => converter.row_group_mins([group]),
                Bound::Greatest => converter.row_group_maxes([group]),
            }
        };
        let wanted = self.predicate.schema.field_with_name(&column.name).ok()?;
        adapt(&found.ok()?, wanted.data_type()).ok()
    }
}

impl PruningStatistics for Statistics<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bound(column, Bound::Least)
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bound(column, Bound::Greatest)
    }

    fn num_containers(&self) -> usize {
        self.of_pages.unwrap_or(1)
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let converter = self.converter(&column.name)?;
        let metadata = self.metadata.metadata();
        let counts = if self.of_pages.is_some() {
            let (columns, offsets) = (metadata.column_index()?, metadata.offset_index()?);
            converter.data_page_null_counts(columns, offsets, [&self.group])
        } else {
            converter.row_group_null_counts([metadata.row_group(self.group)])
        };
        Some(Arc::new(counts.ok()?))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        let rows = self.metadata.metadata().row_group(self.group).num_rows() as u64;
        self.of_pages.is_none().then(|| Arc::new(UInt64Array::from(vec![rows])) as ArrayRef)
    }

    fn contained(&self, _: &Column, _: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}

/// Returns whether casting from the file's type to the table's preserves order. Statistics of
/// floats are unusable, because they ignore NaN and do not distinguish -0.0 from 0.0.
fn keeps_order(found: &DataType, wanted: &DataType) -> bool {
    match (found, wanted) {
        (DataType::Timestamp(..), DataType::Timestamp(..)) => true,
        (found, wanted) if found.is_integer() && wanted.is_integer() => true,
        (found, wanted) if found.is_string() && wanted.is_string() => true,
        (found, wanted) => found == wanted && !found.is_floating(),
    }
}
