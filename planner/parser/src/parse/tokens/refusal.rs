//! Names the unsupported feature in a statement that does not parse.
//!
//! The tables here are consulted only after an error, so they cannot reject a valid statement.

use sqlparser::tokenizer::TokenWithSpan;

use crate::error::{SqlError, SqlErrorCode, unsupported};

const SQL_FUNCTIONS: &str = "functions are built in, or written in SQL with CREATE FUNCTION";
const ON_OBJECTS: &[&str] = &["CREATE", "DROP", "ALTER", "DESCRIBE", "SHOW CREATE"];

/// Statements, as verbs, the objects that follow each verb, and a hint. Longer verbs come first.
const STATEMENTS: &[(&[&str], &[&str], &str)] = &[
    (&["DESCRIBE"], &["CATALOG"], "use SHOW CREATE CATALOG"),
    (&["DESCRIBE", "SHOW CREATE"], &["DATABASE", "SCHEMA"], "use SHOW SCHEMAS"),
    (ON_OBJECTS, &["MODEL", "CONNECTION", "PROCEDURE"], ""),
    (&["DESCRIBE", "SHOW CREATE"], &["INDEX"], "use CREATE INDEX, DROP INDEX or SHOW INDEXES"),
    (&["ALTER"], &["FUNCTION"], "use CREATE OR REPLACE"),
    (&["ALTER"], &["ROLE"], "use GRANT, REVOKE or ALTER USER"),
    (ON_OBJECTS, &["TRIGGER"], "use a materialized view, or SUBSCRIBE"),
    (&["REPLACE"], &["TABLE"], "use CREATE OR REPLACE TABLE"),
    (&["ANALYZE"], &["TABLE"], "the planner uses no statistics"),
    (&["UPSERT"], &["INTO"], "use INSERT INTO an upsert table"),
    (&["LOAD", "UNLOAD"], &["MODULE"], SQL_FUNCTIONS),
    (&["USE", "SHOW FULL", "SHOW"], &["MODULES"], SQL_FUNCTIONS),
    (&["ADD", "REMOVE"], &["JAR"], SQL_FUNCTIONS),
    (&["SHOW"], &["JARS", "PROCEDURES"], SQL_FUNCTIONS),
    (&["SHOW"], &["MODELS", "CONNECTIONS"], ""),
    (&["COMPILE AND EXECUTE", "COMPILE", "EXECUTE"], &["PLAN"], "submit the SQL itself"),
    (&["DESCRIBE"], &["JOB"], "use SHOW JOBS or EXPLAIN ANALYZE JOB"),
    (&["DESCRIBE"], &["FUNCTION"], "use SHOW FUNCTIONS"),
    (&["DESCRIBE"], &["SELECT"], "create a view and describe it"),
];

/// Words between a verb and its object that do not change what is unsupported.
const MODIFIERS: &[&str] = &["OR REPLACE", "OR ALTER", "TEMPORARY", "TEMP", "SYSTEM"];

const SELECT_ALL: &str = "write SELECT * FROM the table";
const USE_ARRAY: &str = "use an ARRAY";

/// Clauses, as their tokens, their name and a hint. `_` is any token, and `^` is the start.
const CLAUSES: &[(&[&str], &str, &str)] = &[
    (&["SUBSET _ = ("], "SUBSET in MATCH_RECOGNIZE", ""),
    (&["ML_PREDICT ("], "the model function ML_PREDICT", ""),
    (&["ML_EVALUATE ("], "the model function ML_EVALUATE", ""),
    (&["VECTOR_SEARCH ("], "the table function VECTOR_SEARCH", ""),
    (&["DISTRIBUTED BY"], "DISTRIBUTED BY", "use PARTITIONED BY"),
    (&["DISTRIBUTED INTO"], "DISTRIBUTED INTO … BUCKETS", "use PARTITIONED BY"),
    (&["USING CONNECTION"], "USING CONNECTION", "put the options in WITH"),
    (&["PERIOD FOR SYSTEM_TIME"], "PERIOD FOR SYSTEM_TIME", ""),
    (&["UNIQUE ( SELECT"], "the UNIQUE predicate", ""),
    (&["LANGUAGE PLPGSQL", "^ DO"], "PL/pgSQL", SQL_FUNCTIONS),
    (&["ON DUPLICATE KEY"], "ON DUPLICATE KEY UPDATE", "use ON CONFLICT … DO UPDATE"),
    (
        &[") CYCLE _ SET", ") CYCLE _ ,"],
        "CYCLE in a recursive query",
        "use UNION, or keep the path in an array",
    ),
    (
        &["SEARCH DEPTH FIRST", "SEARCH BREADTH FIRST"],
        "SEARCH in a recursive query",
        "compute a path or a level, and sort by it",
    ),
    (&["WHERE CURRENT OF"], "WHERE CURRENT OF", "compare the key"),
    (&["^ TABLE", "FROM ( TABLE", "AS TABLE"], "TABLE as a query", SELECT_ALL),
    (&["AS MULTISET <", "MULTISET [", "MULTISET ( SELECT"], "type MULTISET", USE_ARRAY),
    (&["MULTISET UNION", "MULTISET INTERSECT", "MULTISET EXCEPT"], "type MULTISET", USE_ARRAY),
    (&["MEMBER OF", "SUBMULTISET OF", "IS A SET", "IS NOT A SET"], "type MULTISET", USE_ARRAY),
    (&["IS EMPTY", "IS NOT EMPTY"], "IS EMPTY", "compare CARDINALITY with 0"),
    (&["AS VARIANT )"], "type VARIANT", ""),
    (&["AS BITMAP )"], "type BITMAP", ""),
    (&["AS RAW ("], "type RAW", ""),
    (&["AS STRUCTURED <"], "type STRUCTURED", ""),
    (&["CHARACTER SET"], "CHARACTER SET", "all strings are UTF-8"),
    (&["TRANSLATE ( _ USING"], "TRANSLATE … USING", "all strings are UTF-8"),
    (&["GROUP BY DISTINCT"], "GROUP BY DISTINCT", ""),
    (&["WITHIN DISTINCT"], "WITHIN DISTINCT", ""),
    (&["ALLOW PARTIAL", "DISALLOW PARTIAL"], "ALLOW PARTIAL or DISALLOW PARTIAL", ""),
    (&["EXCLUDE CURRENT ROW", "EXCLUDE GROUP", "EXCLUDE TIES"], "EXCLUDE in a frame", ""),
    (&["EXCLUDE NO OTHERS"], "EXCLUDE in a frame", "leave it out"),
    (&["SOME ( _ ,", "ANY ( _ ,"], "SOME or ANY over a list", "write ANY(ARRAY[…])"),
    (
        &[
            "= ALL ( _ ,",
            "<> ALL ( _ ,",
            "< ALL ( _ ,",
            "<= ALL ( _ ,",
            "> ALL ( _ ,",
            ">= ALL ( _ ,",
        ],
        "ALL over a list",
        "write ALL(ARRAY[…])",
    ),
    (&[") CONTAINS", ") PRECEDES", ") SUCCEEDS", ") IMMEDIATELY"], "a period predicate", ""),
    (&["NEXT VALUE FOR", "CURRENT VALUE FOR"], "NEXT VALUE FOR", "use nextval or currval"),
    (&["CURSOR ( SELECT"], "CURSOR", ""),
];

