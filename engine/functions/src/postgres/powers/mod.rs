//! Powers, roots and logarithms of `numeric`, in which every digit is right.
//!
//! As in PostgreSQL, a result has about 16 significant digits, all digits before the point, and at
//! least the places of the arguments. A bare `numeric` limits it to 18 places. The arguments are
//! texts, so that they may have any precision and scale.

mod fixed;

use std::f64::consts::LOG10_E;
use std::sync::Arc;

use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::ScalarUDF;
use num_bigint::{BigInt, Sign};
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::number::{plain_decimal, without_trailing_zeros};

use self::fixed::{Fixed, ten_to};
use super::row::Takes::Text;
use super::row::{Numeric, Row, invalid_input, out_of_range, strict};

const SIGNIFICANT_DIGITS: i32 = 16;
const PLACES_MAX: u32 = Numeric::SCALE.unsigned_abs() as u32;
/// e to a higher power does not fit, and e to a lower negative one is rounded to zero.
const EXPONENT_MAX: f64 = 50.0;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_numeric_sqrt", &[Text], |row| sqrt(&Number::of(row, 0)?).map(Some)),
        strict("postgres_numeric_exp", &[Text], |row| {
            let exponent = Number::of(row, 0)?;
            exp(&exponent.fixed(), exponent.places).map(Some)
        }),
        strict("postgres_numeric_ln", &[Text], |row| {
            let number = Number::of(row, 0)?;
            let ln = number.ln()?;
            rounded(&ln, number.magnitude_of_ln(&ln), number.places).map(Some)
        }),
        strict("postgres_numeric_log", &[Text, Text], |row| {
            log(&Number::of(row, 0)?, &Number::of(row, 1)?).map(Some)
        }),
        strict("postgres_numeric_power", &[Text, Text], |row| {
            power(&Number::of(row, 0)?, &Number::of(row, 1)?).map(Some)
        }),
    ]
}

/// The number `units / 10^places`.
struct Number {
    units: BigInt,
    places: u32,
}

impl Number {
    fn of(row: Row<'_>, argument: usize) -> Result<Self> {
        let text = row.text(argument);
        Self::parse(text).ok_or_else(|| invalid_input("numeric", text))
    }

    fn parse(text: &str) -> Option<Self> {
        let digits = plain_decimal(text.trim())?;
        let places = |digits: &str| digits.split_once('.').map_or(0, |(_, rest)| rest.len() as u32);
        // The zeros at the end of a bare `numeric` were not written by anybody.
        let is_bare = places(&digits) == PLACES_MAX;
        let digits = if is_bare { without_trailing_zeros(&digits) } else { &digits };
        Some(Self { units: digits.replace('.', "").parse().ok()?, places: places(digits) })
    }

    fn fixed(&self) -> Fixed {
        Fixed::ratio(&self.units, &ten_to(self.places))
    }

    fn integer(&self) -> Option<BigInt> {
        let one = ten_to(self.places);
        (&self.units % &one == BigInt::ZERO).then(|| &self.units / one)
    }

    /// Returns the power of ten of its first digit.
    fn magnitude(&self) -> i32 {
        self.units.magnitude().to_string().len() as i32 - 1 - self.places as i32
    }

    fn ln(&self) -> Result<Fixed> {
        if self.units.sign() != Sign::Plus {
            return exec_err!("cannot take the logarithm of zero or of a negative number");
        }
        Ok(Fixed::ln(&self.units, self.places))
    }

    /// Estimates the magnitude of its logarithm. Near 1, that is its distance from 1.
    fn magnitude_of_ln(&self, ln: &Fixed) -> i32 {
        let one = ten_to(self.places);
        let distance = Self { units: &self.units - &one, places: self.places };
        if distance.units == BigInt::ZERO {
            0
        } else if distance.units.magnitude() * 10_u8 <= *one.magnitude() {
            distance.magnitude()
        } else {
            ln.approximately().abs().log10() as i32
        }
    }
}

fn sqrt(number: &Number) -> Result<Numeric> {
    if number.units.sign() == Sign::Minus {
        return exec_err!("cannot take the square root of a negative number");
    }
    // PostgreSQL counts groups of four digits.
    let magnitude = number.magnitude().div_euclid(4) * 2 + 1;
    rounded(&number.fixed().sqrt(), magnitude, number.places)
}

fn exp(exponent: &Fixed, least_places: u32) -> Result<Numeric> {
    match exponent.approximately() {
        EXPONENT_MAX.. => Err(out_of_range("numeric")),
        estimate if estimate < -EXPONENT_MAX => Ok(Numeric(0)),
        estimate => rounded(&exponent.exp(), (estimate * LOG10_E) as i32, least_places),
    }
}

fn log(base: &Number, number: &Number) -> Result<Numeric> {
    let (dividend, divisor) = (number.ln()?, base.ln()?);
    let Some(quotient) = dividend.divided_by(&divisor) else {
        return Err(Condition::DivisionByZero.error("division by zero"));
    };
    let magnitude = number.magnitude_of_ln(&dividend) - base.magnitude_of_ln(&divisor);
    rounded(&quotient, magnitude, base.places.max(number.places))
}

fn power(base: &Number, exponent: &Number) -> Result<Numeric> {
    let integer = exponent.integer();
    match (base.units.sign(), exponent.units.sign()) {
        (_, Sign::NoSign) => return Ok(Numeric(10_i128.pow(PLACES_MAX))),
        (Sign::NoSign, Sign::Plus) => return Ok(Numeric(0)),
        (Sign::NoSign, Sign::Minus) => return exec_err!("zero has no negative power"),
        (Sign::Minus, _) if integer.is_none() => {
            return exec_err!("a negative number has no power that is not an integer");
        }
        _ => {}
    }
    let is_negative =
        base.units.sign() == Sign::Minus && integer.as_ref().is_some_and(|n| n.bit(0));
    // An integer power has exact digits, of which PostgreSQL 15 keeps at least 16 places.
    let own_places = if integer.is_some() { SIGNIFICANT_DIGITS.unsigned_abs() } else { 0 };
    let ln = Fixed::ln(&base.units.magnitude().clone().into(), base.places);
    let ln = ln.times(&exponent.units, &ten_to(exponent.places));
    let Numeric(units) = exp(&ln, own_places.max(base.places).max(exponent.places))?;
    Ok(Numeric(if is_negative { -units } else { units }))
}

/// Rounds a result whose first digit is about the power of ten `magnitude`.
fn rounded(result: &Fixed, magnitude: i32, least_places: u32) -> Result<Numeric> {
    let places = u32::try_from(SIGNIFICANT_DIGITS - magnitude).unwrap_or(0);
    let places = places.max(least_places).min(PLACES_MAX);
    let units = i128::try_from(result.rounded(places) * ten_to(PLACES_MAX - places)).ok();
    let fits = |units: &i128| units.unsigned_abs() < 10_u128.pow(Numeric::PRECISION.into());
    units.filter(fits).map(Numeric).ok_or_else(|| out_of_range("numeric"))
}
