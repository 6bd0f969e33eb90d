//! Encodes batch queries as DataFusion's protobuf messages.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{TableReference, internal_err, plan_err};
use datafusion::error::{DataFusionError, Result as DataFusionResult};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{Extension, LogicalPlan, ScalarUDF};
use datafusion_proto::bytes::logical_plan_to_bytes_with_extension_codec;
use datafusion_proto::logical_plan::{AsLogicalPlan as _, LogicalExtensionCodec};
use datafusion_proto::protobuf::LogicalPlanNode;
use prost::Message;
use rainstorm_base::threads::PLAN_STACK_BYTES as STACK_BYTES;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_core::{Error, Result};
use rainstorm_functions::{call_number, numbered};
use rainstorm_proto::graph as proto;
use rainstorm_runtime::batch_query::QueryTable;

use super::graph::{decode_source, encode_source};

/// Encodes a query.
///
/// # Errors
/// If one of its nodes or tables has no encoding.
pub fn encode(query: &BatchQuery) -> Result<proto::Query> {
    on_deep_stack(|| {
        let plan = with_decodable_names(&query.plan)
            .and_then(|plan| logical_plan_to_bytes_with_extension_codec(&plan, &Codec::default()))
            .map_err(|error| Error::compute("encode a query", error))?;
        let parallelism = query.parallelism as u32;
        Ok(proto::Query { plan, shape: shape_of(&query.plan)?, parallelism })
    })
}

/// Splits the names of tables at their periods, as the decoder does with the qualifiers of columns.
fn with_decodable_names(plan: &LogicalPlan) -> DataFusionResult<LogicalPlan> {
    let renamed = plan.clone().replace_up_with_subqueries(|mut node| {
        let name = match &mut node {
            LogicalPlan::TableScan(scan) => &mut scan.table_name,
            LogicalPlan::SubqueryAlias(aliased) => &mut aliased.alias,
            _ => return Ok(Transformed::no(node)),
        };
        *name = TableReference::parse_str_normalized(&name.to_string(), true);
        Ok(Transformed::yes(node))
    });
    Ok(renamed?.data)
}

/// Decodes a query, with functions looked up by name.
///
/// # Errors
/// `Invalid` if the plan did not survive encoding unchanged, or is nested too deeply.
pub fn decode(query: &proto::Query, functions: &TaskContext) -> Result<BatchQuery> {
    on_deep_stack(|| {
        let codec = Codec { functions: functions.scalar_functions().clone() };
        // The bytes come from `encode`, so only prost's limit of 100 nested messages refuses them.
        let node = LogicalPlanNode::decode(&*query.plan).map_err(|_| too_deep())?;
        let plan = node.try_into_logical_plan(functions, &codec);
        let failed = |error| Error::compute("decode a query", error);
        let mut plan = plan.map_err(failed)?;
        if shape_of(&plan)? != query.shape {
            plan = with_flat_unions(plan).map_err(failed)?;
        }
        let shape = shape_of(&plan)?;
        if shape != query.shape {
            return Err(Error::Invalid(format!(
                "a query changed in encoding; it was decoded as:\n{shape}instead of\n{}",
                query.shape
            )));
        }
        Ok(BatchQuery { plan: plan.into(), parallelism: (query.parallelism as usize).max(1) })
    })
}

/// Restores the unions of many inputs, which the decoder builds from unions of two.
fn with_flat_unions(plan: LogicalPlan) -> DataFusionResult<LogicalPlan> {
    let flat = plan.replace_up_with_subqueries(|mut node| {
        let LogicalPlan::Union(union) = &mut node else { return Ok(Transformed::no(node)) };
        if let Some(LogicalPlan::Union(first)) = union.inputs.first().map(Arc::as_ref) {
            union.inputs = [&first.inputs, &union.inputs[1..]].concat();
        }
        Ok(Transformed::yes(node))
    });
    Ok(flat?.data)
}

fn too_deep() -> Error {
    let message = "an expression or a query that is nested so deeply is not supported";
    Error::Invalid(format!("{message} in batch mode"))
}

/// Prints the nodes of a plan with their columns, to detect a plan that changed in encoding.
fn shape_of(plan: &LogicalPlan) -> Result<String> {
    let mut shape = String::new();
    plan.walk_with_subqueries(|node| {
        let text = node.display().to_string();
        let name = text.split([':', ' ']).next().unwrap_or_default();
        let types = node.schema().fields().iter().map(|field| field.data_type().to_string());
        let line = [name, " [", &types.collect::<Vec<_>>().join(", "), "]\n"].concat();
        shape.push_str(&line);
        Ok(TreeNodeRecursion::Continue)
    })
    .map_err(|error| Error::compute("inspect a query", error))?;
    Ok(shape)
}

/// Runs `work` on a thread with a deep stack. Plans are walked recursively, and the threads that
/// serve requests have smaller stacks than the planner.
fn on_deep_stack<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let thread = thread.spawn_scoped(scope, work);
        let done = thread.map_err(|error| Error::io("start a thread", error))?.join();
        done.map_err(|_| Error::Internal("a plan could not be walked".to_owned()))?
    })
}

/// Encodes the tables of a plan, and the numbers that distinguish calls of RANDOM.
#[derive(Debug, Default)]
struct Codec {
    /// By name, for decoding.
    functions: HashMap<String, Arc<ScalarUDF>>,
}

impl LogicalExtensionCodec for Codec {
    fn try_decode(
        &self,
        _: &[u8],
        _: &[LogicalPlan],
        _: &TaskContext,
    ) -> DataFusionResult<Extension> {
        internal_err!("a batch query cannot have streaming nodes")
    }

    fn try_encode(&self, node: &Extension, _: &mut Vec<u8>) -> DataFusionResult<()> {
        internal_err!("{} is a streaming node", node.node.name())
    }

    fn try_decode_table_provider(
        &self,
        bytes: &[u8],
        name: &TableReference,
        _: SchemaRef,
        functions: &TaskContext,
    ) -> DataFusionResult<Arc<dyn TableProvider>> {
        let external = |error: Error| DataFusionError::External(Box::new(error));
        let source = proto::Source::decode(bytes)
            .map_err(|error| external(Error::Invalid(format!("table '{name}': {error}"))))?;
        let spec = decode_source(&source, functions).map_err(external)?;
        Ok(Arc::new(QueryTable::new(spec)))
    }

    fn try_encode_table_provider(
        &self,
        name: &TableReference,
        table: Arc<dyn TableProvider>,
        bytes: &mut Vec<u8>,
    ) -> DataFusionResult<()> {
        let Some(table) = table.downcast_ref::<QueryTable>() else {
            return internal_err!("table '{name}' is not a table of a batch query");
        };
        let source = encode_source(table.spec())
            .map_err(|error| DataFusionError::External(Box::new(error)))?;
        source.encode(bytes).map_err(|error| DataFusionError::External(Box::new(error)))
    }

    fn try_decode_udf(&self, name: &str, number: &[u8]) -> DataFusionResult<Arc<ScalarUDF>> {
        let (Some(function), Ok(number)) = (self.functions.get(name), number.try_into()) else {
            return plan_err!("unknown function {name}");
        };
        Ok(numbered(Arc::clone(function), u64::from_le_bytes(number)))
    }

    fn try_encode_udf(&self, function: &ScalarUDF, bytes: &mut Vec<u8>) -> DataFusionResult<()> {
        bytes.extend(call_number(function).into_iter().flat_map(u64::to_le_bytes));
        Ok(())
    }
}
