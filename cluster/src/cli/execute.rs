//! Executes statements on the leader and displays the events that it streams back.

use std::fmt::Write as _;
use std::io;
use std::time::Duration;

use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use rainstorm_builtin::print;
use rainstorm_net::failure::describe_failure;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{
    CancelJobRequest, ExecuteEvent, ExecuteRequest, Failed, Job, JobStarted, ListJobsRequest,
    Progress, RowsStarted,
};
use rainstorm_proto::session::{RunEvent, RunRequest};
use rainstorm_sql_service::{NOTE, WAIT, dropped_row_notes};
use tonic::{Code, Status};

use super::batches::{read_ipc, split_weights};
use super::connect::ClusterClient;
use super::error::CliError;
use super::interrupt::Interrupt;
use super::login::ClientConnection;
use super::output::{Destination, Expanded, Format, RowWriter};
use super::progress::ProgressLine;
use super::silence::Silence;
use super::sql_errors;
use super::stderr::write_stderr;

/// The events of a running script.
type Events = BoxStream<'static, Result<RunEvent, Status>>;

/// How the execution of statements ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// All statements succeeded.
    Finished,
    /// A statement failed, and its error has been printed.
    Failed,
    /// The user pressed Ctrl-C.
    Cancelled,
    /// The reader closed standard output.
    OutputClosed,
    /// The master was lost while the client waited for a submitted script, which continues.
    Lost,
}

/// Displays the results, progress and messages of one request, and tracks its jobs.
pub(crate) struct ResultView {
    format: Format,
    /// The name of the SQL's source in error messages: a file name, or `<sql>`.
    name: String,
    /// Whether messages such as `CREATE TABLE` are shown.
    verbose: bool,
    /// Whether the statements were typed at the prompt.
    is_interactive: bool,
    records: Expanded,
    out: Destination,
    progress: ProgressLine,
    writer: Option<RowWriter>,
    /// The jobs that were started, in order.
    jobs: Vec<String>,
    /// The unbounded ones among them.
    unbounded: Vec<String>,
    /// The latest progress report of each job.
    reports: Vec<Progress>,
    /// The started jobs that can resume from a checkpoint.
    restorable: Vec<Restorable>,
    /// The command line that resumes them.
    resume_command: Option<String>,
}

/// A job that can resume from a checkpoint.
struct Restorable {
    job: String,
    /// Whether its input is bounded.
    bounded: bool,
    /// The checkpoint of an earlier run, which is retained until this run commits one; 0 if none.
    kept_epoch: u64,
}

impl ResultView {
    pub(crate) fn new(format: Format, name: &str, verbose: bool) -> Self {
        let name = name.to_owned();
        Self {
            format,
            name,
            verbose,
            is_interactive: false,
            records: Expanded::Auto,
            out: Destination::default(),
            progress: ProgressLine::new(),
            writer: None,
            jobs: Vec::new(),
            unbounded: Vec::new(),
            reports: Vec::new(),
            restorable: Vec::new(),
            resume_command: None,
        }
    }

    /// Sets the destination of results and the expanded display mode.
    pub(crate) fn with(self, out: Destination, records: Expanded) -> Self {
        Self { records, out, ..self }
    }

    /// Sets whether the statements were typed at the prompt.
    pub(crate) fn interactive(self, is_interactive: bool) -> Self {
        Self { is_interactive, ..self }
    }

    /// Returns the destination of results, for the next request.
    pub(crate) fn into_destination(self) -> Destination {
        self.out
    }

    /// Sets the command line that is suggested for resuming interrupted jobs.
    pub(crate) fn set_resume_command(&mut self, command: String) {
        self.resume_command = Some(command);
    }

    /// Records checkpoints that were committed after the last progress report.
    fn note_checkpoints(&mut self, jobs: &[Job]) {
        for Job { id, epoch, .. } in jobs.iter().filter(|job| job.epoch > 0) {
            let reports = self.reports.iter_mut().filter(|report| report.job_id == *id);
            let kept = self.restorable.iter_mut().filter(|kept| kept.job == *id);
            let known = reports
                .map(|report| &mut report.epoch)
                .chain(kept.map(|kept| &mut kept.kept_epoch));
            known.for_each(|known| *known = *epoch);
        }
    }

