//! URL_ENCODE, URL_DECODE, PARSE_URL, INET_ATON and INET_NTOA.

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::TEXT;
use super::output::{parts, strings};
use crate::udf::{Integers, SimpleUdf, Strings};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let text = |name, takes: &[&[DataType]], body| SimpleUdf::strict(name, takes, |_| TEXT, body);
    vec![
        text("url_encode", &[&[TEXT]], url_encode).udf(),
        text("url_decode", &[&[TEXT]], url_decode).udf(),
        text("parse_url", &[&[TEXT, TEXT], &[TEXT, TEXT, TEXT]], parse_url).udf(),
        text("inet_ntoa", &[&[DataType::Int64]], inet_ntoa).udf(),
        SimpleUdf::strict("inet_aton", &[&[TEXT]], |_| DataType::Int64, inet_aton).udf(),
    ]
}

/// The bytes that `application/x-www-form-urlencoded` escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'*').remove(b'-').remove(b'.').remove(b'_');

fn url_encode(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let texts = Strings::new(args, 0)?;
    let read = |row| texts.get(row);
    strings("url_encode", args.number_rows, read, |text, out| {
        let pieces = utf8_percent_encode(text, ESCAPED);
        out.text().extend(pieces.map(|piece| if piece == "%20" { "+" } else { piece }));
        Ok(true)
    })
}

/// Returns NULL if a `%` is not followed by two hexadecimal digits.
fn url_decode(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, mut bytes) = (Strings::new(args, 0)?, Vec::new());
    let has_digits = |after: &str| after.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let read = |row| texts.get(row).filter(|text| text.split('%').skip(1).all(has_digits));
    strings("url_decode", args.number_rows, read, |text, out| {
        bytes.clear();
        for (index, word) in text.split('+').enumerate() {
            bytes.extend((index > 0).then_some(b' '));
            bytes.extend(percent_decode_str(word));
        }
        out.text().push_str(&String::from_utf8_lossy(&bytes));
        Ok(true)
    })
}

/// The protocols that Java's `URL` knows. Flink rejects all others.
const PROTOCOLS: &[&str] = &["http", "https", "ftp", "file", "jar", "mailto"];

/// The parts of a URL as they are written. The `url` crate would normalize them.
struct Url<'a> {
    protocol: &'static str,
    authority: Option<&'a str>,
    user: Option<&'a str>,
    host: &'a str,
    /// The path with the query.
    file: &'a str,
    fragment: Option<&'a str>,
}

/// Splits a string at the first occurrence of a character, if there is one.
fn cut(text: &str, at: char) -> (&str, Option<&str>) {
    text.split_once(at).map_or((text, None), |(before, after)| (before, Some(after)))
}

impl<'a> Url<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (written, rest) = text.trim_matches(|it| it <= ' ').split_once(':')?;
        let protocol = *PROTOCOLS.iter().find(|known| known.eq_ignore_ascii_case(written))?;
        let (rest, fragment) = cut(rest, '#');
        let Some(rest) = rest.strip_prefix("//") else {
            return Some(Self {
                protocol,
                authority: None,
                user: None,
                host: "",
                file: rest,
                fragment,
            });
        };
        let (authority, file) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (user, address) = match authority.rsplit_once('@') {
            Some((user, address)) => (Some(user), address),
            None => (None, authority),
        };
        let end = if address.starts_with('[') {
            address.find(']')? + 1
        } else {
            address.find(':').unwrap_or(address.len())
        };
        let (host, port) = address.split_at(end);
        let is_valid = matches!(port, "" | ":") || port.strip_prefix(':')?.parse::<u32>().is_ok();
        is_valid.then_some(Self {
            protocol,
            authority: Some(authority),
            user,
            host,
            file,
            fragment,
        })
    }

    fn part(&self, name: &str) -> Option<&'a str> {
        match name {
            "PROTOCOL" => Some(self.protocol),
            "AUTHORITY" => self.authority,
            "USERINFO" => self.user,
            "HOST" => Some(self.host),
            "FILE" => Some(self.file),
            "PATH" => Some(cut(self.file, '?').0),
            "QUERY" => cut(self.file, '?').1,
            "REF" => self.fragment,
            _ => None,
        }
    }
}

/// PARSE_URL(url, part [, key]): a part of a URL, or the first value of a key in its query.
fn parse_url(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (urls, names) = (Strings::new(args, 0)?, Strings::new(args, 1)?);
    let keys = (args.args.len() > 2).then(|| Strings::new(args, 2)).transpose()?;
    Ok(parts(args.number_rows, |row| {
        let name = names.get(row)?;
        let part = Url::parse(urls.get(row)?)?.part(name)?;
        let Some(keys) = keys else { return Some(part) };
        let key = keys.get(row).filter(|_| name == "QUERY")?;
        part.split('&').find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='))
    }))
}

fn inet_aton(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let texts = Strings::new(args, 0)?;
    let numbers = (0..args.number_rows).map(|row| address_number(texts.get(row)?).map(i64::from));
    Ok(Arc::new(numbers.collect::<Int64Array>()))
}

/// Parses an IPv4 address. As in MySQL, a short form omits zeros before its last number.
fn address_number(text: &str) -> Option<u32> {
    let byte = |digits: &str| digits.parse::<u8>().ok().filter(|_| !digits.starts_with('+'));
    let mut bytes = [0; 4];
    let mut numbers = text.split('.');
    bytes[3] = byte(numbers.next_back()?)?;
    for (index, digits) in numbers.enumerate() {
        *bytes[..3].get_mut(index)? = byte(digits)?;
    }
    Some(u32::from_be_bytes(bytes))
}

fn inet_ntoa(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let numbers = Integers::new(args, 0)?;
    let read = |row| u32::try_from(numbers.get(row)?).ok();
    strings("inet_ntoa", args.number_rows, read, |number, out| {
        Ok(write!(out.text(), "{}", Ipv4Addr::from(number)).is_ok())
    })
}
