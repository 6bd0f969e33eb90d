//! The values of sequences and of identity columns.
//!
//! A small file has the first value that no leader has reserved. The leader raises it before it uses a
//! value, so no value is used twice. It reserves about as many more as it has used, and the next leader
//! skips those.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Int64Type};
use object_store::{ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_base::sync::lock;
use rainstorm_catalog::SequenceOptions;
use rainstorm_core::condition::Condition;
use rainstorm_core::storage::Storage;
use rainstorm_core::{Error, Result};
use rainstorm_planner::pg_catalog::SequenceFile;
use rainstorm_planner::write::WritePlan;
use serde::{Deserialize, Serialize};

use super::errors::failed;
use crate::events::{Stop, with_state};
use crate::session::clients::Client;
use crate::sql_state;

const FORMAT: Format = Format::new("sequence", 1);
/// The most values that are reserved beyond those of a statement.
const SPARE_MAX: usize = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Stored {
    version: u32,
    next: i64,
    /// Whether `next` has been used too, because the value after it exceeds 64 bits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_used: bool,
}

/// The last value of a sequence, or else the next one if it is not `is_called`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) value: i64,
    pub(crate) is_called: bool,
}

impl Position {
    fn of(stored: Option<Stored>, options: &SequenceOptions) -> Self {
        let Some(Stored { next, is_used, .. }) = stored else {
            return Self { value: options.first, is_called: false };
        };
        let last =
            next.checked_sub(options.increment).filter(|last| !is_used && allows(options, *last));
        match last {
            Some(value) => Self { value, is_called: true },
            None => Self { value: next, is_called: is_used || !allows(options, next) },
        }
    }

    fn stored(self, options: &SequenceOptions) -> Stored {
        let next = self.value.checked_add(if self.is_called { options.increment } else { 0 });
        Stored {
            version: FORMAT.version(),
            next: next.unwrap_or(self.value),
            is_used: next.is_none(),
        }
    }

    /// Returns the position after one more value, unless the sequence has none.
    fn following(self, options: &SequenceOptions) -> Option<Self> {
        let next = self.value.checked_add(if self.is_called { options.increment } else { 0 });
        let again = if options.increment > 0 { options.min } else { options.max };
        let value =
            next.filter(|next| allows(options, *next)).or(options.cycles.then_some(again))?;
        Some(Self { value, is_called: true })
    }
}

fn allows(options: &SequenceOptions, value: i64) -> bool {
    (options.min..=options.max).contains(&value)
}

/// The sequences that a leader has used, by the URLs of their files.
#[derive(Debug)]
pub(crate) struct Sequences {
    storage: Storage,
    used: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Option<Reserved>>>>>,
}

/// What a leader knows of a sequence whose file it has written.
#[derive(Debug, Clone, Copy)]
struct Reserved {
    position: Position,
    written: Stored,
    /// The number of further values that the file covers, given `options`.
    spare: usize,
    options: SequenceOptions,
    used: usize,
}

impl Sequences {
    pub(super) fn new(storage: &Storage) -> Self {
        Self { storage: storage.clone(), used: Mutex::default() }
    }

    /// Replaces each NULL in the generated columns of new rows with the next value.
    pub(super) async fn fill(
        &self,
        plan: &WritePlan,
        columns: &mut [ArrayRef],
        client: Option<&Client>,
    ) -> Result<(), Stop> {
        for (&index, sequence) in plan.generated.iter().zip(&plan.sequences) {
            let given = cast(&columns[index], &DataType::Int64).map_err(failed)?;
            let mut values = self.take(sequence, given.null_count(), client).await?.into_iter();
            let given = given.as_primitive::<Int64Type>().iter();
            let filled: Int64Array = given.map(|given| given.or_else(|| values.next())).collect();
            let exact = CastOptions { safe: false, ..CastOptions::default() };
            columns[index] =
                cast_with_options(&filled, plan.table.schema.field(index).data_type(), &exact)
                    .map_err(|_| exhausted(sequence))?;
        }
        Ok(())
    }

