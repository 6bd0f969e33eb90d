//! Changes the names of columns in the text of a query, and keeps the rest as it was written.

use std::collections::BTreeMap;

use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token};

use super::text::{Text, has_alias, name_sql};
use crate::error::SqlErrors;

/// A change of a query's text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ColumnEdit {
    /// Gives the name at a position a qualifier, another value, or both. It is ignored unless the text has
    /// `from` there, because name resolution also generates names.
    Name { at: Span, from: String, qualifier: Option<String>, to: Option<String> },
    /// Names the item of a SELECT that includes a position.
    Alias { select: Span, within: Span, name: String },
    /// Replaces an alias with the number of its item in the SELECT list.
    Position { at: Span, number: usize },
    /// Replaces `*` with a list.
    Star { at: Span, columns: Vec<SelectedColumn> },
}

/// An item of a generated SELECT list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SelectedColumn {
    pub qualifier: Option<String>,
    /// The name of the item.
    pub name: String,
    /// The name of its column, if that differs.
    pub renamed_to: Option<String>,
}

impl SelectedColumn {
    fn sql(&self) -> String {
        let column = self.renamed_to.iter().map(|column| format!("{} AS ", name_sql(column)));
        format!(
            "{}{}{}",
            qualifier_sql(self.qualifier.as_deref()),
            column.collect::<String>(),
            name_sql(&self.name)
        )
    }
}

fn list_sql<'a>(columns: impl Iterator<Item = &'a SelectedColumn>) -> String {
    columns.map(SelectedColumn::sql).collect::<Vec<_>>().join(", ")
}

fn qualifier_sql(qualifier: Option<&str>) -> String {
    qualifier.map_or_else(String::new, |name| format!("{}.", name_sql(name)))
}

impl Text<'_> {
    fn index_at(&self, span: Span) -> Option<usize> {
        self.tokens.iter().position(|token| token.span.start == span.start)
    }

    fn is_word(&self, index: usize, name: &str) -> bool {
        matches!(&self.tokens[index].token, Token::Word(word) if word.value.eq_ignore_ascii_case(name))
    }

    /// Returns the last token of the item of a SELECT that includes another token.
    fn end_of_item(&self, select: usize, within: usize) -> usize {
        let mut depth = 0;
        for index in select + 1..self.tokens.len() {
            let token = &self.tokens[index].token;
            let ends = match token {
                Token::Comma | Token::RParen => true,
                Token::Word(word) if word.keyword == Keyword::FROM => {
                    !self.is_word(index - 1, "distinct")
                }
                Token::Word(word) => matches!(word.keyword, Keyword::WHERE | Keyword::UNION),
                _ => false,
            };
            if ends && depth == 0 && index > within {
                return index - 1;
            }
            depth += i32::from(matches!(token, Token::LParen | Token::LBracket));
            depth -= i32::from(matches!(token, Token::RParen | Token::RBracket));
        }
        self.tokens.len() - 1
    }

    /// Returns whether the query may use the whole row of a table, or gives its columns aliases by position.
    fn may_use_unnamed_columns(&self, table: usize, has_alias: bool) -> bool {
        let alias = || table + 1 + usize::from(self.is_word(table + 1, "as"));
        let own = if has_alias { alias() } else { table };
        let next = |index: usize| self.tokens.get(index + 1).map(|next| &next.token);
        let Some(Token::Word(name)) = self.tokens.get(own).map(|own| &own.token) else {
            return true;
        };
        let is_row = |index: usize| {
            index != own && self.is_word(index, &name.value) && next(index) != Some(&Token::Period)
        };
        next(own) == Some(&Token::LParen) || (0..self.tokens.len()).any(is_row)
    }

    fn replacement(&self, edit: &ColumnEdit) -> Option<(Span, String)> {
        match edit {
            ColumnEdit::Name { at, from, qualifier, to } => {
                let index = self.index_at(*at).filter(|index| self.is_word(*index, from))?;
                let name = name_sql(to.as_ref().unwrap_or(from));
                Some((self.tokens[index].span, qualifier_sql(qualifier.as_deref()) + &name))
            }
            ColumnEdit::Alias { select, within, name } => {
                let last = self.end_of_item(self.index_at(*select)?, self.index_at(*within)?);
                let end = self.tokens[last].span.end;
                Some((Span::new(end, end), format!(" AS {}", name_sql(name))))
            }
            ColumnEdit::Position { at, number } => {
                Some((self.tokens[self.index_at(*at)?].span, number.to_string()))
            }
            ColumnEdit::Star { at, columns } => {
                let star = self.index_at(*at)?;
                Some((
                    Span::new(self.qualifiers(star).start, self.tokens[star].span.end),
                    list_sql(columns.iter()),
                ))
            }
        }
    }
}

/// Applies edits to the text of a query.
///
/// # Errors
/// If the text cannot be parsed.
pub fn edited_text(
    sql: &str,
    is_postgres: bool,
    edits: &[ColumnEdit],
) -> Result<String, SqlErrors> {
    let text = Text::parse(sql, is_postgres)?;
    // A clause may have been resolved several times.
    let mut distinct = BTreeMap::new();
    for (span, replacement) in edits.iter().filter_map(|edit| text.replacement(edit)) {
        distinct.entry((span.start, span.end)).or_insert((span, replacement));
    }
    Ok(text.edited(distinct.into_values().collect()))
}

/// Replaces each table that satisfies `is_meant` with a subquery of those of its `columns` that the query may use.
///
/// # Errors
/// If the text cannot be parsed.
pub fn with_subquery_for(
    sql: &str,
    is_postgres: bool,
    is_meant: impl Fn(&Ident) -> bool,
    columns: &[SelectedColumn],
) -> Result<String, SqlErrors> {
    let text = Text::parse(sql, is_postgres)?;
    let indexes = || 0..text.tokens.len();
    let is_star = |index: usize| {
        text.tokens[index].token == Token::Mul && text.tokens[index - 1].token != Token::LParen
    };
    let meant = text.tables.iter().filter(|(name, _)| is_meant(name));
    let meant: Vec<_> = meant
        .filter_map(|(name, _)| text.position(name))
        .map(|position| (position, has_alias(&text, position, is_postgres)))
        .collect();
    let takes_all = indexes().skip(1).any(|index| is_star(index) || text.is_word(index, "natural"))
        || meant
            .iter()
            .any(|(position, has_alias)| text.may_use_unnamed_columns(*position, *has_alias));
    let is_used = |column: &&SelectedColumn| {
        takes_all || indexes().any(|index| text.is_word(index, &column.name))
    };
    let list = list_sql(columns.iter().filter(is_used));
    let mut edits = Vec::new();
    for (position, has_alias) in meant {
        let start = text.qualifiers(position).start;
        let last = &text.tokens[position];
        let alias = if has_alias { String::new() } else { format!(" AS {}", last.token) };
        edits.push((Span::new(start, start), format!("(SELECT {list} FROM ")));
        edits.push((Span::new(last.span.end, last.span.end), format!("){alias}")));
    }
    Ok(text.edited(edits))
}
