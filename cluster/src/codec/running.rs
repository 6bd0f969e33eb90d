//! Aggregates of the rows before each row.

use datafusion::physical_expr::expressions::{Literal, lit};
use rainstorm_engine::Result;
use rainstorm_engine::graph::{RunningAggregateSpec, RunningCall, RunningFrame};
use rainstorm_proto::graph as proto;

use super::expression::{self, Decoder};
use super::order::{decode_keys, encode_keys};
use super::{aggregate, indices, missing, to_wire};

pub(super) fn encode(spec: &RunningAggregateSpec) -> Result<proto::RunningAggregate> {
    let call = |call: &RunningCall| {
        let RunningFrame { is_range, start, end } = call.frame;
        let default = expression::encode_optional(call.default.clone().map(lit).as_ref())?;
        Ok(proto::RunningCall {
            aggregate: Some(aggregate::encode_call(&call.aggregate)?),
            is_range,
            start,
            end,
            default,
        })
    };
    Ok(proto::RunningAggregate {
        keys: to_wire(&spec.keys),
        order_by: encode_keys(&spec.order_by),
        calls: spec.calls.iter().map(call).collect::<Result<_>>()?,
    })
}

pub(super) fn decode(
    spec: &proto::RunningAggregate,
    decoder: Decoder<'_>,
) -> Result<RunningAggregateSpec> {
    let call = |call: &proto::RunningCall| {
        let aggregate = call.aggregate.as_ref().ok_or_else(|| missing("a frame's aggregate"))?;
        let default = decoder.optional(call.default.as_ref())?;
        Ok(RunningCall {
            aggregate: aggregate::decode_call(aggregate, decoder)?,
            frame: RunningFrame { is_range: call.is_range, start: call.start, end: call.end },
            default: default.and_then(|it| Some(it.downcast_ref::<Literal>()?.value().clone())),
        })
    };
    Ok(RunningAggregateSpec {
        keys: indices(&spec.keys),
        order_by: decode_keys(&spec.order_by),
        calls: spec.calls.iter().map(call).collect::<Result<_>>()?,
    })
}
