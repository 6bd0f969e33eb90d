//! Translates a function in FROM to UNNEST of the array of its rows.

use rainstorm_parser::parse::call;
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArguments, Ident, ObjectName, Spanned as _, TableAlias,
    TableAliasColumnDef, TableFactor,
};

use super::calls::values;
use super::casts::array_of;
use super::signatures::{Match, signatures};
use super::template::taken;
use crate::resolve::Resolver;
use crate::resolve::expression::is_built_in;
use crate::resolve::scope::{Columns, OutputColumn, Scope};
use rainstorm_core::sql_type::SqlType;

/// The rows of a function: their array, and the name and type of each column.
type Rows = (Expr, Vec<(Option<&'static str>, SqlType)>);

impl Resolver<'_> {
    /// Translates a function or an UNNEST, and returns its columns if they are known.
    pub(in crate::resolve) fn function_in_from(
        &mut self,
        factor: &mut TableFactor,
        scope: &Scope<'_>,
    ) -> Option<Columns> {
        let (name, arguments, alias, is_numbered) = match factor {
            TableFactor::UNNEST { array_exprs, alias, with_ordinality, .. } => {
                let kinds: Vec<_> =
                    array_exprs.iter_mut().map(|array| self.translate(array, scope)).collect();
                let is_plain = |kind: &SqlType| {
                    self.is_postgres() && *kind != SqlType::Other || kind.is_logical()
                };
                let element = |kind: &SqlType| {
                    Some((None, kind.element().filter(|it| is_plain(it))?.clone()))
                };
                let columns = kinds.iter().map(element).collect::<Option<Vec<_>>>()?;
                return Some(name_columns("unnest", &columns, alias, *with_ordinality));
            }
            TableFactor::Table { name, args: Some(arguments), alias, with_ordinality, .. } => {
                (&*name, &arguments.args, alias, *with_ordinality)
            }
            TableFactor::Function { name, args, alias, with_ordinality, .. } => {
                (&*name, &*args, alias, *with_ordinality)
            }
            _ => return None,
        };
        let (array, columns) = self.rows_of(name, arguments, scope)?;
        let columns = name_columns(&name.to_string().to_lowercase(), &columns, alias, is_numbered);
        *factor = TableFactor::UNNEST {
            alias: alias.take(),
            array_exprs: vec![array],
            with_offset: false,
            with_offset_alias: None,
            with_ordinality: is_numbered,
        };
        Some(columns)
    }

    fn rows_of(
        &mut self,
        name: &ObjectName,
        arguments: &[FunctionArg],
        scope: &Scope<'_>,
    ) -> Option<Rows> {
        let (name, span) = (name.to_string().to_lowercase(), name.span());
        let is_scalar = self.is_postgres()
            && is_built_in(self.context.functions, &name)
            && self.context.functions.scalar(&name).is_some();
        if signatures(&name).is_empty() && !is_scalar {
            return None;
        }
        let mut expr = call(&name, Vec::new(), span);
        let Expr::Function(function) = &mut expr else { return None };
        if let FunctionArguments::List(list) = &mut function.args {
            list.args = arguments.to_vec();
        }
        if !signatures(&name).iter().any(|signature| signature.returns_set) {
            let kind = self.typed(&mut expr, scope).settled();
            return Some((array_of(vec![expr], &SqlType::Other), vec![(None, kind)]));
        }
        let kinds = self.arguments(function, &name, scope);
        let Some(found) = Match::best(&name, &kinds, self.version()) else {
            self.no_signature(&name, &kinds, span);
            return Some((array_of(Vec::new(), &SqlType::Other), vec![(None, SqlType::Other)]));
        };
        self.convert_arguments(&found, values(function), &kinds);
        let arguments: Vec<_> = values(function).map(taken).collect();
        Some((self.fill(&found, &arguments, None), found.columns().collect()))
    }
}

/// Completes the alias with a name for each column, and returns the columns.
fn name_columns(
    function: &str,
    columns: &[(Option<&str>, SqlType)],
    alias: &mut Option<TableAlias>,
    is_numbered: bool,
) -> Columns {
    let alias = alias.get_or_insert_with(|| TableAlias {
        explicit: true,
        name: Ident::with_quote('`', function),
        columns: Vec::new(),
        at: None,
    });
    let unnamed = if columns.len() == 1 { alias.name.value.clone() } else { function.to_owned() };
    let numbering = is_numbered.then_some((Some("ordinality"), SqlType::BigInt));
    let mut list = Vec::new();
    for (index, (name, kind)) in columns.iter().cloned().chain(numbering).enumerate() {
        if index == alias.columns.len() {
            let name = Ident::with_quote('`', name.unwrap_or(&unnamed));
            alias.columns.push(TableAliasColumnDef { name, data_type: None });
        }
        list.push(OutputColumn {
            kind,
            ..OutputColumn::named(alias.columns[index].name.value.clone(), None)
        });
    }
    Columns { list, open: false }
}
