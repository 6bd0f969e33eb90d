//! The paths at which a cluster keeps its own data in SDFS.
//!
//! The rules name files and not whole directories, because users' tables may lie beside them: at
//! `/members`, say, or at `/catalog/products`.

use object_store::path::Path;

/// The directories of SDFS that contain system data.
pub const SYSTEM_DIRECTORIES: [&str; 5] = ["_logs", "_uploads", "catalog", "jobs", "members"];

/// Returns whether a path of SDFS is system data: a file of the cluster's own, or a directory that
/// has only such files. A new kind of system data must be added here.
#[must_use]
pub fn is_system_path(path: &Path) -> bool {
    let mut segments = path.as_ref().split('/');
    matches!(
        (segments.next(), segments.next(), segments.next()),
        (Some("_logs" | "_uploads"), _, _)
            | (
                Some("catalog"),
                Some(
                    "default"
                        | "_dropped"
                        | "_dropped_tables"
                        | "_http"
                        | "_leases"
                        | "_pages"
                        | "_positions"
                        | "_purges"
                        | "_secrets"
                        | "_settings"
                        | "_status"
                        | "_temporary"
                        | "_timeline"
                        | "_users"
                ),
                _
            )
            | (Some("members"), Some("admin-states"), _)
            | (
                Some("jobs"),
                Some(_),
                Some("_record" | "_s3" | "known" | "run" | "steps" | "stopped" | "submitted")
            )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_data_is_told_from_tables_beside_it() {
        let is_system = |path: &str| is_system_path(&Path::from(path));
        for path in [
            "catalog/default",
            "catalog/_secrets/kafka",
            "catalog/_status/7",
            "catalog/_users",
            "jobs/a/_record",
            "jobs/a/_s3/location",
            "jobs/a/run",
            "jobs/a/stopped",
            "jobs/a/steps",
            "jobs/a/steps/1/manifests/2",
            "members/admin-states",
            "_logs",
            "_uploads/1/2",
        ] {
            assert!(is_system(path), "{path}");
        }
        for path in ["", "jobs", "jobs/2024/a.csv", "jobs2/a/run", "catalog/products", "t/_logs"] {
            assert!(!is_system(path), "{path}");
        }
    }
}
