//! Detects messages that expose DataFusion or Arrow internals.

use tracing::debug;

/// Words that mark a message as jargon.
const WORDS: &[&str] = &[
    "Accumulator",
    "Arrow",
    "AvgAccumulator",
    "BinaryExpr",
    "DataFusion",
    "DataType",
    "Datatype",
    "Expr",
    "ExprPlanner",
    "FixedSizeList",
    "GroupsAccumulator",
    "InSubquery",
    "Int16",
    "Int32",
    "Int64",
    "Int8",
    "LargeList",
    "LargeUtf8",
    "ListArray",
    "LogicalPlan",
    "MapArray",
    "None",
    "PhysicalExpr",
    "Projection",
    "RecordBatch",
    "RunEndEncoded",
    "ScalarSubquery",
    "ScalarValue",
    "SetComparison",
    "Some",
    "StructArray",
    "UDF",
    "UInt64",
    "Utf8",
    "Utf8View",
    "arrow",
    "ast",
    "coerce",
    "coerced",
    "coercion",
    "datafusion",
    "downcast",
    "expr",
    "physical",
    "plan",
    "schema",
    "sqltorel",
    "udf",
    "usize",
];

/// Returns whether a message contains internal terms of DataFusion or Arrow.
#[must_use]
pub fn has_jargon(message: &str) -> bool {
    let is_of_name = |c: char| c.is_alphanumeric() || c == '_';
    message.contains("::")
        || message.contains("[TypeSignature")
        || message.split(|c: char| !is_of_name(c)).any(|word| WORDS.contains(&word))
}

/// Returns `message`, or `instead` if it contains jargon. The replaced message is logged at debug
/// level.
#[must_use]
pub fn unless_jargon(message: String, instead: &str) -> String {
    if !has_jargon(&message) {
        return message;
    }
    debug!(message, "replaced a message that exposes internals");
    instead.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_of_programmers_are_foreign() {
        assert!(has_jargon("expr type STRING can't cast to BIGINT in InSubquery"));
        assert!(has_jargon("unsupported ast node in sqltorel: Foo"));
        assert!(!has_jargon("cannot cast 'express' to BIGINT"));
        assert_eq!(unless_jargon("Some(1)".to_owned(), "no"), "no");
    }
}
