//! The options of `csv` that files and messages share.

use arrow::datatypes::Field;
use rainstorm_core::format::message::{IGNORE_PARSE_ERRORS, nulls_misfits};
use rainstorm_core::option::{
    OptionError, OptionResult, OptionSpec, OptionType, Options, dialect_of,
};
use rainstorm_core::semantics::Dialect;
use rainstorm_core::{Error, Result};

use super::nested::{is_flat, is_scalar};
use crate::{COMMENT, CsvStyle, CsvSyntax, ValueRules, check_type};

const FIELD_DELIMITER: OptionSpec = OptionSpec::new(
    "field-delimiter",
    OptionType::String,
    "One ASCII character. `\\t` is a tab, and `\\u0001` the character with that code.",
)
.or(",");

const QUOTE: OptionSpec = OptionSpec::new(
    "quote-character",
    OptionType::String,
    "One ASCII character. Inside a quoted field it is doubled or escaped.",
)
.or("\"");

const DISABLE_QUOTE: OptionSpec = OptionSpec::new(
    "disable-quote-character",
    OptionType::Boolean,
    "Whether the quote is an ordinary character, so that no field is quoted.",
)
.or("false");

const ESCAPE: OptionSpec = OptionSpec::new(
    "escape-character",
    OptionType::String,
    "One ASCII character that makes the next one literal. Before `n`, `r`, `t` or `0` it gives \
     that control character.",
);

const ALLOW_COMMENTS: OptionSpec = OptionSpec::new(
    "allow-comments",
    OptionType::Boolean,
    "Whether lines that begin with `#` are ignored.",
)
.or("false");

const ELEMENT_DELIMITER: OptionSpec = OptionSpec::new(
    "array-element-delimiter",
    OptionType::String,
    "One ASCII character between the elements of an array or a row. The default is `;` in \
     messages and in the Flink dialect.",
);

const NULL_LITERAL: OptionSpec = OptionSpec::new(
    "null-literal",
    OptionType::String,
    "The field that means NULL. By default it is the empty field.",
);

const EMPTY_AS_NULL: OptionSpec = OptionSpec::new(
    "empty-string-as-null",
    OptionType::Boolean,
    "Whether an empty field in a string column is NULL, if the null literal is empty. The default \
     is `false` in the Flink dialect.",
)
.or("true");

const SCIENTIFIC_DECIMALS: OptionSpec = OptionSpec::new(
    "write-bigdecimal-in-scientific-notation",
    OptionType::Boolean,
    "Whether decimals are written without trailing zeros, so that 100.00 is `1E+2`.",
)
.or("false");

/// The options of `csv`.
pub(super) const OPTIONS: &[OptionSpec] = &[
    FIELD_DELIMITER,
    QUOTE,
    DISABLE_QUOTE,
    ESCAPE,
    ALLOW_COMMENTS,
    IGNORE_PARSE_ERRORS,
    ELEMENT_DELIMITER,
    NULL_LITERAL,
    EMPTY_AS_NULL,
    SCIENTIFIC_DECIMALS,
];

