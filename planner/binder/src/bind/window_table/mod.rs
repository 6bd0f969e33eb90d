//! Plans the windowing table functions, such as
//! `TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL …))`.

pub(super) mod emit;
mod rows;
mod session;
mod time;

use datafusion::common::{Column, DFSchema, TableReference};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, LogicalPlan};
use rainstorm_core::graph::Window;
use rainstorm_core::semantics::{Semantics, SemanticsVersion};
use rainstorm_core::time::Zone;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};
use rainstorm_parser::hint;
use rainstorm_parser::interval::interval_ms;
use rainstorm_parser::parse::PARTITION;
use sqlparser::ast::{
    Expr as SqlExpr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName, Spanned,
    TableAlias, TableFactor,
};
use sqlparser::tokenizer::Span;

use self::rows::Rows;
use self::time::Time;
use crate::stream::{TimeDomain, WINDOW_COLUMNS, WindowTable, plan_of};

/// Plans windowing table functions. `TABLE(…)` around the call is optional, and so are `TABLE` and
/// `DESCRIPTOR` inside it, as in RisingWave.
#[derive(Debug)]
pub(super) struct WindowTablePlanner(pub(super) Semantics);

/// The windowing table functions with the names of their arguments.
const FUNCTIONS: &[(&str, &[&str])] = &[
    ("TUMBLE", &["DATA", "TIMECOL", "SIZE", "OFFSET"]),
    ("HOP", &["DATA", "TIMECOL", "SLIDE", "SIZE", "OFFSET"]),
    ("CUMULATE", &["DATA", "TIMECOL", "STEP", "SIZE", "OFFSET"]),
    ("SESSION", &["DATA", "TIMECOL", "GAP"]),
];

struct Call {
    function: &'static str,
    names: &'static [&'static str],
    args: Vec<FunctionArg>,
    alias: Option<TableAlias>,
    /// The position of the function's name.
    span: Span,
    semantics: Semantics,
}

/// Marks a call that was a group window. Users cannot write this or the following argument names.
pub(super) const GROUPED: &str = "GROUP BY";
/// Requires an event-time window, because the query uses TUMBLE_ROWTIME.
pub(super) const ROWTIME: &str = "its ROWTIME";
/// Requires a processing-time window, because the query uses TUMBLE_PROCTIME.
pub(super) const PROCTIME: &str = "its PROCTIME";

/// Carries the other GROUP BY keys of a group window, which partition its sessions.
pub(super) const KEYS: &str = "its keys";
/// Marks a subquery of which only FROM and WHERE are used, so that its tables keep their names.
pub(super) const UNSELECTED: &str = "its FROM";

/// Makes a group window call its columns [`RENAMED_COLUMNS`].
pub(super) const RENAMED: &str = "its own names";
/// The names of a group window's columns if its table has a column such as `window_start`.
pub(super) const RENAMED_COLUMNS: [&str; 3] =
    ["start of the window", "end of the window", "time of the window"];

/// The error of a group window that must be planned again with [`RENAMED`].
#[derive(Debug, thiserror::Error)]
#[error("the table of a group window already has window columns")]
pub(super) struct NamesTaken;

impl NamesTaken {
    /// Returns whether this is the cause of an error.
    pub(super) fn caused(error: &DataFusionError) -> bool {
        matches!(error.find_root(), DataFusionError::External(cause) if cause.is::<Self>())
    }
}

/// Returns the names of a windowing function's arguments.
pub(super) fn argument_names(function: &str) -> &'static [&'static str] {
    FUNCTIONS.iter().find(|(known, _)| *known == function).map_or(&[], |(_, names)| *names)
}

impl RelationPlanner for WindowTablePlanner {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let Some(call) = call_of(&relation, self.0) else {
            if let TableFactor::TableFunction { expr, .. } = &relation {
                let message = format!("table function {expr} is not supported");
                return Err(fail(unsupported(expr.span(), message)));
            }
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let plan =
            if call.function == "SESSION" { call.sessions(context)? } else { call.plan(context)? };
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, call.alias))))
    }
}

