//! Keeps a temporary table, view or function from hiding a stored one where the stored one is meant: in a stored view,
//! and after `public.`. Flink's dialect lets it hide both.

use rainstorm_catalog::{Mention, Namespace, Relation, ViewDefinition, in_syntax};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::parse::names::{Place, Qualified, each_name};
use rainstorm_parser::syntax::{ParsedStatement, Statement};
use sqlparser::ast::Ident;

use super::Session;

/// The temporary relations that have another name while one statement is planned.
#[derive(Debug, Default)]
#[must_use]
pub struct SetAside(Vec<String>);

fn name_aside(name: &str) -> String {
    format!("temporary {name}")
}

fn is_temporary_view(session: &Session, name: &str) -> bool {
    matches!(session.temporary.exact_relation(name), Some(Relation::View(_)))
}

fn rename(session: &mut Session, from: &str, to: &str) {
    let Some(own) = session.temporary.exact_relation(from) else { return };
    let renamed = own.with_name(to.to_owned());
    session.temporary.replace_relation(from, renamed);
}

impl Session {
    /// Finds a relation. Unless it `may_be_temporary`, a stored one takes precedence.
    pub fn own_or_stored(&self, name: &str, may_be_temporary: bool) -> Option<&Relation> {
        let is_hidden = !may_be_temporary && self.temporary.relation(name).is_some();
        is_hidden.then(|| self.catalog.relation(name)).flatten().or_else(|| self.relation(name))
    }

    /// Returns the session in which a view is bound, if it differs from this one.
    pub fn for_view(&self, view: &ViewDefinition) -> Option<Self> {
        let hides =
            |(space, name): &(Namespace, &str)| self.catalog.declared(*space, name).is_some();
        let mut hiding = self.temporary.names().filter(hides).peekable();
        if view.temporary || self.settings.semantics().is_flink() || hiding.peek().is_none() {
            return None;
        }
        let mut session = self.clone();
        hiding.for_each(|(space, name)| session.temporary.remove_exact(space, name));
        Some(session)
    }
}

/// Refuses a stored view that seems to read a temporary table, but would read the stored table of that name.
fn check_stored_view(
    session: &Session,
    parsed: &ParsedStatement,
    qualified: &Qualified,
) -> Result<(), SqlError> {
    let Statement::CreateView(create) = &parsed.statement else { return Ok(()) };
    if create.mode.temporary {
        return Ok(());
    }
    let is_hidden_function = |mention: &Mention| {
        let mut layers = [&session.temporary, &session.catalog].into_iter();
        mention.namespace == Namespace::Function
            && layers.all(|layer| layer.function(&mention.name).is_some())
    };
    if let Some(Mention { name, .. }) =
        in_syntax(&*create.query).into_iter().find(is_hidden_function)
    {
        let message = format!("a stored view of the temporary function '{name}' is not supported");
        return Err(unsupported(create.name.span, message).with_help("write CREATE TEMPORARY VIEW"));
    }
    let mut found = None;
    each_name(&mut parsed.statement.clone(), &mut |name, place| {
        let is_in_both = [&session.temporary, &session.catalog]
            .iter()
            .all(|layer| layer.relation(&name.value).is_some());
        if is_in_both && matches!(place, Place::Read { .. }) && !qualified.has(name) {
            found = Some(name.clone());
        }
    });
    let Some(Ident { value: name, span, .. }) = found else { return Ok(()) };
    let error =
        unsupported(span, format!("a stored view of the temporary '{name}' is not supported"));
    Err(error
        .with_help(format!("write CREATE TEMPORARY VIEW, or public.{name} for the stored one")))
}

/// Refuses a new temporary relation that would take the place of a stored one in a temporary view.
fn check_not_captured(session: &Session, parsed: &ParsedStatement) -> Result<(), SqlError> {
    // Spares most sessions a copy of each statement.
    if !session.temporary.relations().any(|own| matches!(own, Relation::View(_))) {
        return Ok(());
    }
    let mut found = None;
    each_name(&mut parsed.statement.clone(), &mut |name, place| {
        let would_hide = place == Place::New { is_temporary: true }
            && session.temporary.relation(&name.value).is_none()
            && session.catalog.relation(&name.value).is_some();
        let mut readers =
            session.temporary.mentioning(Namespace::Relation, &name.value).into_iter();
        if would_hide && let Some(view) = readers.find(|reader| is_temporary_view(session, reader))
        {
            let message =
                format!("a temporary '{}' would hide the one that view '{view}' reads", name.value);
            found = Some(SqlError::at(SqlErrorCode::HasDependents, name.span, message));
        }
    });
    found.map_or(Ok(()), |error| {
        Err(error.with_help("choose another name, or drop that view first"))
    })
}

impl SetAside {
    /// Renames the temporary relations whose names a statement writes with `public.`, in the session and
    /// wherever the statement means them. Returns the changed statement, if there are any.
    ///
    /// # Errors
    /// If a temporary view is involved, whose text would be read with the wrong table.
    pub fn new(
        session: &mut Session,
        parsed: &ParsedStatement,
        qualified: &Qualified,
    ) -> Result<Option<(Self, ParsedStatement)>, SqlErrors> {
        if session.temporary.names().next().is_none() || session.settings.semantics().is_flink() {
            return Ok(None);
        }
        check_stored_view(session, parsed, qualified)?;
        // In the default dialect, scripts rely on a view's names being resolved each time it is read.
        if session.settings.is_postgres() {
            check_not_captured(session, parsed)?;
        }
        if !qualified.has_public() {
            return Ok(None);
        }
        let mut parsed = parsed.clone();
        let own_name =
            |name: &Ident| session.temporary.relation(&name.value).map(|own| own.name().to_owned());
        let mut names = Vec::new();
        each_name(&mut parsed.statement, &mut |name, place| {
            let is_stored = qualified.is_public(name) && place != Place::New { is_temporary: true };
            names.extend(own_name(name).filter(|own| is_stored && !names.contains(own)));
        });
        let Some(first) = names.first() else { return Ok(None) };
        let mut has_view =
            matches!(&parsed.statement, Statement::CreateView(create) if create.mode.temporary);
        each_name(&mut parsed.statement, &mut |name, place| {
            let Some(own) = own_name(name).filter(|_| !qualified.has(name)) else { return };
            has_view |= names.iter().any(|aside| {
                session.temporary.mentioning(Namespace::Relation, aside).contains(&&*own)
            }) && is_temporary_view(session, &own);
            if names.contains(&own) && place != (Place::New { is_temporary: false }) {
                *name = Ident::with_quote_and_span('`', name.span, name_aside(&own));
            }
        });
        if has_view {
            let message = format!(
                "a temporary view beside public.{first} is not supported while a temporary table has that name"
            );
            return Err(unsupported(parsed.span, message)
                .with_help("rename the temporary table")
                .into());
        }
        for name in &names {
            rename(session, name, &name_aside(name));
        }
        Ok(Some((Self(names), parsed)))
    }

    /// Gives the relations their names back.
    pub fn restore(self, session: &mut Session) {
        for name in self.0 {
            rename(session, &name_aside(&name), &name);
        }
    }
}
