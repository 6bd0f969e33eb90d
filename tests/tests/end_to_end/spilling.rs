//! State that exceeds the memory budget goes to disk, and the results stay the same.

use libtest_mimic::{Failed, Trial};
use rainstorm_testing::{Cluster, Ran, ended, pause};

use super::program::{expect_contains, expect_equal, program, serving, trial};

/// 90,000 numbers. `k` repeats after 30,000 rows, and `s` is a text of about 400 bytes.
const TABLE: &str = "CREATE TEMPORARY TABLE t (n BIGINT, k AS n % 30000,
  s AS REPEAT(CAST(n + 1000000 AS STRING), 60), ts AS TO_TIMESTAMP_LTZ(n, 3), WATERMARK FOR ts AS ts
) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000', 'fields.n.kind' = 'sequence',
  'fields.n.start' = '0', 'fields.n.end' = '89999');
SET 'state.memory-budget' = '32 mb';
SET 'parallelism.default' = '1';
SET 'execution.checkpointing.interval' = '500 ms';";

/// A query with the columns `v` and `s`, and the count and the sum of `v` that it must give.
struct Case {
    name: &'static str,
    mode: &'static str,
    query: &'static str,
    totals: &'static str,
}

const CASES: [Case; 13] = [
    Case {
        name: "distinct_aggregates",
        mode: "streaming",
        query: "SELECT COUNT(DISTINCT s) AS v, MAX(s) AS s FROM t GROUP BY k",
        totals: "30000,90000",
    },
    Case {
        name: "a_regular_join",
        mode: "streaming",
        query: "SELECT b.n - a.n AS v, LEAST(a.s, b.s) AS s FROM t a JOIN t b ON a.n + 7 = b.n",
        totals: "89993,629951",
    },
    Case {
        name: "an_outer_interval_join",
        mode: "streaming",
        query: "SELECT b.n - a.n AS v, LEAST(a.s, b.s) AS s FROM t a LEFT JOIN t b ON a.k = b.k
            AND b.ts BETWEEN a.ts + INTERVAL '1' SECOND AND a.ts + INTERVAL '45' SECOND",
        totals: "90000,1800000000",
    },
    Case {
        name: "top_n",
        mode: "streaming",
        query: "SELECT n / 30000 AS v, s FROM (SELECT n, s,
            ROW_NUMBER() OVER (PARTITION BY k ORDER BY n DESC) AS r FROM t) WHERE r <= 2",
        totals: "60000,90000",
    },
    Case {
        name: "deduplication",
        mode: "streaming",
        query: "SELECT n / 60000 AS v, s FROM (SELECT n, s,
            ROW_NUMBER() OVER (PARTITION BY n % 60000 ORDER BY ts DESC) AS r FROM t) WHERE r = 1",
        totals: "60000,30000",
    },
    Case {
        name: "hopping_windows",
        mode: "streaming",
        query: "SELECT COUNT(*) AS v, MAX(s) AS s FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts),
            INTERVAL '30' SECOND, INTERVAL '60' SECOND)) GROUP BY k, window_start, window_end",
        totals: "120000,180000",
    },
    Case {
        name: "sessions",
        mode: "streaming",
        query: "SELECT COUNT(*) AS v, MAX(s) AS s FROM TABLE(SESSION(TABLE t PARTITION BY k,
            DESCRIPTOR(ts), INTERVAL '31' SECOND)) GROUP BY k, window_start, window_end",
        totals: "30000,90000",
    },
    Case {
        name: "a_batch_aggregate",
        mode: "batch",
        query: "SELECT COUNT(*) AS v, s FROM t GROUP BY s",
        totals: "600000,600000",
    },
    Case {
        name: "a_batch_sort",
        mode: "batch",
        query: "SELECT n / 599990 AS v, s FROM t ORDER BY s OFFSET 599990",
        totals: "10,10",
    },
    Case {
        name: "a_batch_join",
        mode: "batch",
        query: "SELECT b.n - a.n AS v, LEAST(a.s, b.s) AS s FROM t a JOIN t b ON a.n + 7 = b.n",
        totals: "599993,4199951",
    },
    Case {
        name: "a_sorted_batch_join",
        mode: "batch",
        query: "SELECT v, LEAST(x, y) AS s FROM (SELECT b.n - a.n AS v, a.s AS x, b.s AS y
            FROM t a JOIN t b ON a.n + 7 = b.n ORDER BY y OFFSET 599983)",
        totals: "10,70",
    },
    Case {
        name: "a_batch_full_join",
        mode: "batch",
        query: "SELECT b.n - a.n AS v, COALESCE(a.s, b.s) AS s FROM t a FULL JOIN t b
            ON NULLIF(a.n, 5) + 7 = b.n AND a.k <> 9",
        totals: "600028,4199804",
    },
    Case {
        name: "a_batch_anti_join_with_a_limit",
        mode: "batch",
        query: "SELECT 1 AS v, s FROM t a WHERE NOT EXISTS (SELECT 1 FROM t b WHERE b.n = 2 * a.n)
            LIMIT 1000",
        totals: "1000,1000",
    },
];

