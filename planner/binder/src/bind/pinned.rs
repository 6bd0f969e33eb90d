//! Binds the expressions whose dialect or time zone is not the query's, such as calls of a SQL
//! function that was created in the other dialect.
//!
//! A pinned expression becomes the call of a [`PinnedExpression`], whose arguments are the parts that
//! keep the query's meaning. Its body is bound and analyzed with its own settings. The analyzer then
//! inlines it, so later phases see an ordinary expression.

use std::cell::RefCell;
use std::collections::HashMap;
use std::convert::Infallible;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, not_impl_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use rainstorm_base::sync::lock;
use rainstorm_catalog::syntax::pin::{Pin, callers_argument};
use rainstorm_core::graph::hash_of;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{Registry, argument_column, call_number, is_non_deterministic};
use rainstorm_parser::parse::call;
use rainstorm_parser::visit::{Rewrite, visit_mut};
use sqlparser::ast::{Expr as SqlExpr, FunctionArguments, Ident, VisitMut, VisitorMut};
use sqlparser::tokenizer::Span;

use super::bind_expression;
use super::staged::Typing;
use crate::context::{QueryContext, Session};
use crate::walk::is_subquery;

/// The pinned expressions of one statement, by the names that its syntax tree calls them.
#[derive(Default)]
pub(super) struct PinnedFunctions(RefCell<HashMap<String, Arc<Definition>>>);

impl PinnedFunctions {
    /// Replaces each pinned expression in a part of a statement with a call.
    pub(super) fn extract(&self, context: QueryContext<'_>, node: &mut impl VisitMut) {
        let ControlFlow::Continue(()) = visit_mut(node, &mut Extractor { context, known: self });
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<ScalarUDF>> {
        let definition = Arc::clone(self.0.borrow().get(name)?);
        let pinned = PinnedExpression { definition, typing: None, typed: Mutex::default() };
        Some(Arc::new(ScalarUDF::from(pinned)))
    }
}

/// Replaces the outermost pinned expressions, and then those in their arguments.
struct Extractor<'a> {
    context: QueryContext<'a>,
    known: &'a PinnedFunctions,
}

impl VisitorMut for Extractor<'_> {
    type Break = Infallible;

    fn pre_visit_expr(&mut self, expr: &mut SqlExpr) -> ControlFlow<Infallible> {
        let Some((pin, body)) = Pin::of_expr(expr) else { return ControlFlow::Continue(()) };
        let QueryContext { session, functions, .. } = self.context;
        let mut body = body.clone();
        let mut found =
            Arguments { functions, list: Vec::new(), depths: Vec::new(), is_volatile: false };
        visit_mut(&mut body, &mut found)?;
        // Equal expressions get one name, so that DataFusion matches them with GROUP BY.
        let text = pin.wrap(body.clone()).to_string();
        let name = format!("sql function {:016x}", hash_of(&text, []));
        // Never immutable, so that nothing computes it as a constant before it is inlined.
        let volatility = if found.is_volatile { Volatility::Volatile } else { Volatility::Stable };
        self.known.0.borrow_mut().entry(name.clone()).or_insert_with(|| {
            let signature = match found.list.len() {
                0 => Signature::nullary(volatility),
                count => Signature::any(count, volatility),
            };
            let session = session.with_semantics(pin.within(self.context.semantics()));
            let functions = functions.clone();
            Arc::new(Definition { name: name.clone(), body, signature, session, functions })
        });
        *expr = call(&name, found.list, Span::empty());
        ControlFlow::Continue(())
    }
}

/// Replaces the parts of a pinned body that the enclosing query computes with columns: the caller's
/// arguments, its columns, and non-deterministic values.
struct Arguments<'a> {
    functions: &'a Registry,
    list: Vec<SqlExpr>,
    /// For each enclosing expression, the number of nested pins that apply to its operands.
    depths: Vec<usize>,
    /// Whether the body reads the clock.
    is_volatile: bool,
}

impl VisitorMut for Arguments<'_> {
    type Break = Infallible;

    fn pre_visit_expr(&mut self, expr: &mut SqlExpr) -> ControlFlow<Infallible> {
        let mut depth = self.depths.last().copied().unwrap_or(0);
        let argument = match (&*expr, callers_argument(expr)) {
            (_, Some(argument)) if depth == 0 => Some(argument.clone()),
            (_, Some(_)) => {
                depth -= 1;
                None
            }
            (SqlExpr::Identifier(_) | SqlExpr::CompoundIdentifier(_), _) => Some(expr.clone()),
            (SqlExpr::Function(call), _) => {
                depth += usize::from(Pin::of_expr(expr).is_some());
                let function = self.functions.scalar(&call.name.to_string());
                let volatile =
                    function.filter(|it| it.signature().volatility == Volatility::Volatile);
                let has_arguments =
                    matches!(&call.args, FunctionArguments::List(list) if !list.args.is_empty());
                let is_argument =
                    !has_arguments && volatile.as_deref().is_some_and(is_non_deterministic);
                self.is_volatile |= volatile.is_some() && !is_argument;
                is_argument.then(|| expr.clone())
            }
            _ => None,
        };
        if let Some(argument) = argument {
            *expr = SqlExpr::Identifier(Ident::with_quote('"', argument_column(self.list.len())));
            self.list.push(argument);
        }
        self.depths.push(depth);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &mut SqlExpr) -> ControlFlow<Infallible> {
        self.depths.pop();
        ControlFlow::Continue(())
    }
}

