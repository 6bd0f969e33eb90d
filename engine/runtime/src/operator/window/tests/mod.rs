//! Tests that concern several window operators.

mod firing;
mod phases;
