//! Parses, expands and looks up SDFS paths.

use std::collections::BTreeSet;

use futures::stream::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt};
use rainstorm_core::storage::s3::{Service, qualified_path, shown};
use rainstorm_filesystem::Pattern;

use crate::cli::error::{CliError, Result};

/// Parses a path: /a/b, a/b, sdfs:///a/b or s3://a/b.
pub(super) fn parse(path: &str) -> Result<Path> {
    Path::parse(inner(path))
        .map_err(|error| CliError::failed(format!("invalid path '{path}'"), &error))
}

/// Appends a name as it is; [`Path::join`] would encode `ü`, `#` and `%`.
pub(super) fn child(path: &Path, name: &str) -> Result<Path> {
    parse(&format!("/{path}/{name}"))
}

fn inner(path: &str) -> String {
    qualified_path(path)
        .unwrap_or_else(|| path.strip_prefix("sdfs:").unwrap_or(path).trim_matches('/').to_owned())
}

/// Expands a pattern into files and directories. A path without wildcards is returned unchecked.
///
/// # Errors
/// If a pattern matches nothing.
pub(super) async fn expand(store: &dyn ObjectStore, text: &str) -> Result<Vec<Path>> {
    let (folder, Some(pattern)) = Pattern::split(&inner(text)) else {
        return Ok(vec![parse(text)?]);
    };
    if let Ok(literal) = parse(text)
        && entry(store, &literal).await?.is_some()
    {
        return Ok(vec![literal]);
    }
    let folder = parse(&folder)?;
    let mut files = store.list(Some(&folder));
    let mut found = BTreeSet::new();
    while let Some(file) = files.try_next().await? {
        let Some(parts) = file.location.prefix_match(&folder) else { continue };
        let mut path = folder.clone();
        let mut below = String::new();
        for part in parts {
            below = format!("{below}{}{}", if below.is_empty() { "" } else { "/" }, part.as_ref());
            path = path.join(part);
            if pattern.matches(&below) {
                found.insert(path.clone());
            }
        }
    }
    if found.is_empty() {
        return Err(CliError::new(format!("no file or directory matches '{text}'")));
    }
    Ok(found.into_iter().collect())
}

/// A file or a directory.
#[derive(Debug, Clone)]
pub(super) enum Entry {
    File(ObjectMeta),
    Directory,
}

/// Looks up a path.
pub(super) async fn entry(store: &dyn ObjectStore, path: &Path) -> Result<Option<Entry>> {
    if path.as_ref().is_empty() {
        return Ok(Some(Entry::Directory));
    }
    match store.head(path).await {
        // Tools mark a directory on S3 with an empty object.
        Ok(meta) if meta.size == 0 && is_in_cloud(path) => {
            let is_marker = matches!(store.list(Some(path)).next().await, Some(Ok(_)));
            return Ok(Some(if is_marker { Entry::Directory } else { Entry::File(meta) }));
        }
        Ok(meta) => return Ok(Some(Entry::File(meta))),
        Err(object_store::Error::NotFound { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    let inside = store.list(Some(path)).next().await.transpose()?;
    Ok(inside.map(|_| Entry::Directory))
}

fn is_in_cloud(path: &Path) -> bool {
    Service::of_path(path).is_some()
}

/// Finds a file.
///
/// # Errors
/// If the path does not exist or is a directory.
pub(super) async fn file(store: &dyn ObjectStore, path: &Path) -> Result<ObjectMeta> {
    match entry(store, path).await? {
        Some(Entry::File(meta)) => Ok(meta),
        Some(Entry::Directory) => Err(CliError::new(format!("{} is a directory", shown(path)))),
        None => Err(CliError::new(format!("file {} does not exist", shown(path)))),
    }
}

/// Fails if a path is a directory or lies below a file. The store accepts both, as S3 does, but
/// such files could not be copied to a local disk.
pub(super) async fn check_places(store: &dyn ObjectStore, paths: &[&Path]) -> Result<()> {
    let mut parents = BTreeSet::new();
    for path in paths {
        if is_directory(store, path).await? {
            return Err(CliError::new(format!("{} is a directory", shown(path))));
        }
        let depths = 1..path.parts().count();
        parents.extend(depths.map(|depth| path.parts().take(depth).collect::<Path>()));
    }
    // Keys for S3 often have no rights above their own prefix.
    for parent in parents.into_iter().filter(|parent| !is_in_cloud(parent)) {
        match store.head(&parent).await {
            Ok(_) => {
                return Err(CliError::new(format!(
                    "{} is a file, not a directory",
                    shown(&parent)
                )));
            }
            Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

pub(super) async fn is_directory(store: &dyn ObjectStore, path: &Path) -> Result<bool> {
    Ok(matches!(entry(store, path).await?, Some(Entry::Directory)))
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    #[test]
    fn paths_are_written_in_several_ways() {
        for text in ["a/b", "/a/b", "sdfs:///a/b", "sdfs:/a/b", "/a/b/"] {
            assert_eq!(parse(text).unwrap().as_ref(), "a/b");
        }
        assert_eq!(parse("/").unwrap().as_ref(), "");
        assert!(parse("a/../b").is_err());
    }

    #[tokio::test]
    async fn wildcards_match_files_and_directories() {
        let store = InMemory::new();
        for path in ["in/a.csv", "in/b.csv", "in/c.json", "in/d/a.csv", "odd/[a].csv"] {
            store.put(&Path::from(path), "x".into()).await.unwrap();
        }
        let names = async |text: &str| match expand(&store, text).await {
            Ok(paths) => paths.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
            Err(CliError::Failed { message, .. }) => message,
            Err(other) => panic!("{other:?}"),
        };
        assert_eq!(names("/in/*.csv").await, "in/a.csv in/b.csv");
        assert_eq!(names("sdfs:///in/*").await, "in/a.csv in/b.csv in/c.json in/d");
        assert_eq!(names("i?/**/a.csv").await, "in/a.csv in/d/a.csv");
        assert_eq!(names("/odd/%5Ba%5D.csv").await, "odd/%5Ba%5D.csv");
        assert_eq!(names("/in/none").await, "in/none");
        assert_eq!(names("/out/*").await, "no file or directory matches '/out/*'");
    }
}