/// A pinned expression as a function of its arguments.
pub struct PinnedExpression {
    definition: Arc<Definition>,
    /// `None` until the query is analyzed: the body then has the types that binding gives it.
    typing: Option<Typing>,
    /// The typed body and its type, by the types of the arguments.
    typed: Mutex<HashMap<Vec<DataType>, (Expr, DataType)>>,
}

struct Definition {
    name: String,
    body: SqlExpr,
    signature: Signature,
    session: Session,
    functions: Registry,
}

impl PinnedExpression {
    /// Returns the pinned expression that an expression calls, and its arguments.
    pub fn of(expr: &Expr) -> Option<(&Self, &[Expr])> {
        let Expr::ScalarFunction(call) = expr else { return None };
        Some((call.func.inner().downcast_ref()?, &call.args))
    }

    /// Returns the same function, with `typing` applied to its body.
    pub fn with_typing(&self, typing: Typing) -> ScalarUDF {
        let definition = Arc::clone(&self.definition);
        ScalarUDF::from(Self { definition, typing: Some(typing), typed: Mutex::default() })
    }

    /// Returns the body with arguments over `schema` in place of its columns.
    ///
    /// # Errors
    /// The first type error.
    pub fn inlined(&self, arguments: &[Expr], schema: &DFSchema) -> Result<Expr> {
        let types = arguments.iter().map(|argument| argument.get_type(schema));
        let (body, _) = self.body(&types.collect::<Result<Vec<_>>>()?)?;
        let by_name: HashMap<_, _> = (0..).map(argument_column).zip(arguments).collect();
        let inlined = body.unalias().rewrite_up(|part| {
            Ok(match &part {
                Expr::Column(Column { name, .. }) if let Some(&argument) = by_name.get(name) => {
                    Transformed::yes(argument.clone())
                }
                _ => Transformed::no(part),
            })
        })?;
        Ok(inlined.data)
    }

    fn body(&self, arguments: &[DataType]) -> Result<(Expr, DataType)> {
        let mut known = lock(&self.typed);
        if let Some(typed) = known.get(arguments) {
            return Ok(typed.clone());
        }
        let Definition { body, session, functions, .. } = &*self.definition;
        let context = QueryContext { session, functions, base_directory: None };
        let field =
            |(at, it): (usize, &DataType)| Field::new(argument_column(at), it.clone(), true);
        let input = Schema::new(arguments.iter().enumerate().map(field).collect::<Vec<_>>());
        let input = DFSchema::try_from(input)?;
        let bound = bind_expression(context, body, &input)?;
        if bound.exists(|part| Ok(needs_a_query(part)))? {
            return not_impl_err!("{body} is not supported in another dialect or time zone");
        }
        let (expr, result) = if let Some(typing) = self.typing {
            typing(bound, input, context)?
        } else {
            let result = bound.to_field(&input)?.1;
            (bound, result)
        };
        let typed = (expr, result.data_type().clone());
        known.insert(arguments.to_vec(), typed.clone());
        Ok(typed)
    }
}

/// Returns whether the analyzer would move a part of an expression to a plan node of its own.
fn needs_a_query(part: &Expr) -> bool {
    match part {
        Expr::AggregateFunction(_) | Expr::WindowFunction(_) | Expr::Unnest(_) => true,
        Expr::ScalarFunction(call) => call_number(&call.func).is_some(),
        other => is_subquery(other),
    }
}

impl PartialEq for PinnedExpression {
    fn eq(&self, other: &Self) -> bool {
        let (own, others) = (&self.definition, &other.definition);
        self.typing.is_some() == other.typing.is_some()
            && own.name == others.name
            && own.session.settings.semantics() == others.session.settings.semantics()
    }
}

impl Eq for PinnedExpression {}

impl Hash for PinnedExpression {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.definition.name.hash(state);
    }
}

impl fmt::Debug for PinnedExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.definition.name)
    }
}

impl ScalarUDFImpl for PinnedExpression {
    fn name(&self) -> &str {
        &self.definition.name
    }

    fn signature(&self) -> &Signature {
        &self.definition.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(self.body(types)?.1)
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        not_impl_err!("a function of another dialect or time zone is not supported here")
    }
}
