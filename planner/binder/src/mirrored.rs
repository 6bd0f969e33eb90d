//! Warns of a query whose answer may differ from the one that the mirrored database would give.
//!
//! A mirrored column records how the database compares it, and whether it has values that do not fit.
//! These *notes* are traced through the bound plan, to the places where the values are used.

use std::rc::Rc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, DFSchemaRef, ScalarValue};
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable as _, LogicalPlan, Operator, SortExpr, TableScan,
};
use rainstorm_catalog::{CatalogTable, Namespace};
use rainstorm_core::connector::upstream::{ColumnDetails, Comparison, Mismatch};
use rainstorm_core::postgres::uuid::canonical_uuid;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::values::TRIMMED;

use crate::privileges::is_visible;
use crate::walk::{any_node, parts_of};

/// The functions that order their arguments.
const ORDERING: [&str; 4] = ["min", "max", "greatest", "least"];
/// The functions that look for equal values, beside those that return a BOOLEAN.
const SEARCHING: [&str; 6] =
    ["nullif", "strpos", "instr", "locate", "array_position", "approx_distinct"];

/// The functions to which PostgreSQL passes a `char(n)` with its padding.
const PADDED: [&str; 4] = ["concat", "concat_ws", "format", "octet_length"];

/// Collects the warnings about a bound query. Returns the details that its columns inherit, or nothing if
/// it reads no column with a note.
pub fn examine(plan: &LogicalPlan) -> Vec<ColumnDetails> {
    let has_notes = |node: &LogicalPlan| {
        let LogicalPlan::TableScan(scan) = node else { return Ok(false) };
        let attributes = CatalogTable::definition_of(&scan.source).map(|table| &table.attributes);
        Ok(attributes
            .is_some_and(|own| !own.details.is_empty() || !own.obstacles.misfits.is_empty()))
    };
    if !any_node(plan, has_notes).unwrap_or_default() {
        return Vec::new();
    }
    let inherited = |notes: &Notes| {
        warn(notes, Use::Value);
        let mut details = ColumnDetails::default();
        for note in notes {
            match &note.kind {
                Kind::Compared(comparison) => details.comparison = Some(comparison.clone()),
                Kind::Number => details.is_number = true,
                Kind::Trimmed => details.is_trimmed = true,
                Kind::Misfit(_) => {}
            }
        }
        details
    };
    trace(plan, None).iter().map(inherited).collect()
}

/// A fact about a mirrored column.
struct Note {
    /// The column and its table, for messages.
    origin: String,
    data_type: DataType,
    kind: Kind,
}

enum Kind {
    Compared(Comparison),
    Number,
    Trimmed,
    Misfit(String),
}

/// The notes of the columns from which a value is computed.
type Notes = Vec<Rc<Note>>;

#[derive(Clone, Copy, PartialEq)]
enum Use {
    Value,
    Equality,
    /// An equality with a constant that a UUID can equal only in another spelling.
    Spelling,
    /// One in which trailing spaces matter.
    Padding,
    Order,
}

fn warn(notes: &Notes, used: Use) {
    for note in notes {
        let advice = match &note.kind {
            Kind::Misfit(description) => {
                format!("is read as NULL in some rows, because it {description}")
            }
            Kind::Compared(Comparison { mismatch, advice, .. }) => match (mismatch, used) {
                (_, Use::Value | Use::Padding) => continue,
                (Mismatch::Equality, _)
                | (Mismatch::Order, Use::Order)
                | (Mismatch::UuidSpelling, Use::Spelling) => advice.clone(),
                _ => continue,
            },
            Kind::Trimmed if used == Use::Padding => {
                "lacks the spaces that pad a char(n); apply rpad() to it, or remove a constant's trailing spaces".to_owned()
            }
            Kind::Number | Kind::Trimmed => continue,
        };
        let warning =
            format!("the result may differ from the database's: {} {advice}", note.origin);
        crate::warnings::add(warning);
    }
}

fn add(notes: &mut Notes, more: Notes) {
    for note in more {
        if !notes.iter().any(|known| Rc::ptr_eq(known, &note)) {
            notes.push(note);
        }
    }
}

