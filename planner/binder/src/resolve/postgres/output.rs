//! Converts values to the texts that a client would see, and to JSON.

use arrow::datatypes::DataType;
use rainstorm_core::sql_type::SqlType;
use sqlparser::ast::Expr;

use super::casts::array_of;
use super::characters::pad;
use super::rows::fields_of_mut;
use crate::resolve::Resolver;
use crate::resolve::expression::plain_arguments;

const TO_JSON: &str = "postgres_to_json";

/// Pads a value, or the fields of a row.
fn pad_with_fields(value: &mut Expr, kind: &SqlType) {
    let SqlType::Record(kinds) = kind else { return pad(value, kind) };
    let fields = fields_of_mut(value);
    if fields.len() == kinds.len() {
        fields.into_iter().zip(kinds).for_each(|(field, kind)| pad_with_fields(field, kind));
    }
}

impl Resolver<'_> {
    /// Returns a value as the text that a client would see.
    pub(super) fn output(&self, mut value: Expr, kind: &SqlType) -> Expr {
        pad_with_fields(&mut value, kind);
        match self.catalog_output(&value, kind) {
            Some(texts) if matches!(kind, SqlType::Array(_)) => {
                return self.output(texts, &SqlType::Text.array());
            }
            Some(text) => return text,
            None => {}
        }
        match kind {
            SqlType::Untyped
            | SqlType::SmallInt
            | SqlType::Int
            | SqlType::BigInt
            | SqlType::Oid
            | SqlType::Unconstrained
            | SqlType::Decimal => self.filled("CAST($0 AS STRING)", &[value]),
            _ if kind.arrow() == DataType::Utf8View => value,
            _ => self.formatted("postgres_text", value, kind),
        }
    }

    /// Returns an array with such texts for its elements.
    pub(super) fn outputs(&self, mut value: Expr, kind: &SqlType) -> Expr {
        pad(&mut value, kind);
        if let Some(texts) =
            self.catalog_output(&value, kind).filter(|_| matches!(kind, SqlType::Array(_)))
        {
            return texts;
        }
        self.formatted("postgres_texts", value, kind)
    }

    pub(super) fn to_json(&self, value: Expr, kind: &SqlType) -> Expr {
        let mut value = self.catalog_output(&value, kind).unwrap_or(value);
        pad(&mut value, kind);
        let fields = match (&value, kind) {
            (_, SqlType::Json | SqlType::Jsonb) => return value,
            (Expr::Function(row), SqlType::Record(kinds)) => {
                plain_arguments(&row.args).zip(Some(kinds))
            }
            _ => None,
        };
        let Some((fields, kinds)) =
            fields.filter(|(fields, kinds)| fields.len() == 2 * kinds.len())
        else {
            return self.formatted(TO_JSON, value, kind);
        };
        let members = fields.chunks(2).zip(kinds).flat_map(|(pair, kind)| {
            [self.to_json(pair[0].clone(), &SqlType::Text), self.to_json(pair[1].clone(), kind)]
        });
        let members = array_of(members.collect(), &SqlType::Text.array());
        self.filled("postgres_json_object($0, ':', ',')", &[members])
    }

    /// Calls a function that writes values, with the session's zone and the flags of its style.
    fn formatted(&self, function: &str, value: Expr, kind: &SqlType) -> Expr {
        let is_iso = *kind.leaf() == SqlType::Interval
            && !self.is_stored
            && self.context.session.settings.has_iso_intervals();
        // A row is of the type `Other` unless its fields have been typed.
        let is_record = matches!(kind.leaf(), SqlType::Record(_) | SqlType::Other)
            && function != TO_JSON
            && self.has_exact_types();
        let flags = [*kind.leaf() == SqlType::Numeric, kind.leaf().is_json(), is_iso, is_record];
        // Operator ids depend on the arguments, so later flags are passed only if they are set.
        let count = match (is_iso, is_record) {
            (_, true) => 4,
            (true, _) => 3,
            _ => 1 + usize::from(function == TO_JSON),
        };
        let flags: Vec<_> = flags[..count].iter().map(bool::to_string).collect();
        self.filled(&format!("{function}($0, $zone, {})", flags.join(", ")), &[value])
    }
}
