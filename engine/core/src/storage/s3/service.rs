//! The storage services, and the forms of their URLs.

use object_store::path::Path;

/// The URL schemes of S3. Flink uses the others to choose a client library.
pub const SCHEMES: [&str; 3] = ["s3", "s3a", "s3p"];

/// A cloud's storage service.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// Amazon S3, or a service with its protocol.
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Google,
}

impl Service {
    pub(super) const ALL: [Self; 3] = [Self::S3, Self::Azure, Self::Google];

    /// Returns the service of a URL scheme.
    #[must_use]
    pub fn of_scheme(scheme: &str) -> Option<Self> {
        match scheme {
            "abfs" | "abfss" | "az" | "wasb" | "wasbs" => Some(Self::Azure),
            "gs" => Some(Self::Google),
            _ => SCHEMES.contains(&scheme).then_some(Self::S3),
        }
    }

    /// Returns the service that an option or a setting is for.
    #[must_use]
    pub fn of_option(key: &str) -> Option<Self> {
        match key.split_once('.')?.0 {
            "s3" => Some(Self::S3),
            "azure" => Some(Self::Azure),
            "gcs" => Some(Self::Google),
            _ => None,
        }
    }

    /// Returns the service of a path of a qualified store.
    #[must_use]
    pub fn of_path(path: &Path) -> Option<Self> {
        Self::of_scheme(path.as_ref().split('/').next()?.strip_suffix(':')?)
    }

    /// Returns the shortest of the service's schemes.
    #[must_use]
    pub fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Azure => "az",
            Self::Google => "gs",
        }
    }

    /// Checks the part of a URL that names the bucket.
    ///
    /// # Errors
    /// The expected form. The name is not quoted, because Hadoop allows keys in it.
    pub fn check_bucket(self, name: &str) -> Result<(), String> {
        let parts = if self == Self::Azure { 2 } else { 1 };
        if name.splitn(parts, '@').all(is_name) {
            return Ok(());
        }
        let (form, noun) = (self.form(), self.noun());
        Err(format!("{form}, and a {noun}'s name has only letters, digits, '-', '_' and '.'"))
    }

    pub(super) fn form(self) -> &'static str {
        match self {
            Self::S3 => "an S3 path has the form s3://bucket/key",
            Self::Azure => {
                "an Azure path has the form az://container/path or \
                 abfss://container@account.dfs.core.windows.net/path"
            }
            Self::Google => "a Google Cloud Storage path has the form gs://bucket/key",
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::S3 => "S3",
            Self::Azure => "Azure",
            Self::Google => "GCS",
        }
    }

    /// Returns the service's word for a bucket.
    pub(super) fn noun(self) -> &'static str {
        if self == Self::Azure { "container" } else { "bucket" }
    }
}

/// Returns whether a text can be part of a host name.
pub(super) fn is_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !text.is_empty() && text.bytes().all(is_plain)
}

/// Returns the `bucket/key` of a URL on S3, Azure or Google Cloud Storage, or `None` for any other
/// text.
#[must_use]
pub fn path_of(url: &str) -> Option<&str> {
    let (scheme, path) = url.split_once("://")?;
    Service::of_scheme(scheme).map(|_| path.trim_matches('/'))
}

/// Returns the path that a URL has in a qualified store.
#[doc(hidden)]
#[must_use]
pub fn qualified_path(url: &str) -> Option<String> {
    let (scheme, _) = url.split_once("://")?;
    let scheme = if SCHEMES.contains(&scheme) { "s3" } else { scheme };
    Some(format!("{scheme}:/{}", path_of(url)?))
}

/// Formats a path of a [qualified](super::S3Store::qualified) store as a URL, and any other path
/// with a leading slash.
#[must_use]
pub fn shown(path: &Path) -> String {
    match Service::of_path(path).and(path.as_ref().split_once('/')) {
        Some((qualifier, rest)) => format!("{qualifier}//{rest}"),
        None => format!("/{path}"),
    }
}