fn of_scan(scan: &TableScan) -> Vec<Notes> {
    let table = CatalogTable::definition_of(&scan.source);
    let of_column = |name: &String, data_type: &DataType| {
        let table = table?;
        let details = table.attributes.details.get(name).cloned().unwrap_or_default();
        // A view may show the column to a user who must not see the table.
        let is_shown = is_visible(Namespace::Relation, &table.name);
        let shown = |text: &String| {
            if is_shown {
                text.clone()
            } else {
                "has a value that does not fit its type".to_owned()
            }
        };
        let misfit = table.attributes.obstacles.misfits.get(name).map(shown);
        let kinds = [
            details.comparison.map(Kind::Compared),
            details.is_number.then_some(Kind::Number),
            details.is_trimmed.then_some(Kind::Trimmed),
            misfit.map(Kind::Misfit),
        ];
        let origin = || {
            if is_shown {
                format!("column '{name}' of '{}'", table.name)
            } else {
                "a mirrored column".to_owned()
            }
        };
        let note = |kind| Rc::new(Note { origin: origin(), data_type: data_type.clone(), kind });
        Some(kinds.into_iter().flatten().map(note).collect())
    };
    let fields = scan.projected_schema.fields().iter();
    fields.map(|field| of_column(field.name(), field.data_type()).unwrap_or_default()).collect()
}

/// Warns of the uses in a plan, and returns the notes of its columns.
fn trace(plan: &LogicalPlan, outer: Option<&Scope<'_>>) -> Vec<Notes> {
    let mut scope = Scope { inputs: Vec::new(), outer };
    for input in plan.inputs() {
        // The right side of a join may read the left.
        let notes = trace(input, Some(&scope));
        scope.inputs.push((input.schema(), notes));
    }
    let values: Vec<_> = plan.expressions().iter().map(|expr| scope.notes(expr)).collect();
    match plan {
        LogicalPlan::TableScan(scan) => return of_scan(scan),
        LogicalPlan::Projection(_) => return values,
        LogicalPlan::Unnest(unnest) => {
            return unnest
                .dependency_indices
                .iter()
                .map(|index| scope.inputs[0].1[*index].clone())
                .collect();
        }
        LogicalPlan::Sort(sort) => scope.sorted(&sort.expr),
        LogicalPlan::Join(join) => {
            scope.used(join.on.iter().flat_map(|(left, right)| [left, right]), Use::Equality);
        }
        LogicalPlan::Aggregate(aggregate) => scope.used(&aggregate.group_expr, Use::Equality),
        LogicalPlan::Distinct(Distinct::All(_)) => {
            scope.inputs[0].1.iter().for_each(|notes| warn(notes, Use::Equality));
        }
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            scope.used(&distinct.on_expr, Use::Equality);
            scope.sorted(distinct.sort_expr.iter().flatten());
            return distinct.select_expr.iter().map(|expr| scope.notes(expr)).collect();
        }
        _ => {}
    }
    for notes in &values {
        warn(notes, Use::Value);
    }
    let count = plan.schema().fields().len();
    let is_by_position = matches!(
        plan,
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) | LogicalPlan::RecursiveQuery(_)
    );
    let computed = match plan {
        LogicalPlan::Aggregate(aggregate)
            if aggregate.group_expr.len() + aggregate.aggr_expr.len() == count =>
        {
            &values[..]
        }
        LogicalPlan::Aggregate(aggregate) => &values[aggregate.group_expr.len()..],
        LogicalPlan::Window(_) => &values[..],
        _ => &[],
    };
    let of_output = |index: usize| {
        let mut notes = Notes::new();
        if let Some(value) = (index + computed.len()).checked_sub(count) {
            notes.clone_from(&computed[value]);
        } else if is_by_position {
            scope
                .inputs
                .iter()
                .filter_map(|(_, input)| input.get(index))
                .for_each(|more| add(&mut notes, more.clone()));
        } else {
            notes = scope.column(&Column::from(plan.schema().qualified_field(index)));
        }
        notes
    };
    (0..count).map(of_output).collect()
}

