//! Passwords in table options: references to them, and their removal from text that is shown.

mod reference;

pub use self::reference::{Resolved, has_reference, resolve};
