//! Converts values between types: explicitly, implicitly, and for a column.

use arrow::datatypes::Field;
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::array;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::postgres::number::plain_decimal;
use rainstorm_core::postgres::uuid::canonical_uuid;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::sql_type::{Length, MICROTIME, SqlType, map_arrow_leaf, stored_digits};
use rainstorm_functions::postgres::parse_interval_in;
use rainstorm_functions::values::ROUND_TIME;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::interval::of_parts;
use rainstorm_parser::parse::{call, cast, custom_type};
use rainstorm_parser::types::type_sql;
use sqlparser::ast::ObjectNamePart;
use sqlparser::ast::{Array, ArrayElemTypeDef, DataType as TypeName, Expr, Spanned as _, Value};
use sqlparser::tokenizer::Span;

use super::characters::{match_padding, trim};
use super::template::{literal, number, string, taken, text};
use crate::resolve::Resolver;
use crate::resolve::types::Target;

/// The most digits of a decimal.
const PRECISION_MAX: usize = 38;

impl Resolver<'_> {
    /// Converts a value as a cast to a type without a length or a precision does.
    pub(in crate::resolve) fn convert(&mut self, expr: &mut Expr, from: &SqlType, to: &SqlType) {
        match_padding(expr, from, to);
        if from.is_like(to)
            || matches!(to.leaf(), SqlType::Other | SqlType::Record(_) | SqlType::Untyped)
        {
            return;
        }
        let span = expr.span();
        self.note_parameter(expr, to);
        match to {
            SqlType::Enum(_) => return self.check_label(expr, from, to),
            SqlType::Named(of) if *from == SqlType::Untyped || from.is_text() => {
                if !self.fold_name(expr, of) {
                    self.errors.extend(self.context.session.client.snapshot(of, span).err());
                    *expr = self.filled(&format!("{of}(CAST($0 AS STRING))"), &[taken(expr)]);
                }
                return;
            }
            _ => {}
        }
        let converted = match (from, string(expr)) {
            (SqlType::Untyped, Some(value)) => self.read_literal(value, to).map_err(|()| {
                if to.is_float() && value.trim().parse::<f64>().is_ok() {
                    let message = format!("'{value:.100}' is out of range for type {to}");
                    return (SqlErrorCode::Constant(Condition::OutOfRange), message);
                }
                let code = if to.leaf().arrow().is_temporal() {
                    SqlErrorCode::Constant(Condition::InvalidTime)
                } else {
                    SqlErrorCode::InvalidValue
                };
                (code, format!("invalid input syntax for type {to}: '{value:.100}'"))
            }),
            _ => self.converted(taken(expr), from, to).map_err(|it| (SqlErrorCode::Type, it)),
        };
        match converted {
            Ok(converted) => *expr = converted,
            Err((code, message)) => self.errors.push(SqlError::at(code, span, message)),
        }
    }

    /// Notes the type that a parameter gets from its context.
    pub(super) fn note_parameter(&mut self, expr: &Expr, kind: &SqlType) {
        let is_known = match kind.leaf() {
            SqlType::Untyped | SqlType::Other | SqlType::Record(_) | SqlType::Named(_) => false,
            leaf => self.is_postgres() || kind.is_logical() || *leaf == SqlType::Oid,
        };
        if let Some(Value::Placeholder(name)) = literal(expr).filter(|_| is_known) {
            let labelled = if kind.leaf().is_text() { &SqlType::Text } else { kind };
            self.parameters.push(Label::new(labelled).attach(&Field::new(
                name,
                kind.arrow(),
                true,
            )));
        }
    }

    /// Returns the value of a string literal as another type.
    fn read_literal(&self, value: &str, to: &SqlType) -> Result<Expr, ()> {
        let (trimmed, typed) = (value.trim(), |expr| cast_to(expr, to));
        let is_time = *to == SqlType::Date || to.is_timestamp();
        let day = ["yesterday", "today", "tomorrow"]
            .iter()
            .position(|day| day.eq_ignore_ascii_case(trimmed));
        Ok(match to {
            _ if to.is_text() => text(value),
            _ if to.is_integer() => typed(number(trimmed.parse::<i64>().map_err(drop)?)),
            _ if to.is_decimal() => decimal_literal(trimmed).ok_or(())?,
            _ if to.is_float() => {
                let number = trimmed.parse::<f64>().map_err(drop)?;
                let stored = if *to == SqlType::Real { f64::from(number as f32) } else { number };
                let overflows = stored.is_infinite() && trimmed.contains(char::is_numeric);
                if overflows && self.has_exact_types() {
                    return Err(());
                }
                typed(text(trimmed))
            }
            SqlType::Uuid => text(&canonical_uuid(value).ok_or(())?),
            SqlType::Interval => {
                let parts = parse_interval_in(value, self.version()).ok_or(())?;
                of_parts(parts, Span::empty())
            }
            _ if is_time && trimmed.eq_ignore_ascii_case("now") => typed(self.filled("now()", &[])),
            _ if is_time && let Some(day) = day => {
                let template =
                    "CAST(CURRENT_DATE AS TIMESTAMP(6)) + postgres_make_interval(0, $0 - 1, 0)";
                typed(self.filled(template, &[number(day)]))
            }
            SqlType::Array(element) if let SqlType::Named(of) = **element => {
                let read = |name: Option<String>| {
                    self.filled(&format!("{of}($0)"), &[text(&name.unwrap_or_default())])
                };
                array_of(array::parse(value).ok_or(())?.into_iter().map(read).collect(), to)
            }
            SqlType::Array(element) | SqlType::Vector { element, .. } => {
                let read = |value: Option<String>| match value {
                    Some(value) => self.read_literal(&value, element),
                    None => Ok(cast_to(Expr::value(Value::Null), element)),
                };
                let elements = array::parse(value).ok_or(())?.into_iter().map(read);
                array_of(elements.collect::<Result<_, _>>()?, to)
            }
            _ => self.converted(text(value), &SqlType::Text, to).map_err(drop)?,
        })
    }

    fn converted(&self, value: Expr, from: &SqlType, to: &SqlType) -> Result<Expr, String> {
        use SqlType::{
            Array, Boolean, Bytes, Date, Instant, Interval, Json, Jsonb, Other, Time, Timestamp,
            Untyped, Uuid,
        };
        let refused = || format!("cannot cast type {from} to {to}");
        let template = match (from, to) {
            (Untyped | Timestamp(_) | Instant(_), Time(_)) if self.has_exact_types() => {
                "CAST($0 AS TIME)"
            }
            (Untyped, Interval) => "postgres_interval($0)",
            (Untyped, _) => return Ok(cast_to(value, to)),
            (Boolean | Uuid | Json | Jsonb, _) if to.is_text() => "CAST($0 AS STRING)",
            _ if to.is_text() => return Ok(self.output(value, from)),
            (Jsonb, Json) => "$0",
            (Json, Jsonb) => "postgres_jsonb($0)",
            (Jsonb, Boolean) => "CAST(postgres_json_scalar($0, 'boolean') AS BOOLEAN)",
            (Jsonb, _) if to.is_number() => {
                let number = self.filled(
                    "CAST(postgres_json_scalar($0, 'number') AS DECIMAL(38, 18))",
                    &[value],
                );
                return self.converted(number, &SqlType::Numeric, to);
            }
            (Array(own) | SqlType::Vector { element: own, .. }, Array(element)) => {
                return self.converted_array(value, own, element).ok_or_else(refused);
            }
            (Other, _) if to.is_integer() => {
                return Ok(cast_to(self.filled("postgres_rounded($0)", &[value]), to));
            }
            (_, Array(_)) if from.is_text() => {
                let texts = self.filled("postgres_array($0)", &[value]);
                return self.converted(texts, &SqlType::Text.array(), to);
            }
            (Other, Uuid | Json | Jsonb | Interval) => input_template(to).ok_or_else(refused)?,
            _ if from.is_text()
                && let Some(template) = input_template(to) =>
            {
                template
            }
            _ if from.is_text() && to.is_integer() => {
                return Ok(cast_to(self.filled("postgres_integer($0)", &[value]), to));
            }
            _ if to.is_integer() && (from.is_decimal() || from.is_float()) => {
                return Ok(cast_to(self.filled("postgres_rounded($0)", &[value]), to));
            }
            (SqlType::Real, _) if to.is_decimal() => "postgres_numeric($0, 6)",
            (SqlType::Double, _) if to.is_decimal() => "postgres_numeric($0, 15)",
            (SqlType::BigInt, _) if to.is_decimal() => "CAST($0 AS DECIMAL(19, 0))",
            _ if from.is_integer() && to.is_decimal() => "CAST($0 AS DECIMAL(10, 0))",
            // Arrow divides by a power of ten, which can miss the nearest float.
            _ if from.is_decimal() && to.is_float() => {
                return Ok(cast_to(self.filled("CAST($0 AS STRING)", &[value]), to));
            }
            (Timestamp(_), Instant(_)) => "postgres_in_zone($0, $zone)",
            (Time(_), Interval) => "postgres_interval(CAST($0 AS STRING))",
            (Uuid | Json | Jsonb | Interval | Bytes(_) | Array(_), _)
            | (_, Uuid | Json | Jsonb | Interval) => {
                return Err(refused());
            }
            (Date | Time(_) | Timestamp(_) | Instant(_), _) if to.is_number() => {
                return Err(refused());
            }
            _ => return Ok(cast_to(value, to)),
        };
        Ok(self.filled(template, &[value]))
    }

    /// Converts an array to one with other elements. Returns `None` if there is no such cast.
    fn converted_array(&self, value: Expr, from: &SqlType, element: &SqlType) -> Option<Expr> {
        let to = element.clone().array();
        if from.is_float() && element.is_decimal() {
            return Some(cast_to(self.filled("postgres_float_digits($0)", &[value]), &to));
        }
        let is_plain = from.is_like(element)
            || (from.widens_to(element) && !element.is_logical())
            || (from.is_logical() && element.is_text())
            || (from.is_text() && (element.is_number() || *element == SqlType::Boolean));
        if element.is_text() && !is_plain {
            return Some(self.outputs(value, from));
        }
        is_plain.then(|| cast_to(value, &to))
    }

    /// Returns the type that a cast names in this dialect.
    pub(super) fn cast_target(&self, sql: &str) -> Target {
        let mut target = Target::named(sql);
        match *target.sql_type.leaf() {
            _ if !self.has_exact_types() => {}
            SqlType::Varchar(Length::Fixed(length)) => {
                target.sql_type = target.sql_type.map_leaf(|_| SqlType::Bpchar(Some(length)));
            }
            SqlType::Time(_) => {
                target.data_type = map_arrow_leaf(&target.data_type, &|_| MICROTIME);
            }
            _ => {}
        }
        target
    }

    /// Casts a value, and returns the type of the result.
    pub(super) fn cast(&mut self, expr: &mut Expr, from: &SqlType, target: &Target) -> SqlType {
        let to = target.sql_type.clone();
        if let Some(element) = target.element()
            && self.cast_elements(expr, from, &element)
        {
            return to;
        }
        let keeps_places = from.is_decimal() || from.is_integer() || string(expr).is_some();
        let is_cut = from.is_text() || *from == SqlType::Other;
        match to {
            SqlType::Decimal if is_cut || from.is_integer() => {}
            _ if *to.leaf() == SqlType::Decimal && self.round_floats(expr, from, &to) => {}
            _ => self.convert(expr, from, &to),
        }
        match &to {
            SqlType::Array(element) if matches!(from, SqlType::Vector { .. }) => {
                return SqlType::Vector { element: element.clone(), is_cast: true };
            }
            SqlType::Numeric if keeps_places && *from != SqlType::Numeric => {
                return if self.has_exact_types() {
                    SqlType::Unconstrained
                } else {
                    SqlType::Decimal
                };
            }
            SqlType::Varchar(_) | SqlType::Bpchar(_) if let Some(length) = to.length() => {
                *expr = call("left", vec![taken(expr), number(length)], Span::empty());
                if let SqlType::Bpchar(_) = to {
                    trim(expr);
                }
            }
            _ if *to.leaf() == SqlType::Decimal => {
                *expr = cast(taken(expr), custom_type(target.sql()));
            }
            _ if self.round_time(expr, target) => {}
            // The elements of an array that is no constant are not cut.
            SqlType::Array(element) if element.length().is_some() => {
                return to.map_leaf(|_| SqlType::Varchar(Length::Any));
            }
            // The cast keeps a NULL or a parameter typed, and a name from being a literal.
            _ if from.is_like(&to)
                && to != SqlType::Interval
                && to.element().is_none()
                && !to.is_decimal()
                && literal(expr).is_some() =>
            {
                *expr = cast_to(taken(expr), &to);
            }
            _ => {}
        }
        to
    }

    /// Casts each element of an array constructor, or of a literal whose elements get a length or a
    /// precision. Returns `false` for any other value.
    fn cast_elements(&mut self, expr: &mut Expr, from: &SqlType, to: &Target) -> bool {
        let has_modifier = to.sql_type.is_decimal()
            || to.sql_type.is_timestamp()
            || to.sql_type.is_text() && to.sql_type.length().is_some();
        let mut from = from.element();
        if self.is_postgres()
            && self.version() >= SemanticsVersion::V4
            && has_modifier
            && let Some(elements) = string(expr).and_then(array::parse)
            && !elements.is_empty()
        {
            *expr = array_of_strings(elements);
            from = Some(&SqlType::Text);
        }
        let (Expr::Array(array), Some(from)) = (&mut *expr, from) else { return false };
        for element in &mut array.elem {
            let is_untyped = string(element).is_some() || literal(element) == Some(&Value::Null);
            self.cast(element, if is_untyped { &SqlType::Untyped } else { from }, to);
        }
        *expr = array_of(std::mem::take(&mut array.elem), &to.sql_type.clone().array());
        true
    }

    /// Rounds a time to the precision of its type. Returns `false` if that needs no rounding.
    fn round_time(&self, expr: &mut Expr, target: &Target) -> bool {
        let to = &target.sql_type;
        let digits = to
            .leaf()
            .digits()
            .or(stored_digits(&target.data_type).filter(|_| to.leaf().is_timestamp()));
        let Some(digits @ ..6) = digits else { return false };
        let half = 10_u32.pow(6 - digits) / 2;
        let template = match to {
            _ if self.has_exact_types() && to.is_timestamp() => {
                format!("CAST({ROUND_TIME}($0, {digits}) AS {})", type_sql(&target.data_type))
            }
            _ if self.has_exact_types() => format!("{ROUND_TIME}($0, {digits})"),
            _ if to.is_timestamp() => {
                let later =
                    self.filled(&format!("$0 + INTERVAL '{half} microseconds'"), &[taken(expr)]);
                *expr = cast(later, custom_type(target.sql()));
                return true;
            }
            SqlType::Time(_)
                if self.is_postgres() && self.version() >= SemanticsVersion::V4 && digits < 3 =>
            {
                format!(
                    "CAST(CAST(postgres_time(CAST($0 AS STRING)) + INTERVAL '{half} microseconds' \
                     AS TIMESTAMP({digits})) AS TIME)"
                )
            }
            _ => return false,
        };
        *expr = self.filled(&template, &[taken(expr)]);
        true
    }

    /// Rounds a float that is about to become a decimal to the digits that PostgreSQL keeps, and
    /// likewise an array. Returns whether the value is such a float.
    pub(in crate::resolve) fn round_floats(
        &self,
        value: &mut Expr,
        from: &SqlType,
        to: &SqlType,
    ) -> bool {
        let applies = match (from, to) {
            (SqlType::Array(from), SqlType::Array(to)) => from.is_float() && to.is_decimal(),
            _ => from.is_float() && to.is_decimal(),
        };
        let applies = applies && self.is_postgres() && self.version() >= SemanticsVersion::V4;
        if applies {
            *value = self.filled("postgres_float_digits($0)", &[taken(value)]);
        }
        applies
    }

    /// Returns the type of a cast in the spelling of the default dialect, in which `float` has 32
    /// bits and `decimal` has no places.
    pub(super) fn spelling(&self, data_type: &TypeName) -> String {
        match data_type {
            TypeName::Float(digits) if self.is_postgres() => {
                let digits: Option<u8> = digits.to_string().trim_matches(['(', ')']).parse().ok();
                if digits.is_some_and(|digits| digits <= 24) { "REAL" } else { "DOUBLE" }.to_owned()
            }
            TypeName::Custom(name, _) if name.to_string() == "name" && !self.is_postgres() => {
                "STRING".to_owned()
            }
            // Only `"char"` differs from the type without quotes.
            TypeName::Custom(name, modifiers)
                if modifiers.is_empty()
                    && let [ObjectNamePart::Identifier(name)] = &name.0[..]
                    && name.quote_style == Some('"')
                    && name.value != "char" =>
            {
                name.value.clone()
            }
            TypeName::Decimal(digits) | TypeName::Dec(digits) if self.is_postgres() => {
                format!("NUMERIC{digits}")
            }
            TypeName::Array(ArrayElemTypeDef::SquareBracket(element, _))
                if self.is_postgres() && self.version() >= SemanticsVersion::V4 =>
            {
                format!("{}[]", self.spelling(element))
            }
            other => other.to_string(),
        }
    }
}

