//! Conversion of an option that is a path to an absolute URL.

use rainstorm_core::storage::s3::Service;

/// Converts a path to a URL. A path with a scheme only gets any missing slashes (`sdfs:/x`). Any
/// other path is a local file, relative to `base`.
pub fn absolute_url(path: &str, base: &str) -> String {
    // Standard input has no URL.
    if path == "-" {
        return path.to_owned();
    }
    let path = match scheme(path) {
        Some((_, rest)) if rest.starts_with("//") => return path.to_owned(),
        Some(("file", rest)) => rest,
        Some((scheme, rest)) if Service::of_scheme(scheme).is_some() => {
            return format!("{scheme}://{}", rest.trim_start_matches('/'));
        }
        Some((scheme, rest)) => return format!("{scheme}:///{}", rest.trim_start_matches('/')),
        None => path,
    };
    let joined = if path.starts_with('/') {
        path.to_owned()
    } else {
        format!("{}/{path}", base.trim_end_matches('/'))
    };
    let mut parts: Vec<&str> = Vec::new();
    for part in joined.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    let directory = if path.ends_with('/') { "/" } else { "" };
    format!("file:///{}{directory}", parts.join("/"))
}

/// Returns whether a path depends on the current directory.
pub(crate) fn is_relative(path: &str) -> bool {
    match scheme(path) {
        Some(("file", rest)) => !rest.starts_with('/'),
        Some(_) => false,
        None => !path.starts_with('/'),
    }
}

/// The supported URL schemes.
const SCHEMES: [&str; 7] = ["abfss", "az", "file", "gs", "s3", "sdfs", "wasbs"];

/// Splits a path into its scheme and the rest. A file name may contain a colon too.
fn scheme(path: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = path.split_once(':')?;
    let is_name = scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.chars().all(|part| part.is_ascii_alphanumeric() || "+-.".contains(part));
    (is_name && (rest.starts_with('/') || ["file", "sdfs"].contains(&scheme)))
        .then_some((scheme, rest))
}

/// Returns an error message if the scheme of a URL is not supported, or if it lacks its bucket.
pub(super) fn wrong_scheme(url: &str) -> Option<String> {
    let (scheme, path) = url.split_once("://")?;
    if let Some(service) = Service::of_scheme(scheme) {
        return service.check_bucket(path.trim_matches('/').split('/').next()?).err();
    }
    let known = SCHEMES.join(", ");
    let wrong = !SCHEMES.contains(&scheme);
    wrong.then(|| {
        format!("path '{url}': unsupported scheme '{scheme}'; the supported schemes are {known}")
    })
}

#[cfg(test)]
mod tests {
    use super::{absolute_url, is_relative, wrong_scheme};

    #[test]
    fn files_are_local_in_the_cluster_or_in_a_cloud() {
        assert_eq!(wrong_scheme("file:///x"), None);
        assert_eq!(wrong_scheme("sdfs:///x"), None);
        assert_eq!(wrong_scheme("s3a://x/*.csv"), None);
        assert!(wrong_scheme("s3://").is_some() && wrong_scheme("s3://id:key@x/y").is_some());
        let wrong = wrong_scheme("hdfs://x").expect("is wrong");
        assert_eq!(
            wrong,
            "path 'hdfs://x': unsupported scheme 'hdfs'; the supported schemes are abfss, az, file, \
             gs, s3, sdfs, wasbs"
        );
    }

    #[test]
    fn relative_paths_are_below_the_base() {
        for (path, expected) in [
            ("data/flights.csv", "file:///home/u/sql/data/flights.csv"),
            ("./data/*.csv", "file:///home/u/sql/data/*.csv"),
            ("../out/", "file:///home/u/out/"),
            ("/tmp/x.csv", "file:///tmp/x.csv"),
            ("sdfs:///x", "sdfs:///x"),
            ("file:///x", "file:///x"),
            ("sdfs:/x/y", "sdfs:///x/y"),
            ("sdfs:x", "sdfs:///x"),
            ("file:/x", "file:///x"),
            ("file:x.csv", "file:///home/u/sql/x.csv"),
            ("hdfs:/x", "hdfs:///x"),
            ("at 12:30.csv", "file:///home/u/sql/at 12:30.csv"),
        ] {
            assert_eq!(absolute_url(path, "/home/u/sql"), expected);
        }
    }

    #[test]
    fn what_has_a_scheme_is_the_same_from_everywhere() {
        let relative = ["x.csv", "../x", "file:x.csv", "12:30.csv"];
        assert!(relative.into_iter().all(is_relative));
        let absolute = ["/x", "file:/x", "file:///x", "sdfs:x", "sdfs:/x", "s3://x"];
        assert!(!absolute.into_iter().any(is_relative));
    }
}
