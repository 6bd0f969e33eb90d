//! The names of tables and views in SQL.
//!
//! After parsing, such a name is one identifier: `schema.name`, or just `name` in the schema
//! `public`. A statement's other names are then looked up on the search path. Later phases and stored
//! definitions therefore know neither schemas nor the search path.
//!
//! - `statements`: finds the names in a statement
//! - `text`: changes the names in the text of a query

mod columns;
mod statements;
mod text;

pub use self::columns::{ColumnEdit, SelectedColumn, edited_text, with_subquery_for};
pub use self::statements::each_name;
pub use self::text::{Qualified, qualified_text, renamed_text, with_object_names};
pub use rainstorm_catalog::syntax::tables::{Place, WINDOW_FUNCTIONS, window_function};
pub(crate) use rainstorm_catalog::syntax::tables::{
    each_table, is_external, is_own_catalog, joined,
};
