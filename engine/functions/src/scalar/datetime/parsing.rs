//! Parses strings as dates and times, with or without a pattern.

use std::rc::Rc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use datafusion::error::Result;
use datafusion::logical_expr::ScalarFunctionArgs;
use rainstorm_core::time::Zone;
use rainstorm_core::time::text::per_second;

use super::calendar::DEFAULT_PATTERN;
use super::java_pattern::{JavaPattern, Mismatch, ParsedTime, Style};
use super::pattern::{DatePattern, Rules};
use super::zones::{Zones, later_offset};
use crate::udf::Strings;

/// Parses the forms that SQL has for a type, whose fields may have one digit.
#[derive(Debug)]
pub(crate) struct StandardForm {
    pattern: Rc<JavaPattern>,
    is_date: bool,
}

impl StandardForm {
    /// A date with an optional time.
    pub(crate) fn timestamp(style: Style) -> Result<Self> {
        let pattern = JavaPattern::cached("yyyy-M-d[ H:m:s[.S]]", style)?;
        Ok(Self { pattern, is_date: false })
    }

    /// A date as Flink reads it: it needs only a year, and ends at the first space.
    pub(crate) fn date() -> Result<Self> {
        Ok(Self { pattern: JavaPattern::cached("y[-M[-d]]", Style::V2)?, is_date: true })
    }

    /// A time of day as Flink reads it: it needs only an hour.
    pub(crate) fn time() -> Result<Self> {
        Ok(Self { pattern: JavaPattern::cached("H[:m[:s[.S]]]", Style::V2)?, is_date: false })
    }

    /// Parses a string.
    pub(crate) fn parse(&self, text: &str) -> Option<ParsedTime> {
        if !self.is_date {
            return self.pattern.parse(text);
        }
        let date = text.split(' ').next()?;
        self.pattern.parse(date).filter(|time| time.local < YEARS.end)
    }
}

/// The years 0 to 9999, in seconds since 1970.
pub(super) const YEARS: std::ops::Range<i64> = -62_167_219_200..253_402_300_800;

/// How parsed times become numbers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Parsing {
    pub(super) rules: Rules,
    /// The unit of the numbers, which count from 1970.
    pub(super) unit: TimeUnit,
    /// Whether an offset in the string is ignored instead of converted.
    pub(super) keeps_local_time: bool,
    /// The zone that a string with an offset is converted to otherwise.
    pub(super) converts_to: Zone,
}

impl Parsing {
    pub(super) fn new(rules: Rules, unit: TimeUnit) -> Self {
        Self { rules, unit, keeps_local_time: false, converts_to: Zone::UTC }
    }

    /// Parses the arguments `(string [, pattern [, zone]])`. A string that does not match gives
    /// NULL.
    pub(super) fn parse(self, args: &ScalarFunctionArgs) -> Result<Int64Array> {
        let (texts, zones) = (Strings::new(args, 0)?, Zones::new(args, 2)?);
        let patterns = match (args.args.len(), self.rules.style) {
            (2.., _) => Strings::new(args, 1)?,
            (_, Style::JavaText) => Strings::Scalar(Some(DEFAULT_PATTERN)),
            _ => return self.without_pattern(args),
        };
        let literal = match patterns {
            Strings::Scalar(Some(pattern)) => Some(DatePattern::cached(pattern, self.rules)?),
            _ => None,
        };
        // Flink tries the standard form if the pattern does not match.
        let standard = (self.rules.style == Style::JavaTime)
            .then(|| StandardForm::timestamp(self.rules.style));
        let standard = standard.transpose()?;
        let parse = |row: usize| {
            let (Some(text), Some(pattern)) = (texts.get(row), patterns.get(row)) else {
                return Ok(None);
            };
            let time = match &literal {
                Some(pattern) => pattern.parse(text),
                None => DatePattern::cached(pattern, self.rules)?.parse(text),
            };
            let time = match time {
                Err(Mismatch::Form) => standard.as_ref().and_then(|form| form.parse(text.trim())),
                time => time.ok(),
            };
            Ok(time.and_then(|time| self.count(time, zones.get(row)?)))
        };
        (0..args.number_rows).map(parse).collect()
    }

    /// The default dialect takes what a cast takes, and then the standard form.
    fn without_pattern(self, args: &ScalarFunctionArgs) -> Result<Int64Array> {
        let texts = args.args[0].to_array(args.number_rows)?;
        let cast = (!self.rules.style.is_flink()).then(|| self.by_cast(&texts)).transpose()?;
        if let Some(cast) = cast.as_ref().filter(|_| self.rules.style == Style::V1) {
            return Ok(cast.clone());
        }
        let standard = StandardForm::timestamp(self.rules.style)?;
        let mut known = cast.iter().flatten();
        let parse = |text: Option<&str>| {
            known.next().flatten().or_else(|| self.count(standard.parse(text?)?, Zone::UTC))
        };
        Ok(texts.as_string_view().iter().map(parse).collect())
    }

    fn by_cast(self, texts: &ArrayRef) -> Result<Int64Array> {
        let read = |zone: Option<&str>| -> Result<Int64Array> {
            let times = cast(texts, &DataType::Timestamp(self.unit, zone.map(Into::into)))?;
            Ok(cast(&times, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
        };
        let times = read(None)?;
        if self.converts_to == Zone::UTC {
            return Ok(times);
        }
        // A string has an offset if it means the same instant in two zones.
        let elsewhere = read(Some("+01:00"))?;
        let convert = |(time, other): (Option<i64>, Option<i64>)| {
            if time == other {
                self.converts_to.to_local(time?, per_second(self.unit))
            } else {
                time
            }
        };
        Ok(times.iter().zip(&elsewhere).map(convert).collect())
    }

    /// Returns the units since 1970 of a time, which is in `zone` unless it has an offset.
    pub(super) fn count(self, time: ParsedTime, zone: Zone) -> Option<i64> {
        let offset = match time.offset {
            _ if self.keeps_local_time => 0,
            Some(offset) => {
                offset - self.converts_to.offset_at(time.local.checked_sub(offset.into())?)
            }
            None if self.rules.style == Style::JavaText => later_offset(zone, time.local),
            None => zone.offset_of_local(time.local),
        };
        ParsedTime { local: time.local.checked_sub(offset.into())?, ..time }.count(self.unit)
    }
}

impl ParsedTime {
    /// Returns the time as it is written, in units since 1970. Returns `None` on overflow.
    pub(crate) fn count(self, unit: TimeUnit) -> Option<i64> {
        let per_second = per_second(unit);
        self.local.checked_mul(per_second)?.checked_add(self.nanos / (1_000_000_000 / per_second))
    }
}
