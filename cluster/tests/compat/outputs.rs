//! What a running cluster offers to programs: exit codes, output fields, tables, settings and HTTP.

use std::fs;

use rainstorm_testing::{Cluster, interrupt, retry};
use regex::Regex;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;

use crate::commands::{attempt, jobs, json_lines, program};
use crate::http::{Response, request};
use crate::pins::{Facts, assert_kept, compare, pinned};

const TICKS: &str = "CREATE TEMPORARY TABLE ticks (n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
  WITH ('connector' = 'datagen', 'rows-per-second' = '100');
CREATE TEMPORARY TABLE nowhere (n BIGINT) WITH ('connector' = 'blackhole');";
const COUNTING: &str = "SET 'execution.checkpointing.interval' = '500 ms';
INSERT INTO nowhere SELECT COUNT(*) FROM ticks GROUP BY TUMBLE(ts, INTERVAL '1' SECOND);";
const FAILING: &str = "INSERT INTO nowhere SELECT n / (n - n) FROM ticks;";
const VALUES: &str = "SELECT 1 AS i, 1.5 AS d, CAST(2.5 AS DOUBLE) AS f, 'a' AS s, TRUE AS b,
  DATE '2020-01-02' AS `day`, TIMESTAMP '2020-01-02 03:04:05' AS ts, ARRAY[1] AS list;";

