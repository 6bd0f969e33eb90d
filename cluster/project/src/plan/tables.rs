//! Compares a table with its declaration, and finds the ALTER TABLE statements that make them equal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_catalog::{Catalog, Column, ColumnKind, Relation, TableDefinition, text_sql};
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, Connector};
use rainstorm_core::wording::identifier_sql;
use rainstorm_parser::syntax::{CreateTable, Statement};
use sqlparser::tokenizer::Token;

use super::comparison::Comparison;
use super::{Action, Change, Step};
use crate::declaration::Declaration;
use crate::problem::{Problems, Result};
use crate::statement::{Located, is_same_sql, is_word};

/// A difference between a table and its declaration.
struct Edit {
    /// Never contains the value of an option, which may be secret.
    reason: String,
    /// The statement that removes the difference, if there is one.
    sql: Option<String>,
    loss: Option<String>,
}

/// A table beside its declaration.
struct Pair<'a> {
    present: &'a TableDefinition,
    wanted: &'a TableDefinition,
    create: &'a CreateTable,
    place: &'a Located,
}

impl Comparison<'_> {
    pub(super) fn compare_table(
        &mut self,
        declaration: &Declaration,
        wanted: &Arc<TableDefinition>,
    ) -> Result<Change> {
        let name = &declaration.object.name;
        let before = self.actual.clone();
        let steps = self.plan.before.len();
        let refusal = match self.alter_table(declaration, wanted) {
            Ok(change) => return Ok(change),
            Err(refusal) => refusal,
        };
        if before.exact_table(name).is_some_and(|table| table.managed().is_some())
            || wanted.managed().is_some()
        {
            return Err(refusal);
        }
        // Another system has its rows, so its definition can be replaced.
        self.actual = before;
        self.plan.before.truncate(steps);
        self.plan.switch.relations.push(Relation::Table(Arc::clone(wanted)));
        self.staged.put_table(Arc::clone(wanted));
        let present = self.actual.exact_table(name).unwrap_or(wanted);
        let edits = Pair::of(present, wanted, declaration)?.edits();
        Ok(Change::altered(edits.into_iter().map(|edit| edit.reason).collect()))
    }

    fn alter_table(
        &mut self,
        declaration: &Declaration,
        wanted: &TableDefinition,
    ) -> Result<Change> {
        let Declaration { object, place, .. } = declaration;
        let mut change = Change::default();
        let mut losses = Vec::new();
        let table_in = |catalog: &Catalog| {
            let table = catalog.exact_table(&object.name).cloned();
            table.ok_or_else(|| place.problem(format!("{object} is missing")))
        };
        let (first_step, original) = (self.plan.before.len(), table_in(&self.actual)?);
        self.drop_indexes_of(object)?;
        loop {
            let present = table_in(&self.actual)?;
            // One statement may remove several differences, such as those of a new column.
            let edits = Pair::of(&present, wanted, declaration)?.edits();
            let hardest = edits.iter().position(|edit| edit.sql.is_none()).unwrap_or(0);
            let Some(Edit { reason, sql, loss }) = edits.into_iter().nth(hardest) else {
                break;
            };
            let Some(sql) = sql.filter(|_| !change.reasons.contains(&reason)) else {
                return Err(place.problem(format!("cannot alter {object}: {reason}")).with_help(
                    "change the table with `rainstorm sql` first, or declare another table and copy the rows",
                ));
            };
            self.run_before(object, place.derived(sql))?;
            change.reasons.push(reason);
            losses.extend(loss);
        }
        if self.plan.before.len() > first_step {
            self.create_indexes_of(object)?;
        }
        let table = table_in(&self.actual)?;
        // The old rules must stay if a row violates a new one.
        if loses_rule(&original, &table) && self.plan.before.len() > first_step + 1 {
            let steps = self.plan.before.split_off(first_step);
            let sql = place.transaction(steps.iter().map(|step| &step.sql))?;
            self.plan.before.push(Step { object: object.clone(), sql });
        }
        let mut staged = TableDefinition::clone(&table);
        for column in
            table.columns.iter().filter(|column| column_named(wanted, &column.name).is_none())
        {
            let sql = format!(
                "ALTER TABLE {} DROP COLUMN {}",
                identifier_sql(&object.name),
                identifier_sql(&column.name)
            );
            self.later.push(Step { object: object.clone(), sql: place.derived(sql) });
            change.reasons.push(format!("column '{}' is dropped", column.name));
            let is_stored = table.managed().is_some() && column.kind == ColumnKind::Physical;
            losses.extend(is_stored.then(|| format!("the values of column '{}'", column.name)));
            // The old views may read the column until the switch, but the new ones must not see it.
            staged.attributes.visible_columns =
                Some(wanted.columns.iter().map(|own| own.name.clone()).collect());
            staged.attributes.pins.clear();
        }
        self.staged.put_table(staged);
        change.action = if change.reasons.is_empty() { Action::Unchanged } else { Action::Altered };
        Ok(Change { loss: (!losses.is_empty()).then(|| losses.join(", ")), ..change })
    }
}

