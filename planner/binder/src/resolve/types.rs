//! The types that casts name, and those of the columns that values are assigned to.

use arrow::datatypes::DataType;
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::sql_type::{Length, SqlType};
use rainstorm_parser::parse::{sql_type_from_text, type_from_text};

/// A type to which a value is cast or assigned.
#[derive(Debug, Clone)]
pub struct Target {
    pub(super) sql_type: SqlType,
    pub(super) data_type: DataType,
    /// Whether it is that of a table which checks the lengths of its strings. Other systems check their own.
    pub(super) is_managed: bool,
    /// Whether it is that of a sink, which writes intervals as text.
    pub(super) is_of_sink: bool,
}

impl Target {
    pub fn of(table: &TableDefinition, column: &Column) -> Self {
        let sql_type = table.type_of(column);
        Self {
            sql_type,
            data_type: column.data_type.clone(),
            is_managed: table.managed().is_some(),
            is_of_sink: table.is_sink_output(),
        }
    }

    /// Parses the type of a cast.
    pub(super) fn named(sql: &str) -> Self {
        if let Some(element) = element_sql(sql).map(Self::named) {
            let data_type = type_from_text(sql).filter(|_| element.sql_type == SqlType::Decimal);
            let data_type =
                data_type.unwrap_or_else(|| DataType::new_list(element.data_type, true));
            return Self { sql_type: element.sql_type.array(), data_type, ..element };
        }
        let lower = sql.to_ascii_lowercase();
        let (name, rest) = lower.split_once('(').unwrap_or((&lower, ""));
        let size = rest.split_once(')').and_then(|(size, _)| size.parse::<u64>().ok());
        let plain = |sql_type: SqlType| (sql_type.arrow(), sql_type);
        let (data_type, sql_type) = match (name, size) {
            ("char" | "character", _) => plain(SqlType::Varchar(Length::Fixed(size.unwrap_or(1)))),
            ("varchar" | "character varying", _) => {
                plain(SqlType::Varchar(size.map_or(Length::Any, Length::Max)))
            }
            ("time", Some(digits)) if type_from_text(sql).is_some() => {
                plain(SqlType::Time(Some(digits as u32).filter(|digits| *digits < 6)))
            }
            _ => (SqlType::named(&lower).map(plain))
                .or_else(|| sql_type_from_text(sql))
                .unwrap_or_else(|| plain(SqlType::Other)),
        };
        Self { sql_type, data_type, is_managed: false, is_of_sink: false }
    }

    /// Returns the type of its elements, if it is an array.
    pub(super) fn element(&self) -> Option<Self> {
        let (SqlType::Array(element), DataType::List(item)) = (&self.sql_type, &self.data_type)
        else {
            return None;
        };
        Some(Self { sql_type: (**element).clone(), data_type: item.data_type().clone(), ..*self })
    }

    /// Returns its SQL in the default dialect.
    pub(super) fn sql(&self) -> String {
        self.sql_type.sql(&self.data_type)
    }
}

/// Returns the type that a cast or a signature names.
pub(super) fn named_type(sql: &str) -> SqlType {
    Target::named(sql).sql_type
}

/// Returns the type of the elements of an array type in SQL.
fn element_sql(sql: &str) -> Option<&str> {
    sql.strip_suffix("[]").or_else(|| sql.strip_prefix("ARRAY<")?.strip_suffix('>'))
}
