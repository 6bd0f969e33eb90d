//! Every selection of packages and targets shares one build of DataFusion.

use std::collections::BTreeSet;
use std::fs;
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

#[test]
fn the_tests_use_the_libraries_of_the_program() {
    let all = libraries(&["--workspace"]);
    let program = libraries(&["--workspace", "--edges=normal,build"]);
    let complaint = |library| format!("a test dependency adds features to {library:?}");
    no_complaints(&program.difference(&all).map(complaint).collect::<Vec<_>>());
}

/// A crate without such a line would be optimized like a library, and lose its overflow checks.
#[test]
fn every_crate_has_its_own_settings_in_the_dev_profile() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("the manifest");
    let crates = libraries(&["--workspace", "--depth=0"]);
    let names = crates.iter().filter_map(|line| line.split_whitespace().next());
    let missing = names
        .map(|name| name.replace('_', "-"))
        .filter(|name| name != "rainstorm-macros")
        .filter(|name| !manifest.contains(&format!("\n{name} = {{ opt-level")))
        .map(|name| format!("add {name} to [profile.dev.package]"));
    no_complaints(&missing.collect::<Vec<_>>());
}
