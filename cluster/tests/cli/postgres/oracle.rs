//! Compares the dialect `postgres` with PostgreSQL's stored answers, which tests/postgres/README.md
//! describes.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::raw::Raw;
use super::server::{Server as _, start_postgres};

const NUMERIC: &str = ":1700";

fn corpus(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../tests/postgres").join(name)
}

/// Returns PostgreSQL's answer in the form of [`Raw`].
fn expected(answer: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or("∅").to_owned();
    let list = |values: &Value, item: &dyn Fn(&Value) -> String| {
        values.as_array().unwrap().iter().map(item).collect::<Vec<_>>().join("|")
    };
    if let Some(state) = answer.get("error") {
        return vec![format!("error {}", text(state))];
    }
    let Some(rows) = answer.get("rows") else { return vec![text(&answer["tag"])] };
    let columns = list(&answer["columns"], &|it| format!("{}:{}", text(&it[0]), it[1]));
    let rows = rows.as_array().unwrap().iter().map(|row| format!("row {}", list(row, &text)));
    std::iter::once(format!("columns {columns}")).chain(rows).collect()
}

/// Returns the error, or the columns and the rows, or the tag.
async fn ask(raw: &mut Raw, sql: &str) -> Vec<String> {
    let mut replies = raw.query(sql).await;
    replies.retain(|it| !it.starts_with("warning ") && !it.starts_with("ready "));
    if replies.last().unwrap().starts_with("error ") {
        return replies.split_off(replies.len() - 1);
    }
    replies.truncate((replies.len() - 1).max(1));
    replies
}

/// Puts the rows in order, and rounds each `numeric` to 15 digits.
fn normalized(sql: &str, mut replies: Vec<String>) -> Vec<String> {
    let are_numeric: Vec<_> = replies[0].split('|').map(|it| it.ends_with(NUMERIC)).collect();
    for row in &mut replies[1..] {
        let values = row["row ".len()..].split('|').enumerate().map(|(index, value)| {
            let number =
                value.parse::<f64>().ok().filter(|_| are_numeric.get(index) == Some(&true));
            number.map_or_else(|| value.to_owned(), |number| format!("{number:.14e}"))
        });
        *row = values.collect::<Vec<_>>().join("|");
    }
    in_order(sql, replies)
}

/// Sorts the rows unless the query does.
fn in_order(sql: &str, mut replies: Vec<String>) -> Vec<String> {
    let last = sql.rfind("ORDER BY").map(|start| &sql[start..]);
    if last.is_none_or(|rest| rest.matches(')').count() > rest.matches('(').count()) {
        replies[1..].sort();
    }
    replies
}

/// Returns a line for each statement of a family whose answer is not PostgreSQL's.
async fn compare(family: &str) -> Vec<String> {
    let server = start_postgres().await;
    let (mut raw, mut lines) = (server.raw().await, Vec::new());
    raw.rows(&fs::read_to_string(corpus("shop.sql")).unwrap()).await;
    for line in fs::read_to_string(corpus(&format!("answers/{family}.jsonl"))).unwrap().lines() {
        let answer: Value = serde_json::from_str(line).unwrap();
        let sql = answer["sql"].as_str().unwrap();
        let (wanted, found) = (expected(&answer), ask(&mut raw, sql).await);
        let is_error = |replies: &[String]| replies[0].starts_with("error ");
        let sorted = |replies: &[String]| replies.iter().cloned().collect::<BTreeSet<_>>();
        let verdict = match (is_error(&wanted), is_error(&found)) {
            // The first two characters of a SQLSTATE are its class.
            (true, true) if wanted[0][..8] == found[0][..8] => continue,
            (true, true) => format!("other error: {} for {}", &found[0][6..], &wanted[0][6..]),
            (false, true) => format!("refused: {}", raw.error[&'M']),
            _ if normalized(sql, wanted.clone()) != normalized(sql, found.clone()) => {
                let [found, wanted] = [found, wanted].map(|it| in_order(sql, it).join("; "));
                format!("DIFFERS: {found} for {wanted}")
            }
            _ if sorted(&wanted) != sorted(&found) => "other decimal places".to_owned(),
            _ => continue,
        };
        lines.push(format!("{sql}\n  {verdict}\n"));
    }
    lines
}

macro_rules! families {
    ($($family:ident)*) => {
        $(#[tokio::test]
        async fn $family() {
            let (family, found) = (stringify!($family), compare(stringify!($family)).await.concat());
            let path = corpus(&format!("exceptions/{family}.txt"));
            if std::env::var_os("RAINSTORM_UPDATE_DOCS").is_some() {
                fs::write(&path, &found).unwrap();
            }
            assert_eq!(found, fs::read_to_string(path).unwrap());
        })*

        #[test]
        fn every_family_is_compared() {
            assert_eq!(fs::read_dir(corpus("answers")).unwrap().count(), [$(stringify!($family)),*].len());
        }
    };
}

families!(aggregates arrays casts conditions dates formatting intervals json literals names numbers prepared queries
    regexp reports schemas sessions statements strings transactions values windows writing_with);
