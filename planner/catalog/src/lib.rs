//! The catalog: typed objects with ids, their schemas and their grants. This crate is not a public
//! interface; `rainstorm_planner::catalog` has the released types.
//!
//! The planner applies DDL to it and loads its stored forms, because both need the parser.
//!
//! - `definitions`, `attributes`, `metadata`, `managed`: tables, views and functions
//! - `materialized`, `layout`, `versions`, `pins`: materialized views, their builds and their drafts
//! - `sinks`, `widening`, `mirrors`, `external`: sinks, shared sources and external catalogs
//! - `objects`, `entries`, `schemas`, `names`, `inherited`: the [`Catalog`], which holds them by name
//! - `grants`, `privilege`: who may use them
//! - `dependencies`, `directories`: which objects use another, or a directory
//! - `changes`, `rebase`: the differences between versions, and the merge of concurrent ones
//! - `sql`, `sink_spec`, `table_source`: a definition as text, as a sink and as DataFusion's source
//! - [`syntax`]: what all that needs of syntax trees
#![doc(hidden)]

mod attributes;
mod changes;
mod definitions;
mod dependencies;
mod directories;
mod entries;
mod external;
mod grants;
mod inherited;
mod layout;
mod managed;
mod materialized;
mod metadata;
mod mirrors;
mod names;
mod objects;
mod pins;
mod privilege;
mod rebase;
mod schemas;
mod sink_spec;
mod sinks;
mod sql;
pub mod syntax;
mod table_source;
mod versions;
mod widening;

pub use self::attributes::{Attributes, Constraints, Identity, Index, TableKind};
pub use self::changes::{Change, Difference, Namespace};
pub use self::definitions::{
    Column, ColumnKind, FunctionDefinition, KeyValue, Relation, RelationKind, TableDefinition,
    ViewDefinition, has_upserts, input_function, undeclared,
};
pub use self::dependencies::{Mention, TABLE_OPTIONS, in_syntax, possible_dependents};
pub use self::external::{CATALOG_NAME, CATALOG_TABLE, ExternalCatalog, ExternalTables};
pub use self::grants::{Access, DefaultGrants, EVERYONE, Grants};
pub use self::inherited::Inherited;
pub use self::layout::{Layout, NextLayout};
pub use self::materialized::{
    Materialization, MaterializedView, ROW_ID, RenamedInput, ViewDetails,
};
pub use self::metadata::Metadata;
pub use self::mirrors::{GenerationId, Mirror, SharedSource};
pub use self::names::{
    DATABASE, DEFAULT_CATALOG, DEFAULT_DATABASE, PUBLIC, SYSTEM_SCHEMAS, full_name, is_public,
    short_name,
};
pub use self::objects::{Catalog, ObjectKind, Unreadable};
pub use self::pins::PinnedColumns;
pub use self::privilege::Privilege;
pub use self::rebase::Conflict;
pub use self::sink_spec::{lines_sink_of, sink_of, stored_sink_of};
pub use self::sinks::{AddedColumn, SinkTarget};
pub use self::sql::{default_clauses, metadata_sql, text_sql};
pub use self::table_source::CatalogTable;
pub use self::versions::Draft;
