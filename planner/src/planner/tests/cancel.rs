//! Cancellation of planning, and the timeouts of steps.

use std::cell::RefCell;
use std::sync::atomic::Ordering;

use super::*;

fn script(text: &str) -> Script {
    Script { text: text.to_owned(), ..Script::default() }
}

#[test]
fn cancelled_planning_stops_within_a_statement_and_changes_nothing() {
    let mut session = Session::default();
    // Binding the last view visits the first one 2^40 times.
    let doubled = |n: u32| {
        format!("CREATE VIEW v{n} AS SELECT a.x FROM v{0} a JOIN v{0} b ON a.x = b.x;", n - 1)
    };
    let views: String = (1..=40).map(doubled).collect();
    session.catalog =
        planner().definitions(&format!("CREATE VIEW v0 AS SELECT 1 AS x; {views}")).unwrap();
    let before = session.clone();
    let (cancelled, calls) = (Arc::new(AtomicBool::new(false)), RefCell::new(0));
    let cancel_at_select = |_| {
        *calls.borrow_mut() += 1;
        // The first call announces parsing.
        cancelled.store(*calls.borrow() == 3, Ordering::Relaxed);
    };
    let text = script("SET 'parallelism.default' = '3'; SELECT x FROM v40");
    let errors = planner().plan_script(&mut session, &text, &cancelled, &cancel_at_select);
    assert_eq!(errors.unwrap_err().0[0].code, SqlErrorCode::Cancelled);
    assert_eq!(session, before);
    plan(&mut session, "SELECT x FROM v1").expect("the cancellation ends with its script");
}

#[test]
fn each_statement_has_the_timeout_that_is_set_before_it() {
    let text =
        "SELECT 1; SET 'statement-timeout' = '5 s'; SELECT 2; RESET 'statement-timeout'; SELECT 3";
    let announced = RefCell::new(Vec::new());
    let begin = |timeout| announced.borrow_mut().push(timeout);
    let steps = planner()
        .plan_script(&mut Session::default(), &script(text), &Arc::default(), &begin)
        .unwrap();
    let five = Some(Duration::from_secs(5));
    assert_eq!(announced.into_inner(), [None, None, None, five, None, None]);
    let queries = steps.iter().filter(|timed| !matches!(timed.step, Step::Done { .. }));
    assert_eq!(queries.map(|timed| timed.timeout).collect::<Vec<_>>(), [None, five, None]);
}
