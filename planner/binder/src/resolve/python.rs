//! Resolves the calls of Python functions.

use rainstorm_catalog::FunctionDefinition;
use rainstorm_parser::error::{SqlError, SqlErrorCode, counted, unsupported};
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident,
    ObjectName, ObjectNamePart, Spanned as _, TableAlias, TableAliasColumnDef, TableFactor,
};

use super::Resolver;
use crate::privileges;

impl<'a> Resolver<'a> {
    fn python_function(&self, name: &ObjectName) -> Option<&'a FunctionDefinition> {
        let [ObjectNamePart::Identifier(name)] = name.0.as_slice() else { return None };
        self.context
            .session
            .function(&name.value)
            .map(AsRef::as_ref)
            .filter(|it| it.python.is_some())
    }

    /// Checks a call if it is one of a Python function.
    pub(super) fn python_call(&mut self, call: &Function) {
        let Some(function) = self.python_function(&call.name) else { return };
        let (name, span) = (&function.name, call.name.span());
        let given =
            if let FunctionArguments::List(list) = &call.args { list.args.len() } else { 0 };
        self.errors.extend(privileges::check_call(function).err().map(|error| error.or_at(span)));
        if given != function.args.len() {
            let message = format!(
                "function '{name}' takes {}, not {given}",
                counted(function.args.len(), "argument")
            );
            self.errors.push(SqlError::at(SqlErrorCode::Type, span, message));
        } else if self.is_stored {
            let message =
                format!("a call of the Python function '{name}' is not supported in a definition");
            self.errors.push(unsupported(span, message).with_help("call it in a view"));
        }
    }

    /// Returns the UNNEST that stands for the call of a table function in FROM.
    pub(super) fn python_rows(&self, factor: &TableFactor) -> Option<TableFactor> {
        let (call, alias, with_ordinality) = match factor {
            TableFactor::Function { name, args, alias, with_ordinality, .. } => {
                match args.as_slice() {
                    [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Function(call)))]
                        if name.to_string().eq_ignore_ascii_case("TABLE") =>
                    {
                        (call.clone(), alias, *with_ordinality)
                    }
                    _ => (call_of(name, args), alias, *with_ordinality),
                }
            }
            TableFactor::Table { name, args: Some(args), alias, with_ordinality, .. } => {
                (call_of(name, &args.args), alias, *with_ordinality)
            }
            TableFactor::TableFunction { expr: Expr::Function(call), alias } => {
                (call.clone(), alias, false)
            }
            _ => return None,
        };
        let function = self.python_function(&call.name).and_then(|it| it.python.as_ref());
        let function = function.filter(|it| !it.columns.is_empty())?;
        let name = Ident::with_quote_and_span('`', call.name.span(), &function.name);
        let mut alias = alias.clone().unwrap_or(TableAlias {
            explicit: true,
            name,
            columns: Vec::new(),
            at: None,
        });
        if alias.columns.is_empty() {
            let names = function
                .columns
                .iter()
                .map(String::as_str)
                .chain(with_ordinality.then_some("ordinality"));
            let column =
                |name| TableAliasColumnDef { name: Ident::with_quote('`', name), data_type: None };
            alias.columns = names.map(column).collect();
        }
        Some(TableFactor::UNNEST {
            alias: Some(alias),
            array_exprs: vec![Expr::Function(call)],
            with_offset: false,
            with_offset_alias: None,
            with_ordinality,
        })
    }
}

fn call_of(name: &ObjectName, arguments: &[FunctionArg]) -> Function {
    let list = FunctionArgumentList {
        duplicate_treatment: None,
        args: arguments.to_vec(),
        clauses: Vec::new(),
    };
    Function {
        name: name.clone(),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(list),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    }
}
