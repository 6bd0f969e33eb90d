//! Records in SDFS how the nodes reach a script's directory in a cloud.

use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_base::format::Format;
use rainstorm_core::storage::s3::{Options, QUALIFIER, Service, shown};
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::json;

const VERSION: u16 = 1;
const FORMAT: Format = Format::new("S3 settings", VERSION as u32);

#[derive(Serialize, Deserialize)]
struct Access {
    format: u16,
    /// The `s3.*`, `azure.*` and `gcs.*` settings. Keys are references, never values.
    options: Options,
}

pub(super) fn is_in_cloud(path: &Path) -> bool {
    Service::of_path(path).is_some()
}

/// Returns the settings that reach a path in or below a `steps` directory in a cloud.
pub(super) async fn read(sdfs: &dyn ObjectStore, path: &Path) -> Result<Options> {
    let found = json::read::<Access>(sdfs, &file_of(path)?, FORMAT).await?;
    found.map(|(access, _)| access.options).ok_or_else(|| {
        Error::Invalid(format!("no job of this cluster keeps checkpoints at {}", shown(path)))
    })
}

pub(super) async fn write(sdfs: &dyn ObjectStore, path: &Path, options: &Options) -> Result<()> {
    json::write(sdfs, &file_of(path)?, &Access { format: VERSION, options: options.clone() }).await
}

/// Returns the file for a path of the form `s3:/<directory>/<name>/steps/…`. Any other scheme
/// is part of the file's name.
fn file_of(path: &Path) -> Result<Path> {
    let segments: Vec<_> =
        path.as_ref().split('/').skip_while(|segment| *segment == QUALIFIER).collect();
    let steps = segments.iter().rposition(|segment| *segment == "steps").unwrap_or(0);
    let Some((name, directory)) = segments[..steps].split_last() else {
        return Err(Error::Invalid(format!("{} is not the path of a checkpoint", shown(path))));
    };
    Ok(Path::from_iter(["jobs", *name, "_s3", &format!("access,{}", directory.join(","))]))
}
