//! The core knows no database engine. `unum-databases` registers what is particular to them.

use std::path::Path;

use regex::Regex;

use crate::product_code;

/// Tests run in the package's directory.
const CORE: [&str; 7] = ["catalog", "common", "history", "raft", "service", "sql", "storage"];

const ALLOWED: [&str; 6] = [
    // Released feature levels depend on engines.
    "catalog/src/replay",
    // Unum's dialect has statements, process lists and collation tables from MySQL's family. Its hints translate others.
    "sql/src/statement",
    "sql/src/hints",
    "sql/src/tables/information_schema/cluster_processlist.rs",
    "sql/src/tables/information_schema/collation_applicability.rs",
    "service/src/query_registry/processlist.rs",
];

#[test]
fn core_names_no_database_engine() -> std::io::Result<()> {
    // Unum speaks MySQL's protocol and dialect, so only MySQL as a kind of source counts.
    let engine = Regex::new(r#"(?i:postgres|redis(?:[^t]|$)|valkey|mariadb|innodb|tidb|tikv)|Mysql|"mysql""#).unwrap();
    let mut found = Vec::new();
    for name in CORE {
        let files = product_code(&Path::new(name).join("src"))?;
        found.extend(files.into_iter().filter(|(_, code)| engine.is_match(code)).map(|(path, _)| path));
    }

    for allowed in ALLOWED {
        assert!(found.iter().any(|path| path.starts_with(allowed)), "{allowed} is listed needlessly");
    }
    found.retain(|path| !ALLOWED.iter().any(|allowed| path.starts_with(allowed)));
    assert!(found.is_empty(), "add a method to `Application`, or a declaration to the table: {found:?}");
    Ok(())
}