fn call_of(relation: &TableFactor, semantics: Semantics) -> Option<Call> {
    let (name, args, alias, span) = match relation {
        TableFactor::TableFunction { expr: SqlExpr::Function(call), alias } => {
            let FunctionArguments::List(list) = &call.args else { return None };
            (&call.name, &list.args, alias, call.name.span())
        }
        TableFactor::Table { name, alias, args: Some(args), .. } => {
            (name, &args.args, alias, name.span())
        }
        TableFactor::Function { name, args, alias, .. } => (name, args, alias, name.span()),
        _ => return None,
    };
    let wanted = name.to_string().to_uppercase();
    let (function, names) = FUNCTIONS.iter().copied().find(|(known, _)| *known == wanted)?;
    Some(Call { function, names, args: args.clone(), alias: alias.clone(), span, semantics })
}

/// Returns the longest period that contains no bound of a window, in any zone. Today's offsets are
/// whole minutes. A finer processing time would only wake the task more often.
fn resolution_ms(window: Window) -> i64 {
    fn gcd(a: i64, b: i64) -> i64 {
        if b == 0 { a.abs() } else { gcd(b, a % b) }
    }
    let lengths = match window {
        Window::Tumble { size_ms, offset_ms } => [size_ms, size_ms, offset_ms],
        Window::Hop { size_ms, slide_ms, offset_ms } => [size_ms, slide_ms, offset_ms],
        Window::Cumulate { size_ms, step_ms, offset_ms } => [size_ms, step_ms, offset_ms],
    };
    lengths.into_iter().fold(60_000, gcd)
}

impl Call {
    fn plan(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        let input = self.input(context)?;
        let (time, domain) = self.time(&input, context)?;
        self.check_kind(domain != Some(TimeDomain::Clock))?;
        let length = |name, context: &mut dyn RelationPlannerContext| match self.argument(name)? {
            Some(expr) => milliseconds(expr, context),
            None => Err(self.wrong(format!("{} requires the argument {name}", self.function))),
        };
        let offset_ms = match self.argument("OFFSET")? {
            Some(expr) => milliseconds(expr, context)?,
            None => 0,
        };
        let size_ms = length("SIZE", context)?;
        let window = match self.function {
            "TUMBLE" => Window::Tumble { size_ms, offset_ms },
            "HOP" => Window::Hop { size_ms, slide_ms: length("SLIDE", context)?, offset_ms },
            _ => Window::Cumulate { size_ms, step_ms: length("STEP", context)?, offset_ms },
        };
        self.check(&window)?;
        self.check_names(&input)?;
        let zone = self.zone_of(&time);
        let (mut rows, mut time) = Rows::of(input, time, domain)?;
        if time.is_none() && zone.is_some_and(|zone| zone != Zone::UTC) {
            // Only a column can be converted to local time.
            time = Some(rows.append_arrival(zone, resolution_ms(window))?);
        }
        let windows = WindowTable::try_new(rows.plan.clone(), window, time, zone)?;
        rows.restore(plan_of(windows), self.column_names())
    }

    /// Returns the session's zone, unless the time is known not to be an instant.
    fn zone_of(&self, time: &Time) -> Option<Zone> {
        let has_instants = self.semantics.version >= SemanticsVersion::V2;
        let is_plain = matches!(time, Time::Arrival { is_instant: false });
        (has_instants && !is_plain).then_some(self.semantics.zone)
    }

    /// Returns the names of the columns that the call adds.
    fn column_names(&self) -> [&'static str; 3] {
        if self.asked(RENAMED).is_some() { RENAMED_COLUMNS } else { WINDOW_COLUMNS }
    }

