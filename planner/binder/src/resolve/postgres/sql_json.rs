//! Translates JSON_VALUE, JSON_QUERY and JSON_EXISTS, whose paths may be followed by clauses.

use rainstorm_core::json::path::STANDARD;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::parse::json::{Clauses, JsonFunction};
use rainstorm_parser::parse::type_from_text;
use sqlparser::ast::{Expr, Function, Value};

use super::calls::values;
use crate::resolve::Resolver;
use crate::resolve::scope::Scope;
use rainstorm_core::sql_type::SqlType;

impl Resolver<'_> {
    /// Translates the arguments of such a call, and returns its type. Returns `None` for other calls.
    pub(super) fn sql_json_call(
        &mut self,
        call: &mut Function,
        name: &str,
        scope: &Scope<'_>,
    ) -> Option<SqlType> {
        let function = JsonFunction::named(name)?;
        let default_kind = match function {
            _ if self.context.session.function(name).is_some() => return None,
            JsonFunction::Value | JsonFunction::Query => SqlType::Text,
            JsonFunction::Exists => SqlType::Boolean,
            _ => return None,
        };
        let [document, argument] = <[_; 2]>::try_from(values(call).collect::<Vec<_>>()).ok()?;
        let (path, mut clauses) = Clauses::detach(argument);
        let mut path = path.clone();
        self.typed(document, scope);
        self.typed(&mut path, scope);
        let behaviors = [&mut clauses.on_empty, &mut clauses.on_error].into_iter().flatten();
        for default in behaviors.filter_map(|behavior| behavior.value.as_mut()) {
            self.typed(default, scope);
        }
        if self.is_postgres() && self.version() >= SemanticsVersion::V5 {
            path = self.standard_path(path);
        }
        let returned =
            clauses.returning.as_ref().and_then(|(declared, _)| type_from_text(declared));
        *argument = clauses.attach(path);
        Some(returned.as_ref().map_or(default_kind, SqlType::of_arrow))
    }

    /// Makes a path follow the rules of the standard. A literal stays one, so that it is checked.
    fn standard_path(&self, mut path: Expr) -> Expr {
        if let Expr::Value(literal) = &mut path
            && let Value::SingleQuotedString(text) = &mut literal.value
        {
            text.insert_str(0, STANDARD);
            return path;
        }
        self.filled(&format!("'{STANDARD}' || $0"), &[path])
    }
}
