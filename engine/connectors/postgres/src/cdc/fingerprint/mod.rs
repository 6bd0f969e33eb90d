//! What the decoding of a table relies on, and the log does not show.
//!
//! A [`Fingerprint`] has the identities and versions of catalog rows, not only their values, so it
//! differs after a change that was undone. Positions store it. The `guard` compares it with the
//! catalog, and runs `probes` of the table's rows where the catalog cannot tell whether a change
//! was harmless.

mod guard;
mod probes;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub(super) use self::guard::{Guard, Mirrored, Statements, await_visibility};
use super::changes::keeps_values;
use super::published::TREE;
use crate::types::Family;

/// The fingerprints of a job's tables, by oid.
pub(super) type Fingerprints = BTreeMap<u32, Fingerprint>;

/// The state of a table in the catalog. A `version` is the transaction that wrote a catalog row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    /// It reflects all transactions before this one.
    horizon: u32,
    columns: BTreeMap<String, Column>,
    /// The table and its partitions at all levels, by oid.
    parts: BTreeMap<u32, Part>,
    publications: BTreeMap<String, Publication>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Column {
    number: usize,
    version: u32,
    /// The oid and the modifier of its type.
    #[serde(rename = "type")]
    type_id: (u32, i32),
    /// The oid of its default, which `ALTER COLUMN … TYPE` creates again.
    default: Option<u32>,
    #[serde(default)]
    is_required: bool,
    /// The labels of an enum, by oid.
    labels: Option<BTreeMap<u32, String>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Part {
    name: String,
    /// The transaction that made it a partition, or zero for the table itself.
    attached: u32,
    /// `pg_class.relfilenode`, which a truncation or a rewrite changes. Zero if it has partitions.
    file: u32,
    /// The server's estimate of its rows.
    #[serde(default)]
    rows: i64,
    /// The server's count of its updates and deletions.
    #[serde(default)]
    removed: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Publication {
    oid: u32,
    version: u32,
    /// The properties that explain a new version without a loss of changes.
    harmless: String,
    /// The catalog rows through which it includes the table.
    entries: BTreeSet<String>,
}

/// The entry of a publication that includes the table through its schema, from version 15 on. The
/// table's dependency on its schema is rewritten when the table moves.
const SCHEMA_ENTRIES: &str = "UNION ALL SELECT format('schema %s %s', n.oid, d.xmin) \
    FROM pg_publication_namespace n JOIN pg_depend d ON d.refobjid = n.pnnspid \
    WHERE n.pnpubid = p.oid AND d.classid = 'pg_class'::regclass \
    AND d.refclassid = 'pg_namespace'::regclass AND d.objid = ANY (ARRAY(SELECT oid FROM lineage))";

/// Returns the statement that reads the fingerprint of table `$1` with the publications `$2`. It also
/// returns whether the table is still named `$3`, an unlogged part, and the end of the log. It locks
/// no table.
fn statement(version: i32) -> String {
    let schema_entries = if version >= 15 { SCHEMA_ENTRIES } else { "" };
    format!(
        "{TREE}, lineage (oid) AS (SELECT $1::oid UNION ALL SELECT i.inhparent FROM lineage l
            JOIN pg_inherits i ON i.inhrelid = l.oid)
        SELECT json_build_object(
            'horizon', txid_snapshot_xmin(txid_current_snapshot()) % 4294967296,
            'columns', (SELECT coalesce(json_object_agg(a.attname, json_build_object(
                'number', a.attnum, 'version', a.xmin::text::int8, 'is_required', a.attnotnull,
                'type', json_build_array(a.atttypid::int8, a.atttypmod),
                'default', (SELECT d.oid::int8 FROM pg_attrdef d
                    WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum),
                'labels', (SELECT json_object_agg(e.oid::int8, e.enumlabel) FROM pg_enum e
                    WHERE e.enumtypid IN (t.oid, t.typelem, t.typbasetype)))), '{{}}')
                FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
                WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped),
            'parts', (SELECT coalesce(json_object_agg(oid::int8, json_build_object('name', relname,
                'attached', attached, 'file', relfilenode::int8, 'rows', pg_stat_get_live_tuples(oid),
                'removed', pg_stat_get_tuples_updated(oid) + pg_stat_get_tuples_deleted(oid))),
                '{{}}') FROM parts),
            'publications', (SELECT coalesce(json_object_agg(p.pubname, json_build_object(
                'oid', p.oid::int8, 'version', p.xmin::text::int8,
                'harmless', concat_ws(' ', p.pubowner, to_jsonb(p) ->> 'pubgencols'),
                'entries', ARRAY(SELECT 'all' WHERE p.puballtables
                    UNION ALL SELECT 'table ' || r.oid::text FROM pg_publication_rel r
                    WHERE r.prpubid = p.oid AND r.prrelid = ANY (ARRAY(SELECT oid FROM lineage))
                    {schema_entries}))), '{{}}')
                FROM pg_publication p WHERE p.pubname::text = ANY ($2::text[])
                AND p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate
                AND (p.pubviaroot OR NOT EXISTS (SELECT FROM parts WHERE relkind = 'p')))
        )::text,
        coalesce(to_regclass($3::text)::oid = $1, false),
        (SELECT min(relname::text) FROM parts WHERE relkind <> 'p'
            AND (relkind <> 'r' OR relpersistence <> 'p')),
        pg_current_wal_flush_lsn()::text"
    )
}

impl Fingerprint {
    pub(super) fn column_names(&self) -> impl Iterator<Item = &String> {
        self.columns.keys()
    }

    pub(super) fn part_oids(&self) -> impl Iterator<Item = u32> {
        self.parts.keys().copied()
    }

    pub(super) fn number_of(&self, column: &str) -> Option<i16> {
        self.columns.get(column).map(|column| column.number as i16)
    }

    pub(super) fn type_of(&self, column: &str) -> Option<(u32, i32)> {
        self.columns.get(column).map(|column| column.type_id)
    }

    /// Renames a column, or without a new name removes it.
    pub(super) fn rename_column(&mut self, from: &str, to: Option<String>) {
        let column = self.columns.remove(from);
        self.columns.extend(to.zip(column));
    }

    pub(super) fn has_column_number(&self, number: i16) -> bool {
        self.columns.values().any(|column| column.number == number as usize)
    }

    /// Returns whether the table has the same partitions as in `old`, and none was rewritten.
    pub(super) fn has_files_of(&self, old: &Self) -> bool {
        let file = |(oid, part): (&u32, &Part)| (*oid, part.file);
        self.parts.iter().map(file).eq(old.parts.iter().map(file))
    }

    /// Returns whether `old` should be replaced, because transaction ids wrap around.
    pub(super) fn outdates(&self, old: &Self) -> bool {
        self.horizon.wrapping_sub(old.horizon).cast_signed() > 1 << 27
    }

    /// Describes a difference from `old` that the log does not show, if the catalog proves one. Only
    /// the columns that are `read` matter.
    fn loss_since(&self, old: &Self, read: &BTreeSet<String>) -> Option<String> {
        let column = |name: &String| {
            let loss = old.columns.get(name)?.loss(self.columns.get(name))?;
            Some(format!("column '{name}' {loss}"))
        };
        let part = |(oid, part): (&u32, &Part)| {
            let is_kept = self.parts.get(oid).is_some_and(|it| it.attached == part.attached);
            (!is_kept).then(|| format!("its partition {} has been dropped or detached", part.name))
        };
        let publication = |(name, new): (&String, &Publication)| {
            Some(format!("publication \"{name}\" {}", old.publications.get(name)?.loss(new)?))
        };
        read.iter()
            .find_map(column)
            .or_else(|| old.parts.iter().find_map(part))
            .or_else(|| self.publications.iter().find_map(publication))
    }

    /// Returns a column that is `read` and whose values a rewrite since `old` may have changed.
    fn altered_column<'a>(&self, old: &Self, read: &'a BTreeSet<String>) -> Option<&'a String> {
        let has_new_file =
            |(oid, part): (&u32, &Part)| old.parts.get(oid).is_some_and(|it| it.file != part.file);
        // A migration often adds or widens one column, which rewrites the table, and alters another.
        let explains_rewrite = (self.columns.iter())
            .any(|(name, new)| old.columns.get(name).is_none_or(|old| old.needs_rewrite(new)));
        let is_altered = |name: &&String| {
            let both = old.columns.get(*name).zip(self.columns.get(*name));
            both.is_some_and(|(old, new)| {
                old.may_be_recomputed(new) && !(explains_rewrite && old.explains_version(new))
            })
        };
        read.iter().find(is_altered).filter(|_| self.parts.iter().any(has_new_file))
    }

    /// Returns a column that is `read` and whose rewrite since `old` is accepted, although a `USING`
    /// clause could have changed its values.
    fn converted_column<'a>(&self, old: &Self, read: &'a BTreeSet<String>) -> Option<&'a String> {
        read.iter().find(|name| {
            let both = old.columns.get(*name).zip(self.columns.get(*name));
            both.is_some_and(|(old, new)| old.needs_rewrite(new))
        })
    }

    /// Returns whether the server refuses to make the table unlogged, since a publication lists it.
    fn is_listed(&self) -> bool {
        self.publications.values().flat_map(|it| &it.entries).any(|it| it.starts_with("table"))
    }
}

