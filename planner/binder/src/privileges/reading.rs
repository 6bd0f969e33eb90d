//! Checks what a user without the role reader reads and sees.
//!
//! The check runs where a name is resolved and bound, so no syntax can get around it. Those places
//! are mostly callbacks of DataFusion, so the user is thread-local.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use rainstorm_catalog::{
    Catalog, FunctionDefinition, Namespace, Privilege, Relation, ViewDefinition,
};
use rainstorm_parser::users::Role;
use sqlparser::tokenizer::Span;

use super::{Checked, Holder, Needs, denied};

thread_local! {
    static READING: RefCell<Option<Reading>> = const { RefCell::new(None) };
    /// The user who calls functions, unless that is an admin. A view lends nobody its owner's calls.
    static CALLER: RefCell<Option<Rc<Holder>>> = const { RefCell::new(None) };
    /// Whether an admin has written the present query: the user, or the owner of a view.
    static IS_BY_ADMIN: Cell<bool> = const { Cell::new(true) };
}

#[derive(Clone)]
struct Reading {
    user: Rc<Holder>,
    /// Who reads at present: the user, or the owner of a view. It is `None` if that one may read all.
    reader: Option<Rc<Holder>>,
    needs: Needs,
    catalog: Rc<Catalog>,
    /// Whether the user gets the rows or the errors of what is planned.
    is_for_user: bool,
}

/// Restores the earlier reader when it is dropped.
#[must_use]
pub struct ReadScope(Option<Reading>, Option<Rc<Holder>>, bool);

impl Drop for ReadScope {
    fn drop(&mut self) {
        READING.set(self.0.take());
        CALLER.set(self.1.take());
        IS_BY_ADMIN.set(self.2);
    }
}

/// Applies the rights of a user to what is planned on this thread.
pub fn as_user(user: Option<&Holder>, catalog: &Catalog, needs: &Needs) -> ReadScope {
    let reading = READING.replace(user.filter(|it| it.role == Role::None).map(|user| {
        let (user, catalog) = (Rc::new(user.clone()), Rc::new(catalog.clone()));
        Reading {
            reader: Some(Rc::clone(&user)),
            user,
            needs: needs.clone(),
            catalog,
            is_for_user: true,
        }
    }));
    ReadScope(
        reading,
        CALLER.replace(user.cloned().map(Rc::new)),
        IS_BY_ADMIN.replace(user.is_none()),
    )
}

fn with_reader(
    is_by_admin: bool,
    choose: impl FnOnce(&Rc<Holder>) -> Option<Rc<Holder>>,
) -> ReadScope {
    let outer = READING.with_borrow(Clone::clone);
    let inner = outer.map(|it| Reading { reader: it.reader.as_ref().and_then(choose), ..it });
    ReadScope(
        READING.replace(inner),
        CALLER.with_borrow(Clone::clone),
        IS_BY_ADMIN.replace(is_by_admin),
    )
}

/// Applies the rights of a view's owner. A temporary view has those of its session.
pub(crate) fn as_owner_of(view: &ViewDefinition) -> ReadScope {
    let is_by_admin = CALLER.with_borrow(|caller| {
        caller.as_ref().is_none_or(|user| !view.temporary && user.is_owned_by_admin(&view.name))
    });
    with_reader(is_by_admin, |reader| {
        if view.temporary {
            Some(Rc::clone(reader))
        } else {
            reader.reader_for(&view.name).map(Rc::new)
        }
    })
}

/// Lifts the checks, for planning whose rows the user does not get.
pub fn unrestricted() -> ReadScope {
    let scope = with_reader(true, |_| None);
    CALLER.set(None);
    READING.with_borrow_mut(|reading| {
        if let Some(reading) = reading {
            reading.is_for_user = false;
        }
    });
    scope
}

/// Checks that a Python function may be called.
pub(crate) fn check_call(function: &FunctionDefinition) -> Checked {
    let may_call =
        |caller: &Rc<Holder>| caller.has(Namespace::Function, &function.name, Privilege::Execute);
    match CALLER.with_borrow(Clone::clone).filter(|caller| !may_call(caller)) {
        Some(caller) => {
            Err(caller
                .lacking(&format!("has no EXECUTE privilege on function '{}'", function.name)))
        }
        None => Ok(()),
    }
}

/// Checks that a table or view may be read. The errors of a view may be read by whoever may read the view,
/// but perhaps [without their values](check_error_values).
pub(crate) fn check_read(relation: &Relation) -> Checked {
    match relation {
        Relation::Errors(errors) => check_name(&errors.view),
        other if other.is_temporary() => Ok(()),
        other => check_name(other.name()),
    }
}

/// Checks that a cast may name the type with exactly this name.
pub(crate) fn check_type(name: &str) -> Checked {
    let reader = READING.with_borrow(|reading| reading.as_ref()?.reader.clone());
    reader.map_or(Ok(()), |reader| reader.check_type(name))
}

/// Checks that the values in the errors of a view may be read.
pub(crate) fn check_error_values(errors: &str) -> Checked {
    let reader = READING.with_borrow(|reading| reading.as_ref()?.reader.clone());
    reader.map_or(Ok(()), |reader| reader.check(errors, Privilege::Select))?;
    check_name(errors)
}

fn check_name(name: &str) -> Checked {
    READING.with_borrow(|reading| {
        let Some(Reading { user, reader, needs, catalog, is_for_user }) = reading else {
            return Ok(());
        };

        if reader.as_ref().is_some_and(|reader| Rc::ptr_eq(user, reader)) {
            needs.add(catalog, name, Privilege::Select);
        } else if *is_for_user && user.check(name, Privilege::Select).is_err() {
            needs.note_hidden_read();
        }
        let Some(reader) = reader else { return Ok(()) };
        reader.check(name, Privilege::Select)
    })
}

/// Notes that a view reads a table outside the catalog, on which nothing can be granted.
pub(crate) fn note_hidden_read() {
    READING.with_borrow(|reading| {
        reading
            .iter()
            .filter(|reading| reading.is_for_user)
            .for_each(|reading| reading.needs.note_hidden_read());
    });
}

/// Returns how often the script has read a table that its user may not read.
pub fn hidden_reads() -> usize {
    READING
        .with_borrow(|reading| reading.as_ref().map_or(0, |reading| reading.needs.hidden_reads()))
}

/// Returns `false` while a restricted user's checks are [lifted](unrestricted).
pub(crate) fn is_for_user() -> bool {
    READING.with_borrow(|reading| reading.as_ref().is_none_or(|reading| reading.is_for_user))
}

/// Checks that a table of an external catalog may be named.
pub fn check_external(span: Span) -> Checked {
    if IS_BY_ADMIN.get() {
        return Ok(());
    }
    let error = denied(span, "only admins may use the tables of an external catalog");
    Err(error
        .with_help("an admin can grant privileges on a view, or on a table with 'catalog-name'"))
}

/// Returns whether listings and suggestions may name an object.
pub fn is_visible(namespace: Namespace, name: &str) -> bool {
    READING.with_borrow(|reading| reading.as_ref().is_none_or(|it| it.user.sees(namespace, name)))
}
