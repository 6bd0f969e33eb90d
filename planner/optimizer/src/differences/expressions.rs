//! Compares the meaning of each call and operator in the two dialects.
//!
//! The tree is reduced from its leaves. An operand that is not a constant is replaced with a column
//! of its type, so that a difference is reported only where it arises.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::logical_expr::ExprSchemable;
use rainstorm_binder::bind::Probes;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_core::time::Zone;
use rainstorm_parser::parse::is_instant_literal;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{
    AccessExpr, BinaryOperator, Expr, Function, Ident, Spanned, TableFactor, VisitMut, VisitorMut,
    WindowSpec, WindowType,
};
use sqlparser::tokenizer::Span;

use super::outcome::Outcome;
use super::wording::{self, Site};
use super::{Difference, Place};

/// The starts of the names of calls whose arguments are not plain values.
const SPECIAL_CALLS: &[&str] =
    &["CUMULATE", "DESCRIPTOR", "GROUP", "HOP", "SESSION", "TUMBLE", "UNNEST"];
/// The calls whose first argument is a unit that looks like a column.
const WITH_UNIT: &[&str] = &["TIMESTAMPADD", "TIMESTAMPDIFF"];

/// Returns whether an expression can be planned by itself, with columns as its operands.
fn is_site(context: QueryContext<'_>, expr: &Expr) -> bool {
    match expr {
        Expr::Function(call) => {
            let name = call.name.to_string().to_uppercase();
            context.session.function(&name).is_none()
                && !SPECIAL_CALLS.iter().any(|special| name.starts_with(special))
        }
        Expr::CompoundFieldAccess { access_chain, .. } => {
            access_chain.iter().all(|access| matches!(access, AccessExpr::Subscript(_)))
        }
        Expr::TypedString(literal) => is_instant_literal(literal),
        Expr::BinaryOp { op, .. } => !matches!(op, BinaryOperator::Custom(_)),
        Expr::UnaryOp { .. }
        | Expr::Nested(_)
        | Expr::Cast { .. }
        | Expr::Case { .. }
        | Expr::Array(_)
        | Expr::Like { .. }
        | Expr::ILike { .. }
        | Expr::SimilarTo { .. }
        | Expr::Extract { .. }
        | Expr::Substring { .. }
        | Expr::Floor { .. }
        | Expr::Ceil { .. }
        | Expr::Trim { .. }
        | Expr::Position { .. }
        | Expr::Overlay { .. }
        | Expr::AtTimeZone { .. } => true,
        _ => false,
    }
}

fn is_literal(expr: &Expr) -> bool {
    matches!(expr, Expr::Value(_) | Expr::TypedString(_) | Expr::Interval(_))
}

/// Calls a function on the direct operands of an expression. It looks into tuples, and into the
/// custom operators that stand for the clauses of JSON functions.
fn for_each_operand(expr: &mut Expr, change: &mut dyn FnMut(&mut Expr)) {
    struct Operands<'a> {
        depth: usize,
        change: &'a mut dyn FnMut(&mut Expr),
    }

    fn is_list(expr: &Expr) -> bool {
        matches!(
            expr,
            Expr::Tuple(_)
                | Expr::Prefixed { .. }
                | Expr::BinaryOp { op: BinaryOperator::Custom(_), .. }
        )
    }

    impl VisitorMut for Operands<'_> {
        type Break = ();

        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            self.depth += usize::from(!is_list(expr));
            ControlFlow::Continue(())
        }

        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if !is_list(expr) {
                self.depth -= 1;
                if self.depth == 1 {
                    (self.change)(expr);
                }
            }
            ControlFlow::Continue(())
        }
    }

    let _ = visit_mut(expr, &mut Operands { depth: 0, change });
}

/// Puts a probe around each operand whose type only binding knows.
pub(super) fn attach_probes(context: QueryContext<'_>, node: &mut impl VisitMut, probes: &Probes) {
    let _ = visit_mut(node, &mut Attachment { context, probes });
}

struct Attachment<'a> {
    context: QueryContext<'a>,
    probes: &'a Probes,
}

impl VisitorMut for Attachment<'_> {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if is_site(self.context, expr) {
            let mut is_unit = matches!(expr, Expr::Function(call)
                if WITH_UNIT.contains(&call.name.to_string().to_uppercase().as_str()));
            for_each_operand(expr, &mut |operand| {
                let is_known = is_literal(operand) || is_site(self.context, operand);
                if !std::mem::take(&mut is_unit) && !is_known {
                    self.probes.attach(operand);
                }
            });
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::UNNEST { array_exprs, .. } = factor
            && let [array] = array_exprs.as_mut_slice()
            && !is_site(self.context, array)
        {
            self.probes.attach(array);
        }
        ControlFlow::Continue(())
    }
}

