//! Collects the dead letters of the operators of a chain.

use rainstorm_core::Result;

use super::Chain;
use crate::reject::{DeadLetter, late_letters, letters_of};

impl Chain {
    /// Makes the operators keep their late rows until they are [taken](Self::take_late_letters).
    pub(crate) fn keep_late_rows(&mut self) {
        self.links.iter_mut().for_each(|link| link.output.keep_late());
    }

    /// Returns a dead letter for each late row since the last call.
    pub(crate) fn take_late_letters(&mut self) -> Result<Vec<DeadLetter>> {
        let mut letters = Vec::new();
        for link in &mut self.links {
            for rows in link.output.take_late() {
                letters.extend(late_letters(link.name, &rows)?);
            }
        }
        Ok(letters)
    }

    /// Returns a dead letter for each row on which a function has failed since the last call.
    pub(crate) fn take_failed_letters(&mut self) -> Result<Vec<DeadLetter>> {
        let mut letters = Vec::new();
        for link in &mut self.links {
            for (rows, reason) in link.output.take_failed() {
                letters.extend(letters_of(link.name, &rows, &reason)?);
            }
        }
        Ok(letters)
    }
}