/// The columns that the expressions of one node can use.
struct Scope<'a> {
    inputs: Vec<(&'a DFSchemaRef, Vec<Notes>)>,
    outer: Option<&'a Scope<'a>>,
}

impl Scope<'_> {
    fn column(&self, column: &Column) -> Notes {
        let find = |(schema, notes): &(&DFSchemaRef, Vec<Notes>)| {
            notes.get(schema.maybe_index_of_column(column)?).cloned()
        };
        let outer = || Some(self.outer?.column(column));
        self.inputs.iter().find_map(find).or_else(outer).unwrap_or_default()
    }

    fn used<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>, used: Use) {
        exprs.into_iter().for_each(|expr| warn(&self.notes(expr), used));
    }

    fn sorted<'e>(&self, keys: impl IntoIterator<Item = &'e SortExpr>) {
        self.used(keys.into_iter().map(|key| &key.expr), Use::Order);
    }

    fn type_of(&self, expr: &Expr) -> Option<DataType> {
        let schemas = self.inputs.iter().map(|(schema, _)| *schema);
        let all = schemas.fold(DFSchema::empty(), |mut all, schema| {
            all.merge(schema);
            all
        });
        expr.get_type(&all).ok()
    }

    /// Warns of the uses in an expression, and returns the notes of its value.
    fn notes(&self, expr: &Expr) -> Notes {
        let mut operands = Vec::new();
        // The visitor does not fail.
        let _ = expr.apply_children(|operand| {
            operands.push((operand, self.notes(operand)));
            Ok(TreeNodeRecursion::Continue)
        });
        let subquery = match expr {
            Expr::Column(column) | Expr::OuterReferenceColumn(_, column) => {
                return self.column(column);
            }
            Expr::ScalarSubquery(subquery) => Some(subquery),
            Expr::InSubquery(test) => Some(&test.subquery),
            Expr::SetComparison(test) => Some(&test.subquery),
            Expr::Exists(test) => {
                trace(&test.subquery.subquery, Some(self));
                None
            }
            _ => None,
        };
        let rows = subquery.into_iter().flat_map(|subquery| trace(&subquery.subquery, Some(self)));
        operands.extend(rows.map(|notes| (expr, notes)));
        if operands.iter().all(|(_, notes)| notes.is_empty()) {
            return Notes::new();
        }
        let (data_type, mut all) = (self.type_of(expr), Notes::new());
        let (values, mut uses) = (value_operands(expr), uses(expr, data_type.as_ref()));
        uses.extend(sees_padding(expr, data_type.as_ref()).then_some((None, Use::Padding)));
        for (operand, mut notes) in operands {
            let is_among =
                |exprs: &[&Expr]| exprs.iter().any(|known| std::ptr::eq(*known, operand));
            for (_, used) in uses.iter().filter(|(exprs, _)| exprs.as_deref().is_none_or(is_among))
            {
                warn(&notes, *used);
            }
            let is_value = values.as_deref().is_none_or(is_among);
            notes.retain(|note| {
                matches!(note.kind, Kind::Misfit(_))
                    || is_value && note.survives(expr, data_type.as_ref())
            });
            add(&mut all, notes);
        }
        all
    }
}

impl Note {
    /// Returns whether it also holds for the result of an expression over its column.
    fn survives(&self, expr: &Expr, result: Option<&DataType>) -> bool {
        if matches!(self.kind, Kind::Trimmed) {
            return matches!(expr, Expr::Alias(_));
        }
        if let (Kind::Compared(comparison), Expr::ScalarFunction(call)) = (&self.kind, expr)
            && comparison.normalizers.iter().any(|name| call.name().ends_with(name))
        {
            return false;
        }
        let is_text = |data_type: &DataType| data_type.is_string() || data_type.is_nested();
        result.is_none_or(|result| {
            *result == self.data_type || is_text(result) && is_text(&self.data_type)
        })
    }
}

