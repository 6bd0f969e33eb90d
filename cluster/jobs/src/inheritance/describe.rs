//! Describes an inheritance for EXPLAIN.

use rainstorm_core::graph::NodeKind;

use super::{Fate, Inheritance, errors};

impl Inheritance<'_> {
    /// Says what is kept and what is computed again, in the order in which rows flow.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let line = |(index, fate): (&usize, &Fate)| {
            let is_derived = self.derivations.keys().any(|(node, _)| node == index);
            let from = if is_derived { "the view's rows" } else { "its input" };
            Some(match (&self.new[*index].kind, fate) {
                (NodeKind::Source(it), Fate::Kept(..)) => {
                    format!("kept: the position in table '{}'", it.table)
                }
                (NodeKind::Source(it), Fate::New(cause)) if self.was_read(it) => {
                    format!("read again: table '{}', because {cause}", it.table)
                }
                (NodeKind::Source(it), Fate::New(_)) => {
                    format!("read: table '{}', which is new", it.table)
                }
                (_, Fate::New(_)) if errors::is_collector(&self.new[*index]) => return None,
                (NodeKind::Operator(it), fate) => {
                    let title = it.spec.clauses(&it.inputs).title;
                    match fate {
                        Fate::Kept(..) => format!("kept: the state of {title}"),
                        Fate::New(_) => format!("computed from {from}: {title}"),
                    }
                }
                (NodeKind::Sink(_), _) if is_derived => "kept: the view's rows".to_owned(),
                (NodeKind::Sink(_), _) => return None,
            })
        };
        self.fates.iter().filter_map(line).collect()
    }
}
