//! Expressions that are nested too deeply to be planned as one tree.
//!
//! DataFusion's planning time is exponential in the depth of some expressions. `cost` finds them in
//! the syntax tree, and `steps` splits each into small steps. The expression becomes the call of a
//! [`StagedExpression`], whose arguments are the columns, aggregates and subqueries in it. Each step
//! is planned by itself, and the engine evaluates them lazily.
//!
//! All other expressions are left alone, so their plans and operator ids do not change.

mod cost;
mod steps;

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex};

use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::{DFSchema, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use rainstorm_base::sync::lock;
use rainstorm_functions::{Registry, STAGED, argument_column, step_column};
use rainstorm_parser::parse::call;
use sqlparser::ast::VisitMut;
use sqlparser::tokenizer::Span;

use self::steps::{Input, Step};
use super::bind_expression;
use crate::context::{QueryContext, Session};
use crate::inspect::free_name;

/// The number of characters of the last step that plans and messages show.
const SHOWN_CHARACTERS: usize = 60;

/// The staged expressions of one statement, by the names that its syntax tree calls them.
#[derive(Default)]
pub(super) struct StagedFunctions(RefCell<HashMap<String, Arc<Definition>>>);

impl StagedFunctions {
    /// Replaces each deep expression in a part of a statement with a call.
    pub(super) fn stage(&self, context: QueryContext<'_>, node: &mut impl VisitMut) {
        cost::replace_deep(context, node, &|steps, arguments| {
            let mut functions = self.0.borrow_mut();
            // Equal expressions get one name, so that DataFusion matches them with GROUP BY.
            let is_taken = |name: &str| functions.get(name).is_some_and(|it| it.steps != steps);
            let name = free_name(format!("{STAGED} {:016x}", hash(&steps)), is_taken);
            functions.entry(name.clone()).or_insert_with(|| {
                Arc::new(Definition::new(context, name.clone(), steps, arguments.len()))
            });
            call(&name, arguments, Span::empty())
        });
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<ScalarUDF>> {
        let definition = Arc::clone(self.0.borrow().get(name)?);
        let staged = StagedExpression { definition, typing: None, typed: Mutex::default() };
        Some(Arc::new(ScalarUDF::from(staged)))
    }
}

/// Gives a bound step its types, and returns it with its result.
pub(crate) type Typing = fn(Expr, DFSchema, QueryContext<'_>) -> Result<(Expr, FieldRef)>;

/// A step with its types, and the columns that it reads.
pub struct TypedStep {
    pub expr: Expr,
    pub input: DFSchema,
    pub data_type: DataType,
}

/// A deep expression as a function of its arguments. It is compiled before the plan is optimized.
pub struct StagedExpression {
    definition: Arc<Definition>,
    /// `None` until the query is coerced: steps then have the types that binding gives them.
    typing: Option<Typing>,
    /// The typed steps, by the types of the arguments. DataFusion asks for the result type often.
    typed: Mutex<HashMap<Vec<DataType>, Arc<[TypedStep]>>>,
}

struct Definition {
    name: String,
    steps: Vec<Step>,
    description: String,
    signature: Signature,
    session: Session,
    functions: Registry,
}

impl Definition {
    fn new(context: QueryContext<'_>, name: String, steps: Vec<Step>, arguments: usize) -> Self {
        // Stable, so that nothing tries to compute it as a constant before it is compiled.
        let signature = match arguments {
            0 => Signature::nullary(Volatility::Stable),
            count => Signature::any(count, Volatility::Stable),
        };
        let (session, functions) = (context.session.clone(), context.functions.clone());
        let description = describe(&steps);
        Self { name, steps, description, signature, session, functions }
    }
}

impl StagedExpression {
    /// Returns the staged expression that an expression calls, and its arguments.
    pub fn of(expr: &Expr) -> Option<(&Self, &[Expr])> {
        let Expr::ScalarFunction(call) = expr else { return None };
        Some((call.func.inner().downcast_ref()?, &call.args))
    }

    /// Returns the same function, with `typing` applied to its steps.
    pub fn with_typing(&self, typing: Typing) -> ScalarUDF {
        let definition = Arc::clone(&self.definition);
        ScalarUDF::from(Self { definition, typing: Some(typing), typed: Mutex::default() })
    }

    /// Returns a short string that identifies the expression.
    pub fn description(&self) -> &str {
        &self.definition.description
    }

    /// Returns the steps for arguments of these types.
    ///
    /// # Errors
    /// The first type error.
    pub fn steps(&self, arguments: &[DataType]) -> Result<Arc<[TypedStep]>> {
        let mut known = lock(&self.typed);
        if let Some(steps) = known.get(arguments) {
            return Ok(Arc::clone(steps));
        }
        let mut typed = Vec::new();
        for step in &self.definition.steps {
            typed.push(self.typed_step(step, arguments, &typed)?);
        }
        Ok(Arc::clone(known.entry(arguments.to_vec()).or_insert(typed.into())))
    }

    fn typed_step(
        &self,
        step: &Step,
        arguments: &[DataType],
        earlier: &[TypedStep],
    ) -> Result<TypedStep> {
        let Definition { session, functions, .. } = &*self.definition;
        let context = QueryContext { session, functions, base_directory: None };
        let field = |input: &Input| match *input {
            Input::Argument(at) => Field::new(argument_column(at), arguments[at].clone(), true),
            Input::Step(at) => Field::new(step_column(at), earlier[at].data_type.clone(), true),
        };
        let input = Schema::new(step.inputs.iter().map(field).collect::<Vec<_>>());
        let input = DFSchema::try_from(input)?;
        let bound = bind_expression(context, &step.expr, &input)?;
        let (expr, result) = if let Some(typing) = self.typing {
            typing(bound, input.clone(), context)?
        } else {
            let result = bound.to_field(&input)?.1;
            (bound, result)
        };
        Ok(TypedStep { expr, input, data_type: result.data_type().clone() })
    }
}

/// Returns an FNV-1a hash of the steps. Column names and operator ids contain it, so it must be the
/// same in every build.
fn hash(steps: &[Step]) -> u64 {
    let bytes = steps.iter().flat_map(|step| format!("{}\n", step.expr).into_bytes());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Returns the start of the last step, the number of steps and their hash.
fn describe(steps: &[Step]) -> String {
    let last = steps.last().map_or_default(|step| step.expr.to_string());
    let shown: String = last.chars().take(SHOWN_CHARACTERS).collect();
    format!("{shown} … {} steps, {:016x}", steps.len(), hash(steps))
}

impl PartialEq for StagedExpression {
    fn eq(&self, other: &Self) -> bool {
        self.typing.is_some() == other.typing.is_some()
            && self.description() == other.description()
            && self.definition.steps == other.definition.steps
            && self.definition.session.settings.semantics()
                == other.definition.session.settings.semantics()
    }
}

impl Eq for StagedExpression {}

impl Hash for StagedExpression {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.description().hash(state);
    }
}

impl fmt::Debug for StagedExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description())
    }
}

impl ScalarUDFImpl for StagedExpression {
    fn name(&self) -> &str {
        &self.definition.name
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        let args: Vec<String> = args.iter().map(|arg| arg.schema_name().to_string()).collect();
        Ok(format!("{STAGED}({}; {})", self.description(), args.join(", ")))
    }

    fn signature(&self) -> &Signature {
        &self.definition.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(self.steps(types)?.last().map_or(DataType::Null, |last| last.data_type.clone()))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("{} is evaluated before it is compiled", self.description())
    }
}
