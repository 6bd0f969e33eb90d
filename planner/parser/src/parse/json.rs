//! Parses the syntax of the JSON functions, of IS JSON, and of the arrow operators.
//!
//! Function bodies and computed columns are stored by printing their syntax trees, so a tree has to
//! print as it was written. sqlparser has no nodes for clauses such as `DEFAULT 0 ON EMPTY`. They
//! are appended to the path as custom operators, and [`Clauses::detach`] reads them back.

use sqlparser::ast::{
    BinaryOperator, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgOperator, FunctionArgumentClause, FunctionArgumentList, FunctionArguments,
    JsonNullClause, ObjectName, UnaryOperator, Value, ValueWithSpan, WindowType,
};
use sqlparser::dialect::{Dialect, GenericDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Span, Token};

use super::tree::call;
use super::{tokens, types};

/// `->` and `->>` bind more tightly than `||` and arithmetic, and less tightly than `::`.
const ARROW_PRECEDENCE: u8 = 45;

const RETURNING: &str = "RETURNING";
const DEFAULT: &str = "DEFAULT";
const WRAPPER: &str = "ARRAY WRAPPER";

/// A function with a syntax of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JsonFunction {
    Value,
    Query,
    Exists,
    Object,
    Array,
    ObjectAgg,
    ArrayAgg,
}

impl JsonFunction {
    pub fn named(name: &str) -> Option<Self> {
        let names = [
            ("JSON_VALUE", Self::Value),
            ("JSON_QUERY", Self::Query),
            ("JSON_EXISTS", Self::Exists),
            ("JSON_OBJECT", Self::Object),
            ("JSON_ARRAY", Self::Array),
            ("JSON_OBJECTAGG", Self::ObjectAgg),
            ("JSON_ARRAYAGG", Self::ArrayAgg),
        ];
        names.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, it)| it)
    }

    /// Returns what may precede ON EMPTY and ON ERROR.
    fn behaviors(self) -> &'static [&'static str] {
        match self {
            Self::Value => &["NULL", "ERROR", DEFAULT],
            Self::Query => &["NULL", "ERROR", "EMPTY ARRAY", "EMPTY OBJECT"],
            Self::Exists => &["TRUE", "FALSE", "UNKNOWN", "ERROR"],
            _ => &[],
        }
    }
}

/// The clauses after the path of JSON_VALUE, JSON_QUERY or JSON_EXISTS.
#[derive(Debug, Default, PartialEq)]
pub struct Clauses {
    /// The type as it was declared, and its position.
    pub returning: Option<(String, Span)>,
    /// WITHOUT, WITH CONDITIONAL or WITH UNCONDITIONAL.
    pub wrapper: Option<String>,
    pub on_empty: Option<Behavior>,
    pub on_error: Option<Behavior>,
}

/// What precedes ON EMPTY or ON ERROR.
#[derive(Debug, PartialEq)]
pub struct Behavior {
    pub words: String,
    /// The expression after DEFAULT.
    pub value: Option<Expr>,
}

impl Clauses {
    fn parse(parser: &mut Parser, function: JsonFunction) -> Result<Self, ParserError> {
        let mut clauses = Self::default();
        if function != JsonFunction::Exists && accept(parser, RETURNING) {
            let span = parser.peek_token_ref().span;
            let (data_type, sql_type) = types::parse_declared(parser)?;
            clauses.returning = Some((sql_type.sql(&data_type), span));
        }
        if function == JsonFunction::Query {
            clauses.wrapper = parse_wrapper(parser)?.map(str::to_owned);
        }
        while let Some(words) = function.behaviors().iter().find(|words| accept(parser, words)) {
            let value = (*words == DEFAULT).then(|| parser.parse_expr()).transpose()?;
            let is_empty_open = function != JsonFunction::Exists && clauses.on_empty.is_none();
            let clause = if is_empty_open && accept(parser, "ON EMPTY") {
                &mut clauses.on_empty
            } else if clauses.on_error.is_none() && accept(parser, "ON ERROR") {
                &mut clauses.on_error
            } else {
                let expected = match function {
                    JsonFunction::Exists => "one ON ERROR",
                    _ => "one ON EMPTY and one ON ERROR at most",
                };
                accept(parser, "ON");
                return parser.expected(expected, parser.peek_token());
            };
            *clause = Some(Behavior { words: (*words).to_owned(), value });
        }
        Ok(clauses)
    }

