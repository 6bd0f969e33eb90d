//! Tells a client where its statements would mean something else in PostgreSQL.
//!
//! A port without `--pg-dialect` has the default dialect, which its clients may not expect. Each
//! connection gets each notice once. Only tokens and column names are examined, so a notice may come
//! for a statement whose rows happen not to differ.

use rainstorm_planner::prepared::StatementText;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::rows::Columns;
use rainstorm_sql_service::service::session::{DIALECT, Session};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use crate::command::{Command, Control};
use crate::wire::Writer;

const HINT: &str = "SET 'table.sql-dialect' = 'postgres' gives PostgreSQL's behavior; the master's \
                    --pg-dialect sets it for all connections, and turns these notices off";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Difference {
    NullOrder,
    Caret,
    IntegerCast,
    TextCast,
    Float,
    Names,
    Transactions,
}

impl Difference {
    fn message(self) -> &'static str {
        match self {
            Self::NullOrder => {
                "ORDER BY sorts NULL as the least value here, and as the greatest in PostgreSQL"
            }
            Self::Caret => "^ is an exclusive or here, and a power in PostgreSQL",
            Self::IntegerCast => "a cast to an integer truncates here, and rounds in PostgreSQL",
            Self::TextCast => {
                "a cast of a timestamp, a float or an array to text has another format here than in PostgreSQL"
            }
            Self::Float => "FLOAT has 32 bits here, and 64 in PostgreSQL",
            Self::Names => {
                "PostgreSQL names these columns differently: it folds unquoted names to lower case, and names a call after its function"
            }
            Self::Transactions => {
                "BEGIN starts no transaction here: each statement takes effect when it ends"
            }
        }
    }

    /// Returns the difference at a token, if any.
    fn at(sql: &StatementText, tokens: &[&Token], index: usize) -> Option<Self> {
        use Keyword::{
            AS, BIGINT, BY, FLOAT, INT, INT2, INT4, INT8, INTEGER, NULLS, ORDER, SMALLINT, TEXT,
            VARCHAR,
        };
        let is_cast = || {
            let Some([operand, mark]) = index.checked_sub(2).map(|at| [tokens[at], tokens[at + 1]])
            else {
                return false;
            };
            let is_exact = matches!(operand, Token::SingleQuotedString(_) | Token::Placeholder(_))
                || matches!(operand, Token::Number(digits, _) if !digits.contains('.'));
            let ends_cast =
                sql.keyword(index - 1) == AS && tokens.get(index + 1) == Some(&&Token::RParen);
            !is_exact && (*mark == Token::DoubleColon || ends_cast)
        };
        match sql.keyword(index) {
            _ if *tokens[index] == Token::Caret => Some(Self::Caret),
            ORDER if sql.keyword(index + 1) == BY => {
                (index..tokens.len()).all(|at| sql.keyword(at) != NULLS).then_some(Self::NullOrder)
            }
            FLOAT => Some(Self::Float),
            SMALLINT | INT | INTEGER | BIGINT | INT2 | INT4 | INT8 if is_cast() => {
                Some(Self::IntegerCast)
            }
            TEXT | VARCHAR if is_cast() => Some(Self::TextCast),
            _ => None,
        }
    }
}

/// The notices that a connection has had. It gets none unless they are enabled.
#[derive(Debug, Default)]
pub(super) struct Notices {
    pub(super) are_enabled: bool,
    sent: Vec<Difference>,
}

impl Notices {
    pub(super) fn about_command(
        &mut self,
        command: &Command,
        session: &Session,
        out: &mut Writer,
    ) -> Result<()> {
        if !self.applies(session) {
            return Ok(());
        }
        if matches!(command, Command::Control(Control::Begin | Control::Start, _)) {
            return self.send(Difference::Transactions, out);
        }
        let Some(sql) = command.sql() else { return Ok(()) };
        let tokens: Vec<_> = sql.tokens().collect();
        for difference in (0..tokens.len()).filter_map(|index| Difference::at(sql, &tokens, index))
        {
            if !self.sent.contains(&difference) && !sql.is_catalog_query() {
                self.send(difference, out)?;
            }
        }
        Ok(())
    }

    /// Examines the names of a query's columns.
    pub(super) fn about_names(
        &mut self,
        sql: &StatementText,
        columns: &Columns,
        session: &Session,
        out: &mut Writer,
    ) -> Result<()> {
        let is_folded = |name: &str| {
            !name.starts_with(|first: char| first.is_ascii_digit())
                && name
                    .chars()
                    .all(|it| it == '_' || it.is_alphanumeric() && !it.is_ascii_uppercase())
        };
        let is_quoted = |name: &str| {
            sql.tokens().any(|it| matches!(it, Token::Word(word) if word.quote_style.is_some() && word.value == name))
        };
        let differs = |name: &str| !is_folded(name) && name != "?column?" && !is_quoted(name);
        if self.applies(session)
            && sql.is_query()
            && columns.schema.fields().iter().any(|field| differs(field.name()))
            && !sql.is_catalog_query()
        {
            self.send(Difference::Names, out)?;
        }
        Ok(())
    }

    /// A session that has chosen its dialect needs no notices.
    fn applies(&self, session: &Session) -> bool {
        self.are_enabled && session.setting(DIALECT).is_none()
    }

    fn send(&mut self, difference: Difference, out: &mut Writer) -> Result<()> {
        if self.sent.contains(&difference) {
            return Ok(());
        }
        self.sent.push(difference);
        out.notice(difference.message(), HINT)
    }
}
