//! Validates a document and finds the values at several places in it, all in one pass.

use std::ops::Range;

use super::scan::{skip_key, skip_list, skip_space, skip_value};
use super::string::has_content;

/// A step from an object or array to one of its values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Child {
    Key(String),
    Index(usize),
}

/// The places to find, as a trie.
#[derive(Debug)]
pub struct Finder {
    root: Node,
    count: usize,
}

#[derive(Debug, Default)]
struct Node {
    keys: Vec<(String, Node)>,
    indexes: Vec<(usize, Node)>,
    /// The numbers of the places that end here.
    ending: Vec<usize>,
    /// The numbers of the places that lead further.
    below: Vec<usize>,
}

impl Finder {
    /// Creates a finder for places, each given as the steps from the root.
    pub fn new<'a>(places: impl IntoIterator<Item = &'a [Child]>) -> Self {
        let mut finder = Self { root: Node::default(), count: 0 };
        for steps in places {
            let mut node = &mut finder.root;
            for step in steps {
                node.below.push(finder.count);
                node = match step {
                    Child::Key(key) => child(&mut node.keys, key),
                    Child::Index(index) => child(&mut node.indexes, index),
                };
            }
            node.ending.push(finder.count);
            finder.count += 1;
        }
        finder
    }

    /// Stores the position of each place's value in `found`, which has an item for each place. The
    /// range is empty if there is no value. Of equal keys, the last counts. Returns whether the
    /// document is valid.
    pub fn find(&self, document: &str, found: &mut [Range<usize>]) -> bool {
        let bytes = document.as_bytes();
        found.fill(0..0);
        let end = self.root.visit(document, skip_space(bytes, 0), 0, found);
        end.is_some_and(|end| skip_space(bytes, end) == bytes.len())
    }
}

fn child<'a, T: Clone + PartialEq>(children: &'a mut Vec<(T, Node)>, step: &T) -> &'a mut Node {
    let index = children.iter().position(|(known, _)| known == step).unwrap_or_else(|| {
        children.push((step.clone(), Node::default()));
        children.len() - 1
    });
    &mut children[index].1
}

impl Node {
    /// Skips the value at `start`, and records the places in it.
    fn visit(
        &self,
        document: &str,
        start: usize,
        depth: usize,
        found: &mut [Range<usize>],
    ) -> Option<usize> {
        let bytes = document.as_bytes();
        // An earlier member may have had the same key.
        for place in &self.below {
            found[*place] = 0..0;
        }
        let end = match bytes.get(start)? {
            b'{' if !self.keys.is_empty() => skip_list(bytes, start, b'}', depth, |at| {
                let key = skip_key(bytes, at)?;
                let child = if key.has_escapes {
                    self.keys.iter().find(|(name, _)| has_content(&document[at..key.end], name))
                } else {
                    let text = &bytes[at + 1..key.end - 1];
                    self.keys.iter().find(|(name, _)| is_same(name.as_bytes(), text))
                };
                match child {
                    Some((_, child)) => child.visit(document, key.value, depth + 1, found),
                    None => skip_value(bytes, key.value, depth + 1),
                }
            }),
            b'[' if !self.indexes.is_empty() => {
                let mut indexes = 0..;
                skip_list(bytes, start, b']', depth, |at| {
                    let index = indexes.next()?;
                    match self.indexes.iter().find(|(wanted, _)| *wanted == index) {
                        Some((_, child)) => child.visit(document, at, depth + 1, found),
                        None => skip_value(bytes, at, depth + 1),
                    }
                })
            }
            _ => skip_value(bytes, start, depth),
        }?;
        for place in &self.ending {
            found[*place] = start..end;
        }
        Some(end)
    }
}

/// Compares keys. Most differ in their length or first byte, which saves a call of `memcmp`.
#[inline]
fn is_same(left: &[u8], right: &[u8]) -> bool {
    left.len() == right.len() && left.first() == right.first() && left == right
}
