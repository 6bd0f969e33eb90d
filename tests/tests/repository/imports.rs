//! Dependencies point one way: between crates, and between the modules of each crate.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::{files_under, no_complaints, root, without_tests};

/// The directories of all crates. A crate may depend only on those before it.
const CRATES: &[&str] = &[
    "proto",
    "cluster/allocator",
    "cluster/base",
    "cluster/macros",
    "cluster/net",
    "cluster/raft",
    "cluster/membership",
    "cluster/sdfs",
    "cluster/logs",
    "cluster/pipelines",
    "cluster/testing",
    "tests/interposer",
    "engine/features",
    "engine/core",
    "engine/functions",
    "planner/catalog",
    "planner/parser",
    "planner/binder",
    "planner/optimizer",
    "planner",
    "engine/formats",
    "engine/connectors/kafka/native",
    "engine/connectors/kafka",
    "engine/connectors/documents",
    "engine/connectors/mysql",
    "engine/connectors/iceberg",
    "engine/connectors/postgres",
    "engine/table",
    "engine/connectors/filesystem",
    "engine/relation",
    "engine/connectors/builtin",
    "engine/runtime",
    "engine",
    "cluster/timeline",
    "cluster/jobs",
    "cluster/queries",
    "cluster/worker",
    "cluster/master",
    "cluster/sql/service",
    "cluster/project",
    "cluster/pgwire",
    "cluster/http",
    "cluster/sql",
    "cluster/node",
    "cluster",
    "tests",
];

/// The crates whose modules still use each other. Do not add to this list.
const WITH_CYCLES: [&str; 4] =
    ["engine/functions", "engine/table", "engine/connectors/filesystem", "engine/relation"];

/// For each module, the sibling modules that it uses.
type Imports = BTreeMap<String, BTreeSet<String>>;

fn manifest(directory: &str) -> String {
    fs::read_to_string(root().join(directory).join("Cargo.toml")).expect("a manifest")
}

fn depends_on(directory: &str, package: &str) -> bool {
    let manifest = manifest(directory);
    let mut lines = manifest.lines().take_while(|line| *line != "[dev-dependencies]");
    lines.any(|line| line.split(['.', ' ']).next() == Some(package))
}

#[test]
fn every_crate_has_a_place_in_the_order() {
    let mut manifests = Vec::new();
    files_under(&root(), "toml", &mut manifests);
    manifests.retain(|path| path.ends_with("Cargo.toml") && *path != root().join("Cargo.toml"));
    let listed = CRATES.iter().map(|directory| root().join(directory).join("Cargo.toml"));
    assert_eq!(BTreeSet::from_iter(manifests), listed.collect());
}

#[test]
fn a_crate_turns_off_only_the_kinds_of_tests_that_it_does_not_have() {
    for directory in CRATES {
        let mut paths = Vec::new();
        files_under(&root().join(directory).join("src"), "rs", &mut paths);
        let code: String = paths.iter().flat_map(fs::read_to_string).collect();
        let manifest = manifest(directory);
        let library = manifest.split("\n\n").find(|part| part.starts_with("[lib]")).unwrap_or("");
        let has_tests = code.contains("#[test]") || code.contains("#[tokio::test");
        assert!(!(has_tests && library.contains("\ntest = false")), "{directory} has unit tests");
        let fences = code.lines().filter_map(|line| line.trim().strip_prefix("//")?.get(1..));
        let mut languages = fences.filter_map(|text| text.trim().strip_prefix("```")).step_by(2);
        let has_examples = languages.any(|language| ["", "rust", "no_run"].contains(&language));
        assert!(!(has_examples && library.contains("doctest = false")), "{directory} has examples");
    }
}

#[test]
fn crates_depend_only_on_earlier_crates() {
    let mut complaints = Vec::new();
    for (position, directory) in CRATES.iter().enumerate() {
        for later in &CRATES[position..] {
            let manifest = manifest(later);
            let package = manifest.split('"').nth(1).expect("a manifest begins with its name");
            if depends_on(directory, package) {
                complaints.push(format!("{directory} depends on {later}"));
            }
        }
    }
    no_complaints(&complaints);
}

#[test]
fn crates_below_the_engine_do_not_link_the_query_stack() {
    for directory in CRATES.iter().take_while(|directory| !directory.starts_with("engine")) {
        let manifest = manifest(directory);
        for package in ["arrow", "datafusion", "parquet", "sqlparser"] {
            assert!(!manifest.contains(&format!("\n{package}")), "{directory} uses {package}");
        }
    }
}

#[test]
fn only_compatibility_tests_import_through_a_facade() {
    let mut paths = Vec::new();
    files_under(&root(), "rs", &mut paths);
    let exempt = ["tests/compat", "cluster/tests/compat"].map(|folder| root().join(folder));
    paths.retain(|path| !exempt.iter().any(|folder| path.starts_with(folder)));
    let mut complaints = Vec::new();
    for path in paths {
        let text = fs::read_to_string(&path).expect("text");
        // Examples in comments are written for users, and strings name old log targets.
        let code = text.lines().filter_map(|line| line.split("//").next()?.split('"').next());
        let imports = code.filter(|code| code.contains("rainstorm_engine::"));
        complaints.extend(imports.map(|code| format!("{}: {code}", path.display())));
    }
    no_complaints(&complaints);
}

