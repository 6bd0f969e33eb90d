//! Chooses the type of each mirrored column, and notes where it compares differently.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field, IntervalUnit, Schema};
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{
    ColumnDetails, Comparison, MirroredEnum, Mismatch, Selection, Shape,
};
use rainstorm_core::sql_type::{
    Length, MICROTIME, PLAIN_NUMERIC, SqlType, map_arrow_leaf, stored_digits,
};
use rainstorm_core::wording::type_sql;
use tokio_postgres::types::Type;

use super::catalog::{Catalog, Definition};
use crate::catalog::RemoteColumn;
use crate::error::of_client;
use crate::types::{Form, RemoteType, check_columns, infer, wide_numeric};

/// For each column of table `$1`: its type without domains and arrays, and the collation by which it is
/// sorted unless that is the order of the bytes. The last value is the number of places of `money`.
const BASE_TYPES: &str = "WITH RECURSIVE types (name, collid, oid, modifier, depth) AS (
        SELECT attname::text, attcollation, atttypid, atttypmod, 0 FROM pg_attribute
        WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped
        UNION ALL SELECT t.name, t.collid, coalesce(e.oid, y.typbasetype), greatest(t.modifier, y.typtypmod),
            t.depth + (e.oid IS NOT NULL)::int
        FROM types t JOIN pg_type y ON y.oid = t.oid
        LEFT JOIN pg_type e ON e.oid = y.typelem AND e.typarray = y.oid
        WHERE y.typtype = 'd' OR e.oid IS NOT NULL),
    locale AS (SELECT CASE coalesce(j ->> 'datlocprovider', 'c') WHEN 'c' THEN j ->> 'datcollate'
            WHEN 'b' THEN 'C' ELSE coalesce(j ->> 'datlocale', j ->> 'daticulocale') END AS name
        FROM pg_database d, to_jsonb(d) j WHERE d.datname = current_database())
    SELECT t.name, t.oid, t.modifier, t.depth, y.typname::text,
        CASE y.typtype WHEN 'e' THEN ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = y.oid
            ORDER BY enumsortorder) END,
        CASE c.collprovider WHEN 'd' THEN (SELECT name FROM locale) WHEN 'b' THEN 'C'
            WHEN 'c' THEN c.collcollate::text ELSE c.collname::text END,
        coalesce(c.collisdeterministic, true), scale(0::money::numeric)
    FROM types t JOIN pg_type y ON y.oid = t.oid LEFT JOIN pg_collation c ON c.oid = t.collid
    WHERE y.typtype <> 'd' AND NOT EXISTS (SELECT FROM pg_type e WHERE e.oid = y.typelem AND e.typarray = y.oid)";
const MONEY_DIGITS: u8 = 19;

/// The type of a column's values or elements, without domains.
struct BaseType {
    /// Its oid and its modifier.
    id: (u32, i32),
    /// The number of array types around it.
    depth: i32,
    name: String,
    /// Present if it is an enum.
    labels: Option<Vec<String>>,
    /// Set unless it is sorted by its bytes.
    collation: Option<String>,
    is_deterministic: bool,
    money_scale: i8,
}

/// How the columns of one table are mirrored.
pub(super) struct Choices<'a> {
    pub(super) is_native: bool,
    pub(super) selection: &'a Selection,
    /// The types that views rely on.
    pub(super) kept: &'a Schema,
}

/// A column as it is mirrored.
pub(super) struct MirroredColumn {
    pub(super) remote: RemoteColumn,
    pub(super) field: Field,
    pub(super) details: ColumnDetails,
    pub(super) form: Option<Form>,
}

