//! The logical node for MATCH_RECOGNIZE.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use datafusion::common::{DFSchema, DFSchemaRef, plan_datafusion_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, SortExpr, UserDefinedLogicalNodeCore,
};
use rainstorm_core::graph::{AfterMatch, PatternTime, RowOfMatch, RowPattern};

use super::nodes::{Node, one, unary_node};
use super::property::{OutputWatermark, Properties, Results, State, TimeColumn};
use super::rules::{only, time_in};
use super::temporal::follows_watermark;

/// The matches of a pattern, with a column for each value that is read from their rows.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Recognize {
    pub input: LogicalPlan,
    pub keys: Vec<Expr>,
    pub order_by: Vec<SortExpr>,
    pub values: Vec<MatchValue>,
    pub rule: Arc<PatternRule>,
    /// The condition of each variable, over `columns`. Until the node has them, it shows all of those
    /// columns, and afterwards only the measured ones.
    pub conditions: Option<Vec<Expr>>,
    /// A column for each value.
    pub columns: DFSchemaRef,
    schema: DFSchemaRef,
}

/// The parts of MATCH_RECOGNIZE that have no expressions.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PatternRule {
    pub variables: Vec<String>,
    pub pattern: Vec<RowPattern>,
    pub within_ms: Option<i64>,
    pub skip: AfterMatch,
    /// How many of the first values the measures read.
    pub measured: usize,
    /// Whether the query is in batch mode, so that no row is late.
    pub(crate) is_batch: bool,
}

/// A value that is read from the rows of a match.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MatchValue {
    pub name: String,
    pub navigation: Navigation,
    /// The column or the aggregate, over the input.
    pub expr: Option<Expr>,
}

/// Which rows a [`MatchValue`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Navigation {
    Row(RowOfMatch),
    /// The rows of a variable, or else all.
    Aggregate(Option<usize>),
    Classifier,
    MatchTime,
}

impl Recognize {
    pub fn try_new(
        input: LogicalPlan,
        (keys, order_by): (Vec<Expr>, Vec<SortExpr>),
        values: Vec<MatchValue>,
        rule: Arc<PatternRule>,
        conditions: Option<Vec<Expr>>,
    ) -> Result<Self> {
        let field = |value: &MatchValue| {
            let data_type = match (&value.expr, value.navigation) {
                (Some(expr), _) => expr.get_type(input.schema())?,
                (None, Navigation::Classifier) => DataType::Utf8View,
                (None, _) => match order_by[0].expr.get_type(input.schema())? {
                    DataType::Timestamp(_, zone) => {
                        DataType::Timestamp(TimeUnit::Millisecond, zone)
                    }
                    _ => DataType::Timestamp(TimeUnit::Millisecond, None),
                },
            };
            Ok(Field::new(&value.name, data_type, true))
        };
        let fields = values.iter().map(field).collect::<Result<Vec<_>>>()?;
        let shown = if conditions.is_some() { rule.measured } else { fields.len() };
        let schema = Arc::new(DFSchema::try_from(Schema::new(fields[..shown].to_vec()))?);
        let columns = Arc::new(DFSchema::try_from(Schema::new(fields))?);
        Ok(Self { input, keys, order_by, values, rule, conditions, columns, schema })
    }

    /// Returns the name of the column with a variable's condition, before the node has that.
    pub fn condition_name(variable: &str) -> String {
        format!("DEFINE {variable}")
    }

    /// Returns when the rows are in their final order.
    pub fn time(&self, input: &Properties) -> PatternTime {
        let (first, schema) = (&self.order_by[0], self.input.schema());
        match first.expr.get_type(schema) {
            _ if !first.asc => PatternTime::End,
            _ if time_in(&first.expr, schema, &input.times) == Some(TimeColumn::Processing) => {
                PatternTime::Processing
            }
            Ok(DataType::Timestamp(..)) => PatternTime::Event,
            _ => PatternTime::End,
        }
    }

    /// Returns whether the watermark of the input bounds the first sort key.
    pub fn follows_watermark(&self, input: &Properties) -> bool {
        self.time(input) == PatternTime::Event
            && !self.rule.is_batch
            && follows_watermark(&self.order_by[0].expr, self.input.schema(), input)
    }
}

impl Node for Recognize {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        let waits = self.follows_watermark(input);
        // Without a watermark, no row is late at a window.
        let is_timed = self.time(input) == PatternTime::Event;
        let time = |value: &MatchValue| {
            (is_timed && value.navigation == Navigation::MatchTime).then_some(TimeColumn::Event)
        };
        Ok(Properties {
            times: self.values.iter().take(self.schema.fields().len()).map(time).collect(),
            watermark: if waits { input.watermark } else { OutputWatermark::None },
            waits,
            state: if self.rule.within_ms.is_some() { State::Interval } else { State::EveryRow },
            ..Properties::plain(0, input.bounded)
        })
    }
}

impl UserDefinedLogicalNodeCore for Recognize {
    unary_node!("MatchRecognize", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        let order_by = self.order_by.iter().map(|sort| &sort.expr);
        let values = self.values.iter().filter_map(|value| value.expr.as_ref());
        self.keys.iter().chain(order_by).chain(values).cloned().collect()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.values.iter().map(|value| value.name.clone()).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = RowPattern::text_of(&self.rule.pattern, &self.rule.variables);
        let keys: Vec<_> = self.keys.iter().map(ToString::to_string).collect();
        let order: Vec<_> = self.order_by.iter().map(|sort| sort.expr.to_string()).collect();
        write!(
            f,
            "MatchRecognize: ({pattern}) by [{}] for each [{}]",
            order.join(", "),
            keys.join(", ")
        )
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let (mut keys, mut order_by) = (self.keys.clone(), self.order_by.clone());
        let (mut values, mut exprs) = (self.values.clone(), exprs.into_iter());
        let places = (keys.iter_mut().chain(order_by.iter_mut().map(|sort| &mut sort.expr)))
            .chain(values.iter_mut().filter_map(|value| value.expr.as_mut()));
        for place in places {
            *place = exprs.next().ok_or_else(|| plan_datafusion_err!("too few expressions"))?;
        }
        let (rule, conditions) = (Arc::clone(&self.rule), self.conditions.clone());
        Self::try_new(one(inputs)?, (keys, order_by), values, rule, conditions)
    }

    fn necessary_children_exprs(&self, _output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![Vec::new()])
    }
}
