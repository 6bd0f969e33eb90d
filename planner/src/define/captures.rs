//! Keeps a statement from changing what a name in another definition means.

use rainstorm_binder::context::Session;
use rainstorm_binder::privileges;
use rainstorm_binder::resolve::sources_of;
use rainstorm_catalog::{
    Catalog, Change, Mention, Namespace, Relation, ViewDefinition, in_syntax, possible_dependents,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::settings::Settings;
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

use super::rename::parsed_query;
use super::{Definer, Renaming};

/// Returns the text of a view's query, and whether that is in PostgreSQL's dialect.
fn text_of(relation: &Relation) -> Option<(&str, bool)> {
    if let Relation::View(view) = relation {
        return Some((&view.query_sql, view.is_postgres()));
    }
    let view = relation.table()?.view()?;
    Some((&view.query, Settings::is_postgres_view(&view.record.settings)))
}

/// Returns the spellings of a name in a definition.
fn spellings_in(catalog: &Catalog, user: &str, (space, name): (Namespace, &str)) -> Vec<Mention> {
    let mut mentions = catalog.mentions(Namespace::Relation, user).to_vec();
    // The catalog has only the exact names for a materialized view.
    let maintained = catalog.exact_relation(user).filter(|user| user.table().is_some());
    if let Some((sql, is_postgres)) = maintained.and_then(text_of) {
        mentions = parsed_query(sql, is_postgres).map_or_default(|query| in_syntax(&query));
    }
    mentions.retain(|it| it.namespace == space && it.name.eq_ignore_ascii_case(name));
    mentions
}

/// Prepares for a new relation. If its name finds one in another letter case, the definitions that use that one get
/// its exact name.
pub(crate) fn spell_out_similar(session: &mut Session, name: &str) -> Result<(), SqlErrors> {
    let similar = session.catalog.relation(name).filter(|similar| similar.name() != name);
    let Some(similar) = similar else { return Ok(()) };
    let is_misspelled = [&session.temporary, &session.catalog].into_iter().any(|layer| {
        let users = layer.mentioning(Namespace::Relation, name).into_iter();
        let mut spellings =
            users.flat_map(|user| spellings_in(layer, user, (Namespace::Relation, name)));
        spellings.any(|spelling| spelling.name != similar.name())
    });
    let (schema, short) = session.catalog.split(similar.name());
    let renaming = Renaming::new(session, similar, schema, short);
    if is_misspelled { renaming.apply(session) } else { Ok(()) }
}

/// Returns the exact name of what a name in a stored definition means.
fn meaning<'a>(session: &'a Session, mention: &Mention) -> Option<&'a str> {
    let of_system = || session.relation(&mention.name).map(Relation::name);
    let is_relation = mention.namespace == Namespace::Relation;
    let has_own = session.catalog.declared(mention.namespace, &mention.name).is_some();
    if has_own || !is_relation { mention.find(&session.catalog) } else { of_system() }
}

/// Returns whether a name has passed to another object. It may pass from a dropped one to a new one.
fn is_captured([before, after]: [&Session; 2], mention: &Mention) -> bool {
    let has = |session: &Session, name: &str| {
        meaning(session, &Mention::of(mention.namespace, name)) == Some(name)
    };
    match [before, after].map(|session| meaning(session, mention)) {
        [Some(earlier), later] if later != Some(earlier) => {
            has(after, earlier) || later.is_some_and(|later| has(before, later))
        }
        [None, Some(_)] => mention.must_be_exact,
        _ => false,
    }
}

/// A name in a view that a change would give another meaning.
pub(crate) struct Capture {
    pub(crate) view: String,
    name: String,
}

impl Capture {
    pub(crate) fn cause(&self) -> String {
        format!("'{}' would mean something else there", self.name)
    }

    pub(crate) fn refusal(&self, span: Span) -> SqlError {
        let message = format!("this change would break view '{}': {}", self.view, self.cause());
        SqlError::at(SqlErrorCode::HasDependents, span, message)
            .with_help("choose another name, or replace that view first")
    }
}

impl Definer<'_> {
    /// Refuses a statement after which a name in a stored view means another object or column.
    pub(crate) fn check_captures(
        &self,
        earlier: &Catalog,
        session: &Session,
        span: Span,
    ) -> Result<(), SqlError> {
        let changes = session.catalog.changes_since(earlier);
        if changes.is_empty() {
            return Ok(());
        }
        let sessions = [earlier, &session.catalog].map(|catalog| Session {
            catalog: catalog.clone(),
            temporary: Catalog::default(),
            ..session.clone()
        });
        let capture = changes.into_iter().find_map(|(space, name, change)| match change {
            Change::Altered => self.captured_columns(sessions.each_ref(), &name).into_iter().next(),
            Change::Created | Change::Dropped => {
                captured_object(sessions.each_ref(), (space, &name))
            }
        });
        capture.map_or(Ok(()), |capture| Err(capture.refusal(span)))
    }

    /// Returns a name from each plain view that has one with another source after the change of a relation.
    pub(crate) fn captured_columns(&self, sessions: [&Session; 2], changed: &str) -> Vec<Capture> {
        let _others = privileges::unrestricted();
        let [before, after] = sessions.map(|session| &session.catalog);
        let names = |catalog: &Catalog| {
            let columns = catalog.exact_table(changed)?.columns.iter();
            Some(columns.map(|column| column.name.clone()).collect::<Vec<_>>())
        };
        if names(before).is_some() && names(before) == names(after) {
            return Vec::new();
        }
        let capture_in = |name: &str| {
            let Relation::View(view) = after.exact_relation(name)? else { return None };
            before.exact_relation(name)?;
            Some(Capture { view: name.to_owned(), name: self.captured_name(sessions, view)? })
        };
        possible_dependents(&[after], changed).into_iter().filter_map(capture_in).collect()
    }

    /// Returns a name in a view that has other sources in two sessions, if the view is valid in both.
    pub(super) fn captured_name(
        &self,
        sessions: [&Session; 2],
        view: &ViewDefinition,
    ) -> Option<String> {
        let query = Query { settings: None, ..Query::clone(&view.query) };
        let sources =
            |session| sources_of(self.context(&self.session_of(session, view.pin())), &query).ok();
        sources(sessions[0])?.difference(&sources(sessions[1])?).map(str::to_owned)
    }
}

/// Finds a name in an unchanged view that means another object after one was created or dropped.
fn captured_object(sessions: [&Session; 2], named: (Namespace, &str)) -> Option<Capture> {
    let [before, after] = sessions.map(|session| &session.catalog);
    after.mentioning(Namespace::Relation, named.1).into_iter().find_map(|user| {
        let texts = [before, after].map(|catalog| catalog.exact_relation(user).and_then(text_of));
        (texts[1].is_some() && texts[0] == texts[1]).then_some(())?;
        let spellings = spellings_in(after, user, named);
        let captured = spellings.into_iter().find(|mention| is_captured(sessions, mention))?;
        Some(Capture { view: user.to_owned(), name: captured.name })
    })
}