impl Choices<'_> {
    /// Describes the mirrored columns of a table, or else says why one cannot have its chosen type.
    pub(super) async fn columns(
        &self,
        catalog: &Catalog,
        table: &Definition,
    ) -> Result<Result<Vec<MirroredColumn>, String>> {
        let bases = base_types(catalog, table.oid).await?;
        let mut columns = RemoteColumn::all(catalog, table.oid).await?;
        columns.retain(|column| table.columns.contains(&column.name));
        let mirrored = columns.into_iter().map(|column| {
            let changed = || format!("column '{}' has just been changed", column.name);
            let base = bases.get(&column.name).ok_or_else(changed)?;
            let is_key = table.key.iter().any(|(name, _)| *name == column.name);
            self.column(column, base, is_key)
        });
        Ok(mirrored.collect())
    }

    fn column(
        &self,
        remote: RemoteColumn,
        base: &BaseType,
        is_key: bool,
    ) -> Result<MirroredColumn, String> {
        let chosen = self.selection.types.get(&remote.name);
        let data_type = match chosen {
            Some(chosen) if base.can_be_read_as(chosen) => chosen.clone(),
            Some(chosen) => {
                return Err(format!(
                    "column '{}' has type {}, which cannot be read as {}",
                    remote.name,
                    remote.type_name,
                    type_sql(chosen)
                ));
            }
            None => self.data_type(&remote, base, is_key),
        };
        let element =
            if let DataType::List(item) = &data_type { item.data_type() } else { &data_type };
        let is_whole_array = base.depth > 0 && !data_type.is_nested();
        let is_native = self.is_native && chosen.is_none() && !is_whole_array;
        let form = match (base.name.as_str(), element) {
            ("money", DataType::Decimal128(..)) => Some(Form::Money),
            ("bpchar", _) if is_native => Some(Form::Trimmed),
            ("numeric", &PLAIN_NUMERIC)
                if is_native && base.id.1 < 0 && !is_key && !self.selection.is_exact =>
            {
                Some(Form::Rounded)
            }
            _ => None,
        };
        let sql_type = base.sql_type().filter(|_| is_native && *element == DataType::Utf8View);
        let sql_type = sql_type.map(|leaf| if data_type.is_nested() { leaf.array() } else { leaf });
        let sql_type = sql_type.unwrap_or_else(|| SqlType::of_arrow(&data_type));
        let declared =
            Some(sql_type.exact_sql(&data_type)).filter(|exact| *exact != type_sql(&data_type));
        let labels = base.mirrored_enum().filter(|_| is_native && base.depth == 0);
        let comparison = match element {
            _ if sql_type.is_logical() || labels.is_some() || chosen.is_some() => None,
            _ if is_whole_array => Some(as_text(&remote.type_name, "")),
            DataType::Utf8View => base.comparison_as_text(&remote, is_native, self.is_native),
            DataType::Time32(_) if !(0..=3).contains(&base.id.1) => {
                let advice = "keeps only milliseconds; give it the type STRING in 'column-types' if it has more digits";
                Some(Comparison::new(Mismatch::Equality, advice.to_owned(), &[]))
            }
            _ => None,
        };
        // A column with a length is padded again where it is shown.
        let is_trimmed = form == Some(Form::Trimmed);
        let details =
            ColumnDetails { declared, labels, comparison, is_trimmed, ..ColumnDetails::default() };
        Ok(MirroredColumn {
            field: Field::new(&remote.name, data_type, true),
            remote,
            details,
            form,
        })
    }

    fn data_type(&self, column: &RemoteColumn, base: &BaseType, is_key: bool) -> DataType {
        let kept = self.kept.fields().find(&column.name).map(|(_, field)| field.data_type());
        let (scalar, is_list) = if self.is_native {
            (base.id, base.depth > 0)
        } else {
            (column.scalar_type, column.delimiter.is_some())
        };
        let is_flat = column.delimiter.as_deref().is_none_or(|delimiter| delimiter == ",")
            && column.dimensions <= 1
            && (base.depth <= 1 || !self.is_native);
        if is_list && !is_flat {
            return DataType::Utf8View;
        }
        let is_native = self.is_native && !is_list && kept != Some(&DataType::Utf8View);
        let keeps_millis = kept.is_some_and(|kept| stored_digits(kept) == Some(3));
        match infer(scalar, is_list, kept) {
            times
                if self.is_native
                    && base.name == "time"
                    && stored_digits(&times).is_some()
                    && !keeps_millis =>
            {
                map_arrow_leaf(&times, &|_| MICROTIME)
            }
            DataType::Utf8View if is_native && !(is_key && base.name == "interval") => {
                base.native_type().unwrap_or(DataType::Utf8View)
            }
            // TIME has only milliseconds, so two keys could become equal.
            DataType::Time32(_) if is_key && !(0..=3).contains(&scalar.1) => DataType::Utf8View,
            other => other,
        }
    }
}

/// Returns a shape with the present labels of its enums, if they have changed.
pub(super) async fn with_new_labels(
    catalog: &Catalog,
    oid: u32,
    shape: &Shape,
) -> Result<Option<Shape>> {
    if shape.details.values().all(|details| details.labels.is_none()) {
        return Ok(None);
    }
    let bases = base_types(catalog, oid).await?;
    let mut changed = shape.clone();
    for (name, details) in &mut changed.details {
        let present = bases.get(name).and_then(|base| base.labels.clone());
        if let Some((known, present)) = details.labels.as_mut().zip(present) {
            known.labels = present;
        }
    }
    Ok((changed != *shape).then_some(changed))
}

