//! Limits on nesting and on the length of lists, checked on tokens before parsing.
//!
//! Each operator in `a + b + c` makes the syntax tree one level deeper. Trees are traversed
//! recursively from the parser to the workers, so a statement that is too deep must be rejected
//! before its tree is built.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::error::{SqlError, SqlErrorCode};

/// The maximum number of operators on one path through an expression. Tests show that the stack
/// suffices.
pub(super) const OPERATORS_MAX: usize = 1000;

/// The maximum nesting of parentheses, brackets and CASEs.
const NESTED_MAX: usize = 200;

/// The limit of sqlparser's own recursion, which the other limits keep it from reaching. A level of
/// nesting takes up to three calls, and an operator takes one.
pub(super) const RECURSION_MAX: usize = 3 * NESTED_MAX + OPERATORS_MAX + 10;

/// The maximum length of an IN list, of VALUES, or of any other list.
const ITEMS_MAX: usize = 250_000;

/// The maximum number of set operations and joins on one path through a query. Plans need more
/// stack than expressions.
pub(super) const QUERIES_MAX: usize = 200;

/// Rejects a statement that is nested too deeply.
pub(super) fn check(tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
    let mut levels = vec![Level::default()];
    let mut after_period = false;
    for token in tokens {
        let role = if after_period { Role::Other } else { role(&token.token) };
        after_period = token.token == Token::Period;
        let count = levels.len();
        let Some(level) = levels.last_mut() else { break };
        match role {
            Role::Open if count > NESTED_MAX => return Err(too_nested(token)),
            Role::Open => levels.push(Level::default()),
            // The END of a statement set.
            Role::Close if count == 1 => {}
            Role::Close => {
                let inner = levels.pop().unwrap_or_default().depth();
                if let Some(outer) = levels.last_mut() {
                    outer.inner = outer.inner.max(&inner);
                }
            }
            Role::Factor => {
                level.factors += 1;
                level.most_factors = level.most_factors.max(level.factors);
            }
            Role::Operator => {
                level.own.operators += 1;
                level.factors = 0;
            }
            Role::Between => {
                level.own.operators += 1;
                level.betweens += 1;
            }
            Role::And if level.betweens > 0 => {
                level.own.operators += 1;
                level.betweens -= 1;
            }
            Role::And => level.end_operand(),
            Role::Query => level.own.queries += 1,
            Role::Comma if level.in_from => level.own.queries += 1,
            Role::Comma if level.commas + 1 >= ITEMS_MAX => return Err(too_long(token)),
            Role::Comma => {
                level.commas += 1;
                level.end_expression();
            }
            Role::Branch => level.end_expression(),
            Role::Clause(is_from) => {
                level.end_expression();
                (level.in_from, level.commas) = (is_from, 0);
            }
            Role::Statement => *level = Level::default(),
            Role::Other => {}
        }
        let deepest = levels.last().map_or_default(Level::depth);
        let outside = levels.iter().rev().skip(1).map(Level::outside);
        let depth = outside.fold(deepest, |sum, own| sum.plus(&own));
        if depth.operators > OPERATORS_MAX || depth.queries > QUERIES_MAX {
            return Err(too_deep(token, depth));
        }
    }
    Ok(())
}

fn too_nested(token: &TokenWithSpan) -> SqlError {
    let message = format!("nesting of more than {NESTED_MAX} levels is not supported");
    let help = "move part of it into a WITH query or a separate column";
    SqlError::at(SqlErrorCode::Unsupported, token.span, message).with_help(help)
}

fn too_long(token: &TokenWithSpan) -> SqlError {
    let message = format!("a list of more than {ITEMS_MAX} values or rows is not supported");
    let help = "put them into a file and read it as a table";
    SqlError::at(SqlErrorCode::Unsupported, token.span, message).with_help(help)
}

