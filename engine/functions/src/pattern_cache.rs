//! A small LRU cache of compiled patterns and expressions.

use std::rc::Rc;

use datafusion::error::Result;

/// Compiled values by their source string, least recently used first. Most are literals of running
/// queries.
#[derive(Debug)]
pub(super) struct PatternCache<T>(Vec<(String, Rc<T>)>);

/// The number of entries in each cache. There is one cache per kind of pattern and thread.
const CAPACITY: usize = 32;

impl<T> PatternCache<T> {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Returns the compiled form of `text`, and calls `make` on a miss.
    ///
    /// # Errors
    /// `make` fails.
    pub(super) fn get(
        &mut self,
        text: &str,
        make: impl FnOnce(&str) -> Result<T>,
    ) -> Result<Rc<T>> {
        if let Some(index) = self.0.iter().position(|(known, _)| known == text) {
            let found = Rc::clone(&self.0[index].1);
            self.0[index..].rotate_left(1);
            return Ok(found);
        }
        let new = Rc::new(make(text)?);
        if self.0.len() == CAPACITY {
            self.0.remove(0);
        }
        self.0.push((text.to_owned(), Rc::clone(&new)));
        Ok(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_in_use_is_kept() {
        let mut lately = PatternCache::new();
        for turn in 0..10 * CAPACITY {
            let used = lately.get("used", |_| Ok(turn)).expect("is made");
            assert_eq!(*used, 0, "was made once");
            lately.get(&turn.to_string(), |_| Ok(turn)).expect("is made");
        }
        assert_eq!(lately.0.len(), CAPACITY);
    }
}
