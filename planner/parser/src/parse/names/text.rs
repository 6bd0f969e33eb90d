//! Changes the names of tables, types and sequences in the text of a query, and keeps the rest as it was written.

use std::collections::BTreeSet;

use rainstorm_catalog::syntax::objects::{RenameObject, each_object};
use rainstorm_catalog::text_sql;
use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use super::{Place, each_name};
use crate::error::{SqlErrors, unsupported};
use crate::parse::{Source, parse_script_in, split};
use crate::pg_schema::quote;
use crate::syntax::{PUBLIC, Statement, is_public};

/// How many tokens may stand between a table and its alias: a hint, or FOR SYSTEM_TIME AS OF.
const ALIAS_DISTANCE_MAX: usize = 32;

/// The names of a statement that are written with their schema. The parser drops `public`.
#[derive(Debug, Default)]
pub struct Qualified {
    all: BTreeSet<Location>,
    public: BTreeSet<Location>,
}

impl Qualified {
    pub fn among(tokens: &[TokenWithSpan]) -> Self {
        let pairs = tokens.windows(2).filter(|pair| pair[0].token == Token::Period);
        let is_public = |token: &Token| matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(PUBLIC));
        let public = tokens
            .windows(3)
            .filter(|parts| is_public(&parts[0].token) && parts[1].token == Token::Period);
        Self {
            all: pairs.map(|pair| pair[1].span.end).collect(),
            public: public.map(|parts| parts[2].span.end).collect(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn has(&self, name: &Ident) -> bool {
        self.all.contains(&name.span.end)
    }

    /// Returns whether any name is written after `public.`.
    pub fn has_public(&self) -> bool {
        !self.public.is_empty()
    }

    pub fn is_public(&self, name: &Ident) -> bool {
        self.public.contains(&name.span.end)
    }
}

/// The text of a query, with its tokens and the names of its tables.
pub(super) struct Text<'a> {
    sql: &'a str,
    pub(super) tokens: Vec<TokenWithSpan>,
    pub(super) tables: Vec<(Ident, Place)>,
}

impl<'a> Text<'a> {
    pub(super) fn parse(sql: &'a str, is_postgres: bool) -> Result<Self, SqlErrors> {
        let mut tables = Vec::new();
        for mut parsed in parse_script_in(sql, is_postgres)? {
            each_name(&mut parsed.statement, &mut |name, place| tables.push((name.clone(), place)));
        }
        Ok(Self { sql, tokens: split(sql)?.concat(), tables })
    }

    /// Returns the position of the last token of a name.
    pub(super) fn position(&self, name: &Ident) -> Option<usize> {
        self.tokens.iter().rposition(|token| token.span.end == name.span.end)
    }

    fn is_period(&self, index: usize) -> bool {
        self.tokens.get(index).is_some_and(|token| token.token == Token::Period)
    }

    fn is_name(&self, index: usize, is_meant: impl Fn(&str) -> bool) -> bool {
        matches!(self.tokens.get(index), Some(TokenWithSpan { token: Token::Word(word), .. }) if is_meant(&word.value))
    }

    /// Returns the span of the qualifiers before the token at a position, which may be empty.
    pub(super) fn qualifiers(&self, last: usize) -> Span {
        let mut first = last;
        while first >= 2 && self.is_period(first - 1) {
            first -= 2;
        }
        Span::new(self.tokens[first].span.start, self.tokens[last].span.start)
    }

    pub(super) fn edited(&self, mut edits: Vec<(Span, String)>) -> String {
        edits.sort_by_key(|(span, _)| (span.start, span.end));
        let (source, mut text, mut copied) =
            (Source::new(self.sql), String::new(), Location::new(1, 1));
        for (span, replacement) in edits {
            text.extend([source.slice(Span::new(copied, span.start)), &replacement]);
            copied = span.end;
        }
        text + source.slice(Span::new(copied, Location::empty()))
    }

