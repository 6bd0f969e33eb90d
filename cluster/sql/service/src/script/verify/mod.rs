//! VERIFY of views and sinks, and the result of any VERIFY.
//!
//! Two batch `queries` read the rows that the object should have and those that it has, at one timestamp.
//! `merge` compares them, and `repair` corrects the table of a sink. It deletes no rows while `sharing` finds that
//! others may need them. A further comparison shows whether a repair has worked.

pub(super) mod healing;
mod merge;
mod queries;
mod repair;
mod sharing;
mod windows;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_catalog::{Catalog, Namespace, TableDefinition};
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::status::{Verdict, Verification};
use rainstorm_planner::steps::{ViewAction, ViewStep};
use rainstorm_planner::verify::{Method, RowCheck, Verify};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_runtime::batch_query::tables_of;
use rainstorm_timeline::Timeline;

use self::merge::{DOUBLE_TOLERANCE, FLOAT_TOLERANCE, Merge};
use self::queries::Queries;
use self::repair::{Deletions, Keys, Pass, Repair};
use self::sharing::why_shared;
use super::ScriptRun;
use super::differences::{Outcome, counted, verify_columns, verify_rows};
use super::notices::Notices;
use super::reading::{Read, Reader};
use crate::events::{Events, Stop, send, show};
use crate::own_thread::on_own_thread;
use crate::session::floors::Floor;

const NOTICE_INTERVAL: Duration = Duration::from_millis(250);
/// How long one attempt waits for a view or a sink to reach the present.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const NOT_KEPT: &str = "the table has not kept some corrections; check its triggers, its row security policies \
    and its other writers";

/// Keeps a sink from writing, or a view from firing further windows.
struct Pause(Arc<Timeline>, String);

impl Drop for Pause {
    fn drop(&mut self) {
        self.0.pause_at(&self.1, None);
    }
}

/// The rows that a view or a sink should have, and those that it has.
struct Sides {
    queries: Queries,
    pause: Option<Pause>,
}

impl ScriptRun {
    pub(super) async fn verify(&self, verify: &Verify, events: &Events) -> Result<(), Stop> {
        let Verify { name, repairs, method, .. } = verify;
        let _permit = self.scripts.statements.queries.admit(self.session.user.as_ref())?;
        let outcomes = match method {
            Method::Source(id) => self.verify_source(id, *repairs, events).boxed().await?,
            Method::Rows(check) => vec![self.verify_rows(verify, check, events).boxed().await?],
            Method::None(reason) => vec![Outcome::unverifiable(name, reason)],
        };
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let own = if let Method::Source(id) = method {
            catalog.source_with_id(id).map(rainstorm_catalog::SourceDefinition::entry)
        } else {
            catalog.exact_table(name).map(|view| view.name.as_str())
        };
        if let Some(object) = own.and_then(|own| catalog.id(Namespace::Relation, own)) {
            let verification = Verification {
                verdict: outcomes.iter().map(Outcome::verdict).max().unwrap_or(Verdict::Equal),
                compared_rows: outcomes.iter().map(|outcome| outcome.compared_rows).sum(),
                differing_rows: outcomes.iter().map(Outcome::differing_rows).sum(),
                at_ms: self.scripts.node.clock.now_ms(),
            };
            self.scripts
                .pipelines
                .statuses
                .change(object, |status| status.note_verification(verification));
        }
        show(events, verify_columns(), vec![verify_rows(&outcomes)?]).await
    }

    async fn verify_rows(
        &self,
        verify: &Verify,
        check: &RowCheck,
        events: &Events,
    ) -> Result<Outcome, Stop> {
        let mut outcome = match (verify.repairs, &check.sink) {
            (false, _) => self.read_and_compare(&verify.name, check, events).boxed().await?,
            (true, None) => self.repair_view(&verify.name, check, events).boxed().await?,
            (true, Some(_)) => self.repair_sink(verify, check, events).boxed().await?,
        };
        if !check.floats.is_empty() {
            outcome.remarks.push(format!(
                "floats are compared with a relative tolerance of {DOUBLE_TOLERANCE:e} for DOUBLE and {FLOAT_TOLERANCE:e} for FLOAT"
            ));
        }
        Ok(outcome)
    }

