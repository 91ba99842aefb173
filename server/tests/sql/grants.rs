//! Tests of table visibility: a table that a user may not read is hidden from that user everywhere.

use std::collections::BTreeSet;

use unum_catalog::access::ActiveRoles;
use unum_client::DataType;
use unum_client::sources::tables;
use unum_sql::Error;

use super::fixture::{Fixture, LIMITS};
use crate::statements::show;

/// Statements that reference a table in every possible position.
const WAYS: [&str; 12] = [
    "SELECT * FROM {t}",
    "SELECT count(*) FROM {t}",
    "SELECT 1 WHERE EXISTS (SELECT 1 FROM {t})",
    "SELECT (SELECT count(*) FROM {t})",
    "WITH hidden AS (SELECT * FROM {t}) SELECT count(*) FROM hidden",
    "SELECT n.id FROM nodes n LEFT JOIN {t} h ON true",
    "SELECT id FROM nodes WHERE id IN (SELECT 'x' FROM {t})",
    "SELECT 1 UNION ALL SELECT 2 FROM {t}",
    "SELECT 1 FROM (SELECT * FROM {t}) AS derived",
    "EXPLAIN SELECT * FROM {t}",
    "EXPLAIN ANALYZE SELECT * FROM {t}",
    "SHOW COLUMNS FROM {t}",
];

#[tokio::test]
async fn tables_without_a_grant_are_hidden() {
    let mut fixture = Fixture::new(LIMITS);
    for sql in [
        "CREATE USER ann",
        "GRANT SELECT ON cluster_node_info, SELECT ON nodes TO ann",
        "CREATE USER bob",
        "GRANT reader TO bob",
    ] {
        // A plan cached for another user must not bypass authorization.
        fixture.change(sql);
    }
    fixture.configure("tidb", "log.level", "info");
    let pushed = ["config", "slow_query", "processlist", "load"].map(|name| format!("cluster_{name}"));
    for table in &pushed {
        fixture.answer(&format!("SELECT * FROM {table}")).await.unwrap_or_else(|e| panic!("{table}: {e}"));
    }
    fixture.ask_as("ann", &ActiveRoles::All);
    fixture.answer("SELECT count(*) FROM cluster_node_infos n JOIN nodes ON n.id = nodes.id").await.unwrap();
    for table in pushed.iter().map(String::as_str).chain(["cluster_nothing", "config_history", "cluster_audit_log"]) {
        for way in WAYS {
            let sql = way.replace("{t}", table);
            match fixture.answer(&sql).await {
                Err(Error::Denied(why)) => assert!(why.to_string().contains("ann may not read"), "{sql}: {why}"),
                other => panic!("{sql}: {}", show(other)),
            }
        }
    }
    // Neither system tables nor suggestions may reveal tables that the user cannot read.
    for table in unum_sql::system_tables(&unum_databases::Databases) {
        let sql = format!("SELECT * FROM {}.{}", table.schema, table.name);
        let answer = show(fixture.answer(&sql).await);
        for hidden in ["cluster_slow", "log.level", "cluster_load", "raftstore"] {
            assert!(!answer.contains(hidden) || answer.contains("may not read"), "{sql}: {answer}");
        }
    }
    for sql in ["SHOW TABLES", "SHOW TABLE STATUS", "SELECT slow FROM nodes", "SHOW CREATE TABLE cluster_node_infos"] {
        let answer = show(fixture.answer(sql).await);
        assert!(!answer.contains("cluster_slow"), "{sql}: {answer}");
    }
    fixture.ask_as("bob", &ActiveRoles::All);
    fixture.answer("SELECT * FROM cluster_load").await.unwrap();
    for table in ["cluster_config", "cluster_slow_query", "information_schema.cluster_slow_query", "cluster_audit_log"]
    {
        let denied = fixture.answer(&format!("SELECT * FROM {table}")).await;
        assert!(matches!(denied, Err(Error::Denied(_))), "{table}: {}", show(denied));
    }
    fixture.ask_as("bob", &ActiveRoles::Only(BTreeSet::new()));
    assert!(matches!(fixture.answer("SELECT * FROM cluster_load").await, Err(Error::Denied(_))));
}

/// The reader role must not expose other users' statements. This also catches new tables with statement text.
#[tokio::test]
async fn reader_role_cannot_read_tables_with_statement_text() {
    let mut fixture = Fixture::new(LIMITS);
    fixture.change("CREATE USER ann");
    fixture.change("GRANT reader TO ann");
    fixture.ask_as("ann", &ActiveRoles::All);
    let mut with_statements = 0;
    for table in tables::current::ALL {
        let has_statements = table.columns.iter().any(|(_, data_type, about)| {
            let about = about.to_lowercase();
            *data_type == DataType::Text && about.contains("statement") && !about.contains("whether")
        });
        with_statements += usize::from(has_statements);
        let read = fixture.answer(&format!("SELECT * FROM cluster_{}", table.name)).await;
        // Check only for denial, since the table may not exist yet.
        let is_restricted = has_statements || table.name == "table_definitions";
        assert_eq!(matches!(read, Err(Error::Denied(_))), is_restricted, "{}", table.name);
    }
    assert!(with_statements >= 7);

    for table in ["cluster_table_definitions", "inspection.schema_drift"] {
        assert!(matches!(fixture.answer(&format!("SELECT * FROM {table}")).await, Err(Error::Denied(_))), "{table}");
    }
}

