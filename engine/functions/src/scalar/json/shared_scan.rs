//! Scans a column of documents once for all the calls that read it.
//!
//! Each call is evaluated by itself, one after the other on one thread. The thread remembers the
//! places that recent calls asked for. The first call on a batch finds all of them in one pass, and
//! the other calls read the result. This works wherever the calls are in a plan.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use arrow::array::{Array, ArrayRef, AsArray};
use rainstorm_core::json::finder::{Child, Finder};

/// The maximum number of places that a thread remembers. Any other place gets a pass of its own.
const PLACES_MAX: usize = 64;

/// A place is forgotten after this many scans without a call for it.
const IDLE_SCANS_MAX: u64 = 32;

/// The maximum number of scans that a thread keeps, for calls that alternate between columns.
const SCANS_MAX: usize = 3;

thread_local! {
    static SHARED: RefCell<Shared> = RefCell::default();
}

/// The positions of the values at one place, in a column of documents.
pub(super) struct Positions {
    scan: Rc<Scan>,
    place: usize,
}

impl Positions {
    /// Finds the values at a place. `documents` has the type Utf8View.
    pub(super) fn of(documents: &ArrayRef, place: &[Child]) -> Self {
        SHARED.with_borrow_mut(|shared| shared.positions(documents, place))
    }

    /// Returns a range that is empty if there is no value, or `None` if the document is invalid.
    #[inline]
    pub(super) fn get(&self, row: usize) -> Option<Range<usize>> {
        let Scan { is_valid, found, places, .. } = &*self.scan;
        is_valid[row].then(|| found[row * places + self.place].clone())
    }
}

struct Scan {
    /// Identifies the column: its address is not reused while this exists, but its data is freed.
    documents: Weak<dyn Array>,
    places: usize,
    is_valid: Vec<bool>,
    /// The position of each place in each document.
    found: Vec<Range<usize>>,
}

impl Scan {
    fn new(documents: &ArrayRef, places: &[&[Child]]) -> Self {
        let finder = Finder::new(places.iter().copied());
        let mut found = vec![0..0; documents.len() * places.len()];
        let rows = documents.as_string_view().iter().zip(found.chunks_exact_mut(places.len()));
        let is_valid = rows
            .map(|(document, found)| document.is_some_and(|it| finder.find(it, found)))
            .collect();
        Self { documents: Arc::downgrade(documents), places: places.len(), is_valid, found }
    }

    fn is_of(&self, documents: &ArrayRef) -> bool {
        std::ptr::addr_eq(self.documents.as_ptr(), Arc::as_ptr(documents))
    }
}

#[derive(Default)]
struct Shared {
    /// The places, each with the value of `count` at its last call.
    places: Vec<(Vec<Child>, u64)>,
    /// Scans for exactly these places, oldest first.
    scans: Vec<Rc<Scan>>,
    /// The number of scans so far.
    count: u64,
}

impl Shared {
    fn positions(&mut self, documents: &ArrayRef, place: &[Child]) -> Positions {
        self.forget_unused();
        let Some(index) = self.remember(place) else {
            self.count += 1;
            return Positions { scan: Rc::new(Scan::new(documents, &[place])), place: 0 };
        };
        if let Some(scan) = self.scans.iter().find(|scan| scan.is_of(documents)) {
            return Positions { scan: Rc::clone(scan), place: index };
        }
        if self.scans.len() == SCANS_MAX {
            self.scans.remove(0);
        }
        let places: Vec<&[Child]> = self.places.iter().map(|(place, _)| place.as_slice()).collect();
        let scan = Rc::new(Scan::new(documents, &places));
        self.scans.push(Rc::clone(&scan));
        self.count += 1;
        Positions { scan, place: index }
    }

    fn forget_unused(&mut self) {
        let before = self.places.len();
        self.places.retain(|(_, last_call)| self.count - last_call <= IDLE_SCANS_MAX);
        let is_same = self.places.len() == before;
        self.scans.retain(|scan| is_same && scan.documents.strong_count() > 0);
    }

    /// Returns the index of a place, or `None` if it is new and there is no room for it.
    fn remember(&mut self, place: &[Child]) -> Option<usize> {
        if let Some(index) = self.places.iter().position(|(known, _)| known == place) {
            self.places[index].1 = self.count;
            return Some(index);
        }
        (self.places.len() < PLACES_MAX).then(|| {
            self.scans.clear();
            self.places.push((place.to_vec(), self.count));
            self.places.len() - 1
        })
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::StringViewArray;

    use super::*;

    /// Returns the value of a key in a column of one document.
    fn value<'a>(shared: &mut Shared, documents: &'a ArrayRef, key: &str) -> &'a str {
        let positions = shared.positions(documents, &[Child::Key(key.to_owned())]);
        &documents.as_string_view().value(0)[positions.get(0).unwrap()]
    }

    fn column(document: String) -> ArrayRef {
        Arc::new(StringViewArray::from_iter_values([document]))
    }

    #[test]
    fn each_batch_is_scanned_once_for_all_its_calls() {
        let mut shared = Shared::default();
        for batch in 0..100 {
            let documents = column(format!(r#"{{"a":{batch},"b":[{batch}]}}"#));
            assert_eq!(value(&mut shared, &documents, "a"), batch.to_string());
            assert_eq!(value(&mut shared, &documents, "b"), format!("[{batch}]"));
            assert_eq!(value(&mut shared, &documents, "c"), "");
        }
        assert_eq!(shared.count, 3 + 99);
    }

    #[test]
    fn columns_and_places_are_not_confused_when_they_are_forgotten() {
        let mut shared = Shared::default();
        let document = |column: usize| {
            let members: Vec<_> =
                (0..200).map(|key| format!(r#""{key}":{}"#, key + column)).collect();
            format!("{{{}}}", members.join(","))
        };
        let columns: Vec<_> = (0..5).map(document).map(column).collect();
        for call in 0..2000 {
            let (column, key) = (call / 3 % 5, call * call / 97 % 200);
            let found = value(&mut shared, &columns[column], &key.to_string());
            assert_eq!(found, (key + column).to_string());
            assert!(shared.places.len() <= PLACES_MAX && shared.scans.len() <= SCANS_MAX);
        }
    }
}
