//! Groups the INSERTs of a script into jobs.

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_optimizer::query::{self, BoundInsert};
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::syntax::Insert;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    pub(super) fn insert(&mut self, bound: Vec<BoundInsert>) -> Result<(), SqlErrors> {
        check_set(&bound)?;
        let waits =
            |insert: &BoundInsert| self.pending.iter().any(|before| insert.waits_for(before));
        // An INSERT with a LIMIT must be able to finish independently of the others.
        let alone = bound.iter().any(BoundInsert::is_alone);
        if alone || bound.iter().any(waits) || self.replaces_pending_rows(&bound) {
            self.flush()?;
        }
        for insert in &bound {
            if let Some(before) = self.unbounded.iter().find(|before| insert.waits_for(before)) {
                return Err(never_reached(insert.span(), before.table_name()));
            }
        }
        self.pending.extend(bound);
        if alone { self.flush() } else { Ok(()) }
    }

    /// Returns whether later INSERTs may write the keys of pending ones that end. The later rows must win.
    fn replaces_pending_rows(&self, later: &[BoundInsert]) -> bool {
        let is_replaced = |before| later.iter().any(|insert| insert.shares_keys_with(before));
        self.session.settings.semantics().version >= SemanticsVersion::V5
            && self.pending.iter().any(is_replaced)
            && self.pending.iter().all(|before| before.is_bounded(self.context()))
    }

    pub(super) fn bind(&self, inserts: &[Insert]) -> Result<Vec<BoundInsert>, SqlErrors> {
        let mut errors = Vec::new();
        let mut bound = Vec::with_capacity(inserts.len());
        for insert in inserts {
            match BoundInsert::bind(self.context(), insert) {
                Ok(insert) => bound.push(insert),
                Err(found) => errors.extend(found.0),
            }
        }
        SqlErrors::check(errors).map(|()| bound)
    }

    /// Plans the pending INSERTs as one job.
    pub(super) fn flush(&mut self) -> Result<(), SqlErrors> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let inserts = std::mem::take(&mut self.pending);
        let mut job = query::plan_inserts(&self.session.settings, &inserts)?;
        if !job.bounded {
            self.unbounded.extend(inserts);
        } else if self.commits_once(&inserts) {
            job.graph.settings.checkpoint_interval = None;
        }
        self.push(Step::Job(Box::new(job)));
        Ok(())
    }

    /// Rejects a statement that waits for all earlier INSERTs if one of them is unbounded.
    pub(super) fn check_reached(&self, span: Span) -> Result<(), SqlErrors> {
        let tables: Vec<&str> = self.unbounded.iter().map(BoundInsert::table_name).collect();
        if tables.is_empty() { Ok(()) } else { Err(never_reached(span, &tables.join(", "))) }
    }
}

fn never_reached(span: Span, tables: &str) -> SqlErrors {
    let message =
        format!("this statement is never reached: the preceding INSERT INTO {tables} is unbounded");
    SqlError::at(SqlErrorCode::InvalidStatement, span, message).into()
}

/// The INSERTs of a statement set start together, so none may wait for another.
fn check_set(inserts: &[BoundInsert]) -> Result<(), SqlErrors> {
    let mut errors = Vec::new();
    for (index, insert) in inserts.iter().enumerate() {
        if inserts[..index].iter().any(|other| insert.competes_with(other)) {
            let message = format!("only one INSERT at a time can upsert '{}'", insert.table_name());
            let error = SqlError::at(SqlErrorCode::InvalidStatement, insert.span(), message);
            errors.push(error.with_help("combine the queries with UNION ALL"));
        }
        // A single INSERT may read the table that it writes.
        let mut others = inserts.iter().filter(|_| inserts.len() > 1);
        if let Some(table) = others.find_map(|other| insert.reads_of(other)) {
            let name = &table.name;
            let message = format!(
                "this INSERT reads '{name}', which another INSERT of the statement set writes"
            );
            errors.push(SqlError::at(SqlErrorCode::InvalidStatement, insert.span(), message));
        }
    }
    SqlErrors::check(errors)
}
