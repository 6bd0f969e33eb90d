//! Parsing of the statements that control transactions.

use sqlparser::tokenizer::Token;

use super::StatementParser;
use super::tokens::is_word;
use crate::error::SqlError;
use crate::syntax::{PipelineCommand, Statement};
use crate::transaction::{
    Isolation, LockMode, LockTables, Modes, TransactionCommand, TransactionStep,
};

const LOCK_MODES: [(&str, LockMode); 8] = [
    ("ACCESS SHARE", LockMode::AccessShare),
    ("ROW SHARE", LockMode::RowShare),
    ("ROW EXCLUSIVE", LockMode::RowExclusive),
    ("SHARE UPDATE EXCLUSIVE", LockMode::ShareUpdateExclusive),
    ("SHARE", LockMode::Share),
    ("SHARE ROW EXCLUSIVE", LockMode::ShareRowExclusive),
    ("EXCLUSIVE", LockMode::Exclusive),
    ("ACCESS EXCLUSIVE", LockMode::AccessExclusive),
];

impl StatementParser<'_> {
    /// Parses what follows the word TERMINATE.
    pub(super) fn parse_terminate(&mut self) -> Result<Statement, SqlError> {
        self.expect("SESSION")?;
        let token = self.parser.next_token();
        if let Token::Number(id, _) | Token::SingleQuotedString(id) = &token.token
            && let Ok(id) = id.parse()
        {
            return Ok(super::pipeline::statement(PipelineCommand::TerminateSession(id)));
        }
        Ok(self.parser.expected("the id of a session", token)?)
    }

    /// Parses the rest of a statement with this first word, if it controls transactions.
    pub(super) fn parse_transaction(
        &mut self,
        first: &str,
    ) -> Result<Option<TransactionCommand>, SqlError> {
        let second_is = |wanted| is_word(self.parser.peek_nth_token_ref(1), wanted);
        let has_modes = ["ISOLATION", "READ", "NOT", "DEFERRABLE"].into_iter().any(second_is);
        let has_defaults = second_is("CHARACTERISTICS");
        let step = match first {
            "BEGIN" | "START" if !self.next_is("STATEMENT") => {
                self.skip_noise_word();
                return self.parse_modes().map(TransactionCommand::Begin).map(Some);
            }
            "SET" if has_modes && self.accept("TRANSACTION") => {
                return self.parse_modes().map(TransactionCommand::SetModes).map(Some);
            }
            "SET" if has_defaults && self.accept("SESSION") => {
                ["CHARACTERISTICS", "AS", "TRANSACTION"]
                    .iter()
                    .try_for_each(|it| self.expect(it))?;
                return self.parse_modes().map(TransactionCommand::SetDefaults).map(Some);
            }
            "LOCK" => return self.parse_lock().map(Some),
            "COMMIT" | "END" => {
                self.skip_noise_word();
                TransactionStep::Commit
            }
            "ROLLBACK" | "ABORT" => {
                self.skip_noise_word();
                if self.accept("TO") {
                    TransactionStep::RollbackTo(self.parse_savepoint()?)
                } else {
                    TransactionStep::Rollback
                }
            }
            "SAVEPOINT" => TransactionStep::Savepoint(self.parser.parse_identifier()?.value),
            "RELEASE" => TransactionStep::Release(self.parse_savepoint()?),
            _ => return Ok(None),
        };
        if self.next_is("AND") {
            return Err(self.refusal("AND CHAIN", "start the next transaction with BEGIN"));
        }
        Ok(Some(TransactionCommand::Step(step)))
    }

    /// Parses `[TABLE] [ONLY] name [*], … [IN mode MODE] [NOWAIT]`.
    fn parse_lock(&mut self) -> Result<TransactionCommand, SqlError> {
        self.accept("TABLE");
        let mut tables = Vec::new();
        while tables.is_empty() || self.parser.consume_token(&Token::Comma) {
            // No table inherits from another, so ONLY and * make no difference.
            self.accept("ONLY");
            tables.push(self.parse_name()?);
            let _ = self.parser.consume_token(&Token::Mul);
        }
        let mut mode = LockMode::AccessExclusive;
        if self.accept("IN") {
            mode = self.parse_lock_mode()?;
        }
        Ok(TransactionCommand::Lock(LockTables { tables, mode, waits: !self.accept("NOWAIT") }))
    }

    fn parse_lock_mode(&mut self) -> Result<LockMode, SqlError> {
        for (name, mode) in LOCK_MODES {
            let words = || name.split(' ').chain(["MODE"]);
            let is_next = |(index, word)| is_word(self.parser.peek_nth_token_ref(index), word);
            if words().enumerate().all(is_next) {
                return words().try_for_each(|word| self.expect(word)).map(|()| mode);
            }
        }
        Ok(self.parser.expected("a lock mode, such as EXCLUSIVE MODE", self.parser.peek_token())?)
    }

    fn skip_noise_word(&mut self) {
        let _ = self.accept("WORK") || self.accept("TRANSACTION");
    }

    fn parse_savepoint(&mut self) -> Result<String, SqlError> {
        self.accept("SAVEPOINT");
        Ok(self.parser.parse_identifier()?.value)
    }

    fn parse_modes(&mut self) -> Result<Modes, SqlError> {
        let mut modes = Modes::default();
        while !self.at_end() {
            if self.accept("ISOLATION") {
                self.expect("LEVEL")?;
                modes.isolation = Some(self.parse_isolation()?);
            } else if self.accept("READ") {
                let is_read_only = self.accept("ONLY");
                if !is_read_only {
                    self.expect("WRITE")?;
                }
                modes.is_read_only = Some(is_read_only);
            } else if self.accept("NOT") || self.next_is("DEFERRABLE") {
                // It matters only to SERIALIZABLE.
                self.expect("DEFERRABLE")?;
            } else {
                return Ok(self
                    .parser
                    .expected("ISOLATION LEVEL or READ", self.parser.peek_token())?);
            }
            let _ = self.parser.consume_token(&Token::Comma);
        }
        Ok(modes)
    }

    fn parse_isolation(&mut self) -> Result<Isolation, SqlError> {
        if self.next_is("SERIALIZABLE") {
            let help = "use REPEATABLE READ, and SELECT … FOR UPDATE for rows that must not change";
            return Err(self.refusal("the isolation level SERIALIZABLE", help));
        }
        if self.accept("REPEATABLE") {
            return self.expect("READ").map(|()| Isolation::RepeatableRead);
        }
        self.expect("READ")?;
        // As in PostgreSQL, no level shows uncommitted rows.
        if !self.accept("UNCOMMITTED") {
            self.expect("COMMITTED")?;
        }
        Ok(Isolation::ReadCommitted)
    }
}
