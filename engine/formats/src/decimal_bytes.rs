//! Decimals as big-endian numbers in two's complement, as Avro and Confluent's Protobuf have them.

/// Reads a decimal of the scale `written` for a column. Returns `None` if digits would be lost.
pub(crate) fn read(bytes: &[u8], written: i64, precision: u32, scale: i64) -> Option<i128> {
    let number = unscaled(bytes)?;
    let factor = 10_i128.checked_pow(written.abs_diff(scale).try_into().ok()?)?;
    let number = if written <= scale {
        number.checked_mul(factor)?
    } else {
        (number % factor == 0).then(|| number / factor)?
    };
    10_u128.checked_pow(precision).is_none_or(|end| number.unsigned_abs() < end).then_some(number)
}

/// Reads a number without regard to its scale.
pub fn unscaled(bytes: &[u8]) -> Option<i128> {
    let (first, rest) = bytes.split_first()?;
    rest.iter().try_fold(i128::from(*first as i8), |number, byte| {
        number.checked_mul(256)?.checked_add(i128::from(*byte))
    })
}

/// Returns the end of a number's bytes that is needed to read it again.
pub fn shortest(bytes: &[u8; 16]) -> &[u8] {
    let number = i128::from_be_bytes(*bytes);
    let sign_bits = if number < 0 { number.leading_ones() } else { number.leading_zeros() };
    &bytes[(sign_bits as usize - 1) / 8..]
}
