//! Encodes an operator's spec as a sequence of values. Functions are encoded by name.

use std::sync::Arc;

use arrow::datatypes::{FieldRef, Schema, SchemaRef};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::WindowFunctionDefinition::{AggregateUDF, WindowUDF};
use datafusion::logical_expr::{WindowFrame, WindowFunctionDefinition};
use datafusion_proto::protobuf;
use prost::Message as _;
use rainstorm_core::graph::{OperatorNode, OperatorSpec, Value};
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_proto::graph as proto;
use rainstorm_proto::graph::value::Kind;

use super::expression::{self, Decoder};
use super::{missing, schema};

pub(super) fn encode_all(operators: &[OperatorNode]) -> Result<Vec<proto::Operator>> {
    operators.iter().map(encode).collect()
}

fn encode(operator: &OperatorNode) -> Result<proto::Operator> {
    Ok(proto::Operator {
        id: operator.id.0,
        inputs: schema::encode_schemas(&operator.inputs)?,
        output: schema::encode_schema(&operator.output)?,
        spec: operator.spec.to_values().into_iter().map(encode_value).collect::<Result<_>>()?,
    })
}

fn encode_value(value: Value) -> Result<proto::Value> {
    let kind = match value {
        Value::Name(name) => Kind::Name(name),
        Value::Number(number) => Kind::Number(number),
        Value::Expression(expression) => Kind::Expression(expression::encode(&expression)?),
        Value::Columns(columns) => Kind::Columns(schema::encode_schema(&columns)?),
        Value::Output(field) => Kind::Output(schema::encode_field(&field)?),
        Value::Function(AggregateUDF(function)) => Kind::AggregateFunction(function.name().into()),
        Value::Function(WindowUDF(function)) => Kind::WindowFunction(function.name().into()),
        Value::Frame(frame) => {
            let message = protobuf::WindowFrame::try_from(&frame)
                .map_err(|error| Error::Invalid(format!("encode {frame}: {error}")))?;
            Kind::Frame(message.encode_to_vec().into())
        }
    };
    Ok(proto::Value { kind: Some(kind) })
}

pub(super) fn decode_all(
    operators: &[proto::Operator],
    functions: &TaskContext,
) -> Result<Vec<OperatorNode>> {
    operators.iter().map(|operator| decode(operator, functions)).collect()
}

fn decode(operator: &proto::Operator, functions: &TaskContext) -> Result<OperatorNode> {
    let inputs = schema::decode_schemas(&operator.inputs)?;
    let (mut columns, mut values) = (Arc::new(concatenated(&inputs)), Vec::new());
    for value in &operator.spec {
        values.push(decode_value(value, Decoder { functions, schema: &columns })?);
        if let Some(Value::Columns(others)) = values.last() {
            columns = Arc::clone(others);
        }
    }
    Ok(OperatorNode {
        id: OperatorId(operator.id),
        spec: OperatorSpec::from_values(&values)?,
        output: schema::decode_schema(&operator.output)?,
        inputs,
    })
}

fn decode_value(value: &proto::Value, decoder: Decoder<'_>) -> Result<Value> {
    let known = |name: &str, function: Option<WindowFunctionDefinition>| {
        function
            .map(Value::Function)
            .ok_or_else(|| Error::Invalid(format!("unknown function {name}")))
    };
    match value.kind.as_ref().ok_or_else(|| missing("a value of an operator"))? {
        Kind::Name(name) => Ok(Value::Name(name.clone())),
        Kind::Number(number) => Ok(Value::Number(*number)),
        Kind::Expression(bytes) => decoder.expression(bytes).map(Value::Expression),
        Kind::Columns(bytes) => schema::decode_schema(bytes).map(Value::Columns),
        Kind::Output(bytes) => schema::decode_field(bytes).map(Value::Output),
        Kind::AggregateFunction(name) => known(
            name,
            decoder.functions.aggregate_functions().get(name).cloned().map(AggregateUDF),
        ),
        Kind::WindowFunction(name) => {
            known(name, decoder.functions.window_functions().get(name).cloned().map(WindowUDF))
        }
        Kind::Frame(bytes) => decode_frame(bytes).map(Value::Frame),
    }
}

fn decode_frame(bytes: &[u8]) -> Result<WindowFrame> {
    let frame = protobuf::WindowFrame::decode(bytes)
        .map_err(|error| Error::Invalid(format!("malformed window frame: {error}")))?;
    frame.try_into().map_err(|error| Error::Invalid(format!("invalid window frame: {error}")))
}

/// Returns the schema that expressions refer to: the columns of all ports, concatenated.
fn concatenated(inputs: &[SchemaRef]) -> Schema {
    let fields: Vec<FieldRef> =
        inputs.iter().flat_map(|schema| schema.fields().iter().map(Arc::clone)).collect();
    Schema::new(fields)
}
