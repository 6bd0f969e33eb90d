//! The released types of the planner, as facades over the ones that it uses itself.
//!
//! These types can get no field and no variant. Nothing in the planner depends on them: they are
//! converted where a released method is called.

pub mod catalog;
mod definitions;
mod planner;
pub mod script;
pub mod session;
pub mod statement;
pub mod user;
