//! Structural checks that Cargo cannot make: the layers inside crates, and branching on message text.

mod agent_layers;
mod message_text;

use std::path::Path;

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
fn modules_import_only_from_permitted_layers() -> std::io::Result<()> {
    // Tests run in the package's directory.
    for (dir, forbidden) in [
        (
            "src/service",
            &[
                "crate::frontend",
                "crate::config",
                "crate::replica",
                "crate::bootstrap",
                "unum_storage::",
                "tonic::",
                "wire::",
            ][..],
        ),
        ("src/frontend", &["crate::config", "crate::replica", "crate::bootstrap", "unum_storage::", "unum_catalog::"]),
        ("catalog/src", &["wire::"]),
        ("sql/src", &["wire::"]),
    ] {
        for import in forbidden {
            assert!(!files_containing(Path::new("src"), import)?.is_empty(), "the rule for {import} is outdated");
            assert_eq!(files_containing(Path::new(dir), import)?, [""; 0], "{dir} must not use {import}");
        }
    }
    Ok(())
}