fn column_named<'a>(table: &'a TableDefinition, name: &str) -> Option<&'a Column> {
    table.columns.iter().find(|column| column.name == name)
}

/// Returns whether a later definition lacks a CHECK, a unique index or a NOT NULL of a table.
fn loses_rule(table: &TableDefinition, later: &TableDefinition) -> bool {
    let mut checks = table.constraints.checks.iter();
    let is_required = |name: &str| column_named(later, name).is_some_and(|it| later.requires(it));
    checks.any(|(name, condition)| later.constraints.checks.get(name) != Some(condition))
        || table.unique_indexes().any(|index| !later.attributes.indexes.contains(index))
        || table.columns.iter().any(|column| table.requires(column) && !is_required(&column.name))
}

fn are_same(one: Option<&String>, other: Option<&String>) -> bool {
    one.zip(other).map_or(one == other, |(one, other)| is_same_sql(one, other))
}

/// Returns the statement that gives a column of an `http` table another type, which ALTER TABLE cannot do.
fn with_type_of(new: &Column, table: &TableDefinition) -> String {
    let mut table = table.clone();
    for column in table.columns.iter_mut().filter(|column| column.name == new.name) {
        column.data_type = new.data_type.clone();
        column.sql_type = new.sql_type.clone();
    }
    table.to_sql().replacen("CREATE", "CREATE OR REPLACE", 1)
}

fn impossible(reason: impl Into<String>) -> Edit {
    Edit { reason: reason.into(), sql: None, loss: None }
}

impl<'a> Pair<'a> {
    fn of(
        present: &'a TableDefinition,
        wanted: &'a TableDefinition,
        declaration: &'a Declaration,
    ) -> Result<Self> {
        let Statement::CreateTable(create) = &declaration.statement else {
            return Err(Problems::new("expected CREATE TABLE"));
        };
        Ok(Self { present, wanted, create, place: &declaration.place })
    }

    fn alter(&self, reason: String, action: &str) -> Edit {
        let sql = format!("ALTER TABLE {} {action}", identifier_sql(&self.present.name));
        Edit { reason, sql: Some(sql), loss: None }
    }

    /// Returns all differences but the columns that are to be dropped.
    fn edits(&self) -> Vec<Edit> {
        let Self { present, wanted, .. } = self;
        let key = |table: &TableDefinition| table.key().to_vec();
        let is_enforced =
            |table: &TableDefinition| table.has_enforced_key() || !table.added_key().is_empty();
        let fixed = [
            (
                present.connector != wanted.connector
                    || present.managed().is_some() != wanted.managed().is_some(),
                "its connector changes",
            ),
            (
                key(present) != key(wanted) || is_enforced(present) != is_enforced(wanted),
                "its primary key changes",
            ),
            (present.partitioned_by != wanted.partitioned_by, "its partitions change"),
            (
                present.constraints.is_append_only != wanted.constraints.is_append_only,
                "its APPEND ONLY changes",
            ),
        ];
        let mut edits: Vec<_> = fixed
            .into_iter()
            .filter(|(differs, _)| *differs)
            .map(|(_, reason)| impossible(reason))
            .collect();
        let kept: Vec<_> = present
            .columns
            .iter()
            .filter(|column| column_named(wanted, &column.name).is_some())
            .collect();
        if !kept.iter().zip(&wanted.columns).all(|(kept, wanted)| kept.name == wanted.name) {
            edits.push(impossible(
                "the order of its columns changes, but a new column can only be the last",
            ));
        }
        // An old constraint may not fit a new type.
        let [dropped_constraints, added_constraints] = self.edits_of_constraints();
        edits.extend(dropped_constraints);
        for column in &wanted.columns {
            match column_named(present, &column.name) {
                Some(old) => edits.extend(self.edits_of_column(old, column)),
                None => edits.push(self.addition(column)),
            }
        }
        edits.extend(added_constraints);
        let watermark = wanted.watermark_sql();
        if !are_same(present.watermark_sql().as_ref(), watermark.as_ref()) {
            let verb = if present.watermark.is_some() { "MODIFY" } else { "ADD" };
            let written = self.element(&|token| is_word(token, "WATERMARK")).or(watermark);
            let action =
                written.map_or("DROP WATERMARK".to_owned(), |clause| format!("{verb} {clause}"));
            edits.push(self.alter("its watermark changes".to_owned(), &action));
        }
        edits.extend(self.edits_of_options());
        if present.comment != wanted.comment {
            let subject = format!("TABLE {}", identifier_sql(&present.name));
            edits.push(comment(
                "its COMMENT changes".to_owned(),
                &subject,
                wanted.comment.as_deref(),
            ));
        }
        edits
    }

