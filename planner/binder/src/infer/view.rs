//! Makes the paths in a view absolute, because it may be used from any directory.

use std::convert::Infallible;
use std::ops::ControlFlow;

use rainstorm_parser::hint;
use rainstorm_parser::parse::{Source, parse_script};
use rainstorm_parser::syntax::{CreateView, Statement};
use rainstorm_parser::types::text_sql;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{Expr, Ident, ObjectName, ObjectNamePart, Query, VisitorMut};
use sqlparser::tokenizer::{Location, Span};

use crate::context::Session;
use crate::table_options::{absolute_url, is_relative};

/// Returns a view whose paths in FROM are resolved against `base`, in its query and in its text.
#[doc(hidden)]
pub fn with_absolute_paths(
    session: &Session,
    create: &CreateView,
    base: Option<&str>,
) -> CreateView {
    let mut create = create.clone();
    let Some(base) = base else { return create };
    if resolve_paths(session, &mut create.query, base).is_empty() {
        return create;
    }
    // The positions in the query refer to the script, so those in the text need a second parse.
    let parsed = parse_script(&create.query_sql).ok().and_then(|mut all| all.pop());
    let Some(Statement::Query(mut query)) = parsed.map(|it| it.statement) else { return create };
    let mut paths = resolve_paths(session, &mut query, base);
    paths.sort_by_key(|path| path.span.start);
    let (source, mut text) = (Source::new(&create.query_sql), String::new());
    let mut copied = Location::new(1, 1);
    for path in paths {
        text.extend([source.slice(Span::new(copied, path.span.start)), &text_sql(&path.value)]);
        copied = path.span.end;
    }
    text.push_str(source.slice(Span::new(copied, Location::empty())));
    CreateView { query_sql: text, ..create }
}

/// Replaces the relative paths of a query, and returns the replacements.
fn resolve_paths(session: &Session, query: &mut Query, base: &str) -> Vec<Ident> {
    let mut paths = Paths { session, base, ctes: Vec::new(), changed: Vec::new() };
    let _ = visit_mut(query, &mut paths);
    paths.changed
}

struct Paths<'a> {
    session: &'a Session,
    base: &'a str,
    /// The names of the WITH queries so far.
    ctes: Vec<String>,
    changed: Vec<Ident>,
}

impl Paths<'_> {
    fn resolve(&mut self, name: &mut Ident) {
        let is_cte = self.ctes.iter().any(|cte| cte.eq_ignore_ascii_case(&name.value));
        let is_file =
            name.quote_style == Some('\'') && self.session.relation(&name.value).is_none();
        if is_file && !is_cte && !name.value.is_empty() && is_relative(&name.value) {
            name.value = absolute_url(&name.value, self.base);
            self.changed.push(name.clone());
        }
    }

    /// Resolves what follows TABLE in the arguments of a windowing function.
    fn resolve_argument(&mut self, argument: &mut Expr) {
        if let Some((Expr::Identifier(name), _)) = hint::parts_mut(argument) {
            self.resolve(name);
        }
    }
}

impl VisitorMut for Paths<'_> {
    type Break = Infallible;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Infallible> {
        let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        self.ctes.extend(ctes.map(|cte| cte.alias.name.value.clone()));
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<Infallible> {
        if let [ObjectNamePart::Identifier(name)] = name.0.as_mut_slice() {
            self.resolve(name);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Infallible> {
        if let Expr::Prefixed { value, .. } = expr {
            self.resolve_argument(value);
        }
        ControlFlow::Continue(())
    }
}