/// Returns the template that reads a type from text, unless a plain cast does.
fn input_template(to: &SqlType) -> Option<&'static str> {
    Some(match to {
        SqlType::Bytes(_) => "postgres_bytes($0)",
        SqlType::Date => "postgres_date($0)",
        SqlType::Time(_) => "CAST(postgres_time($0) AS TIME)",
        SqlType::Timestamp(_) => "postgres_timestamp($0)",
        SqlType::Instant(_) => "postgres_timestamptz($0, $zone)",
        SqlType::Interval => "postgres_interval($0)",
        SqlType::Uuid => "postgres_uuid($0)",
        SqlType::Json => "postgres_json($0)",
        SqlType::Jsonb => "postgres_jsonb($0)",
        _ => return None,
    })
}

fn cast_to(value: Expr, kind: &SqlType) -> Expr {
    match kind.leaf() {
        SqlType::Interval | SqlType::Other | SqlType::Record(_) => value,
        _ => cast(value, custom_type(type_sql(&kind.arrow()))),
    }
}

/// Builds an array. An empty one needs a cast for its type.
pub(super) fn array_of(elements: Vec<Expr>, kind: &SqlType) -> Expr {
    let is_empty = elements.is_empty();
    let array = Expr::Array(Array { elem: elements, named: true });
    if is_empty { cast_to(array, kind) } else { array }
}

/// Returns a number as the narrowest decimal that holds it.
pub(super) fn decimal_literal(written: &str) -> Option<Expr> {
    let digits = plain_decimal(written)?;
    let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
    let whole = whole.trim_start_matches(['-', '0']).len();
    let scale = fraction.len().min(PRECISION_MAX.checked_sub(whole)?);
    let data_type = format!("DECIMAL({}, {scale})", (whole + scale).max(1));
    Some(cast(text(&digits), custom_type(data_type)))
}

/// Returns whether [`decimal_literal`] keeps all places of a number.
pub(super) fn fits_decimal(written: &str) -> bool {
    let digits = plain_decimal(written).unwrap_or_default();
    digits
        .split_once('.')
        .is_none_or(|(_, places)| places.trim_end_matches('0').len() <= PRECISION_MAX)
}

/// Returns the array constructor that has the elements of an array literal.
fn array_of_strings(elements: Vec<Option<String>>) -> Expr {
    let element =
        |value: Option<String>| Expr::value(value.map_or(Value::Null, Value::SingleQuotedString));
    Expr::Array(Array { elem: elements.into_iter().map(element).collect(), named: true })
}
