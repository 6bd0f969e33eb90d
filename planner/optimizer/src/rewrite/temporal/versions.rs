//! Turns the plan of a changing table into that of its versions.
//!
//! Operators that keep the current rows gather their changes, and would hide a version that is soon
//! replaced. They are removed, because the join keeps the rows itself. A filter becomes a column: a
//! version that fails it must still end the previous one.

use datafusion::common::DFSchema;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Expr, Filter, LogicalPlan, LogicalPlanBuilder, SortExpr, TableScan, Window, lit,
};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::{
    ChangelogNormalize, Results, StateTtl, TemporalTable, Watermark, column_of, derive, is_arrival,
    node_of, rank_bound, unaliased,
};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::graph::ChangelogMode;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use sqlparser::tokenizer::Span;

/// The versions of a table. The plan has the table's columns, followed by one for each role.
pub(super) struct Versions {
    pub(super) plan: LogicalPlan,
    roles: Vec<Role>,
    /// The columns of the primary key.
    pub(super) key: Vec<usize>,
    /// The column of a `ROW_NUMBER` that has yet to be restricted to 1.
    number: Option<usize>,
}

/// What an added column says about a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Since when it is valid.
    Time,
    /// It is false if the version is no row of the table.
    Exists,
    /// It orders the versions with one time.
    Order { asc: bool, nulls_first: bool },
}

/// Returns the error for a table that has no versions.
pub(super) fn unversioned(why: &str) -> DataFusionError {
    let message = format!("FOR SYSTEM_TIME AS OF needs a versioned table, but {why}");
    let help = "use a table with a PRIMARY KEY and, for an event time, a WATERMARK; or a view that \
                keeps the last row of each key with ROW_NUMBER";
    fail(SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message).with_help(help))
}

impl Versions {
    /// Finds the versions of a plan. Unless `is_timed`, only the last version of each key counts.
    pub(super) fn of(plan: &LogicalPlan, is_timed: bool) -> Result<Self> {
        let versions = Self::find(plan, is_timed)?;
        if versions.number.is_some() {
            return Err(unversioned("its ROW_NUMBER is not restricted to 1"));
        }
        Ok(versions)
    }

    /// Returns the added columns with their roles.
    pub(super) fn added(&self) -> impl Iterator<Item = (Role, Expr)> {
        let columns = self.plan.schema().iter().skip(self.width());
        self.roles.iter().copied().zip(columns.map(Expr::from))
    }

    fn width(&self) -> usize {
        self.plan.schema().fields().len() - self.roles.len()
    }

    fn find(plan: &LogicalPlan, is_timed: bool) -> Result<Self> {
        let below = || Self::find(plan.inputs()[0], is_timed);
        match plan {
            LogicalPlan::TableScan(scan) => Self::of_scan(scan),
            LogicalPlan::Window(window) => Self::of_numbering(window, is_timed),
            LogicalPlan::Filter(filter) => below()?.filtered(filter),
            LogicalPlan::Projection(select) => {
                below()?.projected(&select.expr, select.input.schema())
            }
            LogicalPlan::SubqueryAlias(alias) => {
                let versions = below()?;
                let plan = LogicalPlanBuilder::from(versions.plan).alias(alias.alias.clone())?;
                Ok(Self { plan: plan.build()?, ..versions })
            }
            _ if let Some(watermark) = node_of::<Watermark>(plan) => {
                let mut versions = below()?;
                if is_timed {
                    versions.plan = plan.with_new_exprs(plan.expressions(), vec![versions.plan])?;
                    versions.add(Role::Time, watermark.time.clone())?;
                }
                Ok(versions)
            }
            _ if node_of::<ChangelogNormalize>(plan).is_some()
                || node_of::<TemporalTable>(plan).is_some()
                || node_of::<StateTtl>(plan).is_some() =>
            {
                below()
            }
            // The rows of a changelog table without a key.
            LogicalPlan::Unnest(_) => Err(unversioned("it has no PRIMARY KEY")),
            _ => Err(unversioned("its query does more than filter and compute columns")),
        }
    }

    fn of_scan(scan: &TableScan) -> Result<Self> {
        let table = CatalogTable::definition_of(&scan.source);
        if table.is_some_and(|table| table.key() != table.primary_key) {
            return Err(unversioned(&format!(
                "'{}' keeps no versions of its rows, because its PRIMARY KEY was added later",
                scan.table_name
            )));
        }
        let key = table.into_iter().flat_map(|table| &table.primary_key);
        let key: Option<Vec<_>> =
            key.map(|name| Some(scan.projected_schema.fields().find(name)?.0)).collect();
        let key = key.filter(|key| !key.is_empty());
        let key =
            key.ok_or_else(|| unversioned(&format!("'{}' has no PRIMARY KEY", scan.table_name)))?;
        Ok(Self {
            plan: LogicalPlan::TableScan(scan.clone()),
            roles: Vec::new(),
            key,
            number: None,
        })
    }

