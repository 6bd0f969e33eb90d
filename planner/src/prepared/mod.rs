//! Statements that a client sends one at a time, with the parameters `$1`, `$2` and so on.
//!
//! A parameter is bound by replacing its token with a typed literal. The result is ordinary SQL, so
//! a job or a view that is defined with parameters is stored like any other.
//!
//! ```
//! use rainstorm_planner::prepared::{StatementText, Value, ValueType};
//!
//! let statements = StatementText::split("SELECT '$1', $1; SELECT 2")?;
//! let bound = statements[0].bind(&[Value::Scalar(ValueType::String, Some("it's".into()))])?;
//! assert_eq!(bound.text, "SELECT '$1',  'it''s' ");
//! # Ok::<(), rainstorm_planner::error::SqlErrors>(())
//! ```

pub mod lookup;

#[doc(inline)]
pub use rainstorm_parser::prepared::*;
