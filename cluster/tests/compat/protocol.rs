//! The messages, enums and services of the `.proto` files.

use std::fs;
use std::path::Path;

use regex::Regex;

use crate::pins::{Facts, assert_kept};

/// Returns each declaration with the package and the blocks that enclose it.
fn declarations(source: &str) -> Vec<String> {
    let source = Regex::new("//.*").unwrap().replace_all(source, "");
    let (mut scope, mut found) = (Vec::new(), Vec::new());
    for piece in source.split_inclusive(['{', '}', ';']) {
        let words: Vec<&str> = piece.trim_end_matches(['{', '}', ';']).split_whitespace().collect();
        let text = words.join(" ");
        match words.first() {
            None if piece.ends_with('}') => drop(scope.pop()),
            None | Some(&("syntax" | "import" | "option" | "reserved")) => {}
            Some(&"package") => scope.push(words[1].to_owned()),
            Some(_) => {
                found.push(format!("{}: {text}", scope.join(" / ")));
                if piece.ends_with('{') {
                    scope.push(text);
                }
            }
        }
    }
    found
}

#[test]
fn declarations_name_their_scope() {
    let source = "package p.v1;\nmessage A { // b = 9;\n message B {}\n oneof c { B b = 1; }
        reserved 2;\n map<string, string> d = 3;\n}\nenum E { X = 0; }";
    let expected = [
        "p.v1: message A",
        "p.v1 / message A: message B",
        "p.v1 / message A: oneof c",
        "p.v1 / message A / oneof c: B b = 1",
        "p.v1 / message A: map<string, string> d = 3",
        "p.v1: enum E",
        "p.v1 / enum E: X = 0",
    ];
    assert_eq!(declarations(source), expected);
}

#[test]
fn protocol_declarations_are_kept() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto/proto");
    let mut facts = Facts::new();
    for file in fs::read_dir(folder).unwrap() {
        facts.extend(declarations(&fs::read_to_string(file.unwrap().path()).unwrap()));
    }
    assert_kept("protocol", &facts);
}
