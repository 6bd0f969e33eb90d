//! Deprecated names of public items, kept so that existing programs compile.

use crate::master::Master;

/// The former name of [`Consolidator`](crate::Consolidator).
#[deprecated(note = "renamed to `Consolidator`")]
pub type Fold = crate::Consolidator;

impl Master {
    /// The former name of [`resume_submitted`](Self::resume_submitted).
    #[deprecated(note = "renamed to `resume_submitted`")]
    pub fn take_up_submitted(&self) {
        self.resume_submitted();
    }
}