    /// Appends the clauses to a path.
    pub fn attach(self, mut path: Expr) -> Expr {
        if let Some((data_type, span)) = self.returning {
            path = phrase(path, RETURNING, keywords(&data_type, span));
        }
        if let Some(wrapper) = self.wrapper {
            path = phrase(path, &wrapper, keywords(WRAPPER, Span::empty()));
        }
        for (behavior, event) in [(self.on_empty, "EMPTY"), (self.on_error, "ERROR")] {
            let event = keywords(event, Span::empty());
            path = match behavior {
                None => path,
                Some(Behavior { value: Some(value), .. }) => {
                    phrase(phrase(path, DEFAULT, value), "ON", event)
                }
                Some(Behavior { words, .. }) => phrase(path, &format!("{words} ON"), event),
            };
        }
        path
    }

    /// Splits an argument into the path and its clauses.
    pub fn detach(mut argument: &Expr) -> (&Expr, Self) {
        let mut clauses = Self::default();
        while let Expr::BinaryOp { left, op: BinaryOperator::Custom(op), right } = argument
            && let Some((last, span)) = as_keywords(right)
        {
            let mut before = &**left;
            if op == RETURNING {
                clauses.returning = Some((last.to_owned(), span));
            } else if last == WRAPPER {
                clauses.wrapper = Some(op.clone());
            } else if let Some(words) = op.strip_suffix("ON") {
                let mut behavior = Behavior { words: words.trim_end().to_owned(), value: None };
                if let ("", Expr::BinaryOp { left, right, .. }) = (words, before) {
                    behavior = Behavior { words: DEFAULT.to_owned(), value: Some(*right.clone()) };
                    before = left;
                }
                let is_empty = last == "EMPTY";
                *if is_empty { &mut clauses.on_empty } else { &mut clauses.on_error } =
                    Some(behavior);
            } else {
                break;
            }
            argument = before;
        }
        (argument, clauses)
    }
}

fn parse_wrapper(parser: &mut Parser) -> Result<Option<&'static str>, ParserError> {
    let wrapper = if accept(parser, "WITHOUT") {
        "WITHOUT"
    } else if accept(parser, "WITH CONDITIONAL") {
        "WITH CONDITIONAL"
    } else if accept(parser, "WITH UNCONDITIONAL") || accept(parser, "WITH") {
        "WITH UNCONDITIONAL"
    } else {
        return Ok(None);
    };
    if accept(parser, WRAPPER) || accept(parser, "WRAPPER") {
        return Ok(Some(wrapper));
    }
    parser.expected(WRAPPER, parser.peek_token())
}

/// Builds a node that prints as `left words right`.
fn phrase(left: Expr, words: &str, right: Expr) -> Expr {
    let op = BinaryOperator::Custom(words.to_owned());
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}

/// Builds a leaf that prints as `words`. A placeholder that a user writes starts with a symbol.
fn keywords(words: &str, span: Span) -> Expr {
    Expr::Value(Value::Placeholder(words.to_owned()).with_span(span))
}

/// Returns the words and position of a leaf that stands for keywords.
pub fn as_keywords(expr: &Expr) -> Option<(&str, Span)> {
    let Expr::Value(ValueWithSpan { value: Value::Placeholder(words), span }) = expr else {
        return None;
    };
    words.starts_with(char::is_alphabetic).then_some((words, *span))
}

/// Returns whether the unquoted word at `offset` from the next token is `wanted`.
fn is_word(parser: &Parser, offset: usize, wanted: &str) -> bool {
    tokens::is_word(parser.peek_nth_token_ref(offset), wanted)
}

fn follows(parser: &Parser, words: &str) -> bool {
    words.split(' ').enumerate().all(|(offset, word)| is_word(parser, offset, word))
}

