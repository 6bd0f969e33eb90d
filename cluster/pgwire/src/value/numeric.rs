//! The binary form of `numeric`: groups of four decimal digits, counted from the point.

use bytes::{Buf as _, BufMut as _, BytesMut};

const NEGATIVE: u16 = 0x4000;
/// The most groups or fractional digits that are decoded. A DECIMAL has far fewer.
const DIGITS_MAX: u16 = 100;

/// Writes a number that is given as `[-]digits[.digits]`.
pub(super) fn encode(text: &str, out: &mut BytesMut) {
    let digits = text.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let padding = |digits: &str| "0".repeat(digits.len().next_multiple_of(4) - digits.len());
    let padded = [&padding(whole), whole, fraction, &padding(fraction)].concat();
    let number = |group: &[u8]| group.iter().fold(0, |sum, it| sum * 10 + i16::from(it & 0xf));
    let groups: Vec<i16> = padded.as_bytes().chunks(4).map(number).collect();
    let end = groups.iter().rposition(|group| *group != 0).map_or(0, |last| last + 1);
    let start = groups[..end].iter().take_while(|group| **group == 0).count();
    out.put_i16((end - start) as i16);
    out.put_i16(if end == 0 { 0 } else { whole.len().div_ceil(4) as i16 - 1 - start as i16 });
    out.put_u16(if text.starts_with('-') { NEGATIVE } else { 0 });
    out.put_u16(fraction.len() as u16);
    for group in &groups[start..end] {
        out.put_i16(*group);
    }
}

/// Returns the digits of a finite number.
pub(super) fn decode(mut bytes: &[u8]) -> Option<String> {
    let (count, weight) = (bytes.try_get_u16().ok()?, bytes.try_get_i16().ok()?);
    let (sign, scale) = (bytes.try_get_u16().ok()?, bytes.try_get_u16().ok()?);
    let groups: Vec<u16> = bytes.as_chunks().0.iter().map(|it| u16::from_be_bytes(*it)).collect();
    let is_valid = bytes.len() == 2 * usize::from(count)
        && matches!(sign, 0 | NEGATIVE)
        && weight.unsigned_abs().max(scale) <= DIGITS_MAX
        && groups.iter().all(|group| *group < 10_000);
    if !is_valid {
        return None;
    }
    let group = |power: i16| {
        let group = usize::try_from(weight - power).ok().and_then(|index| groups.get(index));
        format!("{:04}", group.unwrap_or(&0))
    };
    let whole: String = (0..=weight.max(0)).rev().map(group).collect();
    let fraction: String = (1..=scale.div_ceil(4) as i16).map(|place| group(-place)).collect();
    let sign = if sign == NEGATIVE { "-" } else { "" };
    Some(format!("{sign}{whole}.{}", &fraction[..usize::from(scale)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_groups_that_postgresql_sends() {
        for (text, words, decoded) in [
            ("0.00", &[0, 0, 0, 2][..], "0000.00"),
            ("-12345.678", &[3, 1, NEGATIVE, 3, 1, 2345, 6780], "-00012345.678"),
            ("0.00001", &[1, 0xfffe, 0, 5, 1000], "0000.00001"),
            ("100000000", &[1, 2, 0, 0, 1], "000100000000."),
        ] {
            let mut bytes = BytesMut::new();
            encode(text, &mut bytes);
            assert_eq!(bytes, words.iter().flat_map(|it| it.to_be_bytes()).collect::<Vec<_>>());
            assert_eq!(decode(&bytes).unwrap(), decoded);
        }
    }
}
