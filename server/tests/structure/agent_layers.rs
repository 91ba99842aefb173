//! The layers of the agent. `client/agent/src/lib.rs` describes them.

use std::path::Path;

use crate::{modules_in, product_code};

/// Tests run in the package's directory.
const SOURCE: &str = "../client/agent/src";

/// From the top down. The modules of one layer do not use each other.
const LAYERS: [&[&str]; 5] =
    [&["setup"], &["runtime"], &["engines"], &["readers", "transaction", "config"], &["source"]];

const DATABASE_KINDS: [&str; 7] = ["Mysql", "Postgres", "Redis", "Tidb", "Pd", "Tikv", "Prometheus"];

#[test]
fn each_layer_uses_only_those_below_it() -> std::io::Result<()> {
    let mut violations = Vec::new();
    for (depth, layer) in LAYERS.iter().enumerate() {
        for module in *layer {
            let forbidden = LAYERS[..=depth].concat();
            for (path, code) in product_code(&Path::new(SOURCE).join(module))? {
                let used = modules_in(&code).into_iter().filter(|used| used != module && forbidden.contains(used));
                violations.extend(used.map(|used| format!("{} uses {used}", path.display())));
            }
        }
    }
    assert_eq!(violations, [""; 0]);
    Ok(())
}

#[test]
fn each_directory_belongs_to_a_layer() -> std::io::Result<()> {
    for entry in Path::new(SOURCE).read_dir()? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        assert!(!entry.file_type()?.is_dir() || LAYERS.concat().contains(&name.as_str()), "{name}");
    }
    Ok(())
}

#[test]
fn only_engines_select_by_kind_of_database() -> std::io::Result<()> {
    let selects = |code: &str| {
        let names_kind =
            |kind: &&str| code.contains(&format!("Kind::{kind}")) || code.contains(&format!("{kind}Engine"));
        DATABASE_KINDS.iter().any(names_kind) || code.contains("source::Kind::") || code.contains(".name() == \"")
    };
    let (mut inside, mut outside) = (0, Vec::new());
    for (path, _) in product_code(Path::new(SOURCE))?.into_iter().filter(|(_, code)| selects(code)) {
        match path.starts_with(Path::new(SOURCE).join("engines")) {
            true => inside += 1,
            false => outside.push(path),
        }
    }
    assert!(inside > 0, "the rule is outdated");
    assert!(outside.is_empty(), "add a method to Engine or Database instead: {outside:?}");
    Ok(())
}
