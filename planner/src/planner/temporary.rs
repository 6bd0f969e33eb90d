//! Restores the temporary objects of a session from the copy that its client has.

use rainstorm_binder::context::Session;
use rainstorm_catalog::Catalog;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::parse;

use super::{Planner, ScriptPlanner};
use crate::stored;

impl Planner {
    /// Does the work of [`temporary_objects`](Self::temporary_objects), with the planner's own types.
    #[doc(hidden)]
    pub fn restore_temporary(&self, script: &str) -> Result<(Catalog, Vec<String>), SqlErrors> {
        let mut run = ScriptPlanner::new(self, Session::default(), "/");
        let mut lost = Vec::new();
        for parsed in parse::parse_script(script)? {
            if let Some(sequence) = stored::temporary_sequence(&parsed.statement) {
                run.session.temporary.put_relation(sequence);
                continue;
            }
            // Not checked: a view may refer to shared tables, which are not known here.
            let defined = run.define(&parsed.statement, false);
            lost.extend(defined.err().map(|errors| errors.to_string()));
        }
        Ok((run.session.temporary, lost))
    }
}
