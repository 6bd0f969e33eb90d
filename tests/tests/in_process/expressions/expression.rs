//! A generated expression, its SQL, and its smaller variants.

use super::grammar::Grammar;

/// An expansion of one kind of the grammar.
#[derive(Debug, Clone)]
pub(super) struct Expression {
    pub(super) kind: String,
    pub(super) node: Node,
}

#[derive(Debug, Clone)]
pub(super) enum Node {
    Value(Value),
    /// An operand stands between each two pieces of text.
    Template {
        pieces: Vec<String>,
        operands: Vec<Expression>,
    },
}

#[derive(Debug, Clone)]
pub(super) struct Value {
    pub(super) literal: String,
    pub(super) sql_type: String,
}

impl Value {
    pub(super) fn sql(&self) -> String {
        format!("CAST({} AS {})", self.literal, self.sql_type)
    }
}

impl Expression {
    /// Returns the SQL. `write` gets the kind and the value of each leaf, from left to right.
    pub(super) fn sql(&self, write: &mut dyn FnMut(&str, &Value) -> String) -> String {
        match &self.node {
            Node::Value(value) => write(&self.kind, value),
            Node::Template { pieces, operands } => {
                let mut sql = pieces[0].clone();
                for (operand, piece) in operands.iter().zip(&pieces[1..]) {
                    sql += &operand.sql(write);
                    sql += piece;
                }
                sql
            }
        }
    }

    /// Returns the expression and all its parts, except for those that are only syntax.
    fn parts(&self, grammar: &Grammar) -> Vec<&Self> {
        let own = (!grammar.values(&self.kind).is_empty()).then_some(self);
        let inner = self.operands().iter().flat_map(|operand| operand.parts(grammar));
        own.into_iter().chain(inner).collect()
    }

    fn operands(&self) -> &[Self] {
        match &self.node {
            Node::Value(_) => &[],
            Node::Template { operands, .. } => operands,
        }
    }

    /// Returns the number of nodes.
    fn size(&self) -> usize {
        1 + self.operands().iter().map(Self::size).sum::<usize>()
    }

    /// Returns smaller expressions: the parts, and copies in which a part has become a value.
    pub(super) fn smaller(&self, grammar: &Grammar) -> Vec<Self> {
        let mut smaller: Vec<_> = self.parts(grammar).into_iter().cloned().collect();
        smaller.extend(self.with_one_value(grammar));
        smaller.retain(|other| other.size() < self.size());
        smaller.sort_by_key(Self::size);
        smaller
    }

    fn with_one_value(&self, grammar: &Grammar) -> Vec<Self> {
        let Node::Template { pieces, operands } = &self.node else { return Vec::new() };
        let mut nodes: Vec<_> =
            grammar.values(&self.kind).iter().step_by(3).cloned().map(Node::Value).collect();
        for (place, operand) in operands.iter().enumerate() {
            for replacement in operand.with_one_value(grammar) {
                let mut operands = operands.clone();
                operands[place] = replacement;
                nodes.push(Node::Template { pieces: pieces.clone(), operands });
            }
        }
        nodes.into_iter().map(|node| Self { kind: self.kind.clone(), node }).collect()
    }
}