    /// Returns the partition keys: those of PARTITION BY, or the other keys of GROUP BY.
    fn keys(&self) -> &[SqlExpr] {
        for arg in &self.args {
            match arg {
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(keys), .. }
                    if name.value == KEYS =>
                {
                    return parts(keys);
                }
                FunctionArg::Unnamed(FunctionArgExpr::Expr(SqlExpr::Prefixed {
                    value, ..
                }))
                | FunctionArg::Named {
                    arg: FunctionArgExpr::Expr(SqlExpr::Prefixed { value, .. }),
                    ..
                } => {
                    if let SqlExpr::Prefixed { prefix, value } = value.as_ref()
                        && prefix.value == PARTITION
                    {
                        return parts(value).get(1..).unwrap_or_default();
                    }
                }
                _ => {}
            }
        }
        &[]
    }

    fn check(&self, window: &Window) -> Result<()> {
        if let Some(key) = self.keys().first() {
            let message = format!("PARTITION BY of {} is not supported", self.function);
            let help = "all keys have the same windows: group by the key";
            return Err(fail(unsupported(key.span(), message).with_help(help)));
        }
        let (size, part, part_name) = match *window {
            Window::Tumble { size_ms, .. } => (size_ms, size_ms, "size"),
            Window::Hop { size_ms, slide_ms, .. } => (size_ms, slide_ms, "slide"),
            Window::Cumulate { size_ms, step_ms, .. } => (size_ms, step_ms, "step"),
        };
        if size <= 0 || part <= 0 {
            return Err(self.wrong(format!("{} requires positive intervals", self.function)));
        }
        if size % part != 0 {
            return Err(self.wrong(format!(
                "{} needs a size that is a multiple of its {part_name}",
                self.function
            )));
        }
        Ok(())
    }

    /// Rejects a table that already has a window column.
    fn check_names(&self, input: &LogicalPlan) -> Result<()> {
        let is_taken = |name: &&str| input.schema().fields().iter().any(|it| it.name() == *name);
        let Some(name) = self.column_names().into_iter().find(is_taken) else {
            return Ok(());
        };
        if self.is_grouped() && self.asked(RENAMED).is_none() {
            return Err(DataFusionError::External(Box::new(NamesTaken)));
        }
        let message =
            format!("{} adds the column '{name}', which the table already has", self.function);
        let error = SqlError::at(SqlErrorCode::Ambiguous, self.span, message);
        Err(fail(error.with_help(format!("rename it in a subquery: {name} AS first_{name}"))))
    }

    fn wrong(&self, message: String) -> DataFusionError {
        let names = if self.is_grouped() { &self.names[1..] } else { self.names };
        let forms = format!("{}({})", self.function, names.join(", "));
        fail(
            SqlError::at(SqlErrorCode::InvalidStatement, self.span, message)
                .with_help(format!("the arguments are {forms}; OFFSET is optional")),
        )
    }

    /// Returns whether the call was written as a group window in GROUP BY.
    fn is_grouped(&self) -> bool {
        self.asked(GROUPED).is_some()
    }

    /// Returns the position of a group window's marker argument, if it is present.
    fn asked(&self, wanted: &str) -> Option<Span> {
        self.args.iter().find_map(|arg| match arg {
            FunctionArg::Named { name, .. } if name.value == wanted => Some(name.span),
            _ => None,
        })
    }

    /// Rejects TUMBLE_ROWTIME and similar calls if the window has the other kind of time attribute.
    fn check_kind(&self, is_event_time: bool) -> Result<()> {
        let (wrong, kind, right) = if is_event_time {
            (PROCTIME, "event", "ROWTIME")
        } else {
            (ROWTIME, "processing", "PROCTIME")
        };
        let Some(span) = self.asked(wrong) else { return Ok(()) };
        let asked = wrong.trim_start_matches("its ");
        let function = self.function;
        let message = format!("{function}_{asked} cannot be used with a window over {kind} time");
        let error = SqlError::at(SqlErrorCode::InvalidStatement, span, message);
        Err(fail(error.with_help(format!("write {function}_{right}"))))
    }

    /// Finds an argument by name or position.
    fn argument(&self, wanted: &str) -> Result<Option<&SqlExpr>> {
        let place = self.names.iter().position(|name| *name == wanted);
        for (index, arg) in self.args.iter().enumerate() {
            let (matches, value) = match arg {
                FunctionArg::Named { name, arg, .. } => {
                    (name.value.eq_ignore_ascii_case(wanted), arg)
                }
                FunctionArg::ExprNamed { name, arg, .. } => {
                    (name.to_string().eq_ignore_ascii_case(wanted), arg)
                }
                FunctionArg::Unnamed(arg) => (Some(index) == place, arg),
            };
            if matches {
                return match value {
                    FunctionArgExpr::Expr(expr) => Ok(Some(expr)),
                    other => Err(self.wrong(format!("{other} is not a valid argument"))),
                };
            }
        }
        Ok(None)
    }

    fn input(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        Ok(match context.plan(self.data()?)? {
            LogicalPlan::Projection(select) if self.asked(UNSELECTED).is_some() => {
                (*select.input).clone()
            }
            table => table,
        })
    }

    /// Returns the table argument.
    fn data(&self) -> Result<TableFactor> {
        let (data, hints) = match self.argument("DATA")? {
            Some(SqlExpr::Prefixed { value, .. }) => {
                let value = match value.as_ref() {
                    SqlExpr::Prefixed { prefix, value } if prefix.value == PARTITION => {
                        match value.as_ref() {
                            SqlExpr::Tuple(parts) => &parts[0],
                            table => table,
                        }
                    }
                    value => value,
                };
                let (table, hints) = hint::parts(value);
                (Some(table), hints)
            }
            other => (other, &[] as &[SqlExpr]),
        };
        match data {
            Some(SqlExpr::Identifier(name)) => Ok(named(vec![name.clone()], hints)),
            Some(SqlExpr::CompoundIdentifier(names)) => Ok(named(names.clone(), hints)),
            Some(SqlExpr::Subquery(query)) => Ok(TableFactor::Derived {
                lateral: false,
                subquery: query.clone(),
                alias: None,
                sample: None,
            }),
            Some(SqlExpr::Nested(inner)) => match inner.as_ref() {
                SqlExpr::Subquery(query) => Ok(TableFactor::Derived {
                    lateral: false,
                    subquery: query.clone(),
                    alias: None,
                    sample: None,
                }),
                _ => Err(self.wrong(format!("{} needs a table", self.function))),
            },
            _ => Err(self.wrong(format!("{} needs a table", self.function))),
        }
    }
}

