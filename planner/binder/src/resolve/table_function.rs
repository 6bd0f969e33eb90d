//! Resolves `TABLE(f(…))` in a FROM clause.

use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest};
use rainstorm_parser::hint;
use rainstorm_parser::parse::PARTITION;
use rainstorm_parser::parse::names::{WINDOW_FUNCTIONS, window_function};
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectNamePart, Spanned,
};
use sqlparser::tokenizer::Span;

use super::Resolver;
use super::scope::{Columns, OutputColumn, RelationScope, Scope};
use rainstorm_core::sql_type::SqlType;

/// Columns that windowing table functions add.
const WINDOW_COLUMNS: [&str; 3] = ["window_start", "window_end", "window_time"];

impl Resolver<'_> {
    pub(super) fn table_function(&mut self, function: &mut Function) -> Columns {
        let arguments = match &mut function.args {
            FunctionArguments::List(list) => &mut list.args,
            FunctionArguments::None | FunctionArguments::Subquery(_) => return Columns::open(),
        };
        if window_function(&function.name).is_some() {
            return self.window_function(arguments);
        }
        let name = function.name.to_string();
        let part = function.name.0.first().and_then(ObjectNamePart::as_ident);
        let span = part.map_or_else(Span::empty, |ident| ident.span);
        let message = format!("there is no table function '{name}'");
        let error = SqlError::at(SqlErrorCode::UnknownFunction, span, message);
        self.errors.push(error.with_suggestion(suggest(&name, WINDOW_FUNCTIONS.iter().copied())));
        Columns::open()
    }

    /// Resolves the table argument of a windowing table function.
    fn table_argument(&mut self, table: &mut Expr, hints: &mut [Expr]) -> Columns {
        match table {
            Expr::Identifier(name) => return self.relation(name, hints),
            Expr::Subquery(query) => return self.query(query, None),
            Expr::CompoundIdentifier(_) => self.no_relation(&table.to_string(), table.span()),
            _ => {}
        }
        Columns::open()
    }

    /// Resolves the arguments of a windowing table function.
    pub(super) fn window_function(&mut self, arguments: &mut [FunctionArg]) -> Columns {
        let mut columns = Columns::open();
        for (index, argument) in arguments.iter_mut().enumerate() {
            let (FunctionArg::Unnamed(argument) | FunctionArg::Named { arg: argument, .. }) =
                argument
            else {
                continue;
            };
            let FunctionArgExpr::Expr(argument) = argument else { continue };
            match argument {
                Expr::Prefixed { value, .. } => {
                    if let Some((table, keys)) = partitioned(value) {
                        columns = self.table_argument(table, &mut []);
                        for key in keys {
                            if let Expr::Identifier(name) = key {
                                self.descriptor(name, &columns);
                            }
                        }
                    } else if let Some((table, hints)) = hint::parts_mut(value) {
                        columns = self.table_argument(table, hints);
                    }
                }
                Expr::Subquery(query) => columns = self.query(query, None),
                Expr::Nested(inner) if matches!(**inner, Expr::Subquery(_)) => {
                    if let Expr::Subquery(query) = &mut **inner {
                        columns = self.query(query, None);
                    }
                }
                Expr::Identifier(name) if index == 0 => columns = self.relation(name, &mut []),
                Expr::Identifier(name) => self.descriptor(name, &columns),
                Expr::Function(function) => {
                    if let FunctionArguments::List(list) = &mut function.args
                        && let [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name)))] =
                            list.args.as_mut_slice()
                    {
                        self.descriptor(name, &columns);
                    }
                }
                _ => {}
            }
        }
        let windows = WINDOW_COLUMNS.into_iter().zip([
            SqlType::Timestamp(None),
            SqlType::Timestamp(None),
            SqlType::Other,
        ]);
        columns.list.extend(windows.map(|(name, kind)| OutputColumn {
            kind,
            ..OutputColumn::named(name.to_owned(), None)
        }));
        columns
    }

    /// Resolves the time column of a windowing table function.
    fn descriptor(&mut self, name: &mut Ident, columns: &Columns) {
        let relation = RelationScope { columns: columns.clone(), ..RelationScope::default() };
        self.identifier(name, &Scope::of(relation));
    }
}

/// Returns the table and the keys of `t PARTITION BY key, …`.
fn partitioned(argument: &mut Expr) -> Option<(&mut Expr, &mut [Expr])> {
    match argument {
        Expr::Prefixed { prefix, value } if prefix.value == PARTITION => match value.as_mut() {
            Expr::Tuple(parts) => parts.split_first_mut(),
            _ => None,
        },
        _ => None,
    }
}