/// Consumes the words, if all of them follow.
fn accept(parser: &mut Parser, words: &str) -> bool {
    let is_next = follows(parser, words);
    if is_next {
        words.split(' ').for_each(|_| parser.advance_token());
    }
    is_next
}

/// Parses a call, if a function with a syntax of its own is next. Plain arguments stay plain,
/// because a catalog may have its own function of that name.
pub(super) fn parse_prefix(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    let Token::Word(word) = &parser.peek_token_ref().token else { return None };
    let function = JsonFunction::named(&word.value)?;
    let is_call = parser.peek_nth_token_ref(1).token == Token::LParen;
    is_call.then(|| parse_call(parser, function))
}

fn parse_call(parser: &mut Parser, function: JsonFunction) -> Result<Expr, ParserError> {
    let name = ObjectName::from(vec![parser.parse_identifier()?]);
    parser.expect_token(&Token::LParen)?;
    let args = FunctionArguments::List(parse_arguments(parser, function)?);
    parser.expect_token(&Token::RParen)?;
    let mut filter = None;
    if parser.peek_nth_token_ref(1).token == Token::LParen && accept(parser, "FILTER") {
        parser.advance_token();
        parser.expect_keyword_is(Keyword::WHERE)?;
        filter = Some(Box::new(parser.parse_expr()?));
        parser.expect_token(&Token::RParen)?;
    }
    let over = match accept(parser, "OVER") {
        false => None,
        true if parser.consume_token(&Token::LParen) => {
            Some(WindowType::WindowSpec(parser.parse_window_spec()?))
        }
        true => Some(WindowType::NamedWindow(parser.parse_identifier()?)),
    };
    Ok(Expr::Function(Function {
        name,
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args,
        filter,
        null_treatment: None,
        over,
        within_group: Vec::new(),
    }))
}

fn parse_arguments(
    parser: &mut Parser,
    function: JsonFunction,
) -> Result<FunctionArgumentList, ParserError> {
    const ON_NULL: [(&str, JsonNullClause); 2] = [
        ("NULL ON NULL", JsonNullClause::NullOnNull),
        ("ABSENT ON NULL", JsonNullClause::AbsentOnNull),
    ];
    let has_path = !function.behaviors().is_empty();
    let is_aggregate = matches!(function, JsonFunction::ObjectAgg | JsonFunction::ArrayAgg);
    let mut list = FunctionArgumentList {
        duplicate_treatment: accept(parser, "DISTINCT").then_some(DuplicateTreatment::Distinct),
        args: Vec::new(),
        clauses: Vec::new(),
    };
    let mut has_more = parser.peek_token_ref().token != Token::RParen
        && !ON_NULL.iter().any(|(words, _)| follows(parser, words));
    while has_more {
        list.args.push(match function {
            JsonFunction::Object | JsonFunction::ObjectAgg => parse_member(parser)?,
            _ if has_path && list.args.len() == 1 => {
                let path = parser.parse_expr()?;
                unnamed(Clauses::parse(parser, function)?.attach(path))
            }
            _ => unnamed(parse_value(parser)?),
        });
        has_more = parser.consume_token(&Token::Comma);
    }
    if is_aggregate && accept(parser, "ORDER BY") {
        let order = parser.parse_comma_separated(Parser::parse_order_by_expr)?;
        list.clauses.push(FunctionArgumentClause::OrderBy(order));
    }
    let on_null = ON_NULL.into_iter().find(|(words, _)| !has_path && accept(parser, words));
    list.clauses.extend(on_null.map(|(_, clause)| FunctionArgumentClause::JsonNullClause(clause)));
    Ok(list)
}

fn unnamed(expr: Expr) -> FunctionArg {
    FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
}