    /// Compares a view or a sink at a new timestamp, and changes nothing.
    async fn read_and_compare(
        &self,
        name: &str,
        check: &RowCheck,
        events: &Events,
    ) -> Result<Outcome, Stop> {
        let Sides { queries, pause } = match self.sides(check, false).boxed().await? {
            Ok(sides) => sides,
            Err(reason) => return Ok(Outcome::unverifiable(name, &reason)),
        };
        let mut outcome =
            self.compare(name, check, (&queries, pause), Pass::Nothing, events).await?.0;
        if !check.timed_sources.is_empty() {
            self.describe_windows(check, &mut outcome).boxed().await?;
        }
        if let Some(doubt) = check.doubt.as_ref().filter(|_| outcome.doubt.is_none()) {
            let is_equal = outcome.verdict() == Verdict::Equal;
            outcome.doubt = Some(if is_equal {
                format!("{doubt}; at present both have the same rows")
            } else {
                doubt.clone()
            });
        }
        Ok(outcome)
    }

    /// Rebuilds a view if it differs from its query.
    async fn repair_view(
        &self,
        name: &str,
        check: &RowCheck,
        events: &Events,
    ) -> Result<Outcome, Stop> {
        let found = self.read_and_compare(name, check, events).boxed().await?;
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let view = view_of(check, catalog)?;
        let Some(record) = view.materialization().filter(|_| found.needs_repair()) else {
            return Ok(found);
        };
        let step = ViewStep::new(view.name.clone(), record.id, ViewAction::Build(record.build + 1));
        self.view_step(&step, None, events).boxed().await?;
        Ok(found.after_repair(self.read_and_compare(name, check, events).boxed().await?))
    }

    /// Corrects the table of a sink, and reads it again. All comparisons read the relation at one timestamp.
    async fn repair_sink(
        &self,
        verify: &Verify,
        check: &RowCheck,
        events: &Events,
    ) -> Result<Outcome, Stop> {
        let name = &verify.name;
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let sink = view_of(check, catalog)?;
        let mut sharing = None;
        let mut deletions = Deletions::All;
        if self.session.is_healing {
            deletions = Deletions::None;
        } else if !verify.deletes_extra_rows && check.key_length > 0 {
            sharing = why_shared(sink, catalog, &self.scripts.node.connectors).boxed().await;
            deletions = if sharing.is_some() { Deletions::None } else { Deletions::Own };
        }
        let Sides { queries, pause } = match self.sides(check, true).boxed().await? {
            Ok(sides) => sides,
            Err(reason) => return Ok(Outcome::unverifiable(name, &reason)),
        };
        let compare =
            |pass, pause| self.compare(name, check, (&queries, pause), pass, events).boxed();
        if self.session.is_healing && check.key_length == 0 {
            let (found, keys) = compare(Pass::Nothing, None).await?;
            if keys.left_rows > 0 {
                return Ok(found);
            }
        }
        let (found, keys) = compare(Pass::PresentKeys(deletions), None).await?;
        if !found.needs_repair() {
            return Ok(found);
        } else if keys.is_missing {
            compare(Pass::MissingKeys, None).await?;
        }
        let mut outcome = found.after_repair(compare(Pass::Nothing, pause).await?.0);
        if outcome.verdict() == Verdict::Different {
            if keys.left_rows > 0 {
                outcome.remarks.push(left_rows_remark(
                    name,
                    check,
                    keys.left_rows,
                    sharing.as_deref(),
                ));
            }
            if outcome.differing_rows() > keys.left_rows {
                outcome.remarks.push(NOT_KEPT.to_owned());
            }
            let warning = format!("sink '{name}': {}", outcome.remarks.join("; "));
            send(events, Event::Warning(warning)).await?;
        }
        if sink.materialization().is_some_and(|record| record.is_suspended) {
            // RESUME writes the net changes since SUSPEND, and not those since the repair.
            let warning = format!(
                "sink '{name}' is suspended, so it misses a change that is undone between this repair and \
                 RESUME; repair it again after RESUME"
            );
            send(events, Event::Warning(warning)).await?;
        }
        Ok(outcome)
    }

