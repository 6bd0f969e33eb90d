//! Literals and patterns of the planner's types, as a program for 0.2.0 writes them. They name every
//! field and every variant, so a new one would not compile.

use std::sync::Arc;

use rainstorm_engine::time::{ClockRef, SystemClock};
use rainstorm_planner::Planner;
use rainstorm_planner::catalog::{
    Change, FunctionDefinition, Namespace, Relation, TableDefinition,
};
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;

fn kind_of(step: &Step) -> &'static str {
    match step {
        Step::Done { message: _ } => "done",
        Step::Warning { message: _ } => "warning",
        Step::Rows(_) | Step::Batch { query: _, memory_budget_bytes: _, analyzed: _ } => "rows",
        Step::Job(_) => "job",
        Step::ShowJobs
        | Step::ShowMembers
        | Step::AlterJob { name: _, parallelism: _ }
        | Step::StopJob { name: _ }
        | Step::AnalyzeJob { name: _ }
        | Step::Secret(_)
        | Step::User(_)
        | Step::Maintain(_, _)
        | Step::Copy(_)
        | Step::Created(_)
        | Step::View(_)
        | Step::Subscribe(_) => "other",
    }
}

#[test]
fn definitions_from_literals_are_planned_with() {
    let clock: ClockRef = Arc::new(SystemClock);
    let (planner, mut session) = (Planner::new(&clock), Session::default());
    let plan = |session: &mut Session, text: &str| {
        let script = Script { text: text.to_owned(), ..Script::default() };
        planner.plan(session, &script).unwrap().iter().map(kind_of).collect::<Vec<_>>()
    };
    let create = "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole');
        CREATE FUNCTION f(x INT) RETURNS INT RETURN x + 1";
    assert_eq!(plan(&mut session, create), ["done", "done"]);

    let (table, function) = (session.table("t").unwrap(), session.function("f").unwrap());
    let table = TableDefinition {
        name: "u".to_owned(),
        columns: table.columns.clone(),
        watermark: None,
        primary_key: Vec::new(),
        partitioned_by: Vec::new(),
        connector: "blackhole".to_owned(),
        options: [].into(),
        temporary: false,
        comment: None,
    };
    let FunctionDefinition { name: _, args, return_type, body, temporary } = (**function).clone();
    let function = FunctionDefinition { name: "g".to_owned(), args, return_type, body, temporary };
    let before = session.catalog.clone();
    session.catalog.put_relation(Relation::Table(Arc::new(table)));
    session.catalog.put_function(Arc::new(function));
    let described = |(namespace, name, change): (Namespace, String, Change)| match namespace {
        Namespace::Relation => format!("{change:?} table {name}"),
        Namespace::Function => format!("{change:?} function {name}"),
    };
    let changes: Vec<_> =
        session.catalog.changes_since(&before).into_iter().map(described).collect();
    assert_eq!(changes, ["Created table u", "Created function g"]);

    let Session { catalog, temporary, settings } = session;
    let mut session = Session { catalog, temporary, settings };
    assert_eq!(plan(&mut session, "INSERT INTO u SELECT g(1); FLUSH"), ["job", "warning"]);
}
