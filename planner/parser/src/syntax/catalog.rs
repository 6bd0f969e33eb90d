//! The statements about schemas, roles and privileges, and those that rename views.

use sqlparser::ast::{Ident, Query};

use super::{CreateTable, Privilege, Show, TableName, TableOption};

/// A statement about schemas, roles or privileges, or one that moves a table or view.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum CatalogCommand {
    /// CREATE SCHEMA. `owner` follows AUTHORIZATION.
    CreateSchema { name: Ident, if_not_exists: bool, owner: Option<Ident> },
    /// DROP SCHEMA.
    DropSchema { name: Ident, if_exists: bool, cascades: bool },
    /// ALTER SCHEMA … RENAME TO.
    RenameSchema { name: Ident, to: Ident },
    /// ALTER … RENAME TO, or SET SCHEMA. `kind` is `None` for ALTER TABLE, which also moves views.
    Move { relation: TableName, kind: Option<&'static str>, to: Destination },
    /// ALTER … OWNER TO.
    SetOwner { object: Object, owner: Ident },
    /// USE of a schema.
    Use(Ident),
    /// SHOW … FROM a schema.
    ShowIn(Show, Ident),
    /// CREATE ROLE.
    CreateRole { name: Ident, if_not_exists: bool },
    /// DROP ROLE.
    DropRole { name: Ident, if_exists: bool },
    /// GRANT, REVOKE or ALTER DEFAULT PRIVILEGES.
    Grant(Grant),
    /// SHOW.
    Show(Listing),
    /// A statement about the external catalog with this name.
    External(Ident, ExternalCommand),
    /// The text of PREPARE, EXECUTE or DEALLOCATE.
    Named(String),
}

/// A statement about the catalog of another system.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum ExternalCommand {
    /// CREATE CATALOG.
    Create { if_not_exists: bool, options: Vec<TableOption> },
    /// ALTER CATALOG … SET.
    Set(Vec<TableOption>),
    /// DROP CATALOG.
    Drop { if_exists: bool, cascades: bool },
    /// SHOW CREATE CATALOG.
    ShowCreate,
    /// SHOW TABLES of a database, or else SHOW DATABASES.
    List(Option<String>),
    /// CREATE DATABASE.
    CreateDatabase(String),
    /// CREATE TABLE, with the order of the columns and the query of any AS.
    CreateTable { table: Box<CreateTable>, order: Vec<Ident>, query: Option<Box<Query>> },
}

/// Where a table or view is moved.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum Destination {
    /// RENAME TO.
    Name(Ident),
    /// SET SCHEMA.
    Schema(Ident),
}

/// An object that has an owner.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum Object {
    /// A table or view.
    Relation(TableName),
    /// A schema.
    Schema(Ident),
}

/// What SHOW lists.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum Listing {
    /// The schemas, with their owners.
    Schemas,
    /// The roles, with their members.
    Roles,
    /// What has been granted.
    Grants,
    /// What a user or a role may do, by default the session's user.
    Privileges(Option<Ident>),
}

/// GRANT or REVOKE.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct Grant {
    /// `false` for REVOKE.
    pub is_granted: bool,
    pub privileges: Vec<Privilege>,
    pub on: Granted,
    pub grantees: Vec<Ident>,
}

/// The objects of a GRANT or REVOKE.
#[derive(Debug, Clone, PartialEq)]
pub enum Granted {
    Relations(Vec<Ident>),
    /// ALL TABLES IN SCHEMA.
    RelationsIn(Vec<Ident>),
    Schemas(Vec<Ident>),
    Roles(Vec<Ident>),
    Functions(Vec<Ident>),
    /// The future tables and views of some owners, by default the session's user, in some schemas,
    /// by default all.
    Future {
        owners: Vec<Ident>,
        schemas: Vec<Ident>,
    },
    /// Something that needs no privilege of its own, with the reason.
    Unrestricted(&'static str),
}
