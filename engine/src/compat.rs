//! Public paths of earlier releases. New code uses the paths that these point to.

/// The former path of [`batch::size`](crate::batch::size).
#[doc(hidden)]
pub mod held {
    pub(crate) use crate::batch::size::array_bytes;
    pub use crate::batch::size::{held_bytes, row_bytes};
}

/// The former path of [`batch::views`](crate::batch::views).
#[doc(hidden)]
pub mod views {
    pub use crate::batch::views::compact;
}
