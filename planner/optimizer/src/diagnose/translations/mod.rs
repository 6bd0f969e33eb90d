//! The table that translates DataFusion's planner messages into ours.

mod computed;

use std::cell::RefCell;
use std::collections::BTreeSet;

use rainstorm_core::condition::Condition;
use rainstorm_core::wording::sentence::Rewrite::{self, Made, Words};
use rainstorm_core::wording::sentence::{filled, holes};
use rainstorm_parser::error::SqlErrorCode::{self, Ambiguous, Type, Unsupported};

use self::Place::{Clause, Expression};
use self::computed::{
    arithmetic, case_types, elements, group_position, logical, no_fields, not_grouped, one_column,
    order_position, set_columns, values_types, window_function, wrong_arguments,
};
use super::words::Diagnosis;

/// A kind of message.
struct Translation {
    /// DataFusion's message, with `{}` for its variable parts.
    theirs: &'static str,
    code: SqlErrorCode,
    ours: Rewrite<Diagnosis>,
    help: &'static str,
    place: Place,
}

/// How to find the position of an error.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Place {
    /// The position that DataFusion reports, or else that of the expression that fails by itself.
    Expression,
    /// The clause or construct that our message names, because DataFusion reports the whole query.
    Clause,
}

const fn reworded(
    code: SqlErrorCode,
    theirs: &'static str,
    ours: &'static str,
    help: &'static str,
    place: Place,
) -> Translation {
    Translation { theirs, code, ours: Words(ours), help, place }
}

const fn made(theirs: &'static str, make: fn(&[&str]) -> Option<Diagnosis>) -> Translation {
    Translation { theirs, code: Type, ours: Made(make), help: "", place: Expression }
}

const CAST: &str = "cast one of them to the type of the other";
const IN_FROM: &str = "compute it in a subquery in FROM";

