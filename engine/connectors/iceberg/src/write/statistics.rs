//! The statistics of a new file, for its manifest. Most come from the Parquet footer.

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use parquet::basic::Type as PhysicalType;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::statistics::Statistics as ChunkStatistics;

use crate::columns::member;
use crate::spec::datum::Datum;
use crate::spec::manifest::Statistics;
use crate::spec::schema::{Field, FieldId, Type, find};

/// Returns whether the footer must have no bounds for a type. PyIceberg would skip rows with NaN, and
/// Java would compare UUIDs as signed numbers.
pub(super) fn misleads_readers(kind: &Type) -> bool {
    matches!(kind, Type::Float | Type::Double | Type::Uuid)
}

/// Collects the statistics that the footer lacks.
pub(super) struct Collector {
    fields: Vec<Field>,
    counted: Vec<Counted>,
}

struct Counted {
    id: FieldId,
    kind: Type,
    nulls: usize,
    nans: usize,
    lower: f64,
    upper: f64,
}

impl Collector {
    pub(super) fn new(fields: &[Field]) -> Self {
        let mut counted = Vec::new();
        let mut unvisited: Vec<_> = fields.iter().collect();
        while let Some(Field { id, kind, .. }) = unvisited.pop() {
            if let Type::Struct(members) = kind {
                unvisited.extend(members);
            } else if misleads_readers(kind) {
                let (lower, upper) = (f64::INFINITY, f64::NEG_INFINITY);
                counted.push(Counted {
                    id: *id,
                    kind: kind.clone(),
                    nulls: 0,
                    nans: 0,
                    lower,
                    upper,
                });
            }
        }
        Self { fields: fields.to_vec(), counted }
    }

    pub(super) fn add(&mut self, rows: &RecordBatch) {
        for column in &mut self.counted {
            let Some((_, values)) = member(&self.fields, rows.columns(), column.id) else {
                continue;
            };
            column.nulls += values.null_count();
            let Ok(numbers) = cast(&values, &DataType::Float64) else { continue };
            for number in numbers.as_primitive::<Float64Type>().iter().flatten() {
                column.nans += usize::from(number.is_nan());
                column.lower = column.lower.min(number);
                column.upper = column.upper.max(number);
            }
        }
    }

    pub(super) fn finish(self, footer: &ParquetMetaData) -> Statistics {
        let mut all = of_footer(footer, &self.fields);
        for Counted { id, kind, nulls, nans, lower, upper } in self.counted {
            all.nulls.insert(id, nulls as i64);
            all.nans.extend((kind != Type::Uuid).then_some((id, nans as i64)));
            if lower <= upper {
                // The bounds must include both zeros, which `min` and `max` do not tell apart.
                all.lower.insert(
                    id,
                    Datum::float(if lower == 0.0 { -0.0 } else { lower }).encode(&kind),
                );
                all.upper.insert(id, Datum::float(upper + 0.0).encode(&kind));
            }
        }
        all
    }
}

fn of_footer(footer: &ParquetMetaData, fields: &[Field]) -> Statistics {
    let groups = footer.row_groups();
    let offsets = groups.iter().map(|group| Some(group.columns().first()?.byte_range().0 as i64));
    let mut all = Statistics { split_offsets: offsets.collect(), ..Statistics::default() };
    for (leaf, column) in footer.file_metadata().schema_descr().columns().iter().enumerate() {
        let id = column.self_type().get_basic_info().id();
        let chunks = || groups.iter().map(|group| group.column(leaf));
        all.sizes.insert(id, chunks().map(ColumnChunkMetaData::compressed_size).sum());
        let field = find(fields, &|field| field.id == id).filter(|_| column.max_rep_level() == 0);
        let Some(Field { kind, .. }) = field else { continue };
        let nulls =
            |chunk: &ColumnChunkMetaData| Some(chunk.statistics()?.null_count_opt()? as i64);
        all.values.insert(id, chunks().map(ColumnChunkMetaData::num_values).sum());
        all.nulls.extend(chunks().map(nulls).sum::<Option<_>>().map(|count| (id, count)));
        let with_values = chunks().filter(|chunk| nulls(chunk) != Some(chunk.num_values()));
        let bounds: Option<Vec<_>> = with_values.map(|it| bounds(it.statistics()?, kind)).collect();
        let bounds = bounds.unwrap_or_default().concat();
        all.lower.extend(bounds.iter().min().map(|bound| (id, bound.encode(kind))));
        all.upper.extend(bounds.iter().max().map(|bound| (id, bound.encode(kind))));
    }
    all
}

fn bounds(chunk: &ChunkStatistics, kind: &Type) -> Option<[Datum; 2]> {
    // Short decimals are stored as integers.
    let is_integer = matches!(chunk.physical_type(), PhysicalType::INT32 | PhysicalType::INT64);
    let decode = |bytes: &[u8]| Datum::decode(bytes, if is_integer { &Type::Long } else { kind });
    Some([decode(chunk.min_bytes_opt()?)?, decode(chunk.max_bytes_opt()?)?])
}
