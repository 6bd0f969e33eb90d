//! Turns the changes of one table into the batches of a subscription.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{Incomplete, RowChanges, Shape, TransactionId};

use super::stored::{State, TABLE_OID};
use crate::cdc::changes::{incompatible, keeps_values};
use crate::cdc::cursor::Change;
use crate::cdc::pgoutput::{Relation, Value};
use crate::error::permanent;
use crate::types::MirrorDecoder;

/// Encodes the key of a row as a JSON array with the text of each value.
pub(super) fn encode_key<'v>(key: &[usize], value: impl Fn(usize) -> Option<&'v [u8]>) -> String {
    let text = |column: &usize| String::from_utf8_lossy(value(*column).unwrap_or_default());
    key.iter().map(text).collect::<serde_json::Value>().to_string()
}

pub(super) fn decode_key(key: &str) -> Result<Vec<String>> {
    serde_json::from_str(key).map_err(|_| permanent(format!("the key {key} is malformed")))
}

/// Where the values of a column come from.
enum Origin {
    /// This place in a row of the log.
    Place(usize),
    /// The column was added later, and had this text in all rows.
    Added(Option<String>),
}

impl Origin {
    fn text<'v>(&'v self, row: &'v [Value<'v>]) -> Option<&'v [u8]> {
        match self {
            Self::Place(place) => row.get(*place)?.text(),
            Self::Added(text) => text.as_deref().map(str::as_bytes),
        }
    }

    fn is_omitted(&self, row: &[Value<'_>]) -> bool {
        matches!(self, Self::Place(place) if row.get(*place) == Some(&Value::Unchanged))
    }
}

/// Collects the changes of one subscription. It is not used after an error.
pub(super) struct Rows {
    table: String,
    /// The columns of the subscription, all of which are nullable here.
    schema: SchemaRef,
    key: Vec<usize>,
    origins: Vec<Origin>,
    decoder: MirrorDecoder,
    is_deletion: Vec<bool>,
    transactions: Vec<TransactionId>,
    incomplete: Vec<Incomplete>,
}

