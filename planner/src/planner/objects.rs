//! Plans the statements about sequences and enum types, TRUNCATE with its options, and DO.

use std::collections::BTreeSet;
use std::sync::Arc;

use rainstorm_catalog::{
    Catalog, EnumDefinition, Namespace, Relation, Sequence, SequenceDefinition, TableDefinition,
};
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::parse::{self, names::Qualified};
use rainstorm_parser::syntax::{
    CreateMode, Given, MaintenanceClause, ObjectCommand, ParsedStatement, SequenceClauses,
    Statement, TableCommand, TableName,
};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define::{self, Dependency, sequences};

/// The conditions that DO can ignore.
const CONDITIONS: [(&str, SqlErrorCode); 8] = [
    ("duplicate_object", SqlErrorCode::ObjectExists),
    ("duplicate_table", SqlErrorCode::Exists),
    ("duplicate_column", SqlErrorCode::ColumnExists),
    ("duplicate_schema", SqlErrorCode::SchemaExists),
    ("undefined_object", SqlErrorCode::UnknownObject),
    ("undefined_table", SqlErrorCode::UnknownTable),
    ("undefined_column", SqlErrorCode::UnknownColumn),
    ("duplicate_object", SqlErrorCode::RoleExists),
];

fn error(code: SqlErrorCode, name: &Ident, message: String) -> SqlErrors {
    SqlError::at(code, name.span, message).into()
}