fn too_deep(token: &TokenWithSpan, depth: Depth) -> SqlError {
    let (message, help) = if depth.operators > OPERATORS_MAX {
        let message = format!("an expression of more than {OPERATORS_MAX} operators");
        (message, "move part of it into a subquery or a separate column")
    } else {
        let message = format!("a query of more than {QUERIES_MAX} joins and set operations");
        (message, "write an intermediate result to a table first")
    };
    let message = format!("{message} is not supported");
    SqlError::at(SqlErrorCode::Unsupported, token.span, message).with_help(help)
}

#[derive(Debug, Default, Clone, Copy)]
struct Depth {
    operators: usize,
    queries: usize,
}

impl Depth {
    fn plus(&self, other: &Self) -> Self {
        Self { operators: self.operators + other.operators, queries: self.queries + other.queries }
    }

    fn max(&self, other: &Self) -> Self {
        Self {
            operators: self.operators.max(other.operators),
            queries: self.queries.max(other.queries),
        }
    }
}

/// The state of one level of parentheses.
#[derive(Debug, Default)]
struct Level {
    /// The operators of the current expression, and the set operations and joins of the query.
    own: Depth,
    /// The multiplications and divisions in the current term, and in the longest one.
    /// `a * b + c * d` is no deeper than `a * b + c`.
    factors: usize,
    most_factors: usize,
    /// The ANDs and ORs of the current expression.
    logical: usize,
    /// The BETWEENs whose AND has not been seen yet.
    betweens: usize,
    /// The depth of the parenthesized parts of the current operand.
    inner: Depth,
    /// The depth of the deepest completed operand of an AND or OR.
    operand: Depth,
    /// The depth of the deepest completed expression.
    ended: Depth,
    /// Whether the current clause is FROM, in which a comma is a join.
    in_from: bool,
    /// The commas of the current list.
    commas: usize,
}

impl Level {
    fn depth(&self) -> Depth {
        let logical = Depth { operators: self.logical, queries: 0 };
        self.last_operand().max(&self.operand).plus(&logical).max(&self.ended)
    }

    /// Returns the depth of the current operand of an AND or OR.
    fn last_operand(&self) -> Depth {
        let factors = Depth { operators: self.most_factors, queries: 0 };
        self.own.plus(&self.inner).plus(&factors)
    }

    /// Returns the depth at which a parenthesized part starts within this level.
    fn outside(&self) -> Depth {
        Depth { operators: self.own.operators + self.factors + self.logical, ..self.own }
    }

    /// The depth of `a = 1 OR a = 2` grows with its ORs, not with all its operators.
    fn end_operand(&mut self) {
        self.operand = self.operand.max(&self.last_operand());
        self.own.operators = 0;
        (self.factors, self.most_factors) = (0, 0);
        self.inner = Depth::default();
        self.logical += 1;
    }

    fn end_expression(&mut self) {
        self.ended = self.depth();
        self.own.operators = 0;
        (self.logical, self.betweens) = (0, 0);
        (self.factors, self.most_factors) = (0, 0);
        (self.inner, self.operand) = (Depth::default(), Depth::default());
    }
}

/// The effect of a token on the depth.
enum Role {
    Open,
    Close,
    /// Adds one level to a term.
    Factor,
    /// Adds one level to an expression.
    Operator,
    /// An operator that consumes the next AND.
    Between,
    /// AND or OR.
    And,
    /// Adds one level to a query.
    Query,
    Comma,
    /// Begins another expression of a CASE or a join.
    Branch,
    /// Begins a clause of a query. The flag is true for FROM.
    Clause(bool),
    /// Begins another statement of a set.
    Statement,
    Other,
}

fn role(token: &Token) -> Role {
    match token {
        Token::LParen | Token::LBracket | Token::LBrace => Role::Open,
        Token::RParen | Token::RBracket | Token::RBrace => Role::Close,
        Token::Comma => Role::Comma,
        Token::SemiColon => Role::Statement,
        Token::Mul | Token::Div | Token::Mod => Role::Factor,
        Token::Word(word) if word.quote_style.is_none() => role_of_word(word.keyword),
        Token::Word(_)
        | Token::Number(..)
        | Token::SingleQuotedString(_)
        | Token::DoubleQuotedString(_)
        | Token::Period => Role::Other,
        _ => Role::Operator,
    }
}

