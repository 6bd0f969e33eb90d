//! Parsing of the actions of ALTER TABLE that change columns and constraints.

use sqlparser::keywords::Keyword::{DATA, EXISTS, IF, NOT, NULL, SET, VALID};
use sqlparser::tokenizer::Token;

use super::StatementParser;
use super::tokens::is_word;
use crate::error::SqlError;
use crate::syntax::{Action, ColumnAction, Elements, Identity, SequenceClauses};

const VERBS: [&str; 5] = ["ADD", "DROP", "ALTER", "RENAME", "VALIDATE"];

impl StatementParser<'_> {
    /// Returns whether such an action is next.
    pub(super) fn action_follows(&self) -> bool {
        let drops_watermark =
            self.next_is("DROP") && is_word(self.parser.peek_nth_token_ref(1), "WATERMARK");
        VERBS.iter().any(|verb| self.next_is(verb)) && !drops_watermark
    }

    /// Parses a list of actions. As in Flink, ADD and DROP need not be repeated.
    pub(super) fn parse_actions(&mut self) -> Result<Vec<Action>, SqlError> {
        let (mut actions, mut verb) = (Vec::new(), "");
        while actions.is_empty() || self.parser.consume_token(&Token::Comma) {
            match VERBS.into_iter().find(|verb| self.accept(verb)) {
                Some(next) => verb = next,
                None if matches!(verb, "ADD" | "DROP") => {}
                None => return self.unsupported_or_expected("ADD, DROP or ALTER"),
            }
            match verb {
                "ADD" => self.parse_addition(&mut actions)?,
                "DROP" => self.parse_removal(&mut actions)?,
                "RENAME" => actions.push(self.parse_renaming()?),
                "VALIDATE" => {
                    self.expect("CONSTRAINT")?;
                    actions.push(Action::ValidateConstraint(self.parser.parse_identifier()?));
                }
                _ => {
                    self.accept("COLUMN");
                    let name = self.parser.parse_identifier()?;
                    let action = Box::new(self.parse_column_action(&name)?);
                    actions.push(Action::AlterColumn(name, action));
                }
            }
        }
        Ok(actions)
    }

    /// Parses `a INT`, `(a INT, b INT)` or a constraint, which follow ADD.
    fn parse_addition(&mut self, actions: &mut Vec<Action>) -> Result<(), SqlError> {
        let _ = self.accept("COLUMN") || self.accept("COLUMNS");
        let if_not_exists = self.parser.parse_keywords(&[IF, NOT, EXISTS]);
        let (is_list, mut elements) =
            (self.parser.consume_token(&Token::LParen), Box::<Elements>::default());
        loop {
            let refused = [
                ("PARTITION", "INSERT creates partitions, and REPAIR adopts their files"),
                ("DISTRIBUTION", "use PARTITIONED BY"),
            ];
            if let Some((word, help)) = refused.into_iter().find(|(word, _)| self.next_is(word)) {
                return Err(self.refusal(&format!("ALTER TABLE … ADD {word}"), help));
            }
            self.parse_element(&mut elements)?;
            if self.next_is("FIRST") || self.next_is("AFTER") {
                return Err(self.refusal(
                    "ALTER TABLE … ADD with FIRST or AFTER",
                    "columns are added at the end",
                ));
            }
            if !is_list || self.parser.consume_token(&Token::RParen) {
                break;
            }
            self.parser.expect_token(&Token::Comma)?;
        }
        // A CHECK is validated at once anyway.
        let _ = self.parser.parse_keywords(&[NOT, VALID]);
        actions.push(Action::Add { elements, if_not_exists });
        Ok(())
    }

    /// Parses a constraint, a column or Flink's `(a, b)`, which follow DROP.
    fn parse_removal(&mut self, actions: &mut Vec<Action>) -> Result<(), SqlError> {
        if self.next_is("PRIMARY") {
            return Err(
                self.refusal("ALTER TABLE … DROP PRIMARY KEY", "use DROP CONSTRAINT with its name")
            );
        }
        let is_constraint = self.accept("CONSTRAINT");
        let _ = is_constraint || self.accept("COLUMN");
        let if_exists = self.parser.parse_keywords(&[IF, EXISTS]);
        let names = if self.parser.peek_token_ref().token == Token::LParen {
            self.parse_names_in_parentheses()?
        } else {
            vec![self.parser.parse_identifier()?]
        };
        let cascades = self.parse_cascade();
        actions.extend(names.into_iter().map(|name| {
            if is_constraint {
                Action::DropConstraint { name, if_exists }
            } else {
                Action::DropColumn { name, if_exists, cascades }
            }
        }));
        Ok(())
    }

    fn parse_renaming(&mut self) -> Result<Action, SqlError> {
        let is_constraint = self.accept("CONSTRAINT");
        let _ = is_constraint || self.accept("COLUMN");
        let name = self.parser.parse_identifier()?;
        self.expect("TO")?;
        let to = self.parser.parse_identifier()?;
        Ok(if is_constraint {
            Action::RenameConstraint { name, to }
        } else {
            Action::RenameColumn { name, to }
        })
    }

    fn parse_column_action(
        &mut self,
        name: &sqlparser::ast::Ident,
    ) -> Result<ColumnAction, SqlError> {
        if self.parser.parse_keywords(&[SET, DATA]) || self.next_is("TYPE") {
            self.expect("TYPE")?;
            let (data_type, declared, written) = self.parse_type_of(name)?;
            let using = self.accept("USING").then(|| self.parser.parse_expr()).transpose()?;
            return Ok(ColumnAction::SetType { data_type, declared, written, using });
        }
        if self.accept("ADD") {
            let Some(options) = self.parse_identity(name)? else {
                return self.unsupported_or_expected("GENERATED");
            };
            return Ok(ColumnAction::AddIdentity(options));
        }
        if self.accept("DROP") {
            return match () {
                () if self.accept("DEFAULT") => Ok(ColumnAction::SetDefault(None)),
                () if self.parser.parse_keywords(&[NOT, NULL]) => Ok(ColumnAction::Require(false)),
                () if self.accept("IDENTITY") => Ok(ColumnAction::DropIdentity {
                    if_exists: self.parser.parse_keywords(&[IF, EXISTS]),
                }),
                () => self.unsupported_or_expected("DEFAULT, NOT NULL or IDENTITY"),
            };
        }
        if self.parser.parse_keywords(&[SET, NOT, NULL]) {
            return Ok(ColumnAction::Require(true));
        }
        let (mut identity, mut clauses) = (None, SequenceClauses::default());
        while self.accept("SET") || self.next_is("RESTART") {
            if self.accept("DEFAULT") {
                return Ok(ColumnAction::SetDefault(Some(self.parse_default(name)?)));
            } else if self.accept("GENERATED") {
                let is_always = self.accept("ALWAYS");
                let _ = self.accept("BY") && self.accept("DEFAULT");
                identity = Some(if is_always { Identity::Always } else { Identity::ByDefault });
            } else if !self.parse_sequence_clause(&mut clauses)? {
                return self.unsupported_or_expected(
                    "DEFAULT, NOT NULL, DATA TYPE or an option of an identity",
                );
            }
        }
        if identity.is_none() && clauses == SequenceClauses::default() {
            return self.unsupported_or_expected("TYPE, SET, DROP, ADD or RESTART");
        }
        Ok(ColumnAction::SetIdentity(identity, clauses))
    }
}
