//! Edits a project at random, and applies it under writes and kills.

use std::cell::Cell;
use std::collections::BTreeMap;

use rainstorm_testing::{Cluster, ended, pause, retry};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::{actions, write_project};
use crate::program;

const ROUNDS: usize = 5;
const ALLOWED: [&str; 2] = ["--allow-loss=sales", "--allow-loss=optional"];
/// Whichever version they have, these views agree if they switch together.
const AGREEMENT: &str = "SELECT COALESCE((SELECT SUM(total) FROM totals), 0) - COALESCE((SELECT total FROM overall), 0)";

/// Each declaration has several versions.
const PARTS: [&[&str]; 8] = [
    &[
        "CREATE TABLE sales (id INT PRIMARY KEY, shop INT, amount INT)",
        "CREATE TABLE sales (id INT PRIMARY KEY, shop INT, amount INT, note STRING DEFAULT 'none')",
    ],
    &[
        "CREATE FUNCTION gross(net INT) RETURNS INT RETURN net * 2",
        "CREATE FUNCTION gross(net INT) RETURNS INT RETURN net + 7",
    ],
    &[
        "CREATE VIEW counted AS SELECT shop, gross(amount) AS amount FROM sales",
        "CREATE VIEW counted AS SELECT shop, amount FROM sales WHERE amount > 30",
        "CREATE MATERIALIZED VIEW optional AS SELECT * FROM sales; CREATE VIEW counted AS SELECT * FROM optional",
    ],
    &[
        "CREATE MATERIALIZED VIEW totals AS SELECT shop, SUM(amount) AS total, COUNT(*) AS sales FROM counted GROUP BY shop",
        "CREATE MATERIALIZED VIEW totals AS SELECT shop, COUNT(*) AS n, SUM(amount) AS total FROM counted GROUP BY shop",
        "CREATE MATERIALIZED VIEW totals AS SELECT shop, SUM(amount) AS total FROM counted GROUP BY shop HAVING COUNT(*) > 3",
        "CREATE MATERIALIZED VIEW totals AS SELECT shop % 2 AS shop, SUM(amount) AS total FROM counted GROUP BY shop % 2",
    ],
    &[
        "CREATE MATERIALIZED VIEW overall AS SELECT SUM(total) AS total FROM totals",
        "CREATE MATERIALIZED VIEW overall AS SELECT SUM(total) AS total, COUNT(*) AS shops FROM totals",
    ],
    &[
        "CREATE MATERIALIZED VIEW best AS SELECT * FROM totals WHERE total > 200",
        "CREATE MATERIALIZED VIEW best FRESHNESS = INTERVAL '5' SECOND AS SELECT * FROM totals WHERE total > 200",
        "CREATE MATERIALIZED VIEW best AS SELECT s.id, t.total FROM sales s JOIN totals t ON s.shop = t.shop",
    ],
    &["CREATE INDEX by_shop ON sales (shop)", "CREATE INDEX by_shop ON sales (shop, amount)", ""],
    &["CREATE INDEX by_total ON totals (total)", ""],
];

/// Writes the chosen versions in a random order.
fn write(cluster: &Cluster, versions: &[usize], random: &mut StdRng) {
    let mut statements: Vec<_> =
        PARTS.iter().zip(versions).map(|(part, version)| part[*version]).collect();
    statements.shuffle(random);
    let (first, second) = statements.split_at(random.random_range(0..PARTS.len()));
    let second = second.join(";\n-- A comment.\n").replace(" FROM ", "\n  from ");
    write_project(cluster, "p", &[("a.sql", &first.join(";\n")), ("b.sql", &second)]);
}

/// Returns the job of each materialized view, once no draft is left.
async fn jobs_of_views(cluster: &Cluster) -> BTreeMap<String, String> {
    retry(async || {
        let ran = cluster.attempt("SELECT name, job_id FROM rainstorm.materialized_views").await;
        let rows = ran.success()?;
        let jobs = rows.lines().skip(1).filter_map(|row| row.split_once(','));
        let jobs = jobs.map(|(name, job)| (name.to_owned(), job.to_owned())).collect();
        if rows.contains("(replacement)") { Err(rows) } else { Ok(jobs) }
    })
    .await
}

