//! Generates `docs/metrics.md` from the declarations of the metric families.

use rainstorm_node::metric_families;

use super::{assert_current, code_list, escape, table};

/// The page's prose, with a placeholder for the table.
const TEMPLATE: &str = include_str!("metrics.md.in");

#[test]
fn the_metrics_page_matches_the_code() {
    let rows = metric_families().into_iter().map(|family| {
        vec![
            format!("`{}`", family.name),
            family.kind.to_string(),
            code_list(family.labels),
            family.scope.to_string(),
            escape(family.help),
        ]
    });
    let metrics = table(&["name", "type", "labels", "exported by", "description"], rows);
    assert_current("docs/metrics.md", &TEMPLATE.replace("{metrics}", &metrics));
}