    /// Returns a hint on how to resume the unfinished jobs that have a checkpoint.
    fn resume_hint(&self) -> String {
        let Some(command) = &self.resume_command else { return String::new() };
        let kept = self.restorable.iter().filter_map(|Restorable { job, bounded, kept_epoch }| {
            let report = self.reports.iter().find(|report| report.job_id == *job);
            let own = report.map(|report| report.epoch).filter(|epoch| *epoch > 0);
            let epoch = own.unwrap_or(*kept_epoch);
            (epoch > 0).then_some((epoch, job, *bounded))
        });
        let kept: Vec<_> = kept.collect();
        // Bounded jobs run in sequence, so only the last was interrupted. Unbounded jobs run
        // concurrently.
        let last = kept.last().map(|(_, job, _)| *job);
        let resumes = |(_, job, bounded): &&(u64, &String, bool)| !bounded || Some(*job) == last;
        match kept.iter().filter(resumes).collect::<Vec<_>>().as_slice() {
            [] => String::new(),
            [(epoch, ..)] => format!("resume from checkpoint {epoch} with: {command}\n"),
            several => {
                let checkpoints = several
                    .iter()
                    .map(|(epoch, job, _)| format!("{epoch} of {job}"))
                    .collect::<Vec<_>>()
                    .join(", ");
                format!("resume from checkpoints {checkpoints} with: {command}\n")
            }
        }
    }

    /// Returns the jobs that were started, in order.
    pub(crate) fn jobs(&self) -> &[String] {
        &self.jobs
    }

    pub(crate) fn is_bounded(&self, job: &String) -> bool {
        !self.unbounded.contains(job)
    }

    /// Returns the latest progress report of each job that has sent one.
    pub(crate) fn reports(&self) -> &[Progress] {
        &self.reports
    }
}

impl Outcome {
    /// Converts the outcome to a command's result.
    pub(crate) fn into_result(self) -> Result<(), CliError> {
        match self {
            Self::Finished => Ok(()),
            Self::Failed | Self::Lost => Err(CliError::Reported),
            Self::Cancelled => Err(CliError::Interrupted),
            Self::OutputClosed => Err(CliError::OutputClosed),
        }
    }
}

/// Runs `request` and shows its events until it ends or Ctrl-C is pressed.
pub(crate) async fn execute(
    connection: &mut ClusterClient,
    request: ExecuteRequest,
    view: &mut ResultView,
    interrupt: &Interrupt,
) -> Outcome {
    let text = request.text.clone();
    let waits = request.detached && request.variables.contains_key(WAIT);
    let mut operation = interrupt.begin();
    let grace = interrupt.delay_exit();
    let work = async {
        let events = start(connection, request, view.format).await;
        let events = events.map_err(|status| lost(&connection.address, &status))?;
        follow(events, connection, &text, view).await
    };
    // The master cancels what still runs when the stream of events is dropped.
    let outcome = tokio::select! {
        outcome = work => outcome,
        () = operation.interrupted() => Ok(Outcome::Cancelled),
    };
    view.progress.clear();
    if matches!(outcome, Ok(Outcome::Cancelled)) {
        // Ctrl-C may have ended the program that reads the output. The jobs are cancelled anyway.
        let _ = view.finish_partial_rows();
    }
    drop(grace);
    view.writer = None;
    view.out.abandon();
    match outcome {
        Ok(Outcome::Cancelled) if waits => Outcome::Cancelled,
        Err(_) if waits && view.jobs.len() > 1 => Outcome::Lost,
        Ok(Outcome::Cancelled) => {
            write_stderr("cancelling\n");
            tokio::select! {
                ended = cancel_jobs(&mut connection.client, &view.jobs) => view.note_checkpoints(&ended),
                () = operation.interrupted_again() => {}
            }
            write_stderr(&(dropped_row_notes(&view.reports) + &view.resume_hint()));
            Outcome::Cancelled
        }
        Ok(outcome) => {
            write_stderr(&dropped_row_notes(&view.reports));
            if outcome == Outcome::Failed {
                write_stderr(&view.resume_hint());
            }
            outcome
        }
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Outcome::OutputClosed,
        Err(error) => {
            write_stderr(&format!("error: {error}\n{}", view.resume_hint()));
            Outcome::Failed
        }
    }
}

