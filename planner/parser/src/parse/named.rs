//! Recognizes PREPARE, EXECUTE and DEALLOCATE. [`NamedCommand`](crate::prepared::NamedCommand) parses
//! them, because parameters are bound in the text of a statement.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

/// The most words that EXPLAIN and its options have.
const EXPLAIN_WORDS_MAX: usize = 4;

/// Returns the position of PREPARE, EXECUTE or DEALLOCATE, if the tokens are such a statement. Only
/// EXPLAIN may precede it.
pub(crate) fn named_verb<'a>(tokens: impl Iterator<Item = &'a Token>) -> Option<usize> {
    let head: Vec<_> = tokens.take(EXPLAIN_WORDS_MAX + 3).collect();
    let keyword = |index: usize| match head.get(index) {
        Some(Token::Word(word)) => word.keyword,
        _ => Keyword::NoKeyword,
    };
    let verb = match keyword(0) {
        Keyword::PREPARE | Keyword::DEALLOCATE => return Some(0),
        Keyword::EXECUTE => 0,
        Keyword::EXPLAIN => (1..=EXPLAIN_WORDS_MAX)
            .take_while(|index| !begins_query(keyword(*index)))
            .find(|index| keyword(*index) == Keyword::EXECUTE)?,
        _ => return None,
    };
    // In Flink SQL, EXECUTE also precedes a query, an INSERT or a statement set.
    let is_call =
        matches!(head[verb + 1..], [Token::Word(_)] | [Token::Word(_), Token::LParen, ..]);
    (is_call && !begins_query(keyword(verb + 1))).then_some(verb)
}

fn begins_query(keyword: Keyword) -> bool {
    matches!(keyword, Keyword::SELECT | Keyword::VALUES | Keyword::WITH)
}
