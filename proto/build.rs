//! Generates messages and services from `proto/*.proto`, without an installed protoc.

use std::error::Error;

const FILES: [&str; 12] = [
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
    "session.proto",
    "worker.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(FILES, ["proto"])?;
    tonic_prost_build::configure().bytes(".").compile_fds(descriptors)?;
    Ok(())
}
