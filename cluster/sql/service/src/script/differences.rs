//! What VERIFY has found, and the rows in which it says so.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::status::Verdict;

/// How many differing rows of each side are shown.
const SHOWN_ROWS: u64 = 10;
/// How many characters of a value are shown.
const SHOWN_CHARACTERS: usize = 100;

/// The side that has a row which the other lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// The verified relation should have the row.
    Missing,
    /// It should not.
    Extra,
}

/// The result for one relation.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    relation: String,
    /// The number of rows that it should have.
    pub(super) compared_rows: u64,
    /// The numbers of missing and extra rows.
    counts: [u64; 2],
    shown: Vec<(Side, String)>,
    /// The number of rows that a mirror cannot hold as its database has them.
    pub(super) lossy_rows: u64,
    /// Describes what those rows have lost.
    pub(super) losses: Vec<String>,
    /// Describes the late rows that a view lacks.
    pub(super) late_rows: Option<String>,
    is_repaired: bool,
    /// Why its rows may rightly differ.
    pub(super) doubt: Option<String>,
    pub(super) remarks: Vec<String>,
}

impl Outcome {
    pub(super) fn new(relation: &str) -> Self {
        Self { relation: relation.to_owned(), ..Self::default() }
    }

    pub(super) fn unverifiable(relation: &str, reason: &str) -> Self {
        Self { doubt: Some(reason.to_owned()), ..Self::new(relation) }
    }

    /// Notes a row that only one side has.
    pub(super) fn add(&mut self, side: Side, rows: &RecordBatch, row: usize) {
        self.counts[side as usize] += 1;
        if self.counts[side as usize] <= SHOWN_ROWS {
            self.shown.push((side, row_text(rows, row)));
        }
    }

    /// Returns the number of rows that are known to be wrong.
    pub(super) fn differing_rows(&self) -> u64 {
        if self.doubt.is_some() { 0 } else { self.counts.iter().sum::<u64>() + self.lossy_rows }
    }

    pub(super) fn has_only_extra_rows(&self) -> bool {
        matches!(self.counts, [0, extra] if extra > 0)
    }

    /// Returns whether a repair has any rows to correct.
    pub(super) fn needs_repair(&self) -> bool {
        self.doubt.is_none() && self.counts != [0, 0]
    }

    /// Returns the result of a repair of these differences, given the comparison that has followed it.
    pub(super) fn after_repair(self, mut second: Self) -> Self {
        match second.verdict() {
            Verdict::Equal => {
                return Self {
                    is_repaired: true,
                    lossy_rows: 0,
                    losses: Vec::new(),
                    late_rows: second.late_rows,
                    ..self
                };
            }
            Verdict::Unverifiable => {
                second.doubt =
                    second.doubt.map(|doubt| format!("the repair could not be checked: {doubt}"));
            }
            Verdict::Different | Verdict::Repaired => second.remarks.push(format!(
                "the repair is incomplete: {} differed before it",
                counted(self.differing_rows(), "row")
            )),
        }
        second
    }

    /// Returns the text of the column `detail`.
    pub(super) fn detail(&self) -> Option<String> {
        self.doubt.clone().or_else(|| (!self.remarks.is_empty()).then(|| self.remarks.join("; ")))
    }

    pub(super) fn verdict(&self) -> Verdict {
        match self.differing_rows() {
            _ if self.doubt.is_some() => Verdict::Unverifiable,
            0 => Verdict::Equal,
            _ if self.is_repaired => Verdict::Repaired,
            _ => Verdict::Different,
        }
    }
}

/// Returns a number with a noun, as in "1 row" or "2 rows".
pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn row_text(rows: &RecordBatch, row: usize) -> String {
    let options = FormatOptions::new().with_null("NULL");
    let values = rows.schema_ref().fields().iter().zip(rows.columns()).map(|(field, column)| {
        let text = ArrayFormatter::try_new(column, &options)
            .map_or_else(|_| "?".to_owned(), |values| values.value(row).to_string());
        format!("{} = {}", field.name(), text.chars().take(SHOWN_CHARACTERS).collect::<String>())
    });
    values.collect::<Vec<_>>().join(", ")
}

/// The columns of VERIFY.
pub(super) fn verify_columns() -> SchemaRef {
    let text = |name| Field::new(name, DataType::Utf8View, true);
    let number = |name| Field::new(name, DataType::Int64, true);
    Arc::new(Schema::new(vec![
        text("relation"),
        text("result"),
        number("compared_rows"),
        number("differing_rows"),
        text("detail"),
    ]))
}

/// Returns a row for each relation, followed by its first rows that differ and by its losses.
pub(super) fn verify_rows(outcomes: &[Outcome]) -> Result<RecordBatch> {
    let mut rows = Vec::new();
    let details: Vec<_> = outcomes.iter().map(Outcome::detail).collect();
    for (outcome, detail) in outcomes.iter().zip(&details) {
        let (name, is_certain) = (outcome.relation.as_str(), outcome.doubt.is_none());
        let counts = [outcome.compared_rows, outcome.differing_rows()]
            .map(|count| is_certain.then_some(count.cast_signed()));
        rows.push(([Some(name), Some(outcome.verdict().name()), detail.as_deref()], counts));
        for (side, row) in outcome.shown.iter().filter(|_| is_certain) {
            rows.push((
                [
                    Some(name),
                    Some(if *side == Side::Missing { "missing" } else { "extra" }),
                    Some(row),
                ],
                [None; 2],
            ));
        }
        if let Some(late) = &outcome.late_rows {
            rows.push(([Some(name), Some("late"), Some(late)], [None; 2]));
        }
        for loss in &outcome.losses {
            rows.push(([Some(name), Some("lost"), Some(loss)], [None; 2]));
        }
    }
    let text = |index: usize| {
        Arc::new(rows.iter().map(|row| row.0[index]).collect::<StringViewArray>()) as ArrayRef
    };
    let number = |index: usize| {
        Arc::new(rows.iter().map(|row| row.1[index]).collect::<Int64Array>()) as ArrayRef
    };
    RecordBatch::try_new(verify_columns(), vec![text(0), text(1), number(0), number(1), text(2)])
        .map_err(|error| Error::compute("show differences", error))
}