/// Parses the options, whose defaults depend on the table's dialect. The style has no header.
pub fn csv_options(options: &Options) -> OptionResult<(CsvStyle, ValueRules)> {
    let is_flink = dialect_of(options.of_table()) == Dialect::Flink;
    let syntax = CsvSyntax {
        is_unquoted: options.boolean(&DISABLE_QUOTE)?,
        has_comments: options.boolean(&ALLOW_COMMENTS)?,
        ..CsvSyntax::default()
    };
    if syntax.is_unquoted && options.is_set(&QUOTE) {
        let other = options.whole_key(DISABLE_QUOTE.key);
        return Err(options.error(&QUOTE, format!("contradicts '{other}'")));
    }
    let default = CsvStyle::default();
    let quote = character(options, &QUOTE)?.unwrap_or(default.quote);
    let style = CsvStyle {
        header: false,
        delimiter: character(options, &FIELD_DELIMITER)?.unwrap_or(default.delimiter),
        quote,
        // An escape equal to the quote means doubling, which is the default anyway.
        escape: character(options, &ESCAPE)?.filter(|it| syntax.is_unquoted || *it != quote),
        null_literal: options.string(&NULL_LITERAL).unwrap_or_default().to_owned(),
    };
    check_style(options, &style, syntax)?;
    let keeps_empty = is_flink && !options.is_set(&EMPTY_AS_NULL) && !options.is_set(&NULL_LITERAL);
    options.boolean(&IGNORE_PARSE_ERRORS)?;
    let rules = ValueRules {
        nulls_misfits: nulls_misfits(options),
        empty_is_null: options.boolean(&EMPTY_AS_NULL)? && !keeps_empty,
        element_delimiter: character(options, &ELEMENT_DELIMITER)?.or(is_flink.then_some(b';')),
        has_scientific_decimals: options.boolean(&SCIENTIFIC_DECIMALS)?,
        syntax,
        ..ValueRules::default()
    };
    Ok((style, rules))
}

/// Rejects a column that CSV cannot hold.
pub(crate) fn check_column(field: &Field, rules: ValueRules) -> Result<()> {
    let data_type = field.data_type();
    if is_scalar(data_type) || (rules.element_delimiter.is_some() && is_flat(data_type)) {
        return Ok(());
    }
    check_type("csv", field).map_err(|error| match error {
        Error::Invalid(reason) if is_flat(data_type) => Error::Invalid(format!(
            "{reason} unless 'csv.array-element-delimiter' is set, for example to ';'"
        )),
        other => other,
    })
}

fn character(options: &Options, option: &OptionSpec) -> OptionResult<Option<u8>> {
    let Some(text) = options.string(option) else { return Ok(None) };
    let byte = match text.as_bytes() {
        b"\\t" => Some(b'\t'),
        &[byte] => Some(byte),
        [b'\\', b'u', _, _, _, _] => u8::from_str_radix(&text[2..], 16).ok(),
        _ => None,
    };
    let byte = byte.filter(|byte| byte.is_ascii() && !matches!(byte, b'\r' | b'\n'));
    byte.map(Some).ok_or_else(|| options.invalid(option, "one ASCII character"))
}

/// Rejects a dialect whose special characters are ambiguous.
fn check_style(options: &Options, style: &CsvStyle, syntax: CsvSyntax) -> OptionResult<()> {
    let other = "a character other than the field delimiter";
    let clash = |option: &OptionSpec, byte: u8, expected: &str| {
        Err(OptionError::invalid_value(&options.whole_key(option.key), char::from(byte), expected))
    };
    let quote = (!syntax.is_unquoted).then_some(style.quote);
    if quote == Some(style.delimiter) {
        return clash(&QUOTE, style.quote, other);
    }
    match style.escape {
        Some(escape) if escape == style.delimiter => return clash(&ESCAPE, escape, other),
        Some(escape @ (b'0' | b'n' | b'r' | b't')) => {
            let expected = "a character other than 0, n, r and t, which form escape sequences";
            return clash(&ESCAPE, escape, expected);
        }
        _ => {}
    }
    let special = [Some(style.delimiter), quote, style.escape, Some(b'\r'), Some(b'\n')];
    let null_literal = style.null_literal.as_bytes();
    if null_literal.iter().any(|byte| special.contains(&Some(*byte))) {
        let expected = "a string without the delimiter, quote, escape character or line breaks";
        return Err(options.invalid(&NULL_LITERAL, expected));
    }
    let may_begin_row = special.contains(&Some(COMMENT)) || null_literal.starts_with(&[COMMENT]);
    if syntax.has_comments && may_begin_row {
        let problem = "cannot be used if '#' is a special character or begins the null literal";
        return Err(options.error(&ALLOW_COMMENTS, problem));
    }
    Ok(())
}
