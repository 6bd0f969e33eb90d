//! The compression and the metrics that a table's properties ask of new files.

use std::collections::BTreeMap;
use std::str::FromStr;

use parquet::basic::{Compression, GzipLevel, ZstdLevel};

use crate::spec::Checked;
use crate::spec::manifest::Statistics;
use crate::spec::metadata::Metadata;
use crate::spec::schema::{Field, FieldId, Type, with_full_names};

const DATA: &str = "write.parquet";
const DELETES: &str = "write.delete.parquet";
const METRICS: &str = "write.metadata.metrics.";
const DEFAULT_MODE: &str = "write.metadata.metrics.default";
const COLUMN_MODE: &str = "write.metadata.metrics.column.";
/// Without a default mode, only so many columns have metrics.
const INFERRED_MAX: &str = "write.metadata.metrics.max-inferred-column-defaults";
const FILE_FORMAT: &str = "write.format.default";

/// What a manifest says about a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MetricsMode {
    None,
    Counts,
    /// Counts, and bounds of at most so many characters or bytes.
    Truncate(usize),
}

#[derive(Debug, Clone)]
pub(crate) struct FileSettings {
    pub(super) compression: Compression,
    /// It is empty if the table has no property for metrics. Bounds then are those of the footer.
    modes: BTreeMap<FieldId, (MetricsMode, Type)>,
}

impl FromStr for MetricsMode {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let length = || text.strip_prefix("truncate(")?.strip_suffix(')')?.parse().ok();
        match text {
            "none" => Ok(Self::None),
            "counts" => Ok(Self::Counts),
            "full" => Ok(Self::Truncate(usize::MAX)),
            _ => length().filter(|length| *length > 0).map(Self::Truncate).ok_or(()),
        }
    }
}

impl FileSettings {
    pub(crate) fn for_data(table: &Metadata, fields: &[Field]) -> Self {
        let compression =
            compression(table, DATA).unwrap_or(Compression::ZSTD(ZstdLevel::default()));
        let has_modes = table.properties.keys().any(|key| key.starts_with(METRICS));
        Self { compression, modes: if has_modes { modes(table, fields) } else { BTreeMap::new() } }
    }

    pub(crate) fn for_deletes(table: &Metadata) -> Self {
        let data = Self::for_data(table, &[]);
        Self { compression: compression(table, DELETES).unwrap_or(data.compression), ..data }
    }

    /// Returns whether the footer must have whole values as its bounds.
    pub(super) fn shortens_bounds_itself(&self) -> bool {
        !self.modes.is_empty()
    }

    /// Removes or shortens the statistics of each column as its mode says.
    pub(super) fn limit(&self, mut statistics: Statistics) -> Statistics {
        let Statistics { sizes, values, nulls, nans, lower, upper, .. } = &mut statistics;
        for (id, (mode, kind)) in &self.modes {
            let [low, high] = [lower.remove(id), upper.remove(id)];
            let [low, high] = match (*mode, kind) {
                (MetricsMode::None, _) => {
                    for counts in [&mut *sizes, &mut *values, &mut *nulls, &mut *nans] {
                        counts.remove(id);
                    }
                    continue;
                }
                (MetricsMode::Counts, _) => continue,
                (MetricsMode::Truncate(length), Type::String) => [
                    low.and_then(|text| text_bound(&text, length, false)),
                    high.and_then(|text| text_bound(&text, length, true)),
                ],
                (MetricsMode::Truncate(length), Type::Binary) => [
                    low.map(|bytes| bytes.into_iter().take(length).collect()),
                    high.and_then(|bytes| upper_bound(bytes, length, |byte| byte.checked_add(1))),
                ],
                (MetricsMode::Truncate(_), _) => [low, high],
            };
            lower.extend(low.map(|bound| (*id, bound)));
            upper.extend(high.map(|bound| (*id, bound)));
        }
        statistics
    }
}

/// Describes the properties that new files do not follow.
pub(crate) fn ignored_properties(table: &Metadata) -> Vec<String> {
    let codecs = [DATA, DELETES].into_iter().filter_map(|kind| compression(table, kind).err());
    let mut warnings: Vec<_> =
        codecs.map(|reason| format!("{reason} is not supported, and is ignored")).collect();
    for (key, value) in &table.properties {
        let is_mode = key == DEFAULT_MODE || key.starts_with(COLUMN_MODE);
        if (is_mode && table.property::<MetricsMode>(key).is_none())
            || (key == FILE_FORMAT && !value.trim().eq_ignore_ascii_case("parquet"))
        {
            warnings.push(format!("'{key}' = '{value}' is not supported, and is ignored"));
        }
    }
    warnings
}

