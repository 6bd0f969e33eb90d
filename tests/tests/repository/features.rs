//! Every selection of packages and targets shares one build of DataFusion.

use std::collections::BTreeSet;
use std::process::Command;

use crate::{no_complaints, root};

/// Returns each library that Cargo compiles for a selection of packages, with its features.
fn libraries(selection: &[&str]) -> BTreeSet<String> {
    let mut command = Command::new(env!("CARGO"));
    command.args(["tree", "--locked", "--prefix=none", "--format={lib} {f}"]);
    let output = command.args(selection).current_dir(root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8_lossy(&output.stdout);
    tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_libraries_below_datafusion_have_the_same_features_in_every_build() {
    let all = libraries(&["--workspace"]);
    let complaint = |library: &String| {
        let name = library.split_inclusive(' ').next().unwrap_or_default();
        let wanted: Vec<_> = all.iter().filter(|other| other.starts_with(name)).collect();
        format!("engine/features/Cargo.toml must extend {library:?} to {wanted:?}")
    };
    // Every crate that uses DataFusion depends on this one.
    let alone = libraries(&["--package=rainstorm-core", "--edges=normal,build"]);
    no_complaints(&alone.difference(&all).map(complaint).collect::<Vec<_>>());
}