/// Starts a script. The leader consolidates its bounded results, except those whose changes may be
/// shown.
async fn start(
    connection: &mut ClusterClient,
    script: ExecuteRequest,
    format: Format,
) -> Result<Events, Status> {
    let changes = format == Format::Changelog;
    let request = RunRequest { script: Some(script.clone()), changes, pipe_changes: true };
    match connection.statements.run(request).await {
        // The leader of an earlier release sends the changes of every result.
        Err(status) if status.code() == Code::Unimplemented => {
            let events = connection.client.execute(script).await?.into_inner();
            Ok(events.map_ok(|event| RunEvent { event: Some(event), is_folded: false }).boxed())
        }
        response => Ok(response?.into_inner().boxed()),
    }
}

/// Cancels `jobs`, then lists all jobs. A job that cannot be cancelled has already ended.
async fn cancel_jobs(client: &mut ClientClient<ClientConnection>, jobs: &[String]) -> Vec<Job> {
    for job_id in jobs {
        let _ = client.cancel_job(CancelJobRequest { job_id: job_id.clone() }).await;
    }
    let listed = client.list_jobs(ListJobsRequest::default()).await;
    listed.map_or_default(|reply| reply.into_inner().jobs)
}

fn lost(address: &str, status: &Status) -> io::Error {
    io::Error::other(format!("lost the master at {address}: {}", describe_failure(status)))
}

async fn follow(
    mut events: Events,
    connection: &ClusterClient,
    text: &str,
    view: &mut ResultView,
) -> io::Result<Outcome> {
    let mut silence = Silence::new(text);
    loop {
        let next = match view.flush_delay() {
            Some(Duration::ZERO) => {
                view.flush_buffered()?;
                continue;
            }
            // Buffered rows are printed if no further event arrives in time.
            Some(delay) => {
                let next = tokio::time::timeout(delay, events.try_next()).await;
                let Ok(next) = next else {
                    view.flush_buffered()?;
                    continue;
                };
                next
            }
            None => tokio::select! {
                biased;
                next = events.try_next() => next,
                () = silence.elapsed(), if view.is_interactive => {
                    silence.explain(connection).await.inspect(|note| view.note(note));
                    continue;
                }
            },
        };
        let (event, is_folded) = match next {
            Ok(Some(RunEvent { event: Some(ExecuteEvent { event: Some(event) }), is_folded })) => {
                (event, is_folded)
            }
            Ok(Some(_)) => continue,
            Ok(None) => {
                return Err(io::Error::other(
                    "the master closed the result stream before the statement finished",
                ));
            }
            Err(status) => return Err(lost(&connection.address, &status)),
        };
        silence.observe(&event);
        if let Some(outcome) = view.show(event, text)? {
            return Ok(outcome);
        }
        if is_folded {
            view.writer = view.writer.take().map(RowWriter::at_once);
        }
        // If events arrive faster than they are printed, this loop would starve the Ctrl-C handler.
        tokio::task::yield_now().await;
    }
}

impl ResultView {
    fn show(&mut self, event: Event, text: &str) -> io::Result<Option<Outcome>> {
        match event {
            Event::JobStarted(started) => {
                self.note_restored(&started);
                self.progress.start(&started.job_id, started.bounded);
                if started.restorable {
                    self.restorable.push(Restorable {
                        job: started.job_id.clone(),
                        bounded: started.bounded,
                        kept_epoch: started.kept_epoch,
                    });
                }
                self.unbounded.retain(|job| *job != started.job_id);
                self.unbounded.extend((!started.bounded).then(|| started.job_id.clone()));
                self.jobs.push(started.job_id);
            }
            Event::Message(message) => {
                if self.verbose || message.starts_with(NOTE) {
                    self.note(&message);
                }
            }
            Event::Warning(warning) => self.note(&format!("warning: {warning}")),
            Event::RowsStarted(started) => self.start_rows(started)?,
            Event::Rows(rows) => {
                self.push_rows(&rows.batches)?;
                if self.out.pager_was_quit() {
                    self.finish_rows()?;
                    return Ok(Some(Outcome::Finished));
                }
            }
            Event::RowsFinished(_) => self.finish_rows()?,
            Event::Complete(_) => {}
            Event::Progress(progress) => {
                self.progress.show(&progress);
                self.reports.retain(|report| report.job_id != progress.job_id);
                self.reports.push(progress);
            }
            Event::Finished(_) => return Ok(Some(Outcome::Finished)),
            Event::Failed(_) if print::is_output_closed() => {
                return Ok(Some(Outcome::OutputClosed));
            }
            Event::Failed(failed) => {
                self.progress.clear();
                write_stderr(&explain(&failed, &self.name, text));
                return Ok(Some(Outcome::Failed));
            }
        }
        Ok(None)
    }

