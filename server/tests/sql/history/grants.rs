//! Current grants apply to past data.

use unum_catalog::access::ActiveRoles;
use unum_sql::Error;

use super::Replica;

/// Every way to read the past of a table.
const WAYS: [&str; 8] = [
    "cluster_{t} AS OF SAMPLE 2",
    "{t} AS OF SAMPLE 2",
    "history.{t}",
    "history.cluster_{t}",
    "changes('{t}', 1, 2)",
    "diff('cluster_{t}', 1, 2)",
    "readings('{t}', 1, 2)",
    "deltas('{t}', 1, 2, 'id', 'total')",
];

/// Two samples of some tables on two nodes, and the user `ann`.
fn sampled(tables: &[&str]) -> Replica {
    let mut replica = Replica::new();
    replica.fixture.change("CREATE USER ann");
    for rows in ["1,10,old; 2,20,old", "1,11,old; 2,20,new"] {
        for (table, node) in tables.iter().flat_map(|table| [(table, "tikv/a"), (table, "tidb/b")]) {
            replica.push(node, &format!("{table}(id int, total int, secret text)"), rows);
        }
        replica.sample();
    }
    replica
}

fn grant(replica: &mut Replica, sql: &str) {
    replica.fixture.change(sql);
    replica.fixture.ask_as("ann", &ActiveRoles::All);
}

#[tokio::test]
async fn reading_history_requires_a_current_grant_even_after_a_drop() {
    let mut replica = sampled(&["pay", "transactions", "gone"]);
    replica.fixture.change("DROP TABLE cluster_gone");
    for (change, readable) in [
        ("GRANT SELECT ON nodes TO ann", &[][..]),
        ("GRANT SELECT ON cluster_pay, SELECT ON cluster_gone TO ann", &["gone", "pay"]),
        ("REVOKE SELECT ON cluster_pay FROM ann", &["gone"]),
        // Statement texts also need PROCESS.
        ("GRANT SELECT ON * TO ann", &["gone", "pay"]),
    ] {
        grant(&mut replica, change);
        for (table, way) in ["pay", "transactions", "gone"].into_iter().flat_map(|table| WAYS.map(|way| (table, way))) {
            let sql = format!("SELECT COUNT(*) FROM {}", way.replace("{t}", table));
            match replica.try_query(&sql, &[]).await {
                Ok(_) if readable.contains(&table) => {}
                Err(Error::Denied(_)) if !readable.contains(&table) => {}
                other => panic!("{change}; {sql}: {other:?}"),
            }
        }
        for listing in ["history_tables", "history_usage", "tables WHERE table_schema = 'history'"] {
            let names = format!("SELECT table_name FROM information_schema.{listing}");
            let sql = format!("SELECT * FROM ({names}) t WHERE table_name <> 'nodes' ORDER BY 1");
            replica.check(&sql, &readable.join("; ")).await;
        }
    }
}

#[tokio::test]
async fn history_of_the_nodes_table_or_of_an_unknown_table_is_denied_without_a_grant() {
    let mut replica = sampled(&["pay"]);
    grant(&mut replica, "GRANT SELECT ON cluster_pay TO ann");
    for from in ["nodes AS OF SAMPLE 1", "history.nodes", "diff('nodes', 1, 2)", "history.none", "diff('none', 1, 2)"] {
        replica.fails(&format!("SELECT * FROM {from}"), "may not read").await;
    }
}

#[tokio::test]
async fn history_reveals_nothing_about_columns_without_a_grant() {
    let mut replica = sampled(&["pay"]);
    replica.query("CREATE VIEW secrets AS SELECT secret FROM history.pay").await;
    grant(&mut replica, "GRANT SELECT (id, total) ON cluster_pay TO ann");
    for from in WAYS.map(|way| way.replace("{t}", "pay")) {
        let answer = replica.fixture.answer(&format!("SELECT * FROM {from}")).await.unwrap().unwrap();
        assert!(!format!("{:?}", answer.batches[0].schema()).contains("secret"), "{from}");
        assert!(!answer.lines().contains("old"), "{from}");
        replica.fails(&format!("SELECT 1 FROM {from} WHERE secret = 'new'"), "secret").await;
    }
    replica.check("SELECT SUM(total) FROM history.pay", "122").await;
    // Row 2 changed only in its secret.
    replica.check("SELECT DISTINCT id FROM changes('pay', 1, 2)", "1").await;
    replica.fails("SELECT * FROM diff('pay', 1, 2, 'secret')", "unknown column secret").await;
    replica.fails("SELECT * FROM secrets", "may not read").await;
    assert!(!replica.query("DESCRIBE history.pay").await.contains("secret"));
}

#[tokio::test]
async fn deltas_of_a_builtin_table_require_a_grant_on_its_key_columns() {
    let mut replica = Replica::new();
    for rows in ["lock,1", "lock,5"] {
        replica.push("db/a", "wait_events(wait_event text, wait_count uint)", rows);
        replica.sample();
    }
    replica.fixture.change("CREATE USER ann");
    let sql = "SELECT wait_count FROM deltas('wait_events', 1, 2)";
    grant(&mut replica, "GRANT SELECT (wait_count) ON cluster_wait_events TO ann");
    assert!(matches!(replica.fails(sql, "its columns wait_event").await, Error::Denied(_)));
    grant(&mut replica, "GRANT SELECT (wait_event) ON cluster_wait_events TO ann");
    replica.check(sql, "4").await;
}

#[tokio::test]
async fn settings_history_shows_only_nodes_that_the_user_may_configure() {
    let mut replica = Replica::new();
    for value in [1, 2] {
        for node in ["tikv/a", "tidb/b"] {
            replica.push(node, "config(key text, value text, id int, total int)", &format!("k,{value},1,{value}"));
        }
        replica.sample();
    }
    replica.fixture.change("CREATE USER ann");
    grant(&mut replica, "GRANT CONFIG ON TYPE tikv TO ann");
    for way in WAYS.iter().filter(|way| !way.starts_with("{t}")) {
        let sql = format!("SELECT DISTINCT node_id FROM {}", way.replace("{t}", "config"));
        replica.check(&sql, "a").await;
        replica.check(&format!("{sql} WHERE node_id = 'b'"), "").await;
    }
    replica.check("SELECT instance FROM information_schema.cluster_config AS OF SAMPLE 1", "a").await;
}
