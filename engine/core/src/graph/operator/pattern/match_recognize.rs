//! The spec of `MatchRecognize`.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;

use super::row_pattern::RowPattern;
use crate::Result;
use crate::graph::check::{check_columns, ensure};
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::{fields, variants};
use crate::graph::identity::canonical;
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{AggregateCall, ColumnOrigins, Facts, OperatorNode, SortKey, Spec};
use crate::wording::{describe_ms, expression_sql};

/// Finds the matches of a pattern among the ordered rows of each key, and emits one row for each.
///
/// Output columns: the references that `outputs` names.
#[derive(Debug, Clone, PartialEq)]
pub struct MatchRecognizeSpec {
    /// Indices of the PARTITION BY columns.
    pub keys: Vec<usize>,
    /// The order of a key's rows. It is empty for processing time.
    pub order_by: Vec<SortKey>,
    /// When a row has its place in that order.
    pub time: PatternTime,
    /// The names of the pattern variables.
    pub variables: Vec<String>,
    /// The pattern, as a sequence.
    pub pattern: Vec<RowPattern>,
    /// WITHIN: the last row of a match is less than this much later than the first.
    pub within_ms: Option<i64>,
    /// Where the search continues after a match.
    pub skip: AfterMatch,
    /// The values that DEFINE and MEASURES take from the rows of a match.
    pub references: Vec<Reference>,
    /// Indices of the references that are emitted.
    pub outputs: Vec<usize>,
    /// A nullable column for each reference.
    pub columns: SchemaRef,
    /// The condition of each variable, over `columns`. Without one, every row satisfies it.
    pub conditions: Vec<Option<PhysicalExprRef>>,
}

fields!(MatchRecognizeSpec {
    keys,
    order_by,
    time,
    variables,
    pattern,
    within_ms,
    skip,
    references,
    outputs,
    columns,
    conditions
});

/// When the rows of a pattern are in their final order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum PatternTime {
    /// When the watermark passes the first sort key.
    Event,
    /// When they arrive.
    Processing,
    /// When the input ends.
    End,
}

variants!(PatternTime { Event, Processing, End });

/// AFTER MATCH SKIP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum AfterMatch {
    /// PAST LAST ROW.
    PastLastRow,
    /// TO NEXT ROW.
    ToNextRow,
    /// TO FIRST or TO LAST of a variable.
    ToVariable {
        /// The variable.
        variable: usize,
        /// Whether it is TO FIRST.
        is_first: bool,
    },
}

variants!(AfterMatch { PastLastRow, ToNextRow, ToVariable { variable, is_first } });

/// One row of a partition, relative to a match.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Hash)]
pub struct RowOfMatch {
    /// The variable among whose rows it is counted, or `None` for all rows of the match.
    pub variable: Option<usize>,
    /// Whether it is counted from the first of those rows, and not from the last.
    pub is_first: bool,
    /// How many of those rows are skipped.
    pub offset: usize,
    /// PREV: how many rows of the partition are then gone back.
    pub back: usize,
}

fields!(RowOfMatch { variable, is_first, offset, back });

/// A value that is computed from the rows of a complete or partial match.
#[derive(Debug, Clone, PartialEq)]
pub enum Reference {
    /// A column of one row. It is NULL if there is no such row.
    Column {
        /// The row.
        row: RowOfMatch,
        /// The index of the input column.
        column: usize,
    },
    /// An aggregate.
    Aggregate {
        /// The variable whose rows are aggregated, or `None` for all rows of the match.
        variable: Option<usize>,
        /// The call, over the input columns.
        call: AggregateCall,
    },
    /// The name of the last row's variable.
    Classifier,
    /// The time at which the match was decided.
    MatchTime,
}

variants!(Reference {
    Column { row, column },
    Aggregate { variable, call },
    Classifier,
    MatchTime,
});

impl Reference {
    /// Returns the variable whose rows it reads, unless it reads all rows.
    #[must_use]
    pub fn variable(&self) -> Option<usize> {
        match self {
            Self::Column { row, .. } => row.variable,
            Self::Aggregate { variable, .. } => *variable,
            Self::Classifier | Self::MatchTime => None,
        }
    }

