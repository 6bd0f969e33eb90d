//! Relative links lead to files and headings that exist, and every page can be reached.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use libtest_mimic::Failed;

use super::markdown::Page;
use super::{markdown_files, report, root};

const README: &str = "README.md";

/// A link to a file of the repository.
struct Link {
    line: usize,
    /// Relative to the repository's root.
    path: PathBuf,
    anchor: Option<String>,
}

pub(super) fn resolve() -> Result<(), Failed> {
    let mut problems = Vec::new();
    // A file under src/ is the template of a generated page, where its links are checked.
    let is_template = |path: &Path| path.iter().any(|part| part == "src");
    for path in markdown_files().into_iter().filter(|path| !is_template(path)) {
        let page = Page::read(&path)?;
        for Link { line, path, anchor } in relative_links(&page) {
            let (place, target) = (page.place(line), path.display());
            if !root().join(&path).exists() {
                problems.push(format!("{place}: {target} does not exist"));
            } else if let Some(anchor) = anchor
                && !Page::read(&path)?.anchors().contains(&anchor)
            {
                problems.push(format!("{place}: {target} has no heading #{anchor}"));
            }
        }
    }
    report(&problems)
}

/// Each page in docs/ is linked from the README, or from an index that the README links. An index
/// is another README.md or a page at the top level, such as ARCHITECTURE.md.
pub(super) fn reach_every_page() -> Result<(), Failed> {
    let pages = markdown_files();
    let mut linked = linked_from(Path::new(README))?;
    let is_index = |path: &&PathBuf| path.ends_with(README) || path.iter().count() == 1;
    let indexes: Vec<_> = pages.iter().filter(is_index).filter(|it| linked.contains(*it)).collect();
    for index in indexes {
        linked.extend(linked_from(index)?);
    }
    let orphans = pages.iter().filter(|path| path.starts_with("docs") && !linked.contains(*path));
    let problem =
        |path: &PathBuf| format!("{}: not linked from README or an index", path.display());
    report(&orphans.map(problem).collect::<Vec<_>>())
}

fn linked_from(path: &Path) -> Result<BTreeSet<PathBuf>, String> {
    Ok(relative_links(&Page::read(path)?).into_iter().map(|link| link.path).collect())
}

fn relative_links(page: &Page) -> Vec<Link> {
    let is_relative = |target: &str| !target.contains("://") && !target.starts_with("mailto:");
    let links = page.links().into_iter().filter(|(_, target)| is_relative(target));
    links
        .map(|(line, target)| {
            let (file, anchor) = match target.split_once('#') {
                Some((file, anchor)) => (file, Some(anchor.to_owned())),
                None => (target.as_str(), None),
            };
            Link { line, path: target_path(&page.path, file), anchor }
        })
        .collect()
}

/// Resolves a link's path against its page. A directory stands for its README, if it has one.
fn target_path(page: &Path, target: &str) -> PathBuf {
    let mut path = page.to_path_buf();
    if target.is_empty() {
        return path;
    }
    path.pop();
    for part in target.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part != ".." || !path.pop() {
            path.push(part);
        }
    }
    if root().join(&path).join(README).is_file() { path.join(README) } else { path }
}
