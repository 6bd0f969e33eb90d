//! Stand-ins for the objects in a cloud that look like data of a table but are not read.

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::storage::s3;

use crate::table_root::TableRoot;

/// The hidden name that stands for an object which is named like the table's directory.
const NAMESAKE: &str = ".object-named-like-its-directory";

/// Returns the stand-in for an object that is named like the table's directory.
pub(crate) fn namesake(object: ObjectMeta) -> ObjectMeta {
    ObjectMeta { location: object.location.clone().join(NAMESAKE), ..object }
}

/// Returns whether the path of a listed file is a stand-in.
pub fn is_stand_in(path: &str) -> bool {
    path.ends_with(NAMESAKE) || s3::unreadable_path(path).is_some()
}

/// Returns whether a listed file stands for an unreadable object that the table's path selects.
pub(crate) fn is_unreadable_data(root: &TableRoot, file: &ObjectMeta) -> bool {
    s3::unreadable_path(root.relative(&file.location)).is_some_and(|name| {
        let names = name.split('/').filter(|name| !["", ".", ".."].contains(name));
        root.is_in_cloud() && root.holds(&names.collect::<Vec<_>>().join("/"))
    })
}

/// Returns the URL of the object that a stand-in is for, and why it is not read.
pub fn explain(root: &TableRoot, path: &Path) -> Option<(String, &'static str)> {
    if !root.is_in_cloud() {
        return None;
    }
    if path.filename() == Some(NAMESAKE) {
        let reason = "it is named like the table's directory; rename the object, or end the \
                      table's path with '/'";
        return Some((root.display(&root.path), reason));
    }
    let real = s3::unreadable_path(path.as_ref())?;
    Some((root.display(&real.escape_debug()), s3::UNREADABLE))
}
