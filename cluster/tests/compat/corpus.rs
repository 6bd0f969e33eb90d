//! Opens each item of the corpus, resumes its jobs and compares their rows.

use std::collections::BTreeMap;
use std::fs;

use rainstorm_testing::{Cluster, retry};
use serde::Deserialize;
use serde_json::Value;
use tokio::process::Command;
use tokio::sync::Semaphore;

use crate::commands::{attempt, jobs, program, start};
use crate::recorded;

/// What to do with an archive, and what the release that wrote it printed.
#[derive(Deserialize)]
struct Item {
    /// Commands that run before any node starts.
    before_start: Vec<Vec<String>>,
    masters: Vec<String>,
    worker: String,
    /// Whether any command runs as a user.
    #[serde(default)]
    has_users: bool,
    /// Output at the time of the stop.
    stored: BTreeMap<String, Check>,
    /// Commands that restore jobs and add the remaining input.
    commands: Vec<Vec<String>>,
    /// Output at the end of a run that was never stopped.
    r#final: BTreeMap<String, Check>,
}

/// The key of an item whose secrets are encrypted.
const SECRETS_KEY: &str = "input/secrets.key";

/// An item with this many final checks has about as many jobs, which keep a core busy.
const CHECKS_OF_A_LARGE_ITEM: usize = 8;
/// Jobs take checkpoints while their test waits, so more large items at once take more time in total.
static LARGE_ITEMS: Semaphore = Semaphore::const_new(2);

/// A command and its sorted output.
#[derive(Deserialize)]
struct Check {
    command: Vec<String>,
    lines: Vec<String>,
}

impl Check {
    async fn compare(&self, name: &str, cluster: &Cluster) -> Result<(), String> {
        let output = attempt(cluster, &self.command).await?;
        let mut unexpected: Vec<&str> = output.lines().collect();
        let mut missing = Vec::new();
        for line in &self.lines {
            match unexpected.iter().position(|found| found == line) {
                Some(index) => drop(unexpected.remove(index)),
                None => missing.push(line),
            }
        }
        if missing.is_empty() && unexpected.is_empty() {
            return Ok(());
        }
        Err(format!("{name}: missing lines {missing:#?}, unexpected lines {unexpected:#?}"))
    }
}

/// Waits until each check has printed its expected lines.
async fn wait_for(checks: &BTreeMap<String, Check>, cluster: &Cluster) {
    for (name, check) in checks {
        retry(async || {
            let result = check.compare(name, cluster).await;
            if result.is_err() {
                // A failed job explains more than missing rows do.
                jobs(cluster).await?;
            }
            result
        })
        .await;
    }
}

/// Waits until each job has ended or has taken two more checkpoints, which publish any surplus rows.
/// An idle view stores no checkpoints. Its surplus rows would have been published with its new ones.
async fn wait_for_checkpoints(cluster: &Cluster) {
    let checkpoint = |job: &Value| job["checkpoint"].as_u64().unwrap_or(0);
    let before = retry(async || jobs(cluster).await).await;
    let is_done = |job: &Value| {
        let earlier = before.iter().find(|earlier| earlier["job"] == job["job"]);
        job["state"] == "finished"
            || job["state"] == "cancelled"
            || job["name"].as_str().unwrap().starts_with("view-")
            || checkpoint(job) >= earlier.map_or(0, checkpoint) + 2
    };
    retry(async || match jobs(cluster).await?.iter().find(|job| !is_done(job)) {
        Some(job) => Err(format!("a job takes no checkpoints: {job}")),
        None => Ok(()),
    })
    .await;
}

/// Unpacks an item and starts its nodes.
async fn open(name: &str, item: &Item) -> Cluster {
    let mut cluster = Cluster::new(program);
    let mut tar = Command::new("tar");
    tar.arg("-xJf").arg(recorded(&format!("{name}.tar.xz"))).current_dir(cluster.here());
    assert!(tar.status().await.unwrap().success(), "unpacking {name} needs tar and xz");
    if cluster.path(SECRETS_KEY).exists() {
        cluster.variables.push(("RAINSTORM_SECRETS_KEY_FILE", SECRETS_KEY));
    }
    for command in &item.before_start {
        attempt(&cluster, command).await.unwrap();
    }
    for master in &item.masters {
        // A master refuses a copied directory until its operator removes this mark.
        let mark = cluster.path(master).join("original");
        if mark.exists() {
            fs::remove_file(mark).unwrap();
        }
        start(&mut cluster, master, item.has_users).await;
    }
    start(&mut cluster, &item.worker, item.has_users).await;
    retry(async || jobs(&cluster).await).await;
    cluster
}

