//! Rewrites the parts of MATCH_RECOGNIZE that sqlparser lacks.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_word, word};
use crate::parse::pattern::{SUBQUERY_INPUT, WITHIN};

/// The functions that RUNNING or FINAL may precede. With one row per match, neither has an effect.
const FUNCTIONS: [&str; 7] = ["FIRST", "LAST", "COUNT", "SUM", "AVG", "MIN", "MAX"];

/// Rewrites each MATCH_RECOGNIZE clause of a statement.
pub(super) fn rewrite(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    for at in (0..tokens.len()).rev() {
        let is_clause = tokens.get(at).is_some_and(|token| is_word(token, "MATCH_RECOGNIZE"));
        let Some(end) = is_clause.then(|| closing(&tokens, at + 1)).flatten() else { continue };
        let mut clause: Vec<_> = tokens.drain(at + 2..end).collect();
        within_as_definition(&mut clause);
        simplify_words(&mut clause);
        tokens.splice(at + 2..at + 2, clause);
        if let Some((open, close)) = subquery_before(&tokens[..at]) {
            let token = |token| TokenWithSpan::new(token, tokens[open].span);
            let (call, end) =
                ([quoted(SUBQUERY_INPUT), Token::LParen].map(token), token(Token::RParen));
            tokens.insert(close, end);
            tokens.splice(open..open, call);
        }
    }
    tokens
}

fn quoted(name: &str) -> Token {
    Token::make_word(name, Some('`'))
}

/// Returns the index of the parenthesis that closes the one at `open`.
fn closing(tokens: &[TokenWithSpan], open: usize) -> Option<usize> {
    tokens.get(open).filter(|it| it.token == Token::LParen)?;
    let mut depth = 0;
    (open..tokens.len()).find(|index| {
        depth += i32::from(tokens[*index].token == Token::LParen);
        depth -= i32::from(tokens[*index].token == Token::RParen);
        depth == 0
    })
}

/// Turns `PATTERN (…) WITHIN length DEFINE …` into a first definition with a reserved name.
fn within_as_definition(clause: &mut [TokenWithSpan]) -> Option<()> {
    let mut patterns = (0..clause.len()).filter(|index| is_word(&clause[*index], "PATTERN"));
    let within = patterns.find_map(|index| closing(clause, index + 1))? + 1;
    clause.get(within).filter(|it| is_word(it, "WITHIN"))?;
    let define = (within..clause.len()).find(|index| is_word(&clause[*index], "DEFINE"))?;
    (clause[within].token, clause[define].token) = (quoted(WITHIN), Token::Comma);
    Some(())
}

fn simplify_words(clause: &mut Vec<TokenWithSpan>) {
    for at in (0..clause.len()).rev() {
        let is = |index: usize, wanted| clause.get(index).is_some_and(|it| is_word(it, wanted));
        let span = clause[at].span;
        let token = |token| TokenWithSpan::new(token, span);
        if clause[at].token == quoted(WITHIN) {
            clause.splice(at..=at, [word("DEFINE"), quoted(WITHIN), word("AS")].map(token));
        } else if is(at, "SKIP") && is(at + 1, "TO") && is(at + 3, "PATTERN") {
            clause.insert(at + 2, token(word("LAST")));
        } else if (is(at, "RUNNING") || is(at, "FINAL"))
            && FUNCTIONS.iter().any(|function| is(at + 1, function))
            && closing(clause, at + 2).is_some()
        {
            clause.remove(at);
        }
    }
}

/// Returns the indices of the parentheses if the tokens end with `(query) [[AS] alias]`.
fn subquery_before(tokens: &[TokenWithSpan]) -> Option<(usize, usize)> {
    let is_alias = |token: &&TokenWithSpan| matches!(token.token, Token::Word(_));
    let words = tokens.iter().rev().take_while(is_alias).count();
    let close = tokens.len().checked_sub(words + 1)?;
    let is_aliased = words < 2 || (words == 2 && is_word(&tokens[close + 1], "AS"));
    let open = (0..close).rev().find(|open| closing(tokens, *open) == Some(close))?;
    let is_query = ["SELECT", "WITH", "VALUES"].iter().any(|it| is_word(&tokens[open + 1], it));
    (is_aliased && is_query).then_some((open, close))
}
