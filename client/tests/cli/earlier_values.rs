//! Tests that the flags in the upgrade guide make `unum push` store the values that release 99fde63 stored.
//!
//! In `tests/outputs/99fde63.ndjson`, `stored` was recorded from that release's parser, in the notation of `--dry-run`.

use std::process::Command;

use serde::Deserialize;

#[derive(Deserialize)]
struct Case {
    file: String,
    input: String,
    flags: Vec<String>,
    stored: Vec<String>,
}

/// The columns and rows that `unum push --dry-run` prints, or none if it fails.
fn dry_run(case: &Case, flags: &[String]) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(&case.file), &case.input).unwrap();
    let mut command = Command::new(crate::unum_path());
    command.args(["push", "--dry-run", "--file", &case.file]).args(flags);
    let output = command.current_dir(&dir).env_clear().env("HOME", dir.path()).output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().skip(1).map(str::to_owned).collect()
}

#[test]
fn compatibility_flags_parse_values_as_release_99fde63_did() {
    let mut faults = Vec::new();
    for line in include_str!("../outputs/99fde63.ndjson").lines() {
        let case: Case = serde_json::from_str(line).unwrap();
        let with_flags = dry_run(&case, &case.flags);
        if with_flags != case.stored {
            faults.push(format!("{line}\n  now stores {with_flags:?}"));
        }
        if dry_run(&case, &[]) == case.stored {
            faults.push(format!("{line}\n  needs no flags"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
