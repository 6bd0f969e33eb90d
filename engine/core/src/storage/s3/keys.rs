//! Keeps odd keys from breaking a listing.
//!
//! A key is any text, but `object_store` fails a whole listing if one key has an empty
//! segment, a segment `.` or `..`, or a control character. Such an object cannot be read. It is
//! listed under a *stand-in*: a hidden name that encodes the key, so that callers can report it.

use std::borrow::Cow;

use object_store::path::PathPart;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quick_xml::escape::{escape, unescape};

/// Begins the name of a stand-in. The rest of the key follows, percent-encoded.
const STAND_IN: &str = ".unreadable-key-";
/// Ends the name of the empty object by which Hadoop and EMR mark a directory.
const FOLDER_SUFFIX: &str = "_$folder$";

/// Stands for the empty segment between two slashes of a key that a catalog names. It is removed from
/// the URL of each request.
#[doc(hidden)]
pub const EMPTY_SEGMENT: &str = ".rainstorm-empty-segment";

/// Says why the object behind a stand-in cannot be read, and what to do.
#[doc(hidden)]
pub const UNREADABLE: &str = "its key has '//', a segment '.' or '..', or a control character; \
    rename the object";

/// Returns the real path of an object that is listed under a stand-in, or `None` for any other path.
#[doc(hidden)]
#[must_use]
pub fn unreadable_path(path: &str) -> Option<String> {
    let (directory, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    let rest = percent_decode_str(name.strip_prefix(STAND_IN)?).decode_utf8_lossy();
    Some(format!("{directory}{rest}"))
}

/// Rewrites the XML of a listing: it removes directory markers, and gives stand-ins to odd keys.
pub(super) fn clean_listing(listing: &str) -> String {
    let [object_tag, key_tag, size_tag, directory_tag, prefix_tag] =
        if listing.contains("<EnumerationResults") {
            // These are Azure's names.
            ["Blob", "Name", "Content-Length", "BlobPrefix", "Name"]
        } else {
            ["Contents", "Key", "Size", "CommonPrefixes", "Prefix"]
        };
    // The parser would take these characters for line breaks, as XML 1.1 does.
    let listing = listing.replace('\u{85}', "&#x85;").replace('\u{2028}', "&#x2028;");
    let listing = rewrite(&listing, object_tag, |object| {
        let text = element(object, key_tag);
        let key = decode(text);
        let is_empty = element(object, size_tag) == "0";
        if key.ends_with('/') || (is_empty && key.ends_with(FOLDER_SUFFIX)) {
            return None;
        }
        let Some(start) = first_odd_segment(&key) else { return Some(object.into()) };
        let (directory, rest) = key.split_at(start);
        let rest = utf8_percent_encode(rest, NON_ALPHANUMERIC);
        let stand_in = format!("<{key_tag}>{}{STAND_IN}{rest}<", escape(directory));
        (!is_empty).then(|| object.replacen(&format!("<{key_tag}>{text}<"), &stand_in, 1).into())
    });
    rewrite(&listing, directory_tag, |entry| {
        let prefix = decode(element(entry, prefix_tag));
        let directory = prefix.strip_suffix('/').unwrap_or(&prefix);
        first_odd_segment(directory).is_none().then_some(entry.into())
    })
}

/// Returns the text of the first XML element with this name, or an empty string.
pub(super) fn element<'a>(xml: &'a str, name: &str) -> &'a str {
    let start = xml.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
    start.split_once('<').map_or("", |(text, _)| text)
}

/// Replaces the content of each XML element with this name. `None` removes the element.
fn rewrite(xml: &str, name: &str, replace: impl Fn(&str) -> Option<Cow<'_, str>>) -> String {
    let (open, close) = (format!("<{name}>"), format!("</{name}>"));
    let mut result = String::with_capacity(xml.len());
    for part in xml.split_inclusive(close.as_str()) {
        let Some((before, content)) = part.split_once(open.as_str()) else {
            result += part;
            continue;
        };
        result += before;
        if let Some(content) = replace(content) {
            result.extend([open.as_str(), &*content]);
        }
    }
    result
}

/// Replaces XML's entities. The only one that a service sends and XML forbids stands for NUL.
fn decode(text: &str) -> Cow<'_, str> {
    unescape(text).unwrap_or_else(|_| text.replace("&#", "\0&#").into())
}

/// Returns the offset of the first segment that a path cannot have.
fn first_odd_segment(key: &str) -> Option<usize> {
    let mut start = 0;
    for segment in key.split('/') {
        if segment.is_empty() || PathPart::parse(segment).is_err() {
            return Some(start);
        }
        start += segment.len() + 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use object_store::path::Path;

    use super::*;

    fn listing(key: &str, size: u64) -> String {
        format!("<L><Contents><Key>{key}</Key><Size>{size}</Size></Contents></L>")
    }

    #[test]
    fn ordinary_keys_are_listed_as_they_are() {
        for key in ["t/a", "t/a &amp; b/ü%2F.csv", "t/...", "t/a_$folder$"] {
            assert_eq!(clean_listing(&listing(key, 1)), listing(key, 1));
        }
    }

    #[test]
    fn markers_and_empty_objects_with_odd_keys_are_not_listed() {
        for key in ["t/", "t//", "t/p=1_$folder$", "t/.", "t/Icon&#13;"] {
            assert_eq!(clean_listing(&listing(key, 0)), "<L></L>", "{key}");
        }
    }

    #[test]
    fn a_stand_in_is_a_path_that_tells_its_key() {
        for key in ["t//a.csv", "/a", "t/./a", "t/p/../a%20", "t/a\tb/c", "t/\u{1}"] {
            let cleaned = clean_listing(&listing(&key.replace('\u{1}', "&#x1;"), 1));
            let path = Path::parse(element(&cleaned, "Key")).unwrap();
            assert_eq!(unreadable_path(path.as_ref()).as_deref(), Some(key));
        }
        assert!(clean_listing(&listing("t/a&#0;", 1)).contains(STAND_IN));
    }

    #[test]
    fn odd_directories_are_not_listed() {
        let entry =
            |name: &str| format!("<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>");
        let all = ["t//", "t/../", "t/a/", "/"].map(entry).concat();
        assert_eq!(clean_listing(&all), entry("t/a/"));
    }
}
