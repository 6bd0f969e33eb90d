//! The description of its query that a checkpoint records, so that a restore can decide whether a
//! changed query may use the state.

mod changes;
mod matching;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use datafusion::physical_expr::expressions::Column;
use rainstorm_core::OperatorId;
use rainstorm_core::graph::{
    ChangelogMode, ExtensionSpec, JobGraph, Lineage, Node, NodeKind, OperatorNode, OperatorSpec,
    SinkRequest, SinkTarget, Term, canonical_type, hash_of, lineages, structural_ids,
};
use rainstorm_core::wording::expression_sql;
use rainstorm_runtime::migration::release_0_1_0;
use serde::{Deserialize, Serialize};

pub(crate) use self::changes::{Start, incompatible_changes, reinterpreted, shared_table};
pub(crate) use self::matching::stored_ids;
use crate::checkpoint::manifest::OperatorKey;

/// Longer SQL is truncated, since it is only shown in messages.
const TEXT_CHARS_MAX: usize = 200;
/// How [`lineages`] defines the column that encodes the kind of a change. Stored digests depend on
/// it, so it never changes.
const ROW_KIND_DEFINITION: &str = "row kind";

/// The sources, stateful operators and sinks of a query, each after its inputs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Outline(pub(crate) Vec<Part>);

/// One source, stateful operator or sink.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    /// The id that the job runs under. A restored job keeps the ids of its checkpoint.
    pub(crate) id: OperatorKey,
    /// The id that follows from the query's structure.
    pub(crate) structure: OperatorKey,
    /// An id derived from column names. It is stable if a column is computed differently under the
    /// same name.
    pub(crate) by_names: OperatorKey,
    pub(crate) role: Role,
    /// Its name in messages.
    pub(crate) title: String,
    /// The name and the SQL of each clause that the ids depend on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clauses: Vec<(String, String)>,
    /// The input columns that its state holds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) stored: Vec<StoredColumn>,
    /// Its inputs that retract rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) updates: Vec<Updates>,
    /// Whether it writes a dead-letter table or the errors of a view. It is known only for the present query.
    #[serde(skip)]
    pub(crate) is_side_output: bool,
}

/// The kind of a [`Part`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    Source,
    /// The operator's name.
    Operator(String),
    /// The path or the data identity of the table, if the rows are stored.
    Sink(Option<String>),
}

/// An input column whose values an operator keeps in its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredColumn {
    name: String,
    data_type: String,
    lineage: OperatorKey,
    /// Whether it is an expression and not a plain column.
    #[serde(default)]
    computed: bool,
}

/// How the rows of a retracting input are filtered and projected on their way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Updates {
    /// The title of the part that they come from.
    origin: String,
    conditions: Computed,
    columns: Computed,
}

/// A list of expressions, as a digest for comparison and as SQL for messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Computed {
    digest: OperatorKey,
    sql: String,
}

impl Outline {
    /// Describes a graph.
    pub(crate) fn of(graph: &JobGraph) -> Self {
        let nodes = graph.dataflow();
        let ids =
            structural_ids(&nodes).into_iter().zip(release_0_1_0::ids(&nodes, &BTreeSet::new()));
        let side_stages = graph.stages.iter().filter(|stage| graph.is_dead_letter_stage(stage.id));
        let side_ids: Vec<_> = side_stages
            .flat_map(|stage| {
                stage.chain.iter().map(|node| node.id).chain(stage.sink.iter().map(|sink| sink.id))
            })
            .collect();
        let described = nodes.iter().zip(ids).zip(lineages(&nodes));
        let parts = described.filter(|((node, _), _)| node.is_checkpointed());
        let part = |((node, (structure, by_names)), ports): ((&Node<'_>, _), Vec<Vec<Lineage>>)| {
            let retracting = ports.iter().flatten().filter(|input| input.retracts);
            Part {
                structure: OperatorKey(structure),
                by_names: OperatorKey(if has_data_identity(node) { structure } else { by_names }),
                updates: retracting.map(|input| Updates::of(input, &nodes)).collect(),
                stored: match &node.kind {
                    NodeKind::Operator(operator) => stored_columns(operator, &ports),
                    NodeKind::Source(_) | NodeKind::Sink(_) => Vec::new(),
                },
                is_side_output: side_ids.contains(&node.id()),
                ..Part::described(node)
            }
        };
        Self(parts.map(part).collect())
    }
}

impl Part {
    /// Creates a part with only an id, a role and a title.
    pub(crate) fn bare(id: OperatorKey, role: Role, title: String) -> Self {
        let (clauses, stored, updates) = (Vec::new(), Vec::new(), Vec::new());
        Self {
            id,
            structure: id,
            by_names: id,
            role,
            title,
            clauses,
            stored,
            updates,
            is_side_output: false,
        }
    }

