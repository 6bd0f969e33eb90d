//! Splits a deep expression into steps.

use std::collections::{BTreeSet, HashMap};
use std::ops::ControlFlow;

use datafusion::logical_expr::Volatility;
use rainstorm_functions::{argument_column, is_non_deterministic, step_column};
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{Expr, FunctionArguments, Ident, Value, VisitorMut};

use crate::bind::probe::Probes;
use crate::context::QueryContext;
use crate::resolve::{expansion, is_unexpanded};

/// A step is at most this many levels deep.
const STEP_HEIGHT: usize = 6;

/// A shallow expression over arguments and earlier steps.
#[derive(PartialEq)]
pub(super) struct Step {
    pub(super) expr: Expr,
    pub(super) inputs: BTreeSet<Input>,
}

/// A column that a step reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Input {
    Argument(usize),
    Step(usize),
}

/// Returns the steps of an expression and its arguments. `keys` are the expressions of GROUP BY,
/// which stay visible as arguments so that DataFusion can match them.
pub(super) fn split(context: QueryContext<'_>, mut expr: Expr, keys: &[Expr]) -> Split {
    let mut splitter = Splitter {
        context,
        keys,
        split: Split::default(),
        known: HashMap::new(),
        open: Vec::new(),
    };
    let _ = visit_mut(&mut expr, &mut splitter);
    splitter.split
}

#[derive(Default)]
pub(super) struct Split {
    pub(super) steps: Vec<Step>,
    pub(super) arguments: Vec<Expr>,
}

/// Returns whether the query around an expression has to compute it: a column, an aggregate, a
/// subquery, a non-deterministic value or a probe.
pub(super) fn is_argument(context: QueryContext<'_>, expr: &Expr) -> bool {
    match expr {
        Expr::Identifier(_)
        | Expr::CompoundIdentifier(_)
        | Expr::Subquery(_)
        | Expr::Exists { .. }
        | Expr::InSubquery { .. }
        | Expr::GroupingSets(_)
        | Expr::Cube(_)
        | Expr::Rollup(_) => true,
        Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } => {
            matches!(**right, Expr::Subquery(_))
        }
        Expr::CompoundFieldAccess { .. } => Probes::number_of(expr).is_some(),
        Expr::Function(call) if call.over.is_some() => true,
        Expr::Function(_) if is_unexpanded(context, expr) => false,
        Expr::Function(call) => {
            let has_arguments =
                matches!(&call.args, FunctionArguments::List(list) if !list.args.is_empty());
            context.functions.scalar(&call.name.to_string()).is_none_or(|function| {
                let is_volatile = function.signature().volatility == Volatility::Volatile;
                is_volatile && (!has_arguments || is_non_deterministic(&function))
            })
        }
        _ => false,
    }
}

/// Returns whether DataFusion may copy the operands of an expression, or derive their types twice.
fn repeats_operands(expr: &Expr) -> bool {
    match expr {
        Expr::Case { .. } | Expr::Between { .. } | Expr::InList { .. } => true,
        Expr::Function(call) => {
            let name = call.name.to_string().to_lowercase();
            matches!(name.as_str(), "coalesce" | "ifnull" | "nvl" | "nvl2")
        }
        _ => false,
    }
}

struct Splitter<'a> {
    context: QueryContext<'a>,
    keys: &'a [Expr],
    split: Split,
    /// The input for each argument and step so far. Equal expressions share one.
    known: HashMap<Expr, Input>,
    /// The enclosing expressions.
    open: Vec<Open>,
}

#[derive(Default)]
struct Open {
    /// The height of the tallest operand so far. Literals and inputs have height 0.
    height: usize,
    inputs: BTreeSet<Input>,
    /// Whether the expression expands to copies of its operands, which must therefore be steps.
    is_unexpanded: bool,
    /// The columns that its expansion reads, by name.
    operands: HashMap<String, Input>,
}

impl Input {
    fn name(self) -> String {
        match self {
            Self::Argument(index) => argument_column(index),
            Self::Step(index) => step_column(index),
        }
    }

    fn column(self) -> Expr {
        Expr::Identifier(Ident::with_quote('"', self.name()))
    }
}

impl Splitter<'_> {
    fn argument(&mut self, expr: Expr) -> Input {
        let arguments = &mut self.split.arguments;
        let is_non_deterministic = matches!(&expr, Expr::Function(call)
            if self.context.functions.scalar(&call.name.to_string()).is_some_and(|it| is_non_deterministic(&it)));
        if let Some(known) = self.known.get(&expr).filter(|_| !is_non_deterministic) {
            return *known;
        }
        let input = Input::Argument(arguments.len());
        arguments.push(expr.clone());
        self.known.insert(expr, input);
        input
    }

    fn step(&mut self, expr: Expr, inputs: BTreeSet<Input>) -> Input {
        // The parentheses keep a step apart from an argument that has the same text.
        let steps = &mut self.split.steps;
        *self.known.entry(Expr::Nested(Box::new(expr.clone()))).or_insert_with(|| {
            steps.push(Step { expr, inputs });
            Input::Step(steps.len() - 1)
        })
    }

    /// Returns the input that a name means inside the expansion of a function.
    fn operand(&self, expr: &Expr) -> Option<Input> {
        let Expr::Identifier(name) = expr else { return None };
        self.open.iter().rev().find_map(|open| open.operands.get(&name.value).copied())
    }

    /// Replaces an expression whose operands are inputs with its expansion, and splits that.
    fn expand(&mut self, expr: &mut Expr, own: Open) -> Open {
        let Some(expanded) = expansion(self.context, expr) else { return own };
        *expr = expanded;
        let operands = own.inputs.iter().map(|input| (input.name(), *input)).collect();
        self.open.push(Open { operands, ..Open::default() });
        let _ = visit_mut(expr, self);
        self.open.pop().unwrap_or_default()
    }
}

impl VisitorMut for Splitter<'_> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let is_key = !self.open.is_empty() && self.keys.contains(expr);
        let mut input = self.operand(expr);
        if input.is_none() && (is_key || is_argument(self.context, expr)) {
            input = Some(self.argument(std::mem::replace(expr, Expr::value(Value::Null))));
        }
        if let Some(input) = input {
            *expr = input.column();
        }
        let is_unexpanded = is_unexpanded(self.context, expr);
        self.open.push(Open {
            inputs: input.into_iter().collect(),
            is_unexpanded,
            ..Open::default()
        });
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let mut own = self.open.pop().unwrap_or_default();
        if own.is_unexpanded {
            own = self.expand(expr, own);
        }
        let is_leaf = matches!(expr, Expr::Identifier(_) | Expr::Value(_));
        own.height += usize::from(!is_leaf);
        let is_copied = self.open.last().is_none_or(|parent| parent.is_unexpanded);
        if !is_leaf && (is_copied || own.height >= STEP_HEIGHT || repeats_operands(expr))
            || self.open.is_empty()
        {
            let input = self.step(std::mem::replace(expr, Expr::value(Value::Null)), own.inputs);
            *expr = input.column();
            own = Open { inputs: [input].into(), ..Open::default() };
        }
        if let Some(parent) = self.open.last_mut() {
            parent.height = parent.height.max(own.height);
            parent.inputs.extend(own.inputs);
        }
        ControlFlow::Continue(())
    }
}