async fn base_types(catalog: &Catalog, oid: u32) -> Result<BTreeMap<String, BaseType>> {
    let is_by_bytes =
        |name: &String| ["C", "POSIX"].contains(&name.split('.').next().unwrap_or_default());
    let rows = catalog.query(BASE_TYPES, &[&oid]).await.map_err(of_client)?;
    let types = rows.iter().map(|row| {
        let base = BaseType {
            id: (row.get(1), row.get(2)),
            depth: row.get(3),
            name: row.get(4),
            labels: row.get(5),
            collation: row.get::<_, Option<String>>(6).filter(|name| !is_by_bytes(name)),
            is_deterministic: row.get(7),
            money_scale: row.get::<_, i32>(8) as i8,
        };
        (row.get(0), base)
    });
    Ok(types.collect())
}

/// Describes a type whose text is compared. `remedy` is empty, or follows a semicolon.
fn as_text(type_name: &str, remedy: &str) -> Comparison {
    let remedy =
        if remedy.is_empty() { "extract the parts that matter, and compare those" } else { remedy };
    let advice = format!("has type {type_name} in PostgreSQL, but is compared as text; {remedy}");
    Comparison::new(Mismatch::Equality, advice, &[])
}

impl BaseType {
    /// Returns its native type, if that is stored as a string but is no `text`.
    fn sql_type(&self) -> Option<SqlType> {
        const HEADER: i32 = 4;
        Some(match self.name.as_str() {
            "uuid" => SqlType::Uuid,
            "json" => SqlType::Json,
            "jsonb" => SqlType::Jsonb,
            // Its limit may rise without a new copy.
            "varchar" => SqlType::Varchar(Length::Any),
            "bpchar" => SqlType::Bpchar(Some(u64::try_from(self.id.1 - HEADER).ok()?)),
            _ => return None,
        })
    }

    fn mirrored_enum(&self) -> Option<MirroredEnum> {
        Some(MirroredEnum { name: self.name.clone(), labels: self.labels.clone()? })
    }

    /// Returns the type that it has only with native types.
    fn native_type(&self) -> Option<DataType> {
        match Type::from_oid(self.id.0)?.name() {
            "interval" => Some(DataType::Interval(IntervalUnit::MonthDayNano)),
            "money" => Some(DataType::Decimal128(MONEY_DIGITS, self.money_scale)),
            "numeric" => Some(wide_numeric(self.id.1)),
            _ => None,
        }
    }

    fn can_be_read_as(&self, chosen: &DataType) -> bool {
        let is_supported =
            check_columns(&Schema::new(vec![Field::new("", chosen.clone(), true)])).is_ok();
        self.depth == 0 && self.native_type().as_ref() == Some(chosen)
            || is_supported && RemoteType::of(self.id.0, self.depth > 0).can_be_read_as(chosen)
    }

    /// Says how PostgreSQL compares values that are strings here, if not by their bytes.
    fn comparison_as_text(
        &self,
        column: &RemoteColumn,
        is_trimmed: bool,
        has_native_types: bool,
    ) -> Option<Comparison> {
        const NATIVE: &str = "create the source with 'types' = 'native'";
        let advised = |mismatch, advice: &str, normalizers| {
            Some(Comparison::new(mismatch, advice.to_owned(), normalizers))
        };
        match self.name.as_str() {
            _ if self.labels.is_some() => advised(
                Mismatch::Order,
                "is an enum in PostgreSQL, but is ordered by the text of its labels; name the labels with IN, or order by a CASE",
                &[],
            ),
            "citext" => advised(
                Mismatch::Equality,
                "is a citext in PostgreSQL, but is compared with regard to case; apply lower() to it",
                &["lower", "upper"],
            ),
            "bpchar" if !is_trimmed => advised(
                Mismatch::Equality,
                &format!(
                    "is a char(n) in PostgreSQL, but is compared with its padding; apply rtrim() to it, or {NATIVE}"
                ),
                &["rtrim", "btrim", "trim"],
            ),
            "uuid" => advised(
                Mismatch::UuidSpelling,
                &format!(
                    "is a uuid in PostgreSQL, but is compared as text; write it in lower case with hyphens, or {NATIVE}"
                ),
                &[],
            ),
            "text" | "varchar" | "bpchar" | "name" | "char" => {
                let collation = self.collation.as_ref()?;
                let (mismatch, verb) = if self.is_deterministic {
                    (Mismatch::Order, "ordered")
                } else {
                    (Mismatch::Equality, "compared")
                };
                let advice = format!(
                    "has the collation {collation} in PostgreSQL, but is {verb} by its bytes; apply lower() to it to ignore case"
                );
                advised(mismatch, &advice, &["lower", "upper"])
            }
            "inet" | "cidr" => {
                Some(as_text(&column.type_name, "compare the numbers between its dots"))
            }
            name if !has_native_types
                && (["json", "jsonb"].contains(&name)
                    || self.id != column.scalar_type
                    || self.native_type().is_some()) =>
            {
                Some(as_text(&column.type_name, NATIVE))
            }
            _ => Some(as_text(&column.type_name, "")),
        }
    }
}