/// Returns the compression of a kind of file, or else the property that cannot be followed. Delete
/// files inherit the properties of data files.
fn compression(table: &Metadata, kind: &str) -> Checked<Compression> {
    let property = |name: &str| {
        let mut keys = [kind, DATA].map(|kind| format!("{kind}.compression-{name}")).into_iter();
        keys.find_map(|key| Some((table.property::<String>(&key)?, key)))
    };
    let refused = |(value, key): &(String, String)| format!("'{key}' = '{value}'");
    let codec = property("codec").unwrap_or(("zstd".to_owned(), String::new()));
    let level = property("level");
    match (codec.0.as_str(), &level) {
        ("zstd", None) => Ok(Compression::ZSTD(ZstdLevel::default())),
        ("gzip", None) => Ok(Compression::GZIP(GzipLevel::default())),
        ("zstd", Some(level)) => {
            let parsed = level.0.parse().ok().and_then(|level| ZstdLevel::try_new(level).ok());
            parsed.map(Compression::ZSTD).ok_or_else(|| refused(level))
        }
        ("gzip", Some(level)) => {
            let parsed = level.0.parse().ok().and_then(|level| GzipLevel::try_new(level).ok());
            parsed.map(Compression::GZIP).ok_or_else(|| refused(level))
        }
        ("snappy", _) => Ok(Compression::SNAPPY),
        ("lz4", _) => Ok(Compression::LZ4),
        ("lz4_raw", _) => Ok(Compression::LZ4_RAW),
        ("uncompressed" | "none", _) => Ok(Compression::UNCOMPRESSED),
        _ => Err(refused(&codec)),
    }
}

fn modes(table: &Metadata, fields: &[Field]) -> BTreeMap<FieldId, (MetricsMode, Type)> {
    let inferred_max = table.property(INFERRED_MAX).unwrap_or(usize::MAX);
    let mut leaves = with_full_names(fields);
    leaves.retain(|(_, field)| field.kind.children().is_empty());
    let with_mode = |(index, (name, field)): (usize, (String, &Field))| {
        let inferred =
            if index < inferred_max { MetricsMode::Truncate(16) } else { MetricsMode::None };
        let given =
            table.property(&format!("{COLUMN_MODE}{name}")).or(table.property(DEFAULT_MODE));
        (field.id, (given.unwrap_or(inferred), field.kind.clone()))
    };
    leaves.into_iter().enumerate().map(with_mode).collect()
}

fn text_bound(text: &[u8], length: usize, is_upper: bool) -> Option<Vec<u8>> {
    let characters: Vec<_> = std::str::from_utf8(text).ok()?.chars().collect();
    let bound = if is_upper {
        upper_bound(characters, length, |last| (last..=char::MAX).nth(1))?
    } else {
        characters.into_iter().take(length).collect()
    };
    Some(String::from_iter(bound).into_bytes())
}

/// Returns at most `length` items that sort no lower than `items`, if there are any.
fn upper_bound<T>(
    mut items: Vec<T>,
    length: usize,
    next: impl Fn(T) -> Option<T>,
) -> Option<Vec<T>> {
    if items.len() <= length {
        return Some(items);
    }
    items.truncate(length);
    loop {
        if let Some(higher) = next(items.pop()?) {
            items.push(higher);
            return Some(items);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_bound_still_bounds_its_value() {
        for (text, lower, upper) in [
            ("ab", "ab", Some("ab")),
            ("aäz", "aä", Some("aå")),
            ("a\u{d7ff}z", "a\u{d7ff}", Some("a\u{e000}")),
            ("a\u{10ffff}z", "a\u{10ffff}", Some("b")),
            ("\u{10ffff}\u{10ffff}z", "\u{10ffff}\u{10ffff}", None),
        ] {
            assert_eq!(text_bound(text.as_bytes(), 2, false), Some(lower.into()));
            assert_eq!(text_bound(text.as_bytes(), 2, true), upper.map(Vec::from));
        }
    }
}
