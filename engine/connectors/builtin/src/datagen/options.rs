//! The options of a `datagen` table.

use rainstorm_core::option::{OptionSpec, OptionType};

pub(super) const ROWS_PER_SECOND: OptionSpec =
    OptionSpec::new("rows-per-second", OptionType::Integer, "The rate of all tasks together.")
        .or("10000");
pub(super) const NUMBER_OF_ROWS: OptionSpec = OptionSpec::new(
    "number-of-rows",
    OptionType::Integer,
    "The number of rows. Without it or a sequence, the table is unbounded.",
);
pub(super) const SEED: OptionSpec =
    OptionSpec::new("seed", OptionType::Integer, "Selects other random values.").or("0");
pub(super) const KIND: OptionSpec = OptionSpec::new(
    "fields.*.kind",
    OptionType::Choice(&["random", "sequence"]),
    "How a column is generated. Numbers and strings can be sequences.",
)
.or("random");
pub(super) const START: OptionSpec = OptionSpec::new(
    "fields.*.start",
    OptionType::Integer,
    "The first integer of a sequence, which requires it.",
);
pub(super) const END: OptionSpec = OptionSpec::new(
    "fields.*.end",
    OptionType::Integer,
    "The last integer of a sequence, which requires it.",
);
pub(super) const MIN: OptionSpec = OptionSpec::new(
    "fields.*.min",
    OptionType::String,
    "The lowest random number. By default it is the lowest of the column's type.",
);
pub(super) const MAX: OptionSpec = OptionSpec::new(
    "fields.*.max",
    OptionType::String,
    "The highest random number. By default it is the highest of the column's type.",
);
pub(super) const LENGTH: OptionSpec = OptionSpec::new(
    "fields.*.length",
    OptionType::Integer,
    "The length of strings and bytes, by default 100, or the number of elements of arrays \
         and maps, by default 3. Duplicate keys make a map smaller.",
);
pub(super) const VAR_LEN: OptionSpec = OptionSpec::new(
    "fields.*.var-len",
    OptionType::Boolean,
    "Vary the length of strings and bytes up to `length`.",
)
.or("false");
pub(super) const MAX_PAST: OptionSpec = OptionSpec::new(
    "fields.*.max-past",
    OptionType::Duration,
    "A timestamp is the current time less a random duration up to this.",
)
.or("0 s");
pub(super) const NULL_RATE: OptionSpec = OptionSpec::new(
    "fields.*.null-rate",
    OptionType::String,
    "The fraction of NULLs in a random column, from 0 to 1.",
)
.or("0");

pub(super) const SPECS: &[OptionSpec] = &[
    ROWS_PER_SECOND,
    NUMBER_OF_ROWS,
    SEED,
    KIND,
    START,
    END,
    MIN,
    MAX,
    LENGTH,
    VAR_LEN,
    MAX_PAST,
    NULL_RATE,
];