    /// Returns the edit that gives the table at a position an alias.
    fn alias(&self, position: usize, alias: &str, is_postgres: bool) -> Option<(Span, String)> {
        let tokens = self.tokens[position..].iter().take(ALIAS_DISTANCE_MAX);
        let ends = tokens.filter(|it| it.token != Token::Period).map(|it| it.span.end);
        let mut edits = ends.map(|end| (Span::new(end, end), format!(" AS {}", name_sql(alias))));
        edits.find(|edit| parse_script_in(&self.edited(vec![edit.clone()]), is_postgres).is_ok())
    }
}

/// Puts the schema that `schema_of` returns before each table that is named without one.
///
/// # Errors
/// If the text cannot be parsed.
pub fn qualified_text(
    sql: &str,
    is_postgres: bool,
    schema_of: impl Fn(&Ident, Place) -> Option<String>,
) -> Result<String, SqlErrors> {
    let text = Text::parse(sql, is_postgres)?;
    let edits = text.tables.iter().filter_map(|(name, place)| {
        let before = Some(text.qualifiers(text.position(name)?)).filter(|it| it.start == it.end)?;
        Some((before, format!("{}.", name_sql(&schema_of(name, *place)?))))
    });
    Ok(text.edited(edits.collect()))
}

/// Changes the names of types and sequences in a query.
///
/// # Errors
/// If the text cannot be parsed.
pub fn with_object_names(
    sql: &str,
    is_postgres: bool,
    rename: RenameObject<'_>,
) -> Result<String, SqlErrors> {
    let mut edits = Vec::new();
    for mut parsed in parse_script_in(sql, is_postgres)? {
        let Statement::Query(query) = &mut parsed.statement else { continue };
        each_object(&mut **query, is_postgres, &mut |used| {
            let name = rename(used)?.map(|part| quote(&part)).join(".");
            edits.push((used.span, if used.is_sequence { text_sql(&name) } else { name }));
            None
        });
    }
    // The parser repeats the operands of some expressions.
    edits.sort_by_key(|(span, _)| span.start);
    edits.dedup();
    Ok(Text { sql, tokens: Vec::new(), tables: Vec::new() }.edited(edits))
}

/// Gives the tables that satisfy `is_meant` another schema and name. Where the query qualifies
/// columns by the former name, that becomes an alias.
///
/// # Errors
/// If the new name would mean something else in the query.
pub fn renamed_text(
    sql: &str,
    is_postgres: bool,
    is_meant: impl Fn(&Ident, Place) -> bool,
    [(former_schema, former), (schema, name)]: [(&str, &str); 2],
) -> Result<String, SqlErrors> {
    let text = Text::parse(sql, is_postgres)?;
    let is_former = |word: &str| word.eq_ignore_ascii_case(former);
    let is_former_schema = |word: &str| {
        word.eq_ignore_ascii_case(former_schema) || (is_public(word) && former_schema == PUBLIC)
    };
    let meant = text.tables.iter().filter(|(name, place)| is_meant(name, *place));
    let meant: Vec<_> = meant.filter_map(|(name, _)| text.position(name)).collect();
    let needs_alias = former != name && mentions_either(&text, &meant, [former, name]);
    let qualifier = if schema == PUBLIC { String::new() } else { format!("{}.", name_sql(schema)) };
    let mut edits = Vec::new();
    for &position in &meant {
        let span = Span::new(text.qualifiers(position).start, text.tokens[position].span.end);
        edits.push((span, format!("{qualifier}{}", name_sql(name))));
        // Only a table in FROM that has no alias can get one.
        let may_need = needs_alias && !has_alias(&text, position, is_postgres);
        edits.extend(may_need.then(|| text.alias(position, former, is_postgres)).flatten());
    }
    let columns = (2..text.tokens.len()).filter(|&at| {
        let is_qualified = text.is_period(at - 1) && text.is_name(at - 2, is_former_schema);
        !meant.is_empty() && is_qualified && text.is_name(at, is_former) && text.is_period(at + 1)
    });
    edits.extend(columns.map(|position| (text.qualifiers(position), String::new())));
    let renamed = text.edited(edits);
    if Text::parse(&renamed, is_postgres)?.tables.len() != text.tables.len() {
        let message = format!("its WITH query '{name}' would hide the table");
        return Err(unsupported(Span::empty(), message).into());
    }
    Ok(renamed)
}

/// Returns whether any word or hint, apart from the tokens at `except`, has one of these names.
fn mentions_either(text: &Text<'_>, except: &[usize], names: [&str; 2]) -> bool {
    let mut others = text.tokens.iter().enumerate().filter(|(index, _)| !except.contains(index));
    others.any(|(_, token)| match &token.token {
        Token::Word(word) => names.iter().any(|name| word.value.eq_ignore_ascii_case(name)),
        Token::Whitespace(hint) => {
            hint.to_string().to_lowercase().contains(&names[0].to_lowercase())
        }
        _ => false,
    })
}

/// Returns whether the table at a position is written with an alias, or is an argument. The parser
/// gives a qualified name an alias, so this looks at the name without its schema.
pub(super) fn has_alias(text: &Text<'_>, position: usize, is_postgres: bool) -> bool {
    const MARKER: &str = "the renamed table";
    let span = Span::new(text.qualifiers(position).start, text.tokens[position].span.end);
    let marked = text.edited(vec![(span, name_sql(MARKER))]);
    let is_unaliased = |(name, place): &(Ident, Place)| {
        name.value == MARKER && matches!(place, Place::Read { is_qualifier: true, .. })
    };
    !Text::parse(&marked, is_postgres).is_ok_and(|marked| marked.tables.iter().any(is_unaliased))
}

/// Returns a name as every dialect and PostgreSQL read it, with quotes only if it may need them.
pub(super) fn name_sql(name: &str) -> String {
    let is_plain = name.starts_with(|it: char| !it.is_ascii_digit())
        && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && matches!(Token::make_keyword(name), Token::Word(it) if it.keyword == Keyword::NoKeyword);
    if is_plain || name == PUBLIC {
        name.to_owned()
    } else {
        format!("\"{}\"", name.replace('"', "\"\""))
    }
}