    /// Every input row of a deduplication is a version, and gets the number 1.
    fn of_numbering(window: &Window, is_timed: bool) -> Result<Self> {
        let refusal = || {
            unversioned("its OVER does not number the insertions of each key by descending time")
        };
        let [numbering] = window.window_expr.as_slice() else { return Err(refusal()) };
        let Expr::WindowFunction(call) = unaliased(numbering) else { return Err(refusal()) };
        let (schema, input) =
            (window.input.schema(), derive(&window.input, Results::Changes)?.properties);
        let key: Option<Vec<_>> =
            call.params.partition_by.iter().map(|it| column_of(it, schema)).collect();
        let (Some(key), Some((time, others))) = (key, call.params.order_by.split_first()) else {
            return Err(refusal());
        };
        if call.fun.name() != "row_number" || time.asc || input.changes == ChangelogMode::Retract {
            return Err(refusal());
        }
        let number = schema.fields().len();
        let first = lit(1_i64).alias(window.schema.field(number).name());
        let plan = LogicalPlanBuilder::from(window.input.clone());
        let plan = plan.project(schema.iter().map(Expr::from).chain([first]))?.build()?;
        let mut versions = Self { plan, roles: Vec::new(), key, number: Some(number) };
        if is_arrival(&time.expr, schema, &input) {
            return if is_timed {
                Err(unversioned("it is ordered by processing time"))
            } else {
                Ok(versions)
            };
        }
        versions.add(Role::Time, time.expr.clone())?;
        // The row that gets the number 1 is the last version.
        for SortExpr { expr, asc, nulls_first } in others {
            versions.add(Role::Order { asc: !asc, nulls_first: !nulls_first }, expr.clone())?;
        }
        Ok(versions)
    }

    fn add(&mut self, role: Role, value: Expr) -> Result<()> {
        let schema = self.plan.schema().clone();
        let name = internal_name(format!("version {}", self.roles.len()), &[&schema]);
        let columns = schema.iter().map(Expr::from).chain([value.alias(name)]);
        self.plan =
            LogicalPlanBuilder::from(std::mem::take(&mut self.plan)).project(columns)?.build()?;
        self.roles.push(role);
        Ok(())
    }

    fn filtered(mut self, filter: &Filter) -> Result<Self> {
        let number = self.number.map(|it| filter.input.schema().qualified_field(it).into());
        for predicate in split_conjunction(&filter.predicate) {
            let bound =
                number.as_ref().and_then(|number| rank_bound(&without_casts(predicate), number));
            if bound == Some((1, true)) {
                self.number = None;
            } else if self.number.is_none()
                || !predicate.column_refs().iter().any(|it| Some(*it) == number.as_ref())
            {
                self.add(Role::Exists, predicate.clone())?;
            }
        }
        Ok(self)
    }

    fn projected(self, exprs: &[Expr], input: &DFSchema) -> Result<Self> {
        let place =
            |column: usize| exprs.iter().position(|expr| column_of(expr, input) == Some(column));
        let key: Option<Vec<_>> = self.key.iter().copied().map(place).collect();
        let key = key.ok_or_else(|| unversioned("its query leaves out a column of the key"))?;
        let unrestricted = || unversioned("its ROW_NUMBER is not restricted to 1");
        let number =
            self.number.map(|number| place(number).ok_or_else(unrestricted)).transpose()?;
        let columns: Vec<_> = exprs.iter().cloned().chain(self.added().map(|(_, it)| it)).collect();
        let plan = LogicalPlanBuilder::from(self.plan).project(columns)?.build()?;
        Ok(Self { plan, roles: self.roles, key, number })
    }
}

/// Removes the casts that coercion has put around the operands of a comparison.
fn without_casts(predicate: &Expr) -> Expr {
    let bare = |operand: &Expr| match operand {
        Expr::Cast(cast) => cast.expr.clone(),
        other => Box::new(other.clone()),
    };
    let mut predicate = predicate.clone();
    if let Expr::BinaryExpr(comparison) = &mut predicate {
        (comparison.left, comparison.right) = (bare(&comparison.left), bare(&comparison.right));
    }
    predicate
}
