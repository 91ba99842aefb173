//! Code branches on a `DiagnosticCode` or a type, not on the text of Unum's own messages.
//!
//! The check goes by the names of variables, so it catches the usual form and not every one.

use std::collections::BTreeSet;
use std::path::Path;

const NAMES: [&str; 11] = [
    "message",
    "message()",
    "why",
    "error",
    "warning",
    "reason",
    "cause",
    "remedy",
    "detail",
    "failure",
    "to_string()",
];

const TESTS: [&str; 12] = [
    ".contains(",
    ".starts_with(",
    ".ends_with(",
    ".strip_prefix(",
    ".strip_suffix(",
    ".split",
    ".rsplit",
    ".find(",
    ".includes(",
    ".startsWith(",
    ".match(",
    ".startswith(",
];

const SKIPPED: [&str; 9] =
    ["node_modules", "target", "dist", "tests", "test", "examples", "benches", "fuzz", "compatibility"];

/// The files that may inspect a message.
const ALLOWED: &[&str] = &[
    // Stored texts.
    "proto/src/stored_text.rs",
    "server/console/src/lib/fallback.ts",
    // A refusal of `apply`, whose text is part of the data format.
    "server/service/src/mutation/config_outcome.rs",
    // Logs and errors of databases and their drivers.
    "client/agent/src/engines/mysql/remedies.rs",
    "client/agent/src/engines/postgres/remedies.rs",
    "client/agent/src/engines/remedies.rs",
    "client/agent/src/source/error.rs",
    "client/agent/src/engines/mysql/error_log/parser.rs",
    "client/agent/src/engines/mysql/gaps.rs",
    "client/agent/src/engines/mysql/replication.rs",
    "client/agent/src/engines/mysql/settings/change.rs",
    "client/agent/src/engines/postgres/gaps.rs",
    "client/agent/src/engines/postgres/log/entry.rs",
    "client/agent/src/engines/postgres/log/messages.rs",
    "client/agent/src/engines/postgres/log/stderr.rs",
    "client/agent/src/engines/postgres/session.rs",
    "client/agent/src/engines/postgres/settings/reload_log.rs",
    "client/agent/src/readers/redact/known.rs",
    "client/agent/src/readers/redact/replication.rs",
    "client/agent/src/engines/redis/gaps.rs",
    "client/agent/src/engines/redis/log.rs",
    "client/agent/src/engines/redis/settings.rs",
    "client/agent/src/engines/tikv/mod.rs",
    "client/agent/src/engines/unified_log/mod.rs",
    "client/report/src/diagnosis/text.rs",
    // Errors of libraries that have no type for them.
    "client/agent/src/runtime/manifest.rs",
    "client/sdk/src/transport/status.rs",
    "client/src/bin/unum/history.rs",
    "proto/src/syntax_error.rs",
    "server/dialect/src/error_messages.rs",
    "server/sql/src/hints/statement.rs",
    "server/sql/src/plan/errors.rs",
    "server/src/config/file.rs",
    "server/frontend/src/grpc/status.rs",
    "server/frontend/src/http/json_fields.rs",
    "server/frontend/src/http/push/parameters.rs",
    "server/service/src/alerts/http.rs",
    "server/storage/src/sled/db.rs",
    // Punctuation and repetition, whatever the wording.
    "client/agent/src/engines/text/mod.rs",
    "client/src/bin/unum/doctor/checks.rs",
];

fn inspects_a_message(source: &str) -> bool {
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    product.lines().filter(|line| !line.trim_start().starts_with("//")).any(|line| {
        let mut calls = TESTS.iter().flat_map(|test| line.match_indices(*test));
        calls.any(|(at, _)| NAMES.iter().any(|name| line[..at].ends_with(*name)))
    })
}

/// Adds the files in `dir`, which is relative to the repository, that inspect a message.
fn search(dir: &str, found: &mut BTreeSet<String>) -> std::io::Result<()> {
    // Tests run in the package's directory.
    for entry in Path::new("..").join(dir).read_dir()? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if SKIPPED.contains(&name.as_str()) || name.starts_with('.') || name.ends_with("tests.rs") {
            continue;
        }
        let is_source = [".rs", ".ts", ".tsx", ".py"].iter().any(|extension| name.ends_with(*extension));
        if entry.file_type()?.is_dir() {
            search(&format!("{dir}/{name}"), found)?;
        } else if is_source && inspects_a_message(&std::fs::read_to_string(entry.path())?) {
            found.insert(format!("{dir}/{name}"));
        }
    }
    Ok(())
}

#[test]
fn only_listed_files_inspect_the_text_of_messages() -> std::io::Result<()> {
    let mut found = BTreeSet::new();
    for dir in ["client", "proto", "server"] {
        search(dir, &mut found)?;
    }
    let allowed: BTreeSet<String> = ALLOWED.iter().map(ToString::to_string).collect();
    let differing: Vec<_> = found.symmetric_difference(&allowed).collect();
    assert!(differing.is_empty(), "branch on a code instead of a message, or update the list: {differing:?}");
    Ok(())
}