    /// Compares both sides once. A pause ends as soon as they have been read.
    async fn compare(
        &self,
        name: &str,
        check: &RowCheck,
        (queries, pause): (&Queries, Option<Pause>),
        pass: Pass,
        events: &Events,
    ) -> Result<(Outcome, Keys), Stop> {
        let streams = queries.rows(check.sink.as_ref()).boxed().await?;
        let key = check.exact[..check.key_length].to_vec();
        let context = &self.scripts.node.connectors;
        let mut repair =
            Repair::new(key, check.sink.as_ref(), queries.columns(), pass, context).await?;
        let columns = [check.exact.clone(), check.floats.clone()];
        let count = Arc::<AtomicU64>::default();
        let expected_rows = Arc::clone(&count);
        let mut outcome = Outcome::new(name);
        let mut comparison = on_own_thread(async move {
            let mut merge = Merge::new(streams, columns, expected_rows).await?;
            // A sort has read all its input before its first row.
            drop(pause);
            while let Some((side, row)) = merge.next().await? {
                side.inspect(|side| outcome.add(*side, row.rows(), row.index));
                repair.push(side, row).await?;
            }
            let keys = repair.finish().await?;
            outcome.doubt =
                keys.is_repeated.then(|| "its key is not unique in its relation".to_owned());
            Ok((outcome, keys))
        })
        .boxed();
        let clock = &self.scripts.node.clock;
        let mut notices = Notices::default();
        let (mut outcome, keys) = loop {
            tokio::select! {
                outcome = &mut comparison => break outcome?,
                () = clock.sleep(NOTICE_INTERVAL) => {}
            }
            let progress = match count.load(Ordering::Relaxed) {
                0 => format!("verifying '{name}': reading and sorting its rows"),
                rows => format!("verifying '{name}': {rows} rows compared"),
            };
            if let Some(progress) = notices.due_wait(Some(progress), clock.instant()) {
                send(events, Event::Warning(progress)).await?;
            }
        };
        outcome.compared_rows = count.load(Ordering::Relaxed);
        Ok((outcome, keys))
    }

    /// Warns if the table of a new sink has more rows than its relation. The user may not be allowed to read it.
    pub(super) async fn warn_of_other_rows(
        &self,
        check: &RowCheck,
        events: &Events,
    ) -> Result<(), Stop> {
        let Ok(Ok(Sides { queries, pause })) = self.sides(check, false).boxed().await else {
            return Ok(());
        };
        let Some(spec) = &check.sink else { return Ok(()) };
        let counts = queries.counts(spec).boxed().await;
        drop(pause);
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let (Ok([expected, actual]), Ok(sink)) = (counts, view_of(check, catalog)) else {
            return Ok(());
        };
        if actual <= expected {
            return Ok(());
        }
        let name = &sink.name;
        let remedy = if sink.sink_target().is_some_and(|target| target.key.is_empty()) {
            "a sink without a key cannot delete them".to_owned()
        } else if let Some(reason) =
            why_shared(sink, catalog, &self.scripts.node.connectors).boxed().await
        {
            format!("they may belong to others, because {reason}")
        } else {
            format!("if nobody needs them, VERIFY SINK {name} REPAIR deletes them")
        };
        let warning = format!(
            "the table of sink '{name}' already has other rows than its relation, {} in all; {remedy}",
            actual - expected
        );
        send(events, Event::Warning(warning)).await
    }

    /// Prepares both queries, or else says why the view or the sink cannot be compared now.
    async fn sides(&self, check: &RowCheck, repairs: bool) -> Result<Result<Sides, String>, Stop> {
        let timeline = self.scripts.timeline().await?;
        let (read, mut pause) = match self.read_with_view(check, repairs, &timeline).await? {
            Ok(read) => read,
            Err(reason) => return Ok(Err(reason)),
        };
        let [mut expected, mut actual] = check.queries.clone();
        if let Some(pause) = pause.take_if(|_| !check.timed_sources.is_empty()) {
            expected = self.fired_rows(check, pause).boxed().await?;
        }
        let context = self.scripts.node.connectors.clone();
        let context = self
            .prepare_read(&mut [&mut expected, &mut actual], false, (&timeline, read), context)
            .await?;
        let queries = Queries {
            expected,
            actual,
            context,
            memory_bytes: check.memory_budget_bytes / 2,
            workers: Arc::clone(&self.scripts.batch.workers),
            placement: check.placement.clone(),
        };
        Ok(Ok(Sides { queries, pause }))
    }

