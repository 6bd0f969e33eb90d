//! `rainstorm fs du`.

use std::collections::BTreeMap;

use futures::stream::TryStreamExt;
use object_store::ObjectStore;
use object_store::path::Path;

use crate::cli::error::{CliError, Result};
use crate::cli::output::write_text;

/// Shows the bytes and files below a path, and below each directory directly in it.
pub(super) async fn sizes(store: &dyn ObjectStore, path: &Path) -> Result<()> {
    let mut sizes: BTreeMap<String, (u64, u64)> = BTreeMap::new();
    let mut files = store.list(Some(path));
    while let Some(file) = files.try_next().await? {
        let mut add = |path: &Path| {
            let (bytes, files) = sizes.entry(path.to_string()).or_default();
            *bytes += file.size;
            *files += 1;
        };
        add(path);
        let mut parts = file.location.prefix_match(path).into_iter().flatten();
        if let (Some(directory), Some(_)) = (parts.next(), parts.next()) {
            add(&path.clone().join(directory));
        }
    }
    if sizes.is_empty() {
        // The path may be a file.
        let file = super::file(store, path)
            .await
            .map_err(|_| CliError::new(format!("no such file or directory: /{path}")))?;
        sizes.insert(path.to_string(), (file.size, 1));
    }
    let line = |(path, (bytes, files)): (String, (u64, u64))| {
        let unit = if files == 1 { "file" } else { "files" };
        format!("{bytes:>15}  {files:>9} {unit:<5}  /{path}\n")
    };
    write_text(&sizes.into_iter().map(line).collect::<String>())
}