    fn described(node: &Node<'_>) -> Self {
        let (role, title, clauses) = match &node.kind {
            NodeKind::Source(source) => {
                let filters: Vec<_> = source.filters.iter().map(expression_sql).collect();
                let mut clauses = vec![
                    ("name", source.table.clone()),
                    ("WHERE condition", filters.join(" AND ")),
                ];
                clauses.extend(source.request().data_identity.map(|it| ("data", it)));
                (Role::Source, table_title(&source.table), clauses)
            }
            NodeKind::Operator(operator) => {
                let clauses = operator.spec.clauses(&operator.inputs);
                let name = operator.spec.facts().name.to_owned();
                (Role::Operator(name), clauses.title, clauses.parts)
            }
            NodeKind::Sink(sink) => {
                let path = match &sink.target {
                    SinkTarget::Connector { options, .. } => SinkRequest::of(options)
                        .data_identity
                        .or_else(|| options.get("path").cloned()),
                    SinkTarget::Client => None,
                };
                let path = path.map(|path| path.trim_end_matches('/').to_owned());
                (Role::Sink(path), table_title(&sink.table), Vec::new())
            }
        };
        let clauses = clauses.into_iter().map(|(name, sql)| (name.to_owned(), shortened(sql)));
        let bare = Self::bare(OperatorKey(node.id()), role, shortened(title));
        Self { clauses: clauses.collect(), ..bare }
    }

    pub(crate) fn is_sink(&self) -> bool {
        matches!(self.role, Role::Sink(_))
    }
}

/// Returns whether a node is a source whose name alone does not say which data it reads.
fn has_data_identity(node: &Node<'_>) -> bool {
    matches!(node.kind, NodeKind::Source(source) if source.request().data_identity.is_some())
}

pub(crate) fn table_title(table: &str) -> String {
    format!("table '{table}'")
}

impl Updates {
    fn of(input: &Lineage, nodes: &[Node<'_>]) -> Self {
        let mut conditions: Vec<_> = input.conditions.iter().map(|it| it.digest).collect();
        conditions.sort_unstable();
        conditions.dedup();
        let columns = input.columns.iter().map(|column| column.digest).collect();
        // The sink adds the change column of a changelog table. It is not in the user's SELECT
        // list.
        let row_kind = hash_of(ROW_KIND_DEFINITION, []);
        let selected: Vec<_> =
            input.columns.iter().filter(|column| column.digest != row_kind).cloned().collect();
        Self {
            origin: Part::described(&nodes[input.root]).title,
            conditions: Computed::new(conditions, &input.conditions, " AND "),
            columns: Computed::new(columns, &selected, ", "),
        }
    }
}

impl Computed {
    fn new(digests: Vec<u64>, terms: &[Term], separator: &str) -> Self {
        let sql: Vec<_> = terms.iter().map(|term| expression_sql(&term.expr)).collect();
        let digest = OperatorKey(OperatorId(hash_of("", digests)));
        Self { digest, sql: shortened(sql.join(separator)) }
    }
}

/// Lists the input columns whose values an operator keeps as they are.
fn stored_columns(operator: &OperatorNode, ports: &[Vec<Lineage>]) -> Vec<StoredColumn> {
    let all = |port: usize| (0..operator.inputs[port].fields().len()).map(move |it| (port, it));
    let keys = |keys: &[usize]| keys.iter().map(|key| (0, *key)).collect();
    let columns: Vec<(usize, usize)> = match &operator.spec {
        OperatorSpec::GroupAggregate(spec) => keys(&spec.keys),
        OperatorSpec::WindowAggregate(spec) => keys(&spec.keys),
        other if let Some(ExtensionSpec::UpdatingWindowAggregate(spec)) = other.extension() => {
            keys(&spec.aggregate.keys)
        }
        OperatorSpec::RunningAggregate(spec) if spec.order_by.is_empty() => keys(&spec.keys),
        OperatorSpec::Materialize(spec) if spec.input == ChangelogMode::AppendOnly => Vec::new(),
        OperatorSpec::Limit(_) => Vec::new(),
        OperatorSpec::LookupJoin(_) => all(1).collect(),
        _ => (0..operator.inputs.len()).flat_map(all).collect(),
    };
    let column = |(port, index): (usize, usize)| {
        let field = operator.inputs[port].field(index);
        let lineage = ports.get(port).and_then(|inputs| inputs.first()?.columns.get(index));
        StoredColumn {
            name: shortened(field.name().clone()),
            data_type: canonical_type(field.data_type()),
            lineage: OperatorKey(OperatorId(lineage.map_or(0, |column| column.digest))),
            computed: lineage.is_some_and(|column| !column.expr.is::<Column>()),
        }
    };
    columns.into_iter().map(column).collect()
}

fn shortened(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(TEXT_CHARS_MAX) {
        text.replace_range(end.., "…");
    }
    text
}