    /// Reads the relations of the queries at a timestamp that the view or the sink has reached. A sink has then
    /// published its rows, and stays there.
    ///
    /// A suspended sink with a key can be repaired to the present, because its upserts may be repeated.
    async fn read_with_view(
        &self,
        check: &RowCheck,
        repairs: bool,
        timeline: &Arc<Timeline>,
    ) -> Result<Result<(Read, Option<Pause>), String>, Stop> {
        let (scripts, pipelines) = (&self.scripts, &self.scripts.pipelines);
        let mut relations = Vec::new();
        for scan in check.queries.iter().flat_map(|query| tables_of(query)) {
            relations.extend(ManagedScan::of(&scan.options)?.map(|mark| mark.relation));
        }
        let mut settings = self.session.reader().settings;
        (settings.timeout, settings.fails_if_behind, settings.is_strict) =
            (ATTEMPT_TIMEOUT, false, false);
        loop {
            let catalog = &scripts.planner.catalog.snapshot().await?.catalog;
            let view = view_of(check, catalog)?;
            let now = timeline.confirmed_now().await?;
            let own = view
                .managed()
                .ok_or_else(|| Error::Internal("a view has no relation".to_owned()))?;
            let is_suspended = view.materialization().is_some_and(|record| record.is_suspended);
            let is_awaited = !(is_suspended && repairs && check.key_length > 0);
            let publishes = is_awaited && view.is_sink();
            if is_awaited && let Some(reason) = pipelines.why_incomparable(view, catalog, now).await
            {
                return Ok(Err(reason));
            }
            // A restored job needs a checkpoint to show what it has published, so this comes before the pause.
            if publishes && !pipelines.await_publication(timeline, view, now).await? {
                continue;
            }
            let reader = Reader { floor: Floor::default(), settings, ..self.session.reader() };
            let now = timeline.now();
            reader.floor.raise(now);
            let pause = (view.is_sink() || !check.timed_sources.is_empty())
                .then(|| Pause(Arc::clone(timeline), own.url().to_owned()));
            if let Some(Pause(timeline, url)) = &pause {
                timeline.pause_at(url, Some(now));
            }
            let all: Vec<_> = relations.iter().cloned().chain(is_awaited.then_some(own)).collect();
            let read = scripts.relations.read(timeline, &all, &reader, false).await?;
            let is_published = tokio::select! {
                biased;
                is_published = pipelines.await_publication(timeline, view, now), if publishes => is_published?,
                () = std::future::ready(()), if !publishes => true,
                () = scripts.node.clock.sleep(ATTEMPT_TIMEOUT) => false,
            };
            if !read.is_behind && is_published {
                return Ok(Ok((read, pause)));
            }
            drop(pause);
            scripts.node.clock.sleep(NOTICE_INTERVAL).await;
        }
    }
}

/// Says how many extra rows the repair of a sink has left. `sharing` is the reason if it concerns the whole table.
fn left_rows_remark(sink: &str, check: &RowCheck, count: u64, sharing: Option<&str>) -> String {
    let left = format!("it has left {}", counted(count, "extra row"));
    if check.key_length == 0 {
        return format!("{left}, because a sink without a key cannot delete rows");
    }
    let reason = sharing.unwrap_or("the sink does not write some of their fields");
    format!(
        "{left}, because {reason}; if nobody needs them, run VERIFY SINK {sink} REPAIR DELETE EXTRA ROWS"
    )
}

fn view_of<'a>(check: &RowCheck, catalog: &'a Catalog) -> Result<&'a Arc<TableDefinition>> {
    catalog
        .view_with_id(&check.view)
        .ok_or_else(|| Error::Invalid("it has been dropped or replaced in the meantime".to_owned()))
}
