//! Translates the functions of the catalog, and its types: the ids that are shown as names, such as
//! `regclass`, and the vectors of `pg_index`.

use rainstorm_catalog::{Catalog, Relation};
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::{call, snippet};
use rainstorm_parser::pg_schema::tables::PG_TYPE;
use rainstorm_parser::pg_schema::{BARE_FUNCTIONS, is_constant, is_function, parse_name, quote};
use sqlparser::ast::{
    BinaryOperator, CaseWhen, Expr, Function, FunctionArguments, Ident, Query, SelectItem, SetExpr,
    Spanned, TableFactor,
};
use sqlparser::tokenizer::Span;

use super::calls::values;
use super::template::{literal, number, string, text};
use crate::resolve::Resolver;
use crate::resolve::scope::{Columns, Scope};
use rainstorm_core::sql_type::SqlType;

/// The column that each table of the catalog has, but that `*` leaves out.
const TABLE_OID: &str = "tableoid";

/// Returns the argument by which a stored call of `nextval` names a sequence.
pub fn sequence_name(catalog: &Catalog, name: &str) -> String {
    let (schema, short) = catalog.split(name);
    format!("{}.{}", quote(schema), quote(short))
}

/// Returns the condition and the result of a branch of CASE.
///
/// Drivers find the base of a domain with a correlated recursive query, which cannot be planned. No type is a
/// domain, so such a branch is never taken, and a column of the same type replaces its query.
pub(super) fn parts_of<'a>(
    when: &'a mut CaseWhen,
    scope: &Scope<'_>,
) -> (&'a mut Expr, &'a mut Expr) {
    if let Expr::Subquery(query) = &when.result
        && query.with.as_ref().is_some_and(|with| with.recursive)
        && let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = &when.condition
        && let Expr::CompoundIdentifier(names) = &**left
        && let [table, column] = &names[..]
        && column.value == "typtype"
        && string(right) == Some("d")
        && scope.relation(&table.value).is_some_and(|relation| relation.table_oid == Some(PG_TYPE))
    {
        when.result = Expr::CompoundIdentifier(vec![table.clone(), Ident::new("typbasetype")]);
    }
    (&mut when.condition, &mut when.result)
}

