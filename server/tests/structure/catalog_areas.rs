//! The order of the catalog's areas. `docs/design/ARCHITECTURE.md` describes them.

use std::path::Path;

use crate::{modules_in, product_code};

/// Tests run in the package's directory.
const SOURCE: &str = "catalog/src";

/// From the bottom up. An area imports only from those before it.
const AREAS: [&str; 9] = ["encoding", "access", "nodes", "tables", "history", "settings", "rules", "command", "apply"];

/// `replay` has the earlier behavior of every area, and `compatibility` has tests.
const UNORDERED: [&str; 2] = ["replay", "compatibility"];

/// The module that defines a name of the crate's root.
fn origin<'a>(root: &'a str, name: &'a str) -> &'a str {
    let exports = root.split(';').filter_map(|item| item.trim().strip_prefix("pub use "));
    let mut paths = exports.filter_map(|path| path.split_once("::"));
    let found = paths.find(|(_, rest)| rest.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == name));
    found.filter(|_| !AREAS.contains(&name)).map_or(name, |(module, _)| module)
}

#[test]
fn each_area_imports_only_from_those_below_it() -> std::io::Result<()> {
    let root = std::fs::read_to_string(Path::new(SOURCE).join("lib.rs"))?;
    assert_eq!(origin(&root, "Table"), "tables", "the rule is outdated");

    let mut violations = Vec::new();
    for (position, area) in AREAS.iter().enumerate() {
        for (path, code) in product_code(&Path::new(SOURCE).join(area))? {
            let above =
                modules_in(&code).into_iter().filter(|name| AREAS[position + 1..].contains(&origin(&root, name)));
            violations.extend(above.map(|name| format!("{} uses {name}", path.display())));
        }
    }
    assert_eq!(violations, [""; 0]);
    Ok(())
}

#[test]
fn each_directory_is_an_area() -> std::io::Result<()> {
    for entry in Path::new(SOURCE).read_dir()? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        assert!(!entry.file_type()?.is_dir() || [&AREAS[..], &UNORDERED].concat().contains(&name.as_str()), "{name}");
    }
    Ok(())
}
