//! Decodes the values of a row in the log.
//!
//! The client library's decoder allocates for every value, and is wrong for the year 0000 and for
//! negative times with one or two fractional digits.

use super::bytes::Bytes;
use super::json;
use super::packed::{decimal, decimal_bytes, fraction_unit, packed, unpack_civil, unpack_time};
use crate::types::{Cell, Charset, Civil, Kind};

/// How the log stores the values of a column.
#[derive(Debug)]
pub(super) struct Encoding {
    pub(super) kind: Kind,
    /// It is `None` for a character set that is not supported.
    pub(super) charset: Option<Charset>,
    /// The bytes of a string's length, or of an ENUM or a SET.
    pub(super) width: usize,
    pub(super) labels: Vec<String>,
}

impl Encoding {
    /// Reads the bytes of one value, without a length that precedes them.
    pub(super) fn take<'a>(&self, row: &mut Bytes<'a>) -> Option<&'a [u8]> {
        let fraction = |digits: u8| usize::from(digits.div_ceil(2));
        row.take(match self.kind {
            Kind::Signed(bytes) | Kind::Unsigned(bytes) => bytes.into(),
            Kind::Year => 1,
            Kind::Bit(bits) => bits.div_ceil(8).into(),
            Kind::Decimal(digits, scale) => decimal_bytes(digits, scale)?,
            Kind::Float => 4,
            Kind::Double => 8,
            Kind::Date => 3,
            Kind::Time(digits) => 3 + fraction(digits),
            Kind::DateTime(digits) => 5 + fraction(digits),
            Kind::Timestamp(digits) => 4 + fraction(digits),
            Kind::Enum | Kind::Set => self.width,
            _ => return row.string(self.width),
        })
    }

    /// Decodes the bytes that [`take`](Self::take) has returned.
    pub(super) fn decode<'a>(&'a self, value: &'a [u8]) -> Option<Cell<'a>> {
        let (mut bytes, width) = (Bytes(value), value.len());
        Some(match self.kind {
            Kind::Signed(_) => Cell::Integer(bytes.signed(width)?.into()),
            Kind::Unsigned(_) => Cell::Integer(bytes.little(width)?.into()),
            Kind::Year => {
                Cell::Integer(bytes.little(1).map(|y| if y == 0 { 0 } else { y + 1900 })?.into())
            }
            Kind::Bit(_) => Cell::Integer(bytes.big(width)?.into()),
            Kind::Decimal(digits, scale) => decimal(value, digits, scale)?,
            Kind::Float => Cell::Float(f32::from_bits(bytes.little(4)? as u32).into()),
            Kind::Double => Cell::Float(f64::from_bits(bytes.little(8)?)),
            Kind::Date => {
                let date = bytes.little(3)? as u32;
                let (year, month, day) = (date >> 9, date >> 5 & 15, date & 31);
                Cell::Civil(Civil { year, month, day, micros_of_day: 0 })
            }
            Kind::Time(_) => Cell::Time(unpack_time(packed(value, 3)?)),
            Kind::DateTime(_) => Cell::Civil(unpack_civil(packed(value, 5)?)),
            Kind::Timestamp(_) => {
                let (seconds, fraction) = (bytes.big(4)?, bytes.big(width - 4)?);
                let micros = seconds * 1_000_000 + fraction * fraction_unit(width - 4)?;
                Cell::Civil(Civil::of_instant(micros as i64))
            }
            // The log omits the padding, which a query returns for BINARY but not for CHAR.
            Kind::Binary(length) if width < length.into() => {
                let mut padded = value.to_vec();
                padded.resize(length.into(), 0);
                Cell::Bytes(padded.into())
            }
            Kind::Enum => match bytes.little(width)?.checked_sub(1) {
                Some(index) => Cell::Text(self.labels.get(index as usize)?.into()),
                None => Cell::Text("".into()),
            },
            Kind::Set => Cell::Text(self.members(bytes.little(width)?).into()),
            Kind::Json => Cell::Text(json::text(value)?.into()),
            _ => Cell::of_string(value, self.charset?),
        })
    }

    /// Returns the text of a SET. As in MySQL, no comma follows an empty label at its beginning.
    fn members(&self, bits: u64) -> String {
        let labels = self.labels.iter().take(64).enumerate();
        let members = labels.filter(|(bit, _)| bits >> bit & 1 == 1).map(|(_, it)| it.as_str());
        members.skip_while(|label| label.is_empty()).collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_decoded_to_their_text() {
        for (kind, stored, expected) in [
            (Kind::Signed(3), "feffff", "-2"),
            (Kind::Unsigned(8), "ffffffffffffffff", "18446744073709551615"),
            (Kind::Year, "00", "0"),
            (Kind::Decimal(14, 4), "810dfb38d204d2", "1234567890.1234"),
            (Kind::Decimal(14, 4), "7ef204c72dfb2d", "-1234567890.1234"),
            (Kind::Decimal(2, 2), "7a", "-0.05"),
            (Kind::Time(2), "7fffffff", "-00:00:00.01"),
            (Kind::Time(2), "7ffffef6", "-00:00:01.10"),
            (Kind::Time(0), "b46efb", "838:59:59"),
            (Kind::DateTime(0), "8000000000", "0000-00-00 00:00:00"),
            (Kind::Timestamp(3), "0000000104ce", "1970-01-01 00:00:01.123"),
            (Kind::Binary(3), "0161", "610000"),
            (Kind::Enum, "02", "b"),
            (Kind::Set, "03", "a,b"),
            (Kind::Varchar, "0280e9", "€é"),
        ] {
            let labels = vec!["a".to_owned(), "b".to_owned()];
            let encoding = Encoding { kind, charset: Some(Charset::Latin1), width: 1, labels };
            let stored = hex::decode(stored).unwrap();
            let mut row = Bytes(&stored);
            let cell = encoding.decode(encoding.take(&mut row).unwrap()).unwrap();
            assert_eq!((&*cell.text(kind), row.0.len()), (expected, 0), "{kind:?}");
        }
    }
}
