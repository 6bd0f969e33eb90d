//! Which project an object belongs to.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_sql_service::{ProjectHost, ProjectRecord};

use crate::declaration::{Declaration, Project};
use crate::object::{Kind, Object};
use crate::problem::{Problems, Result};

/// The recorded objects, as one project sees them.
pub(crate) struct Owners {
    pub(crate) own: BTreeSet<Object>,
    /// The names of the projects of the other objects.
    others: BTreeMap<Object, String>,
}

impl Owners {
    pub(crate) async fn read(host: &ProjectHost, project: &Project) -> Result<Self> {
        let mut owners = Self { own: BTreeSet::new(), others: BTreeMap::new() };
        for (owner, record) in host.projects().await? {
            for (kind, name) in record.objects {
                let unknown =
                    || format!("project '{owner}' has a {kind}, which this release does not know");
                let kind = Kind::named(&kind).ok_or_else(|| Problems::new(unknown()))?;
                if owner == project.request.name {
                    owners.own.insert(Object { kind, name });
                } else {
                    owners.others.insert(Object { kind, name }, owner.clone());
                }
            }
        }
        Ok(owners)
    }

    pub(super) fn is_foreign(&self, object: &Object) -> bool {
        self.others.contains_key(object)
    }

    /// Fails unless the project may change a declared object that exists.
    pub(super) fn check_own(&self, project: &Project, declaration: &Declaration) -> Result<()> {
        let Declaration { object, place, .. } = declaration;
        match self.others.get(object) {
            _ if self.own.contains(object) => Ok(()),
            Some(owner) => Err(place
                .problem(format!("{object} belongs to project '{owner}'"))
                .with_help("if this is that project, give its name with --name")),
            None if project.request.adopts => Ok(()),
            None => Err(place
                .problem(format!("{object} exists, and belongs to no project"))
                .with_help("add --adopt to take it over")),
        }
    }
}

pub(crate) fn record_of<'a>(objects: impl IntoIterator<Item = &'a Object>) -> ProjectRecord {
    let entry = |object: &Object| (object.kind.name().to_owned(), object.name.clone());
    ProjectRecord { objects: objects.into_iter().map(entry).collect() }
}