pub(crate) fn trials() -> Vec<Trial> {
    let cases = CASES
        .iter()
        .map(|case| trial(format!("spilling::{}", case.name), move || exceeds_its_budget(case)));
    let others = [
        trial("spilling::a_full_disk_is_named", a_full_disk_is_named),
        trial("spilling::spilled_state_outlives_workers", spilled_state_outlives_workers),
    ];
    cases.chain(others).collect()
}

fn script(Case { mode, query, .. }: &Case) -> String {
    // Merging spilled batches takes more memory than fetching spilled keys.
    let table = match *mode {
        "batch" => {
            let table = TABLE.replace("89999", "599999").replace("32 mb", "128 mb");
            table + "SET 'parallelism.default' = '2';"
        }
        _ => TABLE.to_owned(),
    };
    format!(
        "{table} SET 'execution.runtime-mode' = '{mode}'; SET 'restart-strategy.type' = 'none';
         SELECT COUNT(NULLIF(CHAR_LENGTH(s), 0)) AS n, SUM(v) AS total FROM ({query});"
    )
}

async fn run(case: &Case, spill_limit: &str) -> Result<Ran, Failed> {
    let cluster = Cluster::new(program);
    let mut command = cluster.command(["sql", "--format", "csv", "-c", &script(case)]);
    Ok(ended(command.env("RAINSTORM_SPILL_LIMIT", spill_limit).spawn()?).await)
}

async fn exceeds_its_budget(case: &'static Case) -> Result<(), Failed> {
    expect_contains(&run(case, "0").await?.failure()?, "over the worker's budget")?;
    expect_equal(&run(case, "10 gb").await?.success()?, &format!("n,total\n{}\n", case.totals))
}

async fn a_full_disk_is_named() -> Result<(), Failed> {
    for case in [&CASES[1], &CASES[8]] {
        expect_contains(&run(case, "1 kb").await?.failure()?, "raise it with --spill-limit")?;
    }
    let cluster = Cluster::new(program);
    cluster.write("file", "");
    let refused = cluster.run(["master", "--spill-dir", "file/below"]).await.failure()?;
    expect_contains(&refused, "cannot create a spill file in file/below")
}

/// The first worker is killed, the second has a disk that is too small, and the third finishes.
async fn spilled_state_outlives_workers() -> Result<(), Failed> {
    let mut cluster = Cluster::new(program);
    cluster.start("m").await;
    let worker = async |limit: &str| {
        let flags = ["--weight", "0", "--spill-dir", "spill", "--spill-limit", limit];
        let arguments = [&["worker", "--slots", "2"], &flags[..]].concat();
        serving(&cluster, &arguments).await.0
    };
    let mut first = worker("10 gb").await;
    let text = format!(
        "{} SET 'execution.runtime-mode' = 'streaming'; SET 'pipeline.name' = 'large';
         CREATE TABLE latest (k BIGINT, n BIGINT, s STRING) WITH (
           'connector' = 'filesystem', 'path' = 'sdfs:///latest', 'format' = 'parquet');
         INSERT INTO latest SELECT k, COUNT(DISTINCT s), MAX(s) FROM t GROUP BY k;
         SELECT COUNT(*) AS keys, SUM(n) AS n, MIN(LEFT(s, 7)) AS s FROM latest;",
        TABLE.replace("100000000", "5000")
    );
    let running = cluster.spawn(["sql", "--format", "csv", "-c", &text]);
    let has_spilled = |job: &serde_json::Value| {
        job["spilled_bytes"].as_u64() > Some(0) && job["rows_in"].as_u64() > Some(60_000)
    };
    await_job(&cluster, has_spilled).await?;
    first.kill().await?;
    expect_equal(&cluster.path("spill").read_dir()?.count().to_string(), "0")?;
    let mut second = worker("1 kb").await;
    // Counting restarts is not enough: the job can fail on the first worker more than once.
    await_job(&cluster, |job| job.to_string().contains("--spill-limit")).await?;
    second.kill().await?;
    let _third = worker("10 gb").await;
    let ended = ended(running).await;
    expect_contains(&ended.stderr, "raise it with --spill-limit")?;
    expect_equal(&ended.success()?, "keys,n,s\n30000,90000,1060000\n")
}

async fn await_job(
    cluster: &Cluster,
    is_ready: impl Fn(&serde_json::Value) -> bool,
) -> Result<(), Failed> {
    let mut jobs = String::new();
    for _ in 0..600 {
        jobs = cluster.run(["jobs", "--format", "json"]).await.success()?;
        if jobs.lines().filter_map(|line| line.parse().ok()).any(|job| is_ready(&job)) {
            return Ok(());
        }
        pause(300).await;
    }
    Err(format!("no job got that far: {jobs}").into())
}
