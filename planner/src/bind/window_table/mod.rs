//! Plans the windowing table functions, such as
//! `TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL …))`.

mod session;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{Column, DFSchema, ExprSchema, TableReference};
use datafusion::error::Result;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, LogicalPlan};
use rainstorm_engine::graph::Window;
use sqlparser::ast::{
    Expr as SqlExpr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName,
    Spanned, TableAlias, TableFactor,
};
use sqlparser::tokenizer::Span;

use crate::error::{SqlError, SqlErrorCode, fail, unsupported};
use crate::hint;
use crate::interval::interval_ms;
use crate::parse::PARTITION;
use crate::stream::{
    TimeColumn, TimeDomain, WINDOW_COLUMNS, Watermark, WindowPart, WindowTable, is_updated,
    node_of, plan_of, time_of, times_of, unaliased,
};

/// Plans windowing table functions. `TABLE(…)` around the call is optional, and so are `TABLE` and
/// `DESCRIPTOR` inside it, as in RisingWave.
#[derive(Debug)]
pub(super) struct WindowTablePlanner;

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
        let Some(call) = call_of(&relation) else {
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

fn call_of(relation: &TableFactor) -> Option<Call> {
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
    Some(Call { function, names, args: args.clone(), alias: alias.clone(), span })
}

impl Call {
    fn plan(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        let input = self.input(context)?;
        let (time, domain) = self.time(&input)?;
        self.check_kind(domain == TimeDomain::Event)?;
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
        Ok(plan_of(WindowTable::try_new(input, window, time.map(Expr::Column))?))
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
        let Some(name) = WINDOW_COLUMNS.iter().copied().find(|name| is_taken(name)) else {
            return Ok(());
        };
        let message =
            format!("{} adds the column '{name}', which the table already has", self.function);
        let error = SqlError::at(SqlErrorCode::Ambiguous, self.span, message);
        Err(fail(error.with_help(format!("rename it in a subquery: {name} AS first_{name}"))))
    }

    fn wrong(&self, message: String) -> datafusion::error::DataFusionError {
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

    /// Returns the time column, or `None` for processing time, and the time domain.
    fn time(&self, input: &LogicalPlan) -> Result<(Option<Column>, TimeDomain)> {
        let Some(argument) = self.argument("TIMECOL")? else {
            let length = if self.function == "SESSION" { "GAP" } else { "SIZE" };
            if self.is_grouped() && self.argument(length)?.is_some() {
                return Ok((Some(self.only_event_time(input)?), TimeDomain::Event));
            }
            return Err(self.wrong(format!("{} requires a time column", self.function)));
        };
        let (names, span) = match argument {
            SqlExpr::Function(call) => (descriptor(call), call.span()),
            SqlExpr::Identifier(name) => (Some(vec![name.clone()]), name.span),
            SqlExpr::CompoundIdentifier(names) => (Some(names.clone()), argument.span()),
            other => (None, other.span()),
        };
        let Some(names) = names else {
            return Err(self.wrong(format!("{} needs DESCRIPTOR(column)", self.function)));
        };
        let column = resolve(input.schema(), &names)?;
        let time = time_of(input, &column)?;
        if time == Some(TimeColumn::Processing) {
            return Ok((None, TimeDomain::Clock));
        }
        let is_timestamp = matches!(input.schema().data_type(&column)?, DataType::Timestamp(..));
        match time.and_then(cut_by) {
            Some(domain) => Ok((Some(column), domain)),
            // Windows over updating input do not wait for a watermark.
            None if is_timestamp && is_updated(input)? => Ok((Some(column), TimeDomain::Event)),
            None => Err(fail(
                SqlError::at(
                    SqlErrorCode::InvalidStatement,
                    span,
                    format!(
                        "{} over '{}', which is not a time attribute",
                        self.function, column.name
                    ),
                )
                .with_help(no_time(input, &column.name)),
            )),
        }
    }
}

impl Call {
    /// Returns a table's only event-time column, which Arroyo's `GROUP BY tumble(interval …)` uses
    /// implicitly.
    fn only_event_time(&self, input: &LogicalPlan) -> Result<Column> {
        let times = times_of(input)?;
        let columns = input.schema().columns().into_iter().zip(times);
        let columns: Vec<Column> = columns
            .filter(|(_, time)| time.and_then(cut_by) == Some(TimeDomain::Event))
            .map(|(column, _)| column)
            .collect();
        let [time] = columns.as_slice() else {
            let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
            let found = match names.as_slice() {
                [] => "has no event time".to_owned(),
                names => format!("has several event times: {}", names.join(", ")),
            };
            return Err(self.wrong(format!("{} over a table that {found}", self.function)));
        };
        Ok(time.clone())
    }
}

/// Returns a hint on how to make a column a time attribute, or on why it no longer is one.
fn no_time(input: &LogicalPlan, column: &str) -> String {
    let is_its = |plan: &LogicalPlan| {
        let watermark = node_of::<Watermark>(plan);
        Ok(watermark
            .is_some_and(|watermark| unaliased(&watermark.time).qualified_name().1 == column))
    };
    if input.exists(is_its).unwrap_or(false) {
        return "it is a time attribute of its table, but not after an aggregation, or on \
            the lookup side or nullable side of a join"
            .to_owned();
    }
    let is_joined = input.exists(|plan| Ok(matches!(plan, LogicalPlan::Join(_)))).unwrap_or(false);
    let but = if is_joined {
        "; a column on the lookup side or nullable side of a join is not a time attribute"
    } else {
        ""
    };
    format!("declare WATERMARK FOR {column} in CREATE TABLE, or a column AS PROCTIME(){but}")
}

/// Returns the time domain if a column can assign windows. Of the window columns only `window_time`
/// can; the start and end are plain data.
fn cut_by(time: TimeColumn) -> Option<TimeDomain> {
    match time {
        TimeColumn::Event => Some(TimeDomain::Event),
        TimeColumn::Window(WindowPart::Time, window) => Some(window.kind.domain),
        TimeColumn::Window(..) | TimeColumn::Processing => None,
    }
}

fn parts(value: &SqlExpr) -> &[SqlExpr] {
    match value {
        SqlExpr::Tuple(parts) => parts,
        _ => &[],
    }
}

fn descriptor(call: &Function) -> Option<Vec<Ident>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    if !call.name.to_string().eq_ignore_ascii_case("descriptor") {
        return None;
    }
    match list.args.as_slice() {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(SqlExpr::Identifier(name)))] => {
            Some(vec![name.clone()])
        }
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(SqlExpr::CompoundIdentifier(names)))] => {
            Some(names.clone())
        }
        _ => None,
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
    let wanted = names.last().map(|name| name.value.as_str()).unwrap_or_default();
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
            .with_suggestion(crate::error::suggest(wanted, candidates)),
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