async fn resume(name: &str) {
    let text = fs::read_to_string(recorded(&format!("{name}.json"))).unwrap();
    let item: Item = serde_json::from_str(&text).unwrap();
    let is_large = item.r#final.len() >= CHECKS_OF_A_LARGE_ITEM;
    let _turn = LARGE_ITEMS.acquire_many(is_large.into()).await.unwrap();
    let cluster = open(name, &item).await;
    wait_for(&item.stored, &cluster).await;
    for command in &item.commands {
        attempt(&cluster, command).await.unwrap();
    }
    wait_for(&item.r#final, &cluster).await;
    wait_for_checkpoints(&cluster).await;
    wait_for(&item.r#final, &cluster).await;
}

macro_rules! items {
    ($($test:ident: $item:literal,)*) => {
        const ITEMS: &[&str] = &[$($item),*];
        $(
            #[tokio::test]
            async fn $test() {
                resume($item).await;
            }
        )*
    };
}

items! {
    views_with_version_5_of_sql_semantics_continue: "0.5.0-semantics/orders_and_errors",
    large_groups_and_time_marks_continue: "0.5.0-groups/large_groups",
    divided_views_continue: "0.5.0-divided/divided_views",
    a_project_keeps_its_objects: "0.5.0-projects/projects",
    columns_keep_their_ids_and_fills: "0.5.0-columns/column_ids",
    files_with_present_names_are_read_by_ids: "0.5.0-references/present_names",
    dropped_and_temporary_tables_are_kept: "0.5.0-dropped/dropped_tables",
    exact_types_keep_their_meanings: "0.5.0-types/exact_types",
    results_keep_their_descriptions: "0.5.0-results/results",
    updating_windows_continue: "0.5.0-windows/updating_windows",
    views_of_0_4_0_keep_results_that_were_corrected: "a452bad0/orders_and_errors",
    windows_of_0_4_0_resume: "a452bad0/windows",
    joins_of_0_4_0_resume: "a452bad0/joins",
    aggregates_of_0_4_0_resume: "a452bad0/aggregates",
    top_n_and_over_of_0_4_0_resume: "a452bad0/ranks",
    definitions_of_0_4_0_in_the_dialect_postgres_are_kept: "a452bad0/postgres_dialect",
    migrated_tables_of_0_4_0_are_kept: "a452bad0/migrations",
    errors_and_recursions_of_0_4_0_continue: "a452bad0/resilient_views",
    views_drafts_and_sinks_of_0_4_0_continue: "a452bad0/pipeline",
    objects_of_0_4_0_are_kept: "a452bad0/objects",
    indexes_of_0_4_0_are_kept: "a452bad0/indexes",
    delta_joins_of_0_4_0_continue: "a452bad0/delta_joins",
    jobs_of_0_3_0_keep_results_that_were_corrected: "b949c5cb/casts",
    views_of_0_3_0_keep_results_that_were_corrected: "b949c5cb/corrected_views",
    aggregates_of_0_3_0_resume: "b949c5cb/aggregates",
    top_n_and_over_of_0_3_0_resume: "b949c5cb/ranks",
    jobs_of_0_3_0_keep_the_choices_of_the_planner: "0.3.0-joins/choices",
    views_in_version_4_of_the_catalog_are_kept: "0.3.0-catalog/views",
    an_interrupted_purge_of_0_3_0_is_finished: "0.3.0-purges/purges",
    definitions_in_the_dialect_postgres_are_kept: "0.3.0-dialect/postgres_dialect",
    schemas_grants_pages_and_encrypted_secrets_are_kept: "0.3.0-grants/grants",
    replaced_views_drafts_and_sinks_continue: "0.3.0-pipeline/pipeline",
    iceberg_catalogs_sinks_and_followers_continue: "0.3.0-iceberg/iceberg",
    iceberg_sinks_with_recorded_field_ids_continue: "0.4.0-iceberg/iceberg",
    sequences_enums_and_migrated_tables_are_kept: "0.4.0-migrations/migrations",
    errors_recursions_and_late_aggregates_continue: "0.4.0-views/resilient_views",
    typed_views_drafts_and_sinks_continue: "0.4.0-objects/pipeline",
    definitions_on_the_timeline_and_stored_errors_are_kept: "0.4.0-objects/objects",
    cursors_of_a_stopped_job_and_versions_of_a_view_continue: "0.4.0-objects/cursors",
    unique_indexes_and_stored_runs_are_kept: "0.4.0-objects/indexes",
    delta_joins_and_divided_scans_continue: "0.4.0-objects/delta_joins",
    restricted_tokens_and_users_of_jobs_of_0_3_0_are_kept: "0.3.0-tokens/tokens",
    backups_of_0_3_0_restore: "0.3.0-backup/backups",
    running_views_keys_tokens_and_secrets_of_0_2_0_continue: "6becdf2b/running_views",
    windows_of_0_2_0_resume: "6becdf2b/windows",
    joins_of_0_2_0_resume: "6becdf2b/joins",
    top_n_and_over_of_0_2_0_resume: "6becdf2b/ranks",
    backup_of_0_2_0_restores: "6becdf2b/backup",
    jobs_of_0_2_0_keep_results_that_were_corrected: "6becdf2b/patterns_and_subqueries",
    temporal_joins_and_patterns_of_0_2_0_resume: "0.2.0-patterns/ordered",
    views_users_and_owners_of_0_2_0_are_kept: "0.2.0-views/views",
    inferred_and_added_columns_of_0_2_0_are_kept: "0.2.0-files/definitions",
    jobs_of_0_2_0_resume_inside_irregular_files: "0.2.0-files/inside_irregular_files",
    compacted_tables_and_kept_definitions_of_0_2_0_resume: "0.2.0-tables/maintained",
    change_formats_and_late_rows_of_0_2_0_resume: "0.2.0-connectors/formats",
    dialects_and_time_zones_of_0_2_0_are_kept: "0.2.0-dialects/dialects",
    job_records_of_0_2_0_restore: "0.2.0-job-record/restores",
    catalog_and_tables_of_0_2_0_open: "0.2.0/catalog",
    aggregates_of_0_2_0_resume: "0.2.0/aggregates",
    sources_and_sinks_of_0_2_0_resume: "0.2.0/tables",
    checkpoints_and_savepoints_of_0_2_0_restore: "0.2.0/restores",
    catalog_and_tables_of_0_1_0_open: "1dead9b/catalog",
    aggregates_of_0_1_0_resume: "1dead9b/aggregates",
    windows_of_0_1_0_resume: "1dead9b/windows",
    joins_of_0_1_0_resume: "1dead9b/joins",
    top_n_and_over_of_0_1_0_resume: "1dead9b/ranks",
    sources_and_sinks_of_0_1_0_resume: "1dead9b/tables",
    bounded_jobs_of_0_1_0_finish: "1dead9b/bounded",
    jobs_of_0_1_0_resume_inside_files: "1dead9b/inside_files",
    checkpoints_and_savepoints_of_0_1_0_restore: "1dead9b/restores",
    jobs_of_0_1_0_keep_results_that_were_corrected: "1dead9b/corrections",
    three_masters_of_0_1_0_restart: "1dead9b/three_masters",
    backup_of_0_1_0_restores: "1dead9b/backup",
    catalog_and_tables_of_adb8e90_open: "adb8e90/catalog",
    aggregates_of_adb8e90_resume: "adb8e90/aggregates",
    joins_of_adb8e90_resume: "adb8e90/joins",
    jobs_of_adb8e90_resume_inside_files: "adb8e90/inside_files",
}

#[test]
fn every_item_has_a_test() {
    let root = recorded("");
    let pattern = format!("{}/*/*.json", glob::Pattern::escape(root.to_str().unwrap()));
    let mut found: Vec<String> = glob::glob(&pattern)
        .unwrap()
        .map(|path| {
            let path = path.unwrap();
            let entry = path.parent().unwrap().file_name().unwrap();
            format!("{}/{}", entry.display(), path.file_stem().unwrap().display())
        })
        .collect();
    let mut tested = ITEMS.to_vec();
    found.sort_unstable();
    tested.sort_unstable();
    assert_eq!(found, tested);
}