impl Rows {
    pub(super) fn new(state: &State, shape: &Shape) -> Self {
        let fields =
            shape.columns.fields().iter().map(|it| it.as_ref().clone().with_nullable(true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        Self {
            table: state.name.clone(),
            decoder: MirrorDecoder::new(shape, &state.forms, &state.name),
            schema,
            key: shape.key.clone(),
            origins: Vec::new(),
            is_deletion: Vec::new(),
            transactions: Vec::new(),
            incomplete: Vec::new(),
        }
    }

    /// Takes the description of the following changes. Returns whether it has unknown columns.
    pub(super) fn describe(&mut self, relation: &Relation, state: &State) -> Result<bool> {
        let (fields, columns) = (self.schema.fields(), &relation.columns);
        let has_unknown =
            (columns.iter()).any(|it| fields.find(&it.name).is_none() && !state.ignores(&it.name));
        let origin = |(name, type_id): (&String, &(u32, i32))| {
            let place = columns.iter().position(|column| column.name == *name);
            let problem = match (place, state.added.get(name)) {
                (Some(place), _) if keeps_values(*type_id, columns[place].type_id) => {
                    return Ok(Origin::Place(place));
                }
                (Some(_), _) => "has another type",
                (None, _) if name == TABLE_OID => {
                    return Ok(Origin::Added(Some(state.oid.to_string())));
                }
                // An unknown column could be this one, under an earlier name.
                (None, Some(text)) if !has_unknown => return Ok(Origin::Added(text.clone())),
                (None, _) => "has been dropped or renamed",
            };
            Err(incompatible(&self.table, format_args!("column '{name}' {problem}")))
        };
        let names = fields.iter().map(|field| field.name());
        self.origins = names.zip(&state.types).map(origin).collect::<Result<_>>()?;
        if state.identity.as_bytes() != [relation.identity] {
            return Err(incompatible(&self.table, "it has another REPLICA IDENTITY"));
        }
        let has_same_key = columns.iter().all(|column| {
            column.is_key == self.key.iter().any(|index| *fields[*index].name() == column.name)
        });
        if relation.identity != b'f' && !has_same_key {
            return Err(incompatible(&self.table, "it has another key"));
        }
        Ok(has_unknown)
    }

    /// Takes an insertion, an update or a deletion.
    pub(super) fn change(&mut self, change: Change<'_>, transaction: &TransactionId) -> Result<()> {
        let (Change { old, new, is_insertion }, origins, key) = (change, &self.origins, &self.key);
        let of_old = |column: usize| origins[column].text(old).filter(|_| !old.is_empty());
        let of_new = |column: usize| {
            let origin = &origins[column];
            if origin.is_omitted(new) { of_old(column) } else { origin.text(new) }
        };
        let lacks = |column: &usize| origins[*column].is_omitted(new) && of_old(*column).is_none();
        let omitted: Vec<_> = (0..origins.len()).filter(lacks).collect();
        let deletes = !old.is_empty()
            && (new.is_empty()
                || key.is_empty()
                || key.iter().any(|it| of_old(*it) != of_new(*it)));
        let is_identified = if key.is_empty() {
            (is_insertion || deletes) && omitted.is_empty() && !old.contains(&Value::Unchanged)
        } else {
            key.iter().all(|column| {
                (!deletes || of_old(*column).is_some())
                    && (new.is_empty() || of_new(*column).is_some())
            })
        };
        if !is_identified || origins.is_empty() {
            return Err(incompatible(
                &self.table,
                "the log does not identify a row that was written",
            ));
        }
        if deletes {
            let is_needed = |column: usize| key.is_empty() || key.contains(&column);
            self.decoder.push(|column| of_old(column).filter(|_| is_needed(column)))?;
            self.is_deletion.push(true);
        }
        if !new.is_empty() {
            if !omitted.is_empty() {
                let moved_to = deletes.then(|| encode_key(key, of_new));
                let row = self.is_deletion.len();
                self.incomplete.push(Incomplete { row, columns: omitted, moved_to });
            }
            self.decoder.push(of_new)?;
            self.is_deletion.push(false);
        }
        self.transactions.resize(self.is_deletion.len(), Arc::clone(transaction));
        Ok(())
    }

    pub(super) fn is_full(&self) -> bool {
        self.decoder.is_full()
    }

    /// Takes the collected changes, if there are any.
    pub(super) fn take(&mut self) -> Result<Option<RowChanges>> {
        if self.is_deletion.is_empty() {
            return Ok(None);
        }
        let (columns, misfits) = self.decoder.finish()?;
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns);
        Ok(Some(RowChanges {
            rows: rows.map_err(permanent)?,
            is_deletion: std::mem::take(&mut self.is_deletion),
            transactions: std::mem::take(&mut self.transactions),
            incomplete: std::mem::take(&mut self.incomplete),
            misfits,
        }))
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field};
    use arrow::util::display::array_value_to_string;
    use rainstorm_core::connector::upstream::Misfit;

    use super::*;
    use crate::cdc::mirror::stored::tests::STORED_STATE;
    use crate::cdc::pgoutput::Column;

    const ALL: [&str; 3] = ["id", "note", "price"];

    /// Returns the collector for a table whose log has these columns.
    fn described(identity: u8, key: &[usize], names: &[&str]) -> Result<Rows> {
        let types = [DataType::Int32, DataType::Utf8View, DataType::Decimal128(5, 2)];
        let fields = ALL.into_iter().zip(types).map(|(name, it)| Field::new(name, it, true));
        let shape = Shape::new(Arc::new(Schema::new(fields.collect::<Vec<_>>())), key.to_vec());
        let mut state = State::decode(STORED_STATE).unwrap();
        state.identity = char::from(identity).to_string();
        let column = |(name, type_id): (&&str, &(u32, i32))| Column {
            name: (*name).to_owned(),
            is_key: *name == "id",
            type_id: *type_id,
        };
        let columns = names.iter().zip(&state.types).map(column).collect();
        let mut rows = Rows::new(&state, &shape);
        rows.describe(&Relation { oid: 1, name: "t".to_owned(), identity, columns }, &state)?;
        Ok(rows)
    }

    /// Applies a change whose values are separated by spaces. `~` is NULL, and `?` is omitted.
    fn change(rows: &mut Rows, old: &str, new: &str) -> Result<()> {
        fn value(text: &str) -> Value<'_> {
            match text {
                "~" => Value::Null,
                "?" => Value::Unchanged,
                text => Value::Text(text.as_bytes()),
            }
        }
        let [old, new] =
            [old, new].map(|row| row.split_whitespace().map(value).collect::<Vec<_>>());
        rows.change(Change { old: &old, new: &new, is_insertion: old.is_empty() }, &"7".into())
    }

