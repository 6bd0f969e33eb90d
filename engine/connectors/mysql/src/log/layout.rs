//! Finds the columns of a table in the rows of the log, which a table map describes.

use mysql_async::binlog::events::{OptionalMetaExtractor, OptionalMetadataField, TableMapEvent};
use mysql_async::consts::ColumnType as Code;

use super::bytes::Bytes;
use super::values::Encoding;
use crate::sql::is_same_column;
use crate::table::retyped;
use crate::types::{Cell, Charset, Column, Kind};

pub(super) struct Layout {
    /// Each column in the log, with its indices among the columns that are read.
    columns: Vec<(Encoding, Vec<usize>)>,
}

impl Layout {
    /// Checks that the log has the `read` columns as they are defined, or else says why not.
    pub(super) fn new(map: &TableMapEvent<'_>, read: &[Column]) -> Result<Self, String> {
        let unknown = || "the log describes its columns in a way that is not supported".to_owned();
        let metadata =
            OptionalMetaExtractor::new(map.iter_optional_meta()).map_err(|_| unknown())?;
        let names = metadata.iter_column_name().map(|name| Some(name.ok()?.name().into_owned()));
        let names: Vec<_> = names.collect::<Option<_>>().ok_or_else(unknown)?;
        if names.len() as u64 != map.columns_count() {
            return Err("it was changed while binlog_row_metadata was not FULL".to_owned());
        }
        let encodings = encodings(map, &metadata).ok_or_else(unknown)?;
        let mut columns: Vec<_> = encodings.into_iter().map(|it| (it, Vec::new())).collect();
        for (index, Column { name, sql_type, charset, .. }) in read.iter().enumerate() {
            let place = names.iter().position(|logged| is_same_column(logged, name));
            let place = place.ok_or_else(|| format!("the log lacks its column '{name}'"))?;
            let (encoding, indices) = &mut columns[place];
            if (encoding.kind, encoding.charset) != (sql_type.kind, Some(*charset)) {
                return Err(retyped(name));
            }
            indices.push(index);
        }
        Ok(Self { columns })
    }

    /// Decodes one row into the cells of the columns that are read.
    pub(super) fn decode<'a>(&'a self, rows: &mut Bytes<'a>, cells: &mut [Cell<'a>]) -> Option<()> {
        let nulls = rows.take(self.columns.len().div_ceil(8))?;
        for (place, (encoding, indices)) in self.columns.iter().enumerate() {
            let is_null = nulls[place / 8] >> (place % 8) & 1 == 1;
            let value = if is_null { None } else { Some(encoding.take(rows)?) };
            for index in indices {
                cells[*index] = value.map_or(Some(Cell::Null), |value| encoding.decode(value))?;
            }
        }
        Some(())
    }
}

/// Combines the lists of a table map, each of which covers only the columns of some types.
fn encodings(
    map: &TableMapEvent<'_>,
    metadata: &OptionalMetaExtractor<'_>,
) -> Option<Vec<Encoding>> {
    let (mut signs, mut collations) = (metadata.iter_signedness(), metadata.iter_charset());
    let mut label_collations = metadata.iter_enum_and_set_charset();
    let [mut enums, mut sets] = labels(map)?.map(Vec::into_iter);
    let encoding = |index| {
        let code = map.get_column_type(index).ok()??;
        let is_unsigned = code.is_numeric_type() && signs.next()?;
        let charset = if code.is_enum_or_set_type() {
            Charset::of_collation(label_collations.next()?.ok()?)
        } else if code.is_character_type() || code == Code::MYSQL_TYPE_VECTOR {
            Charset::of_collation(collations.next()?.ok()?)
        } else {
            Some(Charset::Binary)
        };
        let is_binary = charset == Some(Charset::Binary);
        let parameters = map.get_column_metadata(index)?;
        let (kind, width) = kind_and_width(code, parameters, is_unsigned, is_binary)?;
        let labels = match kind {
            Kind::Enum => enums.next()?,
            Kind::Set => sets.next()?,
            _ => Vec::new(),
        };
        let text = |label: &Vec<u8>| Some(Cell::of_string(label, charset?).text(kind).into_owned());
        Some(Encoding { kind, charset, width, labels: labels.iter().filter_map(text).collect() })
    };
    (0..map.columns_count() as usize).map(encoding).collect()
}

