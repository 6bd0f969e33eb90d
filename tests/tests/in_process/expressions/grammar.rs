//! Reads `tests/expressions/grammar.txt`, and expands it as the README beside it describes.

use std::collections::BTreeMap;

use rainstorm_core::semantics::Dialect;

use super::expression::{Expression, Node, Value};
use crate::plans::random::Random;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/expressions/grammar.txt");

/// The values and the templates of each kind of expression, in one dialect.
#[derive(Debug, Default)]
pub(super) struct Grammar {
    values: BTreeMap<String, Vec<Value>>,
    templates: BTreeMap<String, Vec<String>>,
}

impl Grammar {
    pub(super) fn read(dialect: Dialect) -> Self {
        let text = std::fs::read_to_string(PATH).expect("the grammar");
        let mut grammar = Self::default();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line.strip_prefix("postgres ") {
                Some(line) if dialect == Dialect::Postgres => grammar.add(line),
                Some(_) => {}
                None => grammar.add(line),
            }
        }
        grammar
    }

    fn add(&mut self, line: &str) {
        let (head, choices) = line.split_once(" = ").expect("a line with ` = `");
        let choices = choices.split(" ; ").map(str::to_owned);
        if let Some((kind, sql_type)) = head.split_once(": ") {
            let value = |literal| Value { literal, sql_type: sql_type.to_owned() };
            self.values.entry(kind.to_owned()).or_default().extend(choices.map(value));
        } else {
            self.templates.entry(head.to_owned()).or_default().extend(choices);
        }
    }

    /// Returns the values of a kind.
    pub(super) fn values(&self, kind: &str) -> &[Value] {
        self.values.get(kind).map_or(&[], Vec::as_slice)
    }

    /// Returns the expression of a seed.
    pub(super) fn expression(&self, seed: u64) -> Expression {
        let mut random = Random::new(seed);
        let depth = 1 + random.below(3);
        self.expand("any", depth, &mut random)
    }

    fn expand(&self, kind: &str, depth: usize, random: &mut Random) -> Expression {
        let values = self.values(kind);
        let templates = self.templates.get(kind).map_or(&[][..], Vec::as_slice);
        let node = if values.is_empty() {
            let (pieces, kinds) = split(random.pick(templates).as_str());
            let operands = kinds.iter().map(|kind| self.expand(kind, depth, random)).collect();
            Node::Template { pieces, operands }
        } else if depth == 0 || templates.is_empty() {
            Node::Value(random.pick(values).clone())
        } else {
            let (pieces, kinds) = split(&format!("({})", random.pick(templates)));
            let operands = kinds.iter().map(|kind| self.expand(kind, random.below(depth), random));
            Node::Template { pieces, operands: operands.collect() }
        };
        Expression { kind: kind.to_owned(), node }
    }
}

/// Splits a template into its pieces of text and the kinds between them.
fn split(template: &str) -> (Vec<String>, Vec<String>) {
    let (mut pieces, mut kinds) = (Vec::new(), Vec::new());
    let mut parts = template.split('$');
    let mut piece = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|letter: char| letter.is_ascii_lowercase());
        if rest.len() == part.len() {
            piece.push('$');
        } else {
            pieces.push(std::mem::take(&mut piece));
            kinds.push(part[..part.len() - rest.len()].to_owned());
        }
        piece.push_str(rest);
    }
    pieces.push(piece);
    (pieces, kinds)
}