    fn lines(changes: &RowChanges) -> Vec<String> {
        let line = |(row, is_deletion): (usize, &bool)| {
            let values = changes.rows.columns().iter().map(|it| array_value_to_string(it, row));
            let values: Vec<_> = values.map(Result::unwrap).collect();
            format!("{}{}", if *is_deletion { '-' } else { '+' }, values.join(","))
        };
        changes.is_deletion.iter().enumerate().map(line).collect()
    }

    #[test]
    fn an_update_names_its_omitted_values_and_its_new_key() {
        let mut rows = described(b'd', &[0], &ALL).unwrap();
        for (old, new) in [("", "1 ? 2"), ("1 ~ ~", "2 ? 3"), ("2 ~ ~", "")] {
            change(&mut rows, old, new).unwrap();
        }
        let changes = rows.take().unwrap().unwrap();
        assert_eq!(lines(&changes), ["+1,,2.00", "-1,,", "+2,,3.00", "-2,,"]);
        let incomplete = |row, key: Option<&str>| Incomplete {
            row,
            columns: vec![1],
            moved_to: key.map(str::to_owned),
        };
        assert_eq!(changes.incomplete, [incomplete(0, None), incomplete(2, Some(r#"["2"]"#))]);
        assert_eq!(changes.transactions.len(), 4);
    }

    #[test]
    fn the_old_row_supplies_omitted_values() {
        for (key, expected) in [(&[0][..], &["+1,a,3.00"][..]), (&[], &["-1,a,2.00", "+1,a,3.00"])]
        {
            let mut rows = described(b'f', key, &ALL).unwrap();
            change(&mut rows, "1 a 2", "1 ? 3").unwrap();
            let changes = rows.take().unwrap().unwrap();
            assert_eq!(lines(&changes), expected);
            assert_eq!(changes.incomplete, []);
        }
    }

    #[test]
    fn rows_from_before_an_added_column_get_its_value() {
        let mut rows = described(b'f', &[], &ALL[..2]).unwrap();
        change(&mut rows, "1 a", "1 b").unwrap();
        assert_eq!(lines(&rows.take().unwrap().unwrap()), ["-1,a,1.50", "+1,b,1.50"]);
    }

    #[test]
    fn a_missing_column_or_another_key_is_refused() {
        for (key, names, words) in [
            (0, &["id"][..], "column 'note' has been dropped or renamed"),
            (0, &["id", "note", "cost"], "column 'price' has been dropped or renamed"),
            (1, &ALL, "another key"),
        ] {
            let error = described(b'd', &[key], names).err().unwrap().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn a_number_is_never_rounded() {
        let mut rows = described(b'd', &[0], &ALL).unwrap();
        change(&mut rows, "", "1 a 1.2500").unwrap();
        change(&mut rows, "", "1 a 1.251").unwrap();
        let changes = rows.take().unwrap().unwrap();
        assert_eq!(lines(&changes), ["+1,a,1.25", "+1,a,"]);
        assert_eq!(
            changes.misfits,
            [Misfit { row: 1, column: 2, value: "1.251".to_owned(), is_rounded: false }]
        );
    }

    #[test]
    fn a_key_that_does_not_fit_is_an_error() {
        let mut rows = described(b'd', &[0], &ALL).unwrap();
        let error = change(&mut rows, "", "3000000000 a 1").unwrap_err().to_string();
        assert!(error.starts_with("column 'id' of public.t has the value '3000000000'"), "{error}");
    }
}
