//! Structural checks that Cargo cannot make: the layers inside crates, database engines in the core, old feature
//! levels, and branching on message text.

mod agent_layers;
mod catalog_areas;
mod engines;
mod floor;
mod message_text;

use std::path::{Path, PathBuf};

/// The directories and files, without their extensions, that hold no product code in Rust.
const NOT_PRODUCT: [&str; 7] = ["tests", "test_util", "compatibility", "fuzz", "benches", "target", "node_modules"];

/// The Rust files under a directory with their code, without comments and tests.
fn product_code(directory: &Path) -> std::io::Result<Vec<(PathBuf, String)>> {
    let mut files = Vec::new();
    for entry in directory.read_dir()? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        if NOT_PRODUCT.contains(&&*name) || name.ends_with("_tests") {
            continue;
        }
        if path.is_dir() {
            files.extend(product_code(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path)?;
            let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let lines: Vec<_> = product.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
            files.push((path, lines.join("\n")));
        }
    }
    Ok(files)
}

/// The top-level modules that the code names, also in `crate::{a, b::c}`.
fn modules_in(code: &str) -> Vec<&str> {
    let paths = code.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(group) => group.split(';').next().unwrap_or_default().split(',').collect(),
        None => vec![rest],
    });
    paths
        .filter_map(|path| path.split(|c: char| !c.is_alphanumeric() && c != '_').find(|word| !word.is_empty()))
        .collect()
}

/// The Rust files under `path` whose code contains `text`.
fn files_containing(path: &Path, text: &str) -> std::io::Result<Vec<String>> {
    let mut found = Vec::new();
    for entry in path.read_dir()? {
        let path = entry?.path();
        let matches = |line: &str| !line.trim_start().starts_with("//") && line.contains(text);
        if path.is_dir() {
            found.extend(files_containing(&path, text)?);
        } else if path.extension().is_some_and(|extension| extension == "rs")
            && std::fs::read_to_string(&path)?.lines().any(matches)
        {
            found.push(path.display().to_string());
        }
    }
    Ok(found)
}

#[test]
fn layers_below_the_frontend_use_no_wire_types() -> std::io::Result<()> {
    // Tests run in the package's directory.
    assert!(!files_containing(Path::new("frontend/src"), "wire::")?.is_empty(), "the rule is outdated");
    for dir in ["catalog/src", "sql/src", "service/src"] {
        assert_eq!(files_containing(Path::new(dir), "wire::")?, [""; 0], "{dir} must not use wire types");
    }
    Ok(())
}