impl ScriptPlanner<'_> {
    pub(super) fn object_command(
        &mut self,
        command: &ObjectCommand,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let message = match command {
            ObjectCommand::CreateSequence { name, mode, clauses } => {
                self.create_sequence(name, *mode, clauses)?
            }
            ObjectCommand::AlterSequence(name, clauses) => self.alter_sequence(name, clauses)?,
            ObjectCommand::CreateEnum { name, labels } => self.create_enum(name, labels)?,
            ObjectCommand::AddLabel { name, label, if_not_exists, beside } => {
                let mut labels = self.enum_named(name)?.labels;
                if !(*if_not_exists && labels.contains(label)) {
                    self.check_labels_not_stored(name)?;
                    let place = beside.as_ref().map(|(other, is_after)| {
                        Ok::<_, SqlErrors>(position(&labels, other, name)? + usize::from(*is_after))
                    });
                    labels.insert(place.unwrap_or(Ok(labels.len()))?, label.clone());
                    self.set_labels(name, labels)?;
                }
                format!("type {} altered", name.value)
            }
            ObjectCommand::RenameLabel { name, label, to } => self.rename_label(name, label, to)?,
            ObjectCommand::Drop { kind, object, cascades } => {
                self.drop_object(kind, object, *cascades)?
            }
            ObjectCommand::RenameIndex { index, to } => self.rename_index(index, to)?,
            ObjectCommand::Truncate { table, restarts, cascades } => {
                return self.truncate(table, *restarts, *cascades, span);
            }
            ObjectCommand::Block { sql, ignored } => return self.block(sql, ignored, span),
            ObjectCommand::Undrop(name) => return self.undrop(name, span),
            ObjectCommand::AlterSystem { key, value } => {
                return self.alter_system(key, value.as_ref(), span);
            }
            ObjectCommand::Accepted(message) => message.clone(),
        };
        self.push(Step::Done { message });
        Ok(())
    }

    /// Adds or replaces a table in the catalog that it belongs to.
    pub(super) fn put_table(&mut self, table: TableDefinition) {
        define::layer(&mut self.session, table.temporary).put_table(table);
    }

    pub(super) fn put_sequence(&mut self, sequence: SequenceDefinition) {
        define::layer(&mut self.session, sequence.temporary)
            .put_relation(Relation::Sequence(Arc::new(sequence)));
    }

    /// Finds a sequence or a type. `select` returns `None` for an object of another kind.
    fn object_named<T: Clone>(
        &self,
        name: &Ident,
        kind: &str,
        select: impl Fn(&Relation) -> Option<&T>,
    ) -> Result<T, SqlErrors> {
        match self.session.relation(&name.value).map(select) {
            Some(Some(found)) => Ok(found.clone()),
            Some(None) => Err(error(
                SqlErrorCode::WrongKind,
                name,
                format!("'{}' is not a {kind}", name.value),
            )),
            None => {
                let code = if kind == "type" {
                    SqlErrorCode::UnknownObject
                } else {
                    SqlErrorCode::UnknownTable
                };
                Err(error(code, name, format!("there is no {kind} '{}'", name.value)))
            }
        }
    }

    fn enum_named(&self, name: &Ident) -> Result<EnumDefinition, SqlErrors> {
        self.object_named(name, "type", Relation::as_enum)
    }

    /// Returns the sequences that are OWNED BY a column of the table with exactly this name.
    pub(super) fn sequences_of(&self, table: &str) -> Vec<SequenceDefinition> {
        let mut owned = Vec::new();
        for layer in [&self.session.temporary, &self.session.catalog] {
            let names = layer.mentioning(Namespace::Relation, table).into_iter();
            owned.extend(
                names.filter_map(|name| layer.exact_relation(name)?.as_sequence()).cloned(),
            );
        }
        owned.retain(|own| own.sequence.owned_by.as_ref().is_some_and(|(owner, _)| owner == table));
        owned
    }

    /// Returns the other tables and materialized views whose definitions name an object.
    pub(super) fn users_of(&self, name: &str) -> Vec<Arc<TableDefinition>> {
        let of_layer = |layer: &Catalog| {
            let names = layer.mentioning(Namespace::Relation, name).into_iter();
            names.filter_map(|user| layer.exact_table(user).cloned()).collect::<Vec<_>>()
        };
        [&self.session.temporary, &self.session.catalog].into_iter().flat_map(of_layer).collect()
    }

    fn create_sequence(
        &mut self,
        name: &Ident,
        mode: CreateMode,
        clauses: &SequenceClauses,
    ) -> Result<String, SqlErrors> {
        if let Some(message) = define::relation_exists(&self.session, name, mode, "")? {
            return Ok(message);
        }
        if self.session.identity_with_sequence(&name.value).is_some() {
            let message = format!("sequence '{}' already exists", name.value);
            return if mode.if_not_exists {
                Ok(message)
            } else {
                Err(error(SqlErrorCode::Exists, name, message))
            };
        }
        let mut sequence = Sequence { file: sequences::new_file(), ..Sequence::default() };
        self.configure_sequence(&mut sequence, clauses, true, name)?;
        self.put_sequence(SequenceDefinition {
            name: name.value.clone(),
            sequence,
            temporary: mode.temporary,
            comment: None,
        });
        Ok(format!("sequence {} created", name.value))
    }

    fn configure_sequence(
        &self,
        sequence: &mut Sequence,
        clauses: &SequenceClauses,
        is_new: bool,
        name: &Ident,
    ) -> Result<(), SqlErrors> {
        sequences::configure(sequence, clauses, is_new, name.span)?;
        let Some(parts) = &clauses.owned_by else { return Ok(()) };
        sequence.owned_by = None;
        if let Some((column, table)) = parts.split_last() {
            let table = Ident::with_span(name.span, self.search_path().full_name(table));
            let table = self.changed_table(&table)?;
            sequence.owned_by = Some((
                table.name.clone(),
                define::column_name(&table, &Ident::with_span(name.span, column))?,
            ));
        }
        Ok(())
    }

    fn alter_sequence(
        &mut self,
        TableName { name, if_exists }: &TableName,
        clauses: &SequenceClauses,
    ) -> Result<String, SqlErrors> {
        let found = self.object_named(name, "sequence", Relation::as_sequence);
        let (mut table, column) = match (found, self.session.identity_with_sequence(&name.value)) {
            (Ok(mut own), _) => {
                self.configure_sequence(&mut own.sequence, clauses, false, name)?;
                self.put_sequence(own);
                return Ok(format!("sequence {} altered", name.value));
            }
            (Err(_), Some((table, column))) => (Arc::unwrap_or_clone(table), column),
            (Err(_), None) if *if_exists => {
                return Ok(format!("sequence {} does not exist", name.value));
            }
            (Err(errors), None) => return Err(errors),
        };
        if let Some(mut sequence) = table.sequence_of(&column) {
            if clauses.owned_by.is_some() {
                return Err(unsupported(
                    name.span,
                    "OWNED BY is not supported on the sequence of an identity or a serial",
                )
                .into());
            }
            sequences::configure(&mut sequence, clauses, false, name.span)?;
            table.declare(&column, |declared| declared.sequence = Some(sequence));
        }
        self.put_table(table);
        Ok(format!("sequence {} altered", name.value))
    }

    fn create_enum(&mut self, name: &Ident, labels: &[String]) -> Result<String, SqlErrors> {
        if self.session.relation(&name.value).is_some_and(|known| known.name() == name.value) {
            return Err(error(
                SqlErrorCode::ObjectExists,
                name,
                format!("type '{}' already exists", name.value),
            ));
        }
        check_labels(labels, name)?;
        let of =
            EnumDefinition { name: name.value.clone(), labels: labels.to_vec(), comment: None };
        self.session.catalog.put_relation(Relation::Enum(Arc::new(of)));
        Ok(format!("type {} created", name.value))
    }

    fn set_labels(&mut self, name: &Ident, labels: Vec<String>) -> Result<(), SqlErrors> {
        check_labels(&labels, name)?;
        let of = self.enum_named(name)?;
        if let Some(view) = self.session.catalog.views_using(Namespace::Relation, &of.name).first()
        {
            let message = format!(
                "cannot change type '{}': {view} orders its values, or casts to it",
                of.name
            );
            return Err(error(SqlErrorCode::HasDependents, name, message));
        }
        // The cached plans of these tables have the labels.
        for table in self.users_of(&of.name) {
            self.put_table(Arc::unwrap_or_clone(table));
        }
        self.session
            .catalog
            .put_relation(Relation::Enum(Arc::new(EnumDefinition { labels, ..of })));
        Ok(())
    }

    /// Refuses a new label while a CHECK orders the labels, because its stored form lists them.
    fn check_labels_not_stored(&self, name: &Ident) -> Result<(), SqlErrors> {
        let users = self.users_of(&self.enum_named(name)?.name);
        let checks = users
            .iter()
            .flat_map(|table| table.constraints.checks.iter().map(|check| (&table.name, check)));
        match checks.into_iter().find(|(_, (_, sql))| sql.contains("postgres_enum(")) {
            Some((table, (check, _))) => {
                let message =
                    format!("cannot add a value: constraint '{check}' of '{table}' orders an enum");
                Err(SqlError::at(SqlErrorCode::HasDependents, name.span, message)
                    .with_help("drop the constraint, and add it again afterwards")
                    .into())
            }
            None => Ok(()),
        }
    }

    fn rename_label(&mut self, name: &Ident, label: &str, to: &str) -> Result<String, SqlErrors> {
        let mut labels = self.enum_named(name)?.labels;
        let index = position(&labels, label, name)?;
        if let Some(user) = self.users_of(&self.enum_named(name)?.name).first() {
            let error = unsupported(
                name.span,
                format!("RENAME VALUE is not supported while '{}' stores the labels", user.name),
            );
            return Err(error.with_help("add the new value, and UPDATE the rows").into());
        }
        to.clone_into(&mut labels[index]);
        let before = self.session.clone();
        self.set_labels(name, labels)?;
        let exact = self.enum_named(name)?.name;
        self.definer(true).check_views([&before, &self.session], &[&exact], name.span)?;
        Ok(format!("type {} altered", name.value))
    }

    fn drop_object(
        &mut self,
        kind: &str,
        TableName { name, if_exists }: &TableName,
        cascades: bool,
    ) -> Result<String, SqlErrors> {
        if let Some((table, column)) =
            self.session.identity_with_sequence(&name.value).filter(|_| kind == "sequence")
        {
            if !(cascades && table.sequence_of(&column).is_some_and(|own| own.is_serial)) {
                let message = format!(
                    "cannot drop sequence '{}': column '{column}' of '{}' needs it",
                    name.value, table.name
                );
                return Err(error(SqlErrorCode::HasDependents, name, message));
            }
            let mut table = Arc::unwrap_or_clone(table);
            table.constraints.identities.remove(&column);
            table.declare(&column, |declared| declared.sequence = None);
            self.put_table(table);
            return Ok(format!("sequence {} dropped", name.value));
        }
        if *if_exists && self.session.relation(&name.value).is_none() {
            return Ok(format!("{kind} {} does not exist", name.value));
        }
        let object =
            self.object_named(name, kind, |found| (found.kind().name() == kind).then_some(found))?;
        let exact = object.name().to_owned();
        self.release_from_tables(&object, cascades, name)?;
        if !object.is_temporary() {
            for view in self.definer(true).dependents(&self.session, Dependency::Relation(&exact)) {
                if !cascades {
                    let message = format!(
                        "cannot drop {kind} '{exact}': view '{}' depends on it",
                        view.name()
                    );
                    return Err(error(SqlErrorCode::HasDependents, name, message));
                }
                self.drop_cascading(&view);
            }
        }
        let mut after = self.session.clone();
        define::layer(&mut after, object.is_temporary()).remove_exact_relation(&exact);
        self.definer(true).check_views([&self.session, &after], &[&exact], name.span)?;
        self.session = after;
        Ok(format!("{kind} {} dropped", name.value))
    }

    /// Removes the defaults that use a sequence, with CASCADE. Otherwise, and for a type, it refuses any use.
    pub(super) fn release_from_tables(
        &mut self,
        object: &Relation,
        cascades: bool,
        written: &Ident,
    ) -> Result<(), SqlErrors> {
        let (kind, name) = (object.kind().name(), object.name().to_owned());
        for user in self.users_of(&name) {
            if !cascades || object.as_enum().is_some() {
                let message = format!("cannot drop {kind} '{name}': '{}' depends on it", user.name);
                return Err(error(SqlErrorCode::HasDependents, written, message));
            }
            let mut table = TableDefinition::clone(&user);
            let columns = user.attributes.declarations.columns.iter();
            columns
                .filter(|(_, own)| own.default_sequences.contains(&name))
                .for_each(|(column, _)| table.set_default(column, None));
            self.put_table(table);
        }
        Ok(())
    }

    fn truncate(
        &mut self,
        table: &TableName,
        restarts: bool,
        cascades: bool,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let (mut pending, mut seen) = (vec![table.clone()], BTreeSet::new());
        while let Some(table) = pending.pop() {
            let found = self.session.table(&table.name.value).cloned();
            if found.as_ref().is_some_and(|found| !seen.insert(found.name.clone())) {
                continue;
            }
            let statement = Statement::Table(Box::new(TableCommand::Maintain(
                table,
                MaintenanceClause::Truncate,
            )));
            self.authorized_statement(&ParsedStatement { statement, span, as_of: None })?;
            let Some(name) = found.map(|found| found.name.clone()) else { continue };
            let refers = |user: &Arc<TableDefinition>| {
                cascades
                    && user.attributes.declarations.foreign_keys.iter().any(|key| key.table == name)
            };
            let users = self.users_of(&name).into_iter().filter(refers);
            pending.extend(users.map(|user| TableName {
                name: Ident::with_quote_and_span('`', span, &user.name),
                if_exists: false,
            }));
            if restarts {
                self.restart_sequences(&name, span)?;
            }
        }
        Ok(())
    }

    /// Restarts the sequences of a table's identities, and those that it owns.
    fn restart_sequences(&mut self, name: &str, span: Span) -> Result<(), SqlErrors> {
        let restart = SequenceClauses { restart: Given::Default, ..SequenceClauses::default() };
        let table = self.session.table(name).filter(|own| !own.constraints.identities.is_empty());
        if let Some(mut table) = table.cloned().map(Arc::unwrap_or_clone) {
            self.require_transaction(span)?;
            table.pin_defaults();
            let declared = table.attributes.declarations.columns.values_mut();
            declared
                .filter_map(|column| column.sequence.as_mut())
                .try_for_each(|sequence| sequences::configure(sequence, &restart, false, span))?;
            self.put_table(table);
        }
        for mut own in self.sequences_of(name) {
            self.require_transaction(span)?;
            sequences::configure(&mut own.sequence, &restart, false, span)?;
            self.put_sequence(own);
        }
        Ok(())
    }

    /// Plans the statements of DO. If one fails with an ignored condition, none has any effect.
    fn block(&mut self, sql: &str, ignored: &[String], span: Span) -> Result<(), SqlErrors> {
        if let Some(unknown) =
            ignored.iter().find(|name| CONDITIONS.iter().all(|(known, _)| known != name))
        {
            return Err(unsupported(
                span,
                format!("the condition {unknown} is not supported in DO"),
            )
            .into());
        }
        let (before, steps) = (self.session.clone(), self.steps.len());
        let statements = parse::parse_annotated(
            sql,
            self.session.settings.is_postgres(),
            false,
            Qualified::among,
        );
        let planned = statements.and_then(|statements| {
            statements.iter().try_for_each(|(statement, qualified)| {
                self.with_full_names(statement, qualified, Self::authorized_statement)
            })
        });
        let is_ignored = |error: &SqlError| {
            CONDITIONS
                .iter()
                .any(|(name, code)| *code == error.code && ignored.iter().any(|own| own == name))
        };
        match planned {
            Err(SqlErrors(errors)) if errors.iter().all(is_ignored) => {
                self.session = before;
                self.steps.truncate(steps);
                self.push(Step::Done { message: "DO".to_owned() });
                Ok(())
            }
            // Their positions are in the body.
            Err(SqlErrors(errors)) => Err(SqlErrors(
                errors.into_iter().map(|error| SqlError { line: 0, ..error }).collect(),
            )),
            Ok(()) => Ok(()),
        }
    }
}

fn position(labels: &[String], label: &str, name: &Ident) -> Result<usize, SqlErrors> {
    let missing = || {
        error(
            SqlErrorCode::InvalidOption,
            name,
            format!("'{label}' is not a label of type '{}'", name.value),
        )
    };
    labels.iter().position(|known| known == label).ok_or_else(missing)
}

fn check_labels(labels: &[String], name: &Ident) -> Result<(), SqlErrors> {
    let mut seen = BTreeSet::new();
    match labels.iter().find(|label| !seen.insert(*label)) {
        Some(label) => Err(error(
            SqlErrorCode::ObjectExists,
            name,
            format!("the enum label '{label}' already exists"),
        )),
        None => Ok(()),
    }
}
