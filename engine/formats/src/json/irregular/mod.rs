//! Reads JSON files as people save them, and warns of what looks wrong in them.
//!
//! A batch is first decoded as it is. Only if that fails, or if a key in another letter case may
//! explain a NULL, are its objects rewritten and decoded again.

pub(super) mod framer;
pub(super) mod head;
mod ignored;
mod inferred;
mod keys;
pub(super) mod messages;
mod not_finite;
mod remarks;
#[cfg(test)]
mod tests;

use arrow::array::RecordBatch;
use arrow::datatypes::Fields;
use rainstorm_core::Result;
use rainstorm_core::format::notes::{InputNotes, Note};
use serde::de::IgnoredAny;

use self::head::JsonHead;
use self::ignored::IgnoredKeys;
use self::inferred::{Deviations, InferredColumns};
use self::keys::{Findings, Respeller, may_have_other_case};
use self::not_finite::quote_not_finite;
use self::remarks::{Input, Observed, Remarks};
use super::edit::{Edited, each_value};
use super::epoch::EpochUnit;
use super::one_pass::Seen;
use super::rows::{DecodedObjects, JsonRows};
use crate::ValueRules;
use crate::field::repaired;

/// How many objects are searched together for a key in another letter case.
const PROBED_OBJECTS: usize = 32;

/// What all readers of one JSON file share.
#[derive(Debug, Clone, Default)]
pub struct JsonFile {
    /// The name for messages.
    pub name: String,
    /// All columns that the file holds.
    pub declared: Fields,
    /// The columns that were added to the table later, and that the file may therefore lack.
    pub optional: Vec<String>,
    /// The keys that the file may have although they are not among its columns.
    pub foreseen: Vec<String>,
    /// Whether each object must have the columns that are not optional.
    pub requires_fields: bool,
    pub has_case_sensitive_keys: bool,
    pub epoch_unit: Option<EpochUnit>,
    /// Whether it is the body of a request. Its unknown keys are then collected, and a boolean may
    /// be a string or a number, as in a message.
    pub is_posted: bool,
    pub head: JsonHead,
}

impl JsonFile {
    /// Returns the fields that each object must have.
    pub fn required(&self) -> Option<Fields> {
        let required = self.declared.iter().filter(|field| !self.optional.contains(field.name()));
        self.requires_fields.then(|| required.cloned().collect())
    }
}

/// Decodes the objects of a file.
pub(super) struct FileRows {
    name: String,
    columns: Fields,
    repairs: bool,
    /// `None` if keys must match exactly.
    respeller: Option<Respeller>,
    /// `None` if the columns were declared, or if none is read.
    inferred: Option<InferredColumns>,
    /// `None` unless the file was posted.
    ignored: Option<IgnoredKeys>,
    remarks: Remarks,
}

impl FileRows {
    /// Prepares to read `columns`. Without repairs there are only warnings.
    pub(super) fn new(file: &JsonFile, columns: &Fields, rules: ValueRules) -> Self {
        let repairs = rules.repairs;
        let wanted = if file.requires_fields { &file.declared } else { columns };
        let wanted = wanted.iter().map(|field| field.name().clone());
        let wanted = wanted.filter(|name| !file.head.twin_keys.contains(name));
        Self {
            name: file.name.clone(),
            columns: columns.clone(),
            repairs,
            respeller: (repairs && !file.has_case_sensitive_keys)
                .then(|| Respeller::new(file.declared.clone(), wanted.collect())),
            inferred: (rules.is_inferred && !columns.is_empty())
                .then(|| InferredColumns::new(&file.declared, columns, &file.foreseen)),
            ignored: file.is_posted.then(IgnoredKeys::default),
            remarks: Remarks::new(columns, &file.optional, file.epoch_unit, Input::File),
        }
    }

    pub(super) fn repairs(&self) -> bool {
        self.repairs
    }

    pub(super) fn take_notes(&mut self) -> InputNotes {
        std::mem::take(&mut self.remarks.notes)
    }

    pub(super) fn ignored_keys(&self) -> Vec<String> {
        self.ignored.as_ref().map_or_default(IgnoredKeys::paths)
    }

    /// Returns for each object of a posted file whether it has the key of a column.
    pub(super) fn has_key(&self, column: &str) -> Option<Vec<bool>> {
        let (index, _) = self.columns.find(column)?;
        let present = self.ignored.as_ref()?.present.iter();
        Some(present.skip(index).step_by(self.columns.len()).copied().collect())
    }

    /// Takes note of the keys and values of objects, after any repairs.
    fn observe(&mut self, batch: Observed<'_>) {
        if let Some(ignored) = &mut self.ignored {
            ignored.add(batch.objects, &self.columns);
        }
        self.remarks.observe(batch);
    }

