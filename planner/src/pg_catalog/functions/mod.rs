//! The functions that read the catalog or the session, and those that ask the leader for an effect.
//!
//! - `describe`: names, definitions and privileges of objects
//! - `session`: the session, its settings, and other sessions
//! - `sizes`: the sizes of relations
//! - `effects`: sequences and advisory locks

mod describe;
mod effects;
mod session;
mod sizes;

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock};

use arrow::datatypes::{DataType, Field};
use datafusion::common::Result as DataFusionResult;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::pg_schema::PG_CATALOG;
use rainstorm_parser::pg_schema::functions::{Behavior, DECLARED, Declared};
use rainstorm_parser::pg_schema::host::Host;
use rainstorm_parser::pg_schema::types::arrow_type;
use sqlparser::ast::{self, Expr};
use sqlparser::tokenizer::Span;

use super::objects::Objects;
use super::snapshot::Snapshot;
use super::value::Value;

type Result<T = Value> = std::result::Result<T, SqlError>;
type Body = fn(&Call<'_>) -> Result;

#[derive(Debug)]
struct Function {
    declared: &'static Declared,
    body: Body,
}

static FUNCTIONS: LazyLock<HashMap<&str, Function>> = LazyLock::new(|| {
    let bodies =
        [session::BODIES, describe::BODIES, sizes::BODIES, effects::BODIES].into_iter().flatten();
    bodies
        .filter_map(|&(name, body)| Some((name, Function { declared: DECLARED.get(name)?, body })))
        .collect()
});

/// The arguments of one row.
struct Call<'a> {
    name: &'static str,
    arguments: Vec<&'a Value>,
    snapshot: &'a Snapshot,
}

impl<'a> Call<'a> {
    fn get(&self, index: usize) -> &'a Value {
        self.arguments.get(index).copied().unwrap_or(&Value::Null)
    }

    /// Returns an argument, or 0 if it is missing. The next two have such defaults too.
    fn int(&self, index: usize) -> i64 {
        self.get(index).int().unwrap_or_default()
    }

    fn text(&self, index: usize) -> &'a str {
        self.get(index).text().unwrap_or_default()
    }

    fn flag(&self, index: usize) -> bool {
        self.get(index).flag().unwrap_or_default()
    }

    fn objects(&self) -> &'a Objects {
        self.snapshot.objects()
    }

    fn host(&self) -> Result<&'a dyn Host> {
        self.snapshot.host()
    }
}

fn error(code: SqlErrorCode, message: String) -> SqlError {
    SqlError::at(code, Span::empty(), message)
}

impl Function {
    fn call(&self, snapshot: &Snapshot, arguments: Vec<&Value>) -> Result {
        let required =
            if self.declared.behavior == Behavior::Lenient { 1 } else { arguments.len() };
        if arguments.iter().take(required).any(|value| **value == Value::Null) {
            return Ok(Value::Null);
        }
        (self.body)(&Call { name: self.declared.name, arguments, snapshot })
    }
}

impl Snapshot {
    /// Returns a function for a plan.
    pub(super) fn bound(self: &Arc<Self>, name: &str) -> Option<Arc<ScalarUDF>> {
        let function = FUNCTIONS.get(name)?;
        let volatility = if function.declared.behavior == Behavior::Volatile {
            Volatility::Volatile
        } else {
            Volatility::Stable
        };
        let signature =
            Signature::one_of(vec![TypeSignature::Nullary, TypeSignature::VariadicAny], volatility);
        Some(Arc::new(Bound { function, signature, snapshot: Arc::clone(self) }.into()))
    }

    /// Calls a function with literals, and returns a literal.
    pub(super) fn value_of(&self, name: &str, arguments: &[&ast::Value]) -> Result<Expr> {
        let value = |literal: &&ast::Value| match literal {
            ast::Value::SingleQuotedString(text) => Value::from(text),
            ast::Value::Boolean(value) => Value::Bool(*value),
            _ => Value::Null,
        };
        let arguments: Vec<_> = arguments.iter().map(value).collect();
        let function = FUNCTIONS
            .get(name)
            .ok_or_else(|| error(SqlErrorCode::Internal, format!("there is no function {name}")))?;
        Ok(Expr::value(match function.call(self, arguments.iter().collect())? {
            Value::Text(text) => ast::Value::SingleQuotedString(text),
            Value::Int(number) => ast::Value::Number(number.to_string(), false),
            _ => ast::Value::Null,
        }))
    }
}

/// A function with the snapshot of its statement.
struct Bound {
    function: &'static Function,
    signature: Signature,
    snapshot: Arc<Snapshot>,
}

impl std::fmt::Debug for Bound {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.function.declared.name)
    }
}

impl PartialEq for Bound {
    fn eq(&self, other: &Self) -> bool {
        self.function.declared.name == other.function.declared.name
    }
}

impl Eq for Bound {}

impl Hash for Bound {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.function.declared.name.hash(state);
    }
}

impl ScalarUDFImpl for Bound {
    fn name(&self) -> &str {
        self.function.declared.name
    }

    fn aliases(&self) -> &[String] {
        static SCHEMA: LazyLock<[String; 1]> = LazyLock::new(|| [PG_CATALOG.to_owned()]);
        &*SCHEMA
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> DataFusionResult<DataType> {
        Ok(match (self.function.declared.name, arguments) {
            (describe::EXPAND_ARRAY, [DataType::List(element)]) => {
                let fields = [
                    Field::new("x", element.data_type().clone(), true),
                    Field::new("n", DataType::Int32, true),
                ];
                DataType::new_list(DataType::Struct(fields.to_vec().into()), true)
            }
            (describe::NAME_OF_OID, [DataType::List(_), _]) => arrow_type("text[]"),
            _ => arrow_type(self.function.declared.result),
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DataFusionResult<ColumnarValue> {
        let column = |value: &ColumnarValue| Ok(Value::all_of(&value.to_array(args.number_rows)?)?);
        let columns = args.args.iter().map(column).collect::<DataFusionResult<Vec<_>>>()?;
        let call = |row: usize| {
            self.function.call(&self.snapshot, columns.iter().map(|column| &column[row]).collect())
        };
        let results =
            (0..args.number_rows).map(call).collect::<Result<Vec<_>>>().map_err(|error| {
                // The engine would report it as invalid data.
                self.snapshot.host().iter().for_each(|host| host.fail(error.clone()));
                fail(error)
            })?;
        Ok(ColumnarValue::Array(Value::column(
            &results.iter().collect::<Vec<_>>(),
            args.return_type(),
        )?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_declared_function_has_a_body() {
        let count = session::BODIES.len()
            + describe::BODIES.len()
            + sizes::BODIES.len()
            + effects::BODIES.len();
        assert_eq!((DECLARED.len(), FUNCTIONS.len()), (count, count));
    }
}
