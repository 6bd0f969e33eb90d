//! Real numbers with a fixed number of binary places, and their logarithms and exponentials.

use std::sync::LazyLock;

use num_bigint::{BigInt, Sign};

/// About 105 decimal places. A power multiplies the error of a logarithm by up to 10^38, and has 38
/// digits itself, so more than 25 digits remain in reserve.
const BITS: u64 = 352;

static LN_2: LazyLock<BigInt> = LazyLock::new(|| ln_near_one(&(one() * 2)));
static LN_10: LazyLock<BigInt> = LazyLock::new(|| Fixed::ln_of_integer(&BigInt::from(10)).0);

/// A number in units of 2^-[`BITS`].
#[derive(Debug, Clone)]
pub(super) struct Fixed(BigInt);

impl Fixed {
    /// Returns a fraction. The denominator must not be zero.
    pub(super) fn ratio(numerator: &BigInt, denominator: &BigInt) -> Self {
        Self((numerator << BITS) / denominator)
    }

    /// Returns the logarithm of a positive `units / 10^places`. That of 1 is exactly zero.
    pub(super) fn ln(units: &BigInt, places: u32) -> Self {
        if *units == ten_to(places) {
            return Self(BigInt::ZERO);
        }
        Self(Self::ln_of_integer(units).0 - &*LN_10 * places)
    }

    fn ln_of_integer(number: &BigInt) -> Self {
        // The quotient by this power of two is between 2/3 and 4/3.
        let exponent = (number * 3_u8).bits() - 2;
        Self(ln_near_one(&((number << BITS) >> exponent)) + &*LN_2 * exponent)
    }

    /// Returns e to this power. Its magnitude must be small, such as less than 100.
    pub(super) fn exp(&self) -> Self {
        let (doublings, rest) = (&self.0 / &*LN_2, &self.0 % &*LN_2);
        let (mut total, mut term) = (one(), one());
        for index in 1_u32.. {
            term = ((term * &rest) >> BITS) / index;
            if term.sign() == Sign::NoSign {
                break;
            }
            total += &term;
        }
        let shift = u32::try_from(doublings.magnitude()).unwrap_or(0);
        Self(if doublings.sign() == Sign::Minus { total >> shift } else { total << shift })
    }

    pub(super) fn sqrt(&self) -> Self {
        Self((&self.0 << BITS).sqrt())
    }

    pub(super) fn times(&self, numerator: &BigInt, denominator: &BigInt) -> Self {
        Self(&self.0 * numerator / denominator)
    }

    /// Returns the quotient, unless the divisor is zero.
    pub(super) fn divided_by(&self, divisor: &Self) -> Option<Self> {
        (&self.0 << BITS).checked_div(&divisor.0).map(Self)
    }

    pub(super) fn approximately(&self) -> f64 {
        let dropped = self.0.bits().saturating_sub(62);
        let leading = i64::try_from(&self.0 >> dropped).unwrap_or_default();
        leading as f64 * (dropped as f64 - BITS as f64).exp2()
    }

    /// Rounds half away from zero, and returns the units of the last decimal place.
    pub(super) fn rounded(&self, places: u32) -> BigInt {
        // An exact half may have been computed as a little less.
        let half = (one() >> 1_u8) + (one() >> 80_u8);
        let magnitude = BigInt::from(self.0.magnitude().clone());
        let units = (magnitude * ten_to(places) + half) >> BITS;
        if self.0.sign() == Sign::Minus { -units } else { units }
    }
}

pub(super) fn ten_to(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

fn one() -> BigInt {
    BigInt::from(1) << BITS
}

/// Sums the series of `ln x = 2 artanh((x - 1) / (x + 1))`.
fn ln_near_one(number: &BigInt) -> BigInt {
    let mut power = ((number - one()) << BITS) / (number + one());
    let square = (&power * &power) >> BITS;
    let mut total = BigInt::ZERO;
    for divisor in (1_u32..).step_by(2) {
        let term = &power / divisor;
        if term.sign() == Sign::NoSign {
            break;
        }
        total += term;
        power = (power * &square) >> BITS;
    }
    total * 2
}
