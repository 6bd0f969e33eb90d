//! Decides from their paths whether two tables may share files.

use std::collections::BTreeMap;

use rainstorm_core::storage::s3::Service;
use rainstorm_table::pattern::Pattern;
use rainstorm_table::table_root;

/// Returns whether two tables may share files: one is in the other's directory, or matches its
/// pattern.
#[must_use]
pub fn overlap(one: &BTreeMap<String, String>, other: &BTreeMap<String, String>) -> bool {
    let (Some(one), Some(other)) = (one.get("path"), other.get("path")) else { return false };
    let (one, other) = (Files::at(one), Files::at(other));
    let accounts = one.account.as_ref().zip(other.account.as_ref());
    one.scheme == other.scheme
        && accounts.is_none_or(|(one, other)| one == other)
        && (one.may_hold(&other) || other.may_hold(&one))
}

/// The location of a table's files.
struct Files<'a> {
    scheme: &'a str,
    /// The storage account on Azure, if the path names it.
    account: Option<String>,
    folder: Vec<String>,
    pattern: Option<Pattern>,
}

impl<'a> Files<'a> {
    fn at(url: &'a str) -> Self {
        let (scheme, path, pattern) = table_root::parts(url);
        let service = Service::of_scheme(scheme);
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let mut folder: Vec<_> = segments.map(str::to_owned).collect();
        let mut account = None;
        if let (Some(Service::Azure), Some(first)) = (service, folder.first_mut())
            && let Some((container, host)) = first.split_once('@')
        {
            account = host.split('.').next().map(str::to_owned);
            first.truncate(container.len());
        }
        Self {
            scheme: service.map_or(scheme, |service| service.scheme()),
            account,
            folder,
            pattern,
        }
    }

    /// Returns whether files in another table's folder may belong to this table.
    fn may_hold(&self, other: &Self) -> bool {
        let Some(below) = other.folder.strip_prefix(self.folder.as_slice()) else { return false };
        let below: Vec<&str> = below.iter().map(String::as_str).collect();
        self.pattern.as_ref().is_none_or(|pattern| pattern.reaches(&below))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(one: &str, other: &str, expected: bool) {
        let at = |path: &str| BTreeMap::from([("path".to_owned(), path.to_owned())]);
        assert_eq!(overlap(&at(one), &at(other)), expected, "{one} {other}");
        assert_eq!(overlap(&at(other), &at(one)), expected, "{other} {one}");
    }

    #[test]
    fn tables_overlap_where_one_holds_files_of_the_other() {
        check("file:///a", "file:///a/", true);
        check("file:///a", "file:///a/b/c.csv", true);
        check("file:///a%20b", "file:///a b", true);
        check("file:///a", "file:///ab", false);
        check("file:///a", "sdfs:///a", false);
        check("s3://b/x", "s3a://b/x/y", true);
        check("s3://b/x", "gs://b/x", false);
        check("az://c/x", "abfss://c@a.dfs.core.windows.net/x", true);
        check("wasbs://c@b.blob.core.windows.net/x", "abfss://c@a.dfs.core.windows.net/x", false);
        check("sdfs:///a/x", "sdfs:///a/y", false);
    }

    #[test]
    fn a_pattern_overlaps_with_what_it_may_match() {
        check("file:///a/*.csv", "file:///a", true);
        check("file:///a/*.csv", "file:///a/x.csv", true);
        check("file:///a/*.csv", "file:///a/out", false);
        check("file:///a/*/*.csv", "file:///a/out", true);
        check("file:///a/in-?/*.csv", "file:///a/out", false);
        check("file:///a/**", "file:///a/b/c/d", true);
        check("file:///a/b/*.csv", "file:///a", true);
    }
}