type Labels = Vec<Vec<u8>>;

/// Returns the labels of each ENUM, and those of each SET.
fn labels(map: &TableMapEvent<'_>) -> Option<[Vec<Labels>; 2]> {
    let (mut enums, mut sets) = (Vec::new(), Vec::new());
    for field in map.iter_optional_meta() {
        match field.ok()? {
            OptionalMetadataField::EnumStrValue(columns) => {
                for column in columns.iter_values() {
                    enums.push(
                        column.ok()?.values().iter().map(|it| it.value_raw().to_vec()).collect(),
                    );
                }
            }
            OptionalMetadataField::SetStrValue(columns) => {
                for column in columns.iter_values() {
                    sets.push(
                        column.ok()?.values().iter().map(|it| it.value_raw().to_vec()).collect(),
                    );
                }
            }
            _ => {}
        }
    }
    Some([enums, sets])
}

fn kind_and_width(
    code: Code,
    parameters: &[u8],
    is_unsigned: bool,
    is_binary: bool,
) -> Option<(Kind, usize)> {
    let integer = |bytes| if is_unsigned { Kind::Unsigned(bytes) } else { Kind::Signed(bytes) };
    let (kind, width) = match (code, parameters) {
        (Code::MYSQL_TYPE_TINY, _) => (integer(1), 0),
        (Code::MYSQL_TYPE_SHORT, _) => (integer(2), 0),
        (Code::MYSQL_TYPE_INT24, _) => (integer(3), 0),
        (Code::MYSQL_TYPE_LONG, _) => (integer(4), 0),
        (Code::MYSQL_TYPE_LONGLONG, _) => (integer(8), 0),
        (Code::MYSQL_TYPE_YEAR, _) => (Kind::Year, 0),
        (Code::MYSQL_TYPE_BIT, &[bits @ ..8, bytes @ ..=8]) => (Kind::Bit(bytes * 8 + bits), 0),
        (Code::MYSQL_TYPE_NEWDECIMAL, &[digits, scale]) => (Kind::Decimal(digits, scale), 0),
        (Code::MYSQL_TYPE_FLOAT, _) => (Kind::Float, 0),
        (Code::MYSQL_TYPE_DOUBLE, _) => (Kind::Double, 0),
        (Code::MYSQL_TYPE_NEWDATE, _) => (Kind::Date, 0),
        (Code::MYSQL_TYPE_TIME2, &[digits]) => (Kind::Time(digits), 0),
        (Code::MYSQL_TYPE_DATETIME2, &[digits]) => (Kind::DateTime(digits), 0),
        (Code::MYSQL_TYPE_TIMESTAMP2, &[digits]) => (Kind::Timestamp(digits), 0),
        // Two bits of the first parameter are cleared if the string can have more than 255 bytes.
        (Code::MYSQL_TYPE_STRING, &[high, length]) => {
            let kind = if is_binary { Kind::Binary(length) } else { Kind::Char };
            (kind, if high & 0x30 == 0x30 { 1 } else { 2 })
        }
        (Code::MYSQL_TYPE_VARCHAR, &[_, high]) => {
            (if is_binary { Kind::Varbinary } else { Kind::Varchar }, if high == 0 { 1 } else { 2 })
        }
        (Code::MYSQL_TYPE_BLOB, &[width]) => {
            (if is_binary { Kind::Blob } else { Kind::Text }, width)
        }
        (Code::MYSQL_TYPE_ENUM, &[_, width]) => (Kind::Enum, width),
        (Code::MYSQL_TYPE_SET, &[_, width]) => (Kind::Set, width),
        (Code::MYSQL_TYPE_JSON, &[width]) => (Kind::Json, width),
        (Code::MYSQL_TYPE_GEOMETRY | Code::MYSQL_TYPE_VECTOR, &[width]) => (Kind::Opaque, width),
        _ => return None,
    };
    Some((kind, width.into()))
}
