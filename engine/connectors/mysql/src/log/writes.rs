//! Finds the tables that a statement may have written, if the log has its text instead of its rows.
//!
//! The text names its targets, and the event lists the databases that it has used. Any other table in
//! those may have been written through a stored function, a trigger, a view or a foreign key.

use rainstorm_core::Result;
use rainstorm_core::connector::upstream::RemoteName;

use crate::connection::Connection;
use crate::sql::{Token, Tokens, identifier, literal};

/// The words that a parenthesis may follow without being the call of a stored function.
const HARMLESS: &str = "ABS ALL AND ANY AS AVG BETWEEN BINARY BIT_AND BIT_OR BIT_XOR BY CAST CEIL CHAR CHAR_LENGTH \
    COALESCE CONCAT CONCAT_WS CONV CONVERT COUNT CRC32 CURDATE CURRENT_TIMESTAMP DATE DATE_ADD DATE_FORMAT DATE_SUB \
    DECIMAL DISTINCT ELSE EXISTS FLOOR FROM FROM_UNIXTIME GREATEST GROUP_CONCAT HAVING HEX IF IFNULL IN INDEX \
    ISNULL JOIN JSON_ARRAY JSON_EXTRACT JSON_OBJECT JSON_SET KEY LAST_INSERT_ID LEAST LEFT LENGTH LOWER LPAD MAX \
    MD5 MIN MOD NAME_CONST NOT NOW NULLIF ON OR OVER PARTITION RAND REPEAT REPLACE RIGHT ROUND ROW RPAD SELECT SHA1 \
    SHA2 SUBSTR SUBSTRING SUM THEN TRIM UNHEX UNION UNIX_TIMESTAMP UPPER USING UTC_TIMESTAMP UUID VALUE VALUES \
    WHEN WHERE";

/// Returns the tables that a statement may write itself, unless it may call a stored function or cannot be
/// read. `tokens` follow its first word.
pub(super) fn targets(
    verb: &str,
    mut tokens: Tokens<'_>,
    database: &str,
) -> Option<Vec<RemoteName>> {
    while tokens.skip_any(&["LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE", "INTO"])
    {
    }
    let targets = match verb {
        "INSERT" | "REPLACE" => vec![tokens.table(database)?],
        "LOAD" => {
            tokens = tokens.after("INTO TABLE")?;
            vec![tokens.table(database)?]
        }
        "UPDATE" => joined(tokens, database)?,
        "DELETE" => joined(tokens.after("FROM")?, database)?,
        _ => return None,
    };
    let is_call = |(index, pair): (usize, &[Token])| {
        let is_qualified = index > 0 && tokens.0[index - 1] == Token::Symbol('.');
        let is_harmless = !is_qualified && HARMLESS.split(' ').any(|word| pair[0].is(word));
        pair[0].text().is_some() && pair[1] == Token::Symbol('(') && !is_harmless
    };
    let mut pairs = tokens.0.windows(2).enumerate();
    // The columns of LOAD DATA follow a string, and only its SET has expressions.
    let has_call = (verb != "LOAD" || tokens.has("SET")) && pairs.any(is_call);
    (!has_call).then_some(targets)
}

/// Reads the tables of an UPDATE or a DELETE, which may only read some of them.
fn joined(mut tokens: Tokens<'_>, database: &str) -> Option<Vec<RemoteName>> {
    let (mut tables, mut depth) = (vec![tokens.table(database)?], 0);
    while let Some((token, rest)) = tokens.0.split_first() {
        tokens = Tokens(rest);
        depth += i32::from(*token == Token::Symbol('(')) - i32::from(*token == Token::Symbol(')'));
        let is_using = token.is("USING") && rest.first() != Some(&Token::Symbol('('));
        if depth > 0 {
            continue;
        }
        if ["SET", "WHERE", "ORDER", "LIMIT"].iter().any(|word| token.is(word)) {
            break;
        }
        if *token == Token::Symbol(',') || token.is("JOIN") || token.is("STRAIGHT_JOIN") || is_using
        {
            tables.push(tokens.table(database)?);
        }
    }
    Some(tables)
}

