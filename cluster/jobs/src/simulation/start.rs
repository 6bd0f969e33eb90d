//! Tests of the start of a job whose sources have enumerators.

use super::*;

const NOW: Instant = Instant::from_millis(0);

fn start(effects: &mut Vec<Effect>) -> JobManager {
    JobManager::start(JobConfig::new(JobId::new("job")), graph(1), NOW, effects)
}

#[test]
fn only_the_initial_checkpoint_is_taken_at_once() {
    let effects = &mut Vec::new();
    let mut job = start(effects).with_initial_checkpoint(true);
    let says = |message| Message::Worker(WorkerId::new("w0"), Generation(1), Attempt(1), message);
    let prepared = Prepared { generation: Generation(1), ..Prepared::default() };
    for message in
        [workers(1), Message::Prepared(Box::new(prepared)), says(WorkerMessage::Deployed)]
    {
        job.handle_message(NOW, message, effects);
    }
    assert_eq!(job.next_timeout(), Some(NOW));
    job.handle_timeout(NOW, effects);
    let snapshot = says(WorkerMessage::Snapshot(Epoch(1), Box::default()));
    for message in [snapshot, Message::ManifestWritten, Message::HeadSwung, Message::SinksCommitted]
    {
        job.handle_message(NOW, message, effects);
    }
    assert_eq!(job.next_timeout(), Some(Instant::from_millis(40)));
}

#[test]
fn a_job_that_cannot_start_in_time_says_what_it_has_waited_for() {
    let mut effects = Vec::new();
    let mut job = start(&mut effects);
    job.explain_wait(Some("the broker is down".to_owned()));
    job.handle_timeout(Instant::from_millis(30_000), &mut effects);
    job.handle_message(NOW, Message::StoreFailed(Failure::new(ErrorKind::Retry, "")), &mut effects);
    let text = "the job could not start within 30s: the broker is down";
    let failure = Failure::new(ErrorKind::Unavailable, text);
    assert_eq!(effects.last(), Some(&Effect::Report(JobState::Failed, Some(failure))));
}