fn role_of_word(keyword: Keyword) -> Role {
    match keyword {
        Keyword::CASE => Role::Open,
        Keyword::END => Role::Close,
        Keyword::WHEN | Keyword::THEN | Keyword::ELSE | Keyword::ON => Role::Branch,
        Keyword::FROM => Role::Clause(true),
        Keyword::SELECT
        | Keyword::WHERE
        | Keyword::GROUP
        | Keyword::HAVING
        | Keyword::ORDER
        | Keyword::LIMIT
        | Keyword::VALUES => Role::Clause(false),
        Keyword::JOIN | Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT => Role::Query,
        Keyword::AND | Keyword::OR => Role::And,
        Keyword::BETWEEN => Role::Between,
        Keyword::XOR
        | Keyword::NOT
        | Keyword::IS
        | Keyword::IN
        | Keyword::LIKE
        | Keyword::ILIKE
        | Keyword::RLIKE
        | Keyword::REGEXP
        | Keyword::SIMILAR
        | Keyword::DIV
        | Keyword::COLLATE
        | Keyword::OVERLAPS
        | Keyword::AT => Role::Operator,
        _ => Role::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::{ITEMS_MAX, NESTED_MAX, OPERATORS_MAX, QUERIES_MAX, check};
    use crate::parse::split::split;

    /// Checks that a repeated part of a statement is accepted at the limit and rejected above it.
    #[track_caller]
    fn check_limit(before: &str, part: &str, after: &str, times: usize) {
        let fits = |times: usize| {
            let tokens = split(&format!("{before}{}{after}", part.repeat(times))).expect("tokens");
            check(&tokens[0]).is_ok()
        };
        assert!(fits(times), "{part} {times} times");
        assert!(!fits(times + 1), "{part} {times} + 1 times");
    }

    #[test]
    fn what_makes_a_tree_deeper_is_counted() {
        check_limit("SELECT a", " + 1", " FROM t", OPERATORS_MAX);
        check_limit("SELECT a", " * 2", " FROM t", OPERATORS_MAX);
        check_limit("SELECT 0", " + a * 2", " FROM t", OPERATORS_MAX - 1);
        check_limit("SELECT a", " OR a = 1", "", OPERATORS_MAX - 1);
        check_limit("SELECT a", " BETWEEN 1 AND 2", "", OPERATORS_MAX / 2);
        check_limit("SELECT a", " IS NULL", "", OPERATORS_MAX);
        check_limit("SELECT 0", " + CASE WHEN a = 1 THEN 1 ELSE 2 END", "", OPERATORS_MAX - 1);
        check_limit("SELECT w.end", " + w.end", "", OPERATORS_MAX);
        check_limit("SELECT f(", "1 + ", "1) + (1 - 2)", OPERATORS_MAX - 1);
        check_limit("SELECT 1", " UNION ALL SELECT 1", "", QUERIES_MAX);
        check_limit("SELECT 1 FROM a", " JOIN b ON b.x = a.x AND b.y = 1", "", QUERIES_MAX);
        check_limit("SELECT 1 FROM a", ", b", " WHERE x = 1", QUERIES_MAX);
    }

    #[test]
    fn nesting_and_lists_are_limited() {
        check_limit("SELECT ", "f(", "1", NESTED_MAX);
        check_limit("SELECT ", "CASE WHEN a THEN ", "1", NESTED_MAX);
        check_limit("SELECT a IN (0", ",1", ")", ITEMS_MAX - 1);
    }

    #[test]
    fn what_stands_side_by_side_is_not() {
        for (before, part) in [
            ("INSERT INTO t VALUES (0)", ", (1 + 2, -3)"),
            ("SELECT 0", ", a + 1"),
            ("SELECT CASE x", " WHEN a = 1 THEN b + 1"),
            ("SELECT a IN (0", ", 1"),
        ] {
            let tokens = split(&format!("{before}{}", part.repeat(5000))).expect("tokens");
            assert!(check(&tokens[0]).is_ok(), "{part}");
        }
    }
}
