//! Tests of `unum` argument handling that need no replica.

use std::path::Path;
use std::process::Command;

#[test]
fn help_names_every_command_and_exits_0() {
    let output = Command::new(crate::unum_path()).arg("--help").output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    let help = String::from_utf8(output.stdout).unwrap();
    for command in ["sql", "agent", "push"] {
        assert!(help.contains(command), "{help}");
    }
}

#[test]
fn wrong_usage_exits_2() {
    let push = ["push", "--node-type", "a", "--id", "b", "--table", "c", "--file", "-"];
    for args in [
        &["--frob"][..],
        &["sql", "--timeout", "soon"],
        &["agent", "--id", "b"],
        &["agent", "--config-file", "agent.toml"],
        &["agent", "--interval", "x"],
        &["agent", "--node-type", "a", "--id", "b", "--processes", "many"],
        &push[..7],
        &[&push[..], &["--watch"]].concat(),
        &[&push[..], &["--schema", "a GEOMETRY"]].concat(),
        &[&push[..], &["--label", "zone"]].concat(),
    ] {
        let output = Command::new(crate::unum_path()).args(args).output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{args:?}");
    }
}

/// Runs `unum` in `dir` with empty standard input. Checks the exit code and that standard error contains `message`.
#[track_caller]
fn check(dir: &Path, args: &[&str], code: i32, message: &str) {
    let mut command = Command::new(crate::unum_path());
    let output = command.args(args).current_dir(dir).env_clear().env("HOME", dir).output().expect("unum starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && stderr.contains(message), "{args:?}: {output:?}");
}

/// An endpoint that the test owns, so that a regression cannot reach a real cluster on the default port.
fn unused_endpoint() -> (std::net::TcpListener, String) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let flag = format!("--endpoints={}", listener.local_addr().expect("a bound socket"));
    (listener, flag)
}

#[test]
fn error_for_positional_sql_suggests_the_right_flags() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, endpoint) = unused_endpoint();
    check(dir.path(), &["sql", &endpoint, "SELECT 1"], 2, "-e 'SQL'");
    check(dir.path(), &["sql", &endpoint, "-e", "SELECT", "1"], 2, "in quotes");
    check(dir.path(), &["sql", &endpoint, "report.sql"], 2, "-f FILE");
}

#[test]
fn usage_errors_suggest_only_a_corrected_spelling() {
    let (_listener, endpoint) = unused_endpoint();
    for (line, expected, misleading) in [
        ("member remove pg1", "`unum database`", "similar"),
        ("cert renew", "'renew'", "revoke"),
        ("push --header", "'--header'", "--no-header"),
        ("sql --fromat csv", "'--format'", "'--file'"),
        ("sql --password=hunter2", "'--password'", "hunter2"),
        ("sql hunter2", "-e 'SQL'", "hunter2"),
        ("statsu", "'status'", "'setup'"),
        ("doktor", "'doctor'", "'report'"),
    ] {
        let output = Command::new(crate::unum_path()).args(line.split(' ')).arg(&endpoint).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{line}: {stderr}");
        assert!(stderr.contains(expected) && !stderr.contains(misleading), "{line}: {stderr}");
    }
}

#[test]
fn usage_errors_do_not_quote_a_password() {
    for line in [
        "database add orders postgres://u:hunter2@h",
        "database add orders postgres://u:hunter2/x@h",
        "database postgres://u:hunter2@h",
        "status password=hunter2",
        "sql --format mysql://u:hunter2@h",
    ] {
        let output = Command::new(crate::unum_path()).args(line.split(' ')).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{line}: {stderr}");
        assert!(stderr.contains("'******'") && !stderr.contains("hunter2"), "{line}: {stderr}");
    }
}

#[test]
fn sql_output_cannot_overwrite_its_script() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("q.sql"), "SELECT 1;").unwrap();
    check(dir.path(), &["sql", "-f", "q.sql", "-o", "./q.sql"], 1, "would overwrite the script");
    assert_eq!(std::fs::read_to_string(dir.path().join("q.sql")).unwrap(), "SELECT 1;");
}

#[test]
fn cert_issue_without_a_ca_points_to_the_authority_flag() {
    let dir = tempfile::tempdir().unwrap();
    let issue = ["cert", "issue", "user/x", "--out", "x"];
    check(dir.path(), &issue, 1, "pass --authority DIR");
    check(dir.path(), &["setup", "--replicas", "127.0.0.1"], 0, "");
    check(dir.path(), &[&issue[..], &["--authority", "cluster"]].concat(), 1, "pass --authority DIR");
    assert!(!dir.path().join("x").exists());
    check(dir.path(), &[&issue[..], &["--authority", "cluster/authority"]].concat(), 0, "");
}

#[test]
fn push_reports_empty_and_compressed_input() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("blank"), "\u{feff} \n").unwrap();
    std::fs::write(dir.path().join("x.csv.gz"), b"\x1f\x8b\x08\x00").unwrap();
    for (file, message) in [("-", "the input is empty"), ("blank", "the input is empty"), ("x.csv.gz", "gzip -dc")] {
        check(dir.path(), &["push", "--dry-run", "--file", file], 1, message);
    }
}

#[test]
fn dry_run_needs_no_cluster_and_shows_the_dialect_the_types_and_the_rows() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, endpoint) = unused_endpoint();
    std::fs::write(dir.path().join("x.csv"), "Export\nhost;ms\na;1.200,5\nb;-999\n").unwrap();
    let args = ["push", &endpoint, "--dry-run", "--file", "x.csv", "--null", "-999"];
    check(dir.path(), &args, 0, "x.csv: line 2: using this line as the header");
    let output = Command::new(crate::unum_path()).args(args).current_dir(&dir).output().unwrap();
    let expected = "format: csv, delimiter ';', header on line 2, decimal comma\ncolumns: host TEXT, ms DOUBLE\nrows: 2\n  \
                    \"a\", 1200.5\n  \"b\", NULL\n";
    assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
}

#[test]
fn push_stops_reading_at_the_default_row_limit() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, endpoint) = unused_endpoint();
    std::fs::write(dir.path().join("x.csv"), format!("a\n{}\"", "1\n".repeat(1_000_001))).unwrap();
    check(dir.path(), &["push", &endpoint, "--dry-run", "--file", "x.csv"], 1, "line 1000002: too many rows");
}

#[test]
fn invalid_backups_are_reported_with_their_cause() {
    let dir = tempfile::tempdir().unwrap();
    for (bytes, message) in [
        (&b""[..], "invalid backup: the file is empty"),
        (b"id,name\n1,a\n", "not a Unum backup; use an intact file written by `unum backup save`"),
        (b"unumbak1\x10", "truncated in block 0"),
        (b"\x1f\x8b\x08\x00\x00\x00\x00\x00", "gzip-compressed; decompress it"),
    ] {
        std::fs::write(dir.path().join("backup"), bytes).unwrap();
        check(dir.path(), &["backup", "inspect", "backup"], 1, message);
    }
    check(dir.path(), &["backup", "inspect", "."], 1, "is a directory");
}