#[tokio::test]
async fn every_table_can_be_granted_by_its_name() {
    let mut fixture = Fixture::new(LIMITS);
    fixture.change("CREATE USER ann");
    for table in unum_sql::system_tables(&unum_databases::Databases).filter(|table| table.schema == "unum") {
        fixture.change(&format!("GRANT SELECT ON {} TO ann", table.name));
        fixture.ask_as("ann", &ActiveRoles::All);
        let read = fixture.answer(&format!("SELECT * FROM {}", table.name)).await;
        assert!(read.is_ok(), "{}: {}", table.name, show(read));
    }
}

#[tokio::test]
async fn users_see_settings_only_for_granted_nodes() {
    let mut fixture = Fixture::new(LIMITS);
    fixture.configure("tidb", "log.level", "info");
    fixture.configure("tikv", "raftstore.sync-log", "true");
    fixture.change("CREATE USER ann");
    fixture.change("GRANT CONFIG ON TYPE tikv TO ann");
    let types = "SELECT DISTINCT node_type FROM cluster_config ORDER BY 1";
    let all = show(fixture.answer(types).await);
    assert!(all.contains("tidb") && all.contains("tikv"), "{all}");
    fixture.ask_as("ann", &ActiveRoles::All);
    for sql in [types, "SELECT DISTINCT type FROM information_schema.cluster_config", "SHOW CONFIG"] {
        let own = show(fixture.answer(sql).await);
        assert!(own.contains("tikv") && !own.contains("tidb"), "{sql}: {own}");
    }
    let counted = show(fixture.answer("SELECT count(*) FROM cluster_config WHERE node_type = 'tidb'").await);
    assert!(counted.contains("\n0\n"), "{counted}");
}

#[tokio::test]
async fn show_grants_quotes_names_with_punctuation() {
    let mut fixture = Fixture::new(LIMITS);
    let grants = [
        "GRANT CONFIG ON TYPE `pg-1.5` TO `ci-bot`",
        "GRANT PUSH AS TYPE `web-app` TO `ci-bot`",
        "GRANT `on-call` TO `ci-bot`",
    ];
    for sql in ["CREATE ROLE 'on-call'", "CREATE USER 'ci-bot'"].into_iter().chain(grants) {
        fixture.change(sql);
    }
    let shown = show(fixture.answer("SHOW GRANTS FOR 'ci-bot'").await);
    assert!(shown.contains(&grants.join("\n")), "{shown}");
}

#[tokio::test]
async fn show_grants_returns_valid_sql() {
    let mut fixture = Fixture::new(LIMITS);
    for sql in [
        "CREATE ROLE dba",
        "GRANT SELECT, PROCESS ON * TO dba",
        "CREATE USER ann IDENTIFIED BY 'hunter2'",
        "GRANT CONFIG ON TYPE tikv TO ann",
        "GRANT PUSH AS NODE 'tikv/tikv_1' TO ann",
        "GRANT dba TO ann",
        "CREATE USER bob",
    ] {
        fixture.change(sql);
    }
    let all = show(fixture.answer("SHOW GRANTS FOR ann").await);
    // MySQL tools list users this way. It requires permission to manage users.
    let of_tools = "SELECT user, host, plugin FROM mysql.user WHERE account_locked = 'N' AND user < 'b'";
    let users = show(fixture.answer(of_tools).await);
    assert_eq!(users, "user,host,plugin\nann,%,caching_sha2_password\n(0 of 0 nodes up)\n");
    fixture.ask_as("ann", &ActiveRoles::All);
    assert!(!show(fixture.answer(of_tools).await).contains("ann,"));
    let own = show(fixture.answer("SHOW GRANTS").await);
    assert_eq!(own, all);
    assert_eq!(
        own,
        "Grants for ann\nGRANT CONFIG ON TYPE tikv TO ann\nGRANT PUSH AS NODE 'tikv/tikv_1' TO ann\nGRANT dba TO ann\n(0 of 0 nodes up)\n"
    );
    let others = show(fixture.answer("SHOW GRANTS FOR bob").await);
    assert!(!others.contains("GRANT "), "{others}");
    let accounts =
        show(fixture.answer("SELECT name, password FROM information_schema.accounts WHERE kind = 'user'").await);
    assert_eq!(accounts, "name,password\nann,caching_sha2_password\n(0 of 0 nodes up)\n");
}