impl Resolver<'_> {
    /// Returns whether a name in lower case calls a function of the catalog.
    pub(in crate::resolve) fn is_catalog_function(&self, name: &str) -> bool {
        is_function(name) && self.context.session.function(name).is_none()
    }

    /// Returns the id of a table, if it is one of the catalog.
    pub(in crate::resolve) fn table_oid(&self, name: &str) -> Option<i64> {
        rainstorm_parser::pg_schema::table_oid(self.context.session.table(name)?)
    }

    /// Returns whether a name is a call without parentheses, such as `current_user`.
    pub(super) fn is_bare_call(name: &Ident, scope: &Scope<'_>) -> bool {
        name.quote_style.is_none()
            && BARE_FUNCTIONS.iter().any(|known| known.eq_ignore_ascii_case(&name.value))
            && scope.kind_of(None, &name.value).is_none()
            && !scope.is_open()
    }

    /// Translates a name that is no column, but a call without parentheses or the id of a table.
    pub(super) fn implicit_value(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Option<SqlType> {
        let (qualifier, name) = match &*expr {
            Expr::Identifier(name) if Self::is_bare_call(name, scope) => {
                *expr = call(&name.value.to_lowercase(), Vec::new(), name.span);
                return Some(self.function(expr, scope));
            }
            Expr::Identifier(name) => (None, name),
            Expr::CompoundIdentifier(names) if let [relation, name] = &names[..] => {
                (Some(&*relation.value), name)
            }
            _ => return None,
        };
        (name.value == TABLE_OID && scope.kind_of(qualifier, TABLE_OID).is_none()).then_some(())?;
        let oid = scope.chain().find_map(|scope| match qualifier {
            Some(qualifier) => scope.relation(qualifier)?.table_oid,
            None => scope.relations.iter().find_map(|relation| relation.table_oid),
        })?;
        *expr = self.filled("CAST($0 AS BIGINT)", &[number(oid)]);
        Some(SqlType::Oid)
    }

    /// Prepares a call of a function of the catalog, before its arguments are translated.
    pub(super) fn prepare_catalog_call(&mut self, function: &mut Function, name: &str) {
        let span = function.name.span();
        if function.args == FunctionArguments::None
            && let Expr::Function(own) = call(name, Vec::new(), span)
        {
            *function = own;
        }
        // Stored text must parse as a call again.
        let quote = BARE_FUNCTIONS.contains(&name).then_some('`');
        function.name = Ident { quote_style: quote, ..Ident::with_span(span, name) }.into();
        if let Err(refused) = self.context.session.client.snapshot(name, span)
            && self.kept_zone(function, name).is_none()
        {
            self.errors.push(refused);
        }
        let Some(argument) =
            values(function).next().filter(|_| self.is_stored && name == "nextval")
        else {
            return;
        };
        let mut named = &*argument;
        while let Expr::Cast { expr, .. } | Expr::Nested(expr) = named {
            named = expr;
        }
        let Some(written) = string(named) else { return };
        let session = self.context.session;
        let found = parse_name(written).and_then(|parts| session.named_relation(&parts));
        if let Some(Relation::Sequence(sequence)) = found {
            self.sequences.push(sequence.name.clone());
            *argument = text(&if sequence.temporary {
                rainstorm_parser::pg_schema::quote(&sequence.name)
            } else {
                sequence_name(&session.catalog, &sequence.name)
            });
        } else {
            let error = SqlError::at(
                SqlErrorCode::UnknownTable,
                span,
                format!("there is no sequence '{written}'"),
            );
            self.errors.push(
                error.with_help("a definition can use only the sequences of CREATE SEQUENCE"),
            );
        }
    }

    /// Returns the value of `current_setting('timezone')`, which a view keeps from the session that created it.
    fn kept_zone(&self, function: &mut Function, name: &str) -> Option<Expr> {
        let zone = self.context.semantics().zone;
        let setting = values(function).next().and_then(|setting| string(setting))?;
        // The text of an offset would have the opposite meaning in AT TIME ZONE.
        let is_kept = name == "current_setting"
            && setting.eq_ignore_ascii_case("timezone")
            && !self.is_stored
            && zone.fixed_offset().is_none_or(|offset| offset == 0);
        is_kept.then(|| text(&zone.to_string()))
    }

    /// Replaces a translated call with its value, if that is the same for the whole statement.
    pub(super) fn fold_constant(&mut self, expr: &mut Expr, name: &str, kind: &SqlType) {
        let Expr::Function(function) = expr else { return };
        let span = function.name.span();
        let zone = self.kept_zone(function, name);
        let arguments: Option<Vec<_>> =
            values(function).map(|argument| literal(argument)).collect();
        let Some(arguments) = arguments.filter(|_| is_constant(name) && !self.is_stored) else {
            return;
        };
        let value = match self.context.session.client.snapshot(name, span) {
            Ok(own) => own.evaluate(name, &arguments),
            Err(error) => zone.ok_or(error),
        };
        match value {
            Ok(value) if *kind == SqlType::Int => *expr = self.filled("CAST($0 AS INT)", &[value]),
            Ok(value) => *expr = self.filled("CAST($0 AS STRING)", &[value]),
            Err(error) => self.errors.push(error.or_at(span)),
        }
    }

    /// Replaces a literal with the id of the object that it names. Returns `false` if that must wait until
    /// the statement runs.
    pub(super) fn fold_name(&mut self, expr: &mut Expr, type_name: &str) -> bool {
        let span = expr.span();
        let Some(name) = literal(expr).filter(|_| string(expr).is_some() && !self.is_stored) else {
            return false;
        };
        match self
            .context
            .session
            .client
            .snapshot(type_name, span)
            .and_then(|own| own.evaluate(type_name, &[name]))
        {
            Ok(oid) => *expr = self.filled("CAST($0 AS BIGINT)", &[oid]),
            Err(error) => self.errors.push(error.or_at(span)),
        }
        true
    }

    /// Returns the text of a value of one of the catalog's types, or the texts of an array of them.
    pub(super) fn catalog_output(&self, value: &Expr, kind: &SqlType) -> Option<Expr> {
        let template = match (kind, kind.leaf()) {
            (SqlType::Vector { is_cast: false, .. }, _) => {
                "postgres_array_to_string(CAST($0 AS ARRAY<STRING>), ' ', NULL)"
            }
            (_, SqlType::Named(of)) => &format!("pg_name_of_oid($0, '{of}')"),
            _ => return None,
        };
        Some(self.filled(template, std::slice::from_ref(value)))
    }

    /// Makes a resolved query return such values as the texts that clients expect.
    pub(in crate::resolve) fn print_catalog_types(
        &mut self,
        query: &mut Query,
        columns: &mut Columns,
    ) {
        let (mut items, mut is_changed) = (Vec::new(), false);
        for column in columns.list.iter_mut().filter(|_| !columns.open) {
            let alias = Ident::with_quote_and_span('`', Span::empty(), &column.name);
            let mut expr = Expr::Identifier(alias.clone());
            if let Some(printed) = self.catalog_output(&expr, &column.kind) {
                (expr, column.kind, is_changed) = (printed, SqlType::Other, true);
            }
            items.push(SelectItem::ExprWithAlias { expr, alias });
        }
        let mut outer =
            is_changed.then(|| snippet::query("SELECT 1 FROM (SELECT 1) AS `printed row`"));
        if let Some(outer) = &mut outer
            && let SetExpr::Select(select) = &mut *outer.body
            && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
        {
            self.names(&mut items, &Scope::open());
            std::mem::swap(query, subquery);
            select.projection = items;
            std::mem::swap(query, outer);
        }
    }
}
