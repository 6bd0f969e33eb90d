//! Physical plans on the wire.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::{internal_err, not_impl_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{AggregateUDF, ScalarUDF};
use datafusion::physical_plan::ExecutionPlan;
use datafusion_distributed::DistributedCodec;
use datafusion_proto::bytes::{
    physical_plan_from_bytes_with_proto_converter, physical_plan_to_bytes_with_proto_converter,
};
use datafusion_proto::physical_plan::{
    DeduplicatingProtoConverter, PhysicalExtensionCodec, PhysicalProtoConverterExtension,
};
use prost::Message as _;
use rainstorm_core::connector::Split;
use rainstorm_jobs::codec::{decode_source, encode_source};
use rainstorm_proto::current::queries as wire;
use rainstorm_proto::worker::SplitState;
use rainstorm_runtime::batch_query::{SharedScan, TableScan};

/// The first byte of an extension node.
const SCAN: u8 = 0;
const EXCHANGE: u8 = 1;

/// Encodes scans and the exchanges between stages. Functions are sent as their names.
#[derive(Debug, Clone)]
pub(crate) struct Codec {
    pub(crate) functions: Arc<TaskContext>,
}

impl Codec {
    pub(crate) fn encode(&self, plan: Arc<dyn ExecutionPlan>) -> Result<Bytes> {
        let converter = DeduplicatingProtoConverter::default();
        physical_plan_to_bytes_with_proto_converter(plan, self, &converter)
    }

    pub(crate) fn decode(&self, bytes: &[u8]) -> Result<Arc<dyn ExecutionPlan>> {
        let converter = DeduplicatingProtoConverter::default();
        physical_plan_from_bytes_with_proto_converter(bytes, &self.functions, self, &converter)
    }
}

/// Refuses a function unless its name leads back to it.
pub(crate) fn check_name<T: PartialEq>(
    name: &str,
    function: &T,
    known: Option<&Arc<T>>,
) -> Result<()> {
    if known.is_some_and(|known| **known == *function) {
        return Ok(());
    }
    not_impl_err!("it calls {name}")
}

/// Returns the clause that says why a plan is not sent.
pub(crate) fn reason_of(error: DataFusionError) -> String {
    if let DataFusionError::NotImplemented(reason) = error {
        return reason;
    }
    tracing::debug!(%error, "a plan has no encoding");
    "its plan cannot be sent".to_owned()
}

impl PhysicalExtensionCodec for Codec {
    fn try_encode(
        &self,
        node: Arc<dyn ExecutionPlan>,
        bytes: &mut Vec<u8>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        let Some(shared) = node.downcast_ref::<SharedScan>() else {
            bytes.push(EXCHANGE);
            return DistributedCodec.try_encode(node, bytes, converter);
        };
        bytes.push(SCAN);
        bytes.extend(encode_scan(shared.scan())?.encode_to_vec());
        Ok(())
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Arc<dyn ExecutionPlan>],
        functions: &TaskContext,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match bytes {
            [SCAN, scan @ ..] => {
                Ok(Arc::new(SharedScan::new(decode_scan(scan, functions)?, None)?))
            }
            [EXCHANGE, node @ ..] => {
                DistributedCodec.try_decode(node, inputs, functions, converter)
            }
            _ => internal_err!("a plan has a node of an unknown kind"),
        }
    }

    fn try_encode_udf(&self, function: &ScalarUDF, _: &mut Vec<u8>) -> Result<()> {
        check_name(
            function.name(),
            function,
            self.functions.scalar_functions().get(function.name()),
        )
    }

    fn try_encode_udaf(&self, function: &AggregateUDF, _: &mut Vec<u8>) -> Result<()> {
        let known = self.functions.aggregate_functions().get(function.name());
        check_name(function.name(), function, known)
    }
}

fn encode_scan(scan: &TableScan) -> Result<wire::TableScan> {
    let split = |Split { id, position }| SplitState { id, position, ..SplitState::default() };
    let kept = |kept: &Vec<usize>| wire::table_scan::Columns {
        indices: kept.iter().map(|index| *index as u32).collect(),
    };
    Ok(wire::TableScan {
        source: Some(encode_source(&scan.spec)?),
        kept: scan.kept.as_ref().map(kept),
        splits: scan.splits.iter().cloned().map(split).collect(),
        limit: scan.limit.map(|limit| limit as u64),
        in_order: scan.in_order,
        parallelism: scan.parallelism as u32,
    })
}

fn decode_scan(bytes: &[u8], functions: &TaskContext) -> Result<TableScan> {
    let scan = wire::TableScan::decode(bytes);
    let scan = scan.map_err(|error| DataFusionError::External(Box::new(error)))?;
    let split = |SplitState { id, position, .. }| Split { id, position };
    Ok(TableScan {
        spec: decode_source(&scan.source.unwrap_or_default(), functions)?,
        kept: scan.kept.map(|kept| kept.indices.into_iter().map(|index| index as usize).collect()),
        splits: scan.splits.into_iter().map(split).collect(),
        limit: scan.limit.map(|limit| limit as usize),
        in_order: scan.in_order,
        parallelism: scan.parallelism as usize,
    })
}
