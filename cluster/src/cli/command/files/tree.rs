//! `rainstorm fs tree`.

use std::collections::BTreeMap;

use futures::stream::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::path::Path;

use super::paths::entry;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_text;

/// A directory's entries, by name.
#[derive(Default)]
struct Tree(BTreeMap<String, Tree>);

/// Prints the tree below `path`.
pub(super) async fn tree(store: &dyn ObjectStore, path: &Path) -> Result<()> {
    if entry(store, path).await?.is_none() {
        return Err(CliError::new(format!("no such file or directory: /{path}")));
    }
    let (mut root, mut files) = (Tree::default(), store.list(Some(path)));
    while let Some(file) = files.try_next().await? {
        let parts = file.location.prefix_match(path).into_iter().flatten();
        parts.fold(&mut root, |tree, part| tree.0.entry(part.as_ref().to_owned()).or_default());
    }
    let mut text = format!("/{path}\n");
    root.draw("", &mut text);
    write_text(&text)
}

impl Tree {
    fn draw(&self, indent: &str, text: &mut String) {
        for (number, (name, inside)) in (1..).zip(&self.0) {
            let (branch, stem) = if number == self.0.len() {
                ("└── ", "    ")
            } else {
                ("├── ", "│   ")
            };
            text.extend([indent, branch, name, if inside.0.is_empty() { "\n" } else { "/\n" }]);
            inside.draw(&format!("{indent}{stem}"), text);
        }
    }
}
