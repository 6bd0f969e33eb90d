//! A catalog that is stored in pages.

use super::*;

/// The files of a catalog, and the bytes that have been written to them.
#[derive(Default)]
struct Files {
    session: Session,
    stored: StoredCatalog,
    head: String,
    pages: BTreeMap<String, String>,
    written: usize,
}

impl Files {
    /// Runs a statement, and stores its changes unless it is refused.
    fn run(&mut self, sql: &str) -> bool {
        let before = self.session.catalog.clone();
        if plan(&mut self.session, sql).is_err() {
            return false;
        }
        let (stored, files) = self.stored.next(&before, &self.session.catalog);
        self.written += files.head.len() + files.pages.iter().map(|it| it.1.len()).sum::<usize>();
        self.pages.extend(files.pages);
        self.pages.retain(|name, _| !files.obsolete.contains(name));
        (self.stored, self.head) = (stored, files.head);
        true
    }

    /// Continues with what a new leader would read, which must be the same catalog.
    fn reload(&mut self) {
        let names = StoredCatalog::pages_of(&self.head).unwrap();
        assert_eq!(names.len(), self.pages.len(), "a page is left over");
        let pages: Vec<_> = names.iter().map(|name| self.pages[name].clone()).collect();
        let (catalog, stored) = planner().stored_catalog(&self.head, &pages).unwrap();
        assert_eq!(crate::to_document(&catalog), crate::to_document(&self.session.catalog));
        (self.session.catalog, self.stored) = (catalog, stored);
    }

    fn with_views(count: usize) -> Self {
        let mut files = Self::default();
        let views: Vec<_> =
            (0..count).map(|it| format!("CREATE VIEW v{it} AS SELECT 1 AS a")).collect();
        assert!(files.run(&views.join(";")));
        files
    }
}

#[test]
fn the_references_in_a_page_follow_a_column_that_its_view_does_not_use() {
    let mut files = Files::with_views(100);
    files.session.settings.use_timeline(rainstorm_parser::settings::TimelineUse::Writes);
    assert!(files.run("CREATE TABLE t (a INT, b INT); CREATE VIEW w AS SELECT a FROM t"));
    let later: Vec<_> = (0..100).map(|it| format!("CREATE VIEW x{it} AS SELECT 1 AS a")).collect();
    assert!(files.run(&later.join(";")));
    assert!(files.run("ALTER TABLE t RENAME COLUMN b TO c"));
    assert!(files.head.contains(r#""c": "b""#), "{}", files.head);
    files.reload();
}

#[test]
fn random_changes_are_read_back_from_the_pages() {
    let (mut files, mut state, mut accepted) = (Files::with_views(600), 1_u64, 0);
    assert!(files.run("CREATE SCHEMA s; CREATE ROLE r"));
    let mut next = |count: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % count
    };
    for turn in 1..=1500 {
        let (one, other) = (next(800), next(800));
        let sql = match next(7) {
            0 => format!("CREATE OR REPLACE VIEW v{one} AS SELECT a FROM v{other}"),
            1 => format!("CREATE VIEW v{one} AS SELECT {turn} AS a"),
            2 => format!("DROP VIEW v{one}"),
            3 => format!("ALTER VIEW v{one} RENAME TO v{other}"),
            4 => format!("ALTER VIEW v{one} SET SCHEMA s"),
            5 => format!("GRANT SELECT ON v{one} TO r"),
            _ => format!("DROP VIEW s.v{one} CASCADE"),
        };
        accepted += usize::from(files.run(&sql));
        if turn % 250 == 0 {
            files.reload();
        }
    }
    assert!(accepted > 500 && files.pages.len() > 2, "{accepted}, {}", files.pages.len());
}

#[test]
fn the_bytes_of_a_change_do_not_grow_with_the_catalog() {
    let written = |count| {
        let mut files = Files { written: 0, ..Files::with_views(count) };
        for number in 0..130 {
            assert!(files.run(&format!("CREATE VIEW new{number} AS SELECT a FROM v1")));
        }
        files.written
    };
    let (small, large) = (written(50), written(2000));
    assert!(large < 2 * small, "{small} and {large} bytes");
}

#[test]
fn a_head_is_not_mistaken_for_the_whole_catalog() {
    let files = Files::with_views(100);
    let error = planner().definitions(&files.head).unwrap_err().to_string();
    assert!(error.contains("most of its objects are in other files"), "{error}");
    let error = planner().stored_catalog(&files.head, &[String::new()]).unwrap_err().to_string();
    assert!(error.contains("is not a page of this catalog"), "{error}");
}