/// Returns the databases that a statement has used, if its status variables list them.
pub(super) fn databases(mut variables: &[u8]) -> Option<Vec<String>> {
    const DATABASES: u8 = 12;
    const TOO_MANY: u8 = 254;
    loop {
        let (&key, rest) = variables.split_first()?;
        let first = usize::from(*rest.first()?);
        let length = match key {
            0 | 3 | 10 => 4,
            1 | 9 => 8,
            4 => 6,
            5 | 6 => 1 + first,
            7 | 8 => 2,
            11 => 2 + first + usize::from(*rest.get(1 + first)?),
            DATABASES if rest[0] != TOO_MANY => {
                let names = rest[1..].split(|byte| *byte == 0).take(first);
                return Some(
                    names.map(|name| String::from_utf8_lossy(name).into_owned()).collect(),
                );
            }
            _ => return None,
        };
        variables = rest.get(length..)?;
    }
}

/// Returns whether a write to this table is known to change no other.
pub(super) async fn is_isolated(connection: &mut Connection, name: &RemoteName) -> Result<bool> {
    // The catalog hides the triggers from a user who may not define them.
    let scopes = [" ON *.* ".to_owned(), format!(" ON {}.* ", identifier(&name.schema))];
    let shows_triggers = |grant: &String| {
        let privileges = scopes
            .iter()
            .find_map(|scope| grant.split_once(scope))
            .map(|(privileges, _)| privileges);
        grant.starts_with("GRANT")
            && privileges.is_some_and(|it| it.contains("TRIGGER") || it.contains("ALL PRIVILEGES"))
    };
    if !connection.rows::<String>("SHOW GRANTS").await?.iter().any(shows_triggers) {
        return Ok(false);
    }
    let (schema, table) = (literal(&name.schema), literal(&name.table));
    let query = format!(
        "SELECT EXISTS (SELECT 1 FROM information_schema.TABLES \
            WHERE TABLE_SCHEMA = {schema} AND TABLE_NAME = {table} AND TABLE_TYPE = 'BASE TABLE') \
         AND NOT EXISTS (SELECT 1 FROM information_schema.TRIGGERS \
            WHERE EVENT_OBJECT_SCHEMA = {schema} AND EVENT_OBJECT_TABLE = {table}) \
         AND NOT EXISTS (SELECT 1 FROM information_schema.REFERENTIAL_CONSTRAINTS \
            WHERE UNIQUE_CONSTRAINT_SCHEMA = {schema} AND REFERENCED_TABLE_NAME = {table} \
            AND (DELETE_RULE IN ('CASCADE', 'SET NULL') OR UPDATE_RULE IN ('CASCADE', 'SET NULL')))"
    );
    connection.row(&query).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{SqlMode, tokenize};

    fn written(text: &str) -> Option<String> {
        let all = tokenize(text, SqlMode::default());
        let mut tokens = Tokens(&all);
        let verb = tokens.text()?.to_uppercase();
        Some(
            targets(&verb, tokens, "shop")?
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(" "),
        )
    }

    #[test]
    fn a_statement_names_its_targets_unless_it_may_call_a_stored_function() {
        for (text, expected) in [
            ("REPLACE INTO tools.sums (id, n) SELECT 1, COUNT(*) FROM t", Some("tools.sums")),
            ("insert low_priority ignore t values (now())", Some("shop.t")),
            (
                "UPDATE t AS a JOIN o.u ON (a.x, 1) = (u.x, 1), v SET a = 1, b = 2",
                Some("shop.t o.u shop.v"),
            ),
            ("DELETE FROM t WHERE a IN (1, 2) ORDER BY a, b", Some("shop.t")),
            ("LOAD DATA INFILE 'f' INTO TABLE `t` LINES TERMINATED BY 'x' (a, b)", Some("shop.t")),
            ("UPDATE t SET a = next_number(a)", None),
            ("INSERT INTO t VALUES (tools.abs(1))", None),
            ("UPDATE (t, u) SET a = 1", None),
            ("SELECT `shop`.`f`()", None),
        ] {
            assert_eq!(written(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn the_status_variables_list_the_databases_unless_there_are_too_many() {
        let listed = databases(b"\0abcd\x06\x03std\x0c\x02shop\0tools\0\x12ab");
        assert_eq!(listed.unwrap(), ["shop", "tools"]);
        assert_eq!([databases(b"\0abcd\x0c\xfe\x12ab"), databases(b"\0abcd")], [None, None]);
    }
}
