//! Stateful operators in terms of the SQL that they come from, for messages about a changed query.

use arrow::datatypes::{Schema, SchemaRef};

use crate::graph::explain::{list, names};
use crate::graph::{AggregateCall, OperatorSpec};
use crate::wording::with_sql_types;

/// The SQL clauses that a stateful operator comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clauses {
    /// A name for the operator, such as `GROUP BY customer`.
    pub title: String,
    /// The name and the text of each clause that its state depends on.
    pub parts: Vec<(&'static str, String)>,
}

impl OperatorSpec {
    /// Describes a stateful operator. The wording may change: ids do not depend on it.
    #[must_use]
    pub fn clauses(&self, inputs: &[SchemaRef]) -> Clauses {
        let (title, part) = match self {
            Self::GroupAggregate(spec) => return grouped(&spec.keys, &spec.aggregates, &inputs[0]),
            Self::WindowAggregate(spec) => {
                let mut clauses = grouped(&spec.keys, &spec.aggregates, &inputs[0]);
                clauses.parts.push(("window", spec.window.explain_over(&inputs[0])));
                return clauses;
            }
            Self::WindowJoin(_)
            | Self::IntervalJoin(_)
            | Self::ChangelogJoin(_)
            | Self::TemporalJoin(_)
            | Self::LookupJoin(_) => ("the JOIN", "type or ON condition"),
            Self::SessionAssign(_) | Self::ChangelogSession(_) => {
                ("the SESSION window", "gap or PARTITION BY")
            }
            Self::OverAggregate(_) | Self::RunningAggregate(_) => ("the OVER window", "definition"),
            Self::TopN(_) => ("the Top-N", "PARTITION BY, ORDER BY or limit"),
            Self::ChangelogNormalize(_) => ("the rows of a changelog", "key"),
            other if other.compares_with_clock() => {
                ("the comparison with the current time", "predicate")
            }
            Self::CollectErrors(_) => ("the errors", "limit"),
            Self::Recursion(_) => ("the recursive query", "recursive part"),
            Self::Limit(_) => ("the LIMIT", "row count"),
            Self::MatchRecognize(_) => ("the MATCH_RECOGNIZE", "definition"),
            Self::ChangelogComplete(_) => ("the rows of a database table", "columns"),
            Self::Sort(_) | Self::TemporalSort(_) => ("the ORDER BY", "sort order or LIMIT"),
            other if other.updates_windows() => ("the window", "definition or EMIT clause"),
            _ => ("the updated rows", "key or non-deterministic functions"),
        };
        let parts = vec![(part, with_sql_types(&self.explain(inputs)))];
        Clauses { title: title.to_owned(), parts }
    }
}

fn grouped(keys: &[usize], calls: &[AggregateCall], rows: &Schema) -> Clauses {
    let keys = with_sql_types(&list(names(keys, rows)));
    let title = if keys.is_empty() { "the aggregation".into() } else { format!("GROUP BY {keys}") };
    let aggregates = list(calls.iter().map(AggregateCall::explain));
    Clauses { title, parts: vec![("keys", keys), ("aggregates", aggregates)] }
}
