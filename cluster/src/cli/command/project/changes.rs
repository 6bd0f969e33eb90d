//! Prints the changes of a plan.

use std::fmt::Write as _;

use rainstorm_project::Action;
use rainstorm_proto::current::projects::{ObjectChange, ProjectRequest};
use serde_json::json;

pub(super) fn is_change(change: &ObjectChange) -> bool {
    change.action != Action::Unchanged.name()
}

pub(super) fn text(request: &ProjectRequest, changes: &[ObjectChange]) -> String {
    let mut text = String::new();
    for ObjectChange { kind, name, action, reasons, cost, output, loss } in changes {
        // Writing into a string does not fail.
        let _ = writeln!(text, "{action:<10}  {kind} {name}");
        let is_allowed =
            request.allowed_losses.iter().any(|allowed| allowed.eq_ignore_ascii_case(name));
        let flag = if is_allowed { String::new() } else { format!(" (needs --allow-loss {name})") };
        let labelled = [("cost", cost, ""), ("output", output, ""), ("loses", loss, &*flag)];
        let labelled = labelled.into_iter().filter(|(_, value, _)| !value.is_empty());
        for line in reasons
            .iter()
            .cloned()
            .chain(labelled.map(|(label, value, rest)| format!("{label}: {value}{rest}")))
        {
            let _ = writeln!(text, "{:14}{line}", "");
        }
    }
    let count = changes.iter().filter(|change| is_change(change)).count();
    let verb = if request.applies { "changed" } else { "would change" };
    let _ = writeln!(text, "{}: {count} of {} objects {verb}", request.name, changes.len());
    text
}

pub(super) fn json(request: &ProjectRequest, changes: &[ObjectChange]) -> String {
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let object = |change: &ObjectChange| {
        json!({
            "kind": change.kind,
            "name": change.name,
            "action": change.action,
            "reasons": change.reasons,
            "cost": given(&change.cost),
            "output": given(&change.output),
            "loss": given(&change.loss),
        })
    };
    let objects: Vec<_> = changes.iter().map(object).collect();
    let has_changes = changes.iter().any(is_change);
    format!(
        "{:#}\n",
        json!({ "project": request.name, "has_changes": has_changes, "objects": objects })
    )
}
