//! Exact sums of floats, rounded only when they are read.
//!
//! A float is an integer times a power of two, so a long enough fixed-point number holds any sum
//! exactly (a Kulisch accumulator). Only the digits that values have reached are stored.

use num_bigint::{BigInt, Sign};

const DIGIT_BITS: i32 = 64;
const FRACTION_BITS: u32 = f64::MANTISSA_DIGITS - 1;
/// The exponent of the smallest positive float.
const LEAST_EXPONENT: i32 = -1074;

/// A sum of finite floats, or of their squares.
#[derive(Debug, Default)]
pub struct ExactSum {
    /// The position of the first digit; position 0 is the units digit.
    first: i32,
    /// Each digit has room for 2⁶³ additions, so carries are never propagated.
    digits: Vec<i128>,
}

impl ExactSum {
    /// Adds a value `weight` times, which is 1 or -1.
    pub(super) fn add(&mut self, value: f64, weight: i64) {
        let (whole, exponent) = parts(value);
        self.add_scaled(whole, exponent, if value < 0.0 { -weight } else { weight });
    }

    /// Adds the square of a value `weight` times, which is 1 or -1.
    pub(super) fn add_square(&mut self, value: f64, weight: i64) {
        let (whole, exponent) = parts(value);
        let square = u128::from(whole).pow(2);
        self.add_scaled(square as u64, 2 * exponent, weight);
        self.add_scaled((square >> DIGIT_BITS) as u64, 2 * exponent + DIGIT_BITS, weight);
    }

    /// Adds another sum.
    pub fn add_sum(&mut self, other: &Self) {
        for (place, digit) in (other.first..).zip(&other.digits) {
            *self.digit(place) += digit;
        }
    }

    fn add_scaled(&mut self, whole: u64, exponent: i32, sign: i64) {
        let shifted = u128::from(whole) << exponent.rem_euclid(DIGIT_BITS);
        let place = exponent.div_euclid(DIGIT_BITS);
        for (place, digit) in [(place, shifted as u64), (place + 1, (shifted >> DIGIT_BITS) as u64)]
        {
            if digit != 0 {
                *self.digit(place) += i128::from(digit) * i128::from(sign);
            }
        }
    }

    fn digit(&mut self, place: i32) -> &mut i128 {
        if self.digits.is_empty() {
            self.first = place;
        } else if place < self.first {
            self.digits.splice(..0, (place..self.first).map(|_| 0));
            self.first = place;
        }
        let index = place.abs_diff(self.first) as usize;
        if index >= self.digits.len() {
            self.digits.reserve_exact(index + 1 - self.digits.len());
            self.digits.resize(index + 1, 0);
        }
        &mut self.digits[index]
    }

    /// Returns whether the sum is exactly zero.
    #[must_use]
    pub fn is_zero(&self) -> bool {
        self.digits.iter().all(|digit| *digit == 0)
    }

    /// Returns its heap memory, in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        self.digits.capacity() * size_of::<i128>()
    }

    /// Returns the sum as an integer mantissa and a binary exponent.
    pub(super) fn value(&self) -> (BigInt, i32) {
        let digits = self.digits.iter().rev();
        (
            digits.fold(BigInt::ZERO, |sum, digit| (sum << DIGIT_BITS) + digit),
            self.first * DIGIT_BITS,
        )
    }

    /// Returns its checkpoint encoding.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let digits = self.digits.iter().flat_map(|digit| digit.to_le_bytes());
        self.first.to_le_bytes().into_iter().chain(digits).collect()
    }

    /// The inverse of [`to_bytes`](Self::to_bytes); `None` for malformed bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (first, digits) = bytes.split_first_chunk()?;
        let (digits, []) = digits.as_chunks() else { return None };
        let digits = digits.iter().copied().map(i128::from_le_bytes).collect();
        Some(Self { first: i32::from_le_bytes(*first), digits })
    }
}

/// Returns the checkpointed form of the sum of one finite value.
#[must_use]
pub fn exact_sum_bytes(value: f64) -> Vec<u8> {
    let mut sum = ExactSum::default();
    sum.add(value, 1);
    sum.to_bytes()
}

/// Returns the magnitude of a finite float as an integer mantissa and a binary exponent.
fn parts(value: f64) -> (u64, i32) {
    let bits = value.abs().to_bits();
    let fraction = bits & ((1 << FRACTION_BITS) - 1);
    match (bits >> FRACTION_BITS) as i32 {
        0 => (fraction, LEAST_EXPONENT),
        biased => (fraction | (1 << FRACTION_BITS), LEAST_EXPONENT + biased - 1),
    }
}

/// Returns `whole` × 2^`exponent` / `divisor` as a float.
pub(super) fn rounded((whole, exponent): (BigInt, i32), divisor: f64) -> f64 {
    let dropped = whole.bits().saturating_sub(u64::BITS.into());
    // The sticky bit records whether any dropped bit was set, which breaks ties.
    let sticky = whole.trailing_zeros().is_some_and(|zeros| zeros < dropped);
    let (sign, magnitude) = whole.into_parts();
    let leading = (magnitude >> dropped).iter_u64_digits().next().unwrap_or(0) | u64::from(sticky);
    // The power of two alone may overflow even if the product does not.
    let exponent = (exponent + dropped as i32).clamp(-2000, 2000);
    let value =
        leading as f64 / divisor * 2_f64.powi(exponent / 2) * 2_f64.powi(exponent - exponent / 2);
    if sign == Sign::Minus { -value } else { value }
}

#[cfg(test)]
mod tests {
    use proptest::num::f64::{NEGATIVE, NORMAL, POSITIVE, SUBNORMAL};
    use proptest::prelude::*;

    use super::*;

    fn finite() -> impl Strategy<Value = f64> {
        prop_oneof![POSITIVE | NEGATIVE | NORMAL | SUBNORMAL, -1e6..1e6]
    }

    proptest! {
        #[test]
        fn what_is_taken_away_leaves_no_trace(
            one in finite(),
            other in finite(),
            passing in proptest::collection::vec(finite(), 0..20),
        ) {
            let mut sum = ExactSum::default();
            for value in passing.iter().chain([&one, &other]) {
                sum.add(*value, 1);
            }
            let mut sum = ExactSum::from_bytes(&sum.to_bytes()).unwrap();
            for value in passing {
                sum.add(value, -1);
            }
            prop_assert_eq!(rounded(sum.value(), 1.0).to_bits(), (one + other).to_bits());
        }

        #[test]
        fn a_square_is_rounded_once(value in -1e100..1e100_f64) {
            let mut sum = ExactSum::default();
            sum.add_square(value, 1);
            prop_assert_eq!(rounded(sum.value(), 1.0).to_bits(), (value * value).to_bits());
            sum.add_square(-value, -1);
            prop_assert!(sum.is_zero());
        }
    }
}
