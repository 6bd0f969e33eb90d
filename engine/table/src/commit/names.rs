//! Recognizes the names that sinks and compaction give to files.

use super::provenance::base_name;

/// How many numbers end the name of a writer's file: the generation, attempt, stage and subtask,
/// and the file's own.
const NUMBERS_OF_PART: usize = 5;
/// The length of an operator's id, which may stand in place of the stage.
const OPERATOR_DIGITS: usize = 16;
/// The length of the random id in the name of a rewritten file.
const ID_DIGITS: usize = 32;
/// The length of the id that tells the runs of a job apart.
const RUN_DIGITS: usize = 8;

/// Returns whether a file is named as sinks and compaction name theirs. If such a file is not in
/// the table, it is about to be committed, or has been rolled back or replaced.
pub fn is_written_by_job(name: &str) -> bool {
    job_of(name).is_some() || is_rewritten(name)
}

/// Returns the job whose sink has named a file.
pub fn job_of(name: &str) -> Option<&str> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    let rest = base_name(name).strip_prefix("part-")?;
    // The job's name may have dots, and the format's name may have dashes.
    rest.match_indices('.').find_map(|(end, _)| {
        let mut parts = rest[..end].rsplitn(NUMBERS_OF_PART + 1, '-');
        let is_numbered = |part: &str| is_number(part) || is_hex(part, OPERATOR_DIGITS);
        parts.by_ref().take(NUMBERS_OF_PART).all(is_numbered).then(|| parts.next())?
    })
}

/// Returns a job's own name, given the name under which one of its runs commits.
pub fn without_run(writer: &str) -> &str {
    writer
        .rsplit_once('-')
        .filter(|(_, run)| is_hex(run, RUN_DIGITS))
        .map_or(writer, |(job, _)| job)
}

/// Returns whether a file is a concatenation of others, or the result of a compaction by key.
pub fn is_rewritten(name: &str) -> bool {
    is_compacted(name) || has_id_after("base-", name)
}

/// Returns whether a file is a concatenation of others.
pub fn is_compacted(name: &str) -> bool {
    has_id_after("compacted-", name)
}

fn has_id_after(prefix: &str, name: &str) -> bool {
    let id = base_name(name).strip_prefix(prefix).and_then(|rest| rest.split_once(['-', '.']));
    id.is_some_and(|(id, _)| is_hex(id, ID_DIGITS))
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|it| it.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_jobs_are_told_from_those_of_other_programs() {
        for name in [
            "part-copy-1f0c2ab9-1-1-0-0-0.parquet",
            "dt=1/part-v1.2-12-3-0-7-0000000015.debezium-json.gz",
            "compacted-0123456789abcdef0123456789abcdef.csv",
            "dt=1/base-0123456789abcdef0123456789abcdef-0.json",
        ] {
            assert!(is_written_by_job(name), "{name}");
        }
        assert_eq!(job_of("dt=1/part-v1.2-a-12-3-0-7-15.csv.gz"), Some("v1.2-a"));
        for name in [
            "part-0.parquet",
            "part-00000-5f3c9a1e-1234-4321-9876-0a1b2c3d4e5f-c000.snappy.parquet",
            "part-2026-01-31-12-00.csv",
            "base-rates.csv",
            "compacted-part-1.csv",
        ] {
            assert!(!is_written_by_job(name), "{name}");
        }
    }
}
