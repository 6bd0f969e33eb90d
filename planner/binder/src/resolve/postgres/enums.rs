//! Translates values of enum types. Later phases take them for strings, so wherever they are ordered, the
//! translation puts their positions:
//!
//! ```text
//! a < b  =>  postgres_enum(a, ARRAY['sad', 'happy'], 'mood') < postgres_enum(b, ARRAY['sad', 'happy'], 'mood')
//! ```
//!
//! Only that, and a cast, makes a materialized view depend on the type.

use rainstorm_catalog::{Relation, text_sql};
use rainstorm_core::postgres::array;
use rainstorm_parser::error::{SqlError, SqlErrorCode, unsupported};
use sqlparser::ast::{DataType as TypeName, Expr, ObjectNamePart, Spanned};
use sqlparser::tokenizer::Span;

use super::calls::values;
use super::jsonb::is_distinct;
use super::template::{string, taken};
use crate::context::Session;
use crate::resolve::Resolver;
use crate::resolve::scope::Scope;
use crate::resolve::types::named_type;
use rainstorm_core::sql_type::{EnumType, SqlType};

fn labels_sql(session: &Session, of: &EnumType) -> Result<String, SqlError> {
    let labels = of
        .labels
        .as_deref()
        .or_else(|| Some(&session.own_or_stored(&of.name, false)?.as_enum()?.labels[..]));
    let labels = labels.ok_or_else(|| {
        let message = format!("there is no type '{}'", of.name);
        SqlError::at(SqlErrorCode::UnknownObject, Span::empty(), message)
    })?;
    let labels: Vec<_> = labels.iter().map(|label| text_sql(label)).collect();
    Ok(if labels.is_empty() {
        "CAST(ARRAY[] AS ARRAY<STRING>)".to_owned()
    } else {
        format!("ARRAY[{}]", labels.join(", "))
    })
}

/// Returns the SQL of the position of a value among the labels of a type. It fails for any other string.
///
/// # Errors
/// If the type does not exist.
pub fn enum_position_sql(
    session: &Session,
    of: &EnumType,
    value: &str,
) -> Result<String, SqlError> {
    Ok(format!("postgres_enum({value}, {}, {})", labels_sql(session, of)?, text_sql(&of.name)))
}