    fn signature(&self, inputs: &[SchemaRef]) -> String {
        let variable = self.variable().map_or_else(|| "*".to_owned(), |it| it.to_string());
        match self {
            Self::Column { row: RowOfMatch { is_first, offset, back, .. }, column } => {
                format!("{variable} {is_first} {offset} {back} {}", inputs[0].field(*column).name())
            }
            Self::Aggregate { call, .. } => format!("{variable} {}", call.signature(inputs)),
            Self::Classifier => "classifier".to_owned(),
            Self::MatchTime => "time".to_owned(),
        }
    }
}

impl MatchRecognizeSpec {
    fn skip_text(&self, names: &[String]) -> String {
        match self.skip {
            AfterMatch::PastLastRow => "past last row".to_owned(),
            AfterMatch::ToNextRow => "to next row".to_owned(),
            AfterMatch::ToVariable { variable, is_first } => {
                format!("to {} {}", if is_first { "first" } else { "last" }, names[variable])
            }
        }
    }
}

impl Spec for MatchRecognizeSpec {
    fn facts(&self) -> Facts {
        let key = |output: &usize| match self.references.get(*output)? {
            Reference::Column { row, column } if *row == RowOfMatch::default() => {
                self.keys.contains(column).then_some(*column)
            }
            _ => None,
        };
        let origins = ColumnOrigins::Moved(self.outputs.iter().map(key).collect());
        let state = "rows above the watermark, and those of partial matches";
        Facts::keeping("MatchRecognize", state, &self.keys).by_order(true).with(origins)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let (input, count) = (&node.inputs[0], self.variables.len());
        check_columns(&self.keys, input, "a key")?;
        check_order(&self.order_by, input)?;
        check_columns(&self.outputs, &self.columns, "a measure")?;
        for reference in &self.references {
            if let Reference::Column { column, .. } = reference {
                check_columns(&[*column], input, "a value of a match")?;
            }
        }
        let is_valid = RowPattern::has_variables_below(&self.pattern, count)
            && !RowPattern::can_be_empty(&self.pattern)
            && RowPattern::size_of(&self.pattern) <= RowPattern::SIZE_MAX
            && !matches!(self.skip, AfterMatch::ToVariable { variable, .. } if variable >= count)
            && self.references.iter().filter_map(Reference::variable).all(|it| it < count)
            && self.conditions.len() == count
            && self.columns.fields().len() == self.references.len()
            && node.output.fields().len() == self.outputs.len()
            && (self.time != PatternTime::Event || !self.order_by.is_empty());
        ensure(is_valid, || "the parts of a pattern do not fit together".to_owned())
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let order = match self.time {
            PatternTime::Processing => "arrival".to_owned(),
            PatternTime::Event | PatternTime::End => explain_order(&self.order_by, &inputs[0]),
        };
        let within = self.within_ms.map(|ms| format!(" within {}", describe_ms(ms)));
        let conditions = self.variables.iter().zip(&self.conditions);
        let conditions = conditions
            .filter_map(|(name, it)| Some(format!("{name} AS {}", expression_sql(it.as_ref()?))));
        format!(
            "keys [{}], by {order}, pattern ({}){}, skip {}, [{}]",
            list(names(&self.keys, &inputs[0])),
            RowPattern::text_of(&self.pattern, &self.variables),
            within.unwrap_or_default(),
            self.skip_text(&self.variables),
            list(conditions),
        )
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let numbers: Vec<_> = (0..self.variables.len()).map(|it| it.to_string()).collect();
        let references: Vec<_> = self.references.iter().map(|it| it.signature(inputs)).collect();
        let fields = references.iter().zip(self.columns.fields());
        let fields = fields.map(|(name, field)| Field::new(name, field.data_type().clone(), true));
        let columns = [Arc::new(Schema::new(fields.collect::<Vec<_>>()))];
        let time = match self.time {
            PatternTime::Event => "event",
            PatternTime::Processing => "processing",
            PatternTime::End => "end",
        };
        vec![
            format!("match-recognize {time} {}", self.within_ms.unwrap_or(0)),
            terse(names(&self.keys, &inputs[0])),
            order_signature(&self.order_by, &inputs[0]),
            RowPattern::text_of(&self.pattern, &numbers),
            self.skip_text(&numbers),
            terse(self.conditions.iter().map(|it| canonical::optional(it.as_ref(), &columns))),
            terse(self.outputs.iter().map(|output| references[*output].clone())),
        ]
    }
}
