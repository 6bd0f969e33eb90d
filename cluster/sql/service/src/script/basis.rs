//! What a kept plan depends on. A change of any other object leaves the plan valid.

use std::sync::{Arc, Mutex, Weak};

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Difference, Namespace, Relation};
use rainstorm_planner::Needs;
use rainstorm_planner::users::{Role, User};

use crate::planning::{Planned, ScriptPlanner, Seen};
use crate::session::catalog::Snapshot;

/// The definitions and privileges that a plan was made with.
pub(super) struct Basis {
    /// The last version of the catalog for which the plan is known to be valid.
    catalog: Mutex<(Weak<Snapshot>, Catalog)>,
    /// The tables and views that it uses, without their schemas. A new object of such a name may hide
    /// one of them.
    names: Vec<String>,
    path: Vec<String>,
    user: Option<User>,
    needs: Needs,
}

impl Basis {
    /// Returns `None` for a script without a session.
    pub(super) fn of<'a>(
        planned: &Planned,
        relations: impl IntoIterator<Item = &'a str>,
    ) -> Option<Self> {
        let snapshot = planned.shared_catalog()?;
        Some(Self {
            catalog: Mutex::new((Arc::downgrade(snapshot), snapshot.catalog.clone())),
            names: relations.into_iter().map(|name| last_part(name).to_owned()).collect(),
            path: planned.session_state()?.settings.search_path().map(str::to_owned).collect(),
            user: planned.user.clone(),
            needs: planned.needs.clone(),
        })
    }

    /// Returns whether planning the statement again for this user would give the same plan.
    pub(super) async fn holds(
        &self,
        identity: Option<&str>,
        transaction: Option<&str>,
        planner: &ScriptPlanner,
    ) -> bool {
        let Ok(Seen { snapshot, conflict: None, .. }) = planner.seen_by(transaction).await else {
            return false;
        };
        if identity != self.user.as_ref().map(|user| user.identity.as_str())
            || !self.advance(&snapshot)
        {
            return false;
        }
        if self.user.is_none() && self.needs.is_empty() {
            return true;
        }
        let Ok(accounts) = planner.users.for_planner().await else { return false };
        self.user.as_ref().is_none_or(|user| accounts.role(&user.identity) == Some(user.role))
            && (self.needs.is_empty()
                || self.needs.check_for(identity, &snapshot.catalog, &accounts).is_ok())
    }

    /// Moves to another version of the catalog, unless one of its definitions differs there.
    fn advance(&self, snapshot: &Arc<Snapshot>) -> bool {
        let (known, catalog) = &mut *lock(&self.catalog);
        if known.as_ptr() == Arc::as_ptr(snapshot) {
            return true;
        }
        let matters = |Difference { namespace, name, change, .. }: &Difference| match namespace {
            // What a user without a role is told depends on its grants.
            _ if change.is_none() => self.user.as_ref().is_some_and(|user| user.role == Role::None),
            // A view may be used through another, and a unique index also restricts the tables that share its rows.
            Namespace::Relation => {
                self.names.iter().any(|it| it.eq_ignore_ascii_case(last_part(name)))
                    // A plan has the labels of the enums of its columns.
                    || matches!(catalog.exact_relation(name), Some(Relation::View(_) | Relation::Enum(_)))
                    || snapshot
                        .catalog
                        .exact_table(name)
                        .is_some_and(|table| table.unique_indexes().next().is_some())
            }
            // A search path whose schemas do not exist means `public`.
            Namespace::Schema => {
                self.path.iter().any(|it| it.eq_ignore_ascii_case(name) || it == "$user")
            }
            Namespace::Function => true,
            Namespace::Role => false,
        };
        let is_valid = !snapshot.catalog.differences_since(catalog).iter().any(matters);
        if is_valid {
            (*known, *catalog) = (Arc::downgrade(snapshot), snapshot.catalog.clone());
        }
        is_valid
    }
}

fn last_part(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}