    fn addition(&self, column: &Column) -> Edit {
        let has_name = |token: &Token| matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(&column.name));
        let clause = self
            .element(&has_name)
            .or_else(|| self.wanted.column_sql(&column.name))
            .unwrap_or_default();
        self.alter(format!("column '{}' is added", column.name), &format!("ADD COLUMN {clause}"))
    }

    fn edits_of_column(&self, old: &Column, new: &Column) -> Vec<Edit> {
        let Self { present, wanted, .. } = self;
        let name = &new.name;
        let alter = |what: &str, action: &str| {
            let action = format!("ALTER COLUMN {} {action}", identifier_sql(name));
            self.alter(format!("the {what} of column '{name}' changes"), &action)
        };
        let origin = |column: &Column| match &column.kind {
            ColumnKind::Computed(expr) => expr.to_string(),
            other => format!("{other:?}"),
        };
        let mut edits = Vec::new();
        if !is_same_sql(&origin(old), &origin(new))
            || present.constraints.identities.get(name) != wanted.constraints.identities.get(name)
        {
            edits.push(impossible(format!("column '{name}' gets its values in another way")));
        }
        let type_in = |table: &TableDefinition, column: &Column| {
            table.enum_type_of(name).map_or_else(|| column.exact_type_sql(), identifier_sql)
        };
        if !new.is_computed() && type_in(present, old) != type_in(wanted, new) {
            let may_lose = present.managed().is_some()
                && !old.is_narrower_than(new)
                && !old.keeps_values_as(new);
            let loss =
                may_lose.then(|| format!("what the new type of column '{name}' cannot hold"));
            let mut edit =
                Edit { loss, ..alter("type", &format!("TYPE {}", type_in(wanted, new))) };
            if present.managed().is_some_and(|stored| stored.is_log) {
                edit.sql = Some(with_type_of(new, present));
            }
            edits.push(edit);
        }
        if !are_same(present.constraints.defaults.get(name), wanted.constraints.defaults.get(name))
        {
            let mut options = self.create.options.iter();
            let written = options.find(|option| {
                option.defaulted_column().is_some_and(|own| own.eq_ignore_ascii_case(name))
            });
            let sql = written.map(|option| &option.value).or(wanted.constraints.defaults.get(name));
            edits.push(alter(
                "DEFAULT",
                &sql.map_or("DROP DEFAULT".to_owned(), |sql| format!("SET DEFAULT {sql}")),
            ));
        }
        if !new.is_computed() && present.requires(old) != wanted.requires(new) {
            edits.push(alter(
                "NOT NULL",
                if wanted.requires(new) { "SET NOT NULL" } else { "DROP NOT NULL" },
            ));
        }
        if old.comment != new.comment {
            let subject =
                format!("COLUMN {}.{}", identifier_sql(&present.name), identifier_sql(name));
            edits.push(comment(
                format!("the COMMENT of column '{name}' changes"),
                &subject,
                new.comment.as_deref(),
            ));
        }
        edits
    }

    /// Returns the edits that drop constraints, and those that add them.
    fn edits_of_constraints(&self) -> [Vec<Edit>; 2] {
        let clauses = |table: &TableDefinition| -> BTreeMap<String, String> {
            let checks = table.constraints.checks.iter().map(|(name, condition)| {
                (name.clone(), format!("CONSTRAINT {} CHECK ({condition})", identifier_sql(name)))
            });
            let is_key = |name: &String| {
                table
                    .unique_indexes()
                    .any(|index| index.name == *name && index.columns == table.added_key())
            };
            table
                .added_constraints()
                .into_iter()
                .filter(|(name, _)| !is_key(name))
                .chain(checks)
                .collect()
        };
        let [old, new] = [self.present, self.wanted].map(clauses);
        let dropped = old.iter().filter(|(name, clause)| !are_same(Some(clause), new.get(*name)));
        let dropped = dropped.map(|(name, _)| {
            self.alter(
                format!("constraint '{name}' is dropped"),
                &format!("DROP CONSTRAINT {}", identifier_sql(name)),
            )
        });
        let added =
            new.iter().filter(|(name, _)| !old.contains_key(*name)).map(|(name, clause)| {
                let mut options = self.create.options.iter();
                let written = options
                    .find(|option| option.check_name(&self.wanted.name).as_ref() == Some(name));
                let clause = written.map_or_else(
                    || clause.clone(),
                    |check| format!("CONSTRAINT {} CHECK ({})", identifier_sql(name), check.value),
                );
                self.alter(format!("constraint '{name}' is added"), &format!("ADD {clause}"))
            });
        [dropped.collect(), added.collect()]
    }

    fn edits_of_options(&self) -> Option<Edit> {
        let [old, new] = [self.present, self.wanted].map(|table| &table.options);
        let is_declared = |key: &str| self.create.options.iter().any(|option| option.key == key);
        let added = self.present.implementation().and_then(Connector::added_columns_option);
        // The planner keeps these itself.
        let is_chosen = |key: &str| {
            added == Some(key)
                || ["path", CHANGELOG_COLUMN, CHANGELOG_MODE].contains(&key)
                    && self.wanted.managed().is_some()
                    && !is_declared(key)
        };
        let keys: BTreeSet<_> = old
            .keys()
            .chain(new.keys())
            .filter(|key| !is_chosen(key) && old.get(*key) != new.get(*key))
            .collect();
        let (set, reset): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| new.contains_key(*key));
        let list = |keys: &[&String], item: &dyn Fn(&String) -> String| {
            keys.iter().map(|key| item(key)).collect::<Vec<_>>().join(", ")
        };
        let names = |keys: &[&String]| list(keys, &|key| text_sql(key));
        if self.present.managed().is_some() && set.iter().any(|key| *key == "path") {
            return Some(impossible("its path changes"));
        } else if !set.is_empty() {
            let values = list(&set, &|key| format!("{} = {}", text_sql(key), text_sql(&new[key])));
            return Some(self.alter(
                format!("its options change: {}", names(&set)),
                &format!("SET ({values})"),
            ));
        }
        (!reset.is_empty()).then(|| {
            self.alter(
                format!("it loses options: {}", names(&reset)),
                &format!("RESET ({})", names(&reset)),
            )
        })
    }

    /// Returns the text of an element between the parentheses of the statement, given its first token.
    fn element(&self, begins: &dyn Fn(&Token) -> bool) -> Option<String> {
        let tokens = self.place.tokens();
        let mut start = tokens.iter().position(|token| **token == Token::LParen)? + 1;
        let [mut depth, mut open_types] = [0, 0];
        for (index, token) in tokens.iter().enumerate().skip(start) {
            let follows_type = || {
                ["ROW", "MAP", "ARRAY", "STRUCT"]
                    .iter()
                    .any(|word| is_word(tokens[index - 1], word))
            };
            match token {
                Token::Comma | Token::RParen if depth == 0 && open_types == 0 => {
                    if begins(tokens[start]) {
                        return Some(self.place.part(start..index));
                    } else if **token == Token::RParen {
                        break;
                    }
                    start = index + 1;
                }
                Token::LParen | Token::LBracket => depth += 1,
                Token::RParen | Token::RBracket => depth -= 1,
                Token::Lt if follows_type() => open_types += 1,
                Token::Gt if open_types > 0 => open_types -= 1,
                _ => {}
            }
        }
        None
    }
}

fn comment(reason: String, subject: &str, text: Option<&str>) -> Edit {
    let sql = format!("COMMENT ON {subject} IS {}", text.map_or("NULL".to_owned(), text_sql));
    Edit { reason, sql: Some(sql), loss: None }
}
