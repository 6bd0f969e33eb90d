//! Compares the program's interface with the interfaces of earlier releases.
//!
//! An interface is a set of facts, one per line. A release may add facts and must keep all others.

use std::collections::BTreeSet;
use std::fs;

use crate::recorded;

pub(crate) type Facts = BTreeSet<String>;

/// Names the entry in which facts are recorded before they are compared.
const RECORD: &str = "COMPAT_RECORD";

/// Returns the contents of a file in the `interface` folder of each entry that has it.
pub(crate) fn pinned(file: &str) -> Vec<String> {
    let entries = fs::read_dir(recorded("")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path().join("interface").join(file));
    let texts: Vec<_> =
        paths.filter(|path| path.exists()).map(|path| fs::read_to_string(path).unwrap()).collect();
    assert!(!texts.is_empty(), "no entry has interface/{file}");
    texts
}

/// Checks that `facts` includes every fact that a release recorded about a topic.
pub(crate) fn compare(topic: &str, facts: &Facts) -> Result<(), String> {
    let file = format!("{topic}.txt");
    if let Ok(entry) = std::env::var(RECORD) {
        record(&entry, &file, facts);
    }
    let texts = pinned(&file);
    let lost: Vec<&str> =
        texts.iter().flat_map(|text| text.lines()).filter(|fact| !facts.contains(*fact)).collect();
    if lost.is_empty() {
        return Ok(());
    }
    Err(format!("these facts of interface/{file} no longer hold:\n{}", lost.join("\n")))
}

/// Panics unless [`compare`] succeeds.
pub(crate) fn assert_kept(topic: &str, facts: &Facts) {
    compare(topic, facts).unwrap_or_else(|lost| panic!("{lost}"));
}

/// Writes a file of facts. An existing file is never changed.
fn record(entry: &str, file: &str, facts: &Facts) {
    let folder = recorded(entry).join("interface");
    fs::create_dir_all(&folder).unwrap();
    if !folder.join(file).exists() {
        let lines: Vec<&str> = facts.iter().map(String::as_str).collect();
        fs::write(folder.join(file), lines.join("\n") + "\n").unwrap();
    }
}
