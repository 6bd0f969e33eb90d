//! MySQL's binary forms of decimals and times, which rows and JSON documents have.

use arrow::datatypes::i256;

use super::bytes::Bytes;
use crate::types::{Cell, Civil};

/// The digits of a decimal are stored in groups of nine. This many bytes hold a shorter group.
const GROUP_BYTES: [usize; 10] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];

/// Returns the number of digits in each group of a decimal.
fn groups(digits: u8, scale: u8) -> Option<impl Iterator<Item = usize>> {
    let (whole, scale) = (usize::from(digits.checked_sub(scale)?), usize::from(scale));
    let full = std::iter::repeat_n(9, whole / 9 + scale / 9);
    Some([whole % 9].into_iter().chain(full).chain([scale % 9]))
}

pub(super) fn decimal_bytes(digits: u8, scale: u8) -> Option<usize> {
    Some(groups(digits, scale)?.map(|digits| GROUP_BYTES[digits]).sum())
}

/// Decodes a decimal. Its first bit is set unless it is negative, and then all bits are inverted.
pub(super) fn decimal(value: &[u8], digits: u8, scale: u8) -> Option<Cell<'static>> {
    let is_negative = value.first()? & 0x80 == 0;
    let mut bytes = value.iter().enumerate().map(|(index, byte)| {
        let byte = if index == 0 { byte ^ 0x80 } else { *byte };
        i128::from(if is_negative { !byte } else { byte })
    });
    let mut number = i256::ZERO;
    for digits in groups(digits, scale)? {
        let group = (0..GROUP_BYTES[digits]).try_fold(0, |it, _| Some(it << 8 | bytes.next()?))?;
        let shifted = number.wrapping_mul(i256::from_i128(10_i128.pow(digits as u32)));
        number = shifted.wrapping_add(i256::from_i128(group));
    }
    Some(Cell::Decimal(if is_negative { number.wrapping_neg() } else { number }, scale))
}

/// Returns the microseconds in one unit of a fraction that has this many bytes.
pub(super) fn fraction_unit(bytes: usize) -> Option<u64> {
    [0, 10_000, 100, 1].get(bytes).copied()
}

/// Converts a stored time to MySQL's packed form, whose low 24 bits are the microseconds. The stored
/// form is one number with an offset, of which `whole` bytes precede the fraction.
pub(super) fn packed(value: &[u8], whole: usize) -> Option<i64> {
    let (width, fraction) = (value.len(), value.len() - whole);
    let unit = fraction_unit(fraction)?;
    let number = Bytes(value).big(width)?.wrapping_sub(1 << (8 * width - 1)) as i64;
    let (size, bits) = (number.unsigned_abs(), 8 * fraction);
    Some(number.signum() * ((size >> bits << 24) + size % (1 << bits) * unit) as i64)
}

/// Returns the microseconds of a packed TIME.
pub(super) fn unpack_time(packed: i64) -> i64 {
    let (clock, micros) = ((packed.unsigned_abs() >> 24) as i64, (packed % (1 << 24)).abs());
    let seconds = ((clock >> 12) % 1024 * 60 + (clock >> 6) % 64) * 60 + clock % 64;
    packed.signum() * (seconds * 1_000_000 + micros)
}

pub(super) fn unpack_civil(packed: i64) -> Civil {
    let date = (packed >> 41) as u32;
    let micros_of_day = unpack_time(packed % (1 << 41));
    Civil { year: (date >> 5) / 13, month: (date >> 5) % 13, day: date % 32, micros_of_day }
}
