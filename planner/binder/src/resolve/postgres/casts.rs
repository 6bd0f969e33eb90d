//! Converts values between kinds: explicitly, implicitly, and for a column.

use arrow::datatypes::{DataType, Field};
use rainstorm_core::postgres::array;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::postgres::number::plain_decimal;
use rainstorm_core::postgres::uuid::canonical_uuid;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::postgres::parse_interval_in;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::interval::of_parts;
use rainstorm_parser::parse::{call, cast, custom_type, type_from_text};
use rainstorm_parser::types::{declared_length, type_sql};
use sqlparser::ast::ObjectNamePart;
use sqlparser::ast::{Array, ArrayElemTypeDef, DataType as SqlType, Expr, Spanned as _, Value};

use super::template::{literal, number, string, taken, text};
use crate::resolve::Resolver;
use crate::resolve::expression::plain_arguments;
use crate::resolve::kind::{Kind, element_sql};

/// The most digits of a decimal.
const PRECISION_MAX: usize = 38;

impl Resolver<'_> {
    /// Converts a value as a cast to a kind without a length or a precision does.
    pub(in crate::resolve) fn convert(&mut self, expr: &mut Expr, from: &Kind, to: &Kind) {
        if from.is_like(to) || matches!(to.leaf(), Kind::Other | Kind::Record(_) | Kind::Untyped) {
            return;
        }
        let span = expr.span();
        self.note_parameter(expr, to);
        match to {
            Kind::Enum(_) => return self.check_label(expr, from, to),
            Kind::Named(of) if *from == Kind::Untyped || from.is_text() => {
                if !self.fold_name(expr, of) {
                    self.errors.extend(self.context.session.client.snapshot(of, span).err());
                    *expr = self.filled(&format!("{of}(CAST($0 AS STRING))"), &[taken(expr)]);
                }
                return;
            }
            _ => {}
        }
        let converted = match (from, string(expr)) {
            (Kind::Untyped, Some(value)) => self.read_literal(value, to).map_err(|()| {
                let message = format!("invalid input syntax for type {to}: '{value:.100}'");
                (SqlErrorCode::InvalidValue, message)
            }),
            _ => self.converted(taken(expr), from, to).map_err(|it| (SqlErrorCode::Type, it)),
        };
        match converted {
            Ok(converted) => *expr = converted,
            Err((code, message)) => self.errors.push(SqlError::at(code, span, message)),
        }
    }

    /// Notes that a parameter stands for a UUID or for JSON, which binding takes for a string.
    pub(super) fn note_parameter(&mut self, expr: &Expr, kind: &Kind) {
        if let Some(Value::Placeholder(name)) = literal(expr)
            && let Some(labelled) =
                kind.labelled().filter(|_| kind.is_logical() || *kind.leaf() == Kind::Oid)
        {
            let label = Label { element: Some(labelled), ..Label::default() };
            self.parameters.push(label.attach(&Field::new(name, kind.arrow(), true)));
        }
    }

    /// Returns the value of a string literal as another kind.
    fn read_literal(&self, value: &str, to: &Kind) -> Result<Expr, ()> {
        let (trimmed, typed) = (value.trim(), |expr| cast_to(expr, to));
        let is_time = matches!(to, Kind::Date | Kind::Timestamp | Kind::Instant);
        let day = ["yesterday", "today", "tomorrow"]
            .iter()
            .position(|day| day.eq_ignore_ascii_case(trimmed));
        Ok(match to {
            _ if to.is_text() => text(value),
            _ if to.is_integer() => typed(number(trimmed.parse::<i64>().map_err(drop)?)),
            _ if to.is_decimal() => decimal_literal(trimmed).ok_or(())?,
            _ if to.is_float() => {
                trimmed.parse::<f64>().map(|_| typed(text(trimmed))).map_err(drop)?
            }
            Kind::Uuid => text(&canonical_uuid(value).ok_or(())?),
            Kind::Interval => {
                let parts = parse_interval_in(value, self.version()).ok_or(())?;
                of_parts(parts, sqlparser::tokenizer::Span::empty())
            }
            _ if is_time && trimmed.eq_ignore_ascii_case("now") => typed(self.filled("now()", &[])),
            _ if is_time && let Some(day) = day => {
                let template =
                    "CAST(CURRENT_DATE AS TIMESTAMP(6)) + postgres_make_interval(0, $0 - 1, 0)";
                typed(self.filled(template, &[number(day)]))
            }
            Kind::Array(element) if let Kind::Named(of) = **element => {
                let read = |name: Option<String>| {
                    self.filled(&format!("{of}($0)"), &[text(&name.unwrap_or_default())])
                };
                array_of(array::parse(value).ok_or(())?.into_iter().map(read).collect(), to)
            }
            Kind::Array(element) | Kind::Vector { element, .. } => {
                let read = |value: Option<String>| match value {
                    Some(value) => self.read_literal(&value, element),
                    None => Ok(cast_to(Expr::value(Value::Null), element)),
                };
                let elements = array::parse(value).ok_or(())?.into_iter().map(read);
                array_of(elements.collect::<Result<_, _>>()?, to)
            }
            _ => self.converted(text(value), &Kind::Text, to).map_err(drop)?,
        })
    }

    fn converted(&self, value: Expr, from: &Kind, to: &Kind) -> Result<Expr, String> {
        use Kind::{
            Array, Boolean, Bytes, Date, Instant, Interval, Json, Jsonb, Other, Time, Timestamp,
            Untyped, Uuid,
        };
        let refused = || format!("cannot cast type {from} to {to}");
        let template = match (from, to) {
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
                return self.converted(number, &Kind::Numeric, to);
            }
            (Array(own) | Kind::Vector { element: own, .. }, Array(element)) => {
                return self.converted_array(value, own, element).ok_or_else(refused);
            }
            (Other, _) if to.is_integer() => {
                return Ok(cast_to(self.filled("postgres_rounded($0)", &[value]), to));
            }
            (_, Array(_)) if from.is_text() => {
                let texts = self.filled("postgres_array($0)", &[value]);
                return self.converted(texts, &Kind::Text.array(), to);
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
            (Kind::Real, _) if to.is_decimal() => "postgres_numeric($0, 6)",
            (Kind::Double, _) if to.is_decimal() => "postgres_numeric($0, 15)",
            (Kind::BigInt, _) if to.is_decimal() => "CAST($0 AS DECIMAL(19, 0))",
            _ if from.is_integer() && to.is_decimal() => "CAST($0 AS DECIMAL(10, 0))",
            // Arrow divides by a power of ten, which can miss the nearest float.
            _ if from.is_decimal() && to.is_float() => {
                return Ok(cast_to(self.filled("CAST($0 AS STRING)", &[value]), to));
            }
            (Timestamp, Instant) => "postgres_in_zone($0, $zone)",
            (Time, Interval) => "postgres_interval(CAST($0 AS STRING))",
            (Uuid | Json | Jsonb | Interval | Bytes | Array(_), _)
            | (_, Uuid | Json | Jsonb | Interval) => {
                return Err(refused());
            }
            (Date | Time | Timestamp | Instant, _) if to.is_number() => return Err(refused()),
            _ => return Ok(cast_to(value, to)),
        };
        Ok(self.filled(template, &[value]))
    }

    /// Converts an array to one with other elements. Returns `None` if there is no such cast.
    fn converted_array(&self, value: Expr, from: &Kind, element: &Kind) -> Option<Expr> {
        let to = element.clone().array();
        if from.is_float() && element.is_decimal() {
            return Some(cast_to(self.filled("postgres_float_digits($0)", &[value]), &to));
        }
        let is_plain = from.is_like(element)
            || (from.widens_to(element) && !element.is_logical())
            || (from.is_logical() && element.is_text())
            || (from.is_text() && (element.is_number() || *element == Kind::Boolean));
        if element.is_text() && !is_plain {
            return Some(self.outputs(value, from));
        }
        is_plain.then(|| cast_to(value, &to))
    }

    /// Casts a value to a type in SQL, and returns the kind of the result.
    pub(super) fn cast(&mut self, expr: &mut Expr, from: &Kind, sql: &str) -> Kind {
        let to = Kind::named(sql);
        // Each element of a literal gets the length or the precision of the type.
        if self.is_postgres()
            && self.version() >= SemanticsVersion::V4
            && element_sql(sql).is_some_and(|element| declared_type(element).contains('('))
            && let Some(elements) = string(expr).and_then(array::parse)
            && !elements.is_empty()
        {
            *expr = array_of_strings(elements);
            return self.cast(expr, &Kind::Text.array(), sql);
        }
        if let (Expr::Array(array), Some(sql), Some(from)) =
            (&mut *expr, element_sql(sql), from.element())
        {
            for element in &mut array.elem {
                let is_untyped =
                    string(element).is_some() || literal(element) == Some(&Value::Null);
                self.cast(element, if is_untyped { &Kind::Untyped } else { from }, sql);
            }
            *expr = array_of(std::mem::take(&mut array.elem), &to);
            return to;
        }
        let keeps_places = from.is_decimal() || from.is_integer() || string(expr).is_some();
        let is_cut = from.is_text() || *from == Kind::Other;
        match to {
            Kind::Decimal if is_cut || from.is_integer() => {}
            _ if *to.leaf() == Kind::Decimal && self.round_floats(expr, from, &to) => {}
            _ => self.convert(expr, from, &to),
        }
        let declared = declared_type(sql);
        match (&to, declared_length(&declared), digits_of(&declared)) {
            (Kind::Array(element), ..) if matches!(from, Kind::Vector { .. }) => {
                return Kind::Vector { element: element.clone(), is_cast: true };
            }
            (Kind::Numeric, ..) if keeps_places && *from != Kind::Numeric => return Kind::Decimal,
            (Kind::Varchar, Some(length), _) => {
                let arguments = vec![taken(expr), number(length)];
                *expr = call("left", arguments, sqlparser::tokenizer::Span::empty());
            }
            _ if *to.leaf() == Kind::Decimal => *expr = cast(taken(expr), custom_type(declared)),
            (Kind::Timestamp | Kind::Instant, _, Some(digits @ ..6)) => {
                let half = format!("$0 + INTERVAL '{} microseconds'", 10_u32.pow(6 - digits) / 2);
                *expr = cast(self.filled(&half, &[taken(expr)]), custom_type(declared));
            }
            (Kind::Time, ..)
                if self.is_postgres()
                    && self.version() >= SemanticsVersion::V4
                    && let Some(digits @ ..3) = digits_of(sql) =>
            {
                let half = 10_u32.pow(6 - digits) / 2;
                let rounded = format!(
                    "CAST(CAST(postgres_time(CAST($0 AS STRING)) + INTERVAL '{half} microseconds' \
                     AS TIMESTAMP({digits})) AS TIME)"
                );
                *expr = self.filled(&rounded, &[taken(expr)]);
            }
            // The cast keeps a NULL or a parameter typed, and a name from being a literal.
            _ if from.is_like(&to)
                && to != Kind::Interval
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

    /// Rounds a float that is about to become a decimal to the digits that PostgreSQL keeps, and
    /// likewise an array. Returns whether the value is such a float.
    pub(in crate::resolve) fn round_floats(
        &self,
        value: &mut Expr,
        from: &Kind,
        to: &Kind,
    ) -> bool {
        let applies = match (from, to) {
            (Kind::Array(from), Kind::Array(to)) => from.is_float() && to.is_decimal(),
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
    pub(super) fn spelling(&self, data_type: &SqlType) -> String {
        match data_type {
            SqlType::Float(digits) if self.is_postgres() => {
                let digits: Option<u8> = digits.to_string().trim_matches(['(', ')']).parse().ok();
                if digits.is_some_and(|digits| digits <= 24) { "REAL" } else { "DOUBLE" }.to_owned()
            }
            SqlType::Custom(name, _) if name.to_string() == "name" && !self.is_postgres() => {
                "STRING".to_owned()
            }
            // Only `"char"` differs from the type without quotes.
            SqlType::Custom(name, modifiers)
                if modifiers.is_empty()
                    && let [ObjectNamePart::Identifier(name)] = &name.0[..]
                    && name.quote_style == Some('"')
                    && name.value != "char" =>
            {
                name.value.clone()
            }
            SqlType::Decimal(digits) | SqlType::Dec(digits) if self.is_postgres() => {
                format!("NUMERIC{digits}")
            }
            SqlType::Array(ArrayElemTypeDef::SquareBracket(element, _))
                if self.is_postgres() && self.version() >= SemanticsVersion::V4 =>
            {
                format!("{}[]", self.spelling(element))
            }
            other => other.to_string(),
        }
    }

    /// Returns a value as the text that a client would see.
    pub(super) fn output(&self, value: Expr, kind: &Kind) -> Expr {
        match self.catalog_output(&value, kind) {
            Some(texts) if matches!(kind, Kind::Array(_)) => {
                return self.output(texts, &Kind::Text.array());
            }
            Some(text) => return text,
            None => {}
        }
        let template = match kind {
            Kind::Untyped
            | Kind::SmallInt
            | Kind::Int
            | Kind::BigInt
            | Kind::Oid
            | Kind::Decimal => "CAST($0 AS STRING)",
            _ if kind.arrow() == DataType::Utf8View => return value,
            _ => "postgres_text($0, $zone, $1)",
        };
        self.filled(template, &[value, flag(*kind.leaf() == Kind::Numeric)])
    }

    /// Returns an array with such texts for its elements.
    pub(super) fn outputs(&self, value: Expr, kind: &Kind) -> Expr {
        if let Some(texts) =
            self.catalog_output(&value, kind).filter(|_| matches!(kind, Kind::Array(_)))
        {
            return texts;
        }
        self.filled("postgres_texts($0, $zone, $1)", &[value, flag(*kind.leaf() == Kind::Numeric)])
    }

    pub(super) fn to_json(&self, value: Expr, kind: &Kind) -> Expr {
        let value = self.catalog_output(&value, kind).unwrap_or(value);
        let fields = match (&value, kind) {
            (_, Kind::Json | Kind::Jsonb) => return value,
            (Expr::Function(row), Kind::Record(kinds)) => {
                plain_arguments(&row.args).zip(Some(kinds))
            }
            _ => None,
        };
        let Some((fields, kinds)) =
            fields.filter(|(fields, kinds)| fields.len() == 2 * kinds.len())
        else {
            let flags = [*kind.leaf() == Kind::Numeric, kind.leaf().is_json()].map(flag);
            return self
                .filled("postgres_to_json($0, $zone, $1, $2)", &[&[value][..], &flags].concat());
        };
        let members = fields.chunks(2).zip(kinds).flat_map(|(pair, kind)| {
            [self.to_json(pair[0].clone(), &Kind::Text), self.to_json(pair[1].clone(), kind)]
        });
        let members = array_of(members.collect(), &Kind::Text.array());
        self.filled("postgres_json_object($0, ':', ',')", &[members])
    }
}

/// Returns the template that reads a kind from text, unless a plain cast does.
fn input_template(to: &Kind) -> Option<&'static str> {
    Some(match to {
        Kind::Bytes => "postgres_bytes($0)",
        Kind::Date => "postgres_date($0)",
        Kind::Time => "CAST(postgres_time($0) AS TIME)",
        Kind::Timestamp => "postgres_timestamp($0)",
        Kind::Instant => "postgres_timestamptz($0, $zone)",
        Kind::Interval => "postgres_interval($0)",
        Kind::Uuid => "postgres_uuid($0)",
        Kind::Json => "postgres_json($0)",
        Kind::Jsonb => "postgres_jsonb($0)",
        _ => return None,
    })
}

/// Returns the spelling of a type that declarations have.
fn declared_type(sql: &str) -> String {
    let (name, rest) = sql.split_once('(').unwrap_or((sql, ""));
    let size = rest.split_once(')').map(|(size, _)| size);
    match (Kind::named(sql), size) {
        (Kind::Varchar, None) if ["CHAR", "CHARACTER"].contains(&name) => "VARCHAR(1)".to_owned(),
        (Kind::Varchar, Some(length)) => format!("VARCHAR({length})"),
        (Kind::Timestamp, Some(digits)) => format!("TIMESTAMP({digits})"),
        (Kind::Instant, Some(digits)) => format!("TIMESTAMP_LTZ({digits})"),
        _ => type_from_text(sql).map_or_else(|| sql.to_owned(), |data_type| type_sql(&data_type)),
    }
}

fn digits_of(declared: &str) -> Option<u32> {
    declared.strip_suffix(')')?.split_once('(')?.1.parse().ok()
}

fn flag(value: bool) -> Expr {
    Expr::value(Value::Boolean(value))
}

fn cast_to(value: Expr, kind: &Kind) -> Expr {
    match kind.leaf() {
        Kind::Interval | Kind::Other | Kind::Record(_) => value,
        _ => cast(value, custom_type(type_sql(&kind.arrow()))),
    }
}

/// Builds an array. An empty one needs a cast for its type.
pub(super) fn array_of(elements: Vec<Expr>, kind: &Kind) -> Expr {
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

/// Returns the array constructor that has the elements of an array literal.
fn array_of_strings(elements: Vec<Option<String>>) -> Expr {
    let element =
        |value: Option<String>| Expr::value(value.map_or(Value::Null, Value::SingleQuotedString));
    Expr::Array(Array { elem: elements.into_iter().map(element).collect(), named: true })
}