    /// Decodes objects that begin on `lines`. `texts` are the same, unless one is not UTF-8.
    pub(super) fn decode(
        &mut self,
        decoder: &JsonRows,
        objects: &[&[u8]],
        texts: Option<&[&str]>,
        lines: &[u64],
    ) -> Result<DecodedObjects> {
        let name = self.name.clone();
        let place = |object: usize| format!("{name}:{}", lines[object]);
        if let Some((rows, seen)) = decoder.decode_valid(objects, texts)
            && !self.has_other_case(&rows, seen.as_ref(), objects)
            && !self.deviations(objects, seen.as_ref(), &place).has_misfits()
        {
            let seen = seen.as_ref();
            self.observe(Observed { objects, rows: &rows, seen, place: &place });
            return Ok(DecodedObjects { rows, malformed: Vec::new(), nulled: Vec::new() });
        }
        let (edited, findings) = self.repaired(objects);
        let objects = edited.as_ref().map_or_else(|| objects.to_vec(), Edited::objects);
        let deviations = self.deviations(&objects, None, &place);
        let invalidated = deviations.has_misfits().then(|| deviations.invalidate(&objects));
        let mut objects = invalidated.as_ref().map_or(objects, Edited::objects);
        self.note_spellings(&findings, decoder.nulls_misfits(), &place);
        if !decoder.nulls_misfits() {
            // An empty text is malformed. Its reason is replaced below.
            for object in findings.ambiguous.keys() {
                objects[*object] = &[];
            }
        }
        let mut decoded = decoder.decode(&objects)?;
        for (object, reason) in &mut decoded.malformed {
            if let Some(ambiguity) = findings.ambiguous.get(object) {
                reason.clone_from(ambiguity);
            } else {
                self.remarks.explain(objects[*object], &self.columns, reason);
            }
        }
        for (object, reason) in decoded.malformed.iter_mut().chain(&mut decoded.nulled) {
            if let Some(misfit) = deviations.reason(*object) {
                reason.clone_from(misfit);
            }
        }
        let rows = &decoded.rows;
        self.observe(Observed { objects: &objects, rows, seen: None, place: &place });
        Ok(decoded)
    }

    /// Compares objects with the columns if they were inferred, and warns of an unknown key.
    fn deviations(
        &mut self,
        objects: &[&[u8]],
        seen: Option<&Seen>,
        place: &dyn Fn(usize) -> String,
    ) -> Deviations {
        let suspects = seen.map(|seen| seen.suspects.as_slice());
        let found = self.inferred.as_ref().map_or_default(|it| it.compare(objects, suspects));
        if let Some((object, key)) = &found.unknown_key {
            self.remarks.notes.add_unsampled(&place(*object), key);
        }
        found
    }

    /// Returns whether a key in another letter case would fill a NULL in `rows`.
    fn has_other_case(&self, rows: &RecordBatch, seen: Option<&Seen>, objects: &[&[u8]]) -> bool {
        let Some(respeller) = &self.respeller else { return false };
        let is_possible = match seen {
            Some(seen) => seen.keys.iter().any(|key| key.has_other_case),
            None => may_have_other_case(rows, objects),
        };
        // The search ends at the first such key, so it is long only if it saves decoding again.
        is_possible
            && objects.chunks(PROBED_OBJECTS).any(|objects| {
                let (edited, findings) = respeller.respell(objects);
                edited.has_changed || !findings.ambiguous.is_empty()
            })
    }

    /// Returns the objects in their regular form, if repairs are allowed.
    fn repaired(&self, objects: &[&[u8]]) -> (Option<Edited>, Findings) {
        if !self.repairs {
            return (None, Findings::default());
        }
        let quoted = quote_not_finite(objects);
        let (respelled, findings) = match &self.respeller {
            Some(respeller) => respeller.respell(&quoted.objects()),
            None => (quoted, Findings::default()),
        };
        let completed = Edited::of(&respelled.objects(), |_, text, editor| {
            each_value(text, &self.columns, |_, data_type, value| {
                let content = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
                if let Some(content) = content.filter(|_| data_type.is_temporal())
                    && let Some(parts) = repaired(data_type, content)
                {
                    editor.replace(content, &parts);
                }
            });
        });
        (Some(completed), findings)
    }

    /// Warns of fields that have several spellings, and of ambiguous keys if they are read as NULL.
    fn note_spellings(
        &mut self,
        findings: &Findings,
        nulls_misfits: bool,
        place: &dyn Fn(usize) -> String,
    ) {
        let mut warn = |topic: String, object: usize, text: &str| {
            self.remarks.notes.add(topic, Note::Warning(format!("{}: {text}", place(object))));
        };
        for (name, object, text) in findings.mixed() {
            warn(format!("spellings of {name}"), object, &text);
        }
        if let Some((object, reason)) =
            findings.ambiguous.first_key_value().filter(|_| nulls_misfits)
        {
            warn("ambiguous keys".to_owned(), *object, reason);
        }
    }
}

/// Returns the number of lines before the first syntax error of a record, if it has one.
pub(super) fn lines_before_error(record: &[u8]) -> Option<u64> {
    let quoted = quote_not_finite(&[record]);
    let error = serde_json::from_slice::<IgnoredAny>(quoted.objects().first()?).err()?;
    (!error.is_eof()).then(|| error.line().saturating_sub(1) as u64)
}