/// Starts a master and a worker, with a running job `counting` that has a checkpoint.
async fn running_cluster() -> Cluster {
    let mut cluster = Cluster::new(program);
    cluster.start("m1").await;
    cluster.start("w1").await;
    let files = [
        ("counting.sql", format!("{TICKS}{COUNTING}")),
        ("failing.sql", format!("{TICKS}{FAILING}")),
        ("unbounded.sql", format!("{TICKS}SELECT n FROM ticks;")),
        ("values.sql", VALUES.to_owned()),
        ("invalid.sql", "SELECT missing;".to_owned()),
        ("imported.log", r#"{"level":"warn","message":"pinned","user":"ada"}"#.to_owned() + "\n"),
        ("large", "x".repeat(100_000)),
    ];
    for (name, text) in files {
        fs::write(cluster.path(name), text).unwrap();
    }
    for command in [
        "submit counting.sql --name counting",
        "logs import imported.log --format json",
        "fs put large /data/large",
        "fs cat /data/large",
    ] {
        cluster.output(&words(command)).await;
    }
    retry(async || {
        let jobs = jobs(&cluster).await?;
        let has_checkpoint = jobs.iter().any(|job| job["checkpoint"].as_u64() > Some(1));
        has_checkpoint.then_some(()).ok_or_else(|| format!("no checkpoint: {jobs:?}"))
    })
    .await;
    cluster
}

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

/// Commands that succeed, are misused or fail. Those with `-h` use flags that the help hides.
const EXITING: &[&str] = &[
    "--version",
    "-V",
    "--help",
    "master --end-with-stdin -h",
    "worker --end-with-stdin -h",
    "submit --format json -h",
    "--data somewhere jobs -h",
    "no-such-command",
    "jobs --no-such-flag",
    "jobs --format no-such-format",
    "jobs --config missing.toml",
    "run",
    "run values.sql",
    "run values.sql --set no.such.key=1",
    "run missing.sql",
    "run failing.sql",
    "submit missing.sql",
    "submit counting.sql --name counting",
    "sql -c nonsense",
    "check values.sql",
    "check missing.sql",
    "check invalid.sql",
    "jobs counting",
    "jobs missing",
    "jobs remove counting",
    "cancel missing",
    "savepoint missing",
    "drain missing",
    "maintenance missing 0",
    "decommission missing",
    "masters remove missing",
    "masters backup backup",
    "masters restore missing --data restored",
    "logs --grep pinned",
    "logs --grep ^no.such.line$",
    "logs --grep (",
    "fs ls /data",
    "fs ls /missing",
    "fs cat /missing",
    "fs stat /missing",
    "fs rm /missing",
    "fs rm --force /missing",
    "fs rm /data",
    "fs put --create large /data/large",
    "fs fsck",
    "init --data m1",
];

/// Starts an unbounded query, and waits for its first line.
async fn unbounded_query(cluster: &Cluster) -> Child {
    let mut query = cluster.spawn(words("run unbounded.sql --format csv"));
    let mut lines = BufReader::new(query.stdout.as_mut().unwrap()).lines();
    lines.next_line().await.unwrap().unwrap();
    query
}

#[tokio::test]
async fn exit_codes_are_kept() {
    let cluster = running_cluster().await;
    let mut outputs = Vec::new();
    for command in EXITING {
        let output = cluster.command(words(command)).output().await.unwrap();
        outputs.push((format!("rainstorm {command}"), output));
    }

    let query = unbounded_query(&cluster).await;
    interrupt(&query).await;
    outputs.push(("an interrupted query".to_owned(), query.wait_with_output().await.unwrap()));

    let mut query = unbounded_query(&cluster).await;
    drop(query.stdout.take());
    let output = query.wait_with_output().await.unwrap();
    outputs.push(("a query whose output is closed".to_owned(), output));

    let facts = outputs
        .iter()
        .map(|(command, output)| format!("{command} exits with {}", output.status.code().unwrap()));
    assert_kept("exit_codes", &facts.collect());
}

/// Commands with `--format csv` and `--format json`.
const TABULAR: &[&str] = &[
    "jobs",
    "jobs counting",
    "members",
    "masters",
    "ring",
    "config",
    "fs df",
    "fs cache",
    "run values.sql",
];
/// Commands with `--format json` only.
const JSON_ONLY: &[&str] = &["logs --grep ^pinned", "nexmark --queries q0 --events 100"];
const STATEMENTS: &[&str] = &[
    "SHOW TABLES",
    "SHOW VIEWS",
    "SHOW MATERIALIZED VIEWS",
    "SHOW CREATE TABLE t",
    "SHOW JOBS",
    "SHOW MEMBERS",
    "SHOW FUNCTIONS",
    "SHOW USERS",
    "SHOW TOKENS",
    "SHOW SECRETS",
    "SET",
    "DESCRIBE rainstorm.files",
];
/// Gives each of the [`STATEMENTS`] a row to show.
const OBJECTS: &str = "CREATE TABLE t (n INT) WITH ('connector' = 'blackhole');
CREATE VIEW v AS SELECT 1 AS n; CREATE MATERIALIZED VIEW m AS SELECT 1 AS n; CREATE SECRET s AS 's';
CREATE USER ada PASSWORD 'ada-password'; CREATE TOKEN t FOR ada EXPIRES IN '1 d'";

/// Adds the name and type of each field that is not null.
fn add_fields(facts: &mut Facts, prefix: &str, object: &Value) {
    for (name, value) in object.as_object().unwrap() {
        let kind = match value {
            Value::Null => continue,
            Value::Bool(_) => "a boolean",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
            Value::Array(_) => "an array",
            Value::Object(_) => {
                add_fields(facts, &format!("{prefix}{name}."), value);
                "an object"
            }
        };
        facts.insert(format!("{prefix}{name} is {kind}"));
    }
}

async fn output_facts(cluster: &Cluster) -> Result<Facts, String> {
    let mut facts = Facts::new();
    let statements = STATEMENTS.iter().map(|statement| (vec!["sql", "-c", *statement], true));
    let tabular = TABULAR.iter().map(|command| (words(command), true));
    let json_only = JSON_ONLY.iter().map(|command| (words(command), false));
    for (command, has_csv) in statements.chain(tabular).chain(json_only) {
        let name = command.join(" ");
        let json = attempt(cluster, &[&command[..], &["--format", "json"]].concat()).await?;
        for row in json_lines(&json) {
            add_fields(&mut facts, &format!("{name}: JSON field "), &row);
        }
        if has_csv {
            let csv = attempt(cluster, &[&command[..], &["--format", "csv"]].concat()).await?;
            let columns = (1..).zip(csv.lines().next().unwrap_or_default().split(','));
            facts.extend(columns.map(|(n, column)| format!("{name}: CSV column {n} is {column}")));
        }
    }
    // Each kind of event has fields of its own. Only those of all events are pinned.
    let events = attempt(cluster, &words("jobs counting --events --format json")).await?;
    let fields = json_lines(&events).into_iter().map(|event| {
        let mut fields = Facts::new();
        add_fields(&mut fields, "jobs counting --events: JSON field ", &event);
        fields
    });
    facts.extend(fields.reduce(|shared, fields| &shared & &fields).unwrap_or_default());
    Ok(facts)
}

#[tokio::test]
async fn output_fields_are_kept() {
    let cluster = running_cluster().await;
    cluster.output(&["sql", "-c", OBJECTS]).await;
    // A failed job has an end and an error.
    attempt(&cluster, &words("run failing.sql --name failing")).await.unwrap_err();
    retry(async || compare("outputs", &output_facts(&cluster).await?)).await;
}

const SYSTEM_TABLES: &[&str] = &[
    "rainstorm.checkpoints",
    "rainstorm.chunks",
    "rainstorm.files",
    "rainstorm.functions",
    "rainstorm.jobs",
    "rainstorm.logs",
    "rainstorm.materialized_views",
    "rainstorm.members",
    "rainstorm.metrics",
    "rainstorm.operators",
    "rainstorm.relations",
    "rainstorm.sessions",
    "rainstorm.settings",
    "rainstorm.sources",
    "rainstorm.tasks",
    "information_schema.columns",
    "information_schema.schemata",
    "information_schema.tables",
    "information_schema.views",
];

async fn query(cluster: &Cluster, sql: &str) -> Vec<Value> {
    json_lines(&cluster.output(&["sql", "--format", "json", "-c", sql]).await)
}

#[tokio::test]
async fn columns_of_system_tables_are_kept() {
    let mut cluster = Cluster::new(program);
    cluster.start("m1").await;
    let mut facts = Facts::new();
    for table in SYSTEM_TABLES {
        for (n, column) in (1..).zip(query(&cluster, &format!("DESCRIBE {table}")).await) {
            let [name, kind] = ["name", "type"].map(|field| column[field].as_str().unwrap());
            facts.insert(format!("{table} column {n} is {name} {kind}"));
        }
    }
    assert_kept("system_tables", &facts);
}

#[tokio::test]
async fn settings_are_kept() {
    let mut cluster = Cluster::new(program);
    cluster.start("m1").await;
    let settings = query(&cluster, "SET").await;
    let keys = settings.iter().map(|row| format!("SET lists {}", row["key"].as_str().unwrap()));
    assert_kept("settings", &keys.collect());
    for statements in pinned("settings.sql") {
        cluster.output(&["sql", "-c", &statements]).await;
    }
}

async fn http_facts(cluster: &Cluster) -> Facts {
    let label = Regex::new(r#"(\w+)="([^"]*)""#).unwrap();
    let mut facts = Facts::new();
    for (role, address) in [("master", cluster.address("m1")), ("worker", cluster.address("w1"))] {
        for path in ["/healthz", "/readyz", "/metrics"] {
            let Response { status, head, body } =
                request(address, &format!("GET {path}"), &[], "").await;
            facts.insert(format!("{role} answers GET {path} with {status}"));
            for line in head.lines().chain(body.lines()) {
                if let Some(kind) = line.strip_prefix("content-type: ") {
                    facts.insert(format!("{role} answers GET {path} in {kind}"));
                } else if let Some(metric) = line.strip_prefix("# TYPE ") {
                    facts.insert(format!("{role} metric {}", metric.replace(' ', " is a ")));
                } else if line.starts_with("rainstorm_") {
                    let name = line.split(['{', ' ']).next().unwrap();
                    facts.insert(format!("{role} series {name}"));
                    for (_, [key, value]) in label.captures_iter(line).map(|it| it.extract()) {
                        let value =
                            if key == "state" { format!("={value}") } else { String::new() };
                        facts.insert(format!("{role} series {name} has label {key}{value}"));
                    }
                }
            }
        }
    }
    facts
}

#[tokio::test]
async fn routes_and_metrics_are_kept() {
    let cluster = running_cluster().await;
    retry(async || compare("http", &http_facts(&cluster).await)).await;
}
