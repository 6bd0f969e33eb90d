//! The catalog: typed objects with ids, their schemas and their grants. This crate is not a public
//! interface; `rainstorm_planner::catalog` has the released types.
//!
//! The planner applies DDL to it and loads its stored forms, because both need the parser.
//!
//! Each module depends only on those listed after it:
//!
//! - `objects`: the [`Catalog`], which holds definitions by name, with their ids and grants
//! - `definition`: tables, views, sinks, sources, sequences, enums and functions, and their SQL
//! - [`syntax`]: what definitions need of syntax trees
//! - `names`: the names of schemas
#![doc(hidden)]

mod definition;
mod names;
mod objects;
pub mod postgres_types;
pub mod syntax;

pub use self::definition::{
    AddedColumn, Attributes, CATALOG_NAME, CATALOG_TABLE, CatalogTable, Column, ColumnDeclaration,
    ColumnKind, Constraints, Declarations, Deferral, Draft, DroppedTable, EnumDefinition,
    ExternalCatalog, ExternalTables, ForeignKey, FunctionDefinition, GenerationId, Identity, Index,
    IndexDeclaration, IndexOrder, KeyValue, Layout, Materialization, MaterializedView, Metadata,
    Mirror, NewNames, NextLayout, ObjectRecord, Obstacles, OnError, PinnedColumns, ROW_ID,
    ReferentialAction, Relation, RelationKind, RenamedInput, Sequence, SequenceDefinition,
    SequenceOptions, SharedSource, Sink, SinkTarget, SourceDefinition, StoredColumn, StoredForm,
    TableDefinition, TableKind, TargetInstance, Uniqueness, ViewDefinition, ViewDetails,
    ViewErrors, Waiting, convert_for_target, default_clauses, has_upserts, lines_sink_of,
    metadata_sql, rename_columns_in, sink_of, stored_sink_of, text_sql, undeclared,
};
pub use self::names::{
    DATABASE, DEFAULT_CATALOG, DEFAULT_DATABASE, PUBLIC, SYSTEM_SCHEMAS, full_name, is_public,
    short_name,
};
pub use self::objects::{
    Access, Catalog, Change, Conflict, DefaultGrants, Difference, EVERYONE, Grants, Inherited,
    Mention, Namespace, ObjectKind, Privilege, Reference, TABLE_OPTIONS, Unreadable, in_syntax,
    possible_dependents,
};

pub use self::definition::errors::relation_sql;
