//! Says where a mirrored column behaves differently than in MySQL.

use arrow::datatypes::DataType;
use rainstorm_core::connector::upstream::{ColumnDetails, Comparison, Mismatch};

use super::column::Kind;

/// Returns whether a column with this collation, if any, is compared as Rainstorm compares it.
pub(crate) fn compares_bytes(collation: Option<&str>) -> bool {
    collation.is_none_or(|collation| collation == "utf8mb4_0900_bin")
}

/// Describes a column of this kind that is mirrored as `data_type`.
pub(crate) fn details(
    kind: Kind,
    collation: Option<&str>,
    data_type: &DataType,
    is_native: bool,
) -> ColumnDetails {
    let mut details = ColumnDetails::default();
    let as_text = |name: &str, remedy: &str| {
        let advice = format!("has type {name} in MySQL, but is compared as text; {remedy}");
        Some(Comparison::new(Mismatch::Equality, advice, &[]))
    };
    let native = "create the source with 'types' = 'native'";
    match (kind, data_type) {
        (_, DataType::Boolean) => details.is_number = true,
        (Kind::Json, _) if is_native => details.declared = Some("JSONB".to_owned()),
        (Kind::Json, _) => details.comparison = as_text("JSON", native),
        (Kind::Decimal(..), DataType::Utf8View) => details.comparison = as_text("DECIMAL", native),
        (Kind::Time(_), DataType::Utf8View) => {
            details.comparison = as_text("TIME", "cast it to TIME");
        }
        (Kind::Enum | Kind::Set, _) => {
            let advice = format!(
                "is an ENUM or a SET with the collation {} in MySQL, but is compared and ordered by the bytes \
                 of its labels; apply lower() to it, and order by a CASE",
                collation.unwrap_or("binary")
            );
            details.comparison =
                Some(Comparison::new(Mismatch::Equality, advice, &["lower", "upper"]));
        }
        _ if let Some(collation) = collation.filter(|_| !compares_bytes(collation)) => {
            let (remedy, normalizers) = if collation.ends_with("_bin") {
                ("apply rtrim() to it to ignore trailing spaces", ["rtrim", "btrim"])
            } else {
                ("apply lower() to it to ignore case, which leaves accents", ["lower", "upper"])
            };
            let advice = format!(
                "has the collation {collation} in MySQL, but is compared by its bytes; {remedy}"
            );
            details.comparison = Some(Comparison::new(Mismatch::Equality, advice, &normalizers));
        }
        _ => {}
    }
    details
}
