//! The SQL of types and names.

#[doc(hidden)]
pub use rainstorm_catalog::text_sql;
pub use rainstorm_core::wording::{identifier_sql, type_sql};

#[cfg(test)]
mod tests {
    #[test]
    fn types_are_printed_as_postgresql_prints_them() {
        use rainstorm_catalog::postgres_types::Type;

        let cases = [
            ("VARCHAR (40)", "character varying(40)"),
            ("char", "character(1)"),
            ("decimal(10, 2)", "numeric(10,2)"),
            ("numeric(5)", "numeric(5,0)"),
            ("timestamptz(3)", "timestamp(3) with time zone"),
            ("timestamp(6) without time zone", "timestamp(6) without time zone"),
            ("varchar(3)[]", "character varying(3)[]"),
            ("float(10)", "real"),
            ("bigserial", "bigint"),
            ("\"char\"", "\"char\""),
        ];
        for (written, printed) in cases {
            assert_eq!(Type::parse(written).and_then(Type::sql).as_deref(), Some(printed));
        }
        assert_eq!(Type::parse("mood"), None);
    }
}
