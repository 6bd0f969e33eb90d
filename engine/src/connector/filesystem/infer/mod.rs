//! Infers the columns and options of a table from its files.
