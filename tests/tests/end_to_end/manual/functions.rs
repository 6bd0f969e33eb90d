//! Generates docs/sql/functions.md from the function registry and docs/sql/functions.txt.
//!
//! The registry decides which functions exist and which names are aliases. The text file has their
//! signatures and descriptions; its header explains the format.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::AsArray;
use libtest_mimic::Failed;
use rainstorm_planner::Planner;
use rainstorm_planner::error::{SqlError, SqlErrorCode};
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;

use super::{check_generated, report, root, with_planner};

const SOURCE: &str = "docs/sql/functions.txt";
const PAGE: &str = "docs/sql/functions.md";
const TABLE_HEADER: &str = "| function | description |\n| --- | --- |\n";

/// The upper-case names of each public function, by its primary name.
type Names = BTreeMap<String, Vec<String>>;

pub(super) fn match_the_registry() -> Result<(), Failed> {
    let source = std::fs::read_to_string(root().join(SOURCE))?;
    let (page, problems) = with_planner(|planner| generate(planner, &source));
    report(&problems)?;
    check_generated(PAGE, &page)
}

/// Returns the page and the mismatches between the entries and the registry.
fn generate(planner: &Planner, source: &str) -> (String, Vec<String>) {
    let names = public_names(planner);
    let (mut page, mut problems) = (String::new(), Vec::new());
    let mut described = BTreeSet::new();
    let mut in_table = false;
    for line in source.lines().filter(|line| !line.starts_with('%')) {
        let Some(entry) = line.strip_prefix("@ ") else {
            page.extend([line, "\n"]);
            in_table = false;
            continue;
        };
        let Some((signature, description)) = entry.split_once(" :: ") else {
            problems.push(format!("{SOURCE}: expected `@ SIGNATURE :: description`, found {line}"));
            continue;
        };
        let name = signature.split('(').next().unwrap_or(signature);
        let primary = primary_name(planner, name);
        if !names.contains_key(&primary) && !is_known(planner, name) {
            problems.push(format!("{SOURCE}: there is no function {name}; remove its entry"));
        }
        if !std::mem::replace(&mut in_table, true) {
            page.push_str(TABLE_HEADER);
        }
        let aliases = names.get(&primary).into_iter().flatten().filter(|alias| *alias != name);
        page.push_str(&table_row(signature, description, aliases));
        described.insert(primary);
    }
    for name in names.keys().filter(|name| !described.contains(*name)) {
        problems.push(format!("{SOURCE}: add the entry `@ {name}(arguments) :: description`"));
    }
    (page, problems)
}

fn table_row<'a>(
    signature: &str,
    description: &str,
    aliases: impl Iterator<Item = &'a String>,
) -> String {
    let aliases: Vec<_> = aliases.map(|alias| format!("`{alias}`")).collect();
    let also =
        if aliases.is_empty() { String::new() } else { format!(" Also {}.", aliases.join(", ")) };
    format!("| `{signature}` | {}{also} |\n", description.replace('|', "\\|"))
}

/// Groups the output of SHOW FUNCTIONS. It lists the registry without its internal functions, and
/// the calls that the planner rewrites.
fn public_names(planner: &Planner) -> Names {
    let steps = planner.plan(&mut Session::default(), &script("SHOW FUNCTIONS".to_owned()));
    let Ok([Step::Rows(rows)]) = steps.as_deref() else { panic!("SHOW FUNCTIONS gave {steps:?}") };
    let mut names = Names::new();
    for name in rows.column(0).as_string_view().iter().flatten() {
        names.entry(primary_name(planner, name)).or_default().push(name.to_owned());
    }
    names
}

/// Resolves an alias. Any other name is its own primary name.
fn primary_name(planner: &Planner, name: &str) -> String {
    let registry = planner.functions();
    let scalar = registry.scalar(name).map(|function| function.name().to_uppercase());
    scalar
        .or_else(|| registry.aggregate(name).map(|function| function.name().to_uppercase()))
        .or_else(|| registry.window(name).map(|function| function.name().to_uppercase()))
        .unwrap_or_else(|| name.to_owned())
}

/// Tells whether the planner knows a name that no registry lists, such as `TUMBLE_START`.
fn is_known(planner: &Planner, name: &str) -> bool {
    let called = planner.plan(&mut Session::default(), &script(format!("SELECT {name}(1)")));
    let is_unknown = |error: &SqlError| error.code == SqlErrorCode::UnknownFunction;
    is_reserved(planner, name) || !called.is_err_and(|errors| errors.0.iter().any(is_unknown))
}

/// Tells whether CREATE FUNCTION refuses a name, as it does for the built-in functions of 0.1.0.
fn is_reserved(planner: &Planner, name: &str) -> bool {
    let create = script(format!("CREATE FUNCTION `{name}`() RETURNS INT RETURN 1"));
    let planned = planner.plan(&mut Session::default(), &create);
    planned.is_err_and(|errors| errors.0.iter().any(|error| error.code == SqlErrorCode::Exists))
}

fn script(text: String) -> Script {
    Script { text, ..Script::default() }
}