/// The table functions whose table argument is supported.
const WINDOWS: &[&str] = &["TUMBLE", "HOP", "CUMULATE", "SESSION"];

/// Returns an error that names an unsupported feature of the statement, or else `error`.
pub(in crate::parse) fn name_unsupported(tokens: &[TokenWithSpan], error: SqlError) -> SqlError {
    let words: Vec<String> = tokens.iter().map(|it| it.token.to_string().to_uppercase()).collect();
    let is_syntax = error.code == SqlErrorCode::Parse;
    let in_clause = || (0..words.len()).find_map(|index| clause(&words, index));
    let Some(found) = statement(&words).or_else(|| is_syntax.then(in_clause).flatten()) else {
        return error;
    };
    let refusal = unsupported(tokens[found.index].span, format!("{} is not supported", found.name));
    if found.help.is_empty() { refusal } else { refusal.with_help(found.help) }
}

/// An unsupported feature, with the index of its first token.
struct Found {
    index: usize,
    name: String,
    help: &'static str,
}

/// Returns the words after a phrase, if they begin with it.
fn after<'a>(words: &'a [String], phrase: &str) -> Option<&'a [String]> {
    phrase.split(' ').try_fold(words, |words, wanted| {
        let (word, rest) = words.split_first()?;
        let is_short = wanted == "DESCRIBE" && word == "DESC";
        (wanted == "_" || word == wanted || is_short).then_some(rest)
    })
}

fn statement(words: &[String]) -> Option<Found> {
    let index = usize::from(after(words, "EXPLAIN").is_some());
    let words = &words[index..];
    STATEMENTS.iter().find_map(|(verbs, objects, help)| {
        let (verb, mut rest) = verbs.iter().find_map(|verb| Some((verb, after(words, verb)?)))?;
        while let Some(shorter) = MODIFIERS.iter().find_map(|modifier| after(rest, modifier)) {
            rest = shorter;
        }
        let object = objects.iter().find(|object| after(rest, object).is_some())?;
        Some(Found { index, name: format!("{verb} {object}"), help })
    })
}

fn clause(words: &[String], index: usize) -> Option<Found> {
    let rest = &words[index..];
    let matches = |phrase: &&str| match phrase.strip_prefix("^ ") {
        Some(phrase) => index == 0 && after(rest, phrase).is_some(),
        None => after(rest, phrase).is_some(),
    };
    if let Some((_, name, help)) = CLAUSES.iter().find(|(phrases, ..)| phrases.iter().any(matches))
    {
        return Some(Found { index, name: (*name).to_owned(), help });
    }
    let name = &rest[0];
    let takes_table = ["_ ( TABLE", "_ ( _ => TABLE"].iter().any(matches);
    let is_in_from =
        index > 0 && ["FROM", "JOIN", "LATERAL", "(", ","].contains(&&*words[index - 1]);
    let is_function = name.starts_with(char::is_alphabetic) && !WINDOWS.contains(&name.as_str());
    (takes_table && is_in_from && is_function).then(|| Found {
        index,
        name: format!("the process table function {name}"),
        help: "only TUMBLE, HOP, CUMULATE and SESSION take a table",
    })
}
