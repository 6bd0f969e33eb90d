//! Types, constants and generated column names as 0.1.0 printed them. Frozen: ids are hashed from
//! this text.

use arrow::array::types::IntervalMonthDayNano;
use arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use datafusion::common::ScalarValue;

pub(in crate::migration) fn type_sql(data_type: &DataType) -> String {
    match data_type {
        DataType::Null => "NULL".to_owned(),
        DataType::Boolean => "BOOLEAN".to_owned(),
        DataType::Int8 => "TINYINT".to_owned(),
        DataType::Int16 => "SMALLINT".to_owned(),
        DataType::Int32 => "INT".to_owned(),
        DataType::Int64 => "BIGINT".to_owned(),
        DataType::UInt64 => "UNSIGNED BIGINT".to_owned(),
        DataType::Float32 => "FLOAT".to_owned(),
        DataType::Float64 => "DOUBLE".to_owned(),
        DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
            format!("DECIMAL({precision}, {scale})")
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => "STRING".to_owned(),
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView => "BYTES".to_owned(),
        DataType::Date32 => "DATE".to_owned(),
        DataType::Time32(_) | DataType::Time64(_) => "TIME".to_owned(),
        DataType::Timestamp(unit, None) => format!("TIMESTAMP({})", digits(*unit)),
        DataType::Timestamp(unit, Some(_)) => format!("TIMESTAMP_LTZ({})", digits(*unit)),
        DataType::Interval(_) | DataType::Duration(_) => "INTERVAL".to_owned(),
        DataType::Struct(fields) => {
            let fields: Vec<String> = fields.iter().map(|field| field_sql(field)).collect();
            format!("ROW<{}>", fields.join(", "))
        }
        DataType::List(item) | DataType::LargeList(item) => format!("ARRAY<{}>", nested_sql(item)),
        DataType::Map(entries, _) => match entries.data_type() {
            DataType::Struct(entry) if entry.len() == 2 => {
                format!("MAP<{}, {}>", type_sql(entry[0].data_type()), nested_sql(&entry[1]))
            }
            other => other.to_string(),
        },
        other => other.to_string(),
    }
}

fn field_sql(field: &Field) -> String {
    format!("{} {}", identifier_sql(field.name()), nested_sql(field))
}

fn nested_sql(field: &Field) -> String {
    let not_null = if field.is_nullable() { "" } else { " NOT NULL" };
    format!("{}{not_null}", type_sql(field.data_type()))
}

fn digits(unit: TimeUnit) -> u8 {
    match unit {
        TimeUnit::Second => 0,
        TimeUnit::Millisecond => 3,
        TimeUnit::Microsecond => 6,
        TimeUnit::Nanosecond => 9,
    }
}

fn identifier_sql(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub(in crate::migration) fn describe_ms(ms: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];
    match units.into_iter().find(|(unit, _)| ms != 0 && ms % unit == 0) {
        Some((unit, name)) => format!("{} {name}", ms / unit),
        None => format!("{ms} ms"),
    }
}

pub(in crate::migration) fn with_sql_types(message: &str) -> String {
    let mut out = String::with_capacity(message.len());
    let mut rest = message;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        if let Some((text, length)) = in_parentheses(rest, end) {
            out.push_str(&text);
            rest = &rest[length..];
        } else {
            let (word, after) = rest.split_at(end);
            out.push_str(word_sql(word));
            rest = after;
        }
        let separators = rest.find(char::is_alphanumeric).unwrap_or(rest.len());
        out.push_str(&rest[..separators]);
        rest = &rest[separators..];
    }
    out
}

fn in_parentheses(text: &str, word_end: usize) -> Option<(String, usize)> {
    if !text[word_end..].starts_with('(') || !text.starts_with(char::is_uppercase) {
        return None;
    }
    let mut depth = 0_usize;
    let length = text[word_end..].char_indices().find_map(|(index, character)| {
        match character {
            '(' => depth += 1,
            ')' => depth -= 1,
            _ => {}
        }
        (depth == 0).then_some(word_end + index + 1)
    })?;
    if let Ok(data_type) = text[..length].parse() {
        return Some((type_sql(&data_type), length));
    }
    let literal = written_sql(&text[..word_end], &text[word_end + 1..length - 1])?;
    Some((literal, length))
}