/// All translations. The first match wins, so specific entries come before general ones.
const TRANSLATIONS: &[Translation] = &[
    reworded(
        SqlErrorCode::Constant(Condition::UnknownType),
        "nsupported SQL type {}",
        "there is no type '{0r}'",
        "",
        Expression,
    ),
    reworded(
        Type,
        "Source table contains {} columns but only {} names given as column alias",
        "the alias names {1r} columns, but the table has {0r}",
        "",
        Expression,
    ),
    reworded(Type, "Invalid qualifier {}", "'{0r}' is not a table in this query", "", Expression),
    // Calls.
    made("array_element does not support type {}.", elements),
    made("No function matches the given name and argument types '{}({})'.{}", wrong_arguments),
    reworded(
        Type,
        "[return_type] {} not supported for Null",
        "{0u} does not take NULL",
        "",
        Expression,
    ),
    made("nvalid function '{}'", window_function),
    reworded(
        Unsupported,
        "Table Functions are not supported",
        "table functions other than TUMBLE, HOP, CUMULATE and SESSION are not supported",
        "",
        Clause,
    ),
    reworded(
        Type,
        "ggregate function calls cannot be nested",
        "aggregate functions cannot be nested",
        IN_FROM,
        Expression,
    ),
    reworded(
        Type,
        "ggregate function calls cannot contain window function calls",
        "a window function cannot be inside an aggregate function",
        IN_FROM,
        Expression,
    ),
    reworded(
        Type,
        "indow function calls cannot be nested",
        "window functions cannot be nested",
        IN_FROM,
        Expression,
    ),
    reworded(
        Type,
        "WITHIN GROUP is only supported for ordered-set",
        "WITHIN GROUP requires an ordered-set aggregate such as PERCENTILE_CONT",
        "",
        Expression,
    ),
    reworded(
        Type,
        "In an aggregate with DISTINCT, ORDER BY expressions must",
        "an aggregate with DISTINCT can be ordered only by its arguments",
        "",
        Expression,
    ),
    reworded(
        Type,
        "rgument {} to grouping function is not in grouping columns",
        "GROUPING takes a grouping key, not {0c}",
        "",
        Expression,
    ),
    reworded(Type, "The window {} is not defined", "there is no WINDOW '{0r}'", "", Expression),
    // Grouping.
    made("olumn \"{}\" must appear in the GROUP BY clause", not_grouped),
    reworded(
        Type,
        "HAVING clause references: ",
        "HAVING can refer only to aggregates and GROUP BY expressions",
        "use WHERE to filter individual rows",
        Clause,
    ),
    made(
        "annot find column with position {} in SELECT clause. Valid columns: 1 to {}",
        group_position,
    ),
    reworded(
        Type,
        "QUALIFY clause requires window functions",
        "QUALIFY needs a window function in the query",
        "use WHERE to filter individual rows",
        Expression,
    ),
    // ORDER BY and LIMIT.
    made("column out of bounds, specified: {}, max: {}", order_position),
    reworded(
        Type,
        "Order by index starts at 1",
        "ORDER BY 0, but columns are numbered from 1",
        "",
        Clause,
    ),
    reworded(
        Type,
        "For SELECT DISTINCT, ORDER BY expressions {} must appear",
        "with SELECT DISTINCT, the ORDER BY expression {0c} must be in the select list",
        "",
        Expression,
    ),
    reworded(Type, "LIMIT must be >=", "LIMIT must not be negative", "", Clause),
    reworded(Type, "OFFSET must be >=", "OFFSET must not be negative", "", Clause),
    reworded(
        Type,
        "xpected {} to be an integer or null, but got {}",
        "{0r} takes an integer, not {1}",
        "",
        Clause,
    ),
    // Predicates.
    reworded(
        Type,
        "annot create filter with non-boolean predicate '{}' returning {}",
        "a predicate must be BOOLEAN, not {1}",
        "",
        Expression,
    ),
    reworded(
        Type,
        "oin condition must be boolean type, but got {}",
        "ON takes a BOOLEAN, not {0}",
        "",
        Expression,
    ),
    // Subqueries and set operations.
    made("{} queries have different number of columns", set_columns),
    reworded(
        Type,
        "Previous inputs were of type {}, but got incompatible type {} on column {}",
        "the queries of UNION differ: column {2r} is {1}, but {0} in the earlier queries",
        CAST,
        Clause,
    ),
    made("oo many columns! The subquery should only return one column: {}", one_column),
    reworded(
        Type,
        "expr type {} can't cast to {} in InSubquery",
        "cannot compare {0} with the {1} of the subquery",
        CAST,
        Expression,
    ),
    reworded(
        Unsupported,
        "orrelated scalar subquery can only be used in",
        "a correlated subquery is not supported in this position",
        IN_FROM,
        Clause,
    ),
    reworded(
        Unsupported,
        "orrelated scalar subquery in the GROUP BY clause must",
        "a correlated subquery is not supported in GROUP BY",
        IN_FROM,
        Clause,
    ),
    reworded(
        Ambiguous,
        "require unique expression names but the expression \"{}\"",
        "duplicate column name '{0c}'",
        "rename one of them with AS",
        Expression,
    ),
    reworded(Type, "unnest() can only be applied to array", "UNNEST takes an ARRAY", "", Clause),
    // Operators.
    made("data type across values list at row {} column {}. Was {} but found {}", values_types),
    made("ailed to coerce then ({}) and else ({}) to common types", case_types),
    made("annot coerce arithmetic expression {} to valid types", arithmetic),
    reworded(
        Type,
        "annot get result type for temporal operation {}: ",
        "cannot compute {0}",
        "",
        Expression,
    ),
    reworded(
        Type,
        "argument type for comparison operation {}",
        "cannot compare {0}",
        "",
        Expression,
    ),
    reworded(
        Type,
        "isn't a common type to coerce {} in {} expression",
        "{1r} does not take {0}",
        "",
        Expression,
    ),
    reworded(
        Type,
        "ommon type for bitwise operation {} BIT_XOR {}",
        "cannot compute {0} XOR {1}",
        "",
        Expression,
    ),
    reworded(Type, "ommon type for bitwise operation {}", "cannot compute {0}", "", Expression),
    reworded(
        Type,
        "string type for string concat operation {}",
        "cannot compute {0}",
        "write CAST(… AS STRING)",
        Expression,
    ),
    reworded(Type, "argument type for regex operation {}", "cannot compare {0}", "", Expression),
    reworded(
        Type,
        "nary operator '-' only supports",
        "- takes a number or an interval",
        "write CAST(… AS …)",
        Expression,
    ),
    reworded(
        Type,
        "nary operator '+' only supports",
        "+ takes a number or an interval",
        "write CAST(… AS …)",
        Expression,
    ),
    reworded(
        Type,
        "nary operator 'NOT' requires a boolean expression, got {}",
        "NOT takes a BOOLEAN, not {0}",
        "write a comparison",
        Expression,
    ),
    reworded(
        Unsupported,
        "nsupported SQL unary operator BitwiseNot",
        "~ is not supported",
        "",
        Expression,
    ),
    made("for logical boolean operation {}", logical),
    reworded(
        Type,
        "annot automatically convert {} to {}",
        "cannot convert {0} to {1}",
        "write CAST(… AS …)",
        Expression,
    ),
    reworded(
        Unsupported,
        "nsupported ast node in sqltorel",
        "this expression is not supported in this position",
        "",
        Expression,
    ),
    reworded(
        Unsupported,
        "Unnest should be rewritten",
        "UNNEST is not supported in this position",
        IN_FROM,
        Clause,
    ),
    reworded(
        Type,
        "UNNEST with ordinality is not supported",
        "UNNEST with several arguments takes only arrays",
        "",
        Clause,
    ),
    reworded(
        Type,
        "NULLS are not permitted for {}",
        "{0u} does not accept IGNORE NULLS or RESPECT NULLS",
        "",
        Expression,
    ),
    reworded(
        Unsupported,
        "unction '{}' does not support named arguments",
        "{0u} does not accept named arguments",
        "",
        Expression,
    ),
    reworded(
        Unsupported,
        "perator {} is not yet supported",
        "operator {0r} is not supported",
        "",
        Expression,
    ),
    reworded(
        Unsupported,
        "nsupported binary operator: {}",
        "operator {0u} is not supported",
        "",
        Expression,
    ),
    reworded(
        Type,
        "an not find compatible types to compare {} with [{}]",
        "cannot compare {0} with ({1})",
        "",
        Expression,
    ),
    reworded(
        Type,
        "ailed to coerce types {} in {} expression",
        "{1r} does not take {0}",
        "",
        Expression,
    ),
    // Fields.
    reworded(Type, "ield {} not found in struct", "there is no field '{0r}'", "", Expression),
    made("access field at argument {}: type {} is not Struct", no_fields),
    reworded(
        Type,
        "nvalid HexStringLiteral '{}'",
        "X'{0r}' must consist of pairs of hexadecimal digits",
        "",
        Expression,
    ),
];

/// Translates a message, if it matches an entry of the table.
pub(super) fn known(message: &str) -> Option<Diagnosis> {
    TRANSLATIONS.iter().enumerate().find_map(|(index, sentence)| {
        let holes = holes(sentence.theirs, message)?;
        let described = match sentence.ours {
            Words(words) => Diagnosis {
                help: Some(sentence.help.to_owned()).filter(|help| !help.is_empty()),
                place: sentence.place,
                ..Diagnosis::new(sentence.code, filled(words, &holes))
            },
            Made(make) => make(&holes)?,
        };
        UNUSED.with_borrow_mut(|unused| unused.remove(&index));
        Some(described)
    })
}

thread_local! {
    static UNUSED: RefCell<BTreeSet<usize>> = const { RefCell::new(BTreeSet::new()) };
}

/// Runs a function, and returns DataFusion's messages that it has not translated. A test checks with it that
/// DataFusion still words each message like the table.
pub fn unused_translations(run: impl FnOnce()) -> Vec<&'static str> {
    UNUSED.set((0..TRANSLATIONS.len()).collect());
    run();
    UNUSED.take().into_iter().map(|index| TRANSLATIONS[index].theirs).collect()
}
