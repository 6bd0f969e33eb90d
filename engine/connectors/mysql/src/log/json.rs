//! Writes the binary JSON of the log as exactly the text that a query returns.

use std::fmt::Write;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::bytes::Bytes;
use super::packed::{decimal, unpack_civil, unpack_time};
use crate::types::{Cell, Kind};

/// MySQL stores no document that is nested more deeply.
const DEPTH_MAX: usize = 101;

/// The tags of values.
mod tag {
    pub(super) const SMALL_OBJECT: u8 = 0;
    pub(super) const LARGE_OBJECT: u8 = 1;
    pub(super) const SMALL_ARRAY: u8 = 2;
    pub(super) const LARGE_ARRAY: u8 = 3;
    pub(super) const LITERAL: u8 = 4;
    pub(super) const INT16: u8 = 5;
    pub(super) const UINT16: u8 = 6;
    pub(super) const INT32: u8 = 7;
    pub(super) const UINT32: u8 = 8;
    pub(super) const INT64: u8 = 9;
    pub(super) const UINT64: u8 = 10;
    pub(super) const DOUBLE: u8 = 11;
    pub(super) const STRING: u8 = 12;
    pub(super) const OPAQUE: u8 = 15;
}

/// Returns the text of a document, unless it is malformed.
pub(super) fn text(document: &[u8]) -> Option<String> {
    let Some((tag, data)) = document.split_first() else { return Some("null".to_owned()) };
    let mut out = String::with_capacity(document.len());
    value(*tag, data, 0, &mut out)?;
    Some(out)
}

fn value(tag: u8, data: &[u8], depth: usize, out: &mut String) -> Option<()> {
    let mut bytes = Bytes(data);
    match tag {
        ..=tag::LARGE_ARRAY if depth < DEPTH_MAX => container(tag, data, depth, out),
        tag::LITERAL => {
            out.write_str(["null", "true", "false"].get(bytes.little(1)? as usize)?).ok()
        }
        tag::INT16 => write!(out, "{}", bytes.signed(2)?).ok(),
        tag::UINT16 => write!(out, "{}", bytes.little(2)?).ok(),
        tag::INT32 => write!(out, "{}", bytes.signed(4)?).ok(),
        tag::UINT32 => write!(out, "{}", bytes.little(4)?).ok(),
        tag::INT64 => write!(out, "{}", bytes.signed(8)?).ok(),
        tag::UINT64 => write!(out, "{}", bytes.little(8)?).ok(),
        tag::DOUBLE => double(f64::from_bits(bytes.little(8)?), out),
        tag::STRING => string(counted(&mut bytes)?, out),
        tag::OPAQUE => opaque(bytes.little(1)?, counted(&mut bytes)?, out),
        _ => None,
    }
}

/// A container has its count and size, the places of its keys, and the tags and places of its values.
/// A value that is no wider than a place stands in for it.
fn container(tag: u8, data: &[u8], depth: usize, out: &mut String) -> Option<()> {
    let is_object = matches!(tag, tag::SMALL_OBJECT | tag::LARGE_OBJECT);
    let width = if matches!(tag, tag::SMALL_OBJECT | tag::SMALL_ARRAY) { 2 } else { 4 };
    let mut entries = Bytes(data);
    let (count, _size) = (entries.little(width)? as usize, entries.little(width)?);
    let mut keys = Bytes(entries.take(if is_object { count * (width + 2) } else { 0 })?);
    out.push(if is_object { '{' } else { '[' });
    for index in 0..count {
        out.push_str(if index == 0 { "" } else { ", " });
        if is_object {
            let (start, length) = (keys.little(width)? as usize, keys.little(2)? as usize);
            string(data.get(start..start + length)?, out)?;
            out.push_str(": ");
        }
        let (tag, place) = (entries.little(1)? as u8, entries.take(width)?);
        let widest_inline = if width == 2 { tag::UINT16 } else { tag::UINT32 };
        if (tag::LITERAL..=widest_inline).contains(&tag) {
            value(tag, place, depth + 1, out)?;
        } else {
            value(tag, data.get(Bytes(place).little(width)? as usize..)?, depth + 1, out)?;
        }
    }
    out.write_char(if is_object { '}' } else { ']' }).ok()
}

/// Reads a string after its length, which has seven bits in each byte.
fn counted<'a>(bytes: &mut Bytes<'a>) -> Option<&'a [u8]> {
    let mut length = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = bytes.little(1)?;
        length |= (byte & 0x7f) << shift;
        if byte < 0x80 {
            return bytes.take(length as usize);
        }
    }
    None
}

fn string(bytes: &[u8], out: &mut String) -> Option<()> {
    out.write_str(&serde_json::to_string(std::str::from_utf8(bytes).ok()?).ok()?).ok()
}

/// Writes the shortest digits that identify a number, with an exponent where `my_gcvt` has one.
fn double(number: f64, out: &mut String) -> Option<()> {
    let shortest = format!("{:e}", number.abs());
    // Of two texts that are equally close, MySQL takes the even one. So does a given precision.
    let even = format!("{:.*e}", shortest.find('e')?.saturating_sub(2), number.abs());
    let text = if even.parse() == Ok(number.abs()) { even } else { shortest };
    let (mantissa, exponent) = text.split_once('e')?;
    let (digits, point) = (mantissa.replace('.', ""), exponent.parse::<isize>().ok()? + 1);
    let (count, places) = (digits.len(), point.unsigned_abs());
    out.push_str(if number.is_sign_negative() { "-" } else { "" });
    match point {
        -14..=0 => write!(out, "0.{}{digits}", "0".repeat(places)),
        1.. if places < count => write!(out, "{}.{}", &digits[..places], &digits[places..]),
        1..=15 => write!(out, "{digits:0<places$}.0"),
        _ => out.write_str(&text),
    }
    .ok()
}

/// Writes a value of an SQL type, which has this code.
fn opaque(code: u64, data: &[u8], out: &mut String) -> Option<()> {
    let packed = || Bytes(data).signed(8);
    let (cell, kind) = match (code, data) {
        (246, [digits, scale, data @ ..]) => {
            let kind = Kind::Decimal(*digits, *scale);
            return out.write_str(&decimal(data, *digits, *scale)?.text(kind)).ok();
        }
        (10, _) => (Cell::Civil(unpack_civil(packed()?)), Kind::Date),
        (11, _) => (Cell::Time(unpack_time(packed()?)), Kind::Time(6)),
        (7 | 12, _) => (Cell::Civil(unpack_civil(packed()?)), Kind::DateTime(6)),
        (253, _) => return string(data, out),
        _ => {
            let lines: Vec<_> = data.chunks(57).map(|line| BASE64_STANDARD.encode(line)).collect();
            return write!(out, "\"base64:type{code}:{}\"", lines.join(r"\n")).ok();
        }
    };
    write!(out, "\"{}\"", cell.text(kind)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_has_the_spaces_of_a_query() {
        let document = hex::decode("00010018000b000100020c006102000c000507000c0a00010a").unwrap();
        assert_eq!(text(&document).unwrap(), r#"{"a": [7, "\n"]}"#);
        assert_eq!(text(&document[..document.len() - 1]), None);
    }

    #[test]
    fn a_double_has_an_exponent_where_mysql_writes_one() {
        for expected in [
            "0.0",
            "-0.0",
            "-1.5",
            "100000000000000.0",
            "1e15",
            "1125899906842624.2",
            "1.2345678901234568e16",
            "0.000000000000001",
            "1e-16",
        ] {
            let mut out = String::new();
            double(expected.parse().unwrap(), &mut out);
            assert_eq!(out, expected);
        }
    }
}
