//! The rows of `pg_type`, and the names of types.

const NUMERIC: i64 = 1700;
/// The id of the database's collation.
pub(super) const DEFAULT_COLLATION: i64 = 100;

/// The id of the type whose functions convert every array.
pub(super) const ANY_ARRAY: i64 = 2277;
/// The endings of the functions that convert a type's values from and to text and binary.
const CONVERSIONS: [&str; 4] = ["in", "out", "recv", "send"];

/// A type, and the type of its arrays.
pub(super) struct PgType {
    pub(super) oid: i64,
    pub(super) array_oid: i64,
    pub(super) name: &'static str,
    /// Its name in SQL.
    pub(super) sql: &'static str,
    /// The size of a value in bytes, or -1 if it varies.
    pub(super) size: i64,
    pub(super) category: &'static str,
}

const fn of(
    [oid, array_oid]: [i64; 2],
    name: &'static str,
    sql: &'static str,
    size: i64,
    category: &'static str,
) -> PgType {
    PgType { oid, array_oid, name, sql, size, category }
}

pub(super) static ALL: [PgType; 21] = [
    of([16, 1000], "bool", "boolean", 1, "B"),
    of([17, 1001], "bytea", "bytea", -1, "U"),
    of([19, 1003], "name", "name", 64, "S"),
    of([20, 1016], "int8", "bigint", 8, "N"),
    of([21, 1005], "int2", "smallint", 2, "N"),
    of([23, 1007], "int4", "integer", 4, "N"),
    of([25, 1009], "text", "text", -1, "S"),
    of([26, 1028], "oid", "oid", 4, "N"),
    of([114, 199], "json", "json", -1, "U"),
    of([700, 1021], "float4", "real", 4, "N"),
    of([701, 1022], "float8", "double precision", 8, "N"),
    of([1042, 1014], "bpchar", "character", -1, "S"),
    of([1043, 1015], "varchar", "character varying", -1, "S"),
    of([1082, 1182], "date", "date", 4, "D"),
    of([1083, 1183], "time", "time without time zone", 8, "D"),
    of([1114, 1115], "timestamp", "timestamp without time zone", 8, "D"),
    of([1184, 1185], "timestamptz", "timestamp with time zone", 8, "D"),
    of([1186, 1187], "interval", "interval", 16, "T"),
    of([NUMERIC, 1231], "numeric", "numeric", -1, "N"),
    of([2950, 2951], "uuid", "uuid", 16, "U"),
    of([3802, 3807], "jsonb", "jsonb", -1, "U"),
];

impl PgType {
    pub(super) fn collation(&self) -> i64 {
        if self.category == "S" { DEFAULT_COLLATION } else { 0 }
    }
}

/// Returns the type with this id, or the type of its elements and `true`.
pub(super) fn find(oid: i64) -> Option<(&'static PgType, bool)> {
    let found = ALL.iter().find(|it| it.oid == oid || it.array_oid == oid)?;
    Some((found, found.array_oid == oid))
}

/// Returns the id of a type such as `int4`, `integer[]` or `_int4`.
pub(super) fn oid_of(name: &str) -> Option<i64> {
    let mut name = name.trim().to_lowercase();
    if let Some((open, close)) = name.find('(').zip(name.find(')')).filter(|it| it.0 < it.1) {
        name.replace_range(open..=close, "");
    }
    let name = name.trim_start_matches("pg_catalog.");
    let element = name.strip_suffix("[]").or_else(|| name.strip_prefix('_'));
    let wanted = match element.unwrap_or(name) {
        "int" => "int4",
        "decimal" => "numeric",
        other => other,
    };
    let found = ALL.iter().find(|it| it.name == wanted || it.sql == wanted)?;
    Some(if element.is_some() { found.array_oid } else { found.oid })
}

/// Returns the ids of a type's [`CONVERSIONS`].
pub(super) fn functions_of(oid: i64) -> impl Iterator<Item = i64> {
    (0..4).map(move |index| 4 * oid + index)
}

/// Returns the name of one of [`functions_of`], by which some drivers recognize a type.
pub(super) fn function_name(function: i64) -> Option<String> {
    let ending = CONVERSIONS.get(usize::try_from(function % 4).ok()?)?;
    if function / 4 == ANY_ARRAY {
        return Some(format!("array_{ending}"));
    }
    let PgType { name, category, .. } = ALL.iter().find(|it| it.oid == function / 4)?;
    let is_separated =
        matches!(*category, "D" | "T") || matches!(*name, "json" | "jsonb" | "numeric" | "uuid");
    Some(format!("{name}{}{ending}", if is_separated { "_" } else { "" }))
}

pub(super) fn function_named(name: &str) -> Option<i64> {
    let name = name.trim_start_matches("pg_catalog.");
    let mut all = ALL.iter().map(|it| it.oid).chain([ANY_ARRAY]).flat_map(functions_of);
    all.find(|function| function_name(*function).as_deref() == Some(name))
}

/// Returns the precision and the scale in the modifier of a decimal.
fn digits(modifier: i64) -> Option<(i64, i64)> {
    const HEADER_BYTES: i64 = 4;
    let packed = modifier.checked_sub(HEADER_BYTES).filter(|packed| *packed >= 0)?;
    Some((packed >> 16, packed & 0xffff))
}

/// Returns `numeric_precision` and `numeric_scale`. Only a decimal's are decimal digits, not bits.
pub(super) fn precision_and_scale(oid: i64, modifier: i64) -> (Option<i64>, Option<i64>) {
    let Some((found, false)) = find(oid) else { return (None, None) };
    match found.name {
        "int2" | "int4" | "int8" => (Some(found.size * 8), Some(0)),
        "float4" => (Some(f32::MANTISSA_DIGITS.into()), None),
        "float8" => (Some(f64::MANTISSA_DIGITS.into()), None),
        "numeric" => digits(modifier).unzip(),
        _ => (None, None),
    }
}

/// Returns the SQL of a type, such as `numeric(10,2)`.
pub(super) fn format(oid: i64, modifier: i64) -> Option<String> {
    let (found, is_array) = find(oid)?;
    let digits = digits(modifier).filter(|_| found.oid == NUMERIC);
    let digits =
        digits.map_or(String::new(), |(precision, scale)| format!("({precision},{scale})"));
    Some(format!("{}{digits}{}", found.sql, if is_array { "[]" } else { "" }))
}
