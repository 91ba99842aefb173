//! Tests of rules and findings on real replicas.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::findings::{HIGH_COUNTER, evaluate, rows, without_builtin_rules};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::term;
use unum_client::{Client, DataType, Error, NodeDescription, NodeKey, Table};

const NONE: [&str; 0] = [];

async fn states(client: &Client) -> anyhow::Result<Vec<String>> {
    rows(client, "SELECT node_id, state FROM inspection.findings ORDER BY id").await
}

async fn status(client: &Client, rule: &str) -> anyhow::Result<String> {
    Ok(rows(client, &format!("SELECT status, message FROM inspection.rules WHERE name = '{rule}'")).await?.concat())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn finding_survives_failover_and_restarts_and_refers_to_the_sample_that_triggered_it() -> anyhow::Result<()> {
    let mut cluster = Cluster::start_with(3, "[raft]\nraft_snapshot_entries = 100\nraft_log_entries_kept = 0").await?;
    let client = without_builtin_rules(&cluster).await?;
    let mut node = publisher(&client, "a");
    node.push(counter(11)).await?;
    client.query(&format!("CREATE RULE high SEVERITY CRITICAL FOR '1s' {HIGH_COUNTER}")).await?;
    let started = evaluate(&client).await?;
    assert_eq!(states(&client).await?, ["a|pending"]);
    assert_eq!(rows(&client, "SELECT * FROM information_schema.inspection_result").await?, NONE);

    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    node.push(counter(12)).await?;
    // Wait for the rule's `FOR` duration to elapse.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let fired = evaluate(&client).await?;
    let tidb = "SELECT RULE, ITEM, TYPE, INSTANCE, VALUE, REFERENCE, SEVERITY, DETAILS FROM information_schema.inspection_result";
    assert_eq!(rows(&client, tidb).await?, ["high|counter|test|a|12|10|critical|Lower it."]);
    client.query("ACKNOWLEDGE FINDING 1").await?;

    cluster.spawn(leader)?;
    for _ in 0..100 {
        node.push(counter(3)).await?;
    }
    let cleared = evaluate(&client).await?;
    assert_eq!(states(&client).await?, ["a|firing"]);
    evaluate(&client).await?;
    (1..=3).try_for_each(|replica| cluster.kill(replica))?;
    cluster.start_all().await?;

    let sample_at =
        |column| format!("(SELECT sample_id FROM information_schema.history_samples WHERE sampled_at = {column})");
    let [start, end] = ["started_at", "resolved_at"].map(sample_at);
    let finding =
        format!("SELECT state, {start}, f.sample_id, {end}, acknowledged_at > fired_at FROM inspection.findings f");
    for replica in 1..=3 {
        let client = cluster.client(replica)?;
        assert_eq!(rows(&client, &finding).await?, [format!("resolved|{started}|{fired}|{cleared}|1")]);
        assert_eq!(rows(&client, &format!("SELECT value FROM cluster_counter AS OF SAMPLE {fired}")).await?, ["12"]);
    }
    cluster.verify_equal_states().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn errors_and_stale_nodes_never_resolve_a_finding() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    publisher(&client, "a").push(counter(11)).await?;
    client
        .query("CREATE VIEW fresh AS SELECT node_type, node_id, value FROM cluster_counter WHERE status = 'up'")
        .await?;
    client
        .query(&format!("CREATE RULE high SEVERITY WARNING {}", HIGH_COUNTER.replace("cluster_counter", "fresh")))
        .await?;
    let mut silent = NodeDescription::new(NodeKey::parse("test", "b")?);
    silent.ttl_ms = 2_000;
    let mut silent = client.publisher(silent);
    until("both findings fire", async || {
        silent.push(counter(11)).await.unwrap();
        evaluate(&client).await.unwrap();
        (states(&client).await.unwrap() == ["a|firing", "b|firing"]).then_some(())
    })
    .await?;
    let is_stale = async || rows(&client, "SELECT 1 FROM nodes WHERE id = 'b' AND status <> 'up'").await.ok()?.pop();
    until("the node is stale", is_stale).await?;
    for _ in 0..3 {
        evaluate(&client).await?;
    }
    assert_eq!(states(&client).await?, ["a|firing", "b|unknown"]);

    client.query("CREATE OR REPLACE VIEW fresh AS SELECT node_type, node_id FROM cluster_counter").await?;
    for _ in 0..3 {
        evaluate(&client).await?;
    }
    assert_eq!(states(&client).await?, ["a|unknown", "b|unknown"]);
    assert!(status(&client, "high").await?.starts_with("error|unknown column value"));
    let warnings = client.query("SELECT * FROM information_schema.inspection_result").await?.warnings.concat();
    assert!(warnings.contains("findings are incomplete"), "{warnings}");

    client.query("CREATE OR REPLACE VIEW fresh AS SELECT node_type, node_id, value FROM cluster_counter").await?;
    client.query("DROP NODE 'test/b'").await?;
    for _ in 0..2 {
        evaluate(&client).await?;
    }
    assert_eq!(states(&client).await?, ["a|firing", "b|resolved"]);
    client.query("DROP RULE high").await?;
    assert_eq!(states(&client).await?, ["a|resolved", "b|resolved"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_rule_is_skipped_only_while_its_inputs_are_unchanged() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    let mut node = publisher(&client, "a");
    node.push(counter(1)).await?;
    client.query("CREATE VIEW scaled AS SELECT node_type, node_id, 10 * value AS value FROM cluster_counter").await?;
    for (name, value, table) in [
        ("stable_table", "value", "cluster_counter"),
        ("stable_view", "value", "scaled"),
        ("clock", "NOW(6)", "cluster_counter"),
        ("epoch", "UNIX_TIMESTAMP()", "cluster_counter"),
        ("random", "RAND()", "cluster_counter"),
        ("received", "received_at", "cluster_counter"),
        ("subquery", "(SELECT MAX(collected_at) FROM cluster_counter)", "cluster_counter"),
        ("samples", "sample_id", "cluster_counter, information_schema.history_samples"),
    ] {
        let select = format!("SELECT node_type, node_id, 'x' AS item, {value} AS value, '' AS reference FROM {table}");
        client.query(&format!("CREATE RULE {name} SEVERITY INFO AS {select}")).await?;
    }
    let round = async || {
        evaluate(&client).await?;
        let values =
            rows(&client, "SELECT value FROM inspection.findings WHERE rule LIKE 'stable%' ORDER BY rule").await?;
        anyhow::Ok(format!(
            "{}, {} reused",
            values.join(" "),
            cluster.metric(1, "unum_rules_reused_total").unwrap_or(0.0)
        ))
    };
    assert_eq!(round().await?, "1 10, 0 reused");
    assert_eq!(round().await?, "1 10, 2 reused");
    node.push(counter(2)).await?;
    assert_eq!(round().await?, "2 20, 2 reused");
    client
        .query("CREATE OR REPLACE VIEW scaled AS SELECT node_type, node_id, 5 * value AS value FROM cluster_counter")
        .await?;
    assert_eq!(round().await?, "2 10, 3 reused");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rules_are_evaluated_at_the_sample_time_and_within_resource_limits() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    let many =
        (0..25_001i64).fold(Table::new("many", &[("n", DataType::Int64, "")])?, |table, n| table.row([n.into()]));
    publisher(&client, "a").push(vec![many.snapshot()]).await?;
    let cluster_wide = "SELECT NULL AS node_type, NULL AS node_id, NULL AS reference";
    for (name, rest) in [
        ("now", "'now' AS item, NOW(6) AS value"),
        ("long", "'long' AS item, REPEAT('é', 500) AS value"),
        ("slow", "'slow' AS item, SLEEP(30) AS value"),
        ("many", "n AS item, 0 AS value FROM cluster_many"),
        ("unpushed", "'x' AS item, 0 AS value FROM cluster_lock_waits"),
        ("sampled", "'rows' AS item, MAX(row_count) AS value FROM readings('many', NOW() - INTERVAL 1 HOUR, NOW())"),
    ] {
        client.query(&format!("CREATE RULE {name} SEVERITY INFO AS {cluster_wide}, {rest}")).await?;
    }
    evaluate(&client).await?;
    assert!(status(&client, "slow").await?.starts_with("error|the rule took longer than 2 s"));
    assert!(status(&client, "many").await?.starts_with("truncated|"));
    assert_eq!(status(&client, "unpushed").await?, "no data|no node has pushed cluster_lock_waits");
    assert_eq!(status(&client, "sampled").await?, "no data|history.many needs two samples");
    let alarms = async || {
        rows(&client, "SELECT alarm FROM alarms WHERE alarm LIKE 'rule%' ORDER BY 1")
            .await
            .ok()
            .filter(|all| all.len() > 1)
    };
    assert_eq!(until("both alarms are raised", alarms).await?, ["rule_failing", "rule_truncated"]);
    assert!(
        cluster.http_get(1, "/metrics")?.text().contains(r#"unum_rules_unhealthy{replica="1",status="truncated"} 1"#)
    );
    client.query("DROP RULE slow").await?;
    evaluate(&client).await?;
    let summary = "SELECT rule, COUNT(*), MAX(CASE rule WHEN 'now' THEN CAST(value AS DATETIME(6)) = last_seen_at \
                   WHEN 'long' THEN LENGTH(value) ELSE CAST(value AS SIGNED) END) FROM inspection.findings GROUP BY 1 ORDER BY 1";
    assert_eq!(rows(&client, summary).await?, ["long|1|255", "many|25000|0", "now|1|1", "sampled|1|25001"]);

    for (sql, expected) in [
        (format!("CREATE RULE now SEVERITY INFO AS {cluster_wide}, 1 AS item, 1 AS value"), "already exists"),
        (format!("CREATE RULE r SEVERITY INFO AS {cluster_wide}"), "has no column item"),
        (format!("CREATE RULE r SEVERITY INFO AS {cluster_wide} FROM cluster_mny"), "cluster_many"),
        (format!("CREATE RULE r SEVERITY INFO AS {cluster_wide}, @x AS item"), "a rule cannot contain a variable"),
        (format!("CREATE RULE r SEVERITY INFO AS {cluster_wide} FROM nodes AS OF SAMPLE 1"), "AS OF is supported only"),
        (format!("CREATE RULE r SEVERITY INFO FOR 'soon' AS {cluster_wide}"), "not a valid duration"),
        (format!("CREATE RULE r SEVERITY FATAL AS {cluster_wide}"), "SEVERITY CRITICAL"),
        ("CREATE RULE r SEVERITY INFO AS DROP TABLE cluster_many".to_owned(), "a SELECT"),
        (format!("CREATE RULE r SEVERITY INFO AS {cluster_wide} FROM inspection.findings"), "its own findings"),
        ("ALTER RULE r DISABLE".to_owned(), "unknown rule r"),
        ("ACKNOWLEDGE FINDING 99999".to_owned(), "unknown finding"),
    ] {
        let error = client.query(&sql).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{sql}: {error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn builtin_rules_run_on_a_new_cluster_and_can_be_restored() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client_of_all()?;
    let installed = async || {
        rows(&client, "SELECT name FROM inspection.rules WHERE builtin").await.ok().filter(|all| all.len() >= 20)
    };
    let names = until("the built-in rules are installed", installed).await?;
    let warnings = client.query("SELECT * FROM inspection.findings").await?.warnings.concat();
    assert!(warnings.contains("no rule has been evaluated yet"), "{warnings}");
    evaluate(&client).await?;
    // A debug build on a busy machine can exceed a rule's time limit.
    until("no rule times out", async || {
        evaluate(&client).await.unwrap();
        let slow = rows(&client, "SELECT name FROM inspection.rules WHERE message LIKE 'the rule took longer%'").await;
        slow.unwrap().is_empty().then_some(())
    })
    .await?;
    let failed = "SELECT name, message FROM inspection.rules WHERE status NOT IN ('ok', 'no data')";
    assert_eq!(rows(&client, failed).await?, NONE);

    let definition = "SELECT severity, for_s, hint, definition FROM inspection.rules WHERE name = 'lock_wait'";
    let before = rows(&client, definition).await?;
    let create = rows(&client, "SELECT create_statement FROM inspection.rules WHERE name = 'lock_wait'").await?;
    client.query(&create[0]).await?;
    assert_eq!(rows(&client, &format!("{definition} AND NOT builtin")).await?, before);

    client.query(&format!("DROP RULE {}", names[0])).await?;
    client.query("RESTORE DEFAULT RULES").await?;
    assert_eq!(rows(&client, "SELECT NAME FROM information_schema.inspection_rules").await?, names);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_run_as_their_owner_and_findings_are_filtered_by_reader_privileges() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = without_builtin_rules(&cluster).await?;
    publisher(&root, "a").push(counter(11)).await?;
    let mut users = Vec::new();
    for (name, grant) in
        [("owner", "SELECT ON cluster_counter"), ("whole", "reader"), ("part", "SELECT (value) ON cluster_counter")]
    {
        root.query(&format!("CREATE USER {name}")).await?;
        root.query(&format!("GRANT {grant} TO {name}")).await?;
        let certificates = authority.certificates(&format!("user/{name}"))?;
        users.push(cluster.client_as(certificates)?);
    }
    let [owner, whole, part] = &users[..] else { unreachable!() };
    root.query("GRANT NODE_ADMIN TO owner, part").await?;

    let create = format!("CREATE RULE high SEVERITY INFO {HIGH_COUNTER}");
    let accounts = "CREATE RULE accounts SEVERITY INFO AS SELECT NULL AS node_type, NULL AS node_id, User AS item, \
                    1 AS value, 1 AS reference FROM mysql.user WHERE User = 'owner'";
    owner.query(&create).await?;
    root.query(accounts).await?;
    for (client, sql) in [
        (whole, create.as_str()),
        (whole, "DROP RULE high"),
        (whole, "ALTER RULE high DISABLE"),
        (whole, "ACKNOWLEDGE FINDING 1"),
        (whole, "RESTORE DEFAULT RULES"),
        (owner, &create.replace("cluster_counter", "cluster_config")),
    ] {
        assert!(matches!(client.query(sql).await, Err(Error::NotPermitted(_))), "{sql}");
    }
    evaluate(&root).await?;
    for sql in [
        "SELECT rule FROM inspection.findings ORDER BY 1",
        "SELECT RULE FROM information_schema.inspection_result ORDER BY 1",
        "SELECT name FROM inspection.rules WHERE NOT builtin ORDER BY 1",
    ] {
        assert_eq!(rows(&root, sql).await?, ["accounts", "high"], "{sql}");
        assert_eq!(rows(whole, sql).await?, ["high"], "{sql}");
        assert_eq!(rows(part, sql).await?, NONE, "{sql}");
    }
    let id = rows(&root, "SELECT id FROM inspection.findings WHERE rule = 'high'").await?.concat();
    let acknowledge = format!("ACKNOWLEDGE FINDING {id}");
    assert!(part.query(&acknowledge).await.unwrap_err().to_string().contains("unknown finding"));
    owner.query(&acknowledge).await?;

    root.query("REVOKE SELECT ON cluster_counter FROM owner").await?;
    evaluate(&root).await?;
    assert!(status(&root, "high").await?.starts_with("error|owner may not read cluster_counter"));
    assert_eq!(rows(whole, "SELECT state, acknowledged_by FROM inspection.findings").await?, ["unknown|owner"]);

    for sql in ["DROP USER owner", "CREATE USER owner", "GRANT reader TO owner"] {
        root.query(sql).await?;
    }
    evaluate(&root).await?;
    assert!(status(&root, "high").await?.starts_with("error|the rule's owner owner was dropped"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn findings_fire_and_resolve_while_history_is_off() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    let mut node = publisher(&client, "a");
    node.push(counter(11)).await?;
    client.query(&format!("CREATE RULE high SEVERITY INFO FOR '1s' {HIGH_COUNTER}")).await?;
    client.query("ALTER HISTORY INTERVAL 1 SECOND").await?;
    for (value, expected) in [(11, "firing|NULL"), (1, "resolved|NULL")] {
        until(expected, async || {
            node.push(counter(value)).await.unwrap();
            (rows(&client, "SELECT state, sample_id FROM inspection.findings").await.unwrap() == [expected])
                .then_some(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_with_the_same_node_and_item_cause_a_warning() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    for (item, value, is_lossy) in [("'x'", "n", true), ("'x'", "1", false), ("n", "n", false)] {
        let select = format!(
            "SELECT NULL AS node_type, NULL AS node_id, {item} AS item, {value} AS value, 1 AS reference \
             FROM (SELECT 12 AS n UNION ALL SELECT 30) t"
        );
        client.query(&format!("CREATE OR REPLACE RULE r SEVERITY INFO AS {select}")).await?;
        evaluate(&client).await?;
        let status = status(&client, "r").await?;
        assert!(status.starts_with("ok") && status.contains("unique item") == is_lossy, "{select}: {status}");
        let findings = client.query("SELECT id FROM inspection.findings").await?;
        assert_eq!(findings.warnings.iter().any(|warning| warning.contains("no finding")), is_lossy, "{select}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_fails_while_a_custom_input_is_gone_and_the_statement_that_removed_it_warns() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    publisher(&client, "a").push(counter(11)).await?;
    let create_base = "CREATE VIEW base AS SELECT node_type, node_id, value FROM cluster_counter";
    client.query(create_base).await?;
    client.query("CREATE VIEW derived AS SELECT * FROM base").await?;
    let columns = "SELECT NULL AS node_type, NULL AS node_id, 'x' AS item, COUNT(*) AS value, 0 AS reference";
    for (name, from) in [
        ("of_view", "derived"),
        ("of_history", "history.counter"),
        ("of_unpushed", "cluster_lock_waits"),
        ("of_both", "cluster_deadlocks, cluster_counter"),
    ] {
        client.query(&format!("CREATE RULE {name} SEVERITY CRITICAL AS {columns} FROM {from}")).await?;
    }
    for (sql, warning, failing) in [
        ("DROP VIEW base", Some("view base: of_view;"), &["of_view"][..]),
        (create_base, None, &[][..]),
        ("ALTER HISTORY EXCLUDE cluster_counter", Some("of cluster_counter: of_history;"), &["of_history"][..]),
        ("ALTER HISTORY EXCLUDE NONE", None, &[][..]),
        (
            "DROP TABLE cluster_counter",
            Some("cluster_counter: of_both, of_history, of_view;"),
            &["of_both", "of_history", "of_view"][..],
        ),
    ] {
        let warnings = client.query(sql).await?.warnings.concat();
        assert!(warning.map_or(warnings.is_empty(), |warning| warnings.contains(warning)), "{sql}: {warnings}");
        // A rule that reads history needs the previous sample too.
        evaluate(&client).await?;
        evaluate(&client).await?;
        let failed = rows(&client, "SELECT name FROM inspection.rules WHERE status = 'error' ORDER BY name").await?;
        assert_eq!(failed, failing, "{sql}");
    }
    assert_eq!(status(&client, "of_unpushed").await?, "no data|no node has pushed cluster_lock_waits");
    let alarm = async || rows(&client, "SELECT 1 FROM alarms WHERE alarm = 'rule_failing'").await.ok()?.pop();
    until("the alarm is raised", alarm).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn each_of_ten_thousand_nodes_has_its_finding_and_its_resolution() -> anyhow::Result<()> {
    const NODES: usize = 10_000;
    let cluster = Cluster::start(3).await?;
    let client = without_builtin_rules(&cluster).await?;
    let describe =
        |id| NodeDescription { ttl_ms: 120_000, ..NodeDescription::new(NodeKey::parse("test", id).unwrap()) };
    let ids = Vec::from_iter((0..NODES).map(|number| format!("{number:036}")));
    let mut nodes = Vec::from_iter(ids.iter().map(|id| client.publisher(describe(id))));
    let mut push = async |recovered: usize| {
        let pushes =
            nodes.iter_mut().enumerate().map(|(at, node)| node.push(counter(if at < recovered { 1 } else { 11 })));
        stream::iter(pushes).buffer_unordered(200).try_for_each(async |_| Ok(())).await
    };
    let counts = "SELECT state, COUNT(DISTINCT node_id) FROM inspection.findings GROUP BY 1 ORDER BY 1";
    push(0).await?;
    let first_term = term(&client).await?;
    client.query(&format!("CREATE RULE high SEVERITY WARNING {HIGH_COUNTER}")).await?;
    for (recovered, expected) in [(0, "firing|10000"), (1, "firing|9999 resolved|1"), (NODES, "resolved|10000")] {
        if recovered > 0 {
            push(recovered).await?;
        }
        evaluate(&client).await?;
        evaluate(&client).await?;
        assert_eq!(rows(&client, counts).await?.join(" "), expected);
        assert_eq!(status(&client, "high").await?, "ok|NULL");
        assert_eq!(rows(&client, "SELECT DISTINCT status FROM nodes").await?, ["up"]);
    }
    assert_eq!(term(&client).await?, first_term);
    Ok(())
}
