//! Says where a mirrored column behaves differently than in MySQL.

use arrow::datatypes::DataType;
use rainstorm_core::connector::upstream::{
    Characters, Collation, ColumnDetails, Comparison, Mismatch,
};

use super::column::Kind;

/// The collations without Unicode's algorithm that ignore only the case of ASCII.
const GENERAL: [&str; 5] = [
    "utf8mb4_general_ci",
    "utf8mb3_general_ci",
    "utf8_general_ci",
    "ascii_general_ci",
    "latin1_swedish_ci",
];

/// Returns whether a column with this collation, if any, is compared as Rainstorm compares it.
pub(crate) fn compares_bytes(collation: Option<&str>) -> bool {
    collation.is_none_or(|collation| collation == "utf8mb4_0900_bin")
}

/// Says which strings a collation takes for equal, unless it compares bytes or has the rules of a language.
pub(crate) fn known_collation(name: &str) -> Option<Collation> {
    let characters = match name.split_once('_')?.1 {
        "bin" => Characters::Distinct,
        "0900_as_cs" => Characters::DistinctAscii,
        "0900_ai_ci" | "0900_as_ci" | "unicode_ci" | "unicode_520_ci" => Characters::CaselessAscii,
        _ if GENERAL.contains(&name) => Characters::CaselessAscii,
        _ => return None,
    };
    Some(Collation { characters, pads: !name.contains("_0900_") })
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
