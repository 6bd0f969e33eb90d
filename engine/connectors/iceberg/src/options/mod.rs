//! Reads the options of catalogs and tables.

mod specs;

use std::collections::BTreeMap;
use std::time::Duration;

use arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, Options, suggest};
use rainstorm_core::secret::has_reference;
use rainstorm_core::storage::CLOUD_OPTIONS;
use reqwest::Url;

pub(crate) use self::specs::*;
use crate::spec::metadata::{MAIN, SnapshotId};
use crate::spec::partition::Transform;

pub(crate) type Values = BTreeMap<String, String>;

/// The connector's name.
pub(crate) const NAME: &str = "iceberg";

/// Which snapshot a source reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Version {
    Branch(String),
    Tag(String),
    Snapshot(SnapshotId),
    /// The snapshot that was current at this time, in milliseconds.
    AsOf(i64),
}

impl Version {
    pub(crate) fn of(options: &Options) -> OptionResult<Self> {
        let mut set = [SNAPSHOT_ID, AS_OF, TAG, BRANCH].into_iter().filter(|it| options.is_set(it));
        if let (Some(first), Some(second)) = (set.next(), set.next()) {
            return Err(options.error(&second, format!("cannot be combined with '{}'", first.key)));
        }
        let time = options.parsed(&AS_OF, "milliseconds since 1970, or a timestamp", |text| {
            text.parse().ok().or_else(|| Some(string_to_timestamp_nanos(text).ok()? / 1_000_000))
        })?;
        let branch = options.string(&BRANCH).unwrap_or(MAIN).to_owned();
        let tag = options.string(&TAG).map(|tag| Self::Tag(tag.to_owned()));
        let snapshot = options.integer(&SNAPSHOT_ID)?.map(Self::Snapshot);
        Ok(snapshot.or(time.map(Self::AsOf)).or(tag).unwrap_or(Self::Branch(branch)))
    }
}

/// Returns whether a table names one snapshot, and so has no changes.
pub(crate) fn is_pinned(values: &Values) -> bool {
    !matches!(Version::of(&Options::new(values)), Ok(Version::Branch(_)))
}

/// Returns whether a stream has only insertions. One that skips the first rows could not retract them.
pub(crate) fn is_append_only(options: &Options) -> OptionResult<bool> {
    Ok(options.boolean(&APPEND_ONLY)? || options.is_set(&START_SNAPSHOT))
}

pub(crate) fn commit_interval(values: &Values) -> OptionResult<Duration> {
    Ok(Options::new(values).duration(&COMMIT_INTERVAL)?.unwrap_or_default())
}

/// Returns the namespace of a table.
pub(crate) fn database(options: &Options) -> &str {
    let default = options.string(&DEFAULT_DATABASE).filter(|_| !options.is_set(&DATABASE));
    default.or(options.string(&DATABASE)).unwrap_or_default()
}

/// Returns the warehouse of a directory catalog, or `None` for a REST catalog.
pub(crate) fn directory(options: &Options) -> OptionResult<Option<&str>> {
    let by_class =
        options.parsed(&CATALOG_IMPL, "a REST or Hadoop catalog", |name| match name {
            "org.apache.iceberg.rest.RESTCatalog" => Some(true),
            "org.apache.iceberg.hadoop.HadoopCatalog" => Some(false),
            _ => None,
        })?;
    let by_type = options.choice(&CATALOG_TYPE)?.map(|name| name == "rest");
    if by_type.or(by_class).unwrap_or(options.is_set(&URI)) {
        options.required(&URI, "a REST catalog")?;
        for option in [URI, OAUTH_URI] {
            if let Some(text) = options.string(&option).filter(|text| !has_reference(text)) {
                parse_url(&option, text)?;
            }
        }
        return Ok(None);
    }
    if let Some(option) = [URI, LOCATION, PREFIX].iter().find(|option| options.is_set(option)) {
        return Err(options.error(option, "is only for a REST catalog"));
    }
    let warehouse = options.required(&WAREHOUSE, "a catalog without a 'uri'")?;
    if warehouse.trim().is_empty() {
        return Err(options.invalid(&WAREHOUSE, "a directory"));
    }
    Ok(Some(warehouse))
}

pub(crate) fn parse_url(option: &OptionSpec, text: &str) -> OptionResult<Url> {
    let is_http = |url: &Url| ["http", "https"].contains(&url.scheme()) && url.password().is_none();
    Url::parse(text).ok().filter(is_http).ok_or_else(|| {
        OptionError::about(
            option.key,
            "is invalid: expected an HTTP or HTTPS URL without a password",
        )
    })
}

/// Validates the options of CREATE CATALOG.
pub(crate) fn check_catalog(values: &Values) -> OptionResult<()> {
    let options = Options::new(values);
    for key in values.keys() {
        let option =
            CATALOG_OPTIONS.iter().find(|option| option.matches(key)).ok_or_else(|| {
                let similar = suggest(key, CATALOG_OPTIONS.iter().map(|option| option.key));
                OptionError::unknown_key(NAME, key, "").with_suggestion(similar)
            })?;
        options.check(option)?;
    }
    directory(&options).map(drop)
}

/// Returns the options with our names for those of storage.
pub(crate) fn for_storage(values: &Values) -> Values {
    let ours = |key: &String| {
        let alias = STORAGE_ALIASES.iter().find(|alias| alias.0.key == key);
        alias.map_or_else(|| key.clone(), |alias| alias.1.to_owned())
    };
    values.iter().map(|(key, value)| (ours(key), value.clone())).collect()
}

/// Returns the transform and the column of each partition field.
pub(crate) fn partitioning(options: &Options) -> OptionResult<Vec<(Transform, String)>> {
    let expected = "columns, or year(c), month(c), day(c), hour(c), bucket(n, c) or truncate(n, c)";
    let fields = options.parsed(&PARTITIONING, expected, |text| {
        let mut is_in_call = false;
        let fields = text.split(move |character| {
            is_in_call = (is_in_call || character == '(') && character != ')';
            character == ',' && !is_in_call
        });
        fields.map(partition_field).collect()
    });
    fields.map(Option::unwrap_or_default)
}

fn partition_field(text: &str) -> Option<(Transform, String)> {
    let column = |name: &str| name.trim().trim_matches(['`', '"']).to_owned();
    let Some((function, arguments)) = text.split_once('(') else {
        return Some((Transform::Identity, column(text)));
    };
    let function = function.trim().to_ascii_lowercase();
    let arguments: Vec<_> = arguments.trim().strip_suffix(')')?.split(',').map(str::trim).collect();
    let (name, source) = match arguments[..] {
        // Spark also has the plural, as in `days(ts)`, and Trino puts the number last.
        [source] => (function.trim_end_matches('s').to_owned(), source),
        [number, source] | [source, number] if number.parse::<i32>().is_ok() => {
            (format!("{function}[{number}]"), source)
        }
        _ => return None,
    };
    let transform = Transform::from(name);
    (!matches!(transform, Transform::Unknown(_))).then(|| (transform, column(source)))
}

/// Returns whether the options say how to log in to storage, so that no vended credentials are used.
pub(crate) fn has_storage_credentials(values: &Values) -> bool {
    for_storage(values).iter().any(|(key, value)| {
        let is_choice = key.ends_with(".instance-credentials") || key.ends_with(".anonymous");
        is_storage_secret(key) || (is_choice && value.trim().eq_ignore_ascii_case("true"))
    })
}

pub(crate) fn is_storage_secret(key: &str) -> bool {
    CLOUD_OPTIONS.iter().any(|option| option.is_secret && option.key == key)
}