impl Resolver<'_> {
    /// Returns the enum type that a cast names.
    pub(super) fn enum_type(&self, data_type: &TypeName) -> Option<SqlType> {
        let TypeName::Custom(name, _) = data_type else { return None };
        let parts =
            name.0.iter().filter_map(ObjectNamePart::as_ident).map(|part| part.value.clone());
        let is_built_in = named_type(&data_type.to_string()) != SqlType::Other;
        match (!is_built_in)
            .then(|| self.context.session.named_relation(&parts.collect::<Vec<_>>()))??
        {
            Relation::Enum(of) => Some(SqlType::of_enum(&of.name)),
            _ => None,
        }
    }

    /// Returns the template of the position of a value, if its type is an enum.
    pub(super) fn enum_position(&mut self, kind: &SqlType) -> Option<String> {
        let is_nested = match kind {
            SqlType::Record(kinds) => kinds.iter().any(SqlType::is_enum),
            _ => kind.element().is_some_and(SqlType::is_enum),
        };
        if is_nested {
            self.errors.push(unsupported(
                Span::empty(),
                "ordering a row or an array that has an enum is not supported",
            ));
        }
        let SqlType::Enum(of) = kind else { return None };
        enum_position_sql(self.context.session, of, "$0")
            .map_err(|error| self.errors.push(error))
            .ok()
    }

    /// Refuses to sort by a row that has a column of an enum.
    pub(super) fn check_row_key(&mut self, key: &Expr, scope: &Scope<'_>) {
        let kinds =
            super::rows::fields_of(key).into_iter().filter_map(|field| scope.column_of(field));
        self.enum_position(&SqlType::Record(kinds.map(|column| column.kind.clone()).collect()));
    }

    /// Replaces values that are ordered with their positions, if their type is an enum.
    pub(super) fn order_by_labels<'e>(
        &mut self,
        kind: &SqlType,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
    ) {
        let Some(template) = self.enum_position(kind) else { return };
        for expr in exprs {
            *expr = self.filled(&template, &[taken(expr)]);
        }
    }

    /// Converts a string to an enum.
    pub(super) fn check_label(&mut self, expr: &mut Expr, from: &SqlType, to: &SqlType) {
        let SqlType::Enum(of) = to else { return };
        if let Some(label) = string(expr) {
            self.require_label(of, label, expr.span());
        } else if from != to {
            self.convert(expr, from, &SqlType::Text);
            let Some(position) = self.enum_position(to) else { return };
            *expr = self.filled(&format!("CASE WHEN {position} > 0 THEN $0 END"), &[taken(expr)]);
        }
    }

    /// Checks the labels in a constant array that is compared with a value of this type, if that is an enum.
    pub(super) fn check_listed_labels(&mut self, list: &Expr, kind: &SqlType) {
        let SqlType::Enum(of) = kind else { return };
        match list {
            Expr::Array(array) => {
                for label in array.elem.iter().filter_map(string) {
                    self.require_label(of, label, list.span());
                }
            }
            Expr::Nested(inner) => self.check_listed_labels(inner, kind),
            _ => {
                for label in string(list).and_then(array::parse).into_iter().flatten().flatten() {
                    self.require_label(of, &label, list.span());
                }
            }
        }
    }

    fn require_label(&mut self, of: &EnumType, label: &str, span: Span) {
        // A source may not have seen a new label yet.
        if of.labels.is_some() {
            return;
        }
        let name = &of.name;
        // Unlike a lookup by name, this adds no dependency.
        let mut layers = self.context.session.layers();
        let labels = layers.find_map(|layer| Some(&layer.exact_relation(name)?.as_enum()?.labels));
        if labels.is_some_and(|labels| !crate::samples::require_one_of(label, labels)) {
            let message = format!("invalid input value for enum {name}: '{label:.100}'");
            self.errors.push(SqlError::at(SqlErrorCode::InvalidValue, span, message));
        }
    }

    /// Translates a call that returns all values of an enum, or the least or the greatest of some.
    pub(super) fn enum_call(
        &mut self,
        expr: &mut Expr,
        name: &str,
        kinds: &[SqlType],
    ) -> Option<SqlType> {
        let (Expr::Function(function), kind) = (&mut *expr, SqlType::common(kinds)) else {
            return None;
        };
        self.check_extremum(name, kinds, function.name.span());
        let SqlType::Enum(of) = &kind else { return None };
        if ["array_agg", "json_agg", "jsonb_agg"].contains(&name) && is_distinct(function) {
            return self.distinct_labels(expr, name, &kind);
        }
        let is_range = name == "enum_range" && kinds.len() == 1;
        (is_range || ["min", "max", "least", "greatest"].contains(&name)).then_some(())?;
        let labels = labels_sql(self.context.session, of).ok()?;
        if is_range {
            *expr = self.filled(&labels, &[]);
            return Some(SqlType::Text.array());
        }
        self.order_by_labels(&kind, values(function));
        *expr = self.filled(&format!("array_element({labels}, $0)"), &[taken(expr)]);
        Some(kind)
    }

    /// Translates an aggregate of distinct labels, which sorts them by their positions.
    fn distinct_labels(&mut self, expr: &mut Expr, name: &str, kind: &SqlType) -> Option<SqlType> {
        let (Expr::Function(function), SqlType::Enum(of)) = (&mut *expr, kind) else { return None };
        self.has_exact_types().then_some(())?;
        let mut key = values(function).next()?.clone();
        self.order_by_labels(kind, [&mut key]);
        let labels = labels_sql(self.context.session, of).ok()?;
        let template = format!("postgres_enum_sorted($0, {labels}, $1, $2)");
        let sorted = self.sorted_afterwards(expr, &key, &template)?;
        if name == "array_agg" {
            *expr = sorted;
            return Some(kind.clone().array());
        }
        let document = self.to_json(sorted, &SqlType::Text.array());
        *expr = self.filled("postgres_jsonb($0)", &[document]);
        Some(if name == "json_agg" { SqlType::Json } else { SqlType::Jsonb })
    }
}
