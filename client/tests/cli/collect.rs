//! Tests of host metric collection with real child processes.

use std::time::Duration;

use unum_client::collect::{Collected, HostTables};
use unum_client::{NodeDescription, NodeKey, Program, SharedFile, Value};

fn program() -> Program {
    Program::at(crate::unum_path())
}

fn node() -> NodeDescription {
    NodeDescription::new(NodeKey::parse("tikv", "tikv_1").expect("a legal name"))
}

fn names(collected: &Collected) -> Vec<&str> {
    collected.tables.iter().map(|table| table.schema.name.as_str()).collect()
}

#[tokio::test]
async fn static_tables_are_collected_until_acknowledged() {
    let mut tables = HostTables::new(&program(), 3);
    let all = ["node_info", "load", "processes", "hardware", "systeminfo"];
    for _ in 0..2 {
        assert_eq!(names(&tables.collect(&node()).await.unwrap()), all);
    }
    tables.acknowledged();
    let moving = ["node_info", "load", "processes"];
    assert_eq!(names(&tables.collect(&node()).await.unwrap()), moving);
}

#[tokio::test]
async fn process_limit_sets_the_row_count() {
    for most in [0, 2] {
        let collected = HostTables::new(&program(), most).collect(&node()).await.unwrap();
        assert_eq!(collected.tables[2].rows.len(), most);
    }
}

#[tokio::test]
async fn command_lines_are_opt_in() {
    let told = async |mut tables: HostTables| {
        let collected = tables.collect(&node()).await.unwrap();
        let processes = &collected.tables[2];
        let command = processes.schema.position("command").unwrap();
        processes.rows.iter().any(|row| row[command] != Value::Null)
    };
    assert!(!told(HostTables::new(&program(), 300)).await);
    assert!(told(HostTables::new(&program(), 300).with_command_lines()).await);
}

/// If no helper process can start, the node is still published and reports the read errors.
#[tokio::test]
async fn unreadable_host_reports_nulls_instead_of_zeros() {
    let mut tables = HostTables::new(&Program::at("/no/such/program"), 3);
    let collected = tables.collect(&node()).await.unwrap();
    assert_eq!(names(&collected), ["node_info"]);
    let table = &collected.tables[0];
    let value = |column: &str| &table.rows[0][table.schema.position(column).unwrap()];
    assert_eq!((value("id"), value("cpu"), value("disk_used")), (&"tikv_1".into(), &Value::Null, &Value::Null));
    assert_eq!(collected.unread.len(), 2, "{:?}", collected.unread);
    assert!(collected.unread[0].contains("host: no response: cannot start /no/such/program"), "{:?}", collected.unread);
}

#[tokio::test]
async fn helper_process_reads_and_replaces_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a");
    std::fs::write(&path, "old").unwrap();
    let mut file = SharedFile::new(&program(), &path, 100);
    let read = file.read(None).await.unwrap().expect("the first read returns the contents");
    assert_eq!(read.bytes, b"old");
    assert_eq!(file.read(Some(read.stamp)).await.unwrap(), None);
    let stamp = file.replace(&read, b"new".to_vec()).await.unwrap();
    assert_eq!(std::fs::read(&path).unwrap(), b"new");
    assert_eq!(file.read(Some(stamp)).await.unwrap(), None);
    let why = file.replace(&read, b"again".to_vec()).await.unwrap_err();
    assert!(why.contains("modified by another process"), "{why}");
    std::fs::remove_file(&path).unwrap();
    assert!(file.read(None).await.unwrap_err().contains("the file cannot be read"));
}

#[cfg(unix)]
#[tokio::test]
async fn helper_exits_when_its_parent_is_gone() {
    let mut child = tokio::process::Command::new(crate::unum_path())
        .args(["--unum-helper", "host"])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    drop(child.stdin.take());
    let status = tokio::time::timeout(Duration::from_secs(60), child.wait()).await.expect("the helper exits").unwrap();
    assert!(status.success());
    let unknown = std::process::Command::new(crate::unum_path()).args(["--unum-helper", "x"]).status().unwrap();
    assert_eq!(unknown.code(), Some(1));
}
