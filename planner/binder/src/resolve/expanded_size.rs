//! The size of a query after its views, WITH queries and grouping sets are expanded.
//!
//! Each use of a view is planned as a copy of it. A chain of views that each use the previous one
//! twice therefore doubles in size with every view.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::error::{SqlError, unsupported};
use rainstorm_parser::visit::visit;
use sqlparser::ast::{
    Expr, GroupByExpr, ObjectName, ObjectNamePart, Query, Select, Spanned, Visitor,
};
use sqlparser::tokenizer::Span;

use crate::context::Session;

/// The maximum number of SELECTs that a query may expand to.
const SELECTS_MAX: usize = 5000;
/// The maximum number of grouping sets in one GROUP BY, as in PostgreSQL.
const GROUPING_SETS_MAX: usize = 4096;

/// Rejects a query that expands to too many SELECTs or grouping sets. This takes time in proportion to its text.
///
/// # Errors
/// `Unsupported`, naming the limit.
pub(crate) fn check_expanded_size(session: &Session, query: &Query) -> Result<(), SqlError> {
    if session.settings.semantics().version >= SemanticsVersion::V5
        && let ControlFlow::Break(span) = visit(query, &mut GroupingSets)
    {
        let message =
            format!("GROUP BY with more than {GROUPING_SETS_MAX} grouping sets is not supported");
        let help = "a CUBE can have 12 elements; list the sets that you need in GROUPING SETS";
        return Err(unsupported(span, message).with_help(help));
    }
    if selects(session, query, &mut BTreeMap::new()) <= SELECTS_MAX {
        return Ok(());
    }
    let message =
        format!("a query that expands to more than {SELECTS_MAX} SELECTs is not supported");
    let help =
        "each use of a view or WITH query counts; write a part that is used often to a table";
    Err(unsupported(query.span(), message).with_help(help))
}

fn selects(session: &Session, query: &Query, views: &mut BTreeMap<String, usize>) -> usize {
    let mut counter = Counter { session, views, open: vec![OpenQuery::default()], largest: 0 };
    let _ = visit(query, &mut counter);
    counter.open.pop().map_or(0, |outermost| outermost.selects).max(counter.largest)
}

struct Counter<'a> {
    session: &'a Session,
    /// The sizes of the views that have been counted.
    views: &'a mut BTreeMap<String, usize>,
    /// The enclosing queries.
    open: Vec<OpenQuery>,
    /// The size of the largest WITH query. It is bound even if nothing uses it.
    largest: usize,
}

#[derive(Default)]
struct OpenQuery {
    selects: usize,
    /// The names of its WITH queries that are still to be visited, in reverse order.
    coming: Vec<String>,
    /// The sizes of its other WITH queries, by their names in lower case.
    defined: BTreeMap<String, usize>,
}

impl Counter<'_> {
    fn add(&mut self, selects: usize) {
        if let Some(query) = self.open.last_mut() {
            query.selects = query.selects.saturating_add(selects);
        }
    }

    fn of_view(&mut self, name: &str) -> usize {
        let Some(view) = self.session.view(name) else { return 0 };
        if let Some(known) = self.views.get(&view.name) {
            return *known;
        }
        // Binding reports a view that refers to itself.
        self.views.insert(view.name.clone(), 0);
        let size = selects(self.session, &view.query, self.views);
        self.views.insert(view.name.clone(), size);
        size
    }
}

impl Visitor for Counter<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let defined = query.with.iter().flat_map(|with| &with.cte_tables);
        let coming = defined.rev().map(|cte| cte.alias.name.value.to_lowercase()).collect();
        self.open.push(OpenQuery { coming, ..OpenQuery::default() });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        let size = self.open.pop().map_or(0, |query| query.selects.max(1));
        if let Some(outer) = self.open.last_mut()
            && let Some(name) = outer.coming.pop()
        {
            outer.defined.insert(name, size);
            self.largest = self.largest.max(size);
        } else {
            self.add(size);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, _: &Select) -> ControlFlow<()> {
        self.add(1);
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        if let Some(name) = name.0.last().and_then(ObjectNamePart::as_ident) {
            let folded = name.value.to_lowercase();
            let defined = self.open.iter().rev().find_map(|it| it.defined.get(&folded).copied());
            let size = defined.unwrap_or_else(|| self.of_view(&name.value));
            self.add(size);
        }
        ControlFlow::Continue(())
    }
}

/// Finds a SELECT with too many grouping sets.
struct GroupingSets;

impl Visitor for GroupingSets {
    type Break = Span;

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<Span> {
        match &select.group_by {
            GroupByExpr::Expressions(keys, _) if sets_of_all(keys) > GROUPING_SETS_MAX => {
                ControlFlow::Break(select.group_by.span())
            }
            _ => ControlFlow::Continue(()),
        }
    }
}

/// Counts the grouping sets of a list of keys.
fn sets_of_all(keys: &[Expr]) -> usize {
    let sets_of = |key: &Expr| match key {
        Expr::Cube(elements) => 2_usize.saturating_pow(elements.len() as u32),
        Expr::Rollup(elements) => elements.len() + 1,
        Expr::GroupingSets(sets) => {
            sets.iter().map(|set| sets_of_all(set)).fold(0, usize::saturating_add)
        }
        _ => 1,
    };
    keys.iter().map(sets_of).fold(1, usize::saturating_mul)
}
