//! `unum upgrade` on the data of release 0.2.0, in which later built-in names were free.

use unum_chaos_tests::harness::cluster::{binary, run};
use unum_chaos_tests::harness::release::Fixture;
use unum_client::{DataType, NodeDescription, NodeKey, Table, Value};

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_warns_of_own_names_that_become_built_in() -> anyhow::Result<()> {
    let mut fixture = Fixture::open("6fbfcfe", "plain")?;
    fixture.cluster.start_all().await?;
    let (client, endpoints) = (fixture.cluster.client(1)?, fixture.cluster.endpoints().join(","));
    let warnings = |command: &str| {
        let done = run(&binary("unum").unwrap(), &["upgrade", command, "--endpoints", &endpoints], "").unwrap();
        assert_eq!(done.code, Some(0), "{done:?}");
        done.stderr
    };
    let push = async |node_type: &str, table: &str, column: &str| {
        let table = Table::new(table, &[(column, DataType::Text, "")]).unwrap().row([Value::Text("a".into())]);
        let node = NodeDescription::new(NodeKey::parse(node_type, "own").unwrap());
        client.publisher(node).push_whole(vec![table.snapshot()]).await.unwrap();
    };

    // An upgraded agent already publishes this table.
    push("db", "replication_topology", "server_role").await;
    assert_eq!(warnings("status"), "");

    push("app", "replication_topology", "rack").await;
    push("unum-host", "database_log", "message").await;
    push("job", "source_problems", "ticket").await;
    for command in ["status", "finalize"] {
        let text = warnings(command);
        assert!(text.contains("node type unum-host, table database_log, table replication_topology;"), "{text}");
        assert!(text.contains("from feature level 4 on: table source_problems;"), "{text}");
    }
    assert_eq!(warnings("status"), "");
    Ok(())
}