/// Parses `[KEY] key VALUE value`, `key: value`, or a plain argument.
fn parse_member(parser: &mut Parser) -> Result<FunctionArg, ParserError> {
    let has_keyword = is_key_keyword(parser) && accept(parser, "KEY");
    // sqlparser would take a colon for an operator.
    let name = parser.parse_subexpr(GenericDialect.prec_value(Precedence::Colon))?;
    if accept(parser, "VALUE") || parser.consume_token(&Token::Colon) {
        let arg = FunctionArgExpr::Expr(parse_value(parser)?);
        return Ok(FunctionArg::ExprNamed { name, arg, operator: FunctionArgOperator::Value });
    }
    if has_keyword {
        return parser.expected("VALUE", parser.peek_token());
    }
    // Continue with the operators that bind less tightly than a colon.
    let mut value = name;
    while let precedence @ 1.. = parser.get_next_precedence()? {
        value = parser.parse_infix(value, precedence)?;
    }
    Ok(unnamed(value))
}

/// Returns whether the keyword KEY is next, and not a column of that name.
fn is_key_keyword(parser: &Parser) -> bool {
    let starts_operand = |offset: usize| match parser.peek_nth_token_ref(offset).token {
        Token::Word(_) => {
            let after_operand = ["ABSENT", "FORMAT", "IS", "NULL", "ORDER"];
            !after_operand.iter().any(|word| is_word(parser, offset, word))
        }
        Token::SingleQuotedString(_)
        | Token::UnicodeStringLiteral(_)
        | Token::Number(..)
        | Token::LParen => true,
        _ => false,
    };
    // The key is the column `key` in `key VALUE value`, and `value` in `KEY value VALUE x`.
    if is_word(parser, 1, "VALUE") {
        return is_word(parser, 2, "VALUE") && starts_operand(3);
    }
    starts_operand(1) || is_word(parser, 1, "NULL")
}

/// Parses a value. `value FORMAT JSON` means `JSON(value)`.
fn parse_value(parser: &mut Parser) -> Result<Expr, ParserError> {
    let value = parser.parse_expr()?;
    let span = parser.peek_token_ref().span;
    Ok(if accept(parser, "FORMAT JSON") { call("JSON", vec![value], span) } else { value })
}

/// Returns the precedence of an arrow, if one is next. sqlparser ranks arrows below comparisons.
pub(super) fn precedence(parser: &Parser) -> Option<u8> {
    matches!(parser.peek_token_ref().token, Token::Arrow | Token::LongArrow)
        .then_some(ARROW_PRECEDENCE)
}

/// Parses `IS [NOT] JSON [kind]` or an arrow with a negative index, if one is next.
pub(super) fn parse_infix(parser: &mut Parser, left: &Expr) -> Option<Result<Expr, ParserError>> {
    let span = parser.peek_token_ref().span;
    let tests = [("IS JSON", "IS"), ("IS NOT JSON", "IS NOT")];
    if let Some((_, test)) = tests.iter().find(|(words, _)| accept(parser, words)) {
        let kinds = ["VALUE", "SCALAR", "ARRAY", "OBJECT"];
        let kind = kinds.iter().find(|kind| accept(parser, kind));
        let words = kind.map_or_else(|| "JSON".to_owned(), |kind| format!("JSON {kind}"));
        return Some(Ok(phrase(left.clone(), test, keywords(&words, span))));
    }
    // The operand of a minus would take the next arrow: `-(1 -> 'a')`.
    let op = match parser.peek_tokens() {
        [Token::Arrow, Token::Minus] => BinaryOperator::Arrow,
        [Token::LongArrow, Token::Minus] => BinaryOperator::LongArrow,
        _ => return None,
    };
    parser.advance_token();
    parser.advance_token();
    Some(parser.parse_subexpr(ARROW_PRECEDENCE).map(|index| {
        let right = Box::new(Expr::UnaryOp { op: UnaryOperator::Minus, expr: Box::new(index) });
        Expr::BinaryOp { left: Box::new(left.clone()), op, right }
    }))
}

/// Returns the operand of `IS [NOT] JSON`, the kind that it tests for, and whether it has NOT.
pub fn as_json_test(expr: &Expr) -> Option<(&Expr, &str, bool)> {
    let Expr::BinaryOp { left, op: BinaryOperator::Custom(op), right } = expr else { return None };
    let kind = as_keywords(right)?.0.strip_prefix("JSON")?.trim_start();
    Some((left, if kind.is_empty() { "VALUE" } else { kind }, op == "IS NOT"))
}