impl Column {
    fn loss(&self, new: Option<&Self>) -> Option<&'static str> {
        let Some(new) = new else { return Some("has been dropped or renamed") };
        let is_kept = |(oid, label): (&u32, &String)| {
            new.labels.as_ref().and_then(|labels| labels.get(oid)) == Some(label)
        };
        if new.number != self.number {
            Some("has been replaced by another column of that name")
        } else if !keeps_values(self.type_id, new.type_id) {
            Some("has another type")
        } else if !self.labels.iter().flatten().all(is_kept) {
            Some("has an enum type of which a value has been renamed")
        } else {
            None
        }
    }

    /// Returns whether the server rewrites the table for a new type whose values have the same text.
    fn needs_rewrite(&self, new: &Self) -> bool {
        match Family::of(new.type_id.0) {
            Family::Integer => new.type_id != self.type_id,
            Family::Numeric => (0..self.type_id.1).contains(&new.type_id.1),
            _ => false,
        }
    }

    /// Returns whether a harmless property has changed, and with it the version.
    fn explains_version(&self, new: &Self) -> bool {
        let properties = |it: &Self| (it.type_id, it.is_required, it.default.is_some());
        properties(self) != properties(new)
    }

    /// Returns whether `ALTER COLUMN … TYPE` may have run, other than for a type that needs a rewrite.
    fn may_be_recomputed(&self, new: &Self) -> bool {
        let has_same_default = self.default.is_some() && self.default == new.default;
        new.version != self.version && !has_same_default && !self.needs_rewrite(new)
    }
}

