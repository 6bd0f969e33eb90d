//! Encodes physical expressions as DataFusion's protobuf messages.

use std::sync::Arc;

use arrow::datatypes::Schema;
use bytes::Bytes;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::TaskContext;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, CaseExpr, Column};
use datafusion_proto::physical_plan::DefaultPhysicalExtensionCodec;
use datafusion_proto::physical_plan::from_proto::parse_physical_expr;
use datafusion_proto::physical_plan::to_proto::serialize_physical_expr;
use datafusion_proto::protobuf::PhysicalExprNode;
use prost::Message;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::{Error, Result};
use rainstorm_functions::with_own_sequences;

/// Decodes an expression over a schema.
///
/// # Errors
/// If it is malformed, or calls an unknown function.
pub fn decode(
    bytes: &[u8],
    schema: &Schema,
    functions: &TaskContext,
) -> Result<Arc<dyn PhysicalExpr>> {
    Decoder { functions, schema }.expression(bytes)
}

/// Encodes an expression.
///
/// # Errors
/// If it is nested too deeply, or has no encoding.
pub fn encode(expression: &Arc<dyn PhysicalExpr>) -> Result<Bytes> {
    if messages(expression) > MESSAGES_MAX {
        let operations = MESSAGES_MAX / 2;
        let message = format!("an expression of more than {operations} nested operations");
        return Err(Error::Invalid(format!("{message} is not supported")));
    }
    serialize_physical_expr(expression, &DefaultPhysicalExtensionCodec {})
        .map(|node| node.encode_to_vec().into())
        .map_err(|error| Error::compute(format!("encode expression {expression}"), error))
}

/// The deepest nesting that is encoded. Decoders refuse more than 100 nested messages, and a
/// literal takes up to four.
const MESSAGES_MAX: usize = 96;

/// Returns the nesting depth in messages: two per operation, and three per CASE, whose branches are
/// pairs. A chain of one operator is encoded flat.
fn messages(expression: &Arc<dyn PhysicalExpr>) -> usize {
    let operator = |expression: &Arc<dyn PhysicalExpr>| {
        expression.downcast_ref::<BinaryExpr>().map(|it| *it.op())
    };
    let (mut open, mut deepest) = (vec![(expression, 1)], 0);
    while let Some((expression, depth)) = open.pop() {
        deepest = deepest.max(depth);
        let own = operator(expression);
        let below = depth + if expression.is::<CaseExpr>() { 3 } else { 2 };
        open.extend(expression.children().into_iter().map(|child| {
            let is_of_chain = own.is_some() && operator(child) == own;
            (child, if is_of_chain { depth } else { below })
        }));
    }
    deepest
}

pub(super) fn encode_all(expressions: &[Arc<dyn PhysicalExpr>]) -> Result<Vec<Bytes>> {
    expressions.iter().map(encode).collect()
}

/// Decodes expressions over one schema.
#[derive(Clone, Copy)]
pub(super) struct Decoder<'a> {
    pub(super) functions: &'a TaskContext,
    pub(super) schema: &'a Schema,
}

impl Decoder<'_> {
    pub(super) fn expression(&self, bytes: &[u8]) -> Result<Arc<dyn PhysicalExpr>> {
        let node = PhysicalExprNode::decode(bytes)
            .map_err(|error| Error::Invalid(format!("malformed expression: {error}")))?;
        let codec = DefaultPhysicalExtensionCodec {};
        let expression = parse_physical_expr(&node, self.functions, self.schema, &codec)
            .and_then(with_own_sequences)
            .map_err(|error| Error::compute("decode an expression", error))?;
        self.check_columns(&expression)?;
        Ok(expression)
    }

    pub(super) fn all(&self, expressions: &[Bytes]) -> Result<Vec<Arc<dyn PhysicalExpr>>> {
        expressions.iter().map(|bytes| self.expression(bytes)).collect()
    }

    /// Checks column indices now. DataFusion would check them only on evaluation, when the job is
    /// running.
    fn check_columns(&self, expression: &Arc<dyn PhysicalExpr>) -> Result<()> {
        let columns = self.schema.fields().len();
        let mut outside = None;
        expression
            .apply(|node| match node.downcast_ref::<Column>() {
                Some(column) if column.index() >= columns => {
                    outside = Some(column.to_string());
                    Ok(TreeNodeRecursion::Stop)
                }
                _ => Ok(TreeNodeRecursion::Continue),
            })
            .map_err(|error| Error::compute("check an expression's columns", error))?;
        match outside {
            None => Ok(()),
            Some(column) => Err(Error::Invalid(format!("column {column} of {columns} columns"))),
        }
    }
}
