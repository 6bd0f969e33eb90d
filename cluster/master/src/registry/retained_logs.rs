//! The log that other systems keep for jobs whose tasks do not report it, such as stopped jobs.

use std::sync::Mutex;

use rainstorm_base::sync::lock;
use rainstorm_core::connector::HeldLease;
use rainstorm_proto::client;
use rainstorm_proto::monitor::SourceCounts;
use tokio::sync::Notify;

/// The last measurements. Listing jobs only reads them, so it never waits for another system.
#[derive(Debug, Default)]
pub(crate) struct RetainedLogs {
    measured: Mutex<Vec<(HeldLease, u64)>>,
    /// Asks for a new measurement, because a job has taken leases or has ended.
    pub(crate) outdated: Notify,
}

impl RetainedLogs {
    /// Replaces the measurements, each of which is a lease with its retained bytes.
    pub(crate) fn set(&self, measured: Vec<(HeldLease, u64)>) {
        *lock(&self.measured) = measured;
    }

    /// Adds each measurement to the latest run of its job. `jobs` has the newest first.
    pub(super) fn add_to(&self, jobs: &mut [client::Job]) {
        for (held, bytes) in lock(&self.measured).iter() {
            if let Some(job) = jobs.iter_mut().find(|job| job.id == held.job) {
                source_of(held, &mut job.sources).retained_bytes.get_or_insert(*bytes);
            }
        }
    }
}

/// Returns the source that needs a lease. It is added if the job has not reported it, and is named
/// after the lease if its table is unknown.
fn source_of<'a>(held: &HeldLease, sources: &'a mut Vec<SourceCounts>) -> &'a mut SourceCounts {
    let table = match (&held.table, sources.as_slice()) {
        (Some(table), _) | (None, [SourceCounts { table, .. }]) => table.clone(),
        (None, _) => held.lease.name.clone(),
    };
    let index = sources.iter().position(|source| source.table == table).unwrap_or(sources.len());
    if index == sources.len() {
        sources.push(SourceCounts { table, ..SourceCounts::default() });
    }
    &mut sources[index]
}

#[cfg(test)]
mod tests {
    use rainstorm_core::connector::Lease;

    use super::*;

    /// Returns the sources with a measurement, in two runs of a job that has read `tables`.
    fn shown(table: Option<&str>, tables: &[&str]) -> Vec<(usize, String)> {
        let lease = Lease { name: "slot".into(), options: [].into(), is_new: false };
        let table = table.map(str::to_owned);
        let logs = RetainedLogs::default();
        logs.set(vec![(HeldLease { connector: "c".into(), table, job: "copy".into(), lease }, 7)]);
        let source =
            |name: &&str| SourceCounts { table: (*name).into(), ..SourceCounts::default() };
        let sources = tables.iter().map(source).collect();
        let job = client::Job { id: "copy".into(), sources, ..client::Job::default() };
        let mut runs = [job.clone(), job];
        logs.add_to(&mut runs);
        let all = runs.into_iter().enumerate();
        let all = all.flat_map(|(run, job)| job.sources.into_iter().map(move |it| (run, it)));
        all.filter(|(_, it)| it.retained_bytes == Some(7))
            .map(|(run, it)| (run, it.table))
            .collect()
    }

    #[test]
    fn a_measurement_belongs_to_one_source_of_the_latest_run() {
        assert_eq!(shown(Some("b"), &["a", "b"]), [(0, "b".to_owned())]);
        assert_eq!(shown(Some("b"), &[]), [(0, "b".to_owned())]);
        assert_eq!(shown(None, &["a"]), [(0, "a".to_owned())]);
        assert_eq!(shown(None, &["a", "b"]), [(0, "slot".to_owned())]);
    }
}