    /// Reports the checkpoint that a job was restored from.
    fn note_restored(&mut self, started: &JobStarted) {
        let JobStarted { job_id, restored_epoch, had_finished, .. } = started;
        match (restored_epoch, had_finished) {
            (0, _) => {}
            (epoch, false) => self.note(&format!("job {job_id} resumes from checkpoint {epoch}")),
            (epoch, true) => {
                self.note(&format!("job {job_id} already finished at checkpoint {epoch}"));
            }
        }
    }

    fn note(&mut self, message: &str) {
        self.progress.clear();
        if let Some(writer) = &mut self.writer {
            // The next write of rows reports a failure.
            let _ = writer.make_room();
        }
        write_stderr(&format!("{message}\n"));
    }

    fn start_rows(&mut self, started: RowsStarted) -> io::Result<()> {
        let (schema, _) = read_ipc(&started.schema)?;
        self.out.begin(started.bounded && !started.reads_pipe && self.format == Format::Table);
        let width = self.out.width();
        let mut writer = RowWriter::new(self.format, started, schema, width, self.records);
        if self.is_interactive && self.out.is_terminal() {
            writer = writer.and_then(RowWriter::with_live_table);
        }
        self.writer = Some(writer.map_err(io::Error::other)?.with_preview(&self.out));
        Ok(())
    }

    fn push_rows(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        let (_, batches) = read_ipc(bytes)?;
        if writer.is_streaming() {
            self.progress.clear();
        }
        for batch in batches {
            let (rows, weights) = split_weights(batch, writer.columns())?;
            writer.push(rows, weights.as_ref(), &mut self.out)?;
        }
        Ok(())
    }

    /// Returns how long buffered rows may wait for more rows, or `None` if none are buffered.
    fn flush_delay(&self) -> Option<Duration> {
        self.writer.as_ref().and_then(RowWriter::flush_delay)
    }

    fn flush_buffered(&mut self) -> io::Result<()> {
        self.progress.clear();
        match &mut self.writer {
            Some(writer) => self.out.unpaged(|out| writer.flush_buffered(out)),
            None => Ok(()),
        }
    }

    fn finish_rows(&mut self) -> io::Result<()> {
        self.progress.clear();
        if let Some(writer) = self.writer.take() {
            if writer.previews_changes() {
                write_stderr("note: the input has ended; these are the final rows\n");
            }
            let warning = writer.warning();
            writer.finish(&mut self.out)?;
            self.out.end()?;
            if let Some(warning) = warning {
                self.note(&format!("warning: {warning}"));
            }
        }
        Ok(())
    }

    /// Prints the rows that a cancelled query has computed from a pipe, or its last frame.
    fn finish_partial_rows(&mut self) -> io::Result<()> {
        if self.writer.as_ref().is_some_and(RowWriter::is_live) {
            return self.flush_buffered();
        }
        let Some(writer) = self.writer.take_if(|writer| writer.waits_for_pipe()) else {
            return Ok(());
        };
        write_stderr("note: the input has not ended; these rows are a partial result\n");
        writer.finish(&mut self.out).map(drop)
    }
}

