//! Compiles `proto/unum/v1/*.proto` with protox, so that no `protoc` is needed.

use std::path::{Path, PathBuf};

use prost::Message;
use protox::prost_reflect::prost_types::FileDescriptorSet;

/// The directory of the `.proto` files.
const ROOT: &str = "proto";

/// The files that `unum-node` needs.
const PUBLISHER_FILES: [&str; 8] = ["access", "admin", "config", "data", "ingest", "live_query", "query", "sessions"];

/// The files that the feature `full` adds.
const OTHER_FILES: [&str; 7] = ["collectors", "export", "founding", "history", "replica", "upgrade", "watch"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let is_full = cfg!(feature = "full");
    let mut names = PUBLISHER_FILES.to_vec();
    if is_full {
        names.extend(OTHER_FILES);
        names.sort_unstable();
    }
    let descriptors = protox::compile(names.iter().map(|name| format!("unum/v1/{name}.proto")), [ROOT])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    track(&descriptors, &out)?;
    std::fs::write(out.join("unum_descriptor.bin"), descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        .build_server(is_full)
        // Use ordered maps, so that equal messages encode to equal bytes.
        .btree_map(".")
        // Decode these fields as `Bytes`, which shares the receive buffer instead of copying it.
        .bytes(".unum.v1.QueryReply.arrow_stream")
        .bytes(".unum.v1.FoundRows")
        .compile_fds(descriptors)?;
    if is_full {
        let stored = ["catalog", "history", "operator_tables", "rollouts", "rules", "services"]
            .map(|name| format!("unum/storage/{name}.proto"));
        let descriptors = protox::compile(stored, [ROOT])?;
        track(&descriptors, &out)?;
        tonic_prost_build::configure().compile_fds(descriptors)?;
    }
    Ok(())
}

/// Reruns this script when one of the compiled files changes. `.ci/freshness` compares them with the copies.
fn track(descriptors: &FileDescriptorSet, out: &Path) -> std::io::Result<()> {
    for name in descriptors.file.iter().map(|file| file.name()).filter(|name| name.starts_with("unum/")) {
        println!("cargo:rerun-if-changed={ROOT}/{name}");
        let copy = out.join("sources").join(name);
        std::fs::create_dir_all(copy.parent().unwrap_or(out))?;
        std::fs::write(copy, std::fs::read(Path::new(ROOT).join(name))?)?;
    }
    Ok(())
}
