//! What the tokens of a statement say about it before it is planned.

use rainstorm_planner::prepared::StatementText;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

/// Returns whether a statement begins or ends a transaction.
pub(super) fn is_control(statement: &StatementText) -> bool {
    use Keyword::{ABORT, BEGIN, COMMIT, END, ROLLBACK, START};
    matches!(statement.keyword(0), BEGIN | START | COMMIT | END | ROLLBACK | ABORT)
}

/// Returns whether a statement may change the settings or the temporary objects of its session. Such
/// a statement finishes before its warnings are delivered, so it must not wait for a job.
pub(super) fn may_change_session(statement: &StatementText) -> bool {
    use Keyword::{
        ABORT, ALTER, BEGIN, COMMIT, CREATE, DEALLOCATE, DROP, END, MATERIALIZED, PREPARE, RESET,
        ROLLBACK, SET, START, STATEMENT, TABLE, USE,
    };
    match (statement.keyword(0), statement.keyword(1)) {
        (ALTER, MATERIALIZED) => {
            has_keyword(statement, Keyword::RENAME) || has_keyword(statement, SET)
        }
        (CREATE, MATERIALIZED) | (BEGIN, STATEMENT) => false,
        (BEGIN | START | COMMIT | END | ROLLBACK | ABORT, _) => true,
        (CREATE, TABLE) => !may_be_unbounded(statement),
        (first, _) => {
            matches!(first, SET | RESET | USE | CREATE | DROP | ALTER | PREPARE | DEALLOCATE)
        }
    }
}

/// Returns whether a statement may start a job that writes a table and does not finish by itself. Only
/// planning can rule that out for an INSERT with a SELECT.
pub(super) fn may_be_unbounded(statement: &StatementText) -> bool {
    use Keyword::{BEGIN, CREATE, EXECUTE, INSERT, SELECT};
    let first = statement.write_verb().unwrap_or(statement.keyword(0));
    matches!(first, INSERT | EXECUTE | BEGIN | CREATE) && has_keyword(statement, SELECT)
        || first == EXECUTE && statement.names_statement()
}

pub(super) fn has_keyword(statement: &StatementText, keyword: Keyword) -> bool {
    statement.tokens().any(|token| matches!(token, Token::Word(word) if word.keyword == keyword))
}
