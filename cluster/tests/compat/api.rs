//! The routes of the HTTP API with their parameters, statuses and fields, as OpenAPI describes them.

use rainstorm_testing::Cluster;
use serde_json::Value;

use crate::commands::{http_address, program, start};
use crate::http::request;
use crate::pins::{Facts, assert_kept};

/// The keys of prose, which may change.
const PROSE: [&str; 7] = ["description", "summary", "title", "example", "examples", "info", "tags"];

/// Adds the path to each value of the description. The order of an array's elements does not count.
fn add_facts(facts: &mut Facts, path: &str, value: &Value) {
    match value {
        Value::Object(fields) => {
            // A field of a request or response may have the name of a key of prose.
            let is_prose = |key: &str| PROSE.contains(&key) && !path.ends_with(" properties");
            facts.insert(path.to_owned());
            for (key, field) in fields.iter().filter(|(key, _)| !is_prose(key)) {
                add_facts(facts, &format!("{path} {key}"), field);
                // A parameter that gains an alternative still accepts what it did.
                if key == "anyOf" && path.contains(" parameters ") {
                    add_facts(facts, path, field);
                }
            }
        }
        Value::Array(elements) => {
            for element in elements {
                let name = element["name"].as_str().map(|name| format!("{path} {name}"));
                add_facts(facts, name.as_deref().unwrap_or(path), element);
            }
        }
        value => drop(facts.insert(format!("{path} is {value}"))),
    }
}

#[tokio::test]
async fn routes_and_fields_of_the_api_are_kept() {
    let mut cluster = Cluster::new(program);
    start(&mut cluster, "m1", true).await;
    let response = request(&http_address(&cluster), "GET /api/v1/openapi.json", &[], "").await;
    let description: Value = serde_json::from_str(&response.body).unwrap();
    let mut facts = Facts::new();
    for part in ["paths", "components"] {
        add_facts(&mut facts, part, &description[part]);
    }
    assert_kept("api", &facts);
}