fn word_sql(word: &str) -> &str {
    match word {
        "Utf8View" | "LargeUtf8" | "Utf8" => "STRING",
        "Boolean" => "BOOLEAN",
        "Int8" => "TINYINT",
        "Int16" => "SMALLINT",
        "Int32" => "INT",
        "Int64" => "BIGINT",
        "UInt8" | "UInt16" | "UInt32" | "UInt64" => "UNSIGNED BIGINT",
        "Float16" | "Float32" => "FLOAT",
        "Float64" => "DOUBLE",
        "Decimal128" | "Decimal256" => "DECIMAL",
        "Date32" => "DATE",
        "Time32" | "Time64" => "TIME",
        "Binary" | "LargeBinary" | "BinaryView" => "BYTES",
        "Null" => "NULL",
        "ScalarValue" => "value",
        word => word,
    }
}

pub(in crate::migration) fn value_sql(value: &ScalarValue) -> Option<String> {
    if value.is_null() {
        return None;
    }
    match value {
        ScalarValue::Date32(_) => Some(format!("DATE '{value}'")),
        ScalarValue::TimestampSecond(_, zone)
        | ScalarValue::TimestampMillisecond(_, zone)
        | ScalarValue::TimestampMicrosecond(_, zone)
        | ScalarValue::TimestampNanosecond(_, zone) => {
            let text = value.cast_to(&DataType::Utf8).ok()?;
            let text = text.try_as_str()??.trim_end_matches('Z').replace('T', " ");
            let local = if zone.is_some() { "_LTZ" } else { "" };
            Some(format!("TIMESTAMP{local} '{text}'"))
        }
        ScalarValue::DurationMillisecond(Some(ms)) => Some(describe_ms(*ms)),
        ScalarValue::IntervalMonthDayNano(Some(interval)) => Some(interval_text(*interval)),
        ScalarValue::IntervalYearMonth(_) | ScalarValue::IntervalDayTime(_) => {
            let most = DataType::Interval(IntervalUnit::MonthDayNano);
            value_sql(&value.cast_to(&most).ok()?)
        }
        value => {
            let text = value.try_as_str()??;
            Some(format!("'{}'", text.replace('\'', "''")))
        }
    }
}

fn interval_text(interval: IntervalMonthDayNano) -> String {
    let IntervalMonthDayNano { months, days, nanoseconds } = interval;
    let mut parts = Vec::new();
    if months != 0 {
        parts.push(format!("{months} mon"));
    }
    if days != 0 {
        parts.push(format!("{days} d"));
    }
    if nanoseconds % 1_000_000 != 0 {
        parts.push(format!("{nanoseconds} ns"));
    } else if nanoseconds != 0 || parts.is_empty() {
        parts.push(describe_ms(nanoseconds / 1_000_000));
    }
    parts.join(" ")
}

fn written_sql(type_name: &str, inside: &str) -> Option<String> {
    let plain = inside.trim_matches('"');
    let number = || plain.parse::<i64>().ok();
    let value = match type_name {
        "Utf8" | "Utf8View" | "LargeUtf8" if inside != "NULL" => {
            ScalarValue::Utf8(Some(plain.to_owned()))
        }
        "Utf8" | "Utf8View" | "LargeUtf8" | "Boolean" | "Int8" | "Int16" | "Int32" | "Int64"
        | "UInt64" | "Float32" | "Float64" => return Some(inside.to_owned()),
        "Date32" => return Some(format!("DATE '{plain}'")),
        "TimestampMillisecond" => {
            let (ms, zone) = plain.split_once(", ")?;
            let zone = (zone != "None").then(|| "UTC".into());
            ScalarValue::TimestampMillisecond(ms.parse().ok(), zone)
        }
        "DurationMillisecond" => ScalarValue::DurationMillisecond(number()),
        "IntervalMonthDayNano" => {
            let part = |name: &str| {
                let (_, rest) = plain.split_once(name)?;
                rest.trim_start_matches(": ").split([',', ' ']).next()?.parse::<i64>().ok()
            };
            let months = part("months")?.try_into().ok()?;
            let days = part("days")?.try_into().ok()?;
            let interval = IntervalMonthDayNano::new(months, days, part("nanoseconds")?);
            ScalarValue::IntervalMonthDayNano(Some(interval))
        }
        _ => return None,
    };
    value_sql(&value)
}
