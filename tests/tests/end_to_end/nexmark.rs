//! The `rainstorm nexmark` command.

use libtest_mimic::{Failed, Trial};
use rainstorm_testing::Cluster;

use super::program::{expect_contains, program, trial};

const QUERIES: [&str; 28] = [
    "q0", "q1", "q2", "q3", "q4", "q5", "q6", "q7", "q8", "q9", "q10", "q11", "q12", "q13", "q14",
    "q15", "q16", "q17", "q18", "q19", "q20", "q21", "q22", "q23", "cep0", "cep1", "cep2", "cep3",
];

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial("nexmark::every_query_is_measured", every_query_is_measured),
        trial("nexmark::an_unknown_query_is_refused", an_unknown_query_is_refused),
    ]
}

async fn every_query_is_measured() -> Result<(), Failed> {
    let arguments = ["nexmark", "--queries", "all", "--events", "20000", "--format", "json"];
    let printed = Cluster::new(program).run(arguments).await.success()?;
    for query in QUERIES {
        let line = printed.lines().find(|line| line.contains(&format!("\"{query}\"")));
        let line = line.ok_or_else(|| Failed::from(format!("no {query} in\n{printed}")))?;
        for field in
            ["rows_out", "wall_seconds", "cpu_seconds", "events_per_second", "peak_memory_bytes"]
        {
            expect_contains(line, field)?;
        }
        expect_contains(line, "\"events\":20000")?;
    }
    Ok(())
}

async fn an_unknown_query_is_refused() -> Result<(), Failed> {
    let errors = Cluster::new(program).run(["nexmark", "--queries", "q99"]).await.failure()?;
    expect_contains(&errors, "q99")
}
