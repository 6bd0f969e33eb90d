//! Generates messages and services, without an installed protoc.
//!
//! The documented modules come from `released.binpb`, the `FileDescriptorSet` of release 0.4.0, which
//! never changes. The module `current` comes from `proto/*.proto`.

mod changes;
mod example;

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use protox::prost::Message as _;
use protox::prost_reflect::prost_types::FileDescriptorSet;
use tonic_prost_build::Builder;

const FILES: [&str; 15] = [
    "chunks.proto",
    "client.proto",
    "files.proto",
    "graph.proto",
    "log.proto",
    "logs.proto",
    "master.proto",
    "masters.proto",
    "membership.proto",
    "monitor.proto",
    "projects.proto",
    "queries.proto",
    "replicas.proto",
    "session.proto",
    "worker.proto",
];

/// The messages that job records store as JSON, under their field names.
const STORED: [&str; 7] = [
    ".rainstorm.client.v1.Checkpoint",
    ".rainstorm.client.v1.ExecuteRequest",
    ".rainstorm.client.v1.Job",
    ".rainstorm.client.v1.Restore",
    ".rainstorm.monitor.v1.SourceCounts",
    ".rainstorm.monitor.v1.SplitWatermark",
    ".rainstorm.monitor.v1.TableWatermark",
];
const SERDE: &str = "#[derive(serde::Serialize, serde::Deserialize)] #[serde(default)]";
const UNLESS_EMPTY: &str = "#[serde(skip_serializing_if = \"Vec::is_empty\")]";
const UNLESS_EMPTY_TEXT: &str = "#[serde(skip_serializing_if = \"String::is_empty\")]";

#[expect(clippy::print_stdout, reason = "Cargo reads the output")]
fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let released = FileDescriptorSet::decode(include_bytes!("released.binpb").as_slice())?;
    generate_changes(&released, protox::compile(FILES, ["proto"])?, &out.join("current"))?;
    generate_changes(&released, example::extended(released.clone()), &out.join("example"))?;
    Ok(builder().compile_fds(released)?)
}

fn builder() -> Builder {
    let builder = tonic_prost_build::configure()
        .bytes(".")
        .field_attribute(".rainstorm.client.v1.Job.tasks", "#[serde(skip)]")
        .field_attribute(".rainstorm.client.v1.Job.stages", "#[serde(skip)]")
        .field_attribute(".rainstorm.client.v1.Job.edges", "#[serde(skip)]")
        .field_attribute(".rainstorm.monitor.v1.SourceCounts.is_blocked", "#[serde(skip)]")
        .field_attribute(".rainstorm.client.v1.Job.user", UNLESS_EMPTY_TEXT)
        .field_attribute(".rainstorm.client.v1.Job.restart_times_ms", UNLESS_EMPTY);
    STORED.iter().fold(builder, |builder, name| builder.type_attribute(name, SERDE))
}

/// Generates the declarations of `current` that the released types cannot represent.
fn generate_changes(
    released: &FileDescriptorSet,
    mut current: FileDescriptorSet,
    directory: &Path,
) -> Result<(), Box<dyn Error>> {
    if directory.exists() {
        fs::remove_dir_all(directory)?;
    }
    fs::create_dir(directory)?;
    let unchanged = changes::unchanged(released, &current);
    let mut builder = builder().out_dir(directory);
    for name in &unchanged {
        builder = builder.extern_path(name, name.replace(".rainstorm", "crate").replace('.', "::"));
    }
    let mut packages = Vec::new();
    for file in &mut current.file {
        let package = file.package().to_owned();
        file.service
            .retain(|service| !unchanged.contains(&format!(".{package}.{}", service.name())));
        // Comments refer to services by their positions, which have changed.
        file.source_code_info = None;
        packages.push(package);
    }
    builder.compile_fds(current)?;
    write_modules(released, &packages, directory)
}

/// Writes a module for each package, in which the generated items shadow the released items.
fn write_modules(
    released: &FileDescriptorSet,
    packages: &[String],
    directory: &Path,
) -> Result<(), Box<dyn Error>> {
    let mut text = String::new();
    for package in packages {
        let module = package.split('.').nth(1).ok_or("a package is named rainstorm.NAME.v1")?;
        writeln!(text, "#[allow(unused_imports, unreachable_pub, clippy::all, clippy::pedantic)]")?;
        writeln!(text, "pub mod {module} {{ pub use self::v1::*; pub mod v1 {{")?;
        if released.file.iter().any(|file| file.package() == package) {
            writeln!(text, "pub use crate::{module}::v1::*;")?;
        }
        if directory.join(format!("{package}.rs")).exists() {
            writeln!(text, r#"include!("{package}.rs");"#)?;
        }
        writeln!(text, "}} }}")?;
    }
    Ok(fs::write(directory.join("mod.rs"), text)?)
}