/// Returns the operands whose values an expression may return, or `None` for all.
fn value_operands(expr: &Expr) -> Option<Vec<&Expr>> {
    match expr {
        Expr::Case(case) => Some(
            case.when_then_expr
                .iter()
                .map(|(_, then)| &**then)
                .chain(case.else_expr.as_deref())
                .collect(),
        ),
        Expr::AggregateFunction(call) => Some(call.params.args.iter().collect()),
        Expr::WindowFunction(call) => Some(call.params.args.iter().collect()),
        _ => None,
    }
}

fn text_of(expr: &Expr) -> Option<&str> {
    expr.as_literal().and_then(ScalarValue::try_as_str).flatten()
}

/// Returns whether an expression over a `char(n)` depends on its padding, or on that of a constant.
fn sees_padding(expr: &Expr, result: Option<&DataType>) -> bool {
    let is_prefix = |pattern: &str| pattern.ends_with('%') && !pattern.contains([' ', '_']);
    let is_trimmed =
        |part: &Expr| matches!(part, Expr::ScalarFunction(call) if call.name() == TRIMMED);
    match expr {
        Expr::Like(like) => !parts_of(&like.pattern).into_iter().filter_map(text_of).any(is_prefix),
        Expr::SimilarTo(_) => true,
        Expr::ScalarFunction(call) if PADDED.iter().any(|name| call.name().ends_with(name)) => true,
        _ if parts_of(expr).into_iter().any(is_trimmed) => false,
        _ => {
            result == Some(&DataType::Boolean)
                && parts_of(expr)
                    .into_iter()
                    .filter_map(text_of)
                    .any(|text| text.ends_with([' ', '$']))
        }
    }
}

/// Returns how an expression compares its operands. `None` stands for all of them.
fn uses<'e>(expr: &'e Expr, result: Option<&DataType>) -> Vec<(Option<Vec<&'e Expr>>, Use)> {
    let orders =
        |op: Operator| matches!(op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq);
    let is_misspelled = |part: &&Expr| {
        text_of(part)
            .is_some_and(|text| canonical_uuid(text).is_some_and(|canonical| canonical != text))
    };
    let equality =
        if parts_of(expr).iter().any(is_misspelled) { Use::Spelling } else { Use::Equality };
    let of_call = |name: &str, arguments: &'e [Expr], is_distinct: bool| {
        let arguments = Some(arguments.iter().collect());
        if ORDERING.iter().any(|known| name.ends_with(known)) {
            Some((arguments, Use::Order))
        } else {
            (is_distinct || SEARCHING.contains(&name)).then_some((arguments, equality))
        }
    };
    let sorted =
        |keys: &'e [SortExpr]| (Some(keys.iter().map(|key| &key.expr).collect()), Use::Order);
    match expr {
        Expr::BinaryExpr(binary) if orders(binary.op) => vec![(None, Use::Order)],
        Expr::SetComparison(test) if orders(test.op) => vec![(None, Use::Order)],
        Expr::Between(_) => vec![(None, Use::Order)],
        Expr::Case(case) if let Some(operand) = case.expr.as_deref() => {
            let tests = case.when_then_expr.iter().map(|(when, _)| &**when);
            vec![(Some(tests.chain([operand]).collect()), equality)]
        }
        Expr::AggregateFunction(call) => {
            let own = of_call(call.func.name(), &call.params.args, call.params.distinct);
            own.into_iter().chain([sorted(&call.params.order_by)]).collect()
        }
        Expr::WindowFunction(call) => {
            let own = of_call(call.fun.name(), &call.params.args, call.params.distinct);
            let partitions = (Some(call.params.partition_by.iter().collect()), Use::Equality);
            own.into_iter().chain([partitions, sorted(&call.params.order_by)]).collect()
        }
        Expr::ScalarFunction(call) if let Some(own) = of_call(call.name(), &call.args, false) => {
            vec![own]
        }
        Expr::IsNull(_) | Expr::IsNotNull(_) | Expr::Cast(_) | Expr::Alias(_) => Vec::new(),
        _ if result == Some(&DataType::Boolean) => vec![(None, equality)],
        _ => Vec::new(),
    }
}
