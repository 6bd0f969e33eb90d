//! Resolves `ERRORS(view)` to the table that the catalog derives from the view.

use rainstorm_catalog::syntax::tables::is_errors_function;
use rainstorm_core::connector::view_errors;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, Ident, ObjectName, Spanned as _, TableAlias, TableFactor,
};

use super::Resolver;

impl Resolver<'_> {
    /// Replaces a call of ERRORS by its table. A user's function of that name takes precedence.
    pub(super) fn errors_in_from(&mut self, factor: &mut TableFactor) {
        let session = self.context.session;
        let TableFactor::Table { name, alias, args, .. } = factor else { return };
        let is_errors = is_errors_function(name) && session.function("errors").is_none();
        let Some(call) = args.as_ref().filter(|_| is_errors) else { return };
        let [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(view)))] = &call.args[..]
        else {
            let message = "ERRORS takes the name of one materialized view, without single quotes";
            return self.errors.push(SqlError::at(
                SqlErrorCode::InvalidStatement,
                name.span(),
                message,
            ));
        };
        let mut table = view.clone();
        if let Some(found) = session.relation(&view.value) {
            let errors = view_errors::name_for(found.name());
            if found.is_temporary() || session.relation(&errors).is_none() {
                let message = format!("'{}' is not a materialized view", view.value);
                return self.errors.push(SqlError::at(SqlErrorCode::WrongKind, view.span, message));
            }
            table = Ident::with_quote_and_span('`', view.span, errors);
        }
        let own = Ident::with_span(name.span(), "errors");
        alias.get_or_insert(TableAlias {
            explicit: true,
            name: own,
            columns: Vec::new(),
            at: None,
        });
        *name = ObjectName::from(vec![table]);
        *args = None;
    }
}
