//! Prepares the rows that windows are assigned to, and restores their columns afterwards.
//!
//! A window node needs its time as a column, and the names of the window columns to be free.

use datafusion::common::{Column, DFSchemaRef};
use datafusion::error::Result;
use datafusion::logical_expr::builder::project;
use datafusion::logical_expr::{Expr, LogicalPlan, ident};
use rainstorm_core::graph::Window;
use rainstorm_core::time::Zone;

use super::time::Time;
use crate::inspect::internal_name;
use crate::stream::{TimeDomain, WINDOW_COLUMNS, WindowTable, WithoutWatermark, plan_of};

/// The input of a window node.
pub(super) struct Rows {
    /// The table's columns in their order, and possibly the time.
    pub(super) plan: LogicalPlan,
    /// The table's schema.
    table: DFSchemaRef,
}

impl Rows {
    /// Prepares a table. Also returns the time column, or `None` for processing time.
    pub(super) fn of(
        table: LogicalPlan,
        time: Time,
        domain: Option<TimeDomain>,
    ) -> Result<(Self, Option<Expr>)> {
        let schema = DFSchemaRef::clone(table.schema());
        let is_taken = |name: &str| WINDOW_COLUMNS.contains(&name);
        let renamed = |(index, column): (usize, Column)| {
            if is_taken(&column.name) {
                Expr::Column(column).alias(internal_name(format!("column {index}"), &[&schema]))
            } else {
                Expr::Column(column)
            }
        };
        let mut columns: Vec<Expr> =
            schema.columns().into_iter().enumerate().map(renamed).collect();
        let name = internal_name("event time", &[&schema]);
        if let Time::Field(field) = &time {
            columns.push(field.clone().unalias().alias(&name));
        }
        let is_unchanged = columns.iter().all(|column| matches!(column, Expr::Column(_)));
        let plan = if is_unchanged { table } else { project(table, columns)? };
        let plan = if domain.is_some() { plan } else { plan_of(WithoutWatermark { input: plan }) };
        let rows = Self { plan, table: schema };
        let time = match time {
            Time::Column(column) => Some(rows.column(&column)?),
            Time::Field(_) => Some(ident(name)),
            Time::Arrival { .. } => None,
        };
        Ok((rows, time))
    }

    /// Returns a column of the table under its present name.
    pub(super) fn column(&self, column: &Column) -> Result<Expr> {
        Ok(self.plan.schema().qualified_field(self.table.index_of_column(column)?).into())
    }

    /// Appends the time at which each row arrives, as the end of a window of `size_ms`, and returns
    /// that column. It is an instant if there is a zone.
    pub(super) fn append_arrival(&mut self, zone: Option<Zone>, size_ms: i64) -> Result<Expr> {
        let name = internal_name("time of arrival", &[self.plan.schema()]);
        let columns = self.plan.schema().columns().into_iter().map(Expr::Column);
        let window = Window::Tumble { size_ms, offset_ms: 0 };
        let instants =
            WindowTable::try_new(self.plan.clone(), window, None, zone.and(Some(Zone::UTC)))?;
        let [.., time] = WINDOW_COLUMNS.map(ident);
        self.plan = project(plan_of(instants), columns.chain([time.alias(&name)]))?;
        Ok(ident(name))
    }

    /// Returns the table's columns of a window node over these rows, and then its window columns
    /// under `names`.
    pub(super) fn restore(&self, windows: LogicalPlan, names: [&str; 3]) -> Result<LogicalPlan> {
        if names == WINDOW_COLUMNS && *self.plan.schema() == self.table {
            return Ok(windows);
        }
        let named = |found: Column, wanted: Column| {
            if found == wanted {
                Expr::Column(found)
            } else {
                Expr::Column(found).alias_qualified(wanted.relation, wanted.name)
            }
        };
        let table = self.plan.schema().columns().into_iter().zip(self.table.columns());
        let added =
            WINDOW_COLUMNS.map(Column::from_name).into_iter().zip(names.map(Column::from_name));
        project(windows, table.chain(added).map(|(found, wanted)| named(found, wanted)))
    }
}