fn explain(failed: &Failed, name: &str, text: &str) -> String {
    let mut drawn = String::new();
    let width = terminal_size::terminal_size_of(io::stderr());
    let width = width.map(|(width, _)| usize::from(width.0));
    for error in &failed.sql_errors {
        drawn.push_str(&sql_errors::draw(error, name, text, width));
    }
    if failed.sql_errors.is_empty() {
        drawn = format!("error: {}\n", failed.message);
        let mut before = failed.message.as_str();
        for cause in &failed.causes {
            // DataFusion's errors repeat the message that they wrap.
            let cause = cause.trim_start_matches("External error: ");
            if !before.ends_with(cause) {
                // Writing into a string does not fail.
                let _ = writeln!(drawn, "  caused by: {cause}");
            }
            before = cause;
        }
    }
    drawn
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_with_a_checkpoint_can_resume() {
        let mut view = ResultView::new(Format::Table, "a.sql", false);
        view.set_resume_command("rainstorm run a.sql --restore".to_owned());
        let started = |job_id: &str, restorable| {
            let job_id = job_id.to_owned();
            Event::JobStarted(JobStarted { job_id, restorable, ..JobStarted::default() })
        };
        let reports = |job_id: &str, epoch| {
            let job_id = job_id.to_owned();
            Event::Progress(Progress { job_id, epoch, ..Progress::default() })
        };
        for event in
            [started("query", false), reports("query", 0), started("a", true), reports("a", 0)]
        {
            view.show(event, "").unwrap();
        }
        assert_eq!(view.resume_hint(), "");
        view.show(reports("a", 4), "").unwrap();
        let hint = "resume from checkpoint 4 with: rainstorm run a.sql --restore\n";
        assert_eq!(view.resume_hint(), hint);
        for event in [started("b", true), reports("b", 7), reports("a", 5)] {
            view.show(event, "").unwrap();
        }
        let hint = "resume from checkpoints 5 of a, 7 of b with: rainstorm run a.sql --restore\n";
        assert_eq!(view.resume_hint(), hint);
    }

    #[test]
    fn an_earlier_checkpoint_counts_until_the_job_commits_one() {
        let mut view = ResultView::new(Format::Table, "a.sql", false);
        view.set_resume_command("again".to_owned());
        let job_id = "a".to_owned();
        let started =
            JobStarted { job_id, restorable: true, kept_epoch: 7, ..JobStarted::default() };
        view.show(Event::JobStarted(started), "").unwrap();
        assert_eq!(view.resume_hint(), "resume from checkpoint 7 with: again\n");
        let job_id = "a".to_owned();
        let progress = Progress { job_id, epoch: 1, ..Progress::default() };
        view.show(Event::Progress(progress), "").unwrap();
        assert_eq!(view.resume_hint(), "resume from checkpoint 1 with: again\n");
    }

    #[test]
    fn only_the_last_bounded_job_resumes() {
        let mut view = ResultView::new(Format::Table, "a.sql", false);
        view.set_resume_command("again".to_owned());
        for (job_id, epoch) in [("a", 3), ("b", 2)] {
            let (job_id, restorable, bounded) = (job_id.to_owned(), true, true);
            let started = JobStarted { job_id, restorable, bounded, ..JobStarted::default() };
            let progress =
                Progress { job_id: started.job_id.clone(), epoch, ..Progress::default() };
            view.show(Event::JobStarted(started), "").unwrap();
            view.show(Event::Progress(progress), "").unwrap();
        }
        assert_eq!(view.resume_hint(), "resume from checkpoint 2 with: again\n");
    }

    #[test]
    fn dropped_rows_of_all_jobs_are_added_up() {
        let mut view = ResultView::new(Format::Table, "a.sql", false);
        assert_eq!(dropped_row_notes(&view.reports), "");
        for (job_id, late_rows, skipped_rows) in [("a", 1, 0), ("a", 12, 0), ("b", 0, 1)] {
            let job_id = job_id.to_owned();
            let untimed_rows = skipped_rows;
            let reports =
                Progress { job_id, late_rows, skipped_rows, untimed_rows, ..Progress::default() };
            view.show(Event::Progress(reports), "").unwrap();
        }
        assert_eq!(
            dropped_row_notes(&view.reports),
            "warning: 1 malformed row was skipped\nnote: 12 late rows were dropped\n\
             note: to accept such rows, delay the WATERMARK or add ALLOW LATENESS to the query; \
             to count every stored row, SET 'table.exec.source.hold-watermark' = 'true'\n\
             note: 1 row without event time (NULL) was dropped\n"
        );
    }
}
