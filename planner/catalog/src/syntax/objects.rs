//! Finds the types and the sequences that the expressions of a query name.

use sqlparser::ast::{
    DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName,
    Spanned as _, Value, ValueWithSpan, VisitMut,
};
use sqlparser::tokenizer::Span;

use super::visit::change_expressions;
use crate::names::full_name;

/// The functions whose first argument names a sequence.
const SEQUENCE_FUNCTIONS: [&str; 3] = ["nextval", "currval", "setval"];

/// The name of a type in a cast, or of a sequence in a string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectUse {
    pub is_sequence: bool,
    pub parts: Vec<String>,
    /// The position of the name, or of the whole string.
    pub span: Span,
}

impl ObjectUse {
    /// Returns the full name of the object, if it is written with its schema.
    pub fn full_name(&self) -> Option<String> {
        let [.., schema, name] = &self.parts[..] else { return None };
        Some(full_name(schema, name))
    }
}

/// Returns the schema and the name that replace a name, or `None` to keep it.
pub type RenameObject<'a> = &'a mut dyn FnMut(&ObjectUse) -> Option<[String; 2]>;

/// Calls a function for each such name. That includes built-in types that the parser does not know. Only
/// PostgreSQL's dialect has other types.
pub fn each_object(node: &mut impl VisitMut, is_postgres: bool, rename: RenameObject<'_>) {
    change_expressions(node, |expr| match expr {
        Expr::Cast { data_type, .. } if is_postgres => visit_type(data_type, rename),
        Expr::TypedString(literal) if is_postgres => visit_type(&mut literal.data_type, rename),
        Expr::Function(call) => {
            if let Some(literal) = sequence_argument(call) {
                visit_sequence(literal, rename);
            }
        }
        _ => {}
    });
}

fn visit_type(data_type: &mut DataType, rename: RenameObject<'_>) {
    let DataType::Custom(name, _) = data_type else { return };
    let parts = name.0.iter().filter_map(|part| Some(part.as_ident()?.value.clone())).collect();
    let span = name.span();
    if let Some(new) = rename(&ObjectUse { is_sequence: false, parts, span }) {
        *name = ObjectName::from(new.map(|part| Ident::with_span(span, part)).to_vec());
    }
}

fn visit_sequence(literal: &mut ValueWithSpan, rename: RenameObject<'_>) {
    let Value::SingleQuotedString(text) = &mut literal.value else { return };
    let Some(parts) = parse_name(text) else { return };
    if let Some(new) = rename(&ObjectUse { is_sequence: true, parts, span: literal.span }) {
        *text = new.map(|part| format!("\"{}\"", part.replace('"', "\"\""))).join(".");
    }
}

/// Returns the literal by which a call names a sequence.
fn sequence_argument(call: &mut Function) -> Option<&mut ValueWithSpan> {
    let name = &call.name.0.last()?.as_ident()?.value;
    SEQUENCE_FUNCTIONS.iter().find(|known| known.eq_ignore_ascii_case(name))?;
    let FunctionArguments::List(list) = &mut call.args else { return None };
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)) = list.args.first_mut()? else {
        return None;
    };
    literal_in(argument)
}

fn literal_in(expr: &mut Expr) -> Option<&mut ValueWithSpan> {
    match expr {
        Expr::Value(literal) => Some(literal),
        Expr::Cast { expr, .. } | Expr::Nested(expr) => literal_in(expr),
        _ => None,
    }
}

/// Splits a qualified name. Its parts are folded to lower case, unless they are quoted.
pub fn parse_name(text: &str) -> Option<Vec<String>> {
    let (mut parts, mut is_quoted) = (vec![String::new()], false);
    let mut characters = text.chars().peekable();
    while let Some(next) = characters.next() {
        match next {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => {
                parts.last_mut()?.push('"');
            }
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => parts.last_mut()?.push(next),
            '.' if parts.last()?.is_empty() => return None,
            '.' => parts.push(String::new()),
            _ if next.is_whitespace() => {}
            _ => parts.last_mut()?.push(next.to_ascii_lowercase()),
        }
    }
    (!is_quoted && !parts.last()?.is_empty()).then_some(parts)
}
