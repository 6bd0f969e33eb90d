//! Reads the statements that the log has as text, as far as they concern transactions and rows.
//!
//! The catalog cannot replace this. It shows neither a change that was undone, nor a column that was
//! dropped and added again.

#[cfg(test)]
mod tests;

use rainstorm_core::connector::upstream::RemoteName;

use super::writes::targets;
use crate::sql::{SqlMode, Token, Tokens, is_same_column, tokenize};
use crate::types::ColumnType;

#[derive(Debug, PartialEq)]
pub(super) enum Statement {
    Begin,
    Commit,
    Savepoint,
    /// A rollback of rows that the log has, because the transaction also wrote something that cannot
    /// be rolled back.
    Rollback,
    RollbackToSavepoint,
    /// A step of the XA transaction with this id.
    XaStart(String),
    XaCommit(String),
    XaRollback(String),
    /// A statement that writes rows, which the log then lacks. It has its targets if they are known.
    Write(Option<Vec<RemoteName>>),
    DropDatabase(String),
    /// What a statement does to each table that it names.
    Define(Vec<(RemoteName, Effect)>),
    Other,
}

#[derive(Debug, PartialEq)]
pub(super) enum Effect {
    Truncate,
    /// The table cannot be read any more, for this reason.
    Break(&'static str),
    DropKey,
    AddCascade,
    DropColumn(String),
    /// Any modification has the new name.
    RenameColumn {
        from: String,
        to: String,
        modification: Option<Modification>,
    },
    Modify(Modification),
    /// Any other clause of ALTER TABLE, whose result the catalog shows.
    Other,
}

/// The new definition of a column.
#[derive(Debug, PartialEq)]
pub(super) struct Modification {
    pub(super) column: String,
    /// It is `None` if the type is unknown, or if the values are computed again.
    pub(super) sql_type: Option<ColumnType>,
    pub(super) is_nullable: bool,
    pub(super) is_auto_increment: bool,
    /// Whether the statement would have failed rather than replace a NULL.
    pub(super) is_strict: bool,
}

const RENAMED: Effect = Effect::Break("it was renamed or replaced");
const EXCHANGED: Effect = Effect::Break("its rows were exchanged with a partition");

impl Effect {
    /// Returns the column that loses its name, with any new one.
    pub(super) fn names(&self) -> Option<(&str, Option<&str>)> {
        match self {
            Self::DropColumn(name) => Some((name, None)),
            Self::RenameColumn { from, to, .. } => Some((from, Some(to))),
            _ => None,
        }
    }
}

impl Statement {
    /// Reads a statement that the server has accepted while `database` was the default.
    pub(super) fn parse(text: &str, database: &str, mode: SqlMode) -> Self {
        // The server itself writes these statements.
        match text.split_once(' ').map(|(first, rest)| (first, rest.split_once(' '))) {
            None if text == "BEGIN" => return Self::Begin,
            Some(("XA", Some(("START", id)))) => return Self::XaStart(id.to_owned()),
            Some(("XA", Some(("COMMIT", id)))) => return Self::XaCommit(id.to_owned()),
            Some(("XA", Some(("ROLLBACK", id)))) => return Self::XaRollback(id.to_owned()),
            _ => {}
        }
        let all = tokenize(text.trim_end_matches(';'), mode);
        let mut tokens = Tokens(&all);
        let first = tokens.text().unwrap_or_default().to_ascii_uppercase();
        match first.as_str() {
            "COMMIT" => Self::Commit,
            "SAVEPOINT" => Self::Savepoint,
            "ROLLBACK" if tokens.has("TO") => Self::RollbackToSavepoint,
            "ROLLBACK" => Self::Rollback,
            "INSERT" | "REPLACE" | "UPDATE" | "DELETE" if is_administrative(tokens, database) => {
                Self::Other
            }
            "INSERT" | "REPLACE" | "UPDATE" | "DELETE" | "WITH" | "SELECT" | "DO" | "CALL"
            | "LOAD" => Self::Write(targets(&first, tokens, database)),
            "DROP" if tokens.skip_any(&["DATABASE", "SCHEMA"]) => {
                tokens.skip("IF EXISTS");
                Self::DropDatabase(tokens.text().unwrap_or_default().to_owned())
            }
            _ => effects(&first, tokens, database, mode).map_or(Self::Other, Self::Define),
        }
    }
}

/// Returns whether a statement writes one table of the database `mysql`. Hosted servers log their
/// heartbeats that way.
fn is_administrative(mut tokens: Tokens<'_>, database: &str) -> bool {
    tokens.skip("IGNORE");
    tokens.skip_any(&["INTO", "FROM"]);
    tokens.table(database).is_some_and(|name| name.schema == "mysql")
        && (tokens.skip_symbol('(')
            || tokens.skip_any(&["SET", "VALUES", "WHERE"])
            || tokens.0.is_empty())
}

fn effects(
    first: &str,
    mut tokens: Tokens<'_>,
    database: &str,
    mode: SqlMode,
) -> Option<Vec<(RemoteName, Effect)>> {
    let is_of_tables = tokens.skip_any(&["TABLE", "TABLES"]);
    let mut effects = Vec::new();
    match first {
        "TRUNCATE" => effects.push((tokens.table(database)?, Effect::Truncate)),
        "DROP" if is_of_tables => {
            tokens.skip("IF EXISTS");
            let names = tokens.items().filter_map(|mut item| item.table(database));
            effects.extend(names.map(|name| (name, Effect::Break("it was dropped"))));
        }
        "DROP" if tokens.skip("INDEX") && is_primary(tokens) => {
            effects.push((tokens.after("ON")?.table(database)?, Effect::DropKey));
        }
        "RENAME" if is_of_tables => {
            for mut item in tokens.items() {
                effects.push((item.table(database)?, RENAMED));
                item.skip("TO");
                effects.push((item.table(database)?, RENAMED));
            }
        }
        "ALTER" if is_of_tables => {
            let name = tokens.table(database)?;
            for clause in tokens.items() {
                effects.push((name.clone(), alteration(clause, mode).unwrap_or(Effect::Other)));
                let exchanged = clause.after("WITH TABLE").and_then(|mut it| it.table(database));
                effects.extend(exchanged.map(|other| (other, EXCHANGED)));
            }
        }
        _ => return None,
    }
    Some(effects)
}

fn is_primary(mut tokens: Tokens<'_>) -> bool {
    tokens.text().is_some_and(|name| name.eq_ignore_ascii_case("PRIMARY"))
}

/// Reads one clause of ALTER TABLE. Returns `None` if it changes no row.
fn alteration(mut clause: Tokens<'_>, mode: SqlMode) -> Option<Effect> {
    let cascades =
        ["ON DELETE CASCADE", "ON UPDATE CASCADE", "ON DELETE SET NULL", "ON UPDATE SET NULL"];
    if clause.has("FOREIGN KEY") && cascades.iter().any(|rule| clause.has(rule)) {
        return Some(Effect::AddCascade);
    }
    // REORGANIZE PARTITION … INTO discards the rows that its new lists of values do not cover.
    let is_relisted = clause.has("INTO") && clause.has("VALUES IN");
    if is_relisted || clause.skip_any(&["DROP PARTITION", "TRUNCATE PARTITION"]) {
        return Some(Effect::Break("a partition was dropped, truncated or given other values"));
    }
    let has_option = |mut value: Tokens<'_>, wanted: &str| {
        value.skip_symbol('=');
        value.text().is_some_and(|value| value.eq_ignore_ascii_case(wanted))
    };
    let options = clause;
    match clause.text()?.to_ascii_uppercase().as_str() {
        "EXCHANGE" if clause.skip("PARTITION") => Some(EXCHANGED),
        "DISCARD" | "IMPORT" if clause.has("TABLESPACE") => {
            Some(Effect::Break("its tablespace was replaced"))
        }
        "DROP" if clause.skip("PRIMARY KEY") => Some(Effect::DropKey),
        "DROP" if clause.skip_any(&["INDEX", "KEY", "CONSTRAINT", "CHECK", "FOREIGN KEY"]) => {
            is_primary(clause).then_some(Effect::DropKey)
        }
        "DROP" => {
            clause.skip("COLUMN");
            Some(Effect::DropColumn(clause.text()?.to_owned()))
        }
        "RENAME" if clause.skip_any(&["INDEX", "KEY"]) => None,
        "RENAME" if clause.skip("COLUMN") => {
            let (old, _, new) = (clause.text()?, clause.skip("TO"), clause.text()?);
            (!is_same_column(old, new)).then(|| Effect::RenameColumn {
                from: old.to_owned(),
                to: new.to_owned(),
                modification: None,
            })
        }
        "RENAME" => Some(RENAMED),
        verb @ ("MODIFY" | "CHANGE") => {
            clause.skip("COLUMN");
            let old = clause.text()?;
            let new = if verb == "CHANGE" { clause.text()? } else { old };
            let modification = modification(new, clause, mode);
            Some(if is_same_column(old, new) {
                Effect::Modify(modification)
            } else {
                Effect::RenameColumn {
                    from: old.to_owned(),
                    to: new.to_owned(),
                    modification: Some(modification),
                }
            })
        }
        "CONVERT" => {
            clause.skip_any(&["TO CHARACTER SET", "TO CHAR SET", "TO CHARSET"]);
            let converted = Effect::Break("it was converted to another character set");
            (!has_option(clause, "utf8mb4")).then_some(converted)
        }
        "ADD" | "ALTER" | "ORDER" | "PARTITION" => None,
        _ => (!has_option(options.after("ENGINE")?, "InnoDB"))
            .then_some(Effect::Break("it was given another engine than InnoDB")),
    }
}

fn modification(column: &str, mut definition: Tokens<'_>, mode: SqlMode) -> Modification {
    let sql_type = ColumnType::parse(&mut definition);
    // A default or a check has its expression in parentheses.
    let mut depth = 0;
    let attributes = definition.0.iter().filter(|token| {
        depth +=
            i32::from(**token == Token::Symbol('(')) - i32::from(**token == Token::Symbol(')'));
        depth == 0
    });
    let attributes: Vec<_> = attributes.cloned().collect();
    let has = |keywords| Tokens(&attributes).has(keywords);
    Modification {
        column: column.to_owned(),
        sql_type: sql_type.filter(|_| !has("AS")),
        is_nullable: !has("NOT NULL") && !has("PRIMARY KEY"),
        is_auto_increment: has("AUTO_INCREMENT") || has("SERIAL DEFAULT VALUE"),
        is_strict: mode.is_strict(),
    }
}