fn parts(value: &SqlExpr) -> &[SqlExpr] {
    match value {
        SqlExpr::Tuple(parts) => parts,
        _ => &[],
    }
}

fn named(names: Vec<Ident>, hints: &[SqlExpr]) -> TableFactor {
    TableFactor::Table {
        name: ObjectName::from(names),
        alias: None,
        args: None,
        with_hints: hints.to_vec(),
        version: None,
        with_ordinality: false,
        partitions: Vec::new(),
        json_path: None,
        sample: None,
        index_hints: Vec::new(),
    }
}

fn resolve(schema: &DFSchema, names: &[Ident]) -> Result<Column> {
    let wanted = names.last().map_or_default(|name| name.value.as_str());
    let table = names.iter().nth_back(1).map(|name| name.value.as_str());
    // The alias of a single table is applied above the window.
    let is_foreign = |column: &Column| column.relation.as_ref().map(TableReference::table) != table;
    let found =
        schema.columns().into_iter().filter(|column| column.name == wanted).min_by_key(is_foreign);
    found.ok_or_else(|| {
        let span = names.last().map_or_else(Span::empty, |name| name.span);
        let candidates: Vec<&str> =
            schema.fields().iter().map(|field| field.name().as_str()).collect();
        fail(
            SqlError::at(
                SqlErrorCode::UnknownColumn,
                span,
                format!("there is no column '{wanted}'"),
            )
            .with_suggestion(rainstorm_parser::error::suggest(wanted, candidates)),
        )
    })
}

/// Evaluates an INTERVAL to milliseconds.
fn milliseconds(expr: &SqlExpr, context: &mut dyn RelationPlannerContext) -> Result<i64> {
    let value = context.sql_to_expr(expr.clone(), &DFSchema::empty())?;
    let length = match &value {
        Expr::Literal(value, _) => interval_ms(value),
        _ => None,
    };
    length.ok_or_else(|| {
        let message = format!("expected a fixed-length interval, found {expr}");
        fail(
            SqlError::at(SqlErrorCode::Type, expr.span(), message).with_help(
                "write it as INTERVAL '10' SECOND; months and years have no fixed length",
            ),
        )
    })
}
