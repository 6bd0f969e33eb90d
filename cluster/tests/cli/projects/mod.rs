//! `rainstorm test`, `plan` and `apply`.

mod changes;
mod random_edits;
mod suites;

use std::collections::BTreeMap;
use std::fs;

use rainstorm_testing::{Cluster, Ran};

/// Replaces the files of the project in the directory `name`.
fn write_project(cluster: &Cluster, name: &str, files: &[(&str, &str)]) {
    let directory = cluster.path(name);
    drop(fs::remove_dir_all(&directory));
    fs::create_dir_all(&directory).unwrap();
    for (file, text) in files {
        fs::write(directory.join(file), text).unwrap();
    }
}

/// Returns the action for each object in the JSON of a plan, by its name.
fn actions(ran: &Ran) -> BTreeMap<String, String> {
    let plan: serde_json::Value = serde_json::from_str(&ran.stdout).expect(&ran.stderr);
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    let objects = plan["objects"].as_array().unwrap().iter();
    objects.map(|object| (text(&object["name"]), text(&object["action"]))).collect()
}
