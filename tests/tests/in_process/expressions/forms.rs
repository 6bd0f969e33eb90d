//! Writes an expression as queries that must agree, and compares them.

use super::engines::{Engines, Mode, Outcome};
use super::expression::{Expression, Value};
use super::grammar::Grammar;
use crate::plans::random::Random;

/// The rows of the table. The first has the expression's own values, the others values of the same types.
const ROWS: usize = 8;

/// Syntax whose result may not depend on one of its operands. The optimizer may skip that operand, and
/// with it an error.
const SKIPS_OPERANDS: &[&str] = &["AND", " OR ", "NULL", "CASE", "coalesce", "LIKE", " IN ", "ANY"];

/// What the forms of an expression have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Agreement {
    Value,
    Error,
    Refusal,
}

/// A form that disagrees with the unoptimized one, or that has an internal error.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) kind: String,
    pub(super) detail: String,
}

/// An expression over a table with a column for each of its values.
struct Forms<'a> {
    expression: &'a Expression,
    /// The values of each column.
    columns: Vec<Vec<String>>,
}

/// Evaluates an expression in each form. The seed chooses the other rows, the values that stay
/// constants, and the engines.
pub(super) fn check(
    expression: &Expression,
    seed: u64,
    grammar: &Grammar,
    engines: &Engines,
) -> Result<Agreement, Fault> {
    let mut random = Random::new(!seed);
    let mut mode = || *random.pick(&[Mode::Streaming, Mode::Batch]);
    let [constant_mode, column_mode, mixed_mode] = [mode(), mode(), mode()];
    let forms = Forms::new(expression, grammar, &mut random);
    let run = |query: String, mode| Run { outcome: engines.run(&query, mode), query, mode };
    let over_columns = forms.sql(|_| true);
    let mut rows = ROWS;
    let mut reference = run(forms.select(&over_columns, rows), Mode::Unoptimized).checked()?;
    if reference.outcome.as_ref().is_err_and(|failure| !failure.is_planning) {
        rows = 1;
        reference = run(forms.select(&over_columns, rows), Mode::Unoptimized).checked()?;
    }
    let compare = |form: &str, other: Run, expected: &dyn Fn(&[String]) -> Vec<String>| {
        let text = forms.sql(|_| false);
        let may_skip = SKIPS_OPERANDS.iter().any(|syntax| text.contains(syntax));
        reference.compare(form, &other.checked()?, expected, may_skip)
    };
    let first = |values: &[String]| values[..1].to_vec();
    compare("constant", run(format!("SELECT {}", forms.sql(|_| false)), constant_mode), &first)?;
    compare("column", run(forms.select(&over_columns, rows), column_mode), &<[_]>::to_vec)?;
    if forms.columns.len() > 1 {
        let mixed = forms.sql(|_| random.percent(50));
        compare("mixed", run(forms.select(&mixed, 1), mixed_mode), &first)?;
    }
    let is_boolean = |value: &String| value == "true" || value == "false";
    if reference.outcome.as_ref().is_ok_and(|values| values.iter().any(is_boolean)) {
        let query = format!("{} WHERE {over_columns}", forms.select("id", rows));
        compare("filter", run(query, mixed_mode), &|values| {
            (0..values.len()).filter(|id| values[*id] == "true").map(|id| id.to_string()).collect()
        })?;
    }
    Ok(match reference.outcome {
        Ok(_) => Agreement::Value,
        Err(failure) if failure.is_planning => Agreement::Refusal,
        Err(_) => Agreement::Error,
    })
}

impl<'a> Forms<'a> {
    fn new(expression: &'a Expression, grammar: &Grammar, random: &mut Random) -> Self {
        let mut columns = Vec::new();
        expression.sql(&mut |kind, value| {
            let values = grammar.values(kind).iter();
            let alike: Vec<_> = values.filter(|other| other.sql_type == value.sql_type).collect();
            let others = (1..ROWS).map(|_| *random.pick(&alike));
            columns.push(std::iter::once(value).chain(others).map(Value::sql).collect());
            String::new()
        });
        Self { expression, columns }
    }

    /// Returns the expression, with columns in place of the chosen values.
    fn sql(&self, mut is_column: impl FnMut(usize) -> bool) -> String {
        let mut places = 0..;
        self.expression.sql(&mut |_, value| match places.next().filter(|place| is_column(*place)) {
            Some(place) => format!("c{place}"),
            None => value.sql(),
        })
    }

    /// Returns a query over the first rows of the table.
    fn select(&self, item: &str, rows: usize) -> String {
        let row = |id: usize| {
            let values = self.columns.iter().map(|values| values[id].clone());
            format!(
                "({})",
                std::iter::once(id.to_string()).chain(values).collect::<Vec<_>>().join(", ")
            )
        };
        let rows = (0..rows).map(row).collect::<Vec<_>>().join(", ");
        let names = (0..self.columns.len()).map(|place| format!("c{place}"));
        let names = std::iter::once("id".to_owned()).chain(names).collect::<Vec<_>>().join(", ");
        format!("SELECT {item} FROM (VALUES {rows}) AS t ({names})")
    }
}

/// A query that has run.
struct Run {
    query: String,
    mode: Mode,
    outcome: Outcome,
}

impl Run {
    fn checked(self) -> Result<Self, Fault> {
        if self.outcome.as_ref().is_err_and(|failure| failure.is_internal) {
            return Err(Fault { kind: "internal error".to_owned(), detail: self.describe() });
        }
        Ok(self)
    }

    /// Compares another form with this unoptimized one. `expected` derives its values from ours.
    fn compare(
        &self,
        form: &str,
        other: &Self,
        expected: &dyn Fn(&[String]) -> Vec<String>,
        may_skip: bool,
    ) -> Result<(), Fault> {
        let problem = match (&self.outcome, &other.outcome) {
            (Ok(values), Ok(found)) if expected(values) != *found => "has another value",
            // Constants are checked before a query runs, even in an operand that no row reaches.
            (Ok(_), Err(failure)) if !(failure.is_planning && may_skip) => "fails",
            (Err(failure), Ok(_)) if !failure.is_planning && !may_skip => "does not fail",
            _ => return Ok(()),
        };
        let detail = format!("{}\n{}", self.describe(), other.describe());
        Err(Fault { kind: format!("the {form} form {problem}"), detail })
    }

    fn describe(&self) -> String {
        let result = match &self.outcome {
            Ok(values) => values.join(" | "),
            Err(failure) => format!("error: {}", failure.message),
        };
        format!("{:?}: {}\n  => {result}", self.mode, self.query)
    }
}