/// Reduces a tree with probes, and collects the differences.
pub(super) struct Comparison<'a> {
    context: QueryContext<'a>,
    probes: &'a Probes,
    /// The session in the default dialect, and in Flink's.
    sessions: [Session; 2],
    /// The columns that have replaced operands. An unknown type is `None`.
    columns: BTreeMap<String, Option<Field>>,
    found: Vec<Difference>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(context: QueryContext<'a>, probes: &'a Probes) -> Self {
        let sessions = [Dialect::Default, Dialect::Flink].map(|dialect| {
            context.session.with_semantics(Semantics { dialect, ..context.semantics() })
        });
        Self { context, probes, sessions, columns: BTreeMap::new(), found: Vec::new() }
    }

    pub(super) fn run(mut self, node: &mut impl VisitMut) -> Vec<Difference> {
        let _ = visit_mut(node, &mut self);
        self.found
    }

    fn replace(&mut self, expr: &mut Expr, span: Span, field: Option<Field>) {
        let name = format!("operand {}", self.columns.len());
        self.columns.insert(name.clone(), field.map(|field| field.with_name(&name)));
        *expr = Expr::Identifier(Ident::with_quote_and_span('`', span, name));
    }

    fn column_of(&self, operand: &Expr) -> Option<&Option<Field>> {
        let Expr::Identifier(name) = operand else { return None };
        self.columns.get(&name.value)
    }

    fn report(&mut self, span: Span, message: String) {
        self.found.push(Difference { place: Place::Here(span), message });
    }

    fn compare(&mut self, expr: &mut Expr) {
        let span = expr.span();
        let mut fields = Vec::new();
        for_each_operand(expr, &mut |operand| fields.extend(self.column_of(operand).cloned()));
        let Some(fields) = fields.into_iter().collect::<Option<Vec<_>>>() else {
            if let Some(message) = wording::without_types(expr) {
                self.report(span, message);
            }
            return self.replace(expr, span, None);
        };
        if let Expr::Function(Function { over: Some(over @ WindowType::NamedWindow(_)), .. }) = expr
        {
            *over = WindowType::WindowSpec(WindowSpec {
                window_name: None,
                partition_by: Vec::new(),
                order_by: Vec::new(),
                window_frame: None,
            });
        }
        let schema = Schema::new(fields);
        let [default, flink] = self
            .sessions
            .each_ref()
            .map(|session| Outcome::of(QueryContext { session, ..self.context }, expr, &schema));
        let is_utc = self.context.semantics().zone == Zone::UTC;
        let message = wording::describe(&Site { expr, schema: &schema, is_utc }, &default, &flink);
        let own = if self.context.semantics().is_flink() { flink } else { default }.ok();
        if message.is_some() || own.as_ref().is_none_or(|own| own.value.is_none()) {
            self.replace(expr, span, own.map(|own| own.field));
        }
        if let Some(message) = message {
            self.report(span, message);
        }
    }
}

impl VisitorMut for Comparison<'_> {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some(number) = Probes::number_of(expr) {
            let probed = self.probes.get(number);
            let field = probed.and_then(|(bound, schema)| bound.to_field(&schema).ok());
            let span = expr.span();
            self.replace(expr, span, field.map(|(_, field)| field.as_ref().clone()));
        } else if let Expr::Nested(inner) = expr {
            if self.column_of(inner).is_some() {
                *expr = (**inner).clone();
            }
        } else if is_site(self.context, expr) {
            self.compare(expr);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::UNNEST { array_exprs, alias, with_ordinality, .. } = factor
            && let [array] = array_exprs.as_slice()
            && let Some(Some(field)) = self.column_of(array)
            && let DataType::List(element) = field.data_type()
            && let DataType::Struct(fields) = element.data_type()
        {
            let names = alias.as_ref().map_or(0, |alias| alias.columns.len());
            if names == 0 || fields.len() == 1 && names <= 1 + usize::from(*with_ordinality) {
                let (default, flink) =
                    ("returns one ROW column", "returns a column for each field");
                self.report(array.span(), wording::contrast("UNNEST", default, flink));
            }
        }
        ControlFlow::Continue(())
    }
}