#[test]
fn only_the_listed_crates_have_cycles_of_modules() {
    let roots = CRATES.iter().map(|directory| (root().join(directory).join("src"), "crate::"));
    let cli = (root().join("cluster/src/cli"), "crate::cli::");
    let mut complaints = Vec::new();
    for (folder, prefix) in roots.chain([cli]) {
        let cycle = on_cycles(imports(&folder, prefix));
        let is_known = WITH_CYCLES.iter().any(|known| folder == root().join(known).join("src"));
        if cycle.is_empty() == is_known {
            complaints.push(format!("{}: {cycle:?}", folder.display()));
        }
    }
    no_complaints(&complaints);
}

#[test]
fn imports_and_cycles_are_recognised() {
    let code = "use crate::{a::X, b::{self, Y}, Z};\nuse crate::c::d;\nfn f() { crate::e::g() }";
    assert_eq!(names_after(code, "crate::"), ["a", "b", "Z", "c", "e"]);
    let edges = [("a", "b"), ("b", "c"), ("c", "b"), ("d", "a")];
    let imports = edges.map(|(from, to)| (from.to_owned(), BTreeSet::from([to.to_owned()])));
    assert_eq!(on_cycles(imports.into()).into_keys().collect::<Vec<_>>(), ["b", "c"]);
}

/// Collects the imports among the modules directly under `folder`, whose path is `prefix`.
///
/// Test code is left out, and so is `compat`, which old locations re-export from.
fn imports(folder: &Path, prefix: &str) -> Imports {
    let mut paths = Vec::new();
    files_under(folder, "rs", &mut paths);
    let (parents, children): (Vec<PathBuf>, _) = paths
        .into_iter()
        .partition(|path| ["lib.rs", "mod.rs"].iter().any(|name| *path == folder.join(name)));
    let reexports = reexports(&code(&parents[0]));
    let mut imports = Imports::new();
    for path in &children {
        let relative = path.strip_prefix(folder).expect("a file of the folder").with_extension("");
        let mut segments: Vec<_> = relative.iter().filter_map(|it| it.to_str()).collect();
        segments.retain(|segment| *segment != "mod");
        if segments.iter().any(|segment| ["tests", "testing", "compat"].contains(segment)) {
            continue;
        }
        let (code, upwards) = (code(path), format!(" {}", "super::".repeat(segments.len())));
        let names = [names_after(&code, prefix), names_after(&code, &upwards)].concat();
        let used = names.into_iter().map(|name| reexports.get(name).map_or(name, String::as_str));
        let used = used.filter(|name| *name != segments[0]).map(str::to_owned);
        imports.entry(segments[0].to_owned()).or_default().extend(used);
    }
    imports
}

/// Returns a file without comments and unit tests.
fn code(path: &Path) -> String {
    let text = fs::read_to_string(path).expect("text");
    let lines = without_tests(&text).lines().filter(|line| !line.trim_start().starts_with("//"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Maps each name that a parent module imports to the module that it comes from.
fn reexports(code: &str) -> BTreeMap<String, String> {
    let mut modules = BTreeMap::new();
    for (_, tree) in code.split(';').filter_map(|statement| statement.split_once("use ")) {
        let words = tree.split(|c| !is_in_name(c));
        let mut words = words.filter(|word| !["", "self", "crate"].contains(word));
        let module = words.next().unwrap_or_default();
        let items = words.filter(|word| !code.contains(&format!("mod {word};")));
        modules.extend(items.map(|item| (item.to_owned(), module.to_owned())));
    }
    modules
}

fn is_in_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Returns the path segments that directly follow `prefix`, also within braces.
fn names_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
    let first_name = |text: &'a str| text.trim_start().split(|c| !is_in_name(c)).next();
    let mut names = Vec::new();
    for rest in code.split(prefix).skip(1) {
        if !rest.starts_with('{') {
            names.extend(first_name(rest));
            continue;
        }
        let mut depth = 0;
        for (index, character) in rest.char_indices() {
            depth += i32::from(character == '{') - i32::from(character == '}');
            match (depth, character) {
                (0, _) => break,
                (1, '{' | ',') => names.extend(first_name(&rest[index + 1..])),
                _ => {}
            }
        }
    }
    names
}

/// Removes modules that use no other module, or that no other module uses, until only cycles are
/// left.
fn on_cycles(mut imports: Imports) -> Imports {
    loop {
        let before = imports.clone();
        imports.retain(|module, used| {
            used.retain(|used| before.contains_key(used));
            !used.is_empty() && before.values().any(|used| used.contains(module))
        });
        if imports == before {
            return imports;
        }
    }
}