impl Part {
    /// Returns whether too few rows were updated or deleted since `old` to have replaced all.
    fn keeps_rows_of(&self, old: &Self) -> bool {
        // A crash resets the counts.
        (0..old.rows).contains(&(self.removed - old.removed))
    }
}

impl Publication {
    fn loss(&self, new: &Self) -> Option<&'static str> {
        if new.oid != self.oid {
            Some("has been dropped and created again")
        } else if new.entries.is_disjoint(&self.entries) {
            Some("has not included it without interruption")
        } else if new.version != self.version && new.harmless == self.harmless {
            Some("has been altered, and may have left changes out")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"horizon":700,
        "columns":{"n":{"number":2,"version":600,"type":[23,-1],"default":null,"labels":{"9":"a"}},
            "unread":{"number":3,"version":601,"type":[25,-1],"default":null,"labels":null}},
        "parts":{"10":{"name":"t","attached":0,"file":0},"11":{"name":"t1","attached":602,"file":11}},
        "publications":{"feed":{"oid":20,"version":603,"harmless":"10 n","entries":["table 21"]}}}"#;

    fn changed(changes: &[(&str, &str)]) -> Fingerprint {
        let text = changes.iter().fold(STORED.to_owned(), |text, (from, to)| {
            assert!(text.contains(from), "{from}");
            text.replace(from, to)
        });
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn a_change_that_loses_rows_is_named() {
        let read = BTreeSet::from(["n".to_owned()]);
        for (change, words) in [
            ((r#""number":2"#, r#""number":4"#), "column 'n' has been replaced"),
            ((r#""n":{"#, r#""m":{"#), "column 'n' has been dropped"),
            (("[23,", "[700,"), "another type"),
            ((r#""a""#, r#""b""#), "renamed"),
            (("602", "702"), "partition t1"),
            (("table 21", "table 22"), "interruption"),
            (("603", "703"), "altered"),
            ((":20,", ":30,"), "created again"),
        ] {
            let loss = changed(&[change]).loss_since(&changed(&[]), &read).unwrap();
            assert!(loss.contains(words), "{loss}");
        }
    }

    #[test]
    fn harmless_changes_are_accepted() {
        let (old, read) = (changed(&[]), BTreeSet::from(["n".to_owned()]));
        let new_file = (r#""file":11"#, r#""file":12"#);
        for changes in [
            &[(r#""number":3"#, r#""number":4"#)][..],
            &[("600", "700")],
            &[new_file],
            &[("600", "700"), ("[23,", "[20,"), new_file],
            &[(r#""9":"a""#, r#""8":"b","9":"a""#)],
            &[("603", "703"), ("10 n", "10 s")],
        ] {
            let new = changed(changes);
            assert_eq!(
                (new.loss_since(&old, &read), new.altered_column(&old, &read)),
                (None, None)
            );
        }
        assert!(changed(&[("600", "700"), new_file]).altered_column(&old, &read).is_some());
    }
}