    /// Returns the next values of a sequence. The client remembers the last one.
    pub(crate) async fn take(
        &self,
        sequence: &SequenceFile,
        count: usize,
        client: Option<&Client>,
    ) -> Result<Vec<i64>, Stop> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let (options, mut known) = (sequence.options, self.lock(sequence).await);
        let mut reserved = match *known {
            Some(reserved) if reserved.spare >= count && reserved.options == options => reserved,
            earlier => self.reserve(sequence, count, earlier).await?,
        };
        *known = Some(reserved);
        let mut values = Vec::with_capacity(count);
        for _ in 0..count {
            reserved.position =
                reserved.position.following(&options).ok_or_else(|| exhausted(sequence))?;
            values.push(reserved.position.value);
        }
        *known = Some(Reserved {
            spare: reserved.spare - count,
            used: reserved.used + count,
            ..reserved
        });
        client.inspect(|client| client.note_value(&sequence.url, reserved.position.value, true));
        Ok(values)
    }

    /// Returns where a sequence stands.
    pub(crate) async fn position(&self, sequence: &SequenceFile) -> Result<Position> {
        match *self.lock(sequence).await {
            Some(reserved) => Ok(reserved.position),
            None => Ok(Position::of(self.read(sequence).await?.0, &sequence.options)),
        }
    }

    /// Moves a sequence.
    pub(crate) async fn set(
        &self,
        sequence: &SequenceFile,
        position: Position,
    ) -> Result<(), Stop> {
        let SequenceFile { name, options, .. } = sequence;
        if !allows(options, position.value) {
            let (value, min, max) = (position.value, options.min, options.max);
            let message = format!(
                "{value} is outside the range of sequence '{name}', which is {min} to {max}"
            );
            return Err(with_state(sql_state::OUT_OF_RANGE, message));
        }
        let (mut known, written) = (self.lock(sequence).await, position.stored(options));

        // The write may take effect although it fails.
        *known = None;
        self.write(sequence, written, self.read(sequence).await?.1).await?;
        *known = Some(Reserved { position, written, spare: 0, options: *options, used: 0 });
        Ok(())
    }

    /// Makes a new sequence continue another one.
    pub(crate) async fn copy(&self, [from, to]: &[SequenceFile; 2]) -> Result<(), Stop> {
        let position = self.position(from).await?;
        if position == Position::of(None, &to.options) {
            Ok(())
        } else {
            self.set(to, position).await
        }
    }

    async fn lock(
        &self,
        sequence: &SequenceFile,
    ) -> tokio::sync::OwnedMutexGuard<Option<Reserved>> {
        let entry = Arc::clone(lock(&self.used).entry(sequence.url.clone()).or_default());
        entry.lock_owned().await
    }

    /// Makes the file cover at least `count` further values, or all that are left.
    async fn reserve(
        &self,
        sequence: &SequenceFile,
        count: usize,
        known: Option<Reserved>,
    ) -> Result<Reserved> {
        let ((stored, mode), options) = (self.read(sequence).await?, sequence.options);
        let own = known.filter(|known| Some(known.written) == stored);
        let position = own.map_or_else(|| Position::of(stored, &options), |own| own.position);
        let used = known.map_or(0, |known| known.used);
        let spare = count + if options.cycles { 0 } else { used.min(SPARE_MAX) };
        let end = std::iter::successors(Some(position), |last| last.following(&options))
            .take(spare + 1)
            .last();
        let written = end.unwrap_or(position).stored(&options);
        self.write(sequence, written, mode).await?;
        Ok(Reserved { position, written, spare, options, used })
    }

    /// Returns the file, with the condition for replacing it.
    async fn read(&self, sequence: &SequenceFile) -> Result<(Option<Stored>, PutMode)> {
        let (store, path) = self.storage.resolve(&sequence.url)?;
        let failed = |error| Error::storage("read a sequence", error);
        let found = match store.get(&path).await {
            Err(object_store::Error::NotFound { .. }) => return Ok((None, PutMode::Create)),
            found => found.map_err(failed)?,
        };
        let (e_tag, version) = (found.meta.e_tag.clone(), found.meta.version.clone());
        let stored = FORMAT.decode::<Stored>(&found.bytes().await.map_err(failed)?);
        let stored = stored.map_err(|error| Error::unreadable(&sequence.url, error))?;
        Ok((Some(stored), PutMode::Update(UpdateVersion { e_tag, version })))
    }

    async fn write(&self, sequence: &SequenceFile, stored: Stored, mode: PutMode) -> Result<()> {
        let (store, path) = self.storage.resolve(&sequence.url)?;
        let written =
            store.put_opts(&path, serde_json::json!(stored).to_string().into(), mode.into()).await;
        written.map(drop).map_err(|error| Error::storage("reserve values of a sequence", error))
    }
}

fn exhausted(sequence: &SequenceFile) -> Stop {
    let end = if sequence.options.increment > 0 { "greatest" } else { "least" };
    with_state(
        sql_state::OUT_OF_RANGE,
        format!("sequence '{}' has reached its {end} value", sequence.name),
    )
    .with_condition(Some(Condition::SequenceExhausted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_leader_continues_with_the_value_that_the_old_one_would_have_given() {
        let plain = SequenceOptions::default();
        let down = SequenceOptions { increment: -3, min: i64::MIN, max: -1, first: -1, ..plain };
        let cycle = SequenceOptions { increment: 2, max: 5, cycles: true, ..plain };
        for options in [plain, down, cycle] {
            let SequenceOptions { min, max, .. } = options;
            for (value, is_called) in [min, min + 1, max - 1, max]
                .into_iter()
                .flat_map(|value| [(value, false), (value, true)])
            {
                let old = Position { value, is_called };
                let new = Position::of(Some(old.stored(&options)), &options);
                assert_eq!(
                    new.following(&options),
                    old.following(&options),
                    "{old:?} of {options:?}"
                );
            }
        }
    }
}