/// Writes and reads until `is_done`.
async fn keep_busy(cluster: &Cluster, is_done: &Cell<bool>, mut random: StdRng) {
    while !is_done.get() {
        let [id, shop, amount, deleted] =
            [40, 5, 100, 60].map(|limit| random.random_range(0..limit));
        cluster
            .sql(&format!(
                "INSERT INTO sales (id, shop, amount) VALUES ({id}, {shop}, {amount}) \
                 ON CONFLICT (id) DO UPDATE SET amount = {amount}; DELETE FROM sales WHERE id = {deleted}"
            ))
            .await;
        let read = cluster.attempt(AGREEMENT).await;
        assert!(
            read.rows() == ["0"]
                || ["may disagree", "run it again"]
                    .iter()
                    .any(|notice| read.stderr.contains(notice)),
            "{}{}",
            read.stdout,
            read.stderr
        );
    }
}

/// Applies the project twice at once, and checks the plan against what has happened.
async fn apply_and_check(cluster: &Cluster) {
    let before = jobs_of_views(cluster).await;
    let run = |command| cluster.run([&[command, "p", "--format", "json"], &ALLOWED[..]].concat());
    let planned = actions(&run("plan").await);
    let (one, other) = tokio::join!(run("apply"), run("apply"));
    let mut applied = [actions(&one), actions(&other)];
    applied.sort_by_key(|actions| *actions != planned);
    assert_eq!(applied[0], planned);
    assert!(applied[1].values().all(|action| action == "unchanged"), "{applied:?}");
    let after = jobs_of_views(cluster).await;
    for name in before.keys().chain(after.keys()) {
        let allowed: &[&str] = match (before.get(name), after.get(name)) {
            (None, _) => &["created"],
            (_, None) => &["dropped"],
            (old, new) if old == new => &["unchanged", "altered"],
            _ => &["state-kept", "rebuilt"],
        };
        assert!(allowed.contains(&planned[name].as_str()), "{name}: {planned:?}");
    }
}

async fn compare_with_a_new_cluster(cluster: &Cluster, data: &str) {
    let views = "FLUSH; SELECT * FROM totals ORDER BY 1, 2; SELECT * FROM overall; SELECT * FROM best ORDER BY 1, 2";
    let rows = cluster.sql("SELECT id, shop, amount FROM sales").await.join("), (");
    cluster.write(
        "views.sql",
        &format!("INSERT INTO sales (id, shop, amount) VALUES ({rows}); {views}"),
    );
    cluster.succeeds(&format!("apply p --data {data}")).await;
    let expected = cluster.succeeds(&format!("sql --data {data} --format csv -f views.sql")).await;
    assert_eq!(cluster.csv(views).await, expected);
}

#[tokio::test]
async fn a_project_that_is_edited_at_random_has_the_views_of_a_new_cluster() {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut cluster = Cluster::with_worker(program, "1", &[]).await;
    let mut versions = [0; PARTS.len()];
    write(&cluster, &versions, &mut random);
    apply_and_check(&cluster).await;
    cluster
        .sql("INSERT INTO sales SELECT n, n % 5, n * 3 FROM generate_series(30, 70) AS s (n)")
        .await;
    for round in 0..ROUNDS {
        for (version, part) in versions.iter_mut().zip(PARTS) {
            if random.random_bool(0.5) {
                *version = random.random_range(0..part.len());
            }
        }
        println!("round {round}: {versions:?}");
        write(&cluster, &versions, &mut random);
        if random.random_bool(0.6) {
            let mut client = cluster.spawn([&["apply", "p"], &ALLOWED[..]].concat());
            pause(random.random_range(50..700)).await;
            if random.random_bool(0.3) {
                cluster.kill("m").await;
                cluster.start("m").await;
            }
            drop(client.start_kill());
            ended(client).await;
            // This waits for the turn of the interrupted run.
            write_project(&cluster, "empty", &[("a.sql", "")]);
            retry(async || cluster.run(["apply", "empty"]).await.success()).await;
        }
        let is_done = Cell::new(false);
        let apply = async {
            Box::pin(apply_and_check(&cluster)).await;
            is_done.set(true);
        };
        tokio::join!(apply, keep_busy(&cluster, &is_done, StdRng::seed_from_u64(random.random())));
        compare_with_a_new_cluster(&cluster, &format!("new-{round}")).await;
    }
}
