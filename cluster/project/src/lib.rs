//! Projects: directories of SQL files that declare the objects of a cluster.
//!
//! Each module depends only on those listed after it:
//!
//! - `service`: the gRPC service of the leader
//! - `apply`: makes the changes of a plan
//! - `plan`: compares the declarations with the catalog
//! - `testing`: runs the tests of a project on an embedded cluster
//! - `define`: plans declarations in an order in which each finds what it uses
//! - `declaration`: reads the statements that declare objects
//! - `object`: the kinds and the names of objects
//! - `statement`: a statement with its place in a file
//! - `problem`: errors

#![doc(hidden)]

mod apply;
mod declaration;
mod define;
mod object;
mod plan;
mod problem;
mod service;
mod statement;
mod testing;

pub use self::plan::Action;
pub use self::service::project_service;
pub use self::testing::{TestCase, TestClock, TestSuite};

/// Ends the name of a file with tests.
pub const TEST_SUFFIX: &str = ".test.sql";
/// Ends the name of a file that declares the tables of a source for tests.
pub const MIRROR_SUFFIX: &str = ".mirror.sql";
