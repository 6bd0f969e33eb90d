//! Checks this program against what earlier releases stored and offered. `tests/compat/README.md`
//! describes the recorded data.

#![allow(clippy::unwrap_used, reason = "test support code fails by panicking, too")]

mod api;
mod command_line;
mod commands;
mod corpus;
mod http;
mod outputs;
mod pins;
mod protocol;

#[path = "../../../tests/compat/programs/connector_of_0_3_0.rs"]
mod connector_of_0_3_0;
#[path = "../../../tests/compat/programs/literals_of_0_2_0.rs"]
mod literals_of_0_2_0;
#[path = "../../../tests/compat/programs/planner_of_0_2_0.rs"]
mod planner_of_0_2_0;

/// The public Rust paths of 0.1.0 still compile.
#[allow(unused_imports, deprecated, reason = "the imports are the test")]
mod rust_paths_of_0_1_0 {
    include!("../../../tests/compat/1dead9b/interface/rust_paths.rs");
}

/// The public Rust paths of 0.2.0 still compile.
#[allow(unused_imports, deprecated, reason = "the imports are the test")]
mod rust_paths_of_0_2_0 {
    include!("../../../tests/compat/6becdf2b/interface/rust_paths.rs");
}

/// The public Rust paths of 0.3.0 still compile.
#[allow(unused_imports, deprecated, reason = "the imports are the test")]
mod rust_paths_of_0_3_0 {
    include!("../../../tests/compat/b949c5cb/interface/rust_paths.rs");
}

/// The public Rust paths of 0.4.0 still compile.
#[allow(unused_imports, deprecated, reason = "the imports are the test")]
mod rust_paths_of_0_4_0 {
    include!("../../../tests/compat/a452bad0/interface/rust_paths.rs");
}

/// Compiles only while the patterns name every field and variant of a released type. If it fails, leave
/// that type as it was, and put a new type behind it: see `docs/internals/compatibility.md`.
macro_rules! exhaustive {
    ($path:path, $type:ty, $($pattern:pat_param)|+) => {
        const _: () = {
            use $path as T;

            fn a_released_type_gains_no_field_or_variant(value: &$type) {
                match value {
                    $($pattern => {})+
                }
            }
        };
    };
}

/// Literals and matches of the types of 0.4.0 still compile.
#[allow(dead_code, deprecated, clippy::all, clippy::pedantic, reason = "the patterns are the test")]
mod rust_types_of_0_4_0 {
    include!("../../../tests/compat/a452bad0/interface/rust_types.rs");
}

use std::path::{Path, PathBuf};

/// Returns a path in `tests/compat`.
fn recorded(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/compat").join(path)
}
