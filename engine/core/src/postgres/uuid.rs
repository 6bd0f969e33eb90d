//! UUIDs as text.

/// Returns a UUID in lower case and with the usual hyphens, or `None` if the text is not one.
#[must_use]
pub fn canonical_uuid(text: &str) -> Option<String> {
    let inner = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(text);
    let is_group = |group: &str| !group.is_empty() && group.len().is_multiple_of(4);
    let mut digits = inner.split('-').all(is_group).then(|| inner.replace('-', ""))?;
    if digits.len() != 32 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    for position in [20, 16, 12, 8] {
        digits.insert(position, '-');
    }
    Some(digits.to_ascii_lowercase())
}
